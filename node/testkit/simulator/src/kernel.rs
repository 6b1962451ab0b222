//! Runs one thread at a time, and moves the clock when none can run.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    fs::{self, File},
    hash::{DefaultHasher, Hash, Hasher},
    io::{self, BufWriter, Write},
    os::{
        fd::AsRawFd,
        unix::{fs::MetadataExt, process::ExitStatusExt},
    },
    process::{Command, ExitStatus, Stdio},
    time::Duration,
};

use cairn_testing::Random;
use mio::{Events, Interest, Poll, Token, unix::SourceFd};

use crate::{
    Error, Fault, Report, SEED, Simulation,
    calls::{self, Answer, Call, Wait},
    disk::Disk,
    fault::FAULTS,
    network::{self, Network},
    ptrace::{Stop, Tracee},
    vdso,
};

mod host;
mod processes;

pub(crate) use processes::Process;

/// Simulated nanoseconds since the start.
pub(crate) type Time = u64;
pub(crate) const MICROSECOND: Time = 1_000;
pub(crate) const MILLISECOND: Time = 1_000_000;
pub(crate) const SECOND: Time = 1_000_000_000;

/// Threads are numbered in the order of their start. A process has the number of its first thread.
pub(crate) type ThreadId = usize;
/// An index of [`Kernel::machines`].
pub(crate) type MachineId = usize;

/// The process of the test, and its machine.
const FIRST: usize = 0;

/// What a system call or a read of the clock takes, so that time passes in a loop which never waits.
const CALL_TIME: Time = MICROSECOND;

/// Of a thousand system calls that do not wait, so many let another thread run first.
const SWITCHES: u64 = 50;
/// Of a thousand such switches, so many stall the thread for up to [`STALL_MAX`].
const STALLS: u64 = 20;
const STALL_MAX: Time = 3 * MILLISECOND;

#[derive(Default)]
pub(crate) struct Machine {
    name: String,
    pub(crate) clock_ahead_ms: i64,
    pub(crate) disk: Disk,
}

pub(crate) struct Thread {
    pub(crate) tracee: Tracee,
    pub(crate) process: ThreadId,
    /// The system call before which it has stopped.
    pub(crate) call: Option<Call>,
    /// What it waits for, and until when. `None`: it can run.
    pub(crate) waits: Option<(Wait, Option<Time>)>,
}

pub(crate) struct Kernel {
    pub(crate) now: Time,
    pub(crate) random: Random,
    pub(crate) threads: BTreeMap<ThreadId, Thread>,
    pub(crate) processes: BTreeMap<ThreadId, Process>,
    pub(crate) machines: Vec<Machine>,
    pub(crate) network: Network,
    /// The waiting threads by process and address.
    pub(crate) futexes: BTreeSet<(ThreadId, u64, ThreadId)>,
    /// The device and the inode of the file for [`Fault`]s.
    pub(crate) faults_file: (u64, u64),
    runnable: Vec<ThreadId>,
    timers: BTreeSet<(Time, ThreadId)>,
    next_thread: ThreadId,
    /// Reports the files for which threads wait, and the network's sockets.
    poll: Poll,
    exit_status: Option<ExitStatus>,
    trace: DefaultHasher,
    /// Has a line for each step of the trace, to find where two runs part.
    trace_file: Option<BufWriter<File>>,
}

/// Runs a simulation on the calling thread, which must end afterwards.
pub(crate) fn run(simulation: &Simulation) -> Report {
    let mut report = Report {
        result: Err(Error::Deadlock),
        output: String::new(),
        trace: 0,
        elapsed: Duration::ZERO,
    };
    report.result = run_into(simulation, &mut report);
    report
}

fn run_into(simulation: &Simulation, report: &mut Report) -> Result<ExitStatus, Error> {
    let host = host::Host::reserve()?;
    let [output, faults] = ["output", "faults"].map(|name| host.directory.0.join(name));
    let mut kernel = Kernel::new(simulation.seed, &host.name, &File::create(&faults)?)?;
    let mut command = Command::new(env::current_exe()?);
    command.args([&simulation.test, "--exact", "--include-ignored", "--nocapture"]);
    command.env_clear().envs(simulation.variables.iter().cloned());
    command.env(SEED, simulation.seed.to_string()).env(FAULTS, &faults);
    command.env("PATH", "/usr/local/bin:/usr/bin:/bin").env("TMPDIR", &host.directory.0);
    let written = File::options().create(true).append(true).open(&output)?;
    command.stdin(Stdio::null()).stdout(written.try_clone()?).stderr(written);

    // A signal to its group must not reach the processes that have started this one.
    std::os::unix::process::CommandExt::process_group(&mut command, 0);

    let first = kernel.add_process(Tracee::spawn(&mut command, &calls::traced())?, None)?;
    let result = kernel.load_program(first).map_err(Error::from);
    let result = result.and_then(|()| kernel.run_until(simulation.time_limit.as_nanos() as Time));
    while let Some(process) = kernel.processes.keys().next_back() {
        kernel.kill(*process)?;
    }
    report.output = String::from_utf8_lossy(&fs::read(output)?).into_owned();
    report.trace = kernel.trace.finish();
    report.elapsed = Duration::from_nanos(kernel.now);
    result
}

impl Kernel {
    fn new(seed: u64, name: &str, faults: &File) -> io::Result<Self> {
        let poll = Poll::new()?;
        let faults = faults.metadata()?;
        let trace_file = env::var("CAIRN_SIM_TRACE").ok();
        let trace_file =
            trace_file.map(|path| File::create(format!("{path}.{name}"))).transpose()?;
        Ok(Self {
            now: 0,
            random: Random::new(seed),
            threads: BTreeMap::new(),
            processes: BTreeMap::new(),
            machines: vec![Machine::default()],
            network: Network::new(name, poll.registry().try_clone()?, Random::new(!seed))?,
            futexes: BTreeSet::new(),
            faults_file: (faults.dev(), faults.ino()),
            runnable: Vec::new(),
            timers: BTreeSet::new(),
            next_thread: FIRST,
            poll,
            exit_status: None,
            trace: DefaultHasher::new(),
            trace_file: trace_file.map(BufWriter::new),
        })
    }

    fn run_until(&mut self, limit: Time) -> Result<ExitStatus, Error> {
        let mut events = Events::with_capacity(4096);
        loop {
            if let Some(status) = self.exit_status {
                return Ok(status);
            }
            if self.now > limit {
                return Err(Error::TimeLimit);
            }
            self.network.deliver(self.now)?;
            while let Some((_, thread)) = self.timers.first().filter(|(at, _)| *at <= self.now) {
                self.wake(*thread);
            }
            self.wake_for_files(&mut events)?;
            if self.runnable.is_empty() {
                let timer = self.timers.first().map(|(at, _)| *at);
                let next = timer.into_iter().chain(self.network.next_delivery()).min();
                self.now = next.ok_or(Error::Deadlock)?.max(self.now);
                continue;
            }
            let chosen = self.random.below(self.runnable.len() as u64) as usize;
            let thread = self.runnable.swap_remove(chosen);
            if self.process_of(thread).is_paused {
                self.suspend(thread, Wait::Continuation, None)?;
            } else {
                self.run_thread(thread)?;
            }
        }
    }

    fn wake_for_files(&mut self, events: &mut Events) -> io::Result<()> {
        while let Err(error) = self.poll.poll(events, Some(Duration::ZERO)) {
            if error.kind() != io::ErrorKind::Interrupted {
                return Err(error);
            }
        }
        // The real kernel chooses the order of the events.
        let tokens: BTreeSet<_> = events.iter().map(|event| event.token()).collect();
        for Token(token) in tokens {
            if token >= network::FIRST_TOKEN {
                self.network.collect(token, self.now)?;
            } else {
                self.wake(token);
            }
        }
        Ok(())
    }

    /// Runs a thread until it waits, ends or has to let another one run.
    fn run_thread(&mut self, thread: ThreadId) -> Result<(), Error> {
        let Thread { tracee, process, .. } = self.threads[&thread];
        let mut signal = 0;
        loop {
            if let Some(mut call) = self.thread(thread).call.take() {
                match self.answer(&mut call)? {
                    Answer::Execute => {}
                    Answer::Return(result) => tracee.set_registers(&call.skipped_with(result))?,
                    Answer::Wait(wait) => {
                        let until = call.deadline;
                        self.thread(thread).call = Some(call);
                        return Ok(self.suspend(thread, wait, until)?);
                    }
                    Answer::Ended => return Ok(()),
                }
            }
            self.show_clocks(process)?;
            tracee.resume(std::mem::take(&mut signal))?;
            match tracee.wait()? {
                Stop::BeforeCall => {
                    let call = Call::new(thread, process, tracee, tracee.registers()?);
                    let number = call.number;
                    let is_step = self.is_step(&call)?;
                    self.thread(thread).call = Some(call);
                    if is_step && self.step(thread, number)? {
                        return Ok(());
                    }
                }
                Stop::NewThread(child) => drop(self.add_thread(child, Some(process))),
                Stop::NewProcess { child, is_vfork } => {
                    let child = self.add_process(child, Some(process))?;
                    if is_vfork {
                        return Ok(self.suspend(thread, Wait::Program(child), None)?);
                    }
                }
                Stop::NewProgram => self.load_program(process)?,
                Stop::Signal(number) if processes::is_fatal(tracee, number)? => {
                    tracee.resume(number)?;
                    return Ok(self.bury(process)?);
                }
                Stop::Signal(number) => signal = number,
                other => return Err(io::Error::other(format!("unexpected: {other:?}")).into()),
            }
        }
    }

    /// Records a system call and moves the clock. Returns whether the thread has to let others run first.
    fn step(&mut self, thread: ThreadId, call: i64) -> io::Result<bool> {
        let calls = if call == libc::SYS_clock_gettime { vdso::READS_PER_CALL } else { 1 };
        self.now += CALL_TIME * Time::from(calls);
        (self.now, thread, call).hash(&mut self.trace);
        if let Some(file) = &mut self.trace_file {
            let Thread { process, .. } = self.threads[&thread];
            let machine = &self.machines[self.processes[&process].machine].name;
            writeln!(file, "{} {machine}/{process}/{thread} {call}", self.now)?;
        }
        if !self.random.permille(SWITCHES) {
            return Ok(false);
        }
        let stall = if self.random.permille(STALLS) { self.random.below(STALL_MAX) } else { 0 };
        self.suspend(thread, Wait::Turn, Some(self.now + stall))?;
        Ok(true)
    }

    fn suspend(&mut self, thread: ThreadId, wait: Wait, until: Option<Time>) -> io::Result<()> {
        match &wait {
            Wait::Files(files) => {
                for (file, events) in files {
                    let wants = |event, interest| (events & event != 0).then_some(interest);
                    let reads = wants(libc::POLLIN, Interest::READABLE);
                    let interests =
                        reads.into_iter().chain(wants(libc::POLLOUT, Interest::WRITABLE));
                    let interest = interests.reduce(Interest::add).unwrap_or(Interest::READABLE);
                    let mut source = SourceFd(&file.as_raw_fd());
                    self.poll.registry().register(&mut source, Token(thread), interest)?;
                }
            }
            Wait::Futex(address) => {
                self.futexes.insert((self.threads[&thread].process, *address, thread));
            }
            _ => {}
        }
        self.timers.extend(until.map(|at| (at, thread)));
        self.thread(thread).waits = Some((wait, until));
        Ok(())
    }

    /// Lets a waiting thread try its system call again.
    pub(crate) fn wake(&mut self, thread: ThreadId) {
        let Some((wait, until)) = self.thread(thread).waits.take() else { return };
        match wait {
            // Closing a copy of a descriptor would leave it registered.
            Wait::Files(files) => files.iter().for_each(|(file, _)| {
                let _ = self.poll.registry().deregister(&mut SourceFd(&file.as_raw_fd()));
            }),
            Wait::Futex(address) => {
                self.futexes.remove(&(self.threads[&thread].process, address, thread));
            }
            _ => {}
        }
        if let Some(at) = until {
            self.timers.remove(&(at, thread));
        }
        self.runnable.push(thread);
    }

    /// Wakes each thread for whose wait this holds.
    pub(crate) fn wake_all(&mut self, is_over: impl Fn(&Thread, &Wait) -> bool) {
        let over =
            |thread: &Thread| thread.waits.as_ref().is_some_and(|(it, _)| is_over(thread, it));
        let woken: Vec<_> =
            self.threads.iter().filter(|(_, it)| over(it)).map(|(id, _)| *id).collect();
        woken.into_iter().for_each(|thread| self.wake(thread));
    }

    pub(crate) fn thread(&mut self, thread: ThreadId) -> &mut Thread {
        self.threads.get_mut(&thread).expect("only living threads are named")
    }

    fn process_of(&self, thread: ThreadId) -> &Process {
        &self.processes[&self.threads[&thread].process]
    }

    /// The machine with this name, which is made if it is new.
    fn machine(&mut self, name: &str) -> MachineId {
        self.machines.iter().position(|it| it.name == name).unwrap_or_else(|| {
            self.machines.push(Machine { name: name.to_owned(), ..Machine::default() });
            self.machines.len() - 1
        })
    }

    pub(crate) fn inject(&mut self, fault: Fault) -> io::Result<()> {
        match fault {
            Fault::Cut(one, other) => {
                let ends = [self.machine(&one), self.machine(&other)];
                self.network.cut(ends);
            }
            Fault::Mend(one, other) => {
                let ends = [self.machine(&one), self.machine(&other)];
                self.network.mend(ends, self.now);
            }
            Fault::Delay(delay) => self.network.delay = delay.as_nanos() as Time,
            Fault::Clock(name, ahead_ms) => self.machine_named(&name).clock_ahead_ms = ahead_ms,
            Fault::FreeSpace(name, bytes) => self.machine_named(&name).disk.free_bytes = bytes,
            Fault::BadSector(name, path, offset) => {
                self.machine_named(&name).disk.bad_pages.add(&path, offset)?;
            }
            Fault::PowerCutAtSync(name, syncs) => {
                self.machine_named(&name).disk.syncs_until_power_cut = syncs;
            }
            Fault::PowerCut(name) => {
                let machine = self.machine(&name);
                self.cut_power(machine)?;
            }
        }
        Ok(())
    }

    fn machine_named(&mut self, name: &str) -> &mut Machine {
        let machine = self.machine(name);
        &mut self.machines[machine]
    }

    pub(crate) fn cut_power(&mut self, machine: MachineId) -> io::Result<()> {
        while let Some((process, _)) = self.processes.iter().rfind(|(_, it)| it.machine == machine)
        {
            self.kill(*process)?;
        }
        self.machines[machine].disk.cut_power(&mut self.random)
    }

    /// Takes note of the end of the test.
    fn note_exit(&mut self, process: ThreadId, status: i32) {
        if process == FIRST {
            self.exit_status = Some(ExitStatus::from_raw(status));
        }
    }
}
