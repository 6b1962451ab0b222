//! The idempotency keys of events. The ledger has their hashes, so these texts never change.
//!
//! Of a transaction that is erased or pruned, only its one key can still be compared. So the key covers the id and the
//! content of an event: a repetition is recognised for ever, and other content under a used id is another event. It is
//! a keyed hash, so only the issuer can test a guess at erased content.

use cairn_client::{
    NamedRequest,
    ledger::{
        ids::Hash,
        json::{self, Value},
    },
};
use sha2::{Digest, Sha256};

/// The names of an event that has all `id_fields`.
pub(super) struct EventId {
    pub(super) name: NamedRequest,
    /// The name that 0.4.0 gave it, whose key covers only the id. It is looked up, and never written.
    pub(super) former_name: NamedRequest,
}

impl EventId {
    /// `id` is from [`id_of`].
    pub(super) fn new(
        id: String,
        mut event: Value<'_>,
        class: Option<&str>,
        issuer: &str,
        keyed_hash: impl Fn(&str) -> String,
    ) -> Self {
        let class = class.map(|class| format!("class=\"{class}\",")).unwrap_or_default();
        let data = canonical(&event);
        let request = format!("gateway/createAsset ()  ({class}data={data},issuer=\"{issuer}\")");
        // A collector sets it anew each time that it reads a line. Without `time`, it may be all that tells events apart.
        if event.get("time").is_some()
            && let Value::Object(members) = &mut event
        {
            members.retain(|(name, _)| name != "observed_time");
        }
        let hash = keyed_hash(&format!("{id}\n{}", canonical(&event)));
        Self {
            name: NamedRequest::new(format!("event {hash}"), "event"),
            former_name: NamedRequest::new(id, request),
        }
    }
}

/// The text for the class and the values of `id_fields`, which are sorted. `None` if the event lacks one.
pub(super) fn id_of(event: &Value<'_>, class: Option<&str>, id_fields: &[&str]) -> Option<String> {
    id_fields.first()?;
    let mut identity = class.unwrap_or_default().to_ascii_lowercase().into_bytes();
    for field in id_fields {
        let value = value_at(event, field).filter(|value| !value.is_null())?;
        identity.push(b'\n');
        json::write_canonical(value, &mut identity);
    }
    Some(format!("event {}", Hash(Sha256::digest(&identity).into())))
}

fn canonical(event: &Value<'_>) -> String {
    let mut text = Vec::new();
    json::write_canonical(event, &mut text);
    String::from_utf8_lossy(&text).into_owned()
}

/// Shippers write `host.name` as one name, or as nested objects.
fn value_at<'v, 'a>(value: &'v Value<'a>, path: &str) -> Option<&'v Value<'a>> {
    value.get(path).or_else(|| {
        let mut dots = path.match_indices('.');
        dots.find_map(|(dot, _)| value_at(value.get(&path[..dot])?, &path[dot + 1..]))
    })
}

#[cfg(test)]
mod tests {
    use super::{super::parse, *};

    fn id(text: &str) -> Option<String> {
        id_of(&parse(text.as_bytes()).unwrap(), Some("audit"), &["host.name", "seq"])
    }

    #[test]
    fn the_id_of_an_event_depends_only_on_its_class_and_its_id_fields() {
        let first = id(r#"{"host.name":"a","seq":1,"message":"x"}"#);
        assert!(first.is_some());
        assert_eq!(id(r#"{"seq":1,"host":{"name":"a"}}"#), first);
        assert_ne!(id(r#"{"host.name":"a","seq":2}"#), first);
        assert_eq!(id(r#"{"host.name":"a","seq":null}"#), None);
    }

    #[test]
    fn the_key_covers_all_content_but_a_second_time_of_observation() {
        #[rustfmt::skip]
        let table = [
            (r#"{"b": 2, "a": 1}"#,               r#"{"a":1,"b":2}"#),
            (r#"{"time":1,"observed_time":2}"#,   r#"{"time":1}"#),
            (r#"{"body":1,"observed_time":2}"#,   r#"{"body":1,"observed_time":2}"#),
        ];
        for (text, covered) in table {
            let event = parse(text.as_bytes()).unwrap();
            let id = EventId::new("id".to_owned(), event, None, "shipper", |it| format!("<{it}>"));
            assert_eq!(id.name.key(), format!("event <id\n{covered}>"));
            assert_eq!(id.former_name.key(), "id");
        }
    }
}
