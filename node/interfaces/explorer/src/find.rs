//! The search box: ids and keys, also short ones, names, heights, classes, hashes of files, words, numbers and conditions.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use axum::{
    extract::State,
    http::Uri,
    response::{IntoResponse, Redirect, Response},
};
use cairn_api::{
    Api, ApiState,
    pages::{
        ApiError, KnownStatus, QueryParameters, Readable, newest_searchable_height, parse_number,
        read_status,
    },
    reads::stored::StoredTransaction,
};
use cairn_api_types::address::{AddressError, parse_key};
use cairn_base::text::{bare, is_blank};
use cairn_ledger::{
    block::Place,
    ids::{Hash, Height, PublicKey, TransactionId},
    json::{self, Strictness, Value},
    link::{MoveState, voucher_id},
    terms::Subject,
    transaction::Operation,
};
use cairn_query::{At, Decision, Query, StoreError};
use cairn_search::{Collection, Filter, IdPrefix, Label, Rows, Selection};
use maud::{Markup, html};

use crate::{
    PATH, Page, conditions, data,
    event::Events,
    filters,
    forms::{self, Mistake},
    layout::{self, count},
    lines, links,
    openings::{self, Names},
    reader::{self, Reader},
    records, respond,
    typed::{self, Unreadable},
};

/// Most results.
const RESULTS: usize = 100;

pub(super) async fn page(State(api): ApiState, uri: Uri) -> Response {
    let asked = match QueryParameters::parse_and_wait(&api, &uri, &["q"]).await {
        Ok(parameters) => {
            parameters.text("q").unwrap_or_default().trim_matches(is_blank).to_owned()
        }
        Err(failure) => return respond(&api, Err(failure)),
    };
    match find(&api, asked.clone()).await {
        Ok(Found::Path(path)) => Redirect::to(&path).into_response(),
        Ok(Found::Page(page)) => respond(&api, Ok(page)),
        Err(failure) => match Mistake::of(&failure) {
            Some(mistake) => {
                let content = html! { h1 { "Search" } (mistake.shown()) };
                forms::refused(
                    &api,
                    Page { asked, ..Page::new("Search", api.query.height(), content) },
                )
            }
            None => respond(&api, Err(failure)),
        },
    }
}

enum Found {
    /// There is exactly one page for it.
    Path(String),
    Page(Page),
}

async fn find(api: &Arc<Api>, asked: String) -> Result<Found, ApiError> {
    if asked.is_empty() {
        return Ok(Found::Path(PATH.to_owned()));
    }
    let readable = Readable::current();
    let has_all_pages = readable.is_everything();
    if let Ok(id) = bare(&asked).to_lowercase().parse::<TransactionId>()
        && openings::may_read(api, Names::Id, id.to_string()).await?
        && let Some(path) = path_of(api, id).await?
    {
        return Ok(Found::Path(path));
    }
    match parse_key(bare(&asked)) {
        Ok(key) if has_all_pages => return Ok(Found::Path(format!("{PATH}/keys/{key}"))),
        // A shorter text can be a word that begins like an address.
        Err(why @ AddressError::Mistyped) if asked.len() > 40 => {
            return Err(ApiError::Value { name: "search", wanted: why.to_string() });
        }
        Ok(_) | Err(_) => {}
    }
    let name = asked.clone();
    let named = api.read(move |query| {
        Ok(At { height: query.height(), found: by_unique_value(query, &readable, &name)? })
    });
    if let [asset] = named.await?.found[..] {
        return Ok(Found::Path(format!("{PATH}/assets/{asset}")));
    }
    if let Some(height) = api.search.off().and(block_named(&asked, api.query.height()))
        && has_all_pages
    {
        return Ok(Found::Path(format!("{PATH}/blocks/{height}")));
    }
    newest_searchable_height(api).await?;
    let keys = by_short_key(api, &asked).await?;
    reader::page(api, api.query.height(), move |reader| listed(reader, asked, keys))
        .await
        .map(Found::Page)
}

fn listed(reader: &mut Reader, asked: String, keys: Vec<PublicKey>) -> Result<Page, ApiError> {
    let Results { places, is_complete } = results(reader, &asked)?;
    // The search of words has no height, so it can find later transactions.
    reader.height = places.iter().map(|it| it.height).fold(reader.height, Height::max);
    let height = reader.height;
    let Lines { accounts, exact, others, earlier } = lines_of(reader, &places, keys, &asked)?;
    let found = accounts.len() + exact.len() + others.len() + earlier.len();
    let block = block_named(&asked, height).filter(|_| reader.readable.is_everything());
    let class = reader.class(&asked.to_lowercase(), None)?;
    let content = html! {
        h1 { "Search" }
        (on_other_shards(reader, &asked)?)
        p {
            @match found {
                some if !is_complete => {
                    "The first " (count(some, "result", "results")) "; there may be more. "
                    "Other words or a condition find fewer, and " code { "cairn query" } " lists more. You searched for "
                }
                0 if block.is_some() => "One block, and no asset, was found for ",
                0 => "Nothing was found for ",
                some => { (count(some, "result", "results")) " for " }
            }
            b { bdi { (data::visible(&asked)) } } "."
        }
        @if !reader.readable.is_everything() && parse_key(bare(&asked)).is_ok() {
            p.notice {
                "Only a reader of the whole ledger can look up what an address or a key holds. "
                "Search for the asset instead: its page shows the addresses of its owners."
            }
        }
        @if let Some(value) = reading(&asked) { p { "The value is read as " (value) "." } }
        @if let Some(height) = block { p { a href={ "/explorer/blocks/" (height) } { "Block " (height) } } }
        @if let Some(class) = class { p { a href={ "/explorer/classes/" (class.name) } { "Class " (class.name) } } }
        @if !exact.is_empty() {
            h2 { "With exactly this value" }
            ul.lines { @for line in &exact { (line) } }
        }
        @if !accounts.is_empty() {
            h2 { "Accounts" }
            ul.lines { @for key in &accounts { li { span.what { (reader.key_with_source(key)) } } } }
        }
        @if !others.is_empty() {
            @if exact.len() + accounts.len() > 0 { h2 { "Other results" } }
            ul.lines { @for line in &others { (line) } }
        }
        @if !earlier.is_empty() {
            h2 { "Outdated revisions" }
            p.muted { "These records have other data now." }
            ul.lines { @for line in &earlier { (line) } }
        }
        @if found == 0 {
            p.muted {
                "Whole words and numbers are searched, in the present data of assets and in metadata; so are "
                @if reader.readable.is_everything() { "names, addresses, keys and their short forms, " }
                "the first 8 or more digits of an id, "
                "and the SHA-256 of an attached file. Conditions "
                "find more: " code { "asset.serial ^= \"WVW\"" } " for a beginning, "
                code { "asset.price < 300" } " for a range, " code { "metadata.order = 1003" } " for transactions. "
                "Decimal strings are compared as numbers only in the table of " a href="/explorer/classes" { "their class" } "."
            }
        }
    };
    Ok(Page { asked, ..Page::new("Search", height, content) })
}

/// The day or the number that the value of a comparison was read as, unless it is compared as it was typed.
fn reading(asked: &str) -> Option<String> {
    let (name, operator, value) =
        conditions::split(asked).filter(|_| Filter::parse(asked).is_err())?;
    if conditions::untyped(name, operator, value).ok()?
        == conditions::comparison(name, operator, value)
    {
        return None;
    }
    let span = typed::span(value).ok();
    span.map(|span| span.in_words(span.has_time() || value.contains('[')))
        .or_else(|| Some(format!("the number {}", typed::number(value).ok()?)))
}

fn on_other_shards(reader: &Reader, asked: &str) -> Result<Markup, ApiError> {
    let path = format!("/search?q={}", filters::escaped(asked));
    let name = asked.split('/').next().unwrap_or_default().to_lowercase();
    match reader.class(&name, None)?.and_then(|it| it.parse().ok()) {
        Some(class) => links::shards_of(reader, &class, &path),
        None => links::other_shards(reader, &path),
    }
}

fn block_named(asked: &str, tip: Height) -> Option<Height> {
    let digits = asked.trim_start_matches(['#', ' ', 'b', 'B', 'l', 'o', 'c', 'k']);
    parse_number(digits).map(Height).filter(|it| it.0 > 0 && *it <= tip)
}

/// The statement that gives a key its name stands for that account, and is added to `accounts`.
fn lines_of(
    reader: &Reader,
    places: &[Place],
    mut accounts: Vec<PublicKey>,
    asked: &str,
) -> Result<Lines, ApiError> {
    let mut events = Events::default();
    let mut holders_by_class = HashMap::new();
    let mut holders = Vec::new();
    let mut equal = Vec::new();
    let mut others = Vec::new();
    let mut earlier = Vec::new();
    for place in places {
        let stored = StoredTransaction::read(reader.query(), *place, None)?;
        let asset = stored.asset();
        if let Some(Subject::Key(key)) = stored.terms.about
            && reader
                .names
                .of(reader, &key.to_string())
                .is_some_and(|name| name.statement == stored.id)
        {
            accounts.push(key);
            continue;
        }
        let (is_present, is_outdated) = match stored.register.revision_number() {
            Some(number) => {
                let is_last = number == records::count(reader, asset, reader.height)?;
                (is_last && stored.terms.retire.is_none(), !is_last)
            }
            None => (creates_asset(&stored), false),
        };
        if is_outdated {
            earlier.push(lines::committed(reader, &mut events, *place)?);
            continue;
        } else if !is_present {
            others.push(lines::committed(reader, &mut events, *place)?);
            continue;
        }
        let class = stored.register.revision.map(|it| it.class).or(stored.terms.class);
        let name = format!("{}/{asked}", class.map(|it| it.name).unwrap_or_default());
        if !holders_by_class.contains_key(&name) {
            holders_by_class
                .insert(name.clone(), by_unique_value(reader.query(), &reader.readable, &name)?);
        }
        let list = if holders_by_class[&name].contains(&asset) {
            &mut holders
        } else if has_text(reader, &asset, asked)? {
            &mut equal
        } else {
            &mut others
        };
        list.push(lines::asset(reader, *place)?);
    }
    holders.append(&mut equal);
    for list in [&mut holders, &mut others, &mut earlier] {
        list.retain(|line| !line.0.is_empty());
    }
    Ok(Lines { accounts, exact: holders, others, earlier })
}

/// Whether a field of an asset's present data is this text, in any case.
fn has_text(reader: &Reader, asset: &TransactionId, asked: &str) -> Result<bool, ApiError> {
    fn is_within(value: &Value<'_>, text: &str) -> bool {
        match value {
            Value::Array(elements) => elements.iter().any(|element| is_within(element, text)),
            Value::Object(members) => members.iter().any(|(_, member)| is_within(member, text)),
            other => other.as_str().is_some_and(|own| own.to_lowercase() == text),
        }
    }
    let asset = match reader.present(asset) {
        Err(ApiError::Pruned(_)) => return Ok(false),
        found => found?,
    };
    let data = asset.data.as_ref().map(|it| json::parse(it.get().as_bytes(), Strictness::Lenient));
    Ok(data.and_then(Result::ok).is_some_and(|data| is_within(&data, &asked.to_lowercase())))
}

/// The accounts whose keys pages show as this text, such as `4zvwRj…Wq3k`.
async fn by_short_key(api: &Arc<Api>, asked: &str) -> Result<Vec<PublicKey>, ApiError> {
    let short = bare(asked).replace("...", "…");
    let parts = short.split_once('…').filter(|(start, end)| start.len() == 6 && end.len() == 4);
    let Some((start, _)) = parts.filter(|_| Readable::current().is_everything()) else {
        return Ok(Vec::new());
    };
    // The keys of one length that begin alike are neighbours. `1` and `z` are the first and the last digit of base58.
    let ranges = Vec::from_iter((41..=44_usize).filter_map(|length| {
        let [first, last] = [format!("{start:1<length$}"), format!("{start:z<length$}")];
        first.parse::<PublicKey>().ok().zip(last.parse::<PublicKey>().ok())
    }));
    if ranges.is_empty() {
        return Ok(Vec::new());
    }
    let found = api.read_accounts(api.query.height(), move |accounts| {
        let lists = ranges.iter().map(|(first, last)| accounts.keys_between(first, last, RESULTS));
        lists.collect::<Result<Vec<_>, _>>()
    });
    let mut keys = found.await?.concat();
    keys.retain(|key| layout::shortened(&key.to_string()) == short);
    keys.sort_unstable();
    keys.dedup();
    Ok(keys)
}

/// The results as lines of lists.
struct Lines {
    accounts: Vec<PublicKey>,
    /// The assets with the text as a unique value, and then those with it as another value.
    exact: Vec<Markup>,
    others: Vec<Markup>,
    /// Revisions that later ones have replaced.
    earlier: Vec<Markup>,
}

fn creates_asset(stored: &StoredTransaction) -> bool {
    stored.operation == Operation::Create
        && stored.asset() == stored.id
        && stored.terms.has_shares()
}

/// The page of an id: of the asset, if it is one.
async fn path_of(api: &Arc<Api>, id: TransactionId) -> Result<Option<String>, ApiError> {
    let KnownStatus { is_pending, decision } = read_status(api, id).await?;
    let Some(Decision::Committed(place)) = decision.found else {
        let known = is_pending || decision.found.is_some();
        let moved = api
            .read(move |query| Ok(At { height: query.height(), found: path_across(query, id)? }));
        return Ok(moved.await?.found.or(known.then(|| format!("{PATH}/transactions/{id}"))));
    };
    let answer = api.read(move |query| {
        let found = creates_asset(&StoredTransaction::read(query, place, None)?);
        Ok(At { height: place.height, found })
    });
    let kind = if answer.await?.found { "assets" } else { "transactions" };
    Ok(Some(format!("{PATH}/{kind}/{id}")))
}

/// The page of a move, of a linked chain, or of the only voucher with this id here or at its home.
fn path_across(query: &Query, id: TransactionId) -> Result<Option<String>, StoreError> {
    query.in_registry(|registry, view| {
        let links = registry.links(view);
        if let Some(link) = links.iter().find(|it| it.chain.0 == id.0) {
            return Some(format!("{PATH}/links/{}", link.name));
        } else if registry.move_state(view, Hash(id.0)) != MoveState::default() {
            return Some(format!("{PATH}/moves/{id}"));
        }
        let mut vouchers: Vec<_> =
            links.iter().map(|it| voucher_id(it.chain, id)).chain([id]).collect();
        vouchers.retain(|it| registry.voucher(view, *it).is_some());
        (vouchers.len() == 1).then(|| format!("{PATH}/assets/{}", vouchers[0]))
    })
}

/// The assets that `CLASS/VALUE` names.
fn by_unique_value(
    query: &Query,
    readable: &Readable,
    asked: &str,
) -> Result<Vec<TransactionId>, StoreError> {
    let Some((name, value)) = asked.split_once('/') else { return Ok(Vec::new()) };
    let height = query.height();
    let mut found = Vec::new();
    let class = query.class(&name.to_lowercase(), None, height)?.and_then(|it| it.parse().ok());
    let Some(class) = class.filter(|it| readable.shows_class(&it.name)) else { return Ok(found) };
    for field in &class.unique {
        let assets = query.unique_assets(&class.name, field, &[value.to_owned()], height)?;
        found.extend(assets.into_iter().flatten());
    }
    found.dedup();
    Ok(found)
}

/// The transactions with a short id such as `0123abcd…89ef`, or with a file of this hash, and whether these are all.
fn by_digits(reader: &Reader, asked: &str) -> Result<(Vec<Place>, bool), ApiError> {
    let digits = bare(asked).to_lowercase().replace("...", "…");
    let (start, end) = digits.split_once('…').unwrap_or((&digits, ""));
    let label =
        start.parse().ok().map(Label::File).or_else(|| IdPrefix::parse(start).map(Label::Id));
    let Some(label) = label else { return Ok((Vec::new(), true)) };
    let all = Selection::all(Rows::Transactions, reader.height);
    let Some(page) = reader.select(Selection { labels: vec![label], most: RESULTS, ..all })? else {
        return Ok((Vec::new(), false));
    };
    let rows = page.rows.iter().filter(|row| row.transaction.to_string().ends_with(end));
    Ok((rows.map(|row| row.place).collect(), page.next.is_none()))
}

/// Transactions that a search has found.
struct Results {
    places: Vec<Place>,
    /// Whether there are certainly no others.
    is_complete: bool,
}

impl Results {
    /// Adds the newest rows that match a filter.
    fn add_matches(&mut self, reader: &Reader, rows: Rows, filter: Filter) -> Result<(), ApiError> {
        let all = Selection::all(rows, reader.height);
        let selection = Selection { filter: Some(filter), descending: true, most: RESULTS, ..all };
        let Some(page) = reader.select(selection.clone())? else {
            self.is_complete = false;
            return Ok(());
        };
        if page.rows.is_empty() {
            filters::check_paths(reader, &selection)?;
        }
        self.places.extend(page.rows.iter().map(|row| row.place));
        self.is_complete &= page.next.is_none();
        Ok(())
    }

    /// Adds what has the words or the number, first in the data of an asset and then in metadata.
    fn add_values(&mut self, reader: &Reader, asked: &str) -> Result<(), ApiError> {
        for (collection, rows) in
            [(Collection::Assets, Rows::Assets), (Collection::Metadata, Rows::Transactions)]
        {
            if self.places.len() > RESULTS {
                break;
            }
            let number = Filter::number_in(collection, asked);
            match number.map_or(Ok(()), |it| self.add_matches(reader, rows, it)) {
                Err(ApiError::TooMuch(_)) => self.is_complete = false,
                added => added?,
            }
            let found = reader.with_words(collection, asked, RESULTS)?;
            self.places.extend(found.places);
            self.is_complete &= found.is_complete;
        }
        Ok(())
    }
}

/// What matches a condition, or has the digits, the number or the words.
fn results(reader: &Reader, asked: &str) -> Result<Results, ApiError> {
    let (places, is_complete) = by_digits(reader, asked)?;
    let mut results = Results { places, is_complete };
    let filters = filters_of(asked)?;
    if filters.is_empty() {
        results.add_values(reader, asked)?;
    }
    for filter in filters {
        // The rows of assets have only the metadata of their creation.
        let rows = if filter.reads_metadata() { Rows::Transactions } else { Rows::Assets };
        results.add_matches(reader, rows, filter)?;
    }
    let mut seen = HashSet::new();
    results.places.retain(|place| seen.insert((place.height, place.index)));
    results.is_complete &= results.places.len() <= RESULTS;
    results.places.truncate(RESULTS);
    Ok(results)
}

/// The filters that a text means; none if it is words. A field without a root is looked for in data and in metadata.
fn filters_of(asked: &str) -> Result<Vec<Filter>, ApiError> {
    let error = match Filter::parse(asked) {
        Ok(filter) => return Ok(vec![filter]),
        Err(error) => error,
    };
    let has_root = ["asset.", "metadata."].iter().any(|it| asked.starts_with(it));
    let roots: &[&str] = if has_root { &[""] } else { &["asset.", "metadata."] };
    let mut typed = None;
    if let Some((name, operator, value)) = conditions::split(asked) {
        let texts =
            roots.iter().map(|root| conditions::untyped(&format!("{root}{name}"), operator, value));
        let texts = texts.collect::<Result<Vec<_>, _>>().map_err(|Unreadable(why)| {
            ApiError::Value { name: "search", wanted: format!("{value} {why}") }
        })?;
        typed = texts.iter().map(|text| Filter::parse(text).ok()).collect::<Option<Vec<_>>>();
    }
    // With a root, a value that is not plainly one text is a mistake in a longer filter.
    let is_plain =
        conditions::split(asked).is_some_and(|(_, _, value)| !value.contains([' ', '"', ',']));
    match typed {
        Some(filters) if !has_root || is_plain => Ok(filters),
        _ if has_root || ["exists ", "not "].iter().any(|it| asked.starts_with(it)) => {
            Err(ApiError::Filter { at: error.at, wanted: error.wanted })
        }
        _ => Ok(Vec::new()),
    }
}
