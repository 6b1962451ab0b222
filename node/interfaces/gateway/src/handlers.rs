//! The handlers of the routes. `schema` has checked their fields, and `grants` every account in them.

pub(crate) mod authority;
pub(crate) mod classes;
pub(crate) mod creations;
pub(crate) mod holds;
mod opening;
pub(crate) mod payments;
pub(crate) mod reads;
pub(crate) mod records;

use cairn_client::Sent;

use crate::{rejection::Rejection, reply::Reply};

type Answer = Result<Reply, Rejection>;

const TO: [&str; 2] = ["to", "to_address"];

/// The transaction of a write that always has one.
fn only(sent: Vec<Sent>) -> Sent {
    *sent.first().expect("only a freeze can have no transaction")
}
