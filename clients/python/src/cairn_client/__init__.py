"""A client of the Cairn ledger."""

from .client import AsyncClient, Client
from .conditions import Condition, Threshold
from .creation import Create
from .errors import (
    CairnError,
    Insufficient,
    InvalidAnswer,
    NotFound,
    OutcomeUnknown,
    PaymentError,
    Rejected,
    Transient,
    VerifyError,
)
from .exchange import Swap
from .group import Group
from .keys import Signer, SigningKey
from .payments import Escrow, Transfer
from .receipts import Receipt
from .sending import Sent
from .terms import File, attachment
from .transaction import OutputReference, Parsed, Prepared, Share, Unspent
from .verifier import Proven, Trust

__all__ = [
    "AsyncClient",
    "CairnError",
    "Client",
    "Condition",
    "Create",
    "Escrow",
    "File",
    "Group",
    "Insufficient",
    "InvalidAnswer",
    "NotFound",
    "OutcomeUnknown",
    "OutputReference",
    "Parsed",
    "PaymentError",
    "Prepared",
    "Proven",
    "Receipt",
    "Rejected",
    "Sent",
    "Share",
    "Signer",
    "SigningKey",
    "Swap",
    "Threshold",
    "Transfer",
    "Transient",
    "Trust",
    "Unspent",
    "VerifyError",
    "attachment",
]
