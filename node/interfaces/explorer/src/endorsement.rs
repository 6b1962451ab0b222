//! Who vouches for an asset.
//!
//! Anybody can declare a class, name a key and make a statement, so none of these counts. A name that a member gives
//! does not count either: members name their customers too. What a forger cannot get is the signature of a member, an
//! election by the members, and a place in this node's settings. Age does not count: a forger can be first.

use cairn_api::{pages::ApiError, reads::stored::StoredTransaction};
use cairn_api_types::{Asset, AssetKind};
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    json::{self, Strictness, Value},
    motion::Motion,
    policy::Policy,
    registry::{class_key, policy_key},
};
use cairn_search::{Filter, Rows, Selection};
use maud::{Markup, html};

use crate::{
    classes, data, layout,
    reader::{self, Reader},
};

/// The oldest assets with the values of a title, among which its original is looked for.
const NAMESAKES_MAX: usize = 8;

/// The fields in the search for them.
const FIELDS_MAX: usize = 4;

/// Who stands behind the class or the issuer of an asset.
pub(super) enum Endorsement {
    /// The member with this name has declared the class, or issued the asset.
    Member(String),
    /// A key that the members have elected to make classes has done that.
    ClassMaker,
    /// The operator of this node has made the class public, by its id.
    Operator,
    /// The members have closed the class by a motion.
    Closed,
    Nobody,
}

impl Endorsement {
    pub(super) fn of(reader: &Reader, asset: &Asset) -> Result<Self, ApiError> {
        let Some(class) = &asset.class else { return Ok(Self::Nobody) };
        let query = reader.query();
        if classes::version(reader, &class.name, None)?.1.is_closed() {
            let motion = Motion::CloseClass { name: class.name.clone() };
            if query.motion_votes(motion, reader.height)?.result.is_some() {
                return Ok(Self::Closed);
            }
        }
        let mut signers = declarers(reader, &class.name)?;
        signers.extend(asset.issuers.iter().cloned());
        let members = query.validators_at(reader.height.next());
        let member =
            members.validators().iter().find(|it| signers.contains(&it.member_key.to_string()));
        if let Some(member) = member {
            return Ok(Self::Member(member.name.clone()));
        }
        let makers = policy_after(reader, reader.height)?.class_makers.unwrap_or_default();
        let is_elected = makers.iter().any(|key| signers.contains(&key.to_string()))
            || needed_a_class_maker(reader, &class.name)?;
        if is_elected {
            return Ok(Self::ClassMaker);
        }
        Ok(if reader.api.is_public_class(&class.name)? { Self::Operator } else { Self::Nobody })
    }

    /// The sentence that says who vouches; `None` if nobody does.
    pub(super) fn sentence(&self) -> Option<Markup> {
        match self {
            Self::Member(name) => {
                Some(html! { "The federation's member " bdi { (name) } " has signed for it." })
            }
            Self::ClassMaker => {
                Some(html! { "A key that the members have elected has signed for it." })
            }
            Self::Operator => Some(html! { "The operator of this site publishes its class." }),
            Self::Closed | Self::Nobody => None,
        }
    }

    /// What speaks against the asset. It has no names, which a forger would choose.
    pub(super) fn warning(&self, reader: &Reader, asset: &Asset) -> Result<Markup, ApiError> {
        Ok(html! {
            @match (self, &asset.class) {
                (Self::Closed, Some(class)) => p.warning {
                    b { "The members have closed its class" } " " (layout::class(&class.name)) " by a vote."
                },
                (Self::Nobody, None) if asset.home.is_some() => p.warning.no-class {
                    b { "This voucher has no class here." } " Look at the class and the issuer of the asset on its home ledger."
                },
                (Self::Nobody, None) => p.warning.no-class {
                    b { bdi { (reader::title(asset)) } " has no class." }
                    " Anybody can create an asset with the same data. Rely on it only if you know the key of its issuer, "
                    (bare_keys(&asset.issuers)) "."
                },
                _ => {}
            }
            @if matches!(self, Self::Nobody | Self::Closed) {
                @if let Some(id) = original(reader, asset)? {
                    p.warning.copy { b { "This may be a copy." } " An asset of another issuer looks the same, and is vouched for: " (reader.asset(&id)?) }
                }
            }
        })
    }

    /// What to check of a class for which nobody vouches. Empty for any other.
    pub(super) fn advice(&self, reader: &Reader, asset: &Asset) -> Result<Markup, ApiError> {
        let (Self::Nobody, Some(class)) = (self, &asset.class) else { return Ok(html! {}) };
        let declarers = declarers(reader, &class.name)?;
        Ok(html! {
            "No member of the federation vouches for " (layout::class(&class.name)) ". Anybody can declare a class, so check "
            @if !declarers.is_empty() { "the key that did: " (bare_keys(&declarers)) "." }
            @else if asset.issuers.is_empty() { "it on the asset's home ledger." }
            @else { "the key of the issuer: " (bare_keys(&asset.issuers)) "." }
        })
    }
}

/// Whether an asset has a class, and nobody vouches for it. An asset without a class has a mark of its own.
pub(super) fn is_lacking(reader: &Reader, asset: &Asset) -> Result<bool, ApiError> {
    let Some(class) = asset.class.as_ref().filter(|_| asset.kind == AssetKind::Asset) else {
        return Ok(false);
    };
    let origin = (class.name.clone(), asset.issuers.clone());
    if let Some(is_vouched) = reader.vouched.borrow().get(&origin) {
        return Ok(!*is_vouched);
    }
    let is_vouched = Endorsement::of(reader, asset)?.sentence().is_some();
    reader.vouched.borrow_mut().insert(origin, is_vouched);
    Ok(!is_vouched)
}

/// The mark of a line in a list, if [`is_lacking`] holds for one of its assets.
pub(super) fn tag(reader: &Reader, assets: &[&Asset]) -> Result<Markup, ApiError> {
    for asset in assets {
        if is_lacking(reader, asset)? {
            return Ok(html! { " " span.tag.none.unvouched { "not vouched for" } });
        }
    }
    Ok(html! {})
}

fn bare_keys(keys: &[String]) -> Markup {
    html! {
        @for (at, key) in keys.iter().take(layout::PARTIES_MAX).enumerate() { @if at > 0 { " and " } (layout::key(key)) }
    }
}

/// The place of a class's first version, or of the delivery that has brought it to this shard.
fn declaration_place(reader: &Reader, class: &str) -> Result<Option<Place>, ApiError> {
    let query = reader.query();
    let Some(id) = query.entry(class_key(class, 1), reader.height)? else { return Ok(None) };
    Ok(query.committed_at(&id, reader.height)?)
}

/// The keys that have signed the first version of a class; none if it is pruned, or from another shard. A later version
/// does not count, because a member signs the one that closes a class.
fn declarers(reader: &Reader, class: &str) -> Result<Vec<String>, ApiError> {
    let Some(id) = reader.query().entry(class_key(class, 1), reader.height)? else {
        return Ok(Vec::new());
    };
    match reader.created(&id) {
        Err(ApiError::NotFound) if !reader.shows(&id)? => Ok(Vec::new()),
        Ok(it) if it.kind == AssetKind::Class => Ok(it.issuers.clone()),
        Ok(_) | Err(ApiError::Pruned(_)) => Ok(Vec::new()),
        Err(other) => Err(other),
    }
}

/// Whether the validators have demanded the signature of a class maker for a class. It needs no block.
fn needed_a_class_maker(reader: &Reader, class: &str) -> Result<bool, ApiError> {
    let links = reader.query().in_registry(|registry, view| registry.links(view))?;
    // A later shard may have received the policy before a class that is older.
    let is_first_shard = links.iter().all(|link| !link.classes);
    let place = declaration_place(reader, class)?.filter(|_| is_first_shard);
    let Some(Place { height, .. }) = place else { return Ok(false) };
    let before = policy_after(reader, Height(height.0.saturating_sub(1)))?;
    Ok(before.class_makers.is_some() && before == policy_after(reader, height)?)
}

/// The policy that was in force after a block.
fn policy_after(reader: &Reader, height: Height) -> Result<Policy, ApiError> {
    let query = reader.query();
    let key = policy_key(query.next_policy_number(height)? - 1);
    let Some(text) = query.in_registry(|registry, view| registry.text(view, key))? else {
        return Ok(Policy::default());
    };
    Policy::parse(&text).map_err(|why| ApiError::Internal(why.to_string()))
}

/// An asset of another issuer that has the same title or the same data, and for which somebody vouches.
fn original(reader: &Reader, asset: &Asset) -> Result<Option<TransactionId>, ApiError> {
    let title = reader::title(asset);
    let (Some(_), Some(filter)) = (&asset.class, filter_of_title(asset, &title)) else {
        return Ok(None);
    };
    let all = Selection::all(Rows::Assets, reader.height);
    let namesakes = Selection { filter: Some(filter), most: NAMESAKES_MAX, ..all };
    let rows = match reader.select(namesakes) {
        Err(ApiError::TooMuch(_)) => Vec::new(),
        page => page?.map(|page| page.rows).unwrap_or_default(),
    };
    let text = |it: &Asset| it.data.as_ref().map(|data| data.get().to_owned());
    for row in &rows {
        let id = StoredTransaction::read(reader.query(), row.place, row.body.as_ref())?.asset();
        let other = reader.present(&id)?;
        if other.kind == asset.kind
            && other.issuers != asset.issuers
            && !asset.parents.contains(&id)
            && (reader::title(&other) == title || text(&other) == text(asset))
            && Endorsement::of(reader, &other)?.sentence().is_some()
        {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// Matches the assets of any class that have the values of a title in the same fields.
fn filter_of_title(asset: &Asset, title: &str) -> Option<Filter> {
    let data = json::parse(asset.data.as_ref()?.get().as_bytes(), Strictness::Lenient).ok()?;
    let shown = Vec::from_iter(title.split(" · "));
    let mut conditions = Vec::new();
    let mut unvisited = vec![("asset".to_owned(), &data)];
    while conditions.len() < FIELDS_MAX
        && let Some((path, value)) = unvisited.pop()
    {
        match value {
            Value::Object(members) => unvisited.extend(
                members.iter().map(|(name, it)| (format!("{path}.{}", data::quoted(name)), it)),
            ),
            Value::String(text) if shown.iter().any(|it| **it == **text) => {
                conditions.push(format!("{path} = {}", data::quoted(text)));
            }
            Value::Number(digits) if shown.contains(digits) => {
                conditions.push(format!("{path} = {digits}"));
            }
            _ => {}
        }
    }
    let conditions = Some(conditions.join(" and ")).filter(|it| !it.is_empty())?;
    Filter::parse(&format!(r#"{conditions} and exists metadata."$cairn".class"#)).ok()
}
