//! The validators, and elections.

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{ApiState, pages::QueryParameters};
use maud::html;

use crate::{
    Page, elections,
    layout::{self, count},
    respond, skipped,
};

pub(super) async fn page(State(api): ApiState, uri: Uri) -> Response {
    let from = QueryParameters::of(&uri, &["from"]).and_then(|it| skipped(&it)).unwrap_or(0);
    let status = api.status.borrow().clone();
    let height = api.query.height();
    let validators = api.query.validators_at(height.next());
    let content = html! {
        h1 { "Federation" }
        div #live {
        @match &status.no_quorum_because {
            Some(why) => p.warning { "No new blocks: " (why) "." },
            None => p {
                "The federation has a quorum. "
                @match status.quorum_margin {
                    0 => "It may lose the quorum if one more validator fails.",
                    more => { "It keeps it if any " (count(more, "validator fails", "validators fail")) "." }
                }
            },
        }
        table {
            thead { tr { th { "Validator" } th { "State" } th { "Voting power" } th.extra { "Consensus key" } } }
            tbody {
                @for validator in validators.validators() {
                    @let votes = status.voting_validators.contains(&validator.name);
                    tr {
                        td { bdi { (validator.name) } }
                        td { @if votes { span.good { "votes" } } @else { span.bad { "does not vote" } } }
                        td { (layout::breakable(&validator.power.to_string())) }
                        td.extra { code title=(validator.consensus_key) { (layout::shortened(&validator.consensus_key.to_string())) } }
                    }
                }
            }
        }
        }
        h2 { "Elections" }
        (elections::list(&api.query, from))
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
