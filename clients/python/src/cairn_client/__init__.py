"""A client of the Cairn ledger."""

from .certified_reads import CertifiedRead
from .client import AsyncClient, Client
from .conditions import Condition, Threshold
from .creation import Create
from .envelope import SealedField, open_fields
from .erasure import Erase, ErasureWarning
from .errors import (
    CairnError,
    Insufficient,
    InvalidAnswer,
    NotFound,
    OutcomeUnknown,
    PaymentError,
    Pruned,
    Rejected,
    SealError,
    Transient,
    VerifyError,
)
from .exchange import Swap
from .group import Group
from .keys import Signer, SigningKey
from .payments import Escrow, Transfer
from .postgres import AsyncOutbox, Entry, Outbox, Presigned
from .reader_keys import ReaderKeys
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
    "Erase",
    "ErasureWarning",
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
    "Pruned",
    "ReaderKeys",
    "Receipt",
    "Rejected",
    "SealError",
    "SealedField",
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
    "open_fields",
]
