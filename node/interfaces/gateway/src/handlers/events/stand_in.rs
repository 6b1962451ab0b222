//! The asset that takes the place of events which cannot be stored as they are.
//!
//! It belongs to their class, so it is counted and erased like them. Its data must therefore fit the class: it has the
//! short fields of the event, and placeholders for what the class requires beyond them. The member `stand_in` of its
//! metadata has the rest. No event has metadata, so none can pass for a stand-in.

use std::collections::BTreeMap;

use cairn_base::clock;
use cairn_client::{
    Comparison, Create, PublicKey,
    ledger::{
        class::{Class, UniqueField},
        ids::Hash,
        json::{self, Strictness},
    },
};
use sha2::{Digest, Sha256};

use super::stream;
use crate::{
    rejection::Rejection,
    reply::{Object, quoted},
    schema::text_of,
};

/// The member of the metadata, and of the data where the class allows it.
const STAND_IN: &str = "stand_in";

/// The field of the metadata that quotes the events. A guess at a sealed value could be tested with its salt.
const ORIGINAL: &str = "metadata.stand_in.original";

/// The code of the stand-in for all faults of a request beyond the limit.
const TOO_MANY_FAULTS: &str = "TOO_MANY_FAULTS";

/// The bytes of the quoted text and of the fields in a transaction of 64 KiB. An envelope doubles the size of a value.
const TEXT_BYTES_MAX: usize = 40 * 1024;
const SEALED_TEXT_BYTES_MAX: usize = 16 * 1024;
const FIELDS_BYTES_MAX: usize = 8 * 1024;
const DETAIL_BYTES_MAX: usize = 512;

/// A longer or deeper value is only quoted, so that it leaves room for the other fields.
const VALUE_BYTES_MAX: usize = 1024;
const DEPTH_MAX: usize = 4;

/// Each field takes one check against the schema.
const FIELDS_MAX: usize = 100;

/// So many bytes of a placeholder are varied, each with one check against the schema.
const VARIED_BYTES_MAX: usize = 64;

/// The members of an object, each with its JSON text.
type Members = BTreeMap<String, String>;

/// What is known of one event, or of all beyond the limit.
pub(super) struct StandIn {
    /// The place of its first event in the request.
    pub(super) number: usize,
    pub(super) code: String,
    pub(super) detail: String,
    events: usize,
    is_estimated: bool,
    bytes: usize,
    hasher: Sha256,
    /// The first bytes of the events, with a line feed between two.
    beginning: Vec<u8>,
    fields: Members,
}

/// What a class demands of a stand-in.
#[derive(Default)]
pub(super) struct Demands {
    pub(super) class: Option<Class>,
    pub(super) compare: Option<Comparison>,
    /// The least data that fits the schema.
    pub(super) least_data: Option<String>,
}

/// How much a stand-in has. The ledger gets the first form that it takes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Form {
    Whole,
    /// The fields of the event may be what the class refuses.
    WithoutFields,
}

impl StandIn {
    /// `fields` is the event, or an object with its legible fields, or empty.
    pub(super) fn of(number: usize, text: &[u8], fields: &[u8], fault: &Rejection) -> Self {
        let mut room = FIELDS_BYTES_MAX;
        let mut stand_in = Self {
            number,
            code: fault.0.code.as_str().to_owned(),
            detail: json::truncated(&fault.0.detail, DETAIL_BYTES_MAX).to_owned(),
            events: 1,
            is_estimated: false,
            bytes: 0,
            hasher: Sha256::new(),
            beginning: Vec::new(),
            fields: short_members(fields, DEPTH_MAX, &mut room).unwrap_or_default(),
        };
        stand_in.append(text);
        stand_in
    }

    /// One for this event and all that [`Self::add`] gives it.
    pub(super) fn of_rest(number: usize, text: &[u8], fault: &Rejection) -> Self {
        Self { code: TOO_MANY_FAULTS.to_owned(), ..Self::of(number, text, &[], fault) }
    }

    pub(super) fn add(&mut self, text: &[u8]) {
        self.events += 1;
        self.append(b"\n");
        self.append(text);
    }

    /// Its last text is not one event, but may have about so many.
    pub(super) fn estimate(&mut self, events: usize) {
        self.events += events - 1;
        self.is_estimated = true;
    }

    /// The SHA-256 of its events. Anybody could test a guess with it, so it must not reach the ledger.
    pub(super) fn digest(&self) -> Hash {
        Hash(self.hasher.clone().finalize().into())
    }

    /// The short fields of the event, as a JSON object.
    pub(super) fn fields(&self) -> String {
        object_text(&self.fields)
    }

    /// Its asset, without outputs.
    pub(super) fn creation(
        &self,
        form: Form,
        demands: &Demands,
        salt: &str,
        may_quote: bool,
    ) -> Create {
        let class = demands.class.as_ref();
        let hash = Hash(Sha256::digest(format!("{salt}{}", self.digest())).into());
        let mut summary = Object::default()
            .optional_text("class", class.map(|class| class.name.clone()))
            .text("code", &self.code)
            .json("events", &self.events)
            .flag("estimated", self.is_estimated)
            .json("bytes", &self.bytes)
            .text("hash", &hash);
        let (data, placeholders) = self.data(form, demands);
        let mut creation = Create::new(object_text(&data));
        let original = |bytes_max| {
            let text = excerpt(&self.beginning, bytes_max);
            let salted = Object::default().text("salt", &salt);
            salted.text("detail", &self.detail).text("text", &text).finish()
        };
        summary = summary.texts("placeholders", &placeholders);
        match class.and_then(readers_of_all) {
            _ if !may_quote => {}
            None => summary = summary.json("original", &original(TEXT_BYTES_MAX)),
            Some(readers) if readers.is_empty() => {}
            Some(readers) => {
                summary = summary.json("original", &original(SEALED_TEXT_BYTES_MAX));
                creation = creation.seal(ORIGINAL, readers);
            }
        }
        if let Some(class) = class {
            creation = creation.class(class.name.as_str());
        }
        creation.metadata(Object::default().json(STAND_IN, &summary.finish()).finish())
    }

    fn append(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len();
        self.hasher.update(bytes);
        let room = TEXT_BYTES_MAX - self.beginning.len();
        self.beginning.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    /// The data, and the names of its members that are not from the event.
    fn data(&self, form: Form, demands: &Demands) -> (Members, Vec<String>) {
        let mut data = members_of(demands.least_data.as_ref());
        // The value of the event may be taken, or belongs to a later event that can be stored.
        let mut unique_names = Vec::new();
        for name in demands.class.iter().flat_map(|class| &class.unique) {
            let field = UniqueField::new(name, demands.compare);
            for path in field.paths() {
                unique_names.extend(path.split('.').next());
                if !field.is_optional() {
                    demands.set_random(&mut data, path);
                }
            }
        }
        let mut placeholders = Vec::from_iter(data.keys().cloned());
        demands.set_if_valid(&mut data, STAND_IN, quoted(&self.code));
        for (name, value) in self.fields.iter().filter(|_| form == Form::Whole) {
            let is_free = name != STAND_IN && !unique_names.contains(&name.as_str());
            let is_free = is_free && !demands.may_collide(&data, name);
            if is_free && demands.set_if_valid(&mut data, name, value.clone()) {
                placeholders.retain(|placeholder| placeholder != name);
            }
        }
        (data, placeholders)
    }
}

impl Demands {
    /// Whether a name with dots would be nested for a seal into a member that the data has. If its place there is taken,
    /// the stand-in would lose all its fields.
    fn may_collide(&self, data: &Members, name: &str) -> bool {
        let sealed = self.class.iter().flat_map(|class| &class.sealed);
        let mut paths = sealed.filter_map(|sealed| sealed.field.strip_prefix("data."));
        name.split_once('.').is_some_and(|(outer, _)| data.contains_key(outer))
            && paths.any(|path| path.split('.').zip(name.split('.')).all(|(own, part)| own == part))
    }

    /// Gives a unique field a value that is unlikely to be taken: the longest random number that fits the schema, or
    /// else its present value with random characters wherever they fit.
    fn set_random(&self, data: &mut Members, path: &str) {
        let (outer, inner) = path.split_once('.').map_or((path, None), |it| (it.0, Some(it.1)));
        let number = (u64::from_le_bytes(clock::random()) >> 14).to_string();
        for digits in (1..=number.len()).rev().map(|length| &number[..length]) {
            for value in [quoted(digits), digits.to_owned()] {
                let value = nested(data.get(outer), inner, value);
                if self.set_if_valid(data, outer, value) {
                    return;
                }
            }
        }
        for (at, random) in clock::random::<VARIED_BYTES_MAX>().into_iter().enumerate() {
            let Some(mut value) = data.get(outer).cloned() else { return };
            let other = match value.as_bytes().get(at) {
                Some(b'0'..=b'9' | b'-') => b'0' + random % 10,
                Some(b'a'..=b'z') => b'a' + random % 26,
                Some(b'A'..=b'Z') => b'A' + random % 26,
                _ => continue,
            };
            value.replace_range(at..=at, &char::from(other).to_string());
            self.set_if_valid(data, outer, value);
        }
    }

    /// Sets a member if the data then fits the schema, and returns whether it has.
    fn set_if_valid(&self, data: &mut Members, name: &str, value: String) -> bool {
        let mut changed = data.clone();
        changed.insert(name.to_owned(), value);
        let schema = self.class.as_ref().and_then(|class| class.data_schema.as_ref());
        let is_valid = schema.is_none_or(|schema| {
            let text = object_text(&changed);
            json::parse(text.as_bytes(), Strictness::Strict)
                .is_ok_and(|value| schema.check(&value, "asset.data").is_ok())
        });
        if is_valid {
            *data = changed;
        }
        is_valid
    }
}

/// The keys that may read every sealed field of a class. `None` if it seals nothing.
fn readers_of_all(class: &Class) -> Option<Vec<PublicKey>> {
    let mut readers = class.sealed.first()?.readers.clone();
    readers.retain(|reader| class.sealed.iter().all(|field| field.readers.contains(reader)));
    Some(readers)
}

/// The members of an object that a ledger takes as they are, within `room` bytes. Of a repeated name, the last counts.
fn short_members(object: &[u8], depth_max: usize, room: &mut usize) -> Option<Members> {
    let mut kept = Members::new();
    for (name, value) in stream::members(object)?.take(FIELDS_MAX) {
        let name_bytes = quoted(json::truncated(&name, VALUE_BYTES_MAX)).len() + 4;
        let is_reserved = name.get(..6).is_some_and(|it| it.eq_ignore_ascii_case("$cairn"));
        if is_reserved || name.is_empty() || name_bytes > VALUE_BYTES_MAX.min(*room) {
            continue;
        }
        *room -= name_bytes;
        let text = if value.starts_with(b"{") && depth_max > 0 {
            short_members(value, depth_max - 1, room).map(|members| object_text(&members))
        } else if value.len() <= VALUE_BYTES_MAX.min(*room) {
            *room -= value.len();
            json::parse_nested(value, Strictness::Strict, DEPTH_MAX).ok().map(|it| text_of(&it))
        } else {
            None
        };
        kept.extend(text.map(|text| (name, text)));
    }
    Some(kept)
}

/// The JSON text of an object with a value at a path. Without a path it is the value itself.
fn nested(object: Option<&String>, path: Option<&str>, value: String) -> String {
    let Some(path) = path else { return value };
    let (name, rest) = path.split_once('.').map_or((path, None), |it| (it.0, Some(it.1)));
    let mut members = members_of(object);
    let value = nested(members.get(name), rest, value);
    members.insert(name.to_owned(), value);
    object_text(&members)
}

fn members_of(object: Option<&String>) -> Members {
    let members = object.and_then(|text| stream::members(text.as_bytes())).into_iter().flatten();
    members.map(|(name, value)| (name, String::from_utf8_lossy(value).into_owned())).collect()
}

fn object_text(members: &Members) -> String {
    let members = members.iter().map(|(name, value)| format!("{}:{value}", quoted(name)));
    format!("{{{}}}", Vec::from_iter(members).join(","))
}

/// As much as takes `bytes_max` bytes in a JSON string. A byte that is not UTF-8 becomes `\xNN`.
fn excerpt(bytes: &[u8], bytes_max: usize) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.push_str(&chunk.invalid().escape_ascii().to_string());
    }
    let mut written = 0;
    let end = text.char_indices().find(|(_, character)| {
        written += match character {
            '"' | '\\' | '\n' => 2,
            '\0'..' ' => 6,
            _ => character.len_utf8(),
        };
        written > bytes_max
    });
    text.truncate(end.map_or(text.len(), |(at, _)| at));
    text
}

#[cfg(test)]
mod tests {
    use cairn_client::ErrorCode;

    use super::*;

    fn stand_in(text: &[u8]) -> StandIn {
        StandIn::of(1, text, text, &Rejection::new(ErrorCode::JsonSyntax, "it is broken"))
    }

    #[test]
    fn a_value_that_cannot_be_stored_hides_no_other_field() {
        let long = format!(r#"{{"a":{{"long":"{}","n":1.50}},"user":"bob"}}"#, "x".repeat(70_000));
        let deep = format!(r#"{{"a":{}{},"user":"bob"}}"#, "[".repeat(70), "]".repeat(70));
        #[rustfmt::skip]
        let table: [(&[u8], &str); 6] = [
            (long.as_bytes(),                            r#"{"a":{"n":1.50},"user":"bob"}"#),
            (deep.as_bytes(),                            r#"{"user":"bob"}"#),
            (b"{\"name\":\"M\xfcller\",\"user\":\"bob\"}", r#"{"user":"bob"}"#),
            (br#"{"t":1,"user":"bob","t":1}"#,           r#"{"t":1,"user":"bob"}"#),
            (br#"{"a":{"$Cairn":1},"user":"bob"}"#,      r#"{"a":{},"user":"bob"}"#),
            (br#"{"user":"bob","cut":"#,                 "{}"),
        ];
        for (text, fields) in table {
            assert_eq!(stand_in(text).fields(), fields);
        }
    }

    #[test]
    fn an_excerpt_keeps_every_byte_and_fits_its_room_as_json() {
        assert_eq!(excerpt(b"M\xfcller \xc3\xbc", 100), r"M\xfcller ü");
        for byte in [0, b'\n', b'"', b'x', 0xff] {
            let bytes = quoted(&excerpt(&[byte; 1000], 100)).len() - 2;
            assert!((95..=100).contains(&bytes), "{byte}: {bytes}");
        }
    }

    #[test]
    fn the_stand_in_for_the_rest_hashes_all_and_keeps_only_their_beginning() {
        let mut rest = stand_in(b"x");
        (0..100_000).for_each(|_| rest.add(b"x"));
        let all = "x".to_owned() + &"\nx".repeat(100_000);
        assert_eq!(rest.digest(), Hash(Sha256::digest(&all).into()));
        assert_eq!((rest.events, rest.bytes), (100_001, all.len()));
        assert_eq!(rest.beginning, all.as_bytes()[..TEXT_BYTES_MAX]);
    }
}
