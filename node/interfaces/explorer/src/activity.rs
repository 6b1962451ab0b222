//! The chart of the first page: committed transactions over time, in the newest blocks.

use cairn_api::pages::ApiError;
use cairn_api_types::time::Zone;
use cairn_query::activity::BlockActivity;
use maud::{Markup, html};

use crate::{
    layout::{self, count},
    reader::Reader,
};

const BARS_MAX: u64 = 60;

/// The height of the tallest bar, in the units of the picture.
const HEIGHT: u64 = 100;

/// The periods of a bar in seconds, with their names.
const STEPS: [(u64, &str); 12] = [
    (1, "second"),
    (5, "5 seconds"),
    (15, "15 seconds"),
    (60, "minute"),
    (300, "5 minutes"),
    (900, "15 minutes"),
    (3600, "hour"),
    (6 * 3600, "6 hours"),
    (86_400, "day"),
    (7 * 86_400, "7 days"),
    (30 * 86_400, "30 days"),
    (365 * 86_400, "365 days"),
];

/// The transactions of adjacent periods. The last one has the newest block.
#[derive(Debug, PartialEq)]
struct Bars {
    start_ms: u64,
    step_ms: u64,
    step_name: &'static str,
    counts: Vec<u64>,
}

/// Empty before the first block.
pub(super) fn chart(reader: &Reader) -> Result<Markup, ApiError> {
    let blocks = match reader.query().activity(reader.height).map_err(ApiError::from) {
        // The chart is not worth the whole page.
        Err(ApiError::BlockDamaged(_) | ApiError::Pruned(_)) => Vec::new(),
        read => read?,
    };
    let (Some(bars), Some(last)) = (Bars::of(&blocks), blocks.last()) else { return Ok(html! {}) };
    let Bars { start_ms, step_ms, step_name, counts } = bars;
    let peak = counts.iter().copied().max().unwrap_or_default();
    let total = count(counts.iter().sum::<u64>(), "transaction", "transactions");
    let summary =
        format!("{total}, at most {} per {step_name}", layout::grouped(&peak.to_string()));
    Ok(html! {
        figure.activity {
            figcaption { b { "Activity" } " " span.muted { (summary) } }
            svg viewBox={ "0 0 " (counts.len() * 10) " " (HEIGHT) } preserveAspectRatio="none" role="img" aria-label=(summary) {
                @for (at, committed) in (0_u64..).zip(counts).filter(|(_, it)| *it > 0) {
                    @let height = (committed * HEIGHT / peak).max(2);
                    rect x=(at * 10 + 1) y=(HEIGHT - height) width="8" height=(height) {
                        title { (count(committed, "transaction", "transactions")) " from " (Zone::UTC.at(start_ms + at * step_ms).in_words()) }
                    }
                }
            }
            p.axis { (layout::time(start_ms)) " " (layout::time(last.time_ms)) }
        }
    })
}

impl Bars {
    fn of(blocks: &[BlockActivity]) -> Option<Self> {
        let first = blocks.first()?;
        let last = blocks.last()?;
        let fits = |(seconds, _): &(u64, &str)| {
            last.time_ms / (seconds * 1000) - first.time_ms / (seconds * 1000) < BARS_MAX
        };
        let (seconds, step_name) = STEPS.into_iter().find(fits).unwrap_or(STEPS[STEPS.len() - 1]);
        let step_ms = seconds * 1000;
        let end = last.time_ms / step_ms;
        let mut start = end.saturating_sub(BARS_MAX - 1);
        if first.height.0 > 1 {
            // The period of the first block can have earlier blocks, so its bar would be too short.
            start = start.max(first.time_ms / step_ms + 1);
        }
        let mut counts = vec![0; usize::try_from(end.checked_sub(start)? + 1).ok()?];
        for block in blocks {
            if let Some(at) = (block.time_ms / step_ms).checked_sub(start) {
                counts[at as usize] += u64::from(block.committed);
            }
        }
        Some(Self { start_ms: start * step_ms, step_ms, step_name, counts })
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::Height;

    use super::*;

    #[test]
    fn a_bar_has_all_transactions_of_its_period() {
        let bars = |first: u64, seconds: &[u64]| {
            let block = |(height, second): (u64, &u64)| BlockActivity {
                height: Height(height),
                time_ms: second * 1000 + 1,
                committed: 2,
            };
            let blocks = Vec::from_iter((first..).zip(seconds).map(block));
            Bars::of(&blocks).map(|it| (it.start_ms, it.step_name, it.counts))
        };
        assert_eq!(bars(1, &[]), None);
        assert_eq!(bars(1, &[1, 1, 3]), Some((0, "second", vec![0, 4, 0, 2])));
        assert_eq!(bars(7, &[1, 1, 3]), Some((2000, "second", vec![0, 2])));
        let (_, step, counts) = bars(1, &[0, 100, 86_400]).unwrap();
        assert_eq!((step, counts.len(), counts[0], counts[24]), ("hour", 25, 4, 2));
    }
}
