//! The reads of one page, and how it mentions keys and assets.
//!
//! For a reader of classes, the [`Reader`] leaves out everything else. Its searches do not find it, its reads fail as
//! for something missing, and it mentions such an asset only by its id.

use std::{
    cell::{Cell, RefCell},
    collections::HashMap,
    rc::Rc,
    sync::Arc,
};

use cairn_api::{
    Api,
    pages::{ApiError, Readable, newest_searchable_height},
    reads::{
        assets,
        lineage::{Lineage, Member},
        owners::Owners,
        state::StateReader,
    },
};
use cairn_api_types::{
    Asset, ClassVersion, Raw,
    erasures::Erased,
    registers::{AssetState, AssetStatus, Record, Standing},
};
use cairn_base::clock;
use cairn_ledger::{
    block::Place,
    class::{Decimals, RegisterRules},
    ids::{ChainId, Height, TransactionId},
    link::Link,
    register::{DOCUMENT, REASON, RegisterTerms},
    terms::Subject,
};
use cairn_query::Query;
use cairn_search::{Collection, Matches, Selection, Words};
use maud::{Markup, PreEscaped, html};

use crate::{
    Page, data, erased,
    layout::{self, PARTIES_MAX},
    links,
    names::Names,
    openings, records, sealed,
};

/// Reads the ledger at one height. Its calls block.
pub(super) struct Reader {
    pub(super) api: Arc<Api>,
    pub(super) height: Height,
    pub(super) readable: Readable,
    /// Whether each id that was checked is readable.
    shown: RefCell<HashMap<TransactionId, bool>>,
    /// The time at which an expiry is judged, in Unix milliseconds.
    pub(super) now_ms: u64,
    /// Whether all joint owners are shown, because paper has no links.
    pub(super) is_paper: bool,
    /// The height of the search index, at most `height`; `None` while the index is not available.
    indexed: Option<Height>,
    has_searched: Cell<bool>,
    /// Whether the page has shown a sealed field so far.
    pub(super) has_sealed: Cell<bool>,
    pub(super) names: Names,
    /// Whether somebody vouches for the assets of a class with these issuers.
    pub(super) vouched: RefCell<HashMap<(String, Vec<String>), bool>>,
    /// By their ids and the numbers of their revisions. A CREATE is the first.
    assets: RefCell<HashMap<(TransactionId, u32), Rc<Asset>>>,
    rules: RefCell<HashMap<TransactionId, Rc<RegisterRules>>>,
    links: RefCell<HashMap<ChainId, Option<Rc<Link>>>>,
    states: RefCell<StateReader>,
}

/// Makes a page on a thread that may block. The page says so if it lacks a part of the search index.
pub(super) async fn page(
    api: &Arc<Api>,
    height: Height,
    make: impl FnOnce(&mut Reader) -> Result<Page, ApiError> + Send + 'static,
) -> Result<Page, ApiError> {
    let page = read(api, height, move |reader| {
        let page = make(reader)?;
        let content = html! { (page.content) @if reader.has_sealed.get() { (sealed::opener()) } };
        Ok(Page { notice: reader.notice(), content: reader.finished(content)?, ..page })
    });
    page.await
}

/// Reads on a thread that may block.
pub(super) async fn read<T: Send + 'static>(
    api: &Arc<Api>,
    height: Height,
    make: impl FnOnce(&mut Reader) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let indexed =
        available(newest_searchable_height(api).await)?.map(|indexed| indexed.min(height));
    let (own_api, readable) = (Arc::clone(api), Readable::current());
    let made = api.read_blocking(move |_| {
        let (is_paper, has_searched, has_sealed, names, assets, rules, links, states) =
            Default::default();
        make(&mut Reader {
            api: own_api,
            height,
            readable,
            shown: RefCell::default(),
            now_ms: clock::unix_ms(),
            is_paper,
            indexed,
            has_searched,
            has_sealed,
            names,
            vouched: RefCell::default(),
            assets,
            rules,
            links,
            states,
        })
    });
    made.await
}

/// The answer of an index; `None` while the index is not complete.
pub(super) fn available<T>(answer: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match answer {
        Err(
            ApiError::IndexBehind { .. } | ApiError::StoreUnavailable(_) | ApiError::SearchOff(_),
        ) => Ok(None),
        other => other.map(Some),
    }
}

/// Replaces a part of a page whose index is not complete. `what` is a plural.
pub(super) fn not_indexed(what: &str) -> Markup {
    html! { p.notice { (what) " are not shown until this validator has built its index. Try again later, or on another validator." } }
}

impl Reader {
    pub(super) fn query(&self) -> &Query {
        &self.api.query
    }

    /// Whether the asset or the transaction is readable. For a reader of classes, a missing one is not.
    pub(super) fn shows(&self, id: &TransactionId) -> Result<bool, ApiError> {
        if let Some(is_shown) = self.shown.borrow().get(id) {
            return Ok(*is_shown);
        }
        let is_shown = self.readable.shows(self.query(), id)?;
        self.shown.borrow_mut().insert(*id, is_shown);
        Ok(is_shown)
    }

    /// Fails for what is not readable, as for something missing.
    pub(super) fn check(&self, id: &TransactionId) -> Result<(), ApiError> {
        if self.shows(id)? { Ok(()) } else { Err(ApiError::NotFound) }
    }

    /// A reader of classes gets no link to what it cannot read, and learns that the page is not all there is.
    fn finished(&self, content: Markup) -> Result<Markup, ApiError> {
        if self.readable.is_everything() {
            return Ok(content);
        }
        let content = openings::with_open_links(&content.0, |names, part| {
            names.is_readable(self.query(), &self.readable, part)
        })?;
        Ok(html! {
            (PreEscaped(content))
            p.muted.limited {
                "You may read only " a href="/explorer" { "some classes" } " of this ledger. Other assets appear as ids, "
                "and statements of other classes do not appear."
            }
        })
    }

    /// Whether the protocol has classes and statements.
    pub(super) fn has_terms(&self) -> bool {
        self.query().history().tip().rules().has_terms()
    }

    /// Whether the protocol has the rules of registers.
    pub(super) fn has_registers(&self) -> bool {
        self.query().history().tip().rules().has_registers()
    }

    /// Whether records follow their class, and can have editors.
    pub(super) fn has_living_registers(&self) -> bool {
        self.query().history().tip().rules().has_living_registers()
    }

    /// A version of a readable class, by default the current one.
    pub(super) fn class(
        &self,
        name: &str,
        number: Option<u32>,
    ) -> Result<Option<ClassVersion>, ApiError> {
        if !self.readable.shows_class(name) {
            return Ok(None);
        }
        Ok(self.query().class(name, number, self.height)?)
    }

    /// The rules of a register with which an asset was created, or which the owner of a record has accepted since.
    pub(super) fn rules(&self, asset: &TransactionId) -> Result<Rc<RegisterRules>, ApiError> {
        if let Some(rules) = self.rules.borrow().get(asset) {
            return Ok(Rc::clone(rules));
        }
        let read = (self.has_registers() && self.shows(asset)?)
            .then(|| self.query().accepted_rules(*asset, self.height))
            .transpose()?;
        Ok(Rc::clone(
            self.rules.borrow_mut().entry(*asset).or_insert(read.unwrap_or_default().into()),
        ))
    }

    /// The scale of an asset's amounts.
    pub(super) fn decimals(&self, asset: &TransactionId) -> Result<Decimals, ApiError> {
        Ok(self.rules(asset)?.decimals)
    }

    /// What those rules say about an asset. It is empty if there are none.
    pub(super) fn standing(&self, asset: &TransactionId) -> Result<Standing, ApiError> {
        if self.rules(asset)?.is_empty() {
            Ok(Standing::default())
        } else {
            Ok(self.query().standing(*asset, self.height)?)
        }
    }

    /// What has ended or stops an asset, and who wrote its data.
    pub(super) fn state(&self, asset: &Asset) -> Result<AssetState, ApiError> {
        self.check(&asset.id)?;
        let judged = self.states.borrow_mut().judge(self.query(), asset, self.height)?;
        Ok(judged.state.unwrap_or_default())
    }

    /// The same for an attestation.
    pub(super) fn attestation_state(&self, id: TransactionId) -> Result<AssetState, ApiError> {
        self.check(&id)?;
        let judged = self.states.borrow().judge_attestation(self.query(), id, self.height)?;
        Ok(judged.state.unwrap_or_default())
    }

    pub(super) fn attestation_status(&self, id: TransactionId) -> Result<AssetStatus, ApiError> {
        Ok(self.attestation_state(id)?.status(self.now_ms))
    }

    /// The height of the search index, or that of the page if there is no index.
    pub(super) fn indexed_or_all(&self) -> Height {
        self.indexed.unwrap_or(self.height)
    }

    /// The readable ancestors and descendants of an asset; `None` if there is no such asset.
    pub(super) fn lineage(&self, root: TransactionId) -> Result<Option<Lineage<'_>>, ApiError> {
        if !self.shows(&root)? {
            return Ok(None);
        }
        Ok(Lineage::of(self.query(), self.readable.clone(), root, self.indexed_or_all())?)
    }

    /// Up to `most` descendants after the one at a place; `None` while the index is not available.
    pub(super) fn descendants(
        &self,
        lineage: &mut Lineage<'_>,
        after: Option<Place>,
        most: usize,
    ) -> Result<Option<Vec<Member>>, ApiError> {
        self.has_searched.set(true);
        if self.indexed.is_none() {
            return Ok(None);
        }
        available(lineage.descendants(&self.api.search, after, most))
    }

    /// The places of the readable members of a transaction's group, or only its own.
    pub(super) fn group(&self, place: Place) -> Result<Vec<Place>, ApiError> {
        let query = self.query();
        if !self.readable.is_everything() {
            self.check(&query.outline(place)?.id)?;
        }
        Ok(self.readable.group(query, place)?)
    }

    fn restricted(&self, mut selection: Selection) -> Selection {
        self.readable.restrict(&mut selection);
        selection
    }

    /// The readable transactions that have these words or codes, the best first.
    pub(super) fn with_words(
        &self,
        collection: Collection,
        text: &str,
        most: usize,
    ) -> Result<Matches, ApiError> {
        let text = self.readable.search_text(self.query(), text)?;
        let words = Words::with_codes(&text).among(self.readable.classes());
        Ok(self.api.search.text(collection, words, most)?.found)
    }

    /// What to write in place of a path that is spelled as in a refusal.
    pub(super) fn advice_on_paths(
        &self,
        selection: &Selection,
    ) -> Result<Option<String>, ApiError> {
        Ok(self.api.search.advise_on_paths(&self.restricted(selection.clone()))?)
    }

    /// A warning if the filter of a selection, whose page this is, could not judge some rows.
    pub(super) fn unseen(
        &self,
        selection: &Selection,
        page: &cairn_search::Page,
    ) -> Result<Markup, ApiError> {
        let selection =
            self.restricted(Selection { as_of: self.indexed_or_all(), ..selection.clone() });
        let warning = self.api.search.unseen(&selection, Some(page))?.warning();
        Ok(
            html! { @if let Some(text) = warning { p.warning role="alert" { "Note that " (text) "." } } },
        )
    }

    /// The number of rows in all pages of [`Self::select`], unless it cannot be known cheaply.
    pub(super) fn count(&self, selection: Selection) -> Option<u64> {
        self.api
            .search
            .count(&self.restricted(Selection { as_of: self.indexed?, ..selection }))
            .ok()
    }

    /// Rows of the search index, as far as it has come; `None` while it is not available.
    pub(super) fn select(
        &self,
        selection: Selection,
    ) -> Result<Option<cairn_search::Page>, ApiError> {
        self.has_searched.set(true);
        let selection = self.restricted(selection);
        let stored = (!selection.needs_index()).then_some(self.height);
        let Some(as_of) = self.indexed.or(stored) else { return Ok(None) };
        let answer = self.api.search.select(&Selection { as_of, ..selection });
        if let Ok(page) = &answer {
            // The scope of the whole page keeps what is fetched.
            let query = self.query();
            let _scope = query.rehearse(&page.found.rows, |row| {
                (query.body_of(row.place), query.time_of(row.place.height))
            });
        }
        available(answer.map(|it| it.found).map_err(ApiError::from))
    }

    /// Replaces a part of a page for which [`Self::select`] has no rows. `what` is a plural.
    pub(super) fn not_searched(&self, what: &str) -> Markup {
        let Some(off) = self.api.search.off() else { return not_indexed(what) };
        html! { p.notice {
            (what) " are not shown, because " (off) "."
            @if let Some(url) = &off.url { " " a href={ (url) "/explorer" } { "Open its explorer" } }
        } }
    }

    fn notice(&self) -> Option<String> {
        if let Some(off) = self.api.search.off() {
            return self
                .has_searched
                .get()
                .then(|| format!("Keys have no names here, because {off}."));
        }
        let lack = match self.indexed {
            Some(indexed) if indexed == self.height => return None,
            Some(indexed) => format!("names, statements and lists are those of block {indexed}"),
            None => "keys have no names yet".to_owned(),
        };
        self.has_searched
            .get()
            .then(|| format!("This validator is building its search index: {lack}."))
    }

    /// A key, behind its name if it has one. Paper has no links, and shows both.
    pub(super) fn key(&self, key: &impl ToString) -> Markup {
        if self.is_paper {
            return self.key_with_source(key);
        }
        let key = key.to_string();
        self.names.of(self, &key).map_or_else(|| layout::key(&key), |name| name.in_place_of(&key))
    }

    /// A key, with its name and the source of that name.
    pub(super) fn key_with_source(&self, key: &impl ToString) -> Markup {
        let key = key.to_string();
        self.names.of(self, &key).map_or_else(|| layout::key(&key), |name| name.beside(&key))
    }

    /// Keys that have all signed.
    pub(super) fn keys(&self, keys: &[String]) -> Markup {
        self.owners(&Owners::all_of(keys))
    }

    /// The owners of an output, and how many of them have to sign.
    pub(super) fn owners(&self, owners: &Owners) -> Markup {
        let most = if self.is_paper { usize::MAX } else { PARTIES_MAX };
        layout::owners_with(owners, &|key| self.key(&key), most)
    }

    /// The current link to another ledger.
    pub(super) fn link(&self, chain: ChainId) -> Result<Option<Rc<Link>>, ApiError> {
        if let Some(link) = self.links.borrow().get(&chain) {
            return Ok(link.clone());
        }
        let link = self.query().in_registry(|registry, view| registry.link(view, chain))?;
        self.links.borrow_mut().insert(chain, link.clone());
        Ok(link)
    }

    /// What a committed CREATE has made, or a voucher.
    pub(super) fn created(&self, id: &TransactionId) -> Result<Rc<Asset>, ApiError> {
        if let Some(asset) = self.assets.borrow().get(&(*id, 1)) {
            return Ok(Rc::clone(asset));
        }
        self.check(id)?;
        let place = match self.query().committed_at(id, self.height)? {
            Some(place) => place,
            None => {
                assets::creation_place(self.query(), id, self.height)?.ok_or(ApiError::NotFound)?
            }
        };
        let asset = Rc::new(assets::asset_created_at(self.query(), place, None)?);
        self.assets.borrow_mut().insert((*id, 1), Rc::clone(&asset));
        Ok(asset)
    }

    /// The same with the data of a revision, if it is a record. A deletion has none, so it keeps those before it.
    pub(super) fn revised(&self, id: &TransactionId, number: u32) -> Result<Rc<Asset>, ApiError> {
        if number <= 1 {
            return self.created(id);
        } else if let Some(asset) = self.assets.borrow().get(&(*id, number)) {
            return Ok(Rc::clone(asset));
        }
        self.check(id)?;
        let asset = match records::revision(self, *id, number)? {
            Record { deleted: true, .. } => self.revised(id, number - 1)?,
            Record { data, erased, .. } => {
                Rc::new(Asset { data, erased, ..Asset::clone(&*self.created(id)?) })
            }
        };
        self.assets.borrow_mut().insert((*id, number), Rc::clone(&asset));
        Ok(asset)
    }

    /// The same with its present data.
    pub(super) fn present(&self, id: &TransactionId) -> Result<Rc<Asset>, ApiError> {
        self.revised(id, records::count(self, *id, self.height)?)
    }

    /// The present title of an asset as a link; only its id if it is not readable.
    pub(super) fn asset(&self, id: &TransactionId) -> Result<Markup, ApiError> {
        if self.shows(id)? { self.mention(&*self.present(id)?) } else { Ok(unread(id)) }
    }

    /// The title of an asset as a link. Anybody can copy a title, so its class is always beside it.
    pub(super) fn mention(&self, asset: &Asset) -> Result<Markup, ApiError> {
        self.check(&asset.id)?;
        Ok(html! {
            a.asset href={ "/explorer/assets/" (asset.id) } { bdi { (title(asset)) } } " "
            @match &asset.class {
                Some(class) => (layout::class(&class.name)),
                None if asset.home.is_some() => {}
                None => span.tag.none { "no class" },
            }
            @if let Some(home) = asset.home { " " span.tag.voucher { "voucher of " (links::ledger(self, home.chain_id)?) } }
        })
    }

    /// The data of the CREATE with this id, or its erasure.
    pub(super) fn data(&self, id: &TransactionId, data: &Raw, erased: Option<&Erased>) -> Markup {
        match erased {
            Some(it) => erased::notice(self, it),
            None => data::shown(data, &|path, it| sealed::field(self, id, path, it)),
        }
    }

    /// The metadata of a transaction without its terms, or its erasure. `None` if it has neither. It also lacks the
    /// data of a revision and the reason of an authority, which pages show as what they are.
    pub(super) fn metadata(
        &self,
        id: &TransactionId,
        (metadata, terms): (&Raw, &RegisterTerms),
        erased: Option<&Erased>,
    ) -> Option<Markup> {
        let is_shown = |name: &str| match name {
            DOCUMENT => terms.revision.is_none(),
            REASON => terms.authority.is_none(),
            _ => true,
        };
        match erased {
            Some(it) => Some(erased::notice(self, it)),
            None => {
                data::metadata(metadata, &is_shown, &|path, it| sealed::field(self, id, path, it))
            }
        }
    }

    /// What a statement is about.
    pub(super) fn subject(&self, subject: &Subject) -> Result<Markup, ApiError> {
        match subject {
            Subject::Key(key) => Ok(self.key(key)),
            Subject::Asset(id) if !self.shows(id)? => Ok(unread(id)),
            Subject::Asset(id)
                if assets::creation_place(self.query(), id, self.height)?.is_some() =>
            {
                self.asset(id)
            }
            Subject::Asset(id) => Ok(html! { "transaction " (layout::transaction(id)) }),
        }
    }
}

/// All that a reader of classes learns of another asset.
fn unread(id: &TransactionId) -> Markup {
    html! { span.id title=(id) { (layout::short_id(id)) } " " span.tag { "not shown" } }
}

/// The title from the data of an asset, or from its id. A voucher has that of its home.
pub(super) fn title(asset: &Asset) -> String {
    data::title_of_asset(&asset.data, &asset.metadata).unwrap_or_else(|| {
        format!("Asset {}", layout::short_id(&asset.home.map_or(asset.id, |it| it.asset_id)))
    })
}

/// The class and the title of an asset, where there is only text. No title can change its beginning.
pub(super) fn label(asset: &Asset) -> String {
    let class = asset.class.as_ref().map_or("no class", |class| &class.name);
    format!("{class}{}: {}", asset.home.map_or("", |_| ", voucher"), title(asset))
}
