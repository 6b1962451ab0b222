//! Reads of assets, and their handovers between custodians.

use super::*;
use crate::handlers::assets;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/getAsset", path: "/v1/assets/{id}", summary: "The class, scale and data of an asset",
        parameters: &[NAMED_ASSET, READER], answer: Object(&ASSET_STATE), handler: Direct(assets::asset), ..GET },
    Route { label: "gateway/handOver", path: "/v1/handovers", summary: "Name the next custodian of an asset",
        action: Action::Transfer, body: Some(&HANDOVER),
        handler: Write { plan: assets::handover, answer: assets::handed_over }, ..POST },
];

const NAMED_ASSET: Field = Field { name: "id", ..ASSET };

#[rustfmt::skip]
const HANDOVER: Schema = Schema { name: "HandoverRequest", fields: &[
    ASSET,
    required("by",        Name(Signer),        "The owner, or the present custodian"),
    optional("cosigners", List(&Name(Signer)), "Further owners that sign"),
    TO, TO_ADDRESS,
    optional("data",      FreeForm,            "Notes on the handover, such as the state of the goods"),
]};

#[rustfmt::skip]
const ASSET_STATE: Schema = Schema { name: "Asset", fields: &[
    ASSET_ID,
    optional("class",    Text,        "Its class"),
    required("decimals", Integer(18), "The decimal places of its amounts"),
    optional("data",     FreeForm,    "Its data; of a record, the last revision"),
    optional("pruned",   Boolean,     "True if the validators have dropped the block with its data. `withdrawn` may then be missing"),
    optional("revision", NUMBER,      "Of a record: the number of its last revision"),
    optional("custodian",         Text, "The account that the last handover names"),
    optional("custodian_address", Text, "The address that it names"),
    optional("deleted",  Boolean,     "True if it is a deleted record"),
    FROZEN, WITHDRAWN, EXPIRED, ERASED,
]};
