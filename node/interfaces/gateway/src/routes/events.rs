//! Events from log shippers.

use super::*;
use crate::handlers::events;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/writeEvents", path: "/v1/events", summary: "Create an asset for each event of a log shipper",
        action: Action::Create, parameters: &[ISSUER, CLASS, ID_FIELDS, LIST], answer: Object(&RESULT),
        handler: Handler::Events(events::write), ..POST },
];

const CLASS: Field = optional("class", ClassName, "The class of the events");

#[rustfmt::skip]
const ID_FIELDS: Field = optional("id_fields", Text,
    "The fields that identify an event, such as `host,seq`. Without them, a repeated request writes its events again");

#[rustfmt::skip]
const LIST: Field = optional("list", Text, "The member of an envelope that has its events, such as `items`");

#[rustfmt::skip]
const PROBLEM_OF_EVENT: Schema = Schema { name: "EventProblem", fields: &[
    required("number", NUMBER, "Its place among the events of the body, from 1"),
    required("code",   Text,   "The code of its fault"),
    required("detail", Text,   "What is wrong with it"),
]};

#[rustfmt::skip]
const RESULT: Schema = Schema { name: "EventsResult", fields: &[
    required("written",  NUMBER, "The number of new events"),
    required("repeated", NUMBER, "The number of those that the ledger had already"),
    required("failed",   NUMBER, "The number of those that cannot be stored as they are, and have stand-ins"),
    required("without_id", NUMBER, "The number of new events that lack one of `id_fields`, and that a retry writes again"),
    required("problems", List(&Object(&PROBLEM_OF_EVENT)), "The first 100 events that have stand-ins"),
]};
