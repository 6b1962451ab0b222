//! Assets, further issues, attestations and reader keys.

use super::{
    payments::{FILES, TO_JOINT},
    *,
};
use crate::handlers::creations;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/createAsset", path: "/v1/assets", summary: "Create an asset",
        action: Action::Create, body: Some(&CREATE),
        handler: Write { plan: creations::creation, answer: creations::created }, ..POST },
    Route { label: "gateway/issue", path: "/v1/issues", summary: "Issue more of an asset whose class is reissuable",
        action: Action::Issue, body: Some(&ISSUE),
        handler: Write { plan: creations::issue, answer: creations::created }, ..BRIEF_PAYMENT },
    Route { label: "gateway/attest", path: "/v1/attestations", summary: "Add a signed claim or event about an asset or a party",
        action: Action::Attest, body: Some(&ATTEST),
        handler: Write { plan: creations::attestation, answer: creations::created }, ..POST },
    Route { label: "gateway/revoke", path: "/v1/attestations/{id}/revoke", summary: "Revoke an attestation",
        action: Action::Attest, parameters: &[ID], body: Some(&REVOKE),
        answer: Object(&ATTESTATION_ENDED), handler: Write { plan: creations::revocation, answer: creations::revoked }, ..POST },
    Route { label: "gateway/publishReaderKey", path: "/v1/accounts/{name}/reader-key", summary: "Let fields be sealed for an account",
        action: Action::Unseal, parameters: &[SIGNING_ACCOUNT], body: Some(&EMPTY),
        answer: Object(&READER_KEY), handler: Direct(creations::publish_reader_key), ..POST },
];

#[rustfmt::skip]
const CREATE: Schema = Schema { name: "CreateRequest", fields: &[
    ISSUER, DATA,
    optional("amount", Amount,    "The amount, in the decimals of the class; by default 1"),
    not_null("class",  ClassName, "The class of the asset. Without a class, no more of the asset can ever be issued"),
    TO, TO_ADDRESS, METADATA, SEAL_FIELDS, TO_JOINT, FILES,
]};

const ISSUE: Schema = Schema {
    name: "IssueRequest",
    fields: &[ASSET, ISSUER, AMOUNT, TO, TO_ADDRESS, METADATA, SEAL_FIELDS, TO_JOINT, FILES],
};

#[rustfmt::skip]
const ATTEST: Schema = Schema { name: "AttestRequest", fields: &[
    ISSUER,
    optional("about_asset",   Asset,              "The asset that the attestation is about: its id, or `CLASS/VALUE`"),
    optional("about",         Name(Recipient),    "In place of `about_asset`: an account"),
    optional("about_address", Address(Recipient), "In place of `about_asset`: the address of another party"),
    DATA,
    not_null("class",         ClassName,          "The class of the attestation"),
    METADATA, SEAL_FIELDS, FILES,
]};

const REVOKE: Schema = Schema { name: "RevokeRequest", fields: &[ISSUER, METADATA, SEAL_FIELDS] };

const EMPTY: Schema = Schema { name: "ReaderKeyRequest", fields: &[] };

const READER_KEY: Schema = Schema { name: "ReaderKeyPublished", fields: &[TRANSACTION_ID] };
