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
    required("by",        Name(Signer),        "The account of the owner, or of the present custodian"),
    optional("cosigners", List(&Name(Signer)), "Further accounts that sign: joint owners, or the next custodian"),
    TO, TO_ADDRESS,
    optional("data",      FreeForm,            "Notes on the handover, such as the state of the goods"),
]};

#[rustfmt::skip]
const ASSET_STATE: Schema = Schema { name: "Asset", fields: &[
    ASSET_ID,
    optional("class",    Text,        "The class of the asset"),
    required("decimals", Integer(18), "The decimal places of the asset's amounts"),
    STATUS,
    optional("tainted_by", List(&Id), "The frozen or withdrawn assets from which this asset was made"),
    optional("recall",   Id,          "The asset whose recall has frozen this asset"),
    optional("data",     FreeForm,    "The data of the asset; for a record, the data of its last revision"),
    optional("pruned",   Boolean,     "True if the validators have pruned the block with the asset's data. `withdrawn` may then be missing"),
    optional("revision", NUMBER,      "Of a record: the number of its last revision"),
    optional("custodian",         Text, "The account that the last handover names"),
    optional("custodian_address", Text, "The address that the last handover names"),
    optional("deleted",  Boolean,     "True if the asset is a deleted record"),
    FROZEN, WITHDRAWN, EXPIRED, ERASED,
]};

#[rustfmt::skip]
const HOLDER: Schema = Schema { name: "Holder", fields: &[
    required("amount",    Amount, "The amount of one payment. An owner that was paid twice has two entries"),
    optional("accounts",  TEXTS,  "The owners that are accounts of this gateway, as far as the caller's grants name them"),
    required("addresses", TEXTS,  "The addresses of all owners of the amount; for a hold, of both parties"),
]};

#[rustfmt::skip]
const RELATIVE: Schema = Schema { name: "Relative", fields: &[
    ASSET_ID, STATUS, ERASED,
    optional("class",             Text,                   "The class of the asset"),
    optional("data",              FreeForm,               "The data of the asset"),
    optional("parents",           List(&Id),              "The assets from which this asset was made"),
    optional("recall",            Id,                     "The asset whose recall has frozen this asset"),
    required("holders",           List(&Object(&HOLDER)), "Who owns the asset now"),
    optional("more_holders",      Boolean,                "True if `holders` is cut after 100 entries"),
    required("used_by",           List(&Object(&HOLDER)), "Who has retired an amount of the asset, also in a split: the newest 100 entries"),
    optional("more_used_by",      Boolean,                "True if `used_by` may lack older entries"),
    optional("custodian",         Text,                   "The account that the last handover names"),
    optional("custodian_address", Text,                   "The address that the last handover names"),
]};

const RELATIVES: Schema =
    Schema { name: "RelativePage", fields: &[items(List(&Object(&RELATIVE))), NEXT] };
