//! The account statement of a key: its movements in a period, between opening and closing balances.

mod download;

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_accounts::{AccountsAt, Listed, MovementRange};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters, parse_key_in_path},
    reads::{asset_ids::missing_asset_error, assets, entries, stored::StoredTransaction},
};
use cairn_api_types::{
    accounts::{Amounts, Balance, Movement, MovementKind, StatementEntry},
    time::Zone,
};
use cairn_ledger::{
    block::Place,
    class::{Decimals, Power},
    ids::{Height, PublicKey, TransactionId},
    register::RegisterTerms,
};
use cairn_query::{At, StoreError};
use maud::{Markup, html};

pub(super) use download::download;

use crate::{
    Page, acts,
    event::{self, Events},
    filters::{self, Period},
    forms::Form,
    holdings::APART,
    layout, links,
    paging::Trail,
    reader::{self, Reader},
    respond,
};

/// Movements of a page, and balances.
const ROWS: usize = 100;

/// A page ends early when its transactions have so many bytes.
const BYTES_MAX: usize = 4 << 20;

/// The parameters that its form sends, besides `as_of`.
const FILTERS: [&str; 4] = ["asset", "since", "until", "zone"];

const TITLE: &str = "Account statement";

/// Counterparties of a row.
const PARTIES: usize = 2;

/// The statement that a request asks for.
#[derive(Clone, Copy)]
struct Scope {
    owner: PublicKey,
    asset: Option<TransactionId>,
    period: Period,
    /// The height of all its pages.
    as_of: Height,
    /// Whether the chain has later blocks, which it leaves out.
    is_past: bool,
    /// The last block before the period.
    opening: Height,
    /// The last block before the end of the period.
    closing: Height,
}

struct AccountStatement {
    opening: Listed<Balance>,
    movements: Listed<Movement>,
    closing: Listed<Balance>,
}

impl Scope {
    async fn of(api: &Arc<Api>, key: &str, parameters: &QueryParameters) -> Result<Self, ApiError> {
        let owner = parse_key_in_path(key)?;
        let asset = filters::parsed(parameters, "asset", "the id of an asset")?;
        let period = Period::of(parameters)?;
        let wanted = parameters.height("as_of")?;
        let as_of = assets::resolve_height(api, wanted).await?;
        let is_past = wanted.is_some() && as_of < api.query.height();
        let answer = api.read(move |query| {
            let last = |time_ms| query.heights_between(None, time_ms, as_of).map(|it| *it.end());
            let before = period.since_ms().unwrap_or_default().saturating_sub(1);
            let opening = last(Some(before))?;
            let closing = last(period.until_ms())?;
            let found = match asset {
                Some(id) if assets::creation_place(query, &id, as_of)?.is_none() => {
                    Err(missing_asset_error(query, id, as_of))
                }
                _ => Ok(Self { owner, asset, period, as_of, is_past, opening, closing }),
            };
            Ok(At { height: as_of, found })
        });
        answer.await?.found
    }

    /// At most `most` rows of each list.
    async fn read(
        self,
        api: &Arc<Api>,
        from: Option<u64>,
        most: usize,
    ) -> Result<AccountStatement, ApiError> {
        let Self { owner, asset, opening, .. } = self;
        api.read_accounts(self.closing, move |accounts| {
            Ok(AccountStatement {
                opening: self.balances(&accounts.earlier(opening), most)?,
                movements: accounts.movements(&MovementRange {
                    owner,
                    asset,
                    opening,
                    newest_first: false,
                    from,
                    most,
                })?,
                closing: self.balances(accounts, most)?,
            })
        })
        .await
    }

    fn balances(self, accounts: &AccountsAt, most: usize) -> Result<Listed<Balance>, StoreError> {
        let Some(asset_id) = self.asset else { return accounts.balances(&self.owner, 0, most) };
        Ok(Listed { items: vec![accounts.balance_row(&self.owner, asset_id)?], next: None })
    }
}

impl AccountStatement {
    /// The assets that it mentions, each once.
    fn assets(&self) -> Vec<TransactionId> {
        let held = self.opening.items.iter().chain(&self.closing.items).map(|it| it.asset_id);
        let mut seen = std::collections::HashSet::new();
        held.chain(self.movements.items.iter().map(|it| it.asset_id))
            .filter(|id| seen.insert(*id))
            .collect()
    }

    fn has_all_balances(&self) -> bool {
        self.opening.next.is_none() && self.closing.next.is_none()
    }
}

pub(super) async fn page(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    let known = [&FILTERS[..], &["as_of", "from"]].concat();
    let parameters = match QueryParameters::parse_and_wait(&api, &uri, &known).await {
        Ok(parameters) => parameters,
        Err(failure) => return respond(&api, Err(failure)),
    };
    match statement(&api, &key, parameters.clone()).await {
        Ok(page) => respond(&api, Ok(page)),
        Err(failure) => refuse(&api, &key, &parameters, failure),
    }
}

/// The answer to a failure of the page or of its download.
fn refuse(api: &Api, key: &str, parameters: &QueryParameters, failure: ApiError) -> Response {
    let Ok(owner) = parse_key_in_path(key) else { return respond(api, Err(failure)) };
    let chosen = parameters.text("asset").and_then(|text| text.parse::<TransactionId>().ok());
    let option = html! { @if let Some(id) = chosen { option value=(id) selected { "Asset " (layout::short_id(&id)) } } };
    let shown =
        |sent| html! { p { (layout::key(&owner.to_string())) } (form(sent, owner, &option)) };
    Form::of(parameters).refuse(api, failure, TITLE, shown)
}

async fn statement(
    api: &Arc<Api>,
    key: &str,
    parameters: QueryParameters,
) -> Result<Page, ApiError> {
    let scope = Scope::of(api, key, &parameters).await?;
    let trail = Trail::of(&parameters, "from");
    let from = trail.number()?;
    let mut statement = reader::available(scope.read(api, from, ROWS).await)?;
    let address = filters::repeated(&parameters, &FILTERS);
    reader::page(api, scope.as_of, move |reader| {
        let mut rows = Vec::new();
        if let Some(AccountStatement { movements, .. }) = &mut statement {
            rows = entries_of(reader, &movements.items)?;
            movements.truncate(rows.len());
        }
        let content = html! {
            h1 { (TITLE) }
            p { (reader.key(&scope.owner)) }
            @if let Some(statement) = &statement {
                (form(Form::of(&parameters), scope.owner, &asset_options(reader, scope, statement)?))
                @if scope.closing == scope.as_of { p.muted { "It ends with " (layout::block(scope.as_of)) ". Later blocks can still fall into this period." @if scope.is_past { " " a href=(address) { "Include them" } } } }
                h2 { "Balances" }
                (balances(reader, statement)?)
                h2 { "Movements" @if from.is_some() { ", continued" } }
                (table(reader, &rows, scope.period.zone)?)
                @if statement.movements.next.is_some() { p { "The period has more movements." } }
                (trail.links(&address, scope.as_of, statement.movements.next.map(|next| next.to_string()), ["Earlier movements", "More movements"]))
                p.pages { button type="button" data-print hidden { "Print" } }
            } @else { (reader::not_indexed("Balances and movements")) }
        };
        Ok(Page::new(TITLE, scope.as_of, content))
    })
    .await
}

/// Both buttons send the same values, so the file has what the form shows.
fn form(form: Form<'_>, owner: PublicKey, assets: &Markup) -> Markup {
    html! {
        form.filters action={ "/explorer/keys/" (owner) "/statement" } {
            (form.period())
            label.wide { "Asset" select name="asset" { option value="" { "All assets" } (assets) } }
            (form.hidden("as_of"))
            button { "Show" }
            button formaction={ "/explorer/keys/" (owner) "/statement.csv" } { "Download as CSV" }
        }
    }
}

fn asset_options(
    reader: &Reader,
    scope: Scope,
    statement: &AccountStatement,
) -> Result<Markup, ApiError> {
    Ok(html! {
        @for id in statement.assets() {
            option value=(id) selected[scope.asset == Some(id)] { (reader::label(&*reader.present(&id)?)) ", " (layout::short_id(&id)) }
        }
    })
}

fn balances(reader: &Reader, statement: &AccountStatement) -> Result<Markup, ApiError> {
    let assets = statement.assets();
    Ok(html! {
        @if !statement.has_all_balances() {
            p { "The account has more than " (ROWS) " assets. Choose one to see its opening and closing balance, or download all." }
        } @else if assets.is_empty() { p { "It held nothing." } }
        @else {
            table.balances {
                thead { tr { th { "Asset" } th.figure { "Opening" } th.figure { "Closing" } } }
                tbody {
                    @for id in &assets {
                        tr {
                            td { (reader.asset(id)?) }
                            @for side in [&statement.opening, &statement.closing] {
                                @let held = side.items.iter().find(|it| it.asset_id == *id);
                                td.figure { (amounts(held.map(|it| it.amounts).unwrap_or_default(), reader.decimals(id)?, "")) }
                            }
                        }
                    }
                }
            }
        }
    })
}

/// The entries of as many movements as fit on a page.
pub(super) fn entries_of(
    reader: &Reader,
    movements: &[Movement],
) -> Result<Vec<StatementEntry>, StoreError> {
    entries::complete_movements(reader.query(), movements, BYTES_MAX)
}

pub(super) fn table(
    reader: &Reader,
    movements: &[StatementEntry],
    zone: Zone,
) -> Result<Markup, ApiError> {
    let mut events = Events::default();
    Ok(html! {
        @if movements.is_empty() { p { "There are none in this period." } }
        @else {
            table.movements {
                thead { tr { th { "Time" } th { "Movement" } th.figure { "Amount" } th.figure { "Balance" } } }
                tbody {
                    // The movements of a group are one event.
                    @for event in movements.chunk_by(|a, b| a.movement.group.is_some() && a.movement.group == b.movement.group) {
                        @for (at, entry) in event.iter().enumerate() {
                            @let (movement, decimals) = (&entry.movement, entry.decimals);
                            tr.continued[at + 1 < event.len()] {
                                td { @if at == 0 { (heading(reader, &mut events, movement, zone)?) } }
                                td { (reader.asset(&movement.asset_id)?) br; (in_words(reader, entry)?) }
                                td.figure { b { (amounts(movement.net, decimals, "+")) } }
                                td.figure { (amounts(movement.balance, decimals, "")) }
                            }
                        }
                    }
                }
            }
        }
    })
}

/// The time of a movement, and the title of its group.
fn heading(
    reader: &Reader,
    events: &mut Events,
    movement: &Movement,
    zone: Zone,
) -> Result<Markup, ApiError> {
    let Movement { transaction_id, decided, group, .. } = movement;
    let place = Place { height: decided.height, index: decided.index };
    Ok(html! {
        a href={ "/explorer/transactions/" (transaction_id) } { (layout::time_in(zone, decided.time_ms)) }
        @if let Some(event::Listed::Event(event)) = group.map(|_| events.next(reader, place)).transpose()? { br; b { (event.title()) } }
    })
}

/// What has happened, with its details. Only the transaction says that it is a revision, or an act of an authority.
fn in_words(reader: &Reader, entry: &StatementEntry) -> Result<Markup, ApiError> {
    let movement = &entry.movement;
    let decimals = entry.decimals;
    let rules = reader.rules(&movement.asset_id)?;
    let place = Place { height: movement.decided.height, index: movement.decided.index };
    let (terms, signers) = if rules.records || rules.authority.is_some() {
        let stored = StoredTransaction::read(reader.query(), place, None)?;
        (stored.register.clone(), stored.signers())
    } else {
        Default::default()
    };
    let keys =
        |keys: &[PublicKey]| reader.keys(&Vec::from_iter(keys.iter().map(ToString::to_string)));
    Ok(html! {
        @match (&terms.authority, &terms.revision) {
            (Some(it), _) => {
                @if it.act == Power::Withdraw { "Withdrawn" } @else { "Reassigned" } " by the authority, " (reader.keys(&signers)) ", from " (keys(&it.from))
                @if it.act == Power::Reassign && movement.kind == MovementKind::Sent && !movement.counterparties.is_empty() { " to " (keys(&movement.counterparties)) }
                ". " (acts::reason(&entry.metadata, false))
            }
            (None, Some(_)) if movement.retired > 0 => "Deleted",
            (None, Some(it)) => {
                "Updated to revision " (it.number)
                @if movement.kind != MovementKind::Moved { ". " (described(reader, movement, decimals)) }
            }
            (None, None) => (described(reader, movement, decimals)),
        }
        (details(reader, entry, &terms)?)
    })
}

fn described(reader: &Reader, movement: &Movement, decimals: Decimals) -> Markup {
    let (verb, preposition) = match movement.kind {
        MovementKind::Issued => ("Issued", " by "),
        MovementKind::Received => ("Received", " from "),
        MovementKind::Sent => ("Sent", " to "),
        MovementKind::Retired => ("Retired", ", with "),
        MovementKind::Escrowed if movement.net.escrow_in > 0 => ("Put in escrow", " by "),
        MovementKind::Escrowed => ("Put in escrow", " for "),
        MovementKind::Claimed if movement.net.escrow_out < 0 => ("Escrow claimed", " by "),
        MovementKind::Claimed => ("Escrow claimed", " from "),
        MovementKind::Refunded if movement.net.escrow_in < 0 => ("Escrow taken back", " by "),
        MovementKind::Refunded => ("Escrow taken back", " from "),
        MovementKind::Moved => ("Moved", ", with "),
        MovementKind::MovedOut => ("Locked for another ledger", ", for "),
        MovementKind::MovedIn => ("Arrived from another ledger", ", with "),
        MovementKind::MoveRefunded => ("Move refunded", ", with "),
    };
    html! {
        (verb)
        @for (at, key) in movement.counterparties.iter().take(PARTIES).enumerate() {
            @if at == 0 { (preposition) } @else { ", " }
            (reader.key(key))
        }
        @if movement.counterparties.len() > PARTIES { " and others" }
        @if movement.retired > 0 && movement.kind != MovementKind::Retired { "; " (layout::amount(decimals, movement.retired)) " retired" }
    }
}

/// The move and the metadata.
fn details(
    reader: &Reader,
    entry: &StatementEntry,
    terms: &RegisterTerms,
) -> Result<Markup, ApiError> {
    let metadata = reader.metadata(
        &entry.movement.transaction_id,
        (&entry.metadata, terms),
        entry.erased.as_ref(),
    );
    Ok(html! {
        @if let Some(payment) = &entry.refund_of { br; (crate::refund::sentence(payment)) }
        @if let Some(moved) = &entry.moved {
            br; a href={ "/explorer/moves/" (moved.id) } { "Move" }
            @if entry.movement.kind == MovementKind::MovedIn {
                " from " (links::ledger(reader, moved.from_chain)?) ", in the name of "
                (reader.keys(&Vec::from_iter(moved.refund_to.iter().map(ToString::to_string))))
            } @else { " to " (links::ledger(reader, moved.to_chain)?) }
        }
        @if let Some(metadata) = metadata { (metadata) }
    })
}

/// The own amount, and below it the others that are not 0.
fn amounts(amounts: Amounts, decimals: Decimals, plus: &str) -> Markup {
    let [own, others @ ..] = <[i128; 4]>::from(amounts);
    let number = |amount: i128| {
        html! {
            @if amount < 0 { "−" } @else if amount > 0 { (plus) }
            (layout::breakable(decimals, amount.unsigned_abs()))
        }
    };
    html! {
        (number(own))
        @for (amount, how) in others.into_iter().zip(APART).filter(|(amount, _)| *amount != 0) { small { (number(amount)) " " (how) } }
    }
}
