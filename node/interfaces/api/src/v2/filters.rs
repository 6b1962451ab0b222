//! Describes the parameters that select the rows of a list, for the OpenAPI document. `criteria` parses them.
#![expect(dead_code, reason = "only the descriptions of the fields are used")]

use cairn_api_types::schema;
use utoipa::IntoParams;

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct AsOf {
    /// The height of the response; by default the latest
    as_of: Option<u64>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Paging {
    /// `height` (default), or a path, for example `asset.price`; a leading `-` reverses the order
    #[param(example = "-height")]
    sort: Option<String>,
    /// Maximum number of rows in a page; a page with large rows may have fewer
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<u32>,
    /// `next_cursor` of the previous page, with the same query
    cursor: Option<schema::Cursor>,
    /// Whether to report how the query was executed
    explain: Option<bool>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ByContent {
    /// A condition. Paths begin with `asset` or `metadata`; `= != < <= > >=`, `^=` for how a string begins,
    /// `exists`; `and or not ( )`; JSON strings and numbers, true, false, null. A comparison with an array holds if any
    /// element matches
    #[param(max_length = 4096, example = "asset.kind = \"car\" and metadata.km < 1000")]
    filter: Option<String>,
    /// Only rows of assets of this class
    class: Option<String>,
    // A further issue is a later transaction that adds shares to an asset. A signer of the CREATE matches all rows of
    // the asset. A key that has signed only a further issue matches only the rows of that transaction.
    /// Only rows of assets whose CREATE this key has signed, and of further issues that it has signed
    issuer: Option<schema::KeyOrAddress>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ByKind {
    /// Only rows of this kind. The default is `asset`, and `any` for transactions and with `asset_id`
    #[param(
        pattern = "^(asset|statement|class|policy_vote|policy|observer|erasure|erasure_vote|link_vote|link|link_proof|notices|delivery|any)$"
    )]
    kind: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ByPeriod {
    /// Only rows of blocks from this time on: a day in UTC, a day such as `2026-12-31[Asia/Tokyo]`, a time of
    /// RFC 3339, or Unix milliseconds
    since: Option<String>,
    /// Only rows of blocks up to this time, or to the end of this day. Without `as_of`, they have their state of that time
    until: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ByTransaction {
    /// Only rows whose transaction attaches the file with this SHA-256
    file: Option<schema::Hash>,
    /// Only rows whose transaction is a member of the group with this hash
    group: Option<schema::Hash>,
    /// Only rows whose transaction creates an asset from this one
    parent: Option<schema::Id>,
    /// Only rows whose id begins with these digits
    #[param(pattern = "^[0-9a-fA-F]{8,64}$")]
    id_prefix: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ByOutput {
    /// Only outputs with this key among their owners
    public_key: Option<schema::KeyOrAddress>,
    /// Only outputs of this asset
    asset_id: Option<schema::Id>,
    /// Only spent outputs, or only unspent ones. A retired or locked output is spent
    spent: Option<bool>,
    /// `asset` adds the kind, class and issuers of its asset to each output
    #[param(pattern = "^asset$")]
    include: Option<String>,
    /// `state` lists the unspent shares of `public_key` without their transactions. Even validators that have pruned
    /// those transactions can sign this list as a certified read
    #[param(pattern = "^state$")]
    source: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ByStatement {
    /// Only statements about the asset with this id, or about this public key or address
    about: Option<String>,
    /// Only revoked or withdrawn statements, or only the others, which may have expired: see their `status`
    revoked: Option<bool>,
}

// The names of the fields of each struct above.
pub(super) const PAGING: &[&str] = &["sort", "limit", "cursor", "explain"];
pub(super) const BY_CONTENT: &[&str] = &["filter", "class", "issuer"];
pub(super) const BY_KIND: &[&str] = &["kind"];
pub(super) const BY_PERIOD: &[&str] = &["since", "until"];
pub(super) const BY_TRANSACTION: &[&str] = &["file", "group", "parent", "id_prefix"];
pub(super) const BY_OUTPUT: &[&str] = &["public_key", "asset_id", "spent", "include", "source"];
pub(super) const BY_STATEMENT: &[&str] = &["about", "revoked"];
