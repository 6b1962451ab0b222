//! Dates in flags, and the blocks that belong to them.

use cairn_api_types::time::{self, Zone};
use cairn_base::{exit::Failure, text::bare};
use cairn_client::Query;
use cairn_ledger::block::Tip;

use super::client::{Client, failure};

/// A day or an instant in a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Moment(time::Moment);

/// Parses a day or an instant. Without a zone it is in UTC.
pub(crate) fn moment(text: &str) -> Result<Moment, String> {
    moment_in(text, None)
}

/// The same with the zone that another flag names.
pub(crate) fn moment_in(text: &str, zone: Option<Zone>) -> Result<Moment, String> {
    let mut text = bare(text).to_owned();
    // Released flags take a day without hyphens, which could be a height elsewhere.
    if text.len() == 8 && text.bytes().all(|byte| byte.is_ascii_digit()) {
        text = format!("{}-{}-{}", &text[..4], &text[4..6], &text[6..]);
    }
    let mut read =
        time::Moment::parse(&text, zone.unwrap_or(Zone::UTC)).map_err(|why| why.to_string())?;
    read.zone = read.zone.or(zone);
    Ok(Moment(read))
}

/// A time in milliseconds since 1970, as in RFC 3339.
pub(crate) fn utc(ms: u64) -> String {
    Zone::UTC.at(ms).to_string()
}

/// The height and the time of the last block.
pub(crate) fn block_time(tip: &Tip) -> String {
    match tip.height.0 {
        0 => "0, the genesis".to_owned(),
        height => format!("{height} of {}", utc(tip.time_ms)),
    }
}

impl Moment {
    /// The zone that the user has named.
    pub(crate) fn zone(self) -> Option<Zone> {
        self.0.zone
    }

    /// Says on stderr which moment a flag means, if it has no zone. Only `--since` means the beginning of a day.
    pub(crate) fn note_zone(self, flag: &str) {
        if self.zone().is_none() {
            let ms = if flag == "--since" { self.0.first_ms } else { self.0.last_ms };
            note!("{flag} has no zone, and is read as UTC: {}", utc(ms));
        }
    }

    /// The last block before it.
    pub(crate) fn height_before(self, client: &Client) -> Result<u64, Failure> {
        last_before(client, self.0.first_ms)
    }

    /// The last block that is not after it; for a day, the last one of the day.
    pub(crate) fn height_until(self, client: &Client) -> Result<u64, Failure> {
        last_before(client, self.end_ms())
    }

    /// The moment itself, or the first millisecond after the day.
    pub(crate) fn deadline_ms(self) -> u64 {
        self.0.deadline_ms()
    }

    /// Its first millisecond.
    pub(crate) fn start_ms(self) -> u64 {
        self.0.first_ms
    }

    /// The first millisecond after it, or after the day.
    pub(crate) fn end_ms(self) -> u64 {
        self.0.last_ms + 1
    }
}

/// The last block with an earlier time. Times grow from block to block.
fn last_before(client: &Client, ms: u64) -> Result<u64, Failure> {
    // Headers cannot be certified. The last block with a committed transaction has the same state.
    if client.library().is_certified() {
        let query = Query::new().until_ms(ms.saturating_sub(1)).sort("-height").page_size(1);
        let last = client.library().transactions(query).items().next().transpose();
        return Ok(last.map_err(failure)?.map_or(0, |step| step.decided.height.0));
    }
    let status = client.get("/api/v2/status")?.json()?;
    let mut low = 0;
    let mut high = status["height"].as_u64().unwrap_or(0) + 1;
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        let header = client.get(&format!("/api/v2/headers/{middle}"))?.json()?;
        let time = header["time_ms"].as_u64().or_else(|| header["header"]["time_ms"].as_u64());
        let time = time.ok_or_else(|| Failure::general("a header without a time"))?;
        if time < ms { low = middle } else { high = middle }
    }
    Ok(low)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_is_read_as_it_is_pasted() {
        for text in [" 1970-01-02 ", "'1970-01-02'", "19700102"] {
            assert_eq!(moment(text).map(Moment::start_ms), Ok(86_400_000), "{text}");
        }
    }
}
