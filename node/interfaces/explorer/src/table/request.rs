//! The rows that a request for a table selects, and their order.
//!
//! Links repeat the comparisons of the form as they were typed, in the parameter `where`. Each request reads them anew.

use cairn_api::{
    pages::{ApiError, QueryParameters},
    reads::catalog::find_contradiction,
};
use cairn_ledger::{class::RegisterRules, ids::Height};
use cairn_search::{Filter, Label, Path, Rows, Selection, SortBy};
use serde_json::json;

use super::{
    Column, ROWS, bounds,
    form::{self, Asked, Failure, Reading},
};
use crate::{
    classes, conditions, data, filters, forms::Mistake, paging::Trail, reader::Reader, schema,
};

/// The parameters of a table.
pub(crate) const PARAMETERS: [&str; 9] =
    ["field", "is", "value", "where", "filter", "sort", "after", "as_of", "format"];

/// Most comparisons of the form. Each reads some rows, to learn the type of its field.
const COMPARISONS_MAX: usize = 10;

pub(crate) struct Table {
    pub(super) class: String,
    /// A filter that was written by hand.
    pub(super) condition: Option<String>,
    /// The comparisons that [`Self::checked`] will read. The one that the form has just sent is last.
    unread: Vec<Asked>,
    pub(super) comparisons: Vec<(Asked, Reading)>,
    /// If it is set, the table has no rows.
    pub(super) refusal: Option<Refusal>,
    /// Why the filter may select other rows than it is meant to.
    pub(super) doubts: Vec<String>,
    /// A path, with a minus before it for the descending order. By default the newest row is first.
    pub(super) sort: Option<String>,
    /// Whether the strings of that field are numbers, although no schema says so.
    sorts_decimals: bool,
    pub(super) trail: Trail,
    /// The height that the request names.
    pub(super) as_of: Option<Height>,
    /// Whether the request asks for a file. If it gets a page, the file was withheld.
    pub(super) is_download: bool,
}

pub(super) struct Refusal {
    /// The comparison to correct; `None` for the condition.
    pub(super) asked: Option<Asked>,
    pub(super) words: String,
}

impl Table {
    pub(crate) fn of(class: String, parameters: &QueryParameters) -> Result<Self, ApiError> {
        let given = |name| parameters.text(name).map(str::trim).filter(|it| !it.is_empty());
        let earlier = serde_json::from_str::<Vec<[String; 3]>>(given("where").unwrap_or("[]")).ok();
        let mut all =
            earlier.filter(|all| all.len() <= COMPARISONS_MAX).ok_or(ApiError::Parameter {
                name: "where",
                text: r#"must list a few comparisons, as in [["asset.km", "<", "100"]]"#,
            })?;
        let operator = given("is").unwrap_or("=");
        let needs_value = ![conditions::EMPTY.0, conditions::FILLED.0].contains(&operator);
        let typed = if needs_value { given("value") } else { Some("") };
        let new = given("field")
            .zip(typed)
            .map(|(path, typed)| [path, operator, typed].map(str::to_owned));
        let new = new.filter(|new| !all.contains(new));
        all.extend(new);
        Ok(Self {
            class,
            condition: given("filter").map(str::to_owned),
            unread: all
                .into_iter()
                .map(|[path, operator, typed]| Asked { path, operator, typed })
                .collect(),
            comparisons: Vec::new(),
            refusal: None,
            doubts: Vec::new(),
            sort: given("sort").map(str::to_owned),
            sorts_decimals: false,
            trail: Trail::of(parameters, "after"),
            as_of: parameters.height("as_of")?,
            is_download: parameters.text("format").is_some(),
        })
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.refusal.is_some()
    }

    /// Reads the comparisons, and checks the whole filter against the types of its fields.
    pub(crate) fn checked(mut self, reader: &Reader) -> Result<Self, ApiError> {
        let (declared, _) = self.declared(reader)?;
        if let Some(path) = self.sorted_field()? {
            self.sorts_decimals =
                form::has_undeclared_decimals(reader, &self.class, &path.to_string())?;
        }
        for asked in std::mem::take(&mut self.unread) {
            let read = match self.comparisons.len() {
                COMPARISONS_MAX.. => Err(Failure::Refused(format!(
                    "A table has at most {COMPARISONS_MAX} filters. Remove one."
                ))),
                _ => asked.read(reader, &self.class, &declared),
            };
            match read {
                Ok(reading) => self.comparisons.push((asked, reading)),
                Err(Failure::Refused(words)) => {
                    self.refusal = Some(Refusal { asked: Some(asked), words })
                }
                Err(Failure::Api(error)) => return Err(error),
            }
        }
        if self.is_refused() {
            return Ok(self);
        }
        let Some(words) = self.objection(reader)? else { return Ok(self) };
        // The last comparison is the cause, unless the filter is refused without it too.
        let last = self.comparisons.pop();
        self.refusal = Some(match self.objection(reader)? {
            None => Refusal { asked: last.map(|(asked, _)| asked), words },
            Some(words) => {
                self.comparisons.extend(last);
                Refusal { asked: None, words }
            }
        });
        Ok(self)
    }

    /// Why the filter cannot be meant as it is. Lesser doubts are noted.
    fn objection(&mut self, reader: &Reader) -> Result<Option<String>, ApiError> {
        if let Some(Err(error)) = self.condition.as_deref().map(Filter::parse) {
            return Ok(Some(Mistake::in_condition(error.at, &error.wanted).words));
        }
        let sentence = |why: &str| Some(data::visible(&format!("{why}.")));
        let selection = match self.selection(reader, ROWS) {
            Err(ApiError::Filter { wanted, .. }) => {
                return Ok(sentence(&format!("A filter needs {wanted}")));
            }
            other => other?,
        };
        if let Some(advice) = reader.advice_on_paths(&selection)? {
            return Ok(sentence(&advice));
        }
        let Some(filter) = &selection.filter else { return Ok(None) };
        for mismatch in bounds::mismatches(reader, &self.class, filter)? {
            if mismatch.is_certain {
                return Ok(Some(mismatch.words));
            }
            self.doubts.push(mismatch.words);
        }
        let (version, class) = classes::version(reader, &self.class, None)?;
        let (search, class) = (&reader.api.search, Some((&version, class)));
        let found = find_contradiction(reader.query(), search, &selection, class, reader.height)?;
        Ok(found.and_then(|contradiction| sentence(&contradiction.why)))
    }

    /// The columns that the current version of the class names, and its rules.
    pub(super) fn declared(
        &self,
        reader: &Reader,
    ) -> Result<(Vec<Column>, RegisterRules), ApiError> {
        let (current, _) = classes::version(reader, &self.class, None)?;
        let rules = reader.query().rules_of_class(&self.class, current.version)?;
        Ok((schema::paths(&current, &rules), rules))
    }

    fn sorted_field(&self) -> Result<Option<Path>, ApiError> {
        let path =
            self.sort.as_deref().map(|it| Path::parse(it.trim_start_matches('-'))).transpose();
        path.map_err(|it| ApiError::Value { name: "sort", wanted: it.to_string() })
    }

    pub(super) fn selection(&self, reader: &Reader, most: usize) -> Result<Selection, ApiError> {
        let readings = || self.comparisons.iter().map(|(_, reading)| reading);
        let mut parts = Vec::from_iter(readings().map(|reading| reading.filter.clone()));
        parts.extend(self.condition.as_ref().map(|condition| format!("({condition})")));
        let filter = (!parts.is_empty()).then(|| Filter::parse(&parts.join(" and "))).transpose();
        let mut selection = Selection {
            filter: filter.map_err(|it| ApiError::Filter { at: it.at, wanted: it.wanted })?,
            labels: vec![Label::Class(self.class.clone())],
            sort: self.sorted_field()?.map_or(SortBy::Chain, SortBy::Field),
            descending: self.sort.as_ref().is_none_or(|it| it.starts_with('-')),
            most,
            ..Selection::all(Rows::Assets, reader.height)
        };
        selection.apply_types(Some(&classes::version(reader, &self.class, None)?.1));
        if let Some(filter) = &mut selection.filter {
            filter.compare_as_decimals(&Vec::from_iter(
                readings().filter_map(|it| it.decimal.clone()),
            ));
        }
        if let Some(path) = self.sorted_field()?.filter(|_| self.sorts_decimals) {
            selection.sort = SortBy::Field(path.of_decimals());
        }
        Ok(selection)
    }

    /// The parameter `where`, without the comparison at an index.
    pub(super) fn comparisons_without(&self, removed: Option<usize>) -> Option<String> {
        let kept = self.comparisons.iter().enumerate().filter(|(at, _)| Some(*at) != removed);
        let kept = Vec::from_iter(kept.map(|(_, (it, _))| [&it.path, &it.operator, &it.typed]));
        (!kept.is_empty()).then(|| json!(kept).to_string())
    }

    /// The beginning of a query for its present rows in an order, without the comparison at an index.
    pub(super) fn address(&self, sort: Option<&str>, removed: Option<usize>) -> String {
        let comparisons = self.comparisons_without(removed);
        let pairs = [
            ("where", comparisons.as_deref()),
            ("filter", self.condition.as_deref()),
            ("sort", sort),
        ];
        let pairs =
            pairs.map(|(name, value)| value.map(|it| format!("{name}={}&", filters::escaped(it))));
        format!("?{}", pairs.map(Option::unwrap_or_default).concat())
    }

    /// The whole query, at the height that the request names.
    pub(super) fn link(&self, sort: Option<&str>, removed: Option<usize>) -> String {
        let address = self.address(sort, removed);
        match self.as_of {
            Some(height) => format!("{address}as_of={height}"),
            None => address.trim_end_matches('&').to_owned(),
        }
    }
}
