//! Measures two programs in turn within one run. A disturbance of the machine affects both, so the
//! ratio of adjacent measurements is more reliable than either figure.

use std::path::Path;

use serde::Serialize;

use crate::{
    flags::Flags,
    latency::median,
    progress::say,
    suite::{Row, Run, Suite},
    window::Window,
};

/// One quantity, measured for both programs.
#[derive(Debug, Serialize)]
pub(crate) struct Compared {
    /// What was measured.
    pub(crate) name: String,
    /// The unit.
    pub(crate) unit: &'static str,
    /// Whether a higher value is better.
    pub(crate) more_is_better: bool,
    /// Values of the program, one for each round.
    pub(crate) program: Vec<f64>,
    /// Values of the program it is compared with.
    pub(crate) against: Vec<f64>,
    /// The program's values divided by the other's.
    pub(crate) ratio: Ratio,
}

/// Statistics of the ratios of all rounds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Ratio {
    /// The median.
    pub(crate) median: f64,
    /// The smallest ratio.
    pub(crate) least: f64,
    /// The largest ratio.
    pub(crate) most: f64,
    /// The geometric mean.
    pub(crate) mean: f64,
    /// Half of the 95 % confidence interval around the mean, as a logarithm; `None` for a single
    /// round.
    pub(crate) error: Option<f64>,
}

/// Measures both programs in turn.
pub(crate) async fn measure(
    suite: &mut Suite,
    flags: &Flags,
    against: &Path,
) -> anyhow::Result<(Vec<Run>, Vec<Compared>)> {
    let rows: Vec<Row> = suite.plan.rows();
    let rounds = flags.rounds;
    let kinds = suite.plan.kinds.clone();
    let mut other_kinds = kinds.clone();
    if flags.against_defaults {
        (other_kinds.order, other_kinds.search_on_one) = ("raft".to_owned(), false);
    }
    let mut runs = Vec::new();
    for round in 1..=rounds {
        if !suite.has_time(&format!("round {round}")) {
            break;
        }
        // In sixty rounds, the first program of a round was about 3 % faster; so the order
        // alternates. The other program begins, because the first run sets the load of all open loops.
        let mut pair = [(flags.cairn.as_path(), &kinds), (against, &other_kinds)];
        let turned = round % 2 == 1;
        if turned {
            pair.reverse();
        }
        let begun = runs.len();
        for (one, kinds) in pair {
            suite.plan.kinds.clone_from(kinds);
            say(&format!("round {round} of {rounds}: {}", one.display()));
            runs.push(suite.run(one, &rows).await?);
        }
        if turned {
            runs.swap(begun, begun + 1);
        }
    }
    suite.plan.kinds = kinds;
    let windows: Vec<&[Window]> = runs.iter().map(|run| run.windows.as_slice()).collect();
    let compared = compare(&windows);
    Ok((runs, compared))
}

/// A quantity of a window that is compared.
struct Figure {
    name: &'static str,
    unit: &'static str,
    more_is_better: bool,
    of: fn(&Window) -> f64,
}

/// Quantities of closed loops, then those of open loops.
const CLOSED: &[Figure] = &[
    Figure { name: "rate", unit: "/s", more_is_better: true, of: |window| window.rate },
    Figure {
        name: "processor time",
        unit: "µs",
        more_is_better: false,
        of: |window| window.validators_us + window.behind_us,
    },
    Figure {
        name: "busiest thread",
        unit: "µs",
        more_is_better: false,
        of: |window| window.threads_us.values().copied().fold(f64::NAN, f64::max),
    },
    Figure {
        name: "thread chain",
        unit: "µs",
        more_is_better: false,
        of: |window| window.threads_us.get("chain").copied().unwrap_or(f64::NAN),
    },
];
const OPEN: &[Figure] = &[
    Figure { name: "p50", unit: "ms", more_is_better: false, of: |window| window.latency.p50_ms },
    Figure { name: "p99", unit: "ms", more_is_better: false, of: |window| window.latency.p99_ms },
];

/// Compares runs that alternate between the two programs. Rows that not all runs have are left out.
fn compare(runs: &[&[Window]]) -> Vec<Compared> {
    let whole = runs.len() / 2 * 2;
    let rows = runs[..whole].iter().map(|windows| windows.len()).min().unwrap_or(0);
    (0..rows)
        .flat_map(|row| {
            let window = &runs[0][row];
            let figures = if window.offered.is_none() { CLOSED } else { OPEN };
            figures.iter().map(move |figure| (row, window, figure))
        })
        .map(|(row, window, figure)| {
            let of = |first: usize| -> Vec<f64> {
                let turns = runs[..whole].iter().skip(first).step_by(2);
                turns.map(|windows| (figure.of)(&windows[row])).collect()
            };
            let program = of(0);
            let against = of(1);
            let Figure { unit, more_is_better, .. } = *figure;
            let name = format!("{}: {}", window.name(), figure.name);
            let ratio = ratio(&program, &against);
            Compared { name, unit, more_is_better, program, against, ratio }
        })
        .collect()
}

fn ratio(program: &[f64], against: &[f64]) -> Ratio {
    let ratios: Vec<f64> = program.iter().zip(against).map(|(a, b)| a / b).collect();
    let median = median(&ratios).unwrap_or(f64::NAN);
    let least = ratios.iter().copied().fold(f64::INFINITY, f64::min);
    let most = ratios.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    let logarithms: Vec<f64> = ratios.iter().map(|ratio| ratio.ln()).collect();
    let count = ratios.len() as f64;
    let mean = logarithms.iter().sum::<f64>() / count;
    let squares: f64 = logarithms.iter().map(|one| (one - mean).powi(2)).sum();
    // 1.96 standard errors are a 95 % confidence interval for ten rounds or more; for fewer it is
    // too narrow.
    let error = (ratios.len() > 1).then(|| 1.96 * (squares / (count - 1.0) / count).sqrt());
    Ratio { median, least, most, mean: mean.exp(), error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_measurements_are_compared() {
        #[rustfmt::skip]
        let table = [
            (vec![2.0, 4.0, 8.0], vec![1.0, 2.0, 4.0], (2.0, 2.0, 2.0), "a machine that became faster, for both"),
            (vec![1.0, 3.0, 2.0], vec![1.0, 1.0, 1.0], (2.0, 1.0, 3.0), "median, least and most"),
            (vec![1.0, 3.0],      vec![1.0],           (1.0, 1.0, 1.0), "a value without a counterpart is left out"),
        ];
        for (program, against, expected, why) in table {
            let Ratio { median, least, most, .. } = ratio(&program, &against);
            assert_eq!((median, least, most), expected, "{why}");
        }
    }

    #[test]
    fn the_mean_has_a_confidence_interval() {
        let Ratio { mean, error, .. } = ratio(&[2.0, 0.5, 2.0, 0.5], &[1.0; 4]);
        assert!((mean - 1.0).abs() < 1e-9, "2 and 0.5 cancel out: {mean}");
        // The logarithms differ from their mean by 0.693: times 1.96, divided by the root of 4 - 1.
        let error = error.unwrap();
        assert!((error - 0.784).abs() < 1e-3, "{error}");
        assert_eq!(ratio(&[3.0], &[1.0]).error, None, "one round has no variance");
    }
}
