//! Starts and ends the carriers and the elections as links, validators and the file change.

use std::{collections::HashMap, sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_keys::member::MemberKey;
use cairn_ledger::{
    ids::{ChainId, Height},
    link::Link,
};
use cairn_store::StoreError;
use futures_util::FutureExt;
use tokio::{
    runtime::{Builder, Runtime},
    sync::watch,
    task::JoinHandle,
    time::timeout,
};

use crate::{
    Linker, LinksFile,
    carrier::{Carrier, Duty},
    file::{FileEntries, entry_of},
    sources::Endpoints,
};

/// The interval between two looks at the state and the file.
pub(crate) const TICK: Duration = Duration::from_secs(1);

/// With more links than this, sweeps become rarer.
const LINKS_PER_TICK: usize = 3;

/// An obstacle to an election is shown after so many attempts, because ledgers and members start at different times.
const QUIET_ATTEMPTS: u32 = 2;

/// What a node does for its links.
#[derive(Debug)]
pub struct LinkSettings {
    /// The file of links.
    pub file: Option<LinksFile>,
    /// The key that votes for the links in that file; `None` if the member votes by command.
    pub member: Option<MemberKey>,
    /// Whether the node is an observer, which serves proofs and carries none.
    pub is_observer: bool,
}

impl Linker {
    /// Works until `stop` changes.
    pub async fn run(self: Arc<Self>, settings: LinkSettings, mut stop: watch::Receiver<bool>) {
        let LinkSettings { file, member, is_observer } = settings;
        let supervise = async {
            let mut supervisor = Supervisor::default();
            loop {
                supervisor.look(&self, file.as_ref()).await;
                if !is_observer {
                    supervisor.assign(&self);
                    if self.node.store.pruned_to() > Height(0) {
                        self.restate_open();
                    }
                    member.iter().for_each(|member| supervisor.elect(&self, member));
                }
                self.publish(&supervisor.links, supervisor.problem());
                let _ = timeout(TICK, self.wake_supervision.notified()).await;
            }
        };
        tokio::select! {
            () = self.scan(is_observer) => {}
            () = supervise => {}
            _ = stop.changed() => {}
        }
    }

    /// Reads the links, and has the blocks scanned that they need.
    fn follow_links(&self) -> Result<Vec<Link>, StoreError> {
        let links = self.all_links()?;
        if let Some(first) = self.first_link_height(&links)? {
            let gives_classes =
                links.iter().any(|it| it.shard) && !links.iter().any(|it| it.classes);
            self.index.lock().needed_from = Some(if gives_classes { Height(1) } else { first });
            self.activate();
        }
        Ok(links)
    }

    /// The rank of this validator for the link with an index. Each link begins with another validator.
    fn rank(&self, link: usize) -> Option<u32> {
        self.can_write().then_some(())?;
        let status = self.node.status.borrow();
        let count = status.voting_validators.len().max(1);
        let before = status.voting_validators.iter().filter(|it| **it < status.validator).count();
        u32::try_from((before + count - link % count) % count).ok()
    }
}

#[derive(Default)]
struct Supervisor {
    links: Vec<Link>,
    /// The height at which `links` was read.
    height: Height,
    /// The last content of the file that was valid.
    entries: FileEntries,
    /// Whether the last two looks found the same content. A file that is being written may lack a cap.
    is_file_stable: bool,
    file_problem: Option<String>,
    carriers: HashMap<ChainId, ((Duty, Endpoints), JoinHandle<()>)>,
    election: Option<JoinHandle<Option<String>>>,
    /// With the number of attempts that have failed in a row.
    election_problem: Option<(String, u32)>,
    runtime: OwnRuntime,
}

impl Supervisor {
    async fn look(&mut self, linker: &Arc<Linker>, file: Option<&LinksFile>) {
        let height = linker.node.query.height();
        if height != self.height
            && let Ok(links) = linker.blocking(Linker::follow_links).await
        {
            (self.links, self.height) = (links, height);
        }
        if let Some(file) = file.cloned() {
            let read = linker.blocking(move |it| file.read(it.chain)).await;
            self.is_file_stable = read.as_ref() == Ok(&self.entries);
            self.file_problem = read.map(|entries| self.entries = entries).err();
        }
    }

    fn assign(&mut self, linker: &Arc<Linker>) {
        let interval = TICK * self.links.len().div_ceil(LINKS_PER_TICK) as u32;
        for (at, link) in self.links.iter().enumerate() {
            let wanted = linker.rank(at).map(|rank| {
                let endpoints = Endpoints::of(&entry_of(&self.entries, link), &link.urls);
                (Duty { link: link.clone(), rank, interval }, endpoints)
            });
            let running = self.carriers.get(&link.chain).filter(|(_, task)| !task.is_finished());
            if running.is_some_and(|(assigned, _)| Some(assigned) == wanted.as_ref()) {
                continue;
            }
            self.carriers.remove(&link.chain).inspect(|(_, task)| task.abort());
            let counterpart = linker.counterpart(link.chain);
            let mut health = counterpart.health.lock();
            health.reset();
            let Some((duty, endpoints)) = wanted else { continue };
            health.checked.get_or_insert_with(Stopwatch::start);
            let sources = if link.is_open() { endpoints.open() } else { Ok(Vec::new()) };
            match sources.and_then(|it| {
                self.runtime.spawn(Carrier::run(Arc::clone(linker), duty.clone(), it))
            }) {
                Ok(task) => drop(self.carriers.insert(link.chain, ((duty, endpoints), task))),
                Err(why) => health.problem = Some(why),
            }
        }
    }

    fn elect(&mut self, linker: &Arc<Linker>, member: &MemberKey) {
        if let Some(ended) = self.election.take_if(|it| it.is_finished()) {
            let attempts = self.election_problem.take().map_or(1, |(_, before)| before + 1);
            self.election_problem = ended.now_or_never().and_then(|it| Some((it.ok()??, attempts)));
        }
        if self.entries.values().all(|it| it.chain.is_none()) {
            self.election_problem = None;
        } else if self.election.is_none() && self.is_file_stable && linker.can_write() {
            let election =
                Arc::clone(linker).elect(self.entries.clone(), self.links.clone(), member.clone());
            self.election = self.runtime.spawn(election).ok();
        }
    }

    fn problem(&self) -> Option<String> {
        let lasting =
            self.election_problem.clone().filter(|(_, attempts)| *attempts > QUIET_ATTEMPTS);
        self.file_problem.clone().or(lasting.map(|(why, _)| why))
    }
}

/// Starts with its first task. Its end waits for no request, so a long poll does not delay that of the process.
#[derive(Default)]
struct OwnRuntime(Option<Runtime>);

impl OwnRuntime {
    fn spawn<T: Send + 'static>(
        &mut self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<JoinHandle<T>, String> {
        let start = || {
            Builder::new_multi_thread().worker_threads(1).thread_name("links").enable_time().build()
        };
        let runtime = self
            .0
            .take()
            .map_or_else(start, Ok)
            .map_err(|error| format!("no thread for links: {error}"))?;
        Ok(self.0.insert(runtime).spawn(task))
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}
