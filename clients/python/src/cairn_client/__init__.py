"""A client of the Cairn ledger."""

from .addresses import address_of, public_key
from .certified_reads import CertifiedRead
from .client import AsyncClient, Client
from .conditions import Condition, Threshold
from .creation import Create
from .digests import DigestProof, InclusionProof
from .envelope import SealedField, open_fields
from .erasure import Erase, ErasureWarning
from .errors import (
    CairnError,
    Insufficient,
    InvalidAnswer,
    MoveError,
    NotFound,
    OutcomeUnknown,
    PaymentError,
    Pruned,
    RegisterWarning,
    Rejected,
    SealError,
    ShardError,
    Transient,
    VerifyError,
)
from .exchange import Review, Swap
from .group import Group
from .keys import Signer, SigningKey
from .lineage import Recall
from .moves import Move, Moved
from .payments import Escrow, Transfer
from .postgres import AsyncOutbox, Entry, Outbox, Presigned
from .reader_keys import ReaderKeys
from .receipts import Receipt
from .record_transactions import AsyncRecordTransaction, RecordTransaction
from .search import TextMatches
from .sending import Sent
from .shards import AsyncShards, Merged, OnShard, Shards
from .terms import File, attachment
from .transaction import OutputReference, Parsed, Prepared, Share, Unspent, voucher_id
from .verifier import CertifiedDigest, Digest, Expected, Included, Proven, ProvenRead, Trust

__all__ = [
    "AsyncClient",
    "AsyncOutbox",
    "AsyncRecordTransaction",
    "AsyncShards",
    "CairnError",
    "CertifiedDigest",
    "CertifiedRead",
    "Client",
    "Condition",
    "Create",
    "Digest",
    "DigestProof",
    "Entry",
    "Erase",
    "ErasureWarning",
    "Escrow",
    "Expected",
    "File",
    "Group",
    "Included",
    "InclusionProof",
    "Insufficient",
    "InvalidAnswer",
    "Merged",
    "Move",
    "MoveError",
    "Moved",
    "NotFound",
    "OnShard",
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
    "Recall",
    "Receipt",
    "RecordTransaction",
    "RegisterWarning",
    "Rejected",
    "Review",
    "SealError",
    "SealedField",
    "Sent",
    "ShardError",
    "Shards",
    "Share",
    "Signer",
    "SigningKey",
    "Swap",
    "TextMatches",
    "Threshold",
    "Transfer",
    "Transient",
    "Trust",
    "Unspent",
    "VerifyError",
    "address_of",
    "attachment",
    "open_fields",
    "public_key",
    "voucher_id",
]
