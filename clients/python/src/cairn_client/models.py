"""The rows that reads return, with the fields of the OpenAPI document. Amounts are `int`."""

from typing import Literal, NotRequired, TypedDict

from .canonical import Json

Status = Literal["in_force", "expired", "frozen", "withdrawn", "retired", "tainted", "unchecked"]

_Classified = TypedDict("_Classified", {"class": Json | None})


class Moment(TypedDict):
    height: int
    index: int
    time_ms: int


class Erased(TypedDict):
    erasure: str
    height: int
    time_ms: int
    ground: str | None
    signers: list[str]


class AssetHome(TypedDict):
    chain_id: str
    asset_id: str


class Holder(TypedDict):
    transaction_id: str
    output_index: int
    amount: int
    public_keys: list[str]
    escrow: NotRequired[Json | None]


class AssetState(TypedDict, total=False):
    decimals: int
    frozen_by: str
    recall: str
    frozen_parents: list[Json]
    parents_unchecked: bool
    withdrawn_parents: list[str]
    withdrawn_by: str
    retired: bool
    moved_away: bool
    expires_ms: int
    expires_with: str
    deleted: bool
    revision: int
    revision_id: str
    written_by: list[str]


class Asset(_Classified):
    id: str
    kind: NotRequired[str]
    home: NotRequired[AssetHome | None]
    amount: int
    data: Json | None
    metadata: Json | None
    issuers: list[str]
    created: Moment
    parents: NotRequired[list[str]]
    status: NotRequired[Status]
    state: NotRequired[AssetState]
    files: NotRequired[list[Json]]
    erased: NotRequired[Erased | None]


class AssetNow(Asset):
    as_of: int
    holders: list[Holder]
    holders_complete: bool
    last_transaction: Json


class Relative(TypedDict):
    asset: Asset
    status: Status
    state: AssetState
    holders: list[Holder]
    holders_complete: bool
    used_by: NotRequired[list[Holder]]
    more_used_by: NotRequired[bool]
    custodian: NotRequired[str]


class Admissions(TypedDict):
    admitted_by: str | None
    number: int
    as_of: int


class Output(Holder):
    asset_id: str
    home: NotRequired[AssetHome | None]
    condition: Json
    created: Moment
    metadata: Json | None
    spent_by: str | None
    retired: NotRequired[bool]
    moved_to: NotRequired[str | None]
    pruned: NotRequired[bool]
    erased: NotRequired[Erased | None]


class Step(Moment):
    id: str
    operation: str
    metadata: Json | None
    inputs: list[Json]
    outputs: list[Json]
    action: NotRequired[str]
    asset_id: NotRequired[str]
    home: NotRequired[AssetHome | None]
    move_id: NotRequired[str | None]
    files: NotRequired[list[Json]]
    erased: NotRequired[Erased | None]


class Attestation(_Classified):
    id: str
    about: Json
    data: Json | None
    issuers: list[str]
    files: list[Json]
    created: Moment
    revoked: Json | None
    status: NotRequired[Status]
    state: NotRequired[AssetState]
    erased: NotRequired[Erased | None]


class ClassVersion(TypedDict):
    id: str
    name: str
    version: int
    current_version: int
    definition: Json


class Standing(_Classified):
    rules: Json
    authority: Json | None
    frozen_by: str | None
    expires_ms: int | None
    custodian: str | None
    handovers: int
    revision: int
    revision_id: str | None
    deleted: bool
    as_of: int
    accepted_version: NotRequired[int]
    acceptances: NotRequired[int]
    editors: NotRequired[list[str] | None]


class Freezes(TypedDict):
    frozen: bool
    number: int
    id: str | None
    as_of: int


class Record(_Classified):
    id: str
    revision: int
    revision_id: str
    data: Json | None
    deleted: bool
    signers: list[str]
    decided: Moment
    class_version: NotRequired[int]
    withdrawn: NotRequired[bool]
    frozen_by: NotRequired[str | None]
    erased: NotRequired[Erased | None]


class Policy(TypedDict):
    number: int
    classes_only: bool
    class_makers: list[str] | None


class Reason(TypedDict):
    code: str
    message: str
    field: NotRequired[str]


class Report(TypedDict):
    id: str | None
    status: Literal["pending", "committed", "refused", "unknown"]
    height: NotRequired[int]
    index: NotRequired[int]
    resubmitted: NotRequired[bool]
    reason: NotRequired[Reason]
    erased: NotRequired[Erased | None]


class Amounts(TypedDict):
    own: int
    joint: int
    escrow_in: int
    escrow_out: int


class Balance(Amounts):
    asset_id: str
    home: NotRequired[AssetHome | None]
    decimals: NotRequired[int]
    frozen_by: NotRequired[str | None]
    expires_ms: NotRequired[int | None]
    status: NotRequired[Status]


class Movement(TypedDict):
    transaction_id: str
    asset_id: str
    home: NotRequired[AssetHome | None]
    kind: str
    net: Amounts
    balance: Amounts
    retired: int
    counterparties: list[str]
    counterparties_complete: bool
    decided: Moment
    group: NotRequired[str | None]
    metadata: NotRequired[Json | None]
    erased: NotRequired[Erased | None]
    move: NotRequired[Json | None]
    decimals: NotRequired[int]
    authority: NotRequired[Json | None]
    refund_of: NotRequired[str]


class AccountStatement(TypedDict):
    as_of: int
    final: bool
    opening: NotRequired[Amounts | None]
    closing: NotRequired[Amounts | None]
    items: list[Movement]
    next_cursor: str | None


class Holding(TypedDict):
    amount: int
    public_keys: list[str]
    signatures: int
    decimals: NotRequired[int]
    escrow_receiver: NotRequired[str | None]


class OpenEscrow(TypedDict):
    output: Json
    asset_id: str
    home: NotRequired[AssetHome | None]
    amount: int
    sender: str
    receiver: str
    until_ms: int
    decimals: NotRequired[int]
    frozen_by: NotRequired[str | None]
    expires_ms: NotRequired[int | None]


class Supply(TypedDict):
    as_of: int
    home: NotRequired[AssetHome | None]
    issued: int
    retired: int
    retired_by_owners: NotRequired[int]
    withdrawn: NotRequired[int]
    moved_out: int
    moved_in: int
    circulating: int
    decimals: NotRequired[int]
    holders: int


class ErasureEntry(Moment):
    id: str
    ground: str
    signers: list[str]
    targets: list[Json]


class ErasureValidator(TypedDict):
    name: str
    consensus_key: str
    confirmation: Json | None
    reason: str | None


class ErasureStatus(TypedDict):
    erasure: ErasureEntry
    complete: bool
    validators: list[ErasureValidator]


class PlanItem(TypedDict):
    transaction_id: str
    state: Literal["erasable", "needs_election", "erased", "no_data", "impossible"]
    ground: str | None
    reason: str | None
    erasure: str | None
    salted: bool
    fields: list[str]
    unique: list[str]


class ErasurePlan(TypedDict):
    items: list[PlanItem]
    declarations: list[Json]
    refused_transfers: NotRequired[list[str]]


class LinkStatus(TypedDict):
    name: str
    chain: str
    state: Literal["open", "frozen", "closed"]
    open_moves: int
    oldest_move_seconds: int
    problem: str | None


class LedgerLink(TypedDict):
    link: Json
    status: LinkStatus
    tallies: NotRequired[Json | None]


class MoveReport(TypedDict):
    id: str
    state: Literal["locked", "settled", "refunded", "arrived"]
    transaction: str
    record: Json | None
    problem: str | None
    as_of: int


class Carried(TypedDict):
    transactions: int
    problem: str | None
