//! The section `[traces]`: which transactions are traced, and where traces are sent.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use axum::http::{HeaderName, HeaderValue, Uri};
use cairn_sink::api_keys::{environment_allows_plaintext, is_clear};
use serde::Deserialize;

use super::Overrides;
use cairn_telemetry::traces::TraceSettings;

/// Default share of requests that are traced.
const SAMPLE: f64 = 0.01;

/// Maximum number of headers for the collector.
const HEADERS_MAX: usize = 16;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TracesSection {
    /// Collector for OTLP over HTTP, such as `"http://collector:4318"`; `/v1/traces` is appended. Without it,
    /// nothing is traced.
    endpoint: Option<String>,
    /// Share of the requests without a `traceparent` header that are traced: 0 to 1. [default: `0.01`]
    sample: Option<f64>,
    /// Whether the node follows the sampling decision in `traceparent`. Set `false` where untrusted clients
    /// send transactions and spans cost money. [default: `true`]
    callers: Option<bool>,
    /// Headers for the collector, such as `{ authorization = "Bearer …" }`. They are never logged.
    #[serde(default)]
    headers: BTreeMap<String, String>,
    /// Whether the headers may go to another machine over `http://`, in clear. `CAIRN_PLAINTEXT=true` allows it
    /// too. [default: `false`]
    plaintext: Option<bool>,
    /// The certificate authorities (PEM) to trust for connections to the collector. [default: the public authorities]
    ca_file: Option<PathBuf>,
}

impl TracesSection {
    /// Returns `None` without an endpoint.
    pub(super) fn checked(
        self,
        base: &Path,
        overrides: &Overrides,
    ) -> Result<Option<TraceSettings>, String> {
        let Self { endpoint, sample, callers, headers, plaintext, ca_file } = self;
        let sample = match &overrides.traces_sample {
            Some(text) => Some(text.parse().map_err(|_| no_share(text))?),
            None => sample,
        };
        let sample = sample.unwrap_or(SAMPLE);
        if !(0.0..=1.0).contains(&sample) {
            return Err(no_share(&sample.to_string()));
        }
        let headers = match &overrides.traces_headers {
            Some(text) if text.is_empty() => Vec::new(),
            Some(text) => text.split(',').map(pair).collect::<Result<_, _>>()?,
            None => headers.into_iter().collect(),
        };
        let headers = headers_of(headers)?;
        let Some(endpoint) = overrides.traces_endpoint.clone().or(endpoint) else {
            return Ok(None);
        };
        // An empty environment variable turns off the endpoint in the file.
        if endpoint.is_empty() {
            return Ok(None);
        }
        check_endpoint(&endpoint)?;
        let plaintext = plaintext.unwrap_or(false) || environment_allows_plaintext();
        if !headers.is_empty() && is_clear(&endpoint) && !plaintext {
            return Err("traces.headers would cross the network in clear: use https:// in traces.endpoint, or set traces.plaintext = true".to_owned());
        }
        let ca_file = ca_file.map(|file| base.join(file));
        let callers = callers.unwrap_or(true);
        Ok(Some(TraceSettings { endpoint, sample, callers, headers, ca_file }))
    }
}

fn no_share(text: &str) -> String {
    format!("traces.sample: {text} must be from 0 to 1; 0.01 is one in a hundred")
}

/// Rejects endpoints with credentials: the endpoint is logged. Secrets belong in headers.
fn check_endpoint(endpoint: &str) -> Result<(), String> {
    let fine = endpoint.parse::<Uri>().is_ok_and(|uri| {
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.host().is_some_and(|host| !host.is_empty())
            && !authority.contains('@')
            && uri.query().is_none()
    });
    if fine {
        return Ok(());
    }
    Err("traces.endpoint: must be the URL of a collector, such as \"http://collector:4318\", \
         without a user, a password or a query"
        .to_owned())
}

/// Parses `Name=value`, the form in the environment variable.
fn pair(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').map(|(name, value)| (name.trim(), value.trim()));
    let (name, value) = pair.ok_or_else(no_headers)?;
    Ok((name.to_owned(), value.to_owned()))
}

fn no_headers() -> String {
    format!(
        "traces.headers: must be at most {HEADERS_MAX} names with values, in the environment as Name=value,Name=value"
    )
}

/// Parses the headers. Their values are secrets and must not occur in errors.
fn headers_of(pairs: Vec<(String, String)>) -> Result<Vec<(HeaderName, HeaderValue)>, String> {
    if pairs.len() > HEADERS_MAX {
        return Err(no_headers());
    }
    let read = |(name, value): (String, String)| {
        let name = HeaderName::try_from(name).map_err(|_| no_headers())?;
        let mut value = HeaderValue::try_from(value).map_err(|_| no_headers())?;
        value.set_sensitive(true);
        Ok((name, value))
    };
    pairs.into_iter().map(read).collect()
}
