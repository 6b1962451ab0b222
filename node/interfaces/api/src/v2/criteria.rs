//! Turns the parameters of a list into a [`Selection`] of the search index.
//!
//! This has two steps. [`Criteria::parse`] needs only the query. [`Criteria::resolve`] reads the store, once the
//! height of the response is known.
//!
//! A [`Label`] is a property under which the index files a row, such as its class or its issuer.

use cairn_api_types::{AssetKind, address::parse_key};
use cairn_base::text::bare;
use cairn_ledger::{
    class::is_name,
    ids::{Hash, Height, TransactionId},
    terms::Subject,
};
use cairn_query::Query;
use cairn_search::{Filter, FilterError, IdPrefix, Label, Path, Rows, Search, Selection, SortBy};

use super::parameters::{QueryParameters, parse_moment};
use crate::{
    error::ApiError,
    readable::Readable,
    reads::{asset_ids::check_filter, catalog::apply_types},
};

/// What the parameter `class` must be.
pub(super) const CLASS_NAME: &str = "the name of a class: letters, digits, `-` and `_`";

/// The values of the parameter `kind`.
const KINDS: &[(&str, Option<AssetKind>)] = &[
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

/// A selection whose period is not yet a range of heights.
pub(super) struct Criteria {
    pub(super) selection: Selection,
    pub(super) period: Period,
}

impl Criteria {
    /// Narrows all rows of a list by the parameters.
    pub(super) fn parse(
        parameters: &QueryParameters,
        all_rows: Selection,
    ) -> Result<Self, ApiError> {
        let order = SortOrder::parse(parameters.text("sort").unwrap_or("height"))?;
        let mut selection = Selection {
            filter: parameters.text("filter").map(parse_filter).transpose()?,
            owner: parameters.public_key("public_key")?,
            asset: parameters.transaction_id("asset_id")?,
            // A statement is revoked by spending its output. No route has both parameters.
            spent: parameters.boolean("spent")?.or(parameters.boolean("revoked")?),
            sort: order.by,
            descending: order.descending,
            most: parameters.limit()?,
            ..all_rows
        };
        // `default_kind` must see only the route's own labels, so those of the query are added after it.
        let kind = parameters.keyword("kind", KINDS)?.unwrap_or(default_kind(&selection));
        selection.labels.extend(parse_labels(parameters)?);
        selection.labels.extend(kind.map(Label::Kind));
        Ok(Self { selection, period: Period::parse(parameters)? })
    }

    /// The selection at a height, with its period turned into heights. Two mistakes are errors, so that they do not look
    /// like empty lists: a class that does not exist, and the id of a later transaction in place of its asset's.
    /// It selects only what is `readable`.
    pub(super) fn resolve(
        self,
        query: &Query,
        search: &Search,
        readable: &Readable,
        as_of: Height,
    ) -> Result<Selection, ApiError> {
        let Self { mut selection, period } = self;
        readable.restrict(&mut selection);
        let check_id = |name: &'static str, id: &TransactionId| -> Result<(), ApiError> {
            // A hidden id passes like an unknown one.
            if readable.shows(query, id)? { check_filter(query, name, *id, as_of) } else { Ok(()) }
        };
        for label in &selection.labels {
            match label {
                // A class that was declared after `as_of` is no mistake, so it is looked up at the last block.
                Label::Class(name) if query.class(name, None, query.height())?.is_none() => {
                    return Err(unknown_class(name));
                }
                Label::About(Subject::Asset(id)) => check_id("about", id)?,
                Label::Parent(id) => check_id("parent", id)?,
                // The other labels name nothing that must exist.
                _ => {}
            }
        }
        if let Some(asset) = selection.asset {
            check_id("asset_id", &asset)?;
        }
        apply_types(query, search, &mut selection, as_of)?;
        let heights = query.heights_between(period.since_ms, period.until_ms, as_of)?;
        Ok(Selection { heights, as_of, ..selection })
    }
}

/// The parameters `since` and `until`, in Unix time. Both ends belong to the period.
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub(super) since_ms: Option<u64>,
    pub(super) until_ms: Option<u64>,
}

impl Period {
    /// A day begins the period with its first millisecond, and ends it with its last.
    pub(super) fn parse(parameters: &QueryParameters) -> Result<Self, ApiError> {
        let since_ms = match parameters.text("since") {
            Some(text) => Some(parse_moment("since", text, None)?.first_ms),
            None => None,
        };
        let until_ms = match parameters.text("until") {
            Some(text) => Some(parse_moment("until", text, None)?.last_ms),
            None => None,
        };
        if let Some(since_ms) = since_ms
            && let Some(until_ms) = until_ms
            && since_ms > until_ms
        {
            let wanted = "must not be before `since`".to_owned();
            return Err(ApiError::Value { name: "until", wanted });
        }
        Ok(Self { since_ms, until_ms })
    }
}

/// The parameter `sort`.
struct SortOrder {
    by: SortBy,
    descending: bool,
}

impl SortOrder {
    fn parse(text: &str) -> Result<Self, ApiError> {
        let descending = text.starts_with('-');
        let sign_length = usize::from(descending);
        let field = &text[sign_length..];
        if field == "height" {
            return Ok(Self { by: SortBy::Chain, descending });
        }
        match Path::parse(field) {
            Ok(path) => Ok(Self { by: SortBy::Field(path), descending }),
            Err(FilterError { at, wanted }) => {
                let wanted = format!("at character {}: {wanted}; or `height`", at + sign_length);
                Err(ApiError::Value { name: "sort", wanted })
            }
        }
    }
}

/// Parses the name of a class in any case.
pub(crate) fn parse_class_name(text: &str) -> Option<String> {
    let name = bare(text).to_ascii_lowercase();
    is_name(&name).then_some(name)
}

/// Parses a hash in any case, because some programs print capitals.
pub(super) fn parse_hash(text: &str) -> Option<Hash> {
    bare(text).to_ascii_lowercase().parse().ok()
}

/// The failure for a parameter `class` that names no class of this chain.
pub(crate) fn unknown_class(name: &str) -> ApiError {
    let wanted =
        format!("this chain has no class `{name:.100}`; /api/v2/classes lists its classes");
    ApiError::Value { name: "class", wanted }
}

fn parse_filter(text: &str) -> Result<Filter, ApiError> {
    Filter::parse(text).map_err(|FilterError { at, wanted }| ApiError::Filter { at, wanted })
}

/// The kind of rows for a query without `kind`; `None` for all kinds.
fn default_kind(selection: &Selection) -> Option<AssetKind> {
    // By default a list has only assets with shares, and no statements or declarations. That default does not apply to
    // transactions, to a list of one asset, or to a list with labels of its own, such as that of statements.
    let lists_all_kinds = selection.rows == Rows::Transactions
        || selection.asset.is_some()
        || !selection.labels.is_empty();
    if lists_all_kinds { None } else { Some(AssetKind::Asset) }
}

fn parse_labels(parameters: &QueryParameters) -> Result<impl Iterator<Item = Label>, ApiError> {
    const HASH: &str = "a hash (64 hexadecimal digits)";
    const SUBJECT: &str = "the id of an asset, a public key, or an address with a valid checksum";
    const ID_PREFIX: &str = "8 to 64 hexadecimal digits";
    let labels = [
        parameters.parse_value("class", CLASS_NAME, parse_class_name)?.map(Label::Class),
        parameters.public_key("issuer")?.map(Label::Issuer),
        parameters.parse_value("about", SUBJECT, parse_subject)?.map(Label::About),
        parameters.transaction_id("parent")?.map(Label::Parent),
        parameters.parse_value("file", HASH, parse_hash)?.map(Label::File),
        parameters.parse_value("group", HASH, parse_hash)?.map(Label::Group),
        parameters.parse_value("id_prefix", ID_PREFIX, IdPrefix::parse)?.map(Label::Id),
    ];
    Ok(labels.into_iter().flatten())
}

fn parse_subject(text: &str) -> Option<Subject> {
    match bare(text).parse() {
        Ok(asset) => Some(Subject::Asset(asset)),
        Err(_) => parse_key(bare(text)).ok().map(Subject::Key),
    }
}
