//! The parameters that select the rows of a list. The structs describe them for the OpenAPI document.
//!
//! [`Criteria::of`] reads the parameters of a request into a [`Selection`] for the search index. A [`Label`] is a
//! property under which the index files a row, such as its class or its issuer.
#![expect(dead_code, reason = "only the descriptions of the fields are used")]

use cairn_api_types::{AssetKind, address::parse_key, schema};
use cairn_base::text::bare;
use cairn_ledger::{
    class::is_name,
    ids::{Hash, Height},
    terms::Subject,
};
use cairn_query::Query;
use cairn_search::{Filter, FilterError, IdPrefix, Label, Path, Rows, Selection, SortBy};
use utoipa::IntoParams;

use super::parameters::{QueryParameters, parse_moment};
use crate::{
    error::ApiError,
    reads::{asset_ids::check_filter, catalog::compare_decimals},
};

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
    /// `exists`; `and or not ( )`; JSON strings and numbers, true, false, null. Arrays are searched
    #[param(max_length = 4096, example = "asset.kind = \"car\" and metadata.km < 1000")]
    filter: Option<String>,
    /// Only rows of assets of this class
    class: Option<String>,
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
    /// `state` lists the unspent shares of `public_key` without their transactions. Validators that prune can certify that
    #[param(pattern = "^state$")]
    source: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ByStatement {
    /// Only statements about the asset with this id, or about this public key or address
    about: Option<String>,
    /// Only revoked statements, or only those in force
    revoked: Option<bool>,
}

/// The names of the fields of each struct above.
pub(super) const PAGING: &[&str] = &["sort", "limit", "cursor", "explain"];
pub(super) const BY_CONTENT: &[&str] = &["filter", "class", "issuer"];
pub(super) const BY_KIND: &[&str] = &["kind"];
pub(super) const BY_PERIOD: &[&str] = &["since", "until"];
pub(super) const BY_TRANSACTION: &[&str] = &["file", "group", "parent", "id_prefix"];
pub(super) const BY_OUTPUT: &[&str] = &["public_key", "asset_id", "spent", "include", "source"];
pub(super) const BY_STATEMENT: &[&str] = &["about", "revoked"];

/// What the parameter `class` must be.
pub(super) const CLASS_NAME: &str = "the name of a class: letters, digits, `-` and `_`";

/// A selection whose dates are not yet heights.
pub(super) struct Criteria {
    pub(super) selection: Selection,
    since_ms: Option<u64>,
    pub(super) until_ms: Option<u64>,
}

impl Criteria {
    /// Narrows all rows of a list by the parameters.
    pub(super) fn of(parameters: &QueryParameters, all: Selection) -> Result<Self, ApiError> {
        let filter = parameters.text("filter").map(Filter::parse).transpose();
        let (sort, descending) = parse_sort(parameters.text("sort").unwrap_or("height"))?;
        let mut selection = Selection {
            filter: filter.map_err(|FilterError { at, wanted }| ApiError::Filter { at, wanted })?,
            owner: parameters.key("public_key")?,
            asset: parameters.transaction("asset_id")?,
            // A statement is revoked by spending its output. No route has both parameters.
            spent: parameters.boolean("spent")?.or(parameters.boolean("revoked")?),
            sort,
            descending,
            most: parameters.limit()?,
            ..all
        };
        let kind = parse_kind(parameters, &selection)?;
        selection.labels.extend(parse_labels(parameters)?.chain(kind.map(Label::Kind)));
        let (since_ms, until_ms) = dates(parameters)?;
        Ok(Self { selection, since_ms, until_ms })
    }

    /// The selection at a height, with its dates turned into heights. Two mistakes are errors, so that they do not look
    /// like empty lists: a class that does not exist, and the id of a later transaction in place of its asset's.
    pub(super) fn at(mut self, query: &Query, as_of: Height) -> Result<Selection, ApiError> {
        for label in &self.selection.labels {
            match label {
                Label::Class(name) if query.class(name, None, query.height())?.is_none() => {
                    return Err(unknown_class(name));
                }
                Label::About(Subject::Asset(id)) => check_filter(query, "about", *id, as_of)?,
                Label::Parent(id) => check_filter(query, "parent", *id, as_of)?,
                // The other labels name nothing that must exist.
                _ => {}
            }
        }
        self.selection.asset.map_or(Ok(()), |id| check_filter(query, "asset_id", id, as_of))?;
        compare_decimals(query, &mut self.selection, as_of)?;
        let heights = query.heights_between(self.since_ms, self.until_ms, as_of)?;
        Ok(Selection { heights, as_of, ..self.selection })
    }
}

/// The first millisecond of `since`, and the last of `until`.
pub(super) fn dates(parameters: &QueryParameters) -> Result<(Option<u64>, Option<u64>), ApiError> {
    let read = |name: &'static str| {
        parameters.text(name).map(|text| parse_moment(name, text, None)).transpose()
    };
    let since_ms = read("since")?.map(|moment| moment.first_ms);
    let until_ms = read("until")?.map(|moment| moment.last_ms);
    if since_ms.zip(until_ms).is_some_and(|(since, until)| since > until) {
        let wanted = "must not be before `since`".to_owned();
        return Err(ApiError::Value { name: "until", wanted });
    }
    Ok((since_ms, until_ms))
}

/// Parses the name of a class, in upper or lower case.
pub(super) fn class_name(text: &str) -> Option<String> {
    Some(bare(text).to_ascii_lowercase()).filter(|name| is_name(name))
}

pub(super) fn unknown_class(name: &str) -> ApiError {
    let wanted =
        format!("this chain has no class `{name:.100}`; /api/v2/classes lists its classes");
    ApiError::Value { name: "class", wanted }
}

/// Parses a hash in upper or lower case, because some programs print capitals.
pub(super) fn hash(text: &str) -> Option<Hash> {
    bare(text).to_ascii_lowercase().parse().ok()
}

/// The kind of asset whose rows are listed; `None` for all kinds.
fn parse_kind(
    parameters: &QueryParameters,
    selection: &Selection,
) -> Result<Option<AssetKind>, ApiError> {
    let kinds = [
        ("asset", Some(AssetKind::Asset)),
        ("statement", Some(AssetKind::Statement)),
        ("class", Some(AssetKind::Class)),
        ("policy_vote", Some(AssetKind::PolicyVote)),
        ("policy", Some(AssetKind::Policy)),
        ("observer", Some(AssetKind::Observer)),
        ("erasure", Some(AssetKind::Erasure)),
        ("erasure_vote", Some(AssetKind::ErasureVote)),
        ("link_vote", Some(AssetKind::LinkVote)),
        ("link", Some(AssetKind::Link)),
        ("link_proof", Some(AssetKind::LinkProof)),
        ("notices", Some(AssetKind::Notices)),
        ("delivery", Some(AssetKind::Delivery)),
        ("any", None),
    ];
    // By default a list has only assets with shares, and no statements or declarations. That default does not apply to
    // transactions, to a list of one asset, or to a list with labels of its own, such as that of statements.
    let wants_shares = selection.rows != Rows::Transactions
        && selection.asset.is_none()
        && selection.labels.is_empty();
    Ok(parameters.word("kind", &kinds)?.unwrap_or(wants_shares.then_some(AssetKind::Asset)))
}

fn parse_labels(parameters: &QueryParameters) -> Result<impl Iterator<Item = Label>, ApiError> {
    const HASH: &str = "a hash (64 hexadecimal digits)";
    let subject = |text: &str| {
        let key = || parse_key(bare(text)).ok().map(Subject::Key);
        bare(text).parse().ok().map(Subject::Asset).or_else(key)
    };
    let labels = [
        parameters.read("class", CLASS_NAME, class_name)?.map(Label::Class),
        parameters.key("issuer")?.map(Label::Issuer),
        parameters
            .read(
                "about",
                "the id of an asset, a public key, or an address with a valid checksum",
                subject,
            )?
            .map(Label::About),
        parameters.transaction("parent")?.map(Label::Parent),
        parameters.read("file", HASH, hash)?.map(Label::File),
        parameters.read("group", HASH, hash)?.map(Label::Group),
        parameters.read("id_prefix", "8 to 64 hexadecimal digits", IdPrefix::parse)?.map(Label::Id),
    ];
    Ok(labels.into_iter().flatten())
}

/// The order that the parameter `sort` names, and whether it is descending.
fn parse_sort(text: &str) -> Result<(SortBy, bool), ApiError> {
    let (text, descending) = text.strip_prefix('-').map_or((text, false), |path| (path, true));
    if text == "height" {
        return Ok((SortBy::Chain, descending));
    }
    let path = Path::parse(text).map_err(|FilterError { at, wanted }| {
        let wanted =
            format!("at character {}: {wanted}; or `height`", at + usize::from(descending));
        ApiError::Value { name: "sort", wanted }
    })?;
    Ok((SortBy::Field(path), descending))
}
