//! Pages of a list. All pages of a list are valid at the same height.

use cairn_ledger::ids::Height;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schema;

/// A page of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Page<T> {
    /// The height at which all pages are valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
    /// The rows.
    pub items: Vec<T>,
    /// The cursor for the next page; null on the last.
    #[schema(value_type = Option<schema::Cursor>)]
    pub next_cursor: Option<String>,
    /// How the query was executed, if requested with `explain`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Explain>, nullable = false)]
    pub explain: Option<Explain>,
    /// Why the filter could not judge some rows; left out if it has judged all.
    #[serde(default, skip_serializing_if = "Unseen::is_none")]
    pub unseen: Unseen,
}

#[doc(hidden)]
impl<T> Page<T> {
    /// A page without an explanation, and without unseen rows.
    pub fn new(as_of: Height, items: Vec<T>, next_cursor: Option<String>) -> Self {
        Self { as_of, items, next_cursor, explain: None, unseen: Unseen::default() }
    }
}

/// Why a filter could not judge some rows. The list or the count may then lack rows that had matched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Unseen {
    /// Their data or metadata is erased.
    pub erased: bool,
    /// A field that the filter needs is sealed.
    pub sealed: bool,
    /// A field that is compared with a time has another value, or a decimal string would match as a number and no class
    /// declares it as one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub malformed: bool,
    /// They are stand-ins for events, and lack the time that the filter needs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stand_ins: bool,
}

impl Unseen {
    #[doc(hidden)]
    pub fn new(erased: bool, sealed: bool, malformed: bool) -> Self {
        Self { erased, sealed, malformed, stand_ins: false }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_stand_ins(self, stand_ins: bool) -> Self {
        Self { stand_ins, ..self }
    }

    /// Whether a caller must have allowed a partial answer. Erased data is gone, and a ledger with retention always has
    /// some. So it stops only a proof, which says that nothing else has matched. Stand-ins are only reported.
    #[doc(hidden)]
    pub fn needs_consent(self, is_proof: bool) -> bool {
        self.sealed || self.malformed || (self.erased && is_proof)
    }

    /// Whether there is such a row.
    pub fn is_any(self) -> bool {
        self.needs_consent(true) || self.stand_ins
    }

    pub(crate) fn is_none(&self) -> bool {
        !self.is_any()
    }

    /// The causes of both.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self::new(
            self.erased || other.erased,
            self.sealed || other.sealed,
            self.malformed || other.malformed,
        )
        .with_stand_ins(self.stand_ins || other.stand_ins)
    }

    /// The member `unseen` of an answer that may be a page or a count.
    #[doc(hidden)]
    pub fn in_answer(text: &[u8]) -> Self {
        #[derive(Deserialize)]
        struct Answer {
            unseen: Unseen,
        }
        // Few answers have the member, and a page can be large.
        const NAME: &[u8] = br#""unseen""#;
        let may_have_it = text.windows(NAME.len()).any(|window| window == NAME);
        let answer = may_have_it.then(|| serde_json::from_slice::<Answer>(text).ok()).flatten();
        answer.map(|answer| answer.unseen).unwrap_or_default()
    }

    /// A sentence for a person, without a period; `None` if no row is unseen.
    #[doc(hidden)]
    pub fn warning(self) -> Option<String> {
        let causes =
            [("erased", self.erased), ("sealed", self.sealed), ("malformed", self.malformed)];
        let causes =
            Vec::from_iter(causes.into_iter().filter_map(|(name, has)| has.then_some(name)));
        let rows = format!("some rows, whose fields are {}", causes.join(" or "));
        let stand_ins =
            "the time of some stand-ins for events, which `metadata.stand_in.events > 0` finds";
        let unseen = match (causes.is_empty(), self.stand_ins) {
            (true, false) => return None,
            (true, true) => stand_ins.to_owned(),
            (false, false) => rows,
            (false, true) => format!("{rows}, nor {stand_ins}"),
        };
        Some(format!("this answer may be incomplete: the filter could not see {unseen}"))
    }
}

/// How a query was executed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Explain {
    /// The index that was used: `fields`, `owners`, `assets` (the transactions of one asset), or
    /// `chain`.
    pub index: String,
    /// One line for each part of the query, with its cost.
    pub steps: Vec<String>,
    /// Number of rows that were read for the page.
    pub examined: u64,
}
