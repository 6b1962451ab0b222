//! Bounds the memory of the requests in progress. Each reserves an estimate of its peak before its body is parsed, and
//! keeps the size of its answer until that is sent.
//!
//! | part | at most, in MiB |
//! |---|---|
//! | bodies as they arrive, which the guard counts | 64 |
//! | bodies of events, likewise | 48 |
//! | writes | 112 |
//! | reads | 112 |
//! | small requests: about 3,000 payments | 64 |
//!
//! The rest of the chart's 512 MiB is for the program, its caches and its connections.

use std::time::Duration;

use axum::body::Bytes;
use cairn_api::guard::AdmittedRequest;
use cairn_client::{ErrorCode, ledger::limits::TRANSACTION_BYTES_MAX};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::timeout,
};

use crate::{
    handlers::events::{FAULTS_MAX, PART_BYTES_MAX, TEXT_BYTES_MAX, is_protobuf},
    rejection::Rejection,
    routes::Route,
    schema::{Kind, WRITES_MAX},
};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// Reads and writes have one pool each, so that neither can stop the others.
const POOL_BYTES: usize = 112 * MIB;
static READS: Semaphore = Semaphore::const_new(POOL_BYTES / KIB);
static WRITES: Semaphore = Semaphore::const_new(POOL_BYTES / KIB);

/// Requests that need no more have a pool of their own, so they never wait for a large one.
const SMALL_BYTES_MAX: usize = 128 * KIB;
static SMALL: Semaphore = Semaphore::const_new(64 * MIB / KIB);

/// A large request waits so long for its memory, and a small one until its deadline.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// A byte of a body is in the request, its meaning, its step, its draft, its transaction and its batch, with spare room.
const COPIES: usize = 12;

/// The parsed size of a value in the worst case, which is a list with one element.
const VALUE_BYTES: usize = 160;

/// The call, the transaction and the answer of one write, without its data.
const ELEMENT_BYTES: usize = 16 * KIB;

/// JSON takes so many bytes for a control character.
const ESCAPE_BYTES: usize = 6;

/// A validator ends a page at about so many bytes.
const PAGE_BYTES_MAX: usize = 4 * MIB;

/// A page is received, decoded, written as rows, and joined.
const PAGE_COPIES: usize = 4;

/// A row without data or metadata, in all its copies.
const ROW_BYTES: usize = KIB;

/// A parsed transaction that has nothing but numbers.
const TRANSACTION_BYTES: usize = 32 * TRANSACTION_BYTES_MAX;

/// Memory that is set aside until it is dropped.
pub(super) struct Reservation(SemaphorePermit<'static>);

/// The body of an answer, with its memory.
struct ReservedBody {
    bytes: Vec<u8>,
    _permit: Option<SemaphorePermit<'static>>,
}

impl Reservation {
    /// Waits for the memory of a request.
    pub(super) async fn of(route: &Route, request: &AdmittedRequest) -> Result<Self, Rejection> {
        let answer = if route.is_write() { 0 } else { read_bytes(route, request) };
        let bytes = body_bytes(route, request) + answer;
        if bytes <= SMALL_BYTES_MAX {
            let permit = SMALL.acquire_many((bytes + ELEMENT_BYTES).div_ceil(KIB) as u32).await;
            return Ok(Self(permit.expect("it is never closed")));
        }
        if bytes > POOL_BYTES {
            let why = "the body has too many values: send fewer writes at once, or less data";
            return Err(Rejection::new(ErrorCode::BodyTooLarge, why));
        }
        let pool = if route.is_write() { &WRITES } else { &READS };
        match timeout(WAIT_MAX, pool.acquire_many(bytes.div_ceil(KIB) as u32)).await {
            Ok(permit) => Ok(Self(permit.expect("it is never closed"))),
            Err(_) => {
                let why = "other large requests take the gateway's memory; nothing was sent: repeat the request";
                Err(Rejection::new(ErrorCode::RateLimited, why))
            }
        }
    }

    /// Frees all but the size of an answer, which stays reserved until its last byte is sent.
    pub(super) fn for_answer(self, mut bytes: Vec<u8>) -> Bytes {
        let mut permit = self.0;
        bytes.shrink_to_fit();
        let kept = permit.split(bytes.len().div_ceil(KIB).min(permit.num_permits()));
        Bytes::from_owner(ReservedBody { bytes, _permit: kept })
    }
}

impl AsRef<[u8]> for ReservedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn body_bytes(route: &Route, request: &AdmittedRequest) -> usize {
    let body = request.body();
    if route.takes_events() {
        return events_bytes(body, is_protobuf(&request.head.headers));
    }
    let values = count_values(body);
    // A well-formed element has at least four values.
    let elements = if route.is_list() { WRITES_MAX.min(values / 4) } else { 0 };
    body.len() * COPIES + values * VALUE_BYTES + elements * ELEMENT_BYTES
}

/// Events are parsed one at a time and committed in parts, so the estimate stops growing with the body.
fn events_bytes(body: &[u8], is_protobuf: bool) -> usize {
    let count =
        |marks: &[u8], most| body.iter().filter(|byte| marks.contains(byte)).take(most).count();
    let events = 1 + if is_protobuf {
        // The first byte of a record's tag, in its shortest spelling or a longer one.
        count(b"\x12\x92", WRITES_MAX)
    } else {
        // An event has a brace or a line. Any other element of an array is a fault.
        count(b"{\n", WRITES_MAX) + count(b",", FAULTS_MAX)
    };
    // A value has at least two bytes.
    let values = body.len().min(TEXT_BYTES_MAX) / 2;
    let part_max = PART_BYTES_MAX + TEXT_BYTES_MAX;
    let mut part = body.len().min(part_max);
    // Each event of OTLP repeats its resource and its scope, which can be nearly all of the body.
    if is_protobuf {
        part = part_max.min(part * ESCAPE_BYTES * events);
    } else if body[..part].windows(12).any(|name| name == b"resourceLogs") {
        part = part_max.min(part * events);
    }
    part * COPIES + values * VALUE_BYTES + events * ELEMENT_BYTES
}

/// Each value but the first follows a bracket or a comma. Those in strings count too, because an offer is JSON in a string.
fn count_values(json: &[u8]) -> usize {
    1 + json.iter().filter(|byte| matches!(byte, b'[' | b'{' | b',')).count()
}

fn read_bytes(route: &Route, request: &AdmittedRequest) -> usize {
    let uri = &request.head.uri;
    // Callers wait there for an outcome, so many are in progress at once.
    if let Some(rest) = uri.path().strip_prefix("/api/v2/") {
        let id = rest.strip_prefix("transactions/").and_then(|rest| rest.split('/').next());
        let is_transaction = id.is_some_and(|id| id.len() == 64);
        return if is_transaction { 4 * TRANSACTION_BYTES_MAX } else { 2 * PAGE_BYTES_MAX };
    }
    let has_data = has_free_form(route.answer);
    if !route.parameters.iter().any(|field| field.name == "limit") {
        return if has_data { TRANSACTION_BYTES } else { 0 };
    }
    let rows = rows_max(uri.query().unwrap_or_default());
    if has_data {
        TRANSACTION_BYTES + PAGE_COPIES * PAGE_BYTES_MAX.min(rows * TRANSACTION_BYTES_MAX)
    } else {
        rows * ROW_BYTES
    }
}

/// The parameter `limit`. A query with escapes can spell it in other ways, and counts as the largest.
fn rows_max(query: &str) -> usize {
    let limit = query.split('&').find_map(|parameter| parameter.strip_prefix("limit="));
    match limit {
        None if !query.contains('%') => 100,
        limit => limit.and_then(|text| text.parse().ok()).unwrap_or(usize::MAX).min(1000),
    }
}

fn has_free_form(kind: Kind) -> bool {
    match kind {
        Kind::FreeForm => true,
        Kind::List(element) => has_free_form(*element),
        Kind::Object(schema) => schema.fields.iter().any(|field| has_free_form(field.kind)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_body_of_otlp_reserves_memory_for_its_resource_in_each_event() {
        let protobuf = [vec![1; 10_000], b"\x12\x00".repeat(9)].concat();
        assert!(events_bytes(&protobuf, true) >= 9 * 10_000 * ESCAPE_BYTES * COPIES);
        let lines = "x".repeat(10_000) + &"{}".repeat(60);
        let json = format!(r#"{{"resourceLogs":{lines}"#);
        assert!(events_bytes(json.as_bytes(), false) >= 60 * 10_000 * COPIES);
        assert!(events_bytes(lines.as_bytes(), false) < 2 * MIB);
    }
}
