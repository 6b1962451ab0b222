//! `cairn node`: runs one validator in the foreground.

mod parent;

use std::path::PathBuf;

use cairn_base::exit::Failure;
use cairn_server::config::{LogFormat, Overrides};
use clap::Args;

use crate::{console::print::Printed, validator_config};

/// Run one validator until SIGTERM or Ctrl-C.
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Configuration file
    #[arg(long, env = "CAIRN_CONFIG", value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    overrides: Overrides,
    /// Exit when the process with this id, which started this one, exits
    #[arg(long, hide = true, value_name = "PID")]
    end_with_parent: Option<i32>,
}

pub(super) fn run(arguments: &Arguments) -> Result<Printed, Failure> {
    if let Some(parent) = arguments.end_with_parent {
        parent::end_with(parent)?;
    }
    let config = validator_config::load(&arguments.config, &arguments.overrides)?;
    // The filter was checked with the configuration. Logs go to stderr, results to stdout.
    let filter = tracing_subscriber::EnvFilter::new(filter(&config.log));
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    let _ = match config.log_format {
        LogFormat::Text => {
            lines.with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr())).try_init()
        }
        LogFormat::Json => lines.json().flatten_event(true).try_init(),
    };
    cairn_server::run(config)?;
    Ok(Printed::nothing())
}

/// Default log levels of libraries. They log every vote; the node itself logs what operators need.
const LIBRARY_LEVELS: &str =
    "arc_malachitebft_core_consensus=warn,openraft=off,fjall=warn,lsm_tree=warn,object_store=warn";

fn filter(log: &str) -> String {
    // The last directive for a library wins, so the configuration can raise its level again.
    format!("{LIBRARY_LEVELS},{},{log}", cairn_sink::LIBRARY_LEVELS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_logs_only_when_the_filter_names_it() {
        #[rustfmt::skip]
        let table = [
            ("info",                      "openraft=off", "quiet"),
            ("info,cairn::requests=debug", "openraft=off", "quiet, though something else is named"),
            ("debug,openraft=info",       "openraft=info", "named"),
        ];
        for (log, raft, why) in table {
            let said = tracing_subscriber::EnvFilter::new(filter(log)).to_string();
            let words: Vec<_> =
                said.split(',').filter(|word| word.starts_with("openraft")).collect();
            assert_eq!(words, [raft], "{why}: {said}");
        }
    }
}
