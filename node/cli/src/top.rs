//! `cairn top`: monitors a federation on one screen. `poll` polls the validators, `history` keeps
//! the results, `view` computes the figures, and `screen` draws them.

mod columns;
mod histogram;
mod history;
mod metrics;
mod numbers;
mod peers;
mod poll;
mod screen;
mod terminal;
#[cfg(test)]
mod tests;
mod text_format;
mod view;

use std::{
    io::{self, IsTerminal},
    path::PathBuf,
    thread,
    time::Duration,
};

use cairn_ledger::limits::VALIDATORS_MAX;
use clap::Args;
use ureq::tls::TlsConfig;

pub(super) use self::poll::Admin;
use self::{
    columns::{BlockRow, block_columns, validator_columns},
    history::History,
    numbers::{known, rate, seconds},
    poll::{PollSettings, Pollers, REQUEST_TIMEOUT, Timestamp},
    screen::DisplayOptions,
    view::{ValidatorRow, View},
};
use super::{
    Context, client,
    dev::admin_ports,
    print::{self, Printed},
};
use cairn_base::clock::Stopwatch;
use cairn_base::exit::{ExitCode, Failure};

/// Shortest and longest interval between polls, in seconds.
const INTERVAL_MIN: f64 = 0.1;
const INTERVAL_MAX: f64 = 3600.0;

/// Number of blocks in a table.
const BLOCKS_SHOWN: usize = 10;

/// Monitor a federation on one screen: votes, throughput and problems.
#[derive(Debug, Args)]
#[command(after_help = "\
Validators are polled at their admin ports, which need no key. A validator that does not respond within
2 s is shown as not answering. Rates, latencies and missed votes cover the last ten polls.

Keys: q, Esc or Ctrl-C end it, p pauses, j k and the arrows scroll, ? explains the columns.
NO_COLOR disables colours.

On Kubernetes, forward the admin ports with kubectl, one process for each validator:
  kubectl port-forward pod/demo-alice-0 10001:9986 &
  kubectl port-forward pod/demo-bob-0 10002:9986 &
  cairn top --admin 127.0.0.1:10001,127.0.0.1:10002

Examples:
  cairn top                                          a cairn dev of four
  cairn top --admin 127.0.0.1:9986 --admin 127.0.0.1:9996 --interval 5
  cairn top --once                                   two polls, then a table
  cairn top --once --output json | jq .federation.committed_per_second

With --once, the exit code is 0 if more than two thirds of the voting power respond, or if only some
validators are polled and all of these see a quorum. Otherwise it is 1.")]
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
        if context.output == super::Output::Json {
            return usage("the interactive screen has no JSON output; use --once");
        }
        if !(io::stdout().is_terminal() && io::stdin().is_terminal()) {
            return usage("stdin and stdout are not a terminal; use --once");
        }
    }
    let tls = client::tls(context.profile.ca(arguments.ca.as_deref()).as_deref())?;
    let mut monitor = Monitor::start(admins, tls, arguments.interval.every)?;
    if arguments.once {
        return once(&mut monitor, context);
    }
    let options = DisplayOptions {
        // As defined by no-color.org: any text disables colours.
        colours: std::env::var_os("NO_COLOR").is_none_or(|text| text.is_empty()),
        every: arguments.interval.text.clone(),
        ..DisplayOptions::default()
    };
    terminal::run(&mut monitor, options)?;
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

/// Polls validators repeatedly and keeps the results.
struct Monitor {
    admins: Vec<Admin>,
    pollers: Pollers,
    history: History,
    every: Duration,
    since: Stopwatch,
    /// When the last round of polls began.
    polled: Option<Stopwatch>,
}

impl Monitor {
    fn start(admins: Vec<Admin>, tls: TlsConfig, every: Duration) -> Result<Self, Failure> {
        let since = Stopwatch::start();
        let settings = PollSettings { tls, timeout: REQUEST_TIMEOUT, since };
        let pollers = Pollers::start(&admins, &settings)?;
        let history = History::new(admins.len());
        Ok(Self { admins, pollers, history, every, since, polled: None })
    }

    /// Whether the next round of polls is due.
    fn due(&self) -> bool {
        self.polled.is_none_or(|polled| polled.elapsed() >= self.every)
    }

    /// Polls every validator that has no poll in progress.
    fn poll(&mut self) -> Result<(), Failure> {
        if self.polled.replace(Stopwatch::start()).is_some() {
            self.history.record_rate();
        }
        self.pollers.poll()
    }

    /// Takes the available results. Returns whether there were any.
    fn receive(&mut self) -> Result<bool, Failure> {
        let mut any = false;
        while let Some((index, result)) = self.pollers.try_recv()? {
            self.history.add(index, result);
            any = true;
        }
        Ok(any)
    }

    /// Waits until all polls are complete, or for the given time.
    fn receive_all(&mut self, longest: Duration) -> Result<(), Failure> {
        let watch = Stopwatch::start();
        while self.pollers.polling() {
            let left = longest.saturating_sub(watch.elapsed());
            let Some((index, result)) = self.pollers.recv_timeout(left)? else { break };
            self.history.add(index, result);
        }
        Ok(())
    }

    fn view(&self) -> View {
        view::view(&self.history, &self.admins, Timestamp::now(&self.since))
    }
}

/// Polls twice and prints the result; an error if no quorum responds.
fn once(monitor: &mut Monitor, context: &Context) -> Result<Printed, Failure> {
    // Longer than the timeout of a poll.
    let timeout = REQUEST_TIMEOUT * 10;
    monitor.poll()?;
    monitor.receive_all(timeout)?;
    let passed = monitor.polled.map(|polled| polled.elapsed()).unwrap_or_default();
    thread::sleep(monitor.every.saturating_sub(passed));
    monitor.poll()?;
    monitor.receive_all(timeout)?;
    let view = monitor.view();
    let json = serde_json::to_value(&view).map_err(Failure::general)?;
    let printed = Printed { table: table(&view), json: Some(json.into()) };
    print::out(&printed.text(context.output))?;
    if let names @ [_, ..] = view.not_polled() {
        note!("not polled: {}; --admin and CAIRN_ADMIN take several ports", names.join(", "));
    }
    if view.has_quorum() {
        return Ok(Printed::nothing());
    }
    Err(Failure::general(no_quorum(&view)))
}

fn no_quorum(view: &View) -> String {
    let missing = [view::ValidatorState::NotAnswering, view::ValidatorState::Following];
    let silent = view.validators.iter().filter(|row| missing.contains(&row.state));
    let why = |row: &ValidatorRow| {
        format!("{}: {}", row.name(), row.because.as_deref().unwrap_or("no response"))
    };
    let silent: Vec<String> = silent.map(why).collect();
    let federation = &view.federation;
    let all = federation.validators.unwrap_or(view.validators.len() as u64);
    let rest = if silent.is_empty() { String::new() } else { format!(" ({})", silent.join("; ")) };
    format!("no quorum: {} of {all} validators respond{rest}", federation.answering)
}

/// The view as a table, without a terminal.
fn table(view: &View) -> String {
    let federation = &view.federation;
    let all = known(federation.validators, |it| it.to_string());
    let fields = [
        ("federation", known(federation.name.clone(), |it| it)),
        ("chain", known(federation.chain_id.clone(), |it| it)),
        ("answering", format!("{} of {all}", federation.answering)),
        ("state", view.quorum_words()),
        ("height", known(federation.height, |it| it.to_string())),
        match federation.without_log {
            true => ("order", "direct, without a log".to_owned()),
            false => ("log led by", known(federation.leader.clone(), |it| it)),
        },
        ("direct batches", known(federation.direct_batches_share, numbers::share)),
        ("committed", known(federation.committed_per_second, |it| format!("{}/s", rate(it)))),
        ("refused", known(federation.refused_per_second, |it| format!("{}/s", rate(it)))),
        ("blocks", known(federation.blocks_per_second, |it| format!("{}/s", rate(it)))),
        ("interval", known(federation.block_interval_seconds, seconds)),
        ("commit p50", known(federation.commit_p50_seconds, seconds)),
        ("commit p99", known(federation.commit_p99_seconds, seconds)),
        ("fsync p99", known(federation.fsync_p99_seconds, seconds)),
        ("append p99", known(federation.append_p99_seconds, seconds)),
    ];
    let fields: Vec<Vec<String>> =
        fields.into_iter().map(|(name, value)| vec![name.to_owned(), value]).collect();
    let mut validators = columns::table(&validator_columns(), &view.validators);
    for (line, row) in validators.iter_mut().skip(1).zip(&view.validators) {
        let why = row.because.as_ref().or(row.metrics_error.as_ref());
        line.extend(why.map(|why| format!("({why})")));
    }
    let blocks = view.blocks.iter().take(BLOCKS_SHOWN);
    let blocks: Vec<BlockRow<'_>> =
        blocks.map(|blocks| BlockRow { blocks, unix_ms: view.unix_ms }).collect();
    let mut text = format!("{}\n{}", print::table(&fields), print::table(&validators));
    for note in view.order_notes() {
        text.push_str(&format!("{note}\n"));
    }
    if !view.peers.is_empty() {
        let peers = columns::table(&columns::peer_columns(), &view.peers);
        text.push_str(&format!("\n{}", print::table(&peers)));
    }
    if !blocks.is_empty() {
        text.push_str(&format!("\n{}", print::table(&columns::table(&block_columns(), &blocks))));
    }
    text
}
