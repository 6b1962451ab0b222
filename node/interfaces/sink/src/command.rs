//! Runs `cairn sink`.

use std::{io::IsTerminal, sync::Arc};

use cairn_base::exit::{ExitCode, Failure};
use cairn_feed::{Context, LOG_TARGET, Ledger, Recoveries, Remotes, Reporter, SinkError};
use cairn_ledger::trust::Trust;
use cairn_telemetry::metrics::Metrics;
use clap::Args;
use serde_json::{Value, json};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch,
    task::JoinSet,
};

use crate::{
    LIBRARY_LEVELS, LedgerFlags, RunFlags, SinkCommand,
    events::webhook,
    port::Port,
    supervisor::{Sink, retry},
};

/// The ledger, after flags, environment and profile were applied.
#[derive(Debug)]
pub struct LedgerAccess {
    /// Its sources.
    pub remotes: Remotes,
    /// The content of `--genesis`.
    pub trust: Option<Trust>,
}

/// The result of a subcommand.
#[derive(Debug, Default)]
pub struct SinkReport {
    /// For people.
    pub text: String,
    /// For programs.
    pub json: Option<Value>,
    /// Why the result is negative.
    pub objection: Option<&'static str>,
}

type Stop = watch::Receiver<bool>;

impl<C: Args> SinkCommand<C> {
    /// Runs until the work is done, or until SIGTERM or Ctrl-C.
    ///
    /// # Errors
    /// Why the sink has stopped.
    pub fn run(
        self,
        access: impl Fn(&LedgerFlags<C>) -> Result<LedgerAccess, Failure>,
    ) -> Result<SinkReport, Failure> {
        start_log();
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        let runtime = runtime.map_err(Failure::general)?;
        let report = runtime.block_on(Box::pin(self.execute(access)));
        // Requests may still wait at the end of the chain.
        runtime.shutdown_background();
        report
    }

    async fn execute(
        self,
        access: impl Fn(&LedgerFlags<C>) -> Result<LedgerAccess, Failure>,
    ) -> Result<SinkReport, Failure> {
        let stop = stop_on_signal().map_err(Failure::general)?;
        let (sinks, flags) = match self {
            Self::Postgres { settings, no_resolve, flags } => {
                let resolver = (!no_resolve).then(|| Sink::Resolve(settings.clone()));
                ([Sink::Postgres(settings)].into_iter().chain(resolver).collect(), flags)
            }
            Self::Resolve { settings, flags } => (vec![Sink::Resolve(settings)], flags),
            Self::Webhook { settings, movements: None, flags } => {
                (vec![Sink::Webhook(settings)], flags)
            }
            Self::Webhook { settings, movements: Some(query), flags } => {
                let ended =
                    send_movements(*settings, &query, &flags, access(&flags.ledger)?, &stop).await;
                return unless_signalled(ended, flags.once);
            }
            Self::Nats { settings, flags } => (vec![Sink::Nats(settings)], flags),
            Self::Check { mut settings, ledger } => {
                let access = access(&ledger)?;
                settings.settings.plaintext = access.remotes.api_keys.plaintext;
                return unless_stopped(&stop, check(&settings, access, stop.clone())).await;
            }
            Self::DeadLetters(command) => {
                let report = unless_stopped(&stop, command.run()).await?;
                let objection = (!report.is_ok()).then_some("some events were not delivered");
                return Ok(SinkReport {
                    text: report.to_string(),
                    json: Some(json!(report)),
                    objection,
                });
            }
        };
        unless_signalled(run_sinks(sinks, &flags, access(&flags.ledger)?, &stop).await, flags.once)
    }
}

/// A signal is the usual end of a sink that runs for ever.
fn unless_signalled(ended: Result<SinkReport, Failure>, once: bool) -> Result<SinkReport, Failure> {
    match ended {
        Err(Failure { code: ExitCode::Interrupted, .. }) if !once => Ok(SinkReport::default()),
        ended => ended,
    }
}

async fn send_movements<C: Args>(
    mut settings: webhook::Settings,
    query: &str,
    flags: &RunFlags<C>,
    access: LedgerAccess,
    stop: &Stop,
) -> Result<SinkReport, Failure> {
    settings.plaintext |= access.remotes.api_keys.plaintext;
    let metrics = Arc::new(Metrics::new());
    let reporter = Reporter::new(flags.name.as_deref().unwrap_or("webhook"), Arc::clone(&metrics));
    if let Some(address) = flags.listen {
        Port { reporters: vec![reporter.clone()], metrics }.open(address, stop.clone()).await?;
    }
    let movements = webhook::Movements {
        settings: &settings,
        query,
        gateways: access.remotes.transports()?,
        reporter: &reporter,
        once: flags.once,
        rewind: flags.rewind,
    };
    unless_stopped(stop, movements.run()).await?;
    let (name, delivered) = (reporter.name(), reporter.total_delivered());
    Ok(SinkReport {
        text: format!("{name} has caught up; this run delivered {delivered}"),
        json: Some(json!({ "sink": name, "delivered": delivered })),
        objection: None,
    })
}

async fn run_sinks<C: Args>(
    mut sinks: Vec<Sink>,
    flags: &RunFlags<C>,
    access: LedgerAccess,
    stop: &Stop,
) -> Result<SinkReport, Failure> {
    sinks.iter_mut().for_each(|sink| sink.allow_plaintext(access.remotes.api_keys.plaintext));
    let metrics = Arc::new(Metrics::new());
    let names = sinks.iter().enumerate().map(|(at, sink)| match &flags.name {
        None => sink.kind().to_owned(),
        Some(name) if at == 0 => name.clone(),
        Some(name) => format!("{}.{name}", sink.kind()),
    });
    let reporters: Vec<_> = names.map(|name| Reporter::new(&name, Arc::clone(&metrics))).collect();
    if let Some(address) = flags.listen {
        Port { reporters: reporters.clone(), metrics }.open(address, stop.clone()).await?;
    }
    let ledger = unless_stopped(stop, open(access, &reporters[0], flags.once)).await?;
    // Without a current source a single run delivers the blocks that it gets, and fails afterwards.
    let mut current = Ok(());
    if flags.once {
        let asked = retry(&reporters[0], true, || ledger.require_current());
        current = unless_stopped(stop, asked).await;
    }
    let mut running = JoinSet::new();
    for (sink, reporter) in sinks.into_iter().zip(&reporters) {
        let mut context = Context::new(ledger.clone(), reporter.clone(), stop.clone());
        (context.once, context.rewind) = (flags.once, flags.rewind);
        if flags.once {
            // The resolver decides by the rows of the sink before it.
            sink.run(&context).await?;
        } else {
            running.spawn(async move { sink.run(&context).await });
        }
    }
    while let Some(ended) = running.join_next().await {
        ended.map_err(Failure::general)??;
    }
    if *stop.borrow() {
        return Err(interrupted());
    }
    current.map(|()| summary(&reporters[0]))
}

fn summary(reporter: &Reporter) -> SinkReport {
    let name = reporter.name();
    let height = reporter.status().height;
    let delivered = reporter.total_delivered();
    let text = match height {
        Some(height) => format!("{name} is at block {height}; this run delivered {delivered}"),
        None => format!("{name} has settled {delivered}"),
    };
    SinkReport {
        text,
        json: Some(json!({ "sink": name, "height": height, "delivered": delivered })),
        objection: None,
    }
}

async fn check(
    settings: &crate::sql::CheckSettings,
    access: LedgerAccess,
    stop: Stop,
) -> Result<SinkReport, SinkError> {
    let reporter = Reporter::new("check", Arc::new(Metrics::new()));
    let mut context = Context::new(open(access, &reporter, true).await?, reporter, stop);
    context.once = true;
    let sink = Sink::Postgres(settings.settings.clone());
    let tables = tokio::select! {
        tables = crate::sql::check(settings, &context) => tables?,
        never = sink.observe(&context) => match never {},
    };
    let outbox = crate::outbox::check(&settings.settings, &context).await?;
    let mut json = json!(tables);
    json["outbox"] = json!(outbox);
    let objection =
        (!tables.is_ok() || !outbox.is_ok()).then_some("the database and the ledger disagree");
    Ok(SinkReport {
        text: format!("{}\n{outbox}", tables.to_string().trim_end()),
        json: Some(json),
        objection,
    })
}

async fn open(access: LedgerAccess, reporter: &Reporter, once: bool) -> Result<Ledger, SinkError> {
    let transports = access.remotes.transports()?;
    if let Some(trust) = access.trust {
        return Ok(Ledger::open(transports, trust, Recoveries::Confirmed));
    }
    let genesis = retry(reporter, once, || Ledger::genesis_of(&transports)).await?;
    let chain = genesis.chain();
    tracing::warn!(target: LOG_TARGET, %chain, "takes genesis and recoveries from its sources: --genesis pins them");
    Ok(Ledger::open(transports, Trust::of(genesis), Recoveries::Signed))
}

/// A signal ends the feed early, so a result after it may be that of a part.
async fn unless_stopped<T>(
    stop: &Stop,
    work: impl Future<Output = Result<T, SinkError>>,
) -> Result<T, Failure> {
    let mut signalled = stop.clone();
    tokio::select! {
        _ = signalled.wait_for(|stop| *stop) => Err(interrupted()),
        done = work => if *stop.borrow() { Err(interrupted()) } else { Ok(done?) },
    }
}

fn interrupted() -> Failure {
    Failure::new(ExitCode::Interrupted, "interrupted before the end")
}

/// Becomes true at SIGTERM or Ctrl-C. Must be called within a tokio runtime.
pub fn stop_on_signal() -> std::io::Result<Stop> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let (sender, stop) = watch::channel(false);
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => sender.send_replace(true),
            _ = interrupt.recv() => sender.send_replace(true),
        }
    });
    Ok(stop)
}

/// Logs to stderr, as `CAIRN_LOG` and `CAIRN_LOG_FORMAT` say.
pub fn start_log() {
    let variable = |name| std::env::var(name).unwrap_or_default().trim().to_lowercase();
    let filter =
        format!("info,{LIBRARY_LEVELS},{}", variable("CAIRN_LOG").replace("warning", "warn"));
    let log = tracing_subscriber::fmt().with_writer(std::io::stderr).with_env_filter(filter);
    let _ = match variable("CAIRN_LOG_FORMAT").as_str() {
        "json" => log.json().flatten_event(true).try_init(),
        _ => log.with_ansi(std::io::stderr().is_terminal()).try_init(),
    };
}
