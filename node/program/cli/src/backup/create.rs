//! `cairn backup create`: fetches blocks from the admin port of a validator, and adds them to a backup.

use std::{path::PathBuf, thread, time::Duration};

use cairn_archive::backup::{self, Upstream};
use cairn_base::exit::Failure;
use clap::Args;
use ureq::{Agent, RequestBuilder, typestate::WithoutBody};

use super::{ResultFile, open_place, report};
use crate::{
    admin_port::{self, AdminPort},
    archive::{Terminal, failure, failure_naming_chain},
    console::{
        interrupt::Interrupt,
        number,
        print::{self, Printed},
    },
    context::{Context, client, profile::KeyFlags},
    top::Admin,
};

/// A port whose liveness probe takes longer is passed over, if another one answers.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Far longer than a validator waits for a quorum.
const STATUS_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The backup: a directory or a URL
    // The pods that the operator makes pass the alias.
    #[arg(long = "destination", alias = "to", value_name = "PLACE")]
    to: PathBuf,
    /// Admin ports of validators; the command reads from the validator with the most blocks
    #[arg(
        long,
        env = "CAIRN_ADMIN",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        default_value = "127.0.0.1:9986"
    )]
    admin: Vec<Admin>,
    /// Another backup of the chain, for the blocks that no validator has; may be repeated
    #[arg(long, value_name = "PLACE")]
    repair_from: Vec<PathBuf>,
    /// Read at most this many megabytes a second [default: no limit]
    #[arg(long, value_name = "MB", value_parser = number::within(1, 1_000_000))]
    rate: Option<u64>,
    /// The certificate authority of an admin port under TLS, in PEM
    #[arg(long, env = "CAIRN_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Succeed even if no validator can confirm that it has the latest block; the backup may then lack the last
    /// blocks
    #[arg(long, env = "CAIRN_BACKUP_STALE")]
    stale: bool,
    #[command(flatten)]
    keys: KeyFlags,
    #[command(flatten)]
    report: ResultFile,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let place = open_place(&arguments.to)?;
    let others = arguments.repair_from.iter().map(|it| open_place(it));
    let others = others.collect::<Result<Vec<_>, _>>()?;
    let urls = Vec::from_iter(arguments.admin.iter().map(Admin::url));
    let keys = context.profile.api_keys(&arguments.keys, &urls)?;
    let ca = arguments.ca.as_deref();
    let mut targets = Vec::new();
    for admin in &arguments.admin {
        let port = AdminPort::new(admin, ca, context)?.with_key(&keys)?;
        let key = keys.key_for(&admin.url()).map_err(|error| client::failure(error.into()))?;
        targets.push(Target { url: admin.url(), key, port });
    }
    let agent = admin_port::agent(ca, STATUS_TIMEOUT, context)?;
    let targets = without_frozen(targets, &agent);
    let heights = on_each(&targets, |it| current_height(it, &agent));
    let reasons = Vec::from_iter(heights.iter().filter_map(|it| it.clone().err()));
    let current = heights.into_iter().flatten().min();
    let ports = Vec::from_iter(targets.into_iter().map(|Target { url, port, .. }| {
        backup::AdminPort { url, get: Box::new(move |path: &str| Ok(port.get(path)?)) }
    }));
    let mut upstream = Upstream::choose(ports, arguments.rate).map_err(failure)?;
    for other in &others {
        let remedy = "name a backup of the validator's chain with --repair-from";
        upstream
            .add_backup(other)
            .map_err(|it| failure_naming_chain(it, "the validator", remedy))?;
    }
    let terminal = Terminal::writing("backing up", Interrupt::listen()?);
    let remedy = "use another place, or name a validator of the backup's chain with --admin";
    // A port that could not be read may have the blocks whose lack is the failure.
    let with_passed_over = |failure| {
        let name = |failure: Failure, why| failure.advise(&format!("another port failed: {why}"));
        upstream.passed_over.iter().fold(failure, name)
    };
    let manifest = backup::create(&place, &upstream, &terminal)
        .map_err(|error| with_passed_over(failure_naming_chain(error, "the validator", remedy)))?;
    arguments.report.write(&manifest, &place)?;
    let printed = report::printed("backed up", &manifest, &place, &[]);
    let why = match current {
        Some(height) if height <= manifest.height => return Ok(printed),
        Some(height) => format!("the ledger has {height} blocks"),
        None if arguments.stale => {
            note!(
                "no validator is current, so the backup may lack blocks after {}",
                manifest.height
            );
            return Ok(printed);
        }
        None => format!("no validator is current ({})", reasons.join("; ")),
    };
    print::out(&printed.text(context.output))?;
    Err(with_passed_over(Failure::general(format!(
        "the backup is valid up to block {}, and may lack later ones: {why}. Run this again when a validator of \
         --admin has a quorum",
        manifest.height
    ))))
}

/// One port of `--admin`.
struct Target<'a> {
    url: String,
    key: Option<&'a str>,
    port: AdminPort<'a>,
}

impl Target<'_> {
    fn request(&self, agent: &Agent, path: &str) -> RequestBuilder<WithoutBody> {
        let request = agent.get(format!("{}{path}", self.url));
        self.key.iter().fold(request, |it, key| it.header("authorization", format!("Bearer {key}")))
    }
}

/// Asks all at once, so that their waits do not add up.
fn on_each<T: Send>(targets: &[Target<'_>], ask: impl Fn(&Target<'_>) -> T + Sync) -> Vec<T> {
    let ask = &ask;
    thread::scope(|scope| {
        let threads = Vec::from_iter(targets.iter().map(|it| scope.spawn(move || ask(it))));
        threads.into_iter().map(|it| it.join().expect("a request does not panic")).collect()
    })
}

/// A frozen process takes connections, and would hold each request until its timeout.
fn without_frozen<'a>(targets: Vec<Target<'a>>, agent: &Agent) -> Vec<Target<'a>> {
    if targets.len() == 1 {
        return targets;
    }
    let probes = on_each(&targets, |it| {
        let request = it.request(agent, "/livez").config().timeout_global(Some(PROBE_TIMEOUT));
        request.build().call().map(drop)
    });
    let is_any_alive = probes.iter().any(Result::is_ok);
    let mut kept = Vec::new();
    for (target, probe) in targets.into_iter().zip(probes) {
        if is_any_alive && matches!(probe, Err(ureq::Error::Timeout(_))) {
            note!("{} does not answer, so the backup reads from the other validators", target.url);
        } else {
            kept.push(target);
        }
    }
    kept
}

/// A height with every block that was decided before this call, or why the validator may lack some.
fn current_height(target: &Target<'_>, agent: &Agent) -> Result<u64, String> {
    let failed = |error: ureq::Error| format!("{}: {error}", target.url);
    let mut answer = target.request(agent, "/status?current=true").call().map_err(failed)?;
    let header = answer.headers().get("cairn-height");
    let confirmed: Option<u64> = header.and_then(|it| it.to_str().ok()?.parse().ok());
    let text = answer.body_mut().read_to_string().map_err(failed)?;
    if !answer.status().is_success() {
        return Err(format!("{}: {}", target.url, print::harmless(text.trim())));
    }
    // A validator of version 0.4.0 ignores the parameter.
    let status: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    let is_current =
        status["quorum"] == true || status["observer"].is_object() && status["ready"] == true;
    let height = confirmed.or(status["height"].as_u64().filter(|_| is_current));
    height.ok_or_else(|| format!("{} has no quorum", target.url))
}
