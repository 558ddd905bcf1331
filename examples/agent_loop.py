"""An agent without a framework. A person approves large refunds."""

from decimal import Decimal

import flyteplugins.hitl as hitl


@hitl.requires_approval(when=lambda amount, **_: amount > 100, remember=("account",))
def issue_refund(account: str, amount: Decimal) -> dict[str, str]:
    """Refund a customer."""
    return {"account": account, "refunded": str(amount)}


def model(messages: list[str]) -> dict:
    """Stands in for your model."""
    if len(messages) == 1:
        return {"tool": "issue_refund", "arguments": {"account": "A-17", "amount": "250.00"}}
    return {"text": messages[-1]}


tools = {"issue_refund": issue_refund}
messages = ["Refund order 17."]
while "tool" in (reply := model(messages)):
    try:
        messages.append(str(tools[reply["tool"]](**reply["arguments"])))
    except hitl.Declined as declined:
        messages.append(str(declined))
print(reply["text"])
