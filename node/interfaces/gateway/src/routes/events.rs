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
const LIST: Field = optional("list", Text, "If the shipper wraps its events in an object: the member that has them, such as `items`");

#[rustfmt::skip]
const PROBLEM_OF_EVENT: Schema = Schema { name: "EventProblem", fields: &[
    required("number", NUMBER, "The place of the event in the body, from 1"),
    required("code",   Text,   "The error code of the event's fault"),
    required("detail", Text,   "What is wrong with the event"),
]};

#[rustfmt::skip]
const RESULT: Schema = Schema { name: "EventsResult", fields: &[
    required("written",  NUMBER, "The number of new events"),
    required("repeated", NUMBER, "The number of events that the ledger had already"),
    required("failed",   NUMBER, "The number of events that cannot be stored as they are, and have stand-ins"),
    required("without_id", NUMBER, "The number of new events that lack one of `id_fields`, and that a retry writes again"),
    required("problems", List(&Object(&PROBLEM_OF_EVENT)), "The first 100 events that have stand-ins"),
]};
