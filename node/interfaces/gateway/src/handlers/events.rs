//! Takes events as log shippers send them, and creates an asset for each.
//!
//! A success means that the ledger has every event, or a stand-in for it. A fault that an operator can mend fails the
//! whole request, and `shippers` gives it a status after which it is sent again.

mod faults;
mod ids;
mod otlp;
mod stand_in;
mod stream;
mod writer;

use std::{borrow::Cow, iter, mem};

use axum::http::{HeaderMap, header::CONTENT_TYPE};
use cairn_client::{
    Create, Error, ErrorCode, NamedRequest, PaymentError,
    ledger::{
        ids::Hash,
        json::{self, JsonError, Strictness, Value},
        limits::TRANSACTION_BYTES_MAX,
    },
};
use sha2::{Digest, Sha256};

use self::{
    faults::{Faults, Problem},
    ids::{EventId, id_of},
    otlp::Encoding,
    stand_in::StandIn,
    writer::{Event, Named, Outcome, Writer},
};
use super::Answer;
use crate::{
    LOG_TARGET,
    call::Call,
    keys::IDEMPOTENCY_KEY,
    rejection::Rejection,
    reply::{Object, PROTOBUF, Reply},
    schema::{WRITES_MAX, text_of},
};

/// A longer event or record is not parsed. Blanks and escapes may make it longer than its transaction.
pub(crate) const TEXT_BYTES_MAX: usize = 4 * TRANSACTION_BYTES_MAX;

/// Events are committed in parts of about so many bytes, and of at most [`WRITES_MAX`].
pub(crate) const PART_BYTES_MAX: usize = 512 * 1024;

/// So many faults of a request get their own stand-ins. One more covers the rest.
pub(crate) const FAULTS_MAX: usize = 100;

/// A text whose events cannot be told apart gets a stand-in for each piece of this size. Even a sealed stand-in quotes
/// all of a piece in which each byte needs a backslash.
const PIECE_BYTES_MAX: usize = 8 * 1024;

type Entries<'a> = Box<dyn Iterator<Item = Entry<'a>> + 'a>;

/// One event of a body.
struct Entry<'a> {
    text: Cow<'a, [u8]>,
    /// Why it has no JSON text, so that `text` has its bytes.
    fault: Option<Rejection>,
    known: Known,
}

/// What a stand-in can say about the text of an entry.
enum Known {
    /// It is one event, and has the fields of that.
    Fields,
    /// It is one event, of which this JSON object has the legible fields.
    Legible(String),
    /// It is one event.
    Nothing,
    /// It is a piece of a broken text, and may have about so many events.
    Piece { events: usize, is_first: bool },
}

impl Known {
    /// The JSON object with the fields of an entry's text. It may be empty.
    fn fields<'a>(&'a self, text: &'a [u8]) -> &'a [u8] {
        match self {
            Self::Fields => text,
            Self::Legible(fields) => fields.as_bytes(),
            Self::Nothing | Self::Piece { .. } => &[],
        }
    }
}

/// An event that is read, and not committed.
struct Pending<'a> {
    /// Its place in the body, from 1.
    number: usize,
    text: Cow<'a, [u8]>,
    known: Known,
    event: Result<Event, Rejection>,
}

/// One request.
struct Delivery<'a, 'call> {
    call: &'call Call<'a>,
    writer: Writer<'a, 'call>,
    id_fields: Vec<&'a str>,
    written: usize,
    repeated: usize,
    /// The written events that lack one of the `id_fields`.
    without_id: usize,
    faults: Faults,
}

pub(crate) fn write(call: &Call<'_>) -> Answer {
    if call.idempotency_key.is_some() {
        let why = "cannot be given for events: name their fields in the parameter `id_fields`";
        return Err(Rejection::at(IDEMPOTENCY_KEY, ErrorCode::ParamInvalid, why));
    }
    let is_protobuf = is_protobuf(&call.request.head.headers);
    let body = call.request.body();
    let entries = if is_protobuf {
        Encoding::Protobuf.entries(body)
    } else {
        json_entries(body, call.parameters.text("list"))
    };
    let answer = Delivery::of(call).and_then(|delivery| delivery.deliver(entries));
    if let Err(rejection) = &answer {
        let outcome = if rejection.is_unknown() { "unknown" } else { "failed" };
        let writes = &call.service.metrics.gateway_writes;
        writes.with_label_values(&[call.route.action.name(), outcome]).inc();
    }
    // OTLP's response for a full success is an empty message.
    answer.map(|reply| if is_protobuf { Reply { is_protobuf, ..Reply::default() } } else { reply })
}

pub(crate) fn is_protobuf(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(PROTOBUF.as_bytes()))
}

/// `list` is the path of the events within an envelope. A value without that list is an event itself.
fn json_entries<'a>(body: &'a [u8], list: Option<&'a str>) -> Entries<'a> {
    if otlp::is_empty_request(body) {
        return Box::new(iter::empty());
    }
    Box::new(stream::Values::of(body).flat_map(move |text| -> Entries<'a> {
        let list = list.and_then(|path| stream::list_at(text, path));
        match list.and_then(stream::elements) {
            Some(elements) => Box::new(elements.flat_map(entries_in)),
            None if otlp::is_request(text) => Encoding::Json.entries(text),
            None => entries_in(text),
        }
    }))
}

/// The entry of a value or a line, or those of a broken text that may have several events.
fn entries_in(text: &[u8]) -> Entries<'_> {
    if stream::is_one_value(text) {
        return Box::new(iter::once(Entry::of(text.into())));
    }
    if stream::possible_events(text) > 1 {
        let why =
            "quotes or brackets do not match, so the events in this text cannot be told apart";
        return Entry::pieces(text, Rejection::new(ErrorCode::JsonSyntax, why));
    }
    // After a stray quote, a part of a value that must be sealed could pass for another field.
    Box::new(iter::once(Entry { known: Known::Nothing, ..Entry::of(text.into()) }))
}

impl<'a> Entry<'a> {
    fn of(text: Cow<'a, [u8]>) -> Self {
        Self { text, fault: None, known: Known::Fields }
    }

    fn faulty(bytes: &'a [u8], fault: Rejection, known: Known) -> Self {
        Self { text: bytes.into(), fault: Some(fault), known }
    }

    /// The entries for bytes with an unknown number of events.
    fn pieces(bytes: &'a [u8], fault: Rejection) -> Entries<'a> {
        Box::new(bytes.chunks(PIECE_BYTES_MAX).enumerate().map(move |(at, piece)| {
            let events = stream::possible_events(piece).max(1);
            Self::faulty(piece, fault.clone(), Known::Piece { events, is_first: at == 0 })
        }))
    }
}

impl<'a, 'call> Delivery<'a, 'call> {
    fn of(call: &'call Call<'a>) -> Result<Self, Rejection> {
        let names = call.parameters.text("id_fields").into_iter().flat_map(|list| list.split(','));
        let mut id_fields = Vec::from_iter(names.map(str::trim).filter(|name| !name.is_empty()));
        id_fields.sort_unstable();
        Ok(Self {
            call,
            writer: Writer::of(call)?,
            id_fields,
            written: 0,
            repeated: 0,
            without_id: 0,
            faults: Faults::default(),
        })
    }

    fn deliver(mut self, entries: Entries<'_>) -> Answer {
        let mut part = Vec::new();
        let mut bytes = 0;
        for (number, Entry { text, fault, known }) in (1..).zip(entries) {
            let event = fault.map_or_else(|| self.event(&text), Err);
            bytes += text.len();
            if let Known::Legible(fields) = &known {
                bytes += fields.len();
            }
            part.push(Pending { number, text, known, event });
            if part.len() == WRITES_MAX || bytes >= PART_BYTES_MAX {
                self.commit(mem::take(&mut part))?;
                let stand_ins = self.faults.take_if_many();
                self.commit_stand_ins(&stand_ins)?;
                bytes = 0;
            }
        }
        self.commit(part)?;
        let stand_ins = self.faults.take_all();
        self.commit_stand_ins(&stand_ins)?;
        self.log();
        Ok(self.answer())
    }

    fn event(&self, text: &[u8]) -> Result<Event, Rejection> {
        let event = parse(text)?;
        let class = self.writer.class;
        let content = Create::new(text_of(&event));
        let content = class.into_iter().fold(content, Create::class);
        let issuer = self.call.parameters.required("issuer")?;
        // A mistake in `id_fields` must not lose a log.
        let id = id_of(&event, class, &self.id_fields)
            .map(|id| EventId::new(id, event, class, issuer, |it| self.writer.keyed_hash(it)));
        Ok(Event { content, id })
    }

    /// Commits events. Their faults are noted in the order of the body, so a repetition has the same stand-ins.
    fn commit(&mut self, part: Vec<Pending<'_>>) -> Result<(), Rejection> {
        if self.call.end.has_come() {
            return Err(Error::from(PaymentError::RequestEnded).into());
        }
        let events = Vec::from_iter(part.iter().filter_map(|pending| pending.event.as_ref().ok()));
        let mut written = self.writer.commit_events(&events)?.into_iter();
        for Pending { number, text, known, event } in part {
            let lacks_id = event.as_ref().is_ok_and(|event| event.id.is_none());
            let outcome = match event {
                Ok(_) => written.next().expect("each event has an outcome"),
                Err(fault) => Outcome::Refused(fault),
            };
            match outcome {
                Outcome::Written => {
                    self.written += 1;
                    self.without_id += usize::from(lacks_id && !self.id_fields.is_empty());
                }
                Outcome::Repeated => self.repeated += 1,
                Outcome::Incomparable => self.note_incomparable(number, &text)?,
                Outcome::Refused(fault) => self.note_fault(number, &text, &known, fault)?,
            }
        }
        Ok(())
    }

    /// The key of the stand-in for one event with a legible id. It holds in any body.
    fn own_name(&self, stand_in: &StandIn) -> Option<NamedRequest> {
        let fields = stand_in.fields();
        let id = id_of(&parse(fields.as_bytes()).ok()?, self.writer.class, &self.id_fields)?;
        Some(self.stand_in_name(&format!("{id}\n{}", stand_in.digest())))
    }

    fn stand_in_name(&self, text: &str) -> NamedRequest {
        NamedRequest::new(format!("stand-in {}", self.writer.keyed_hash(text)), "stand-in")
    }

    /// The event may be an erased one, so its stand-in gets a keyed hash in place of its text.
    fn note_incomparable(&mut self, number: usize, text: &[u8]) -> Result<(), Rejection> {
        let hash = self.writer.keyed_hash(&format!("text {}", Hash(Sha256::digest(text).into())));
        let why = "an event of 0.4.0 has this id, and cannot be compared, because it is erased or pruned. If this is \
                   another event, add its time to `id_fields`, and ship it again";
        let fault = Rejection::new(ErrorCode::IdempotencyKeyUsed, why);
        self.note_fault(number, hash.as_bytes(), &Known::Nothing, fault)
    }

    fn note_fault(
        &mut self,
        number: usize,
        text: &[u8],
        known: &Known,
        fault: Rejection,
    ) -> Result<(), Rejection> {
        // No event has metadata, so a class that requires some takes none.
        if fault.0.field.as_deref().is_some_and(|field| field.starts_with("metadata")) {
            return Err(fault);
        }
        self.faults.note(number, text, known, &fault);
        Ok(())
    }

    /// With `id_fields`, a stand-in has a key. For an event without a legible id, that holds only within this body,
    /// because equal lines elsewhere may be other events. The ledger has hashes of these keys, so they never change.
    fn commit_stand_ins(&self, stand_ins: &[StandIn]) -> Result<(), Rejection> {
        if stand_ins.is_empty() {
            return Ok(());
        }
        let class = self.writer.class;
        let body = Hash(Sha256::digest(self.call.request.body()).into());
        let named = stand_ins.iter().map(|stand_in| {
            let own = self.own_name(stand_in);
            let is_unidentified = own.is_none() && !self.id_fields.is_empty();
            let in_body = || format!("{} {body} {}", class.unwrap_or(""), stand_in.number);
            let name = own.or_else(|| is_unidentified.then(|| self.stand_in_name(&in_body())));
            Named { stand_in, name, is_unidentified }
        });
        self.writer.commit_stand_ins(&Vec::from_iter(named))
    }

    /// Few shippers read an answer. A detail can quote the event, so it stays out of the log.
    fn log(&self) {
        let (request_id, warnings) = (self.call.request_id, &self.call.service.warnings);
        if let Some(first) = self.faults.problems.first().filter(|_| warnings.is_due("stand-ins")) {
            let (event, code, events) = (first.number, first.code.as_str(), self.faults.events);
            tracing::warn!(target: LOG_TARGET, request_id, event, code, events, "events have stand-ins, because they cannot be stored as they are");
        }
        if self.without_id > 0 && warnings.is_due("no id") {
            let events = self.without_id;
            tracing::warn!(target: LOG_TARGET, request_id, events, "events lack one of `id_fields`, so a retry repeats them");
        }
    }

    fn answer(&self) -> Reply {
        let problem = |it: &Problem| {
            Object::default()
                .json("number", &it.number)
                .text("code", &it.code)
                .text("detail", &it.detail)
        };
        Reply::of(
            Object::default()
                .json("written", &self.written)
                .json("repeated", &self.repeated)
                .json("failed", &self.faults.events)
                .json("without_id", &self.without_id)
                .list("problems", self.faults.problems.iter().map(problem).collect()),
        )
    }
}

fn parse(text: &[u8]) -> Result<Value<'_>, Rejection> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(too_large());
    }
    match json::parse(text, Strictness::Strict) {
        Ok(Value::Object(members)) if !members.is_empty() => Ok(Value::Object(members)),
        Ok(_) => {
            Err(Rejection::new(ErrorCode::FieldType, "an event must be a JSON object with members"))
        }
        Err(error @ JsonError::DuplicateKey { .. }) => {
            Err(Rejection::new(ErrorCode::JsonDuplicateKey, error))
        }
        Err(error) => Err(Rejection::new(ErrorCode::JsonSyntax, error)),
    }
}

fn too_large() -> Rejection {
    let why = format!("the event does not fit a transaction of {TRANSACTION_BYTES_MAX} bytes");
    Rejection::new(ErrorCode::TxTooLarge, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn estimates(body: &str, list: Option<&str>) -> Vec<Option<usize>> {
        let estimate = |entry: Entry<'_>| match entry.known {
            Known::Piece { events, .. } => Some(events),
            _ => None,
        };
        json_entries(body.as_bytes(), list).map(estimate).collect()
    }

    #[test]
    fn a_bad_element_costs_one_event_and_unknown_boundaries_are_estimated() {
        let good = format!(r#"{{"user":{{"name":"bob"}},"text":"{}"}}"#, "x".repeat(400));
        let list = |bad: &str| format!("[{good},{bad},{}]", [good.as_str(); 198].join(","));
        for bad in [r#"{"v":NaN}"#, "{\"v\":\"a\tb\"}", r#"{"v":"a "b""}"#, "oops"] {
            let envelope = format!(r#"{{"items":{}}}"#, list(bad));
            assert_eq!(estimates(&list(bad), None), [None; 200], "{bad}");
            assert_eq!(estimates(&envelope, Some("items")), [None; 200], "{bad}");
        }
        let cut = list(r#"{"v":"cut"#);
        let found = estimates(&cut, None);
        let events: usize = found[1..].iter().map(|events| events.unwrap()).sum();
        assert!(found[0].is_none() && (190..=210).contains(&events), "{found:?}");
        let quoted: usize = json_entries(cut.as_bytes(), None).map(|it| it.text.len()).sum();
        assert_eq!(quoted, cut.len() - "[,".len());
        let merged = r#"[{"a":"cut},{"b":1},{"c":"cut},{"d":1}]"#;
        assert_eq!(estimates(merged, None), [Some(3), None]);
        assert!(estimates(" { }\n", None).is_empty());
    }

    #[test]
    fn each_envelope_gives_its_list_and_any_other_value_itself() {
        let body = br#"{"items":[{"a":1},2]}{"items":[]}{"b":1}"#;
        let texts = Vec::from_iter(json_entries(body, Some("items")).map(|entry| entry.text));
        assert_eq!(texts.join(&b' '), br#"{"a":1} 2 {"b":1}"#);
    }

    #[test]
    fn the_later_lines_of_a_broken_array_are_one_fault_with_all_their_text() {
        let lines = "{\"n\":1},\n".repeat(2000);
        let body = format!("[\n{{\"a\":1}},\n{{\"b\":[\n{lines}{{\"c\":1}}\n]\n{{\"d\":1}}");
        let entries = Vec::from_iter(json_entries(body.as_bytes(), None));
        let [first, broken, pieces @ .., last, after] = &entries[..] else { panic!("too few") };
        let texts = [first, broken, last, after].map(|it| String::from_utf8_lossy(&it.text));
        assert_eq!(texts, [r#"{"a":1}"#, r#"{"b":["#, "{\"c\":1}\n]", r#"{"d":1}"#]);
        let quoted = Vec::from_iter(pieces.iter().flat_map(|it| it.text.iter().copied()));
        assert_eq!(quoted, lines.trim_end().as_bytes());
        let later =
            pieces.iter().map(|it| matches!(it.known, Known::Piece { is_first: false, .. }));
        assert_eq!(Vec::from_iter(later), [false, true, true]);
    }
}
