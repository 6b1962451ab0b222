//! Reads of assets.

use super::*;
use crate::handlers::assets;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/getAsset", path: "/v1/assets/{id}", summary: "The class, scale and data of an asset",
        parameters: &[ID, READER], answer: Object(&ASSET_STATE), handler: Direct(assets::asset), ..GET },
];

#[rustfmt::skip]
const ASSET_STATE: Schema = Schema { name: "Asset", fields: &[
    ASSET_ID,
    optional("class",    Text,        "Its class"),
    required("decimals", Integer(18), "The decimal places of its amounts"),
    optional("data",     FreeForm,    "Its data; of a record, the last revision"),
    optional("deleted",  Boolean,     "True if it is a deleted record"),
    FROZEN, WITHDRAWN, EXPIRED, ERASED,
]};
