//! The page where people make a key, create an asset and give it away. The script signs in the browser, so
//! the private key never leaves it.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState,
    pages::{ApiError, QueryParameters},
    reads::catalog::class_at,
};
use maud::{Markup, html};

use crate::{
    Page, classes, editing, filters, layout,
    reader::{self, Reader},
    respond, schema,
    table::Sample,
};

/// The data of the first asset, which people may change.
const EXAMPLE: &str = "{\"name\": \"My first asset\"}";

pub(super) async fn page(State(api): ApiState, uri: Uri) -> Response {
    respond(&api, trial(&api, &uri).await)
}

async fn trial(api: &Arc<Api>, uri: &Uri) -> Result<Page, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["class", "record"]).await?;
    let class = filters::class(&parameters)?;
    let record = filters::parsed(&parameters, "record", "the id of a record")?;
    reader::page(api, api.query.height(), move |reader| match record {
        Some(id) => editing::page(reader, id),
        None => Ok(Page::new("Try it", reader.height, content(reader, class.as_deref())?)),
    })
    .await
}

fn content(reader: &Reader, class: Option<&str>) -> Result<Markup, ApiError> {
    Ok(html! {
        h1 { "Try it" }
        p {
            "Make a key, create an asset and transfer it. The private key stays in this browser, which signs "
            "exactly what is shown here."
            " If you sign out, the keys that this page has made are deleted, so download them."
        }
        noscript { p.warning { "Signing needs JavaScript. All other pages work without it." } }
        script type="module" src="/explorer/files/try.js" {}
        p.warning #unsupported role="alert" hidden {}
        div #trial data-chain=(reader.query().genesis().chain()) hidden {
            h2 { "Your key" }
            p.whole { code #public-key {} }
            p.whole { "Others pay its address: " code #address {} }
            p.pages {
                a #own-assets { "What it owns" }
                a #download download="my.key" { "Download the private key" }
                button #forget type="button" { "Make another key" }
            }
            (editing::key_chooser())
            div.columns {
                section {
                    h2 { "Create an asset" }
                    (choice(reader, class)?)
                    form #create {
                        (fields(reader, class)?)
                        (sealing())
                        (amount(Some("1")))
                        button { "Sign and send" }
                        p.outcome role="status" {}
                    }
                }
                section {
                    h2 { "Transfer one" }
                    form #transfer {
                        label { "Asset" select name="output" required {} }
                        label { "To the address" input name="to" required spellcheck="false" autocomplete="off"; }
                        label { "Metadata as JSON, if its class needs any" input name="metadata" spellcheck="false" autocomplete="off"; }
                        (sealing())
                        (amount(None))
                        button { "Sign and send" }
                        p.outcome role="status" {}
                    }
                }
            }
            (reading())
            h2 { "What is signed" }
            pre #signed { "The transaction appears here before it is sent." }
        }
    })
}

/// A transfer has no preset. The script asks for its amount, unless the key has only one share.
fn amount(preset: Option<&str>) -> Markup {
    html! {
        label { "Amount" input name="amount" inputmode="decimal" value=[preset] required[preset.is_some()] autocomplete="off"; }
    }
}

pub(super) fn sealing() -> Markup {
    html! {
        details.sealing {
            summary { "Seal fields" }
            label { "Fields, separated by commas" input name="sealed" spellcheck="false" autocomplete="off"; }
            label {
                "Readers, by their addresses or public keys" input name="readers" spellcheck="false" autocomplete="off";
                small { "Name your own too, to open the fields yourself. A class can add fields and readers." }
            }
        }
    }
}

/// The forms of a reader.
fn reading() -> Markup {
    html! {
        div.columns {
            section {
                h2 { "Become a reader" }
                form #publish {
                    p { "Others can seal fields for your key once it has a reader key. The secret stays in this browser, which then opens them." }
                    button { "Publish a new reader key" }
                    a #reader-file download="my.reader" hidden { "Save the reader file" }
                    p.outcome role="status" {}
                }
            }
            section {
                h2 { "Add a reader" }
                form #grant {
                    label { "Id of the transaction" input name="transaction" required spellcheck="false" autocomplete="off"; }
                    label {
                        "Address or public key of the further reader" input name="to" required spellcheck="false" autocomplete="off";
                        small { "It gets all fields that you can open. This cannot be taken back." }
                    }
                    button { "Sign and send" }
                    p.outcome role="status" {}
                }
            }
        }
    }
}

/// Offers the newest classes. The page of any other class has a link to its form.
fn choice(reader: &Reader, chosen: Option<&str>) -> Result<Markup, ApiError> {
    let mut names: Vec<_> = chosen.iter().map(ToString::to_string).collect();
    for row in classes::declarations(reader, None)?.iter().flat_map(|page| &page.rows) {
        names.push(class_at(reader.query(), row, reader.height)?.name);
    }
    names.sort_unstable();
    names.dedup();
    Ok(html! {
        @if !names.is_empty() {
            form.filters #choice autocomplete="off" {
                label {
                    "Class"
                    select name="class" {
                        option value="" { "No class" }
                        @for name in &names { option selected[chosen == Some(name.as_str())] { (name) } }
                    }
                }
                button { "Show its form" }
            }
        }
    })
}

fn fields(reader: &Reader, class: Option<&str>) -> Result<Markup, ApiError> {
    let free = html! { label { "Data, as JSON" textarea name="data" rows="4" required spellcheck="false" { (EXAMPLE) } } };
    let Some(name) = class else {
        return Ok(html! {
            @if reader.query().policy()?.policy.classes_only { p.notice { "This federation refuses new assets without a class. Choose one." } }
            (free)
        });
    };
    let (version, _) = classes::version(reader, name, None)?;
    let rules = reader.query().rules_of_class(name, version.version)?;
    Ok(html! {
        p.warning #not-issuer hidden {
            "Your key is no issuer of " (layout::class(name)) ", so the validators will refuse the asset. An administrator of the class can add it: "
            code { "cairn class update " (name) " --add-issuer " span {} }
        }
        @let sample = Sample::of(reader, name, None)?;
        fieldset #class-data data-class=(version.definition.get()) data-usual-types=(sample.types()) data-usual-places=(sample.places()) {
            legend { "Data" }
            @if let Some(inputs) = schema::inputs(&version, &rules, "data_schema") {
                (inputs)
                @if schema::allows_further_fields(&version) { label { "Anything else, as JSON" textarea name="data" rows="2" spellcheck="false" {} } }
            } @else { (free) }
        }
        @if let Some(inputs) = schema::inputs(&version, &rules, "metadata_schema") { fieldset #class-metadata { legend { "Metadata" } (inputs) } }
    })
}
