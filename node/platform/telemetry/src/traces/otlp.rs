//! Encodes spans as `ExportTraceServiceRequest` of the OpenTelemetry Protocol 1.x, in protobuf.
//!
//! The protocol is stable and six small messages are needed, so they are encoded here instead of
//! with the three crates that would otherwise be dependencies. The tests decode them with one of
//! those crates.

use super::spans::{Attribute, Span, Value};

/// Encodes spans of one resource as the body of a request.
pub(super) fn encode(resource: &[Attribute], spans: &[Span]) -> Vec<u8> {
    let mut request = ProtobufMessage::default();
    request.message(1, |resource_spans| {
        resource_spans.message(1, |written| attributes(written, 1, resource));
        resource_spans.message(2, |scope_spans| {
            scope_spans.message(1, |scope| {
                scope.bytes(1, b"cairn");
                scope.bytes(2, env!("CARGO_PKG_VERSION").as_bytes());
            });
            for one in spans {
                scope_spans.message(2, |written| span(written, one));
            }
        });
    });
    request.0
}

/// The number of spans that a collector rejected, from its response: an `ExportTraceServiceResponse`.
pub(super) fn rejected_spans(response: &[u8]) -> usize {
    let partial_success = fields(response).find_map(|(field, value)| match value {
        Field::Bytes(message) if field == 1 => Some(message),
        _ => None,
    });
    let mut members = fields(partial_success.unwrap_or_default());
    let rejected = members.find_map(|(field, value)| match value {
        Field::Number(count) if field == 1 => Some(count),
        _ => None,
    });
    usize::try_from(rejected.unwrap_or(0)).unwrap_or(usize::MAX)
}

/// A field of a received message.
enum Field<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// The fields of a message with their numbers, up to the first one that cannot be read.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (u64, Field<'_>)> {
    std::iter::from_fn(move || {
        let key = varint(&mut message)?;
        let value = match key & 7 {
            0 => Field::Number(varint(&mut message)?),
            2 => {
                let length = usize::try_from(varint(&mut message)?).ok()?;
                let (bytes, rest) = message.split_at_checked(length)?;
                message = rest;
                Field::Bytes(bytes)
            }
            _ => return None,
        };
        Some((key >> 3, value))
    })
}

fn varint(message: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = message.split_first()?;
        *message = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

fn span(written: &mut ProtobufMessage, span: &Span) {
    /// SPAN_KIND_INTERNAL and SPAN_KIND_SERVER.
    const KINDS: [u64; 2] = [1, 2];
    /// STATUS_CODE_ERROR.
    const FAILED: u64 = 2;
    /// The trace is sampled, and the flag for a parent in another process is valid.
    const FLAGS: u32 = 0x101;
    const PARENT_IS_REMOTE: u32 = 0x200;
    let remote = if span.serves && span.parent.is_some() { PARENT_IS_REMOTE } else { 0 };
    written.bytes(1, &span.trace);
    written.bytes(2, &span.id);
    if let Some(parent) = &span.parent {
        written.bytes(4, parent);
    }
    written.bytes(5, span.name.as_bytes());
    written.number(6, KINDS[usize::from(span.serves)]);
    written.fixed64(7, span.start);
    written.fixed64(8, span.end);
    attributes(written, 9, &span.attributes);
    for (name, at) in &span.events {
        written.message(11, |event| {
            event.fixed64(1, *at);
            event.bytes(2, name.as_bytes());
        });
    }
    if span.failed {
        written.message(15, |status| status.number(3, FAILED));
    }
    written.fixed32(16, FLAGS | remote);
}

fn attributes(written: &mut ProtobufMessage, field: u32, attributes: &[Attribute]) {
    for (name, value) in attributes {
        written.message(field, |pair| {
            pair.bytes(1, name.as_bytes());
            pair.message(2, |any| match value {
                Value::Text(text) => any.bytes(1, text.as_bytes()),
                Value::Number(number) => any.number(3, number.cast_unsigned()),
            });
        });
    }
}

/// An encoder of one protobuf message.
#[derive(Default)]
struct ProtobufMessage(Vec<u8>);

impl ProtobufMessage {
    fn bytes(&mut self, field: u32, bytes: &[u8]) {
        self.tag(field, 2);
        self.varint(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    fn message(&mut self, field: u32, write: impl FnOnce(&mut Self)) {
        let mut inner = Self::default();
        write(&mut inner);
        self.bytes(field, &inner.0);
    }

    fn number(&mut self, field: u32, number: u64) {
        self.tag(field, 0);
        self.varint(number);
    }

    fn fixed64(&mut self, field: u32, number: u64) {
        self.tag(field, 1);
        self.0.extend_from_slice(&number.to_le_bytes());
    }

    fn fixed32(&mut self, field: u32, number: u32) {
        self.tag(field, 5);
        self.0.extend_from_slice(&number.to_le_bytes());
    }

    fn tag(&mut self, field: u32, kind: u64) {
        self.varint(u64::from(field) << 3 | kind);
    }

    fn varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push((number & 0x7F) as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
    }
}
