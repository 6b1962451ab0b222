//! Reads of assets, and their handovers between custodians.

use super::*;
use crate::handlers::{assets, lineage};

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/getAsset", path: "/v1/assets/{id}", summary: "The status, class, scale and data of an asset or an attestation",
        parameters: &[NAMED_ASSET, READER], answer: Object(&ASSET_STATE), handler: Direct(assets::asset), ..GET },
    Route { label: "gateway/getDescendants", path: "/v1/assets/{id}/descendants", summary: "All that was made from an asset, with its holders",
        action: Action::Ledger, parameters: &[NAMED_ASSET, LIMIT, CURSOR], answer: Object(&RELATIVES), handler: Direct(lineage::descendants), ..GET },
    Route { label: "gateway/getAncestors", path: "/v1/assets/{id}/ancestors", summary: "All that an asset was made from",
        action: Action::Ledger, parameters: &[NAMED_ASSET, LIMIT, CURSOR], answer: Object(&RELATIVES), handler: Direct(lineage::ancestors), ..GET },
    Route { label: "gateway/handOver", path: "/v1/handovers", summary: "Name the next custodian of an asset",
        action: Action::Transfer, body: Some(&HANDOVER),
        handler: Write { plan: assets::handover, answer: assets::handed_over }, ..POST },
];

const NAMED_ASSET: Field = Field { name: "id", ..ASSET };

#[rustfmt::skip]
const HANDOVER: Schema = Schema { name: "HandoverRequest", fields: &[
    ASSET,
    required("by",        Name(Signer),        "The owner, or the present custodian"),
    optional("cosigners", List(&Name(Signer)), "Further owners that sign, or the next custodian"),
    TO, TO_ADDRESS,
    optional("data",      FreeForm,            "Notes on the handover, such as the state of the goods"),
]};

#[rustfmt::skip]
const ASSET_STATE: Schema = Schema { name: "Asset", fields: &[
    ASSET_ID,
    optional("class",    Text,        "Its class"),
    required("decimals", Integer(18), "The decimal places of its amounts"),
    STATUS,
    optional("tainted_by", List(&Id), "The frozen or withdrawn assets from which it was made"),
    optional("recall",   Id,          "The lot whose recall has frozen it"),
    optional("data",     FreeForm,    "Its data; of a record, the last revision"),
    optional("pruned",   Boolean,     "True if the validators have dropped the block with its data. `withdrawn` may then be missing"),
    optional("revision", NUMBER,      "Of a record: the number of its last revision"),
    optional("custodian",         Text, "The account that the last handover names"),
    optional("custodian_address", Text, "The address that it names"),
    optional("deleted",  Boolean,     "True if it is a deleted record"),
    FROZEN, WITHDRAWN, EXPIRED, ERASED,
]};

#[rustfmt::skip]
const HOLDER: Schema = Schema { name: "Holder", fields: &[
    required("amount",    Amount, "What one output has"),
    optional("accounts",  TEXTS,  "Its owners among the accounts that the grant may know"),
    required("addresses", TEXTS,  "All its owners; both parties of a hold"),
]};

#[rustfmt::skip]
const RELATIVE: Schema = Schema { name: "Relative", fields: &[
    ASSET_ID, STATUS, ERASED,
    optional("class",             Text,                   "Its class"),
    optional("data",              FreeForm,               "Its data"),
    optional("parents",           List(&Id),              "The assets from which it was made"),
    optional("recall",            Id,                     "The lot whose recall has frozen it"),
    required("holders",           List(&Object(&HOLDER)), "Who has it now"),
    optional("more_holders",      Boolean,                "True if it has more than these 100 outputs"),
    required("used_by",           List(&Object(&HOLDER)), "Who has retired shares of it, also in a split: the newest 100"),
    optional("more_used_by",      Boolean,                "True if there may be more of those"),
    optional("custodian",         Text,                   "The account that the last handover names"),
    optional("custodian_address", Text,                   "The address that it names"),
]};

const RELATIVES: Schema =
    Schema { name: "RelativePage", fields: &[items(List(&Object(&RELATIVE))), NEXT] };
