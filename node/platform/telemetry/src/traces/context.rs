//! Parses the `traceparent` header of a request (W3C Trace Context, level 1).

use axum::http::HeaderMap;

/// Identifies a trace.
pub(super) type TraceId = [u8; 16];

/// Identifies a span of a trace.
pub(super) type SpanId = [u8; 8];

/// The `sampled` bit of the flags.
const SAMPLED: u8 = 1;

/// The sampling decision of the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ParentContext {
    /// The caller records this trace; the spans of this validator become children of `parent`.
    Sampled { trace: TraceId, parent: SpanId },
    /// The caller has a trace and does not record it, so this validator does not either.
    NotSampled,
    /// There is no valid header (§ 3.2.2.3 and 4.3).
    Absent,
}

impl ParentContext {
    pub(super) fn of(headers: &HeaderMap) -> Self {
        let mut given = headers.get_all("traceparent").iter();
        match (given.next(), given.next()) {
            (Some(one), None) => one.to_str().ok().and_then(read).unwrap_or(Self::Absent),
            _ => Self::Absent,
        }
    }
}

/// Parses `00-TRACE-PARENT-FLAGS`. Later versions may have more fields after it.
fn read(text: &str) -> Option<ParentContext> {
    let mut parts = text.split('-');
    let [version] = hexadecimal(parts.next()?)?;
    let trace: TraceId = hexadecimal(parts.next()?)?;
    let parent: SpanId = hexadecimal(parts.next()?)?;
    let [flags] = hexadecimal(parts.next()?)?;
    let more = parts.next().is_some();
    if version == 0xFF || (version == 0 && more) || trace == [0; 16] || parent == [0; 8] {
        return None;
    }
    Some(match flags & SAMPLED {
        SAMPLED => ParentContext::Sampled { trace, parent },
        _ => ParentContext::NotSampled,
    })
}

/// Parses lower-case hexadecimal digits, as the specification requires.
fn hexadecimal<const N: usize>(text: &str) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    let lower = !text.bytes().any(|byte| byte.is_ascii_uppercase());
    (lower && hex::decode_to_slice(text, &mut bytes).is_ok()).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn only_valid_traceparent_headers_are_accepted() {
        let asks = ParentContext::Sampled { trace: [0xA1; 16], parent: [0xB2; 8] };
        let trace = "a1".repeat(16);
        let parent = "b2".repeat(8);
        let of = |version: &str, flags: &str| format!("{version}-{trace}-{parent}-{flags}");
        let zeros = |digits: usize| "0".repeat(digits);
        #[rustfmt::skip]
        let table = [
            (of("00", "01"),                            asks,                "sampled"),
            (of("00", "03"),                            asks,                "sampled, and a flag of level 2"),
            (of("00", "00"),                            ParentContext::NotSampled,    "not sampled"),
            (of("00", "02"),                            ParentContext::NotSampled,    "another flag alone"),
            (of("cc", "01"),                            asks,                "a later version"),
            (of("cc", "01-what-the-future-holds"),      asks,                "which says more"),
            (of("00", "01-more"),                       ParentContext::Absent, "version 0 says no more"),
            (of("ff", "01"),                            ParentContext::Absent, "a version that there never is"),
            (of("00", "1"),                             ParentContext::Absent, "half a byte"),
            (of("00", "0x"),                            ParentContext::Absent, "no digits"),
            (of("00", "01").to_uppercase(),             ParentContext::Absent, "upper case"),
            (format!("00-{}-{parent}-01", zeros(32)),   ParentContext::Absent, "no trace"),
            (format!("00-{trace}-{}-01", zeros(16)),    ParentContext::Absent, "no parent"),
            (format!("00-{trace}-{parent}"),            ParentContext::Absent, "no flags"),
            (format!("00-{parent}-{trace}-01"),         ParentContext::Absent, "the wrong way round"),
            (String::new(),                             ParentContext::Absent, "nothing"),
        ];
        for (text, said, why) in table {
            let headers = HeaderMap::from_iter([(
                axum::http::HeaderName::from_static("traceparent"),
                HeaderValue::from_str(&text).unwrap(),
            )]);
            assert_eq!(ParentContext::of(&headers), said, "{why}: {text}");
        }
        let mut twice = HeaderMap::new();
        twice.append("traceparent", HeaderValue::from_str(&of("00", "01")).unwrap());
        twice.append("traceparent", HeaderValue::from_str(&of("00", "01")).unwrap());
        assert_eq!(ParentContext::of(&twice), ParentContext::Absent, "two words are none");
        assert_eq!(ParentContext::of(&HeaderMap::new()), ParentContext::Absent);
    }
}
