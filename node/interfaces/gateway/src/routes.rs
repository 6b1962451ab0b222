//! The list of routes.

use axum::http::Method;

use crate::{
    call::Call,
    grants::Action,
    handlers::{authority, classes, creations, holds, payments, reads, records},
    rejection::Rejection,
    reply::Reply,
    schema::{
        Field, Kind, Schema, answers,
        requests::{
            self, ACCOUNT, CURSOR, ID, LIMIT, OF_ASSET, ORDER, READER, RECORD_OWNER,
            SIGNING_ACCOUNT, SINCE, UNTIL,
        },
    },
};

pub(crate) type Handler = fn(&Call<'_>) -> Result<Reply, Rejection>;

#[derive(Debug)]
pub(crate) struct Route {
    /// Its label in logs and metrics: `gateway/` and the id of its operation.
    pub(crate) label: &'static str,
    pub(crate) method: &'static str,
    /// It has at most one parameter, which is the first of `parameters`.
    pub(crate) path: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) action: Action,
    pub(crate) parameters: &'static [Field],
    pub(crate) body: Option<&'static Schema>,
    /// The field that leads to a party which the request pays and does not name. It counts as an address.
    pub(crate) unnamed_recipient: Option<&'static str>,
    pub(crate) answer: Kind,
    pub(crate) handler: Handler,
}

const WRITTEN: Kind = Kind::Object(&answers::WRITTEN);

/// The fields that most writes and most reads have in common.
const POST: Route = Route {
    label: "",
    method: "POST",
    path: "",
    summary: "",
    action: Action::Read,
    parameters: &[],
    body: None,
    unnamed_recipient: None,
    answer: WRITTEN,
    handler: reads::pass_through,
};
const GET: Route = Route { method: "GET", answer: Kind::FreeForm, ..POST };

/// Any path of API v2, which has a document of its own.
pub(crate) static PASS_THROUGH: Route =
    Route { label: "gateway/v2", path: "/api/v2/", action: Action::Ledger, ..GET };

#[rustfmt::skip]
pub(crate) static ROUTES: &[Route] = &[
    Route { label: "gateway/declareClass", path: "/v1/classes", summary: "Declare a class, or its next version",
        action: Action::Class, body: Some(&requests::CLASS), handler: classes::declare, ..POST },
    Route { label: "gateway/createAsset", path: "/v1/assets", summary: "Create an asset",
        action: Action::Create, body: Some(&requests::CREATE), handler: creations::create, ..POST },
    Route { label: "gateway/issue", path: "/v1/issues", summary: "Issue more of an asset whose class is reissuable",
        action: Action::Issue, body: Some(&requests::ISSUE), handler: creations::issue, ..POST },
    Route { label: "gateway/transfer", path: "/v1/transfers", summary: "Pay",
        action: Action::Transfer, body: Some(&requests::TRANSFER), handler: payments::transfer, ..POST },
    Route { label: "gateway/transferGroup", path: "/v1/transfer-groups", summary: "Make several transfers, all or none",
        action: Action::Transfer, body: Some(&requests::TRANSFER_GROUP), answer: Kind::Object(&answers::WRITTEN_GROUP),
        handler: payments::transfer_group, ..POST },
    Route { label: "gateway/reverse", path: "/v1/reversals", summary: "Pay a payment back, once",
        action: Action::Transfer, body: Some(&requests::REVERSAL), unnamed_recipient: Some("transaction_id"),
        handler: payments::reverse, ..POST },
    Route { label: "gateway/retire", path: "/v1/retirements", summary: "Take an amount out of circulation for ever",
        action: Action::Retire, body: Some(&requests::RETIRE), handler: payments::retire, ..POST },
    Route { label: "gateway/hold", path: "/v1/holds", summary: "Set an amount aside for a receiver. The transaction's id names the hold",
        action: Action::Hold, body: Some(&requests::HOLD), handler: holds::hold, ..POST },
    Route { label: "gateway/captureHold", path: "/v1/holds/{id}/capture", summary: "Take a hold or a part of it, and end it",
        action: Action::Hold, parameters: &[ID], body: Some(&requests::CAPTURE), handler: holds::capture, ..POST },
    Route { label: "gateway/cancelHold", path: "/v1/holds/{id}/cancel", summary: "Return a hold to its payer",
        action: Action::Hold, parameters: &[ID], body: Some(&requests::CANCEL), handler: holds::cancel, ..POST },
    Route { label: "gateway/attest", path: "/v1/attestations", summary: "Add a signed claim or event about an asset or a party",
        action: Action::Attest, body: Some(&requests::ATTEST), handler: creations::attest, ..POST },
    Route { label: "gateway/createRecord", path: "/v1/records", summary: "Create a record",
        action: Action::Record, body: Some(&requests::RECORD), handler: creations::create_record, ..POST },
    Route { label: "gateway/getRecord", path: "/v1/records/{id}", summary: "The last revision of a record, with its `ETag`",
        parameters: &[ID, READER], answer: Kind::Object(&answers::RECORD), handler: records::get, ..GET },
    Route { label: "gateway/updateRecord", method: "PUT", path: "/v1/records/{id}", summary: "Replace the whole data of a record",
        action: Action::Record, parameters: &[ID], body: Some(&requests::UPDATE), handler: records::update, ..POST },
    Route { label: "gateway/deleteRecord", method: "DELETE", path: "/v1/records/{id}", summary: "Delete a record. Its revisions stay",
        action: Action::Record, parameters: &[ID, RECORD_OWNER], handler: records::delete, ..POST },
    Route { label: "gateway/acceptRules", path: "/v1/records/{id}/accept", summary: "Put a record under the editors and the authority that its class has now",
        action: Action::Record, parameters: &[ID], body: Some(&requests::ACCEPTANCE), answer: Kind::Object(&answers::ACCEPTED),
        handler: records::accept, ..POST },
    Route { label: "gateway/listRevisions", path: "/v1/records/{id}/revisions", summary: "The revisions of a record, oldest first",
        parameters: &[ID, READER, LIMIT, CURSOR], answer: Kind::Object(&answers::RECORD_PAGE), handler: records::revisions, ..GET },
    Route { label: "gateway/freeze", path: "/v1/freezes", summary: "Stop an asset or an owner from paying",
        action: Action::Authority, body: Some(&requests::FREEZE), answer: Kind::Object(&answers::FREEZE_STATE),
        handler: authority::freeze, ..POST },
    Route { label: "gateway/unfreeze", path: "/v1/unfreezes", summary: "End a freeze",
        action: Action::Authority, body: Some(&requests::FREEZE), answer: Kind::Object(&answers::FREEZE_STATE),
        handler: authority::unfreeze, ..POST },
    Route { label: "gateway/reassign", path: "/v1/reassignments", summary: "Give an owner's shares to another, as the authority",
        action: Action::Authority, body: Some(&requests::REASSIGN), handler: authority::reassign, ..POST },
    Route { label: "gateway/withdraw", path: "/v1/withdrawals", summary: "Retire an owner's shares, as the authority",
        action: Action::Authority, body: Some(&requests::WITHDRAW), handler: authority::withdraw, ..POST },
    Route { label: "gateway/getAccount", path: "/v1/accounts/{name}", summary: "The address of an account",
        parameters: &[ACCOUNT], answer: Kind::Object(&answers::ACCOUNT), handler: reads::account, ..GET },
    Route { label: "gateway/publishReaderKey", path: "/v1/accounts/{name}/reader-key", summary: "Let fields be sealed for an account",
        action: Action::Unseal, parameters: &[SIGNING_ACCOUNT], body: Some(&requests::EMPTY),
        answer: Kind::Object(&answers::READER_KEY), handler: creations::publish_reader_key, ..POST },
    Route { label: "gateway/listBalances", path: "/v1/accounts/{name}/balances", summary: "What an account has of each asset",
        parameters: &[ACCOUNT, OF_ASSET, LIMIT, CURSOR, UNTIL], answer: Kind::Object(&answers::BALANCE_PAGE), handler: reads::balances, ..GET },
    Route { label: "gateway/getStatement", path: "/v1/accounts/{name}/statement", summary: "The movements of an account",
        parameters: &[ACCOUNT, OF_ASSET, LIMIT, CURSOR, ORDER, READER, SINCE, UNTIL], answer: Kind::Object(&answers::STATEMENT_PAGE),
        handler: reads::statement, ..GET },
    Route { label: "gateway/listHolds", path: "/v1/accounts/{name}/holds", summary: "The open holds from and for an account",
        parameters: &[ACCOUNT, OF_ASSET, LIMIT, CURSOR], answer: Kind::Object(&answers::HOLD_PAGE), handler: holds::list, ..GET },
    Route { label: "gateway/getAsset", path: "/v1/assets/{id}", summary: "The class, scale and data of an asset",
        parameters: &[ID, READER], answer: Kind::Object(&answers::ASSET), handler: reads::asset, ..GET },
    Route { label: "gateway/getHistory", path: "/v1/assets/{id}/history", summary: "The transactions of an asset, of all accounts",
        action: Action::Ledger, parameters: &[ID, READER, LIMIT, CURSOR], answer: Kind::Object(&answers::TRANSACTION_PAGE),
        handler: reads::history, ..GET },
    Route { label: "gateway/getTransaction", path: "/v1/transactions/{id}", summary: "A committed transaction",
        parameters: &[ID, READER], answer: Kind::Object(&answers::TRANSACTION), handler: reads::transaction, ..GET },
    Route { label: "gateway/getReceipt", path: "/v1/transactions/{id}/receipt", summary: "The proof of a transaction's outcome, for `cairn verify`",
        parameters: &[ID], handler: reads::receipt, ..GET },
];

impl Route {
    pub(crate) fn is_write(&self) -> bool {
        self.method != "GET"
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
        let path = path.trim_end_matches('/');
        let Some((before, rest)) = self.path.split_once('{') else {
            return (path == self.path).then_some("");
        };
        let (_, after) = rest.split_once('}')?;
        path.strip_prefix(before)?.strip_suffix(after).filter(|it| !it.contains('/'))
    }
}

/// The route of a request, or else the methods that its path has.
pub(crate) fn find(method: &Method, path: &str) -> Result<&'static Route, Vec<&'static str>> {
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    let mut routes = Vec::from_iter(ROUTES.iter().filter(|it| it.parameter_in(path).is_some()));
    routes.extend(path.starts_with(PASS_THROUGH.path).then_some(&PASS_THROUGH));
    let found = routes.iter().copied().find(|it| it.method == method);
    found.ok_or_else(|| routes.iter().map(|it| it.method).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grants::Role;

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
        for route in ROUTES {
            let mut fields = Vec::new();
            all_fields(route.parameters, &mut fields);
            all_fields(route.body.map_or(&[][..], |it| it.fields), &mut fields);
            let signs = |it: &Field| it.is_required && matches!(it.kind, Kind::Name(Role::Signer));
            assert_eq!(fields.iter().any(signs), route.is_write(), "{}", route.label);
        }
    }

    #[test]
    fn the_reference_lists_every_route_with_its_action() {
        let page = include_str!("../../../../docs/reference/gateway.md");
        for Route { method, path, action, .. } in ROUTES {
            let row = format!("| `{method} {path}` | `{}` |", action.name());
            assert!(page.contains(&row), "{row}");
        }
    }
}
