//! The handlers of the routes. `schema` has checked their fields, and `grants` every account in them.

pub(crate) mod accounts;
pub(crate) mod allowances;
pub(crate) mod assets;
pub(crate) mod authority;
pub(crate) mod classes;
pub(crate) mod creations;
pub(crate) mod events;
pub(crate) mod holds;
pub(crate) mod keys;
pub(crate) mod lineage;
pub(crate) mod lists;
pub(crate) mod offers;
mod opening;
pub(crate) mod payments;
pub(crate) mod records;
pub(crate) mod secrets;
pub(crate) mod transactions;

use cairn_base::clock;
use cairn_client::{Page, Pages, Sent, writes::Step};
use serde::de::DeserializeOwned;

use crate::{recipients::TO, rejection::Rejection, reply::Reply};

pub(crate) type Answer = Result<Reply, Rejection>;

/// The transactions that a request needs.
type Plan = Result<Vec<Step>, Rejection>;

/// What the ledger has made of a plan.
type Outcome = cairn_client::Result<Vec<Sent>>;

/// The transaction of a write that always has one.
fn only(sent: Vec<Sent>) -> Sent {
    *sent.first().expect("only a freeze can have no transaction")
}

fn first_page<T: DeserializeOwned>(mut pages: Pages<T>) -> Result<Page<T>, Rejection> {
    Ok(pages.next().expect("every list has a page")?)
}

fn has_passed(unix_ms: Option<u64>) -> bool {
    unix_ms.is_some_and(|it| it <= clock::unix_ms())
}
