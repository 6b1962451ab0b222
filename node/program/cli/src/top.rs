//! `cairn top`: monitors a federation on one screen.

use std::{
    io::{self, IsTerminal},
    path::PathBuf,
    time::Duration,
};

use cairn_base::exit::{ExitCode, Failure};
use cairn_ledger::limits::VALIDATORS_MAX;
pub(super) use cairn_monitor::Admin;
use cairn_monitor::{Monitor, Report};
use clap::Args;

use crate::{
    console::{
        interrupt::Interrupt,
        print::{self, Printed},
    },
    context::{Context, client},
    dev::admin_ports,
};

/// Shortest and longest interval between polls, in seconds.
const INTERVAL_MIN: f64 = 0.1;
const INTERVAL_MAX: f64 = 3600.0;

/// Monitor a federation on one screen: votes, throughput and problems.
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// A validator's admin port; repeated, or separated by commas [default: those of a cairn dev of
    /// four: 127.0.0.1:9986, 9996, 10006, 10016]
    #[arg(long, env = "CAIRN_ADMIN", value_name = "HOST:PORT", value_delimiter = ',')]
    admin: Vec<Admin>,
    /// The certificate authority to trust instead of the public ones, in PEM, for admin ports with
    /// TLS: https://HOST:PORT
    #[arg(long, env = "CAIRN_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Interval between polls, in seconds
    #[arg(long, default_value = "1", value_name = "SECONDS", value_parser = interval)]
    interval: Interval,
    /// Poll twice, one interval apart, print the result and exit
    #[arg(long)]
    once: bool,
}

/// The interval between polls.
#[derive(Clone, Debug)]
struct Interval {
    /// The text of the flag.
    text: String,
    every: Duration,
}

fn interval(text: &str) -> Result<Interval, String> {
    let expected = format!("expected {INTERVAL_MIN} to {INTERVAL_MAX} seconds");
    let seconds: f64 = text.parse().map_err(|_| format!("not a number; {expected}"))?;
    if !(INTERVAL_MIN..=INTERVAL_MAX).contains(&seconds) {
        return Err(expected);
    }
    Ok(Interval { text: text.to_owned(), every: Duration::from_secs_f64(seconds) })
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let admins = admins(&arguments.admin)?;
    let usage = |why: &str| Err(Failure::new(ExitCode::Usage, why));
    if !arguments.once {
        if context.output == crate::console::Output::Json {
            return usage("the interactive screen has no JSON output; use --once");
        }
        if !(io::stdout().is_terminal() && io::stdin().is_terminal()) {
            return usage("stdin and stdout are not a terminal; use --once");
        }
    }
    let tls = client::tls(context.profile.ca(arguments.ca.as_deref()).as_deref())?;
    let mut monitor = Monitor::start(admins, tls, arguments.interval.every)?;
    if arguments.once {
        return once(monitor.report()?, context);
    }
    let interrupt = Interrupt::listen()?;
    monitor.show(&arguments.interval.text, &|| interrupt.check())?;
    Ok(Printed::nothing())
}

/// The named admin ports without duplicates, or those of a `cairn dev`.
pub(super) fn admins(named: &[Admin]) -> Result<Vec<Admin>, Failure> {
    let mut admins: Vec<Admin> = Vec::with_capacity(named.len());
    for admin in named {
        if !admins.contains(admin) {
            admins.push(admin.clone());
        }
    }
    if admins.len() > VALIDATORS_MAX {
        let count = admins.len();
        let why =
            format!("--admin: {count} are too many; a federation has {VALIDATORS_MAX} at most");
        return Err(Failure::new(ExitCode::Usage, why));
    }
    if admins.is_empty() {
        let local = |port| format!("127.0.0.1:{port}").parse();
        admins = admin_ports()
            .into_iter()
            .map(local)
            .collect::<Result<_, _>>()
            .map_err(Failure::general)?;
    }
    Ok(admins)
}

/// Prints a report; an error if no quorum responds, or a node needs a person.
fn once(report: Report, context: &Context) -> Result<Printed, Failure> {
    let printed = Printed { table: report.table, json: Some(report.json.into()) };
    print::out(&printed.text(context.output))?;
    if let names @ [_, ..] = &report.not_polled[..] {
        note!("not polled: {}; --admin and CAIRN_ADMIN take several ports", names.join(", "));
    }
    match report.no_quorum {
        Some(why) => Err(Failure::general(why)),
        None if report.needs_attention.is_empty() => Ok(Printed::nothing()),
        None => {
            Err(Failure::new(ExitCode::NeedsAttention, report.needs_attention.join("\ncairn: ")))
        }
    }
}
