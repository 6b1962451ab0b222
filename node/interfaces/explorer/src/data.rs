//! Shows free-form data of the ledger: every digit as it was written, and all text as text.

use cairn_api_types::Raw;
use cairn_base::text::is_disruptive;
use cairn_ledger::{
    class::{Comparison, UniqueField},
    json::{self, Spelling, Strictness, Value},
};
use maud::{Markup, html};

use crate::sealed::is_envelope;

/// Longer texts are folded.
const TEXT_CHARS_MAX: usize = 300;

/// More elements of a list are folded.
const ITEMS_MAX: usize = 20;

/// Deeper values are shown as JSON.
const DEPTH_MAX: usize = 5;

/// Longest title, in characters.
const TITLE_CHARS_MAX: usize = 70;

/// Most values in a title.
const TITLE_VALUES: usize = 3;

/// Fields that name a thing better than others do.
const NAMES: &[&str] = &["name", "title", "label", "model", "serial", "number", "type", "kind"];

/// Shows the envelope at a path.
type ShowSealed<'a> = &'a dyn Fn(&str, &Value<'_>) -> Markup;

/// The data, or a remark that there is none.
pub(super) fn shown(data: &Raw, sealed: ShowSealed<'_>) -> Markup {
    shown_at("data", data, &[], sealed)
}

/// The same for data with this path in its transaction. A state comes first, and then the `leading` fields.
pub(super) fn shown_at(
    path: &str,
    data: &Raw,
    leading: &[String],
    sealed: ShowSealed<'_>,
) -> Markup {
    match data {
        None => html! { p.muted { "none" } },
        Some(raw) => match json::parse(raw.get().as_bytes(), Strictness::Lenient) {
            Ok(mut data) => {
                if let Value::Object(members) = &mut data {
                    members.sort_by_key(|(name, _)| {
                        (!is_state(name), !leading.iter().any(|it| **it == **name))
                    });
                }
                html! { div.data { (value(&data, 0, Some((path, sealed)))) } }
            }
            Err(_) => html! { pre { (visible(raw.get())) } },
        },
    }
}

/// Whether the name of a field says that it has the state of a thing.
pub(super) fn is_state(name: &str) -> bool {
    name.eq_ignore_ascii_case("state") || name.to_ascii_lowercase().ends_with("status")
}

/// The value of the field with this path.
pub(super) fn part(path: &str, field: &Value<'_>, sealed: ShowSealed<'_>) -> Markup {
    html! { div.data { (value(field, 1, Some((path, sealed)))) } }
}

/// The chosen members of the metadata, without the terms, which pages put into words. `None` if there are none.
pub(super) fn metadata(
    metadata: &Raw,
    is_shown: &dyn Fn(&str) -> bool,
    sealed: ShowSealed<'_>,
) -> Option<Markup> {
    let Ok(Value::Object(mut members)) =
        json::parse(metadata.as_ref()?.get().as_bytes(), Strictness::Lenient)
    else {
        return Some(shown(metadata, sealed));
    };
    members.retain(|(name, _)| name != "$cairn" && is_shown(name));
    (!members.is_empty()).then(
        || html! { div.data { (value(&Value::Object(members), 0, Some(("metadata", sealed)))) } },
    )
}

/// A member of the data that is a text or a number.
pub(super) fn member(data: &Raw, name: &str) -> Option<String> {
    let data = json::parse(data.as_ref()?.get().as_bytes(), Strictness::Lenient).ok()?;
    data.get(name).filter(|it| matches!(it, Value::String(_) | Value::Number(_))).map(plain)
}

/// A text as it is, and any other value as JSON.
pub(super) fn plain(value: &Value<'_>) -> String {
    value.as_str().map_or_else(|| text(value), str::to_owned)
}

/// `field` has the path of the value. Within a list there is none, and nothing is sealed.
fn value(data: &Value<'_>, depth: usize, field: Option<(&str, ShowSealed<'_>)>) -> Markup {
    if let Some((path, sealed)) = field.filter(|_| depth > 0 && is_envelope(data)) {
        return sealed(path, data);
    }
    match data {
        Value::Null => html! { span.muted { "null" } },
        Value::Bool(it) => html! { (it) },
        Value::Number(digits) => html! { span.number { (digits) } },
        Value::String(text) => html! { (words(text)) },
        Value::Array(items) if items.is_empty() => html! { span.muted { "empty list" } },
        Value::Object(members) if members.is_empty() => html! { span.muted { "empty" } },
        Value::Array(_) | Value::Object(_) if depth == DEPTH_MAX => {
            html! { pre { (visible(&text(data))) } }
        }
        Value::Array(items) => {
            let list = |items: &[Value<'_>]| html! { ul { @for item in items { li { (value(item, depth + 1, None)) } } } };
            let (first, rest) = items.split_at(items.len().min(ITEMS_MAX));
            html! {
                (list(first))
                @if !rest.is_empty() { details { summary { "and " (rest.len()) " more" } (list(rest)) } }
            }
        }
        Value::Object(members) => html! {
            dl {
                @for (name, member) in members {
                    @let path = field.map(|(parent, _)| format!("{parent}.{name}"));
                    dt { bdi { (visible(name)) } } dd { (value(member, depth + 1, path.as_deref().zip(field.map(|it| it.1)))) }
                }
            }
        },
    }
}

/// A text, folded if it is long.
pub(super) fn words(text: &str) -> Markup {
    let is_id = text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_id {
        return html! { a.id.long href={ "/explorer/search?q=" (text) } { (text) } };
    }
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        None => html! { bdi { (visible(text)) } },
        Some((end, _)) => html! {
            details {
                summary { bdi { (visible(&text[..end])) "…" } }
                bdi { (visible(&text[end..])) }
            }
        },
    }
}

/// JSON text of a value, with its numbers as they were written.
pub(super) fn text(data: &Value<'_>) -> String {
    let mut text = Vec::new();
    json::write_spelled(data, Spelling::Written, &mut text);
    String::from_utf8(text).expect("JSON is written as UTF-8")
}

/// Any text as a JSON string. [`text`] would take a borrowed one for JSON that needs no escapes.
pub(super) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Whether two texts could look the same because of this character. Joiners are left: emoji and some scripts
/// need them.
fn is_hidden(c: char) -> bool {
    is_disruptive(c) || matches!(c, '\u{ad}' | '\u{200b}' | '\u{2060}')
}

/// The text with characters that are invisible or reorder it written as their code points.
pub(super) fn visible(text: &str) -> String {
    if !text.contains(is_hidden) {
        return text.to_owned();
    }
    let show = |c: char| match c {
        '\n' | '\t' => c.to_string(),
        _ if is_hidden(c) => format!("⟨U+{:04X}⟩", u32::from(c)),
        _ => c.to_string(),
    };
    text.chars().map(show).collect()
}

/// A sentence of the ledger, with links for the ids in it.
pub(super) fn with_links(text: &str) -> Markup {
    let is_id = |word: &str| word.len() == 64 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    html! {
        @for word in text.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
            @let id = word.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
            @if is_id(id) { (words(id)) (visible(&word[id.len()..])) } @else { (visible(word)) }
        }
    }
}

/// A short title of an asset, from the values that name it. `None` without any.
pub(super) fn title(data: &Raw) -> Option<String> {
    title_with(data, &[])
}

/// The same for an asset with this metadata: the unique fields of its class name it too.
pub(super) fn title_of_asset(data: &Raw, metadata: &Raw) -> Option<String> {
    let metadata =
        metadata.as_ref().and_then(|it| json::parse(it.get().as_bytes(), Strictness::Lenient).ok());
    let terms = metadata.as_ref().and_then(|it| it.get("$cairn"));
    let unique = terms.and_then(|it| it.get("class")?.get("unique")?.as_array());
    // All comparisons have the same paths.
    let compare =
        terms.and_then(|it| it.get("register")?.get("compare")).map(|_| Comparison::Exact);
    let fields = unique.unwrap_or_default().iter().filter_map(Value::as_str);
    let mut paths = Vec::new();
    for path in fields.flat_map(|it| UniqueField::new(it, compare).paths()) {
        if !paths.contains(&path) {
            paths.push(path);
        }
    }
    title_with(data, &paths)
}

fn title_with(data: &Raw, unique: &[&str]) -> Option<String> {
    let names = [unique, NAMES].concat();
    let raw = data.as_ref()?;
    let data = json::parse(raw.get().as_bytes(), Strictness::Lenient).ok()?;
    let mut found = Vec::new();
    collect(&data, "", &mut found);
    // Only the field at that path is unique, and it counts behind any number of others.
    let last_names = Vec::from_iter(unique.iter().filter_map(|it| it.rsplit('.').next()));
    found.retain(|(name, _)| !last_names.iter().any(|it| name.eq_ignore_ascii_case(it)));
    found.extend(unique.iter().filter_map(|path| {
        let value = path.split('.').try_fold(&data, |it, name| it.get(name))?;
        (!value.is_null()).then(|| ((*path).to_owned(), plain(value)))
    }));
    // Sorting is stable: values with equal ranks stay in their order.
    found.sort_by_key(|(name, _)| {
        names.iter().position(|known| name.eq_ignore_ascii_case(known)).unwrap_or(names.len())
    });
    // Other values only make up for a missing name.
    let is_name =
        |(name, _): &&(String, String)| names.iter().any(|it| name.eq_ignore_ascii_case(it));
    let named = found.iter().filter(is_name).count();
    let shown = if named == 0 { TITLE_VALUES } else { named.min(TITLE_VALUES) };
    let values: Vec<_> = found.into_iter().take(shown).map(|(_, value)| value).collect();
    one_line(&values.join(" · "), TITLE_CHARS_MAX)
}

/// At most `most` characters of a text. `None` if it is blank.
pub(super) fn one_line(text: &str, most: usize) -> Option<String> {
    let line = visible(text).replace(['\n', '\t'], " ");
    let line = match line.char_indices().nth(most) {
        None => line,
        Some((end, _)) => format!("{}…", &line[..end]),
    };
    Some(line).filter(|line| !line.trim().is_empty())
}

fn collect(data: &Value<'_>, name: &str, found: &mut Vec<(String, String)>) {
    const ENOUGH: usize = 32;
    if found.len() == ENOUGH || is_envelope(data) {
        return;
    }
    match data {
        Value::String(text) => found.push((name.to_owned(), text.clone().into_owned())),
        Value::Number(digits) => found.push((name.to_owned(), (*digits).to_owned())),
        Value::Object(members) => members.iter().for_each(|(name, it)| collect(it, name, found)),
        Value::Null | Value::Bool(_) | Value::Array(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::value::RawValue;

    use super::*;

    fn raw(text: &str) -> Raw {
        Some(RawValue::from_string(text.to_owned()).unwrap())
    }

    fn shown(data: &Raw) -> Markup {
        super::shown(data, &|path, _| html! { "[" (path) "]" })
    }

    #[test]
    fn an_envelope_is_shown_by_its_path_and_is_no_title() {
        let envelope = r#"{"sealed": "cairn/1"}"#;
        let data = raw(&format!(r#"{{"a": {{"name": {envelope}}}, "b": [{envelope}]}}"#));
        let page = shown(&data).into_string();
        assert!(page.contains("[data.a.name]") && page.matches('[').count() == 1, "{page}");
        assert_eq!(title(&data), None);
    }

    #[test]
    fn titles_prefer_what_names_a_thing() {
        #[rustfmt::skip]
        let table = [
            (r#"{"bicycle": {"colour": "red", "serial": "A-17"}}"#, Some("A-17")),
            (r#"{"price": 1.50, "name": "Lamp"}"#,                   Some("Lamp")),
            (r#"{"a": 1.50, "b": {"c": "x"}}"#,                      Some("1.50 · x")),
            (r#"{"a": [1], "b": null, "c": " "}"#,                   None),
            (r#"{}"#,                                                None),
        ];
        for (data, title) in table {
            assert_eq!(super::title(&raw(data)).as_deref(), title, "{data}");
        }
        assert_eq!(
            super::title(&raw(&format!("{{\"a\": \"{}\"}}", "ü".repeat(99))))
                .unwrap()
                .chars()
                .count(),
            71
        );
    }

    #[test]
    fn a_unique_field_is_part_of_the_title() {
        let data =
            raw(r#"{"colour": "red", "like": {"vin": "W1"}, "model": "Roadster", "vin": "W17"}"#);
        let metadata = raw(r#"{"$cairn": {"class": {"unique": ["vin"]}}}"#);
        assert_eq!(title_of_asset(&data, &metadata).as_deref(), Some("W17 · Roadster"));
        let data = raw(r#"{"bike": {"serial": "A-17"}, "maker": "Velo", "plate": null}"#);
        let metadata = raw(
            r#"{"$cairn": {"class": {"unique": ["maker+bike.serial", "plate?"]}, "register": {"compare": "looks"}}}"#,
        );
        assert_eq!(title_of_asset(&data, &metadata).as_deref(), Some("Velo · A-17"));
    }

    #[test]
    fn text_of_clients_stays_text() {
        let hostile = r#"{"<script>alert(1)</script>": ["javascript:alert(1)", "a\u202egpj.exe", 1e3, 1.50]}"#;
        let page = shown(&raw(hostile)).into_string();
        assert!(
            !page.contains("<script") && !page.contains("href") && !page.contains('\u{202e}'),
            "{page}"
        );
        for part in ["&lt;script&gt;", "⟨U+202E⟩gpj", "1e3", "1.50"] {
            assert!(page.contains(part), "{part}: {page}");
        }
    }

    #[test]
    fn ids_in_sentences_are_links() {
        let id = "ab".repeat(32);
        let page = with_links(&format!("input `{id}` was <spent>")).into_string();
        assert!(page.contains(&format!("q={id}\">{id}</a>` was &lt;spent&gt;")), "{page}");
    }

    #[test]
    fn deep_and_long_values_are_folded() {
        let deep = format!("{}1.50{}", "[".repeat(40), "]".repeat(40));
        let deep = shown(&raw(&deep)).into_string();
        assert_eq!((deep.matches("<ul>").count(), deep.contains("[1.50]")), (DEPTH_MAX, true));
        let long = shown(&raw(&format!("\"{}\"", "x".repeat(60_000)))).into_string();
        assert!(long.contains("<details>") && long.len() < 61_000);
    }
}
