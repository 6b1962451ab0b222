//! The validators, observers and elections.

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{ApiState, NodeStatus, pages::QueryParameters};
use cairn_ledger::federation::Observer;
use maud::{Markup, html};

use crate::{
    Page, elections,
    layout::{self, count},
    respond, skipped,
};

pub(super) async fn page(State(api): ApiState, uri: Uri) -> Response {
    let from = QueryParameters::parse(&uri, &["from"]).and_then(|it| skipped(&it)).unwrap_or(0);
    let status = api.status.borrow().clone();
    let height = api.query.height();
    let validators = api.query.validators_at(height.next());
    let tip = api.query.history().tip();
    let content = html! {
        h1 { "Federation" }
        div #live {
        @match &status.no_quorum_because {
            Some(why) => p.warning { "No new blocks: " (why) "." },
            None => p {
                "The federation has a quorum. "
                @match status.quorum_margin {
                    0 => span.bad { "It may lose the quorum if one more validator fails." },
                    more => { "It keeps it if any " (count(more, "validator fails", "validators fail")) "." }
                }
            },
        }
        table.members {
            thead { tr { th { "Validator" } th { "State" } th { "Voting power" } th { "Round trip" } th.extra { "Consensus key" } } }
            tbody {
                @for validator in validators.validators() {
                    tr {
                        td { bdi { (validator.name) } }
                        td { (state(&status, &validator.name)) }
                        td { (layout::breakable(Default::default(), validator.power)) }
                        td { (round_trip(&status, &validator.name)) }
                        td.extra { code title=(validator.consensus_key) { (layout::shortened(&validator.consensus_key.to_string())) } }
                    }
                }
            }
        }
        (order(&status))
        }
        @if tip.rules().has_observers() {
            h2 #observers { "Observers" }
            (observers(tip.record().observers()))
        }
        h2 { "Elections" }
        (elections::list(&api.query, from))
        p { "The members also elect " a href="/explorer/classes#policy" { "the policy" } ": who may create assets and classes, and " a href="/explorer/links" { "the links" } " to other ledgers." }
        h2 { "Chain" }
        p { "Its id is the hash of the genesis. Compare it with what the members of the federation tell you." }
        (layout::copied(&api.query.genesis().chain().to_string()))
        p { "It has protocol " (status.protocol) "." }
        @for height in &status.recoveries {
            p { "The members recovered it with " a href={ "/explorer/blocks/" (height) } { "block " (height) } "." }
        }
    };
    respond(&api, Ok(Page::new("Federation", height, content)))
}

fn observers(admissions: &[Observer]) -> Markup {
    html! {
        p {
            "An observer reads and verifies the whole chain, and has no vote. Any one member can admit one."
            @if admissions.is_empty() { " None is admitted." }
        }
        @if !admissions.is_empty() {
            table.members {
                thead { tr { th { "Observer" } th { "Admitted by" } th { "Since" } th.extra { "Public key" } } }
                tbody {
                    @for Observer { name, key, member, since, member_left } in admissions {
                        tr {
                            td { bdi { (name) } }
                            td { bdi { (member) } @if *member_left { span.muted { ", removed: any member may revoke it" } } }
                            td { a href={ "/explorer/blocks/" (since) } { "block " (since) } }
                            td.extra { code title=(key) { (layout::shortened(&key.to_string())) } }
                        }
                    }
                }
            }
        }
    }
}

fn state(status: &NodeStatus, name: &String) -> Markup {
    html! {
        @if status.voting_validators.contains(name) { span.good { "votes" } }
        @else if status.peers.contains(name) || status.validator == *name { span.bad { "does not vote" } }
        @else { span.bad { "not connected" } }
        @if status.passed_over_proposers.contains(name) { span.muted { ", passed over as proposer" } }
        @if status.deposed_leaders.contains(name) { span.muted { ", deposed as leader" } }
    }
}

/// The round trip from the validator that serves the page.
fn round_trip(status: &NodeStatus, name: &String) -> Markup {
    html! {
        @match status.links.get(name).and_then(|link| link.round_trip()) {
            Some(time) => (format!("{:.1}\u{a0}ms", time.as_secs_f64() * 1000.0)),
            None if *name == status.validator => span.muted { "this validator" },
            None => span.muted { "unknown" },
        }
    }
}

/// How transactions reach the blocks.
fn order(status: &NodeStatus) -> Markup {
    html! {
        @if let Some(observer) = &status.observer {
            p { "This is an observer: it verifies every block, and does not vote." }
            @for source in &observer.sources {
                @if let Some(why) = &source.why { p { "It passes over " (source.name) ": " (why) "." } }
            }
        } @else if status.without_log {
            p { "This validator sends transactions directly to the others, without a log." }
        } @else if let Some(why) = status.no_leader_because.as_ref().filter(|_| status.quorum) {
            p { "Blocks are decided without the log: " (why) "." }
        } @else if let Some(percent) = status.direct_batches_percent {
            p { "In the last minute, " (percent) "\u{a0}% of the batches of transactions came directly, without the log." }
        }
    }
}
