//! The form in which a clerk edits a record. `edit.js` fills it, and signs in the browser.

use cairn_api::pages::ApiError;
use cairn_ledger::ids::TransactionId;
use maud::{Markup, html};

use crate::{
    Page, classes,
    reader::{self, Reader},
    schema,
    table::Sample,
    trial,
};

pub(super) fn page(reader: &Reader, id: TransactionId) -> Result<Page, ApiError> {
    let standing = reader.standing(&id)?;
    let class = standing.class.filter(|_| standing.revision > 0).ok_or(ApiError::NotFound)?;
    let (version, _) = classes::version(reader, &class.name, None)?;
    let rules = reader.query().rules_of_class(&class.name, version.version)?;
    let asset = reader.present(&id)?;
    let content = html! {
        h1 { "Edit " (reader.mention(&asset)?) }
        noscript { p.warning { "Signing needs JavaScript. All other pages work without it." } }
        script type="module" src="/explorer/files/edit.js" {}
        p.warning #unsupported role="alert" hidden {}
        section #editor data-record=(id) hidden {
            (key_chooser())
            div.conflict #conflict role="alert" tabindex="-1" hidden {}
            form #edit {
                p #sealed-fields hidden {
                    "This record has sealed fields. To keep them, open them: each revision seals them anew. "
                    label { "Reader file" input type="file" #reader-file; }
                }
                @let sample = Sample::of(reader, &class.name, None)?;
                fieldset #class-data data-usual-types=(sample.types()) data-usual-places=(sample.places()) {
                    legend { "Data of revision " span #revision {} }
                    (schema::inputs(&version, &rules, "data_schema").unwrap_or_default())
                }
                div.adding {
                    label { "Name of a further field" input #new-field spellcheck="false" autocomplete="off"; }
                    button #add-field type="button" { "Add" }
                }
                @if let Some(inputs) = schema::inputs(&version, &rules, "metadata_schema") { fieldset #class-metadata { legend { "Metadata" } (inputs) } }
                (trial::sealing())
                button #save { "Sign and save" }
                p.outcome role="status" {}
            }
        }
    };
    Ok(Page::new(format!("Edit {}", reader::title(&asset)), reader.height, content))
}

/// Where a person loads the key that signs. `key.js` handles it.
pub(super) fn key_chooser() -> Markup {
    html! {
        div #key-chooser {
            p.whole #loaded-key hidden { span { "You sign as " code {} } button type="button" { "Forget the key" } }
            label {
                "Load your key file" input type="file";
                small { "It stays in this tab until you sign out. The script that reads it comes from this server, so load it only if you trust its operator." }
            }
            p.outcome.failed role="alert" hidden {}
        }
    }
}
