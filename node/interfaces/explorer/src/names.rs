//! The names that statements give to keys.
//!
//! Anybody can state any name about any key. So only two sources count: the key itself, and otherwise the signers
//! who named it first. Each can change or revoke its name, and nobody else can take their place. A name links to
//! the page of its key, which shows its source. It has a warning if it repeats the name of another key.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeSet, HashMap},
};

use cairn_api::reads::catalog;
use cairn_api_types::Attestation;
use cairn_ledger::{
    ids::{PublicKey, TransactionId},
    terms::Subject,
};
use cairn_search::{Filter, Label, Selection};
use maud::{Markup, html};

use crate::{data, layout, reader::Reader};

/// A name is looked for in this many statements.
const STATEMENTS_MAX: usize = 32;

/// Searches and statements for one page. Further keys have no names.
const READS_MAX: usize = 1500;

/// Longer names are cut.
const CHARS_MAX: usize = 40;

/// A name, and the statement that gives it.
#[derive(Clone)]
pub(super) struct Name {
    text: String,
    /// The name as it was stated, which may be longer.
    stated: String,
    about: Subject,
    /// Whether other signers gave it to another key before.
    is_taken: bool,
    pub(super) statement: TransactionId,
    signers: Vec<String>,
}

impl Name {
    /// The name alone, in the colour of its key. A name that the key gave itself says so.
    pub(super) fn in_place_of(&self, key: &str) -> Markup {
        let namer = self.signers.iter().find(|signer| *signer != key);
        let source = namer.map_or("self-named".to_owned(), |namer| format!("named by {namer}"));
        html! {
            span.party {
                a.name href={ "/explorer/keys/" (key) } title={ (key) ", " (source) } { (layout::dot(key)) bdi { (self.text) } }
                @if namer.is_none() { " " span.source { "(self-named)" } }
                @if self.is_taken { " " span.tag.none { "another key had this name first" } }
            }
        }
    }

    /// The name with its key and its source.
    pub(super) fn beside(&self, key: &str) -> Markup {
        html! {
            span.party {
                a.name href={ "/explorer/keys/" (key) } { bdi { (self.text) } } " " (layout::key(key)) " "
                a.source href={ "/explorer/transactions/" (self.statement) } title=(self.signers.join(", ")) {
                    @match self.signers.iter().find(|signer| *signer != key) {
                        Some(signer) => { "(named by " (layout::shortened(signer)) ")" }
                        None => "(self-named)",
                    }
                }
                @if self.is_taken { " " span.tag.none { "another key had this name first" } }
            }
        }
    }
}

/// The names that one page has looked for.
#[derive(Default)]
pub(super) struct Names {
    known: RefCell<HashMap<String, Option<Name>>>,
    reads: Cell<usize>,
}

impl Names {
    /// A key whose statements cannot be read has no name.
    pub(super) fn of(&self, reader: &Reader, key: &str) -> Option<Name> {
        let mut known = self.known.borrow_mut();
        known.entry(key.to_owned()).or_insert_with(|| self.find(reader, key.parse().ok()?)).clone()
    }

    /// The keys that were looked for, and the sources of their names.
    pub(super) fn keys(&self) -> BTreeSet<String> {
        let known = self.known.borrow();
        known
            .keys()
            .chain(known.values().flatten().flat_map(|name| &name.signers))
            .cloned()
            .collect()
    }

    fn find(&self, reader: &Reader, key: PublicKey) -> Option<Name> {
        if !reader.has_terms() || self.reads.get() > READS_MAX {
            return None;
        }
        let about = || Label::About(Subject::Key(key));
        let newest_by = |signers: &[PublicKey]| {
            let labels = signers.iter().copied().map(Label::Issuer).chain([about()]).collect();
            let all = catalog::statements(labels, reader.height);
            self.first(reader, Selection { spent: Some(false), descending: true, ..all })
        };
        let own = newest_by(&[key]);
        let given = self.first(reader, catalog::statements(vec![about()], reader.height)).and_then(
            |first| {
                newest_by(
                    &first.signers.iter().map(|it| it.parse().ok()).collect::<Option<Vec<_>>>()?,
                )
            },
        );
        // Of two equal names, the one from another key says more.
        let name =
            given.filter(|given| own.as_ref().is_none_or(|own| own.text == given.text)).or(own)?;
        // A browser shows any white space between words as one space.
        let spaced = name.stated.split_whitespace().collect::<Vec<_>>().join(" ");
        let equals = |text: &str| format!("asset.name = {}", data::quoted(text));
        let filter = Filter::parse(&format!("{} or {}", equals(&name.stated), equals(&spaced)));
        let all = catalog::statements(Vec::new(), reader.height);
        let oldest = filter.ok().and_then(|it| {
            self.first(reader, Selection { filter: Some(it), spent: Some(false), ..all })
        });
        let is_taken =
            oldest.is_some_and(|it| it.about != name.about && it.signers != name.signers);
        Some(Name { is_taken, ..name })
    }

    /// The first of these statements that names a key.
    fn first(&self, reader: &Reader, statements: Selection) -> Option<Name> {
        self.reads.set(self.reads.get() + 1);
        for row in reader.select(Selection { most: STATEMENTS_MAX, ..statements }).ok()??.rows {
            self.reads.set(self.reads.get() + 1);
            let Attestation { id, about, issuers, data, .. } =
                catalog::statement_at(reader.query(), &row).ok()?;
            if let (Subject::Key(_), Some(stated)) = (about, data::member(&data, "name"))
                && let Some(text) = data::one_line(&stated, CHARS_MAX)
            {
                return Some(Name {
                    text,
                    stated,
                    about,
                    is_taken: false,
                    statement: id,
                    signers: issuers,
                });
            }
        }
        None
    }
}
