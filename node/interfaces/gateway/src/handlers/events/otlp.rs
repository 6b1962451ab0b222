//! Turns each log record of an OTLP/HTTP request into the JSON text of an event.
//!
//! A decoded message can be a hundred times larger than its bytes. So the levels around the records are only split, and
//! each record is decoded by itself. A record that cannot be decoded then also spoils no other.

use std::{borrow::Cow, fmt::Display, iter, rc::Rc};

use base64::{Engine, engine::general_purpose::STANDARD};
use cairn_client::{ErrorCode, ledger::json};
use opentelemetry_proto::tonic::{
    common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value::Value},
    logs::v1::{LogRecord, SeverityNumber},
    resource::v1::Resource,
};
use prost::{
    Message,
    encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field},
};
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::{Entries, Entry, Known, TEXT_BYTES_MAX, stream, too_large};
use crate::{
    rejection::Rejection,
    reply::{Object, quoted},
};

/// The number of a field in protobuf, and its name in JSON.
#[derive(Clone, Copy)]
struct Field(u32, &'static str);

const RESOURCE_LOGS: Field = Field(1, "resourceLogs");
const RESOURCE: Field = Field(1, "resource");
const SCOPE_LOGS: Field = Field(2, "scopeLogs");
const SCOPE: Field = Field(1, "scope");
const LOG_RECORDS: Field = Field(2, "logRecords");

/// A stand-in has only short values, and few. So of a record that cannot be decoded, only so many fields and attributes
/// of at most this size are tried.
const LEGIBLE_FIELDS_MAX: usize = 128;
const LEGIBLE_BYTES_MAX: usize = 2048;

/// A message, or else bytes that cannot be split into messages.
type Part<'a> = Result<&'a [u8], &'a [u8]>;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Encoding {
    Protobuf,
    Json,
}

/// Whether a JSON text begins like a request, which has only one field.
pub(super) fn is_request(text: &[u8]) -> bool {
    let first = text.strip_prefix(b"{").unwrap_or_default().trim_ascii_start();
    first.starts_with(b"\"resourceLogs\"")
}

/// Whether a body is `{}`, the JSON of a request without records.
pub(super) fn is_empty_request(body: &[u8]) -> bool {
    matches!(body.trim_ascii(), [b'{', inner @ .., b'}'] if inner.trim_ascii().is_empty())
}

impl Encoding {
    /// An entry for each record of an `ExportLogsServiceRequest`.
    pub(super) fn entries(self, request: &[u8]) -> Entries<'_> {
        self.each(request, RESOURCE_LOGS, move |logs| {
            let resource = self.only(logs, RESOURCE).map(|it: Resource| pairs(&it.attributes));
            let resource = Rc::new(resource);
            self.each(logs, SCOPE_LOGS, move |logs| {
                let resource = Rc::clone(&resource);
                let scope = self.only(logs, SCOPE).map(|it: InstrumentationScope| scope_text(&it));
                self.each(logs, LOG_RECORDS, move |record| {
                    self.entries_of_record(record, &resource, &scope)
                })
            })
        })
    }

    fn entries_of_record<'a>(
        self,
        record: &'a [u8],
        resource: &Result<String, Rejection>,
        scope: &Result<String, Rejection>,
    ) -> Entries<'a> {
        let event = self
            .decode(record)
            .and_then(|decoded| Ok(event_text(decoded, resource.clone()?, scope.clone()?)));
        let entry = match event {
            Ok(text) => Entry::of(Cow::Owned(text.into_bytes())),
            Err(fault) if self == Self::Json && !stream::is_one_value(record) => {
                return Entry::pieces(record, fault);
            }
            Err(fault) => {
                let [resource, scope] =
                    [resource, scope].map(|it| it.as_deref().unwrap_or("{}").to_owned());
                let fields = event_text(self.legible(record), resource, scope);
                Entry::faulty(record, fault, Known::Legible(fields))
            }
        };
        Box::new(iter::once(entry))
    }

    /// The fields and attributes of a record that can be decoded, each by itself. They may have its id and its time.
    fn legible(self, record: &[u8]) -> LogRecord {
        let fields: Box<dyn Iterator<Item = Vec<u8>> + '_> = match self {
            Self::Protobuf => Box::new(protobuf_fields(record).map(<[u8]>::to_vec)),
            Self::Json => Box::new(json_fields(record)),
        };
        let mut legible = LogRecord::default();
        for field in fields.take(LEGIBLE_FIELDS_MAX).filter(|it| it.len() <= LEGIBLE_BYTES_MAX) {
            if let Ok(part) = self.decode::<LogRecord>(&field) {
                // A part with too many levels for protobuf is left out.
                let _ = legible.merge(&part.encode_to_vec()[..]);
            }
        }
        legible
    }

    /// The entries of each message in a repeated field.
    fn each<'a>(
        self,
        message: &'a [u8],
        field: Field,
        entries: impl Fn(&'a [u8]) -> Entries<'a> + 'a,
    ) -> Entries<'a> {
        Box::new(self.parts(message, field).flat_map(move |part| -> Entries<'a> {
            match part {
                Ok(part) => entries(part),
                Err(bytes) => Entry::pieces(bytes, invalid(&format!("`{}` was expected", field.1))),
            }
        }))
    }

    fn parts<'a>(self, message: &'a [u8], field: Field) -> Box<dyn Iterator<Item = Part<'a>> + 'a> {
        let Field(number, name) = field;
        if self == Self::Protobuf {
            return Box::new(protobuf_parts(message, number));
        }
        let Some(members) = stream::members(message) else {
            return Box::new(iter::once(Err(message)));
        };
        Box::new(members.flat_map(move |(own, value)| {
            let is_list = value.starts_with(b"[");
            let list = (own == name).then(|| stream::elements(value)).flatten();
            // A list under another name may be the records, misspelled.
            let other = match (own == name, is_list) {
                (true, false) if value != b"null" => Some(Ok(value)),
                (true, true) if list.is_none() => Some(Err(value)),
                (false, _) if is_list || own.is_empty() => Some(Err(value)),
                _ => None,
            };
            list.into_iter().flatten().map(Ok).chain(other)
        }))
    }

    /// The message in a field that is not repeated.
    fn only<T>(self, message: &[u8], field: Field) -> Result<T, Rejection>
    where
        T: Message + DeserializeOwned + Default,
    {
        let part = self.parts(message, field).find_map(Result::ok);
        part.map_or_else(|| Ok(T::default()), |part| self.decode(part))
    }

    fn decode<T>(self, message: &[u8]) -> Result<T, Rejection>
    where
        T: Message + DeserializeOwned + Default,
    {
        if message.len() > TEXT_BYTES_MAX {
            return Err(too_large());
        }
        match self {
            Self::Protobuf => T::decode(message).map_err(|error| invalid(&error)),
            Self::Json => serde_json::from_slice(message)
                .map(in_plain_form)
                .and_then(serde_json::from_value)
                .map_err(|error| invalid(&error)),
        }
    }
}

/// Fields with their default value are left out, as in both encodings.
fn event_text(record: LogRecord, resource: String, scope: String) -> String {
    let number = |number: i64| (number != 0).then(|| number.to_string());
    Object::default()
        .optional_text("time", time(record.time_unix_nano))
        .optional_text("observed_time", time(record.observed_time_unix_nano))
        .optional_json("severity_number", number(record.severity_number.into()))
        .optional_text("severity_text", unless_empty(record.severity_text))
        .optional_text("event_name", unless_empty(record.event_name))
        .optional_text("trace_id", unless_empty(hex::encode(record.trace_id)))
        .optional_text("span_id", unless_empty(hex::encode(record.span_id)))
        .optional_json("flags", number(record.flags.into()))
        .optional_json("dropped_attributes_count", number(record.dropped_attributes_count.into()))
        .optional_json("attributes", with_members(pairs(&record.attributes)))
        .optional_json("resource", with_members(resource))
        .optional_json("scope", with_members(scope))
        .optional_json("body", record.body.filter(|it| it.value.is_some()).as_ref().map(value_text))
        .finish()
}

/// Each field of a message as a message of its own, up to the first one that is cut.
fn protobuf_fields(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    iter::from_fn(move || {
        let start = rest;
        next_field(&mut rest)?;
        Some(&start[..start.len() - rest.len()])
    })
}

/// The same in JSON. Each element of a list is a field, as in protobuf.
fn json_fields(message: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    stream::members(message).into_iter().flatten().flat_map(|(name, value)| {
        let list = stream::elements(value);
        let (single, opening, closing) =
            if list.is_some() { (None, "[", "]}") } else { (Some(value), "", "}") };
        let opening = format!("{{{}:{opening}", quoted(json::truncated(&name, LEGIBLE_BYTES_MAX)));
        let values = list.into_iter().flatten().chain(single);
        values.map(move |value| [opening.as_bytes(), value, closing.as_bytes()].concat())
    })
}

/// The messages in the field with this number. prost has no reader for one field at a time, but has its parts.
fn protobuf_parts(mut rest: &[u8], number: u32) -> impl Iterator<Item = Part<'_>> {
    iter::from_fn(move || {
        while !rest.is_empty() {
            let start = rest;
            let Some((own, kind, mut content)) = next_field(&mut rest) else {
                rest = &[];
                return Some(Err(start));
            };
            if own == number {
                let is_message =
                    kind == WireType::LengthDelimited && decode_varint(&mut content).is_ok();
                return Some(if is_message { Ok(content) } else { Err(content) });
            }
        }
        None
    })
}

/// The number, the type and the bytes of the first field, which it removes.
fn next_field<'a>(rest: &mut &'a [u8]) -> Option<(u32, WireType, &'a [u8])> {
    let (number, kind) = decode_key(rest).ok()?;
    let start = *rest;
    skip_field(kind, number, rest, DecodeContext::default()).ok()?;
    Some((number, kind, &start[..start.len() - rest.len()]))
}

/// The JSON of protobuf has several spellings of a value, and `opentelemetry_proto` reads only one.
fn in_plain_form(mut message: Json) -> Json {
    let mut pending = vec![&mut message];
    while let Some(value) = pending.pop() {
        match value {
            Json::Array(elements) => pending.extend(elements),
            Json::Object(members) => {
                members.retain(|_, member| !member.is_null());
                // JSON has no such numbers, so an event has them as texts.
                let double = members.get("doubleValue").and_then(|it| it.as_str()?.parse().ok());
                if let Some(double) = double.filter(|double: &f64| !double.is_finite()) {
                    members.remove("doubleValue");
                    members.insert("stringValue".to_owned(), double.to_string().into());
                }
                for (name, member) in members {
                    if let Some(plain) = plain_value(name, member) {
                        *member = plain;
                    }
                    pending.push(member);
                }
            }
            _ => {}
        }
    }
    message
}

/// The spelling of a field that the library reads. `None` if it has that, or has no valid one.
fn plain_value(name: &str, value: &Json) -> Option<Json> {
    match (name, value) {
        ("arrayValue" | "kvlistValue", Json::Object(list)) => {
            list.get("values").is_none_or(Json::is_null).then(|| serde_json::json!({"values": []}))
        }
        ("severityNumber", Json::String(text)) => {
            let named = SeverityNumber::from_str_name(text).map(i32::from);
            named.or_else(|| text.parse().ok()).map(Json::from)
        }
        ("flags" | "droppedAttributesCount", Json::String(text)) => {
            text.parse::<u32>().ok().map(Json::from)
        }
        ("doubleValue", Json::String(text)) => text.parse::<f64>().ok().map(Json::from),
        ("bytesValue", Json::String(text)) => {
            let padding = "=".repeat(text.len().next_multiple_of(4) - text.len());
            Some((text.replace('-', "+").replace('_', "/") + &padding).into())
        }
        _ => None,
    }
}

fn scope_text(scope: &InstrumentationScope) -> String {
    Object::default()
        .optional_text("name", unless_empty(scope.name.clone()))
        .optional_text("version", unless_empty(scope.version.clone()))
        .optional_json("attributes", with_members(pairs(&scope.attributes)))
        .finish()
}

/// A key that is there twice stays twice, so the event is refused, and neither value is dropped unnoticed.
fn pairs(pairs: &[KeyValue]) -> String {
    let member = |pair: &KeyValue| {
        let value = pair.value.as_ref().map_or_else(|| "null".to_owned(), value_text);
        format!("{}:{value}", quoted(&pair.key))
    };
    format!("{{{}}}", Vec::from_iter(pairs.iter().map(member)).join(","))
}

/// The decoders limit the depth of a value.
fn value_text(value: &AnyValue) -> String {
    match &value.value {
        // Only profiles have a table of strings.
        None | Some(Value::StringValueStrindex(_)) => "null".to_owned(),
        Some(Value::StringValue(text)) => quoted(text),
        Some(Value::BoolValue(is_true)) => is_true.to_string(),
        Some(Value::IntValue(number)) => number.to_string(),
        Some(Value::DoubleValue(number)) => serde_json::Number::from_f64(*number)
            .map_or_else(|| quoted(&number.to_string()), |number| number.to_string()),
        Some(Value::BytesValue(bytes)) => quoted(&STANDARD.encode(bytes)),
        Some(Value::KvlistValue(list)) => pairs(&list.values),
        Some(Value::ArrayValue(list)) => {
            format!("[{}]", Vec::from_iter(list.values.iter().map(value_text)).join(","))
        }
    }
}

fn time(unix_ns: u64) -> Option<String> {
    let time = jiff::Timestamp::from_nanosecond(unix_ns.into()).ok();
    time.filter(|_| unix_ns != 0).map(|time| time.to_string())
}

fn unless_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

fn with_members(object: String) -> Option<String> {
    (object != "{}").then_some(object)
}

fn invalid(why: &dyn Display) -> Rejection {
    Rejection::new(ErrorCode::FieldType, format!("this is no log record of OTLP: {why}"))
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::logs::v1::LogsData;

    use super::*;

    const REQUEST: &str = r#"{"resourceLogs":[{
        "resource":{"attributes":[{"key":"host.name","value":{"stringValue":"web-1"}}]},
        "scopeLogs":[{"scope":{"name":"app"},"logRecords":[
            {"timeUnixNano":"1799053200000000001","severityNumber":9,"traceId":"0aff","body":{"stringValue":"login"},
             "attributes":[{"key":"seq","value":{"intValue":"7"}},{"key":"raw","value":{"bytesValue":"/w=="}}]},
            {"body":{"arrayValue":{"values":[{"doubleValue":0.5},{"boolValue":true},{"kvlistValue":{"values":[]}}]}}}
        ]}]}]}"#;

    const EVENTS: [&str; 2] = [
        r#"{"time":"2027-01-04T09:00:00.000000001Z","severity_number":9,"trace_id":"0aff","attributes":{"seq":7,"raw":"/w=="},"resource":{"host.name":"web-1"},"scope":{"name":"app"},"body":"login"}"#,
        r#"{"resource":{"host.name":"web-1"},"scope":{"name":"app"},"body":[0.5,true,{}]}"#,
    ];

    fn events(encoding: Encoding, request: &[u8]) -> Vec<String> {
        let text = |entry: Entry<'_>| match entry.fault {
            None => String::from_utf8_lossy(&entry.text).into_owned(),
            Some(_) => "fault".to_owned(),
        };
        encoding.entries(request).map(text).collect()
    }

    fn protobuf() -> Vec<u8> {
        serde_json::from_str::<LogsData>(REQUEST).unwrap().encode_to_vec()
    }

    #[test]
    fn both_encodings_give_the_same_event_for_each_record() {
        assert!(is_request(REQUEST.as_bytes()) && !is_request(EVENTS[0].as_bytes()));
        assert_eq!(events(Encoding::Protobuf, &protobuf()), EVENTS);
        let as_collectors_write = REQUEST.replace(r#"{"values":[]}"#, "{}");
        assert_eq!(events(Encoding::Json, as_collectors_write.as_bytes()), EVENTS);
    }

    #[test]
    fn each_spelling_of_the_json_of_protobuf_is_read() {
        let spelled = REQUEST
            .replace(
                r#""severityNumber":9"#,
                r#""severityNumber":"SEVERITY_NUMBER_INFO","flags":"0""#,
            )
            .replace(r#""traceId""#, r#""spanId":null,"severityText":null,"traceId""#)
            .replace("/w==", "_w")
            .replace("0.5", r#""0.5""#);
        assert_eq!(events(Encoding::Json, spelled.as_bytes()), EVENTS);
        for (double, text) in [(r#""NaN""#, r#""NaN""#), (r#""-Infinity""#, r#""-inf""#)] {
            let found = events(Encoding::Json, REQUEST.replace("0.5", double).as_bytes());
            assert_eq!(found[1], EVENTS[1].replace("0.5", text));
        }
    }

    #[test]
    fn the_legible_fields_of_a_faulty_record_are_where_its_event_would_have_them() {
        let legible = |encoding: Encoding, request: &[u8]| {
            let Known::Legible(fields) = encoding.entries(request).next().unwrap().known else {
                panic!("the first record is faulty");
            };
            fields
        };
        for (from, to, lost) in
            [("0aff", "zz", r#""trace_id":"0aff","#), (r#""/w==""#, "NaN", r#","raw":"/w==""#)]
        {
            let request = REQUEST.replace(from, to);
            assert_eq!(legible(Encoding::Json, request.as_bytes()), EVENTS[0].replace(lost, ""));
        }
        let mut latin = protobuf();
        let at = latin.windows(5).position(|bytes| bytes == b"login").unwrap();
        latin[at] = 0xfc;
        assert_eq!(
            legible(Encoding::Protobuf, &latin),
            EVENTS[0].replace(r#","body":"login""#, "")
        );
    }

    #[test]
    fn a_record_that_cannot_be_decoded_is_a_fault_and_spoils_no_other() {
        let mut latin = protobuf();
        let at = latin.windows(5).position(|bytes| bytes == b"login").unwrap();
        latin[at] = 0xfc;
        assert_eq!(events(Encoding::Protobuf, &latin), ["fault", EVENTS[1]]);
        let cut = [&protobuf()[..], &protobuf()[..20]].concat();
        assert_eq!(events(Encoding::Protobuf, &cut), [EVENTS[0], EVENTS[1], "fault"]);
        let json =
            |from: &str, to: &str| events(Encoding::Json, REQUEST.replace(from, to).as_bytes());
        assert_eq!(json("0aff", "no digits"), ["fault", EVENTS[1]]);
        assert_eq!(json("logRecords", "log_records"), ["fault"]);
    }
}
