//! A collector of traces for tests: receives OTLP over HTTP, decodes it with OpenTelemetry's own
//! types, and responds as the test demands.

use std::{
    collections::VecDeque,
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, atomic::AtomicBool, atomic::Ordering},
    time::Duration,
};

use opentelemetry_proto::tonic::{
    collector::trace::v1::ExportTraceServiceRequest,
    common::v1::{KeyValue, any_value::Value},
    trace::v1::Span,
};
use parking_lot::{Condvar, Mutex};
use prost::Message;

/// The timeout for expected requests.
const DEADLINE: Duration = Duration::from_secs(60);

/// A collector that listens until it is dropped.
pub struct Receiver {
    /// Its URL.
    pub endpoint: String,
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    asked: Mutex<Vec<Asked>>,
    came: Condvar,
    /// The next responses: status, more headers, and body. Default: 200.
    answers: Mutex<VecDeque<(u16, String, Vec<u8>)>>,
    ended: AtomicBool,
}

/// A received request.
#[derive(Clone)]
pub struct Asked {
    /// The first line and the headers, in lower case.
    pub head: String,
    /// The decoded body.
    pub request: ExportTraceServiceRequest,
    /// The complete request, for tests that search it for unwanted content.
    pub bytes: Vec<u8>,
}

impl Receiver {
    /// Listens on a free port.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("the collector of the test works");
        let endpoint =
            format!("http://{}", listener.local_addr().expect("the collector of the test works"));
        let inner = Arc::new(Inner::default());
        let serving = Arc::clone(&inner);
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                if serving.ended.load(Ordering::SeqCst) {
                    return;
                }
                let serving = Arc::clone(&serving);
                std::thread::spawn(move || stream.map(|stream| serving.converse(stream)));
            }
        });
        Self { endpoint, inner }
    }

    /// Sets the next responses.
    pub fn answers(&self, statuses: &[u16]) {
        let answer = |status: &u16| (*status, String::new(), Vec::new());
        self.inner.answers.lock().extend(statuses.iter().map(answer));
    }

    /// Sets the next response, with more headers and a body.
    pub fn answers_with(&self, status: u16, headers: &str, body: Vec<u8>) {
        self.inner.answers.lock().push_back((status, headers.to_owned(), body));
    }

    /// Waits until a condition on the received requests holds.
    pub fn until<T>(&self, what: &str, found: impl Fn(&[Asked]) -> Option<T>) -> T {
        let mut asked = self.inner.asked.lock();
        loop {
            if let Some(found) = found(&asked) {
                return found;
            }
            let waited = self.inner.came.wait_for(&mut asked, DEADLINE);
            assert!(!waited.timed_out(), "in vain: {what}; {} requests came", asked.len());
        }
    }

    /// Waits for the spans of this number of traces.
    pub fn traces(&self, count: usize) -> Vec<Vec<Span>> {
        self.until(&format!("{count} traces"), |asked| {
            let traces = traces(asked);
            (traces.len() >= count).then_some(traces)
        })
    }

    /// All requests so far.
    pub fn asked(&self) -> Vec<Asked> {
        self.inner.asked.lock().clone()
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.inner.ended.store(true, Ordering::SeqCst);
        // Wakes the listening thread.
        let _ = TcpStream::connect(self.endpoint.trim_start_matches("http://"));
    }
}

/// The spans of each trace, in the order of arrival.
pub fn traces(asked: &[Asked]) -> Vec<Vec<Span>> {
    let mut traces: Vec<Vec<Span>> = Vec::new();
    let all = asked.iter().flat_map(|asked| &asked.request.resource_spans);
    for span in all.flat_map(|spans| &spans.scope_spans).flat_map(|scope| &scope.spans) {
        match traces.iter_mut().find(|trace| trace[0].trace_id == span.trace_id) {
            Some(trace) => trace.push(span.clone()),
            None => traces.push(vec![span.clone()]),
        }
    }
    traces
}

/// An attribute as text; empty if it is missing.
pub fn attribute(attributes: &[KeyValue], name: &str) -> String {
    let found = attributes.iter().find(|pair| pair.key == name);
    match found.and_then(|pair| pair.value.clone()).and_then(|any| any.value) {
        Some(Value::StringValue(text)) => text,
        Some(Value::IntValue(number)) => number.to_string(),
        Some(other) => panic!("{name} is {other:?}"),
        None => String::new(),
    }
}

impl Inner {
    fn converse(&self, stream: TcpStream) -> std::io::Result<()> {
        let mut writer = stream.try_clone()?;
        let mut reader = BufReader::new(stream);
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                if reader.read_line(&mut head)? == 0 {
                    return Ok(());
                }
            }
            let head = head.to_lowercase();
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            let length = length.expect("a length").trim().parse().expect("a number");
            let mut bytes = vec![0; length];
            reader.read_exact(&mut bytes)?;
            let request = ExportTraceServiceRequest::decode(&*bytes).expect("it is sound");
            let usual = || (200, String::new(), Vec::new());
            let (status, headers, body) = self.answers.lock().pop_front().unwrap_or_else(usual);
            if status == 200 {
                self.asked.lock().push(Asked { head, request, bytes });
                self.came.notify_all();
            }
            let length = body.len();
            let answer =
                format!("HTTP/1.1 {status} -\r\ncontent-length: {length}\r\n{headers}\r\n");
            writer.write_all(&[answer.as_bytes(), &body].concat())?;
        }
    }
}
