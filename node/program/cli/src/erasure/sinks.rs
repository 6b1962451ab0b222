//! Compares the position of sinks with the block of an erasure.

use std::str::FromStr;

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{
    Height,
    api::{SinkState, SinkStatus},
};
use serde::Deserialize;

use super::{
    copies::{CopyRow, Evidence, Finding, Need},
    ledger::Ledger,
};
use crate::{admin_port::AdminPort, context::Context, top::Admin};

/// What the height of a sink outside nodes leaves open after a recovery.
const SAME_BRANCH: &str =
    "; the ledger has had a recovery, so this holds only if the sink follows the present branch";

/// The value of `--sink`. The status of a sink names no chain, so the user names its shard.
#[derive(Clone, Debug)]
pub(super) struct SinkAddress {
    shard: Option<String>,
    port: Admin,
}

/// The answer of `cairn sink --listen` at `/status`.
#[derive(Deserialize)]
struct Served {
    #[serde(default)]
    sinks: Vec<SinkStatus>,
}

impl FromStr for SinkAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (shard, address) = text.split_once('=').map_or((None, text), |it| (Some(it.0), it.1));
        Ok(Self { shard: shard.map(str::to_owned), port: address.parse()? })
    }
}

impl SinkAddress {
    /// The rows of the sinks that run at this address.
    pub(super) fn rows(
        &self,
        ledgers: &[Ledger],
        context: &Context,
    ) -> Result<Vec<CopyRow>, Failure> {
        let ledger = self.ledger(ledgers)?;
        let place = self.port.to_string();
        let served = AdminPort::new(&self.port, None, context)?.get("/status").and_then(|it| {
            let invalid = |error| Failure::general(format!("this is no status of a sink: {error}"));
            serde_json::from_slice::<Served>(&it.0).map_err(invalid)
        });
        let mut found = match served {
            Ok(served) => {
                let status = ledger.client.library().status();
                let is_recovered = status.is_ok_and(|it| !it.recoveries.is_empty());
                rows_with(
                    &served.sinks,
                    &place,
                    ledger,
                    if is_recovered { SAME_BRANCH } else { "" },
                )
            }
            Err(error) => {
                vec![CopyRow::checked("sink", &place, Err(error.message), Evidence::Word)]
            }
        };
        if found.is_empty() {
            found.push(CopyRow::unchecked("sink", &place, "no sink runs there", Need::Always));
        }
        Ok(found.into_iter().map(|it| it.on(ledger.shard())).collect())
    }

    fn ledger<'a>(&self, ledgers: &'a [Ledger]) -> Result<&'a Ledger, Failure> {
        let found = match (&self.shard, ledgers) {
            (None, [only]) => Some(only),
            (None, _) => None,
            (Some(name), _) => ledgers
                .iter()
                .find(|it| it.shard().is_some_and(|own| own.eq_ignore_ascii_case(name))),
        };
        found.ok_or_else(|| {
            let why =
                format!("--sink must name a shard that is checked, as in SHARD={}", self.port);
            Failure::new(ExitCode::Usage, why)
        })
    }
}

/// A row for each sink of one process. The resolver has no position.
pub(super) fn rows(sinks: &[SinkStatus], place: &str, ledger: &Ledger) -> Vec<CopyRow> {
    rows_with(sinks, place, ledger, "")
}

/// The same, with a `condition` at the end of each row that is done.
fn rows_with(sinks: &[SinkStatus], place: &str, ledger: &Ledger, condition: &str) -> Vec<CopyRow> {
    let row = |sink: &SinkStatus| {
        let finding = ledger.judge(|erasure| {
            has_passed(sink, erasure.height, |own| ledger.tip_for(own)).map(|done| done + condition)
        });
        CopyRow::checked("sink", &format!("{} in {place}", sink.name), finding, Evidence::Word)
    };
    sinks.iter().filter(|it| it.name != "resolve").map(row).collect()
}

/// The status of a sink names no block id. Only its state and its height can show that it is on an abandoned branch.
fn has_passed(
    sink: &SinkStatus,
    Height(needed): Height,
    tip_for: impl FnOnce(Height) -> Result<Height, String>,
) -> Finding {
    let error = sink.error.as_ref().map(|it| format!(": {it}")).unwrap_or_default();
    let own = match sink.height {
        _ if sink.state == SinkState::Stopped => return Err(format!("it has stopped{error}")),
        None => return Err(format!("it has not reached its target yet{error}")),
        Some(own) => own,
    };
    if own < needed {
        return Err(format!("it is at block {own}, and erases at block {needed}{error}"));
    }
    if sink.state != SinkState::Running {
        let state = sink.state;
        return Err(format!(
            "it is {state} at block {own}, which may be of a branch that a restore has abandoned{error}"
        ));
    }
    let Height(tip) = tip_for(Height(own))?;
    if own > tip {
        return Err(format!(
            "it is at block {own}, and the ledger only at block {tip}: it follows another chain, or a branch that a restore has abandoned"
        ));
    }
    if sink.name == "postgres" {
        return Ok(format!("at block {own}"));
    }
    Ok(format!(
        "at block {own}; any data that it has sent stays with the receivers, and its filter decides whether they learn of the erasure"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sink_is_done_only_if_it_runs_between_the_erasure_and_the_tip() {
        #[rustfmt::skip]
        let table = [
            (SinkState::Running,  Some(7), true),
            (SinkState::Running,  Some(8), true),
            (SinkState::Running,  Some(9), false),
            (SinkState::Failing,  Some(8), false),
            (SinkState::Running,  Some(6), false),
            (SinkState::Stopped,  Some(8), false),
            (SinkState::Starting, None,    false),
        ];
        for (state, height, is_done) in table {
            let sink = SinkStatus { state, height, ..SinkStatus::default() };
            assert_eq!(
                has_passed(&sink, Height(7), |_| Ok(Height(8))).is_ok(),
                is_done,
                "{sink:?}"
            );
        }
    }
}
