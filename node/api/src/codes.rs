//! The stable codes of API v2, each with its HTTP status, cause and remedy.
//!
//! `docs/reference/errors.md` and the list of codes in the OpenAPI document are generated from here.

use axum::http::StatusCode;

/// A code of a problem document or of a refused transaction. Codes are never renamed.
#[derive(Clone, Copy, Debug)]
pub struct Code {
    /// For example `DOUBLE_SPEND`.
    pub name: &'static str,
    /// The HTTP status with which API v2 answers.
    pub status: StatusCode,
    /// One sentence without a period. It is the `cause` of the problem document.
    pub cause: &'static str,
    /// What the client can do, in one sentence without a period.
    pub remedy: &'static str,
}

const fn code(
    name: &'static str,
    status: StatusCode,
    cause: &'static str,
    remedy: &'static str,
) -> Code {
    Code { name, status, cause, remedy }
}

/// Codes of requests that are not answered as asked, in alphabetical order.
#[rustfmt::skip]
pub const OF_REQUESTS: &[Code] = &[
    code("BATCH_LIMIT", StatusCode::BAD_REQUEST,
        "The request holds more than 1,000 transactions",
        "Send several requests"),
    code("BLOCK_DAMAGED", StatusCode::SERVICE_UNAVAILABLE,
        "A stored block that the answer needs is damaged on this validator, which fetches it from another one",
        "Retry after `Retry-After`, or ask another validator"),
    code("BODY_BROKEN", StatusCode::BAD_REQUEST,
        "The connection ended before the body was complete",
        "Send the request again"),
    code("BODY_TIMEOUT", StatusCode::REQUEST_TIMEOUT,
        "The body did not arrive within `api.limits.body_timeout_s`",
        "Send a smaller body, or use a faster connection"),
    code("BODY_TOO_LARGE", StatusCode::PAYLOAD_TOO_LARGE,
        "The body is larger than this route or `api.limits.body_bytes` allows",
        "Send fewer transactions in one request"),
    code("CONDITION_UNMET", StatusCode::BAD_REQUEST,
        "An input has fewer valid signatures than the condition of its output requires",
        "Collect the missing signatures; `detail` has both numbers"),
    code("CONTENT_ENCODING", StatusCode::UNSUPPORTED_MEDIA_TYPE,
        "The body is not compressed with gzip, or the compressed data is damaged",
        "Send `Content-Encoding: gzip`, or a body that is not compressed"),
    code("CURSOR_INVALID", StatusCode::BAD_REQUEST,
        "The cursor belongs to another query or is damaged",
        "Repeat the query without `cursor`"),
    code("FILTER_SYNTAX", StatusCode::BAD_REQUEST,
        "`filter` cannot be parsed",
        "Correct it at the character that `detail` names"),
    code("FORBIDDEN", StatusCode::FORBIDDEN,
        "The API key or token does not grant the right that this request needs",
        "Use a key or token with that right: `read` or `write`"),
    code("HEAD_TOO_LARGE", StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
        "The request line and headers are larger than `api.limits.head_bytes`, or there are more than `api.limits.headers`",
        "Send a shorter query and fewer headers"),
    code("HEIGHT_NOT_REACHED", StatusCode::SERVICE_UNAVAILABLE,
        "This validator has not stored the requested height yet",
        "Retry after `Retry-After`, or ask another validator"),
    code("HTTP_SYNTAX", StatusCode::BAD_REQUEST,
        "The request is not valid HTTP/1.1",
        "Correct it as `detail` describes: every request has one `Host`"),
    code("INPUT_PENDING", StatusCode::CONFLICT,
        "Another transaction that waits for a decision spends the same output",
        "Wait for the decision on that transaction; `detail` has its id"),
    code("ISSUER_UNREACHABLE", StatusCode::SERVICE_UNAVAILABLE,
        "The signing keys of the token's issuer cannot be fetched, so the token cannot be checked",
        "Retry after `Retry-After`"),
    code("JSON_NUMBER", StatusCode::BAD_REQUEST,
        "`id` was computed with another spelling of a number, which some JSON writers use: `0.00005` instead of `5e-05`. Protocol 2 accepts that if the number is sent as it was signed",
        "Write the number at the path in `detail` as a string, or in a larger unit"),
    code("MEDIA_TYPE", StatusCode::UNSUPPORTED_MEDIA_TYPE,
        "This route does not read this `Content-Type`",
        "Send `application/json`, or `application/x-ndjson` for several transactions"),
    code("METHOD", StatusCode::METHOD_NOT_ALLOWED,
        "The path does not support this HTTP method",
        "Use a method that `Allow` lists"),
    code("NOT_A_VALIDATOR", StatusCode::SERVICE_UNAVAILABLE,
        "This member was removed from the validators, or is not admitted yet; it serves reads only",
        "Send writes to a validator"),
    code("NOT_CURRENT", StatusCode::SERVICE_UNAVAILABLE,
        "This validator may be behind the others and cannot answer reliably",
        "Retry after `Retry-After`, or ask another validator"),
    code("NOT_FOUND", StatusCode::NOT_FOUND,
        "The path, or the object that it names, does not exist",
        "Check the id; for a recent write, add `min_height`"),
    code("NO_QUORUM", StatusCode::SERVICE_UNAVAILABLE,
        "The transaction was not decided in time; its outcome is unknown",
        "Query the transaction by its id, or send the same transaction again"),
    code("ORIGIN_FORBIDDEN", StatusCode::FORBIDDEN,
        "A web page of an origin that `api.cors.origins` does not list sent a form or opened a WebSocket",
        "Ask the validator's operator to add the page's origin to the list"),
    code("PARAM_INVALID", StatusCode::BAD_REQUEST,
        "A parameter has an invalid value",
        "Use a value as `detail` describes it"),
    code("PARAM_UNKNOWN", StatusCode::BAD_REQUEST,
        "The route has no parameter of that name",
        "Use a parameter that `detail` lists"),
    code("POOL_FULL", StatusCode::SERVICE_UNAVAILABLE,
        "The mempool of this validator is full",
        "Retry after `Retry-After`, or send to another validator"),
    code("QUERY_TOO_MUCH", StatusCode::BAD_REQUEST,
        "The query would examine too many rows",
        "Narrow the query as `detail` suggests"),
    code("RATE_LIMITED", StatusCode::TOO_MANY_REQUESTS,
        "The client exceeds its rate, or the validator has too many requests in progress",
        "Retry after `Retry-After`"),
    code("REQUEST_TIMEOUT", StatusCode::SERVICE_UNAVAILABLE,
        "The request took longer than `api.limits.request_timeout_s`",
        "Query the result of a write by its id; repeat a read"),
    code("STOPPING", StatusCode::SERVICE_UNAVAILABLE,
        "This validator is shutting down",
        "Send the request to another validator"),
    code("STORAGE_FULL", StatusCode::INSUFFICIENT_STORAGE,
        "The disk of this validator is full, or has less than 64 MiB free; it serves reads only",
        "Send writes to another validator; its operator must free or add space"),
    code("STORE_UNAVAILABLE", StatusCode::SERVICE_UNAVAILABLE,
        "The store of this validator does not respond: TiKV is away, an index is being checked or rebuilt, or the validator joined from a snapshot and lacks earlier blocks",
        "Retry after `Retry-After`, or ask another validator"),
    code("STREAMS_FULL", StatusCode::SERVICE_UNAVAILABLE,
        "The maximum number of streams is open",
        "Retry after `Retry-After`, or connect to another validator"),
    code("TROUBLE", StatusCode::INTERNAL_SERVER_ERROR,
        "This validator failed to process the request",
        "Ask another validator; its operator finds `request_id` in the log"),
    code("TX_NOT_DECIDED", StatusCode::NOT_FOUND,
        "The transaction waits for a decision and has no receipt yet",
        "Retry after the transaction is decided"),
    code("UNAUTHORIZED", StatusCode::UNAUTHORIZED,
        "The request needs an API key or token, or the one that it has is invalid",
        "Send a valid one as `Authorization: Bearer …`"),
    code("UPGRADE_REQUIRED", StatusCode::UPGRADE_REQUIRED,
        "The path is a WebSocket, and the request does not ask for one",
        "Connect with a WebSocket client (RFC 6455, version 13)"),
];

/// Codes of refused transactions, in alphabetical order. `cairn_ledger::refusal` decides which applies.
#[rustfmt::skip]
pub const OF_REFUSALS: &[Code] = &[
    code("AMOUNT_FORMAT", StatusCode::BAD_REQUEST,
        "An amount is not a string of decimal digits without leading zeros",
        "Write the amount as `\"250\"`"),
    code("AMOUNT_MISMATCH", StatusCode::BAD_REQUEST,
        "The inputs and the outputs of a TRANSFER have different sums",
        "Add an output that returns the remainder to its owner"),
    code("AMOUNT_RANGE", StatusCode::BAD_REQUEST,
        "An amount, or the sum of all outputs, is 0 or above 9,000,000,000,000,000,000",
        "Use amounts within this range"),
    code("ASSET_MISMATCH", StatusCode::BAD_REQUEST,
        "An input belongs to another asset than `asset.id` or the other inputs",
        "Transfer each asset in a transaction of its own"),
    code("CHAIN_MISMATCH", StatusCode::BAD_REQUEST,
        "An election or a registration of a consensus key names another chain, or none",
        "Sign it for this chain: `detail` has the `chain_id`, which an election has in its metadata"),
    code("CONDITION_DUP_KEY", StatusCode::BAD_REQUEST,
        "A condition names a public key twice",
        "Name each key once"),
    code("CONDITION_LIMIT", StatusCode::BAD_REQUEST,
        "A condition is nested too deeply, has too many keys, or has a threshold that cannot be met",
        "Use at most 4 levels, 32 keys, and a threshold that its keys can reach"),
    code("CONDITION_URI", StatusCode::BAD_REQUEST,
        "`condition.uri` does not match `condition.details`",
        "Compute the URI from the details; `detail` has the expected one"),
    code("DOUBLE_SPEND", StatusCode::CONFLICT,
        "An input was already spent by another transaction",
        "Spend an output that is unspent: `GET /api/v2/outputs?spent=false`"),
    code("ELECTION_CHANGE", StatusCode::BAD_REQUEST,
        "An election proposes a change of the validators that is not possible",
        "Correct the field that `detail` names"),
    code("ELECTION_CONCLUSION_UNSUPPORTED", StatusCode::BAD_REQUEST,
        "The vote could conclude an election, and the validators of a chain of protocol 1 do not change",
        "Upgrade the chain with `cairn federation upgrade`, then propose the change again"),
    code("ELECTION_KEY", StatusCode::BAD_REQUEST,
        "The public key that an election proposes is not 32 bytes in the encoding that it names",
        "Correct the key or its `type`"),
    code("ELECTION_OUTPUTS", StatusCode::BAD_REQUEST,
        "The outputs of an election do not match the validators",
        "Add one output for each validator, with its member key and its voting power"),
    code("ELECTION_POWER", StatusCode::BAD_REQUEST,
        "An election proposes a third of the total voting power or more",
        "Propose less"),
    code("ELECTION_PROPOSER", StatusCode::BAD_REQUEST,
        "An election is not signed by exactly one validator",
        "Sign it with the member key of one validator"),
    code("ELECTION_RATE", StatusCode::CONFLICT,
        "A member has proposed too many elections since the last one concluded",
        "Let another member propose the change, or wait for the block that `detail` names"),
    code("FIELD_MISSING", StatusCode::BAD_REQUEST,
        "A required field is missing",
        "Add the field that `detail` names"),
    code("FIELD_TYPE", StatusCode::BAD_REQUEST,
        "A field has a value of the wrong type",
        "Use the type that `detail` names"),
    code("FIELD_UNKNOWN", StatusCode::BAD_REQUEST,
        "A field is not part of the transaction format",
        "Remove it; your own data belongs in `asset.data` or `metadata`"),
    code("FIELD_VALUE", StatusCode::BAD_REQUEST,
        "A field has a value that is not allowed",
        "Use a value that `detail` allows"),
    code("FULFILLMENT_FORMAT", StatusCode::BAD_REQUEST,
        "A fulfillment cannot be decoded",
        "Sign the transaction again; a driver or `cairn` writes the correct encoding"),
    code("IDEMPOTENCY_KEY_USED", StatusCode::CONFLICT,
        "A transaction with the same payer and idempotency key is committed",
        "Send no further one: `GET /api/v2/idempotency-keys/{payer}/{key}` returns it"),
    code("INPUT_DUPLICATE", StatusCode::BAD_REQUEST,
        "Two inputs spend the same output",
        "Name each output once"),
    code("INPUT_NOT_FOUND", StatusCode::BAD_REQUEST,
        "An input names a transaction or an output that is not in the ledger",
        "Check the id and the index; send the transaction after the one that it spends is committed"),
    code("JSON_DUPLICATE_KEY", StatusCode::BAD_REQUEST,
        "A JSON object has the same key twice",
        "Write each key once"),
    code("JSON_EMPTY", StatusCode::BAD_REQUEST,
        "The body is empty",
        "Send the transaction or receipt as JSON"),
    code("JSON_SYNTAX", StatusCode::BAD_REQUEST,
        "The body is not valid JSON, or not the kind of JSON value that is expected",
        "Correct it as `detail` describes"),
    code("KEY_FORMAT", StatusCode::BAD_REQUEST,
        "A public key is not the base58 encoding of an ed25519 key",
        "Use a key that `cairn key new` or a driver generated"),
    code("KEY_NAME", StatusCode::BAD_REQUEST,
        "A key in `asset.data` or `metadata` contains `.`, `$` or a null character",
        "Rename the key"),
    code("KEY_WEAK", StatusCode::BAD_REQUEST,
        "A public key is of small order: anyone can forge its signatures",
        "Generate another key"),
    code("LANGUAGE", StatusCode::BAD_REQUEST,
        "The value of a field `language` is not a language of MongoDB's text search, in a chain of protocol 1",
        "Rename the field, for example to `lang`"),
    code("OPERATION_UNSUPPORTED", StatusCode::BAD_REQUEST,
        "The block that refused the transaction was decided by validators without support for elections",
        "Send the election again"),
    code("OWNER_MISMATCH", StatusCode::BAD_REQUEST,
        "`owners_before` or `public_keys` are not the keys of the condition",
        "List each key of the condition once"),
    code("SIG_INVALID", StatusCode::BAD_REQUEST,
        "A signature is invalid, or belongs to another condition than that of the output",
        "Sign the unchanged transaction with the key of the output's owner"),
    code("TX_DUPLICATE", StatusCode::CONFLICT,
        "The transaction is already in the ledger",
        "No action is needed; query it by its id"),
    code("TX_ID_MISMATCH", StatusCode::BAD_REQUEST,
        "`id` is not the SHA3-256 hash of the transaction",
        "Compute the id after the last change; `detail` has the expected one"),
    code("TX_LIMIT", StatusCode::BAD_REQUEST,
        "The transaction has more than 256 inputs or 256 outputs",
        "Split it into several transactions"),
    code("TX_TOO_LARGE", StatusCode::PAYLOAD_TOO_LARGE,
        "The transaction is larger than 65,536 bytes",
        "Store large data elsewhere, and its hash in the transaction"),
    code("UNKNOWN", StatusCode::BAD_REQUEST,
        "A later version of Cairn refused the transaction, for a reason that this version cannot name",
        "Update this validator; the recorded text has the reason"),
];

/// All codes, in alphabetical order.
pub fn all() -> Vec<&'static Code> {
    let mut codes: Vec<_> = OF_REQUESTS.iter().chain(OF_REFUSALS).collect();
    codes.sort_unstable_by_key(|code| code.name);
    codes
}

/// The entry of a code.
pub(super) fn of(name: &str) -> &'static Code {
    let known = OF_REQUESTS.iter().chain(OF_REFUSALS).find(|code| code.name == name);
    known.expect("a test compares this list with the codes in use")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cairn_ledger::refusal;

    use super::*;

    fn names(codes: &[Code]) -> BTreeSet<&'static str> {
        codes.iter().map(|code| code.name).collect()
    }

    #[test]
    fn the_codes_of_errors_and_refusals_are_the_listed_ones() {
        let quoted = include_str!("error.rs").split('"').skip(1).step_by(2);
        let is_code = |text: &&str| {
            text.len() > 3
                && !text.ends_with('_')
                && text.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
        };
        let mut refusals: BTreeSet<_> = refusal::codes().collect();
        refusals.insert(refusal::RecordedRefusal { number: u16::MAX, text: String::new() }.code());
        assert_eq!(names(OF_REFUSALS), refusals);
        let used: BTreeSet<_> = quoted.filter(is_code).collect();
        let requests: BTreeSet<_> = used.difference(&refusals).copied().collect();
        assert_eq!(names(OF_REQUESTS), requests);
    }

    #[test]
    fn each_code_is_listed_once_with_a_cause_and_a_remedy() {
        let all = all();
        assert!(all.windows(2).all(|pair| pair[0].name < pair[1].name));
        for code in all {
            for text in [code.cause, code.remedy] {
                let sentence = text.starts_with(|c: char| c.is_uppercase() || c == '`');
                assert!(sentence && !text.ends_with('.') && !text.contains('|'), "{}", code.name);
            }
        }
    }
}
