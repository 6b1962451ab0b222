//! Records.

use super::*;
use crate::handlers::records;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/createRecord", path: "/v1/records", summary: "Create a record",
        action: Action::Record, body: Some(&RECORD),
        handler: Write { plan: records::creation, answer: records::created }, ..POST },
    Route { label: "gateway/getRecord", path: "/v1/records/{id}", summary: "The last revision of a record, with its `ETag`",
        parameters: &[RECORD_ID, READER], answer: Object(&REVISION), handler: Direct(records::get), ..GET },
    Route { label: "gateway/updateRecord", method: "PUT", path: "/v1/records/{id}", summary: "Replace the whole data of a record",
        action: Action::Record, parameters: &[RECORD_ID], body: Some(&UPDATE),
        handler: Write { plan: records::update, answer: records::revised }, ..POST },
    Route { label: "gateway/deleteRecord", method: "DELETE", path: "/v1/records/{id}", summary: "Delete a record. Its revisions stay",
        action: Action::Record, parameters: &[RECORD_ID, RECORD_OWNER],
        handler: Write { plan: records::deletion, answer: records::revised }, ..POST },
    Route { label: "gateway/acceptRules", path: "/v1/records/{id}/accept", summary: "Put a record under the editors and the authority that its class has now",
        action: Action::Record, parameters: &[RECORD_ID], body: Some(&ACCEPTANCE), answer: Object(&ACCEPTED),
        handler: Write { plan: records::acceptance, answer: records::accepted }, ..POST },
    Route { label: "gateway/listRevisions", path: "/v1/records/{id}/revisions", summary: "The revisions of a record, oldest first",
        parameters: &[RECORD_ID, READER, LIMIT, CURSOR], answer: Object(&RECORD_PAGE), handler: Direct(records::revisions), ..GET },
];

const RECORD_ID: Field = required("id", Asset, "The id of the record, or `CLASS/VALUE`");

#[rustfmt::skip]
const READ_RECORD: Schema = Schema { name: "UnchangedRecord", fields: &[
    RECORD_ID,
    required("revision", Integer(u32::MAX as u64), "The revision that was read"),
]};

const UNCHANGED: Field = optional(
    "unchanged",
    List(&Object(&READ_RECORD)),
    "Up to 16 other records on which this write depends. The write fails if one of them has changed",
);

const OWNER: Field = required(
    "owner",
    Name(Signer),
    "The account that owns the record. To change a record that has editors, give an editor's account",
);

const RECORD: Schema = Schema {
    name: "RecordRequest",
    fields: &[
        required("class", ClassName, "A class with `records`"),
        OWNER,
        DATA,
        METADATA,
        SEAL_FIELDS,
        UNCHANGED,
    ],
};

#[rustfmt::skip]
const UPDATE: Schema = Schema { name: "UpdateRequest", fields: &[
    OWNER, DATA,
    optional("keep_version", Boolean, "Checks the data against the version of the class that the record has, and not against the newest version"),
    optional("remove", List(&Text), "Each sealed field that `data` leaves out, as a path such as `data.price`"),
    METADATA, SEAL_FIELDS, UNCHANGED,
]};

const ACCEPTANCE: Schema = Schema { name: "AcceptanceRequest", fields: &[OWNER] };

const RECORD_OWNER: Field = OWNER;

#[rustfmt::skip]
const ACCEPTED: Schema = Schema { name: "Accepted", fields: &[
    required("version",        NUMBER, "The version of its class whose powers apply to the record"),
    optional("transaction_id", Id,     "The transaction of the acceptance; left out if those powers applied already"),
    optional("height",         NUMBER, "The block that has committed the transaction"),
    PRUNED,
]};

#[rustfmt::skip]
const REVISION: Schema = Schema { name: "Record", fields: &[
    required("id",       Id,       "The record"),
    required("revision", NUMBER,   "The number of the revision, from 1. In quotes it is the `ETag`"),
    optional("data",     FreeForm, "The whole data; left out after a deletion or an erasure"),
    required("deleted",  Boolean,  "Whether this revision deletes the record"),
    required("signers",  TEXTS,    "The addresses that have written this revision"),
    TRANSACTION_ID, HEIGHT, TIME, FROZEN, WITHDRAWN, ERASED,
]};

const RECORD_PAGE: Schema =
    Schema { name: "RecordPage", fields: &[items(List(&Object(&REVISION))), NEXT] };
