//! Lists of writes.

use super::*;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/write", path: "/v1/writes", summary: "Make a list of writes, all or none, or each by itself",
        action: Action::Transfer, body: Some(&LIST), answer: Object(&RESULTS),
        handler: Handler::ListOfWrites, ..POST },
];

#[rustfmt::skip]
const LIST: Schema = Schema { name: "WritesRequest", fields: &[
    required("atomic", Boolean, "True: all or none, in at most 16 transactions, under the header `Idempotency-Key`. False: each by itself, in order, under its own `idempotency_key`"),
    required("writes", Writes,  "Up to 1,000 writes"),
]};

#[rustfmt::skip]
const RESULT: Schema = Schema { name: "WriteResult", fields: &[
    required("status",   NUMBER,           "The HTTP status that the write's own route would give"),
    optional("result",   FreeForm,         "With the status 200: the answer of the write's own route"),
    optional("problem",  Object(&PROBLEM), "With any other status: why the write has failed"),
    optional("replayed", Boolean,          "True if an earlier request has made this write"),
    optional("etag",     Text,             "For a write of a record: the new `ETag`"),
]};

#[rustfmt::skip]
const RESULTS: Schema = Schema { name: "WriteResults", fields: &[
    required("failed", NUMBER,                 "The number of writes whose status is not 200. Unless it is 0, the list has the status 207"),
    required("items",  List(&Object(&RESULT)), "One result for each write, in order"),
]};
