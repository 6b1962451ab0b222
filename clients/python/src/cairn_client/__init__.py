"""A client of the Cairn ledger."""

from .certified_reads import CertifiedRead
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
from .postgres import AsyncOutbox, Entry, Outbox, Presigned
from .receipts import Receipt
from .sending import Sent
from .terms import File, attachment
from .transaction import OutputReference, Parsed, Prepared, Share, Unspent
from .verifier import Expected, Proven, ProvenRead, Trust

__all__ = [
    "AsyncClient",
    "AsyncOutbox",
    "CairnError",
    "CertifiedRead",
    "Client",
    "Condition",
    "Create",
    "Entry",
    "Escrow",
    "Expected",
    "File",
    "Group",
    "Insufficient",
    "InvalidAnswer",
    "NotFound",
    "Outbox",
    "OutcomeUnknown",
    "OutputReference",
    "Parsed",
    "PaymentError",
    "Prepared",
    "Presigned",
    "Proven",
    "ProvenRead",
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
