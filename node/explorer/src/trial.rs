//! The page where people make a key, create an asset and give it away. The script signs in the browser, so
//! the private key never leaves it.

use axum::{extract::State, response::Response};
use cairn_api::ApiState;
use maud::html;

use crate::{Page, respond};

/// The data of the first asset, which people may change.
const EXAMPLE: &str = "{\"name\": \"My first asset\"}";

pub(super) async fn page(State(api): ApiState) -> Response {
    let content = html! {
        h1 { "Try it" }
        p {
            "Make a key, create an asset and transfer it. The private key stays in this browser, which signs "
            "exactly what is shown here."
        }
        noscript { p.warning { "Signing needs JavaScript. All other pages work without it." } }
        script type="module" src="/explorer/files/try.js" {}
        p.warning #unsupported role="alert" hidden {}
        div #trial hidden {
            h2 { "Your key" }
            p.whole { code #public-key {} }
            p.pages {
                a #own-assets { "What it owns" }
                a #download download="my.key" { "Download the private key" }
                button #forget type="button" { "Make another key" }
            }
            div.columns {
                section {
                    h2 { "Create an asset" }
                    form #create {
                        label { "Data, as JSON" textarea name="data" rows="4" spellcheck="false" { (EXAMPLE) } }
                        label { "Shares" input name="amount" inputmode="numeric" pattern="[0-9]{1,19}" value="1" required; }
                        button { "Sign and send" }
                        p.outcome role="status" {}
                    }
                }
                section {
                    h2 { "Transfer one" }
                    form #transfer {
                        label { "Asset" select name="output" required {} }
                        label { "To the public key" input name="to" required spellcheck="false" autocomplete="off"; }
                        label { "Shares" input name="amount" inputmode="numeric" pattern="[0-9]{1,19}" value="1" required; }
                        button { "Sign and send" }
                        p.outcome role="status" {}
                    }
                }
            }
            h2 { "What is signed" }
            pre #signed { "The transaction appears here before it is sent." }
        }
    };
    respond(&api, Ok(Page::new("Try it", api.query.height(), content)))
}
