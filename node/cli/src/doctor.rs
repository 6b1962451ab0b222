//! `cairn doctor`: checks and repairs the files of a stopped validator.

use std::{collections::BTreeMap, fmt::Debug, path::PathBuf, sync::Arc};

use clap::Args;
use parking_lot::Mutex;
use serde_json::json;
use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    Layer,
    layer::{Context, SubscriberExt},
    util::SubscriberInitExt,
};

use super::{
    Output,
    print::{self, Printed},
    validator_config,
};
use cairn_base::exit::Failure;
use cairn_server::{Examined, config::Overrides, examine};

/// Check everything that a validator keeps, which must not be running, and repair it
#[derive(Debug, Args)]
#[command(after_help = "\
It reads all files and compares them with their checksums. Indexes and snapshots are made again from the
blocks. Damaged blocks and logs are marked or set aside, and the next start fetches them from the other
validators. A running validator does all of this by itself: /status says what it found.

The exit code is 0 if the validator can start; otherwise it is that of the start.

Example:
  cairn doctor --config /etc/cairn/cairn.toml")]
pub(super) struct Arguments {
    /// Configuration file of the validator
    #[arg(long, env = "CAIRN_CONFIG", value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    overrides: Overrides,
}

pub(super) fn run(arguments: &Arguments, output: Output) -> Result<Printed, Failure> {
    let config = validator_config::load(&arguments.config, &arguments.overrides)?;
    let findings = Findings::default();
    // Fails only if there is a subscriber already.
    let _ = tracing_subscriber::registry().with(findings.clone()).try_init();
    let examined = examine(&config);
    let findings = std::mem::take(&mut *findings.0.lock());
    let printed = printed(&findings, examined.as_ref().ok());
    let Err(failure) = examined else { return Ok(printed) };
    print::out(&printed.text(output))?;
    let is_running = failure.message.contains("in use by another process");
    let advice = "a running validator repairs itself, and says so in /status";
    Err(if is_running { failure.advise(advice) } else { failure })
}

fn printed(findings: &[Finding], examined: Option<&Examined>) -> Printed {
    let mut rows: Vec<_> = findings.iter().map(|it| ("repaired", it.to_string())).collect();
    let mut json = json!({ "can_start": examined.is_some(), "findings": findings });
    if let Some(Examined { height, damaged, absent, not_voting_because }) = examined {
        let votes =
            not_voting_because.as_ref().map_or("yes".to_owned(), |why| format!("no: {why}"));
        rows.push(("height", height.to_string()));
        rows.push(("blocks to fetch", (damaged.len() + absent).to_string()));
        rows.push(("votes", votes));
        json["height"] = json!(height);
        json["blocks_to_fetch"] = json!(damaged);
        json["blocks_before_snapshot_to_fetch"] = json!(absent);
        json["not_voting_because"] = json!(not_voting_because);
    }
    Printed::fields(&rows, json)
}

/// A warning of the validator: what was damaged, and what was done.
#[derive(Debug, Default, serde::Serialize)]
struct Finding(BTreeMap<&'static str, String>);

impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0.get("message").map_or("", String::as_str))?;
        let fields = self.0.iter().filter(|(name, _)| **name != "message");
        fields.into_iter().try_for_each(|(name, value)| write!(f, " {name}={value}"))
    }
}

impl Visit for Finding {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name(), value.to_owned());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.0.insert(field.name(), format!("{value:?}"));
    }
}

/// Collects the warnings of the validator's own code.
#[derive(Clone, Default)]
struct Findings(Arc<Mutex<Vec<Finding>>>);

impl<S: Subscriber> Layer<S> for Findings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let about = event.metadata();
        if *about.level() <= Level::WARN && about.target().starts_with("cairn") {
            let mut finding = Finding::default();
            event.record(&mut finding);
            self.0.lock().push(finding);
        }
    }
}
