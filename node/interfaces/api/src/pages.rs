//! The interface between the API and the web pages that are served on its port.
//!
//! The API applies access control, logs and metrics to the routes of [`Pages`] as to its own. Pages use
//! [`crate::reads`], and the parts of the API that this module exports.

use std::{fmt::Debug, sync::Arc};

use axum::{Router, extract::Request, response::Response};

use crate::{Api, access::AccessSettings};

pub use crate::{
    access::log::signed_in,
    error::ApiError,
    heights::{last_height_until, newest_searchable_height},
    readable::Readable,
    v1::{origin, root},
    v2::{
        batch::post as submit_transactions,
        blocks::validator_name,
        parameters::{
            QueryParameters, parse_key_in_path, parse_moment, parse_number, parse_public_key,
        },
        select::outputs as find_outputs,
        transactions::{KnownStatus, read_status},
    },
};

/// The web pages of a node. The crate `cairn-explorer` implements them.
#[async_trait::async_trait]
pub trait Pages: Debug + Send + Sync {
    /// Adds the routes of the pages, and `/`.
    fn routes(&self, router: Router<Arc<Api>>, settings: &AccessSettings) -> Router<Arc<Api>>;
    /// Whether a path is that of a page or its files.
    fn is_page(&self, path: &str) -> bool;
    /// Whether a path shows nothing of the ledger, and so needs no rights.
    fn is_public(&self, path: &str) -> bool;
    /// Whether a reader of classes may `GET` the page with this pattern, such as `/explorer/assets/{id}`. The page must
    /// then show only what [`Readable::current`] allows.
    fn is_open_to_classes(&self, _route: &str) -> bool {
        false
    }
    /// The key or token of a person who has signed in, if this request may use it.
    fn credential(&self, request: &Request) -> Option<String>;
    /// The page about a failure.
    fn failure(&self, api: &Api, failure: &ApiError) -> Response;
    /// Changes the response for the path of a page before it is sent.
    async fn finish(&self, path: &str, response: Response) -> Response;
}
