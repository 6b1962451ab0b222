//! The routes of the API that are open to readers of classes.

/// Whether a reader of classes may `GET` the route with this pattern.
pub(crate) fn is_open(route: &str) -> bool {
    route == "/api/v2/trust"
}
