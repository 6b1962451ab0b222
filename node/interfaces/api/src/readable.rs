//! What the client of a request may read: everything, or the assets of some classes.
//!
//! A route is closed to a reader of classes unless [`routes`] or [`Pages::is_open_to_classes`] opens it.
//!
//! [`Pages::is_open_to_classes`]: crate::pages::Pages::is_open_to_classes

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use axum::{
    extract::Request,
    http::{HeaderName, HeaderValue, Method},
    middleware::Next,
    response::Response,
};
use cairn_api_types::AssetKind;
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    registry::class_key,
    terms::Subject,
};
use cairn_query::{Query, StoreError, carried::class_versions};
use cairn_search::{Label, Selection};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::{
    Api,
    access::{ClassId, ClassIds, ReadGrant},
    certified,
    error::ApiError,
    reads::{
        catalog::{group_of, parsed_at},
        stored::StoredTransaction,
    },
};

pub(crate) mod routes;

const LOG_TARGET: &str = "cairn_node::api::readable";

/// Marks an answer that may lack rows: a list has ended at a limit, or the client reads only some classes.
pub(crate) const INCOMPLETE: HeaderName = HeaderName::from_static("cairn-incomplete");

/// The most ids in a search text that are checked for a reader of classes.
const SEARCHED_IDS_MAX: usize = 64;

/// The combining acute accent.
const ACCENT: char = '\u{301}';

/// The most versions of one class that a delivery can bring.
const DELIVERED_VERSIONS_MAX: usize = 128;

/// Maximum number of requests for public classes that read at a time, and of those that have a body. So together they
/// leave threads and memory to the clients with a key.
pub(crate) const PUBLIC_REQUESTS_MAX: usize = 64;

tokio::task_local! {
    static CURRENT: Readable;
    static PUBLIC_TURNS: Arc<Semaphore>;
}

/// What a client may read. Clones are cheap, and the default is nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readable {
    /// The whole ledger.
    Everything,
    /// The classes with these names, and their assets. On one ledger, a name belongs to one class for ever.
    Classes(Arc<BTreeSet<String>>),
}

impl Default for Readable {
    fn default() -> Self {
        Self::Classes(Arc::default())
    }
}

impl Readable {
    /// That of the request which this task answers. Any other task or thread gets nothing, so call it before
    /// `spawn_blocking`, and move the result there.
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Runs a handler, for which [`Self::current`] then returns this.
    pub(crate) fn scope<F: Future>(self, handling: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, handling)
    }

    /// Whether nothing is hidden.
    pub fn is_everything(&self) -> bool {
        *self == Self::Everything
    }

    /// The names of the readable classes; `None` if everything is readable.
    pub fn classes(&self) -> Option<&BTreeSet<String>> {
        match self {
            Self::Everything => None,
            Self::Classes(names) => Some(names),
        }
    }

    /// Whether the class with this name is readable, with its assets.
    pub fn shows_class(&self, name: &str) -> bool {
        self.classes().is_none_or(|names| names.contains(name))
    }

    /// Lets a selection find only the rows of readable assets and attestations.
    pub fn restrict(&self, selection: &mut Selection) {
        selection.labels.extend(self.classes().cloned().map(Label::AnyClass));
    }

    /// The places of the readable members of a committed transaction's group, or only its own. It may block.
    pub fn group(&self, query: &Query, place: Place) -> Result<Vec<Place>, StoreError> {
        let mut shown = Vec::new();
        for member in group_of(query, place)? {
            if self.is_everything() || self.shows(query, &query.outline(member)?.id)? {
                shown.push(member);
            }
        }
        Ok(shown)
    }

    /// Whether the asset or the transaction with this id is readable. It may block.
    ///
    /// A reader of classes sees their declarations, their assets and attestations, the committed transactions of these,
    /// and the freezes and handovers of such an asset. Every other id gives `false`, whether it exists or not, so answer
    /// as for a missing one. The other members of a group, and the parents and parts of an asset, need their own check.
    pub fn shows(&self, query: &Query, id: &TransactionId) -> Result<bool, StoreError> {
        if self.is_everything() {
            return Ok(true);
        }
        // The registry has the class of each asset, as the rules have checked it, also after pruning.
        if let Some(class) = query.class_reference(*id)? {
            return Ok(self.shows_class(&class.name));
        }
        let Some(place) = query.committed_at(id, query.height())? else { return Ok(false) };
        match class_of_transaction(query, place) {
            Ok(class) => Ok(class.is_some_and(|name| self.shows_class(&name))),
            // The error would tell that the transaction exists.
            Err(StoreError::Pruned { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Whether the transaction with this id is readable. It may block.
    ///
    /// A reader of classes sees only committed ones, because refused bytes can claim the id of a readable voucher.
    pub fn shows_transaction(&self, query: &Query, id: &TransactionId) -> Result<bool, StoreError> {
        if self.is_everything() {
            return Ok(true);
        }
        Ok(query.committed_at(id, query.height())?.is_some() && self.shows(query, id)?)
    }

    /// The text with which to search by words. It may block.
    ///
    /// The search reads the transaction of each id in its text, and fails if that is pruned. That would tell a hidden id
    /// from an unknown one. So both get an accent: they are then no ids, but match as the same words, because a search
    /// ignores accents. A readable asset can mention them, as its parent or as the hash of a file.
    pub fn search_text(&self, query: &Query, text: &str) -> Result<String, StoreError> {
        let mut searched = text.to_owned();
        if self.is_everything() {
            return Ok(searched);
        }
        let (mut start, mut ids) = (0, 0);
        for piece in text.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
            let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
            if let Ok(id) = word.parse::<TransactionId>() {
                ids += 1;
                if ids > SEARCHED_IDS_MAX || !self.shows_transaction(query, &id)? {
                    searched.insert(start + 1, ACCENT);
                    start += ACCENT.len_utf8();
                }
            }
            start += piece.len();
        }
        Ok(searched)
    }
}

/// The name of the class to which a committed transaction belongs that has not created an asset of one.
fn class_of_transaction(query: &Query, place: Place) -> Result<Option<String>, StoreError> {
    let stored = StoredTransaction::parse(&query.body_of(place)?, place)?;
    let class_of = |asset| query.class_reference(asset).map(|class| class.map(|it| it.name));
    if AssetKind::of(&stored.terms) == AssetKind::Class {
        return Ok(class_versions(&parsed_at(query, place)?).pop().map(|class| class.name));
    }
    match (stored.terms.about, &stored.register.freeze) {
        (Some(Subject::Asset(asset)), Some(freeze)) => {
            Ok(class_of(asset)?.filter(|name| *name == freeze.class))
        }
        (Some(Subject::Asset(asset)), None) if stored.register.custody.is_some() => class_of(asset),
        _ => class_of(stored.asset()),
    }
}

/// A version of a class.
#[derive(Clone, Debug)]
struct Version {
    name: String,
    number: u32,
}

/// What the requests of all readers of classes share.
#[derive(Debug)]
pub(crate) struct ClassReaders {
    /// The versions that grants name; `None` for an id that names none, and has been reported.
    versions: Mutex<BTreeMap<ClassId, Option<Version>>>,
    pub(crate) public_turns: Arc<Semaphore>,
    public_bodies: Semaphore,
}

impl ClassReaders {
    pub(crate) fn new() -> Self {
        let public_turns = Arc::new(Semaphore::new(PUBLIC_REQUESTS_MAX));
        let public_bodies = Semaphore::new(PUBLIC_REQUESTS_MAX);
        Self { versions: Mutex::default(), public_turns, public_bodies }
    }

    /// The name of a granted class; `None` if this ledger has no such class.
    fn name(&self, query: &Query, class: &ClassId) -> Result<Option<String>, StoreError> {
        let height = query.height();
        let known = self.versions.lock().get(class).cloned();
        // A recovery can drop a declaration, after which somebody else can take its name.
        if let Some(Some(Version { name, number })) = &known
            && query.entry(class_key(name, *number), height)? == Some(class.id)
        {
            return Ok(Some(name.clone()));
        }
        let found = find_version(query, class, height)?;
        if let Err(why) = found
            && !matches!(known, Some(None))
        {
            tracing::warn!(target: LOG_TARGET, %class, why, "a granted class opens nothing");
        }
        self.versions.lock().insert(class.clone(), found.clone().ok());
        Ok(found.ok().map(|version| version.name))
    }
}

/// The version that a grant names, or why it names none.
fn find_version(
    query: &Query,
    class: &ClassId,
    as_of: Height,
) -> Result<Result<Version, &'static str>, StoreError> {
    const NO_CLASS: &str = "no class of this ledger has this id: `cairn class show NAME` prints it";
    let Some(place) = query.committed_at(&class.id, as_of)? else { return Ok(Err(NO_CLASS)) };
    let name = match &class.name {
        Some(name) => name.clone(),
        None => {
            let versions = match parsed_at(query, place) {
                Err(StoreError::Pruned { .. }) => return Ok(Err("it is pruned: write NAME:ID")),
                parsed => class_versions(&parsed?),
            };
            let Some(first) = versions.first() else { return Ok(Err(NO_CLASS)) };
            if versions.iter().any(|version| version.name != first.name) {
                return Ok(Err("several classes have this id on this shard: write NAME:ID"));
            }
            first.name.clone()
        }
    };
    let newest = query.class_version_at(&name, place.height)?;
    for number in (1..=newest).rev().take(DELIVERED_VERSIONS_MAX) {
        if query.entry(class_key(&name, number), as_of)? == Some(class.id) {
            return Ok(Ok(Version { name, number }));
        }
    }
    Ok(Err(NO_CLASS))
}

impl Api {
    /// Whether this node's settings open the class with this name to everybody. It may block.
    pub fn is_public_class(&self, name: &str) -> Result<bool, StoreError> {
        for class in &self.settings.access.settings().public_classes {
            if self.class_readers.name(&self.query, class)?.is_some_and(|it| it == name) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Runs the handler of an admitted request, for which [`Readable::current`] then returns what its grant allows.
    pub(crate) async fn handle_within(
        self: &Arc<Self>,
        grant: ReadGrant,
        request: Request,
        next: Next,
    ) -> Result<Response, ApiError> {
        // The futures for classes are boxed, so that the other requests do not allocate and copy their state.
        match grant {
            ReadGrant::Classes(classes) => {
                Box::pin(self.handle_by_class(classes, request, next)).await
            }
            ReadGrant::PublicClasses(classes) => {
                let ClassReaders { public_turns, public_bodies, .. } = &self.class_readers;
                let body = (request.method() == Method::POST).then(|| public_bodies.try_acquire());
                let _body = body.transpose().map_err(|_| ApiError::Overloaded)?;
                let turns = Arc::clone(public_turns);
                Box::pin(PUBLIC_TURNS.scope(turns, self.handle_by_class(classes, request, next)))
                    .await
            }
            ReadGrant::Everything | ReadGrant::Nothing => {
                let may_read = matches!(grant, ReadGrant::Everything);
                let readable = if may_read { Readable::Everything } else { Readable::default() };
                readable.scope(certified::intercept(self, request, next)).await
            }
        }
    }

    async fn handle_by_class(
        self: &Arc<Self>,
        classes: ClassIds,
        request: Request,
        next: Next,
    ) -> Result<Response, ApiError> {
        let api = Arc::clone(self);
        let reading = self.read_blocking(move |query| {
            let mut names = BTreeSet::new();
            for class in &classes {
                names.extend(api.class_readers.name(query, class)?);
            }
            Ok(names)
        });
        let names = reading.await?;
        if names.is_empty() {
            let why = "you may read only some classes, and this ledger has none with their ids: the node's log names them";
            let is_public = PUBLIC_TURNS.try_with(|_| ()).is_ok();
            return Err(if is_public {
                ApiError::Unauthorized(why)
            } else {
                ApiError::Forbidden(why)
            });
        }
        let readable = Readable::Classes(Arc::new(names));
        let (head, body) = request.into_parts();
        routes::check(self, &readable, &head).await?;
        let is_v2 = head.uri.path().starts_with("/api/v2/");
        let request = Request::from_parts(head, body);
        let mut response = readable.scope(certified::intercept(self, request, next)).await?;
        // Every answer has the mark, so it does not tell whether anything is hidden.
        if is_v2 && response.status().is_success() {
            response.headers_mut().insert(INCOMPLETE, HeaderValue::from_static("true"));
        }
        Ok(response)
    }
}

/// A turn for one read, if this task answers the public. A reading thread must hold it, because it goes on after the
/// client has left. A request that waits for a block or for its body holds none, or a few idle ones would take them all.
pub(crate) fn public_turn() -> Result<Option<OwnedSemaphorePermit>, ApiError> {
    let turn = PUBLIC_TURNS.try_with(|turns| Arc::clone(turns).try_acquire_owned());
    turn.ok().transpose().map_err(|_| ApiError::Overloaded)
}
