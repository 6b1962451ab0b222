//! Runs a validator: opens its files, starts mesh, log, chain and API in this order, and stops them in
//! the opposite order.

mod backends;
pub(crate) mod founding;
mod genesis;
mod http;
pub(crate) mod listeners;
mod opened;
mod participation;
mod pid_file;
mod probes;
mod running;
mod shutdown;
mod store;
mod tikv;
mod trust;

use std::path::Path;

use cairn_base::exit::{ExitCode, Failure};
use cairn_store::Findings;

pub use self::{
    backends::{discard_store_in, open_store, open_store_in},
    genesis::genesis_of,
};
use self::{
    founding::FoundedNode, http::HttpServices, listeners::Listeners, pid_file::PidFile,
    probes::Probes, running::Running, shutdown::ShutdownSignal,
};
pub(crate) use self::{
    opened::OpenedNode,
    store::{read_history, read_or_restore_history},
    tikv::{Tikv, claim_failure},
};
use crate::{LOG_TARGET, config::Config};

/// Runs one validator until SIGTERM, SIGINT, or an error after which it must not continue.
///
/// # Errors
/// One sentence, and the exit code for it.
pub fn run(config: Config) -> Result<(), Failure> {
    tracing::info!(
        target: LOG_TARGET,
        validator = config.name,
        version = env!("CARGO_PKG_VERSION"),
        data = %config.data.display(),
        order = %config.order,
        store = %config.store,
        "starts"
    );
    check_not_importing(&config.data)?;
    cairn_heap::trim_while_quiet()
        .map_err(|error| Failure::general(format!("a thread does not start: {error}")))?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::general(format!("the runtime does not start: {error}")))?;
    runtime.block_on(async {
        if !config.create_keys || !founding::is_due(&config)? {
            return live(config, None).await;
        }
        match founding::wait(&config).await? {
            Some(founded) => live(config, Some(founded)).await,
            None => Ok(()),
        }
    })
}

/// Refuses the data directory of an import or a restore that has not ended. Those move `store.json` there last.
fn check_not_importing(data: &Path) -> Result<(), Failure> {
    let has = |name| data.join(name).exists();
    if has(".importing") && !has("store.json") || has("importing") && !has("imported") {
        let why = format!("{} has a restore or an import that has not ended", data.display());
        let remedy = "wait for it, run it again, or empty the directory";
        return Err(Failure::new(ExitCode::DataDirectory, why).advise(remedy));
    }
    // The draft for a directory that did not exist lies beside it.
    let beside = format!("{}.importing", data.components().as_path().display());
    if !has("store.json") && Path::new(&beside).join("importing").exists() {
        let why = format!("{beside} has a restore or an import that has not ended");
        let remedy = "wait for it, run it again, or remove that directory";
        return Err(Failure::new(ExitCode::DataDirectory, why).advise(remedy));
    }
    Ok(())
}

/// Opens, starts, and runs until a signal ends it.
async fn live(config: Config, founded: Option<FoundedNode>) -> Result<(), Failure> {
    let (http, early, shutdown) = match founded {
        Some(FoundedNode { http, admin, shutdown, answering }) => {
            (http, Some((admin, answering)), Some(shutdown))
        }
        None => (HttpServices::open(&config)?, None, None),
    };
    let probes = early.is_none().then(|| Probes::start(config.listen.admin, http.admin.clone()));
    let opened = tokio::task::block_in_place(|| {
        OpenedNode::open(&config, Some(http), &Findings::ignored())
    })?;
    let (admin, answering) = match probes {
        Some(probes) => probes.end().await,
        None => early,
    }
    .unzip();
    // Before the signing state, which opening changes: a busy port must change no file. After the
    // store: a second process on one directory should report that, and not its ports.
    let listeners = Listeners::take(&config, admin, answering)?;
    let _pid = PidFile::write(&config.home);
    let signing = tokio::task::block_in_place(|| opened.signing(&config, &Findings::ignored()))?;
    // From the first answer on, a signal ends it in order.
    let shutdown = shutdown.map_or_else(ShutdownSignal::listen, Ok)?;
    let running = Running::start(config, opened, signing, listeners).await?;
    running.run_until_shutdown(shutdown).await
}
