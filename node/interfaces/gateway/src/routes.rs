//! The routes. Each subject has a module with its routes, and the bodies of their requests and answers.

mod accounts;
mod allowances;
mod assets;
mod authority;
mod classes;
mod creations;
mod events;
mod holds;
mod keys;
mod lists;
mod movements;
mod offers;
mod payments;
mod records;
mod secrets;
mod transactions;

use std::{cmp::Reverse, sync::LazyLock};

use axum::http::Method;
use cairn_client::{Sent, writes::Step};

use self::Handler::{Direct, Write};
use crate::{
    call::Call,
    grants::{Action, Role::*},
    handlers::Answer,
    rejection::Rejection,
    schema::{Field, Kind, Kind::*, Schema, answers::*, not_null, optional, requests::*, required},
};

/// What a route does.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Handler {
    /// It answers by itself.
    Direct(fn(&Call<'_>) -> Answer),
    /// It can also be an element of a list.
    Write { plan: Planner, answer: Answerer },
    /// It commits a list of writes. Each is authorized, logged and counted by its own route, so `action` has no effect.
    ListOfWrites,
    /// It takes such a list, and answers by itself.
    Offer(fn(&Call<'_>) -> Answer),
    /// It reads the body itself, whatever its media type is.
    Events(fn(&Call<'_>) -> Answer),
    /// It changes the secret, and needs no thread while it waits for the shards.
    SecretChange,
}

/// Gives the transactions of a request, or none if the ledger has its effect already. It signs and sends nothing.
pub(crate) type Planner = fn(&Call<'_>) -> Result<Vec<Step>, Rejection>;

/// Gives the answer for their outcome. It needs no plan, because a repetition may have none.
pub(crate) type Answerer = fn(&Call<'_>, cairn_client::Result<Vec<Sent>>) -> Answer;

#[derive(Debug)]
pub(crate) struct Route {
    /// Its label in logs and metrics: `gateway/` and the id of its operation.
    pub(crate) label: &'static str,
    pub(crate) method: &'static str,
    /// It has at most one parameter, which is the first of `parameters`.
    pub(crate) path: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) action: Action,
    /// Whether it moves shares or issues more, and so needs an idempotency key.
    pub(crate) moves_shares: bool,
    /// Whether it needs no thread. Its plan then has the field `asset`, and asks the ledger only through `assets` and
    /// `recipients`. Its answer to a success asks nothing.
    pub(crate) is_brief: bool,
    /// Whether it first waits, without a thread, for a block after its parameter `until`.
    pub(crate) waits_until_final: bool,
    pub(crate) parameters: &'static [Field],
    pub(crate) body: Option<&'static Schema>,
    pub(crate) answer: Kind,
    pub(crate) handler: Handler,
}

/// The fields that most writes and most reads have in common.
const POST: Route = Route {
    label: "",
    method: "POST",
    path: "",
    summary: "",
    action: Action::Read,
    moves_shares: false,
    is_brief: false,
    waits_until_final: false,
    parameters: &[],
    body: None,
    answer: Object(&WRITTEN),
    handler: Direct(crate::handlers::transactions::pass_through),
};
const PAYMENT: Route = Route { moves_shares: true, ..POST };
const BRIEF_PAYMENT: Route = Route { is_brief: true, ..PAYMENT };
const GET: Route = Route { method: "GET", answer: Kind::FreeForm, ..POST };
const FINAL_GET: Route = Route { waits_until_final: true, ..GET };

/// Any path of API v2, which has a document of its own.
pub(crate) static PASS_THROUGH: Route =
    Route { label: "gateway/v2", path: "/api/v2/", action: Action::Ledger, ..GET };

/// Every route but [`PASS_THROUGH`].
pub(crate) fn all() -> impl Iterator<Item = &'static Route> {
    #[rustfmt::skip]
    let subjects = [
        classes::ROUTES, creations::ROUTES, payments::ROUTES, holds::ROUTES, records::ROUTES, authority::ROUTES,
        lists::ROUTES, events::ROUTES, offers::ROUTES, keys::ROUTES, accounts::ROUTES, assets::ROUTES, transactions::ROUTES,
        movements::ROUTES, secrets::ROUTES, allowances::ROUTES,
    ];
    subjects.into_iter().flatten()
}

impl Route {
    /// A read whose input is too large for a query is a POST too.
    pub(crate) fn is_write(&self) -> bool {
        self.method != "GET" && self.action != Action::Read
    }

    pub(crate) fn is_list(&self) -> bool {
        matches!(self.handler, Handler::ListOfWrites | Handler::Offer(_))
    }

    pub(crate) fn can_fail_in_part(&self) -> bool {
        self.is_list() && self.fields().iter().any(|field| field.name == "atomic")
    }

    pub(crate) fn takes_events(&self) -> bool {
        matches!(self.handler, Handler::Events(_))
    }

    /// The fields of its body.
    pub(crate) fn fields(&self) -> &'static [Field] {
        self.body.map_or(&[], |schema| schema.fields)
    }

    /// Whether it needs `If-Match`.
    pub(crate) fn is_conditional(&self) -> bool {
        matches!(self.method, "PUT" | "DELETE")
    }

    /// The parameters of its path, and those of its query.
    pub(crate) fn split_parameters(&self) -> (&'static [Field], &'static [Field]) {
        self.parameters.split_at(usize::from(self.path.contains('{')))
    }

    /// The text of the parameter in a path of this route; empty if the route has none.
    pub(crate) fn parameter_in<'a>(&self, path: &'a str) -> Option<&'a str> {
        Pattern::of(self).parameter_in(path)
    }
}

/// The path of a route, split at its parameter.
struct Pattern {
    before: &'static str,
    /// `None` if it has no parameter.
    after: Option<&'static str>,
    /// An asset can be named `CLASS/VALUE`.
    slashes_max: usize,
}

impl Pattern {
    fn of(route: &Route) -> Self {
        let (before, rest) = route.path.split_once('{').unwrap_or((route.path, ""));
        let is_asset = |field: &Field| matches!(field.kind, Asset | WholeAsset);
        Self {
            before,
            after: rest.split_once('}').map(|(_, after)| after),
            slashes_max: route.parameters.first().is_some_and(is_asset).into(),
        }
    }

    fn parameter_in<'a>(&self, path: &'a str) -> Option<&'a str> {
        let rest = path.trim_end_matches('/').strip_prefix(self.before)?;
        let Some(after) = self.after else { return rest.is_empty().then_some("") };
        rest.strip_suffix(after).filter(|text| text.matches('/').count() <= self.slashes_max)
    }
}

/// The route of a request, or else the methods that its path has. A word of a route wins over a parameter, so
/// `/v1/assets/ID/history` is a history.
pub(crate) fn find(method: &Method, path: &str) -> Result<&'static Route, Vec<&'static str>> {
    static PATTERNS: LazyLock<Vec<(Pattern, &Route)>> = LazyLock::new(|| {
        let mut patterns = Vec::from_iter(all().map(|route| (Pattern::of(route), route)));
        patterns.sort_by_key(|(pattern, _)| pattern.after.map(|after| Reverse(after.len())));
        patterns
    });
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    let routes = || {
        let own = PATTERNS.iter().filter(|(pattern, _)| pattern.parameter_in(path).is_some());
        let passed = path.starts_with(PASS_THROUGH.path).then_some(&PASS_THROUGH);
        own.map(|(_, route)| *route).chain(passed)
    };
    routes().find(|route| route.method == method).ok_or_else(|| {
        let best = routes().next().map(|route| route.path);
        routes().filter(|route| Some(route.path) == best).map(|route| route.method).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_fields(fields: &[Field], found: &mut Vec<Field>) {
        for field in fields {
            let kind = if let Kind::List(element) = field.kind { *element } else { field.kind };
            match kind {
                Kind::Object(schema) => all_fields(schema.fields, found),
                kind => found.push(Field { kind, ..*field }),
            }
        }
    }

    #[test]
    fn every_write_and_no_read_names_a_signer_that_its_grant_must_cover() {
        // A change of secret, and an opening without names, need a grant for all accounts. Their handlers demand it.
        let by_handler = ["gateway/changeSecret", "gateway/keepNames"];
        for route in all().filter(|it| !it.is_list() && !by_handler.contains(&it.label)) {
            let mut fields = Vec::new();
            all_fields(route.parameters, &mut fields);
            all_fields(route.fields(), &mut fields);
            let signs = |it: &Field| it.is_required && matches!(it.kind, Kind::Name(Signer));
            assert_eq!(fields.iter().any(signs), route.is_write(), "{}", route.label);
        }
    }
}
