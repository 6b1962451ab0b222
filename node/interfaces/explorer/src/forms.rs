//! The forms above lists. After a mistake, a form comes back with what was typed, and says what to change.

use axum::{http::StatusCode, response::Response};
use cairn_api::{
    Api,
    pages::{ApiError, QueryParameters},
};
use cairn_api_types::time::{Moment, Zone};
use maud::{Markup, html};

use crate::{Page, data, filters::Period, respond, typed::DAY_BYTES};

/// The parameters that people type, with their labels.
const LABELS: [(&str, &str); 7] = [
    ("since", "First day"),
    ("until", "Last day"),
    ("zone", "Time zone"),
    ("class", "Class"),
    ("issuer", "Key of the issuer"),
    ("filter", "Condition"),
    ("search", "Search"),
];

/// A value that its author can correct.
pub(super) struct Mistake {
    /// Its parameter.
    name: &'static str,
    /// Sentences with the remedy.
    pub(super) words: String,
}

impl Mistake {
    /// `None` for any other failure.
    pub(super) fn of(failure: &ApiError) -> Option<Self> {
        match failure {
            ApiError::Filter { at, wanted } => Some(Self::in_condition(*at, wanted)),
            ApiError::Value { name, wanted } => {
                let words = format!("{}: {}.", label(name)?, wanted.trim_end_matches('.'));
                Some(Self { name, words: data::visible(&words) })
            }
            _ => None,
        }
    }

    pub(super) fn in_condition(at: usize, wanted: &str) -> Self {
        let example = r#"asset.price < 300 and asset.colour = "red""#;
        let words = format!(
            "The condition needs, at character {at}, {wanted}. A whole condition looks like this: {example}"
        );
        Self { name: "filter", words }
    }

    pub(super) fn shown(&self) -> Markup {
        html! { p.warning #refusal role="alert" { bdi { (self.words) } } }
    }
}

/// The values that a form has sent.
#[derive(Clone, Copy)]
pub(super) struct Form<'a> {
    pub(super) parameters: &'a QueryParameters,
    /// The parameter with a mistake.
    wrong: Option<&'static str>,
}

impl<'a> Form<'a> {
    pub(super) fn of(parameters: &'a QueryParameters) -> Self {
        Self { parameters, wrong: None }
    }

    /// The inputs for the first day, the last day and their zone.
    pub(super) fn period(self) -> Markup {
        let period = Period::of(self.parameters).ok();
        let typed = |name| self.parameters.text(name).unwrap_or_default().to_owned();
        let [since, until, zone] =
            period.map_or_else(|| ["since", "until", "zone"].map(typed), Period::texts);
        html! {
            @for (name, text) in [("since", since), ("until", until)] {
                // An input for dates holds nothing else.
                @let is_day = text.is_empty() || text.len() == DAY_BYTES && Moment::parse(&text, Zone::UTC).is_ok();
                label { (self.input(name, if is_day { "date" } else { "text" }, &text, None)) }
            }
            label { (self.input("zone", "text", &zone, Some("Europe/Paris"))) }
        }
    }

    /// The content of a label: its words, and an input with the text that was sent.
    pub(super) fn text(self, name: &str, example: Option<&str>) -> Markup {
        self.input(name, "text", self.parameters.text(name).unwrap_or_default(), example)
    }

    /// Sends a parameter again, if the request has it.
    pub(super) fn hidden(self, name: &str) -> Markup {
        html! { @if let Some(value) = self.parameters.text(name) { input type="hidden" name=(name) value=(value); } }
    }

    fn input(self, name: &str, kind: &str, value: &str, example: Option<&str>) -> Markup {
        let is_wrong = self.wrong == Some(name);
        html! {
            (label(name).unwrap_or(name))
            input type=(kind) name=(name) value=(value) placeholder=[example] spellcheck="false" autofocus[is_wrong]
                aria-invalid=[is_wrong.then_some("true")] aria-describedby=[is_wrong.then_some("refusal")];
        }
    }

    /// The answer to a failure: after a mistake, a page with this title and the form that `shown` makes.
    pub(super) fn refuse(
        self,
        api: &Api,
        failure: ApiError,
        title: &str,
        shown: impl FnOnce(Self) -> Markup,
    ) -> Response {
        let Some(mistake) = Mistake::of(&failure) else { return respond(api, Err(failure)) };
        let content = html! { h1 { (title) } (shown(Self { wrong: Some(mistake.name), ..self })) (mistake.shown()) };
        refused(api, Page::new(title, api.query.height(), content))
    }
}

/// A page that shows a mistake.
pub(super) fn refused(api: &Api, page: Page) -> Response {
    let mut response = respond(api, Ok(page));
    *response.status_mut() = StatusCode::BAD_REQUEST;
    response
}

fn label(name: &str) -> Option<&'static str> {
    LABELS.into_iter().find(|(own, _)| *own == name).map(|(_, label)| label)
}
