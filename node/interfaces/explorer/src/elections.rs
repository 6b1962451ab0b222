//! What elections propose, and what became of them.

use cairn_ledger::{
    federation::{Election, Member},
    ids::{Height, TransactionId},
    validator_set::ValidatorSet,
};
use cairn_query::Query;
use maud::{Markup, html};

use crate::layout;

/// Concluded elections of a page.
const ROWS: usize = 50;

/// The open elections, then those that changed the validators, without the newest `from`.
pub(super) fn list(query: &Query, from: usize) -> Markup {
    let history = query.history();
    let tip = history.tip();
    let open = tip.record().elections();
    let older = history.concluded().count().saturating_sub(from).saturating_sub(ROWS);
    let concluded = history.concluded().skip(from).take(ROWS);
    let concluded = concluded.map(|(height, election)| (Some(height), election));
    html! {
        @if open.is_empty() { p { "No election is open." } }
        ul.lines {
            @for (height, election) in open.iter().map(|it| (None, it)).chain(concluded) {
                @let voters = height.map_or(tip.set(), |height| history.at(height));
                li {
                    span.what { (proposal(&election.change, voters)) }
                    span.who { (state(election, height, voters)) }
                    span.when { (layout::transaction(&election.id)) }
                }
            }
        }
        @if older > 0 {
            p.pages { a href={ "?from=" (from + ROWS) } rel="next" { (layout::count(older, "older election", "older elections")) } }
        }
    }
}

/// What became of a committed election, as entries of a description list.
pub(super) fn result(query: &Query, id: &TransactionId) -> Markup {
    let history = query.history();
    let tip = history.tip();
    let open = tip.record().elections().iter().map(|election| (None, election));
    let concluded = history.concluded().map(|(height, election)| (Some(height), election));
    html! {
        @match concluded.chain(open).find(|(_, election)| election.id == *id) {
            Some((height, election)) => {
                @let voters = height.map_or(tip.set(), |height| history.at(height));
                dt { "Proposal" } dd { (proposal(&election.change, voters)) }
                dt { "Election" } dd { (state(election, height, voters)) }
            }
            None => {
                dt { "Election" }
                @if !tip.rules().changes_validators() { dd { "without effect: the validators of protocol 1 do not change" } }
                @else { dd { "ended without a change of the validators" } }
            }
        }
    }
}

fn proposal(Member { validator, address }: &Member, voters: &ValidatorSet) -> Markup {
    let known = voters.validators().iter().find(|it| it.name == validator.name);
    html! {
        @if validator.power == 0 { "Remove " (validator.name) }
        @else {
            @if known.is_some() { "Change " } @else { "Add " }
            (validator.name) ": voting power " (validator.power)
            @if let Some(known) = known {
                @if known.power != validator.power { " instead of " (known.power) }
                @if known.member_key != validator.member_key { ", a new member key" }
                @if known.consensus_key != validator.consensus_key { ", a new consensus key" }
            }
            @if !address.is_empty() { ", at " (address) }
        }
    }
}

/// `concluded` is the block with the last vote.
fn state(election: &Election, concluded: Option<Height>, voters: &ValidatorSet) -> Markup {
    html! {
        @match concluded {
            Some(height) => { span.good { "accepted" } " in " (layout::block(height)) }
            None => "open",
        }
        ", with " (election.votes) " of " (voters.total_power()) " voting power"
    }
}
