//! The start and the end of threads and processes.

use std::{collections::BTreeSet, fs, io};

use rustix::process::{Signal, kill_process};

use super::{FIRST, Kernel, MachineId, Thread, ThreadId};
use crate::{
    MACHINE,
    calls::Wait,
    ptrace::{Access, Stop, Tracee},
    vdso,
};

pub(crate) struct Process {
    /// Its first thread.
    pub(crate) tracee: Tracee,
    pub(crate) access: Access,
    pub(crate) parent: Option<ThreadId>,
    pub(crate) machine: MachineId,
    /// The address of the table from which it reads its clocks.
    pub(crate) clocks: u64,
    /// It got SIGSTOP.
    pub(crate) is_paused: bool,
    /// The real ids of its children that have ended, and for which it has not waited.
    pub(crate) ended_children: BTreeSet<i32>,
}

impl Kernel {
    /// Adds a thread to a process, or the first one of a new process.
    pub(super) fn add_thread(&mut self, tracee: Tracee, process: Option<ThreadId>) -> ThreadId {
        let thread = self.next_thread;
        self.next_thread += 1;
        let process = process.unwrap_or(thread);
        self.threads.insert(thread, Thread { tracee, process, call: None, waits: None });
        self.runnable.push(thread);
        thread
    }

    pub(super) fn add_process(
        &mut self,
        tracee: Tracee,
        parent: Option<ThreadId>,
    ) -> io::Result<ThreadId> {
        let process = Process {
            tracee,
            access: Access::to(tracee)?,
            parent,
            machine: parent.map_or(FIRST, |parent| self.processes[&parent].machine),
            clocks: parent.map_or(0, |parent| self.processes[&parent].clocks),
            is_paused: false,
            ended_children: BTreeSet::new(),
        };
        let id = self.add_thread(tracee, None);
        self.processes.insert(id, process);
        Ok(id)
    }

    pub(crate) fn process(&mut self, process: ThreadId) -> &mut Process {
        self.processes.get_mut(&process).expect("only living processes are named")
    }

    /// Prepares a process that has loaded a program, before its first instruction.
    pub(super) fn load_program(&mut self, process: ThreadId) -> io::Result<()> {
        let tracee = self.processes[&process].tracee;
        let access = Access::to(tracee)?;
        // The stack has the number of arguments, the arguments, the variables, and pairs that describe the system.
        let stack = tracee.registers()?.rsp;
        let mut at = stack + 8 * (access.word(stack)? + 2);
        while access.word(at)? != 0 {
            at += 8;
        }
        let value_of = |wanted: u64| {
            let mut pair = at + 8;
            while ![wanted, libc::AT_NULL].contains(&access.word(pair)?) {
                pair += 16;
            }
            access.word(pair + 8)
        };
        let random = value_of(libc::AT_RANDOM)?;
        access.write(random, &self.random_bytes(16))?;
        // The program reads these bytes only at its start, so one of them can count afterwards.
        self.process(process).clocks =
            vdso::redirect(&access, value_of(libc::AT_SYSINFO_EHDR)?, random)?;
        self.process(process).access = access;

        let variables = fs::read(format!("/proc/{}/environ", tracee.id()))?;
        let variables = String::from_utf8_lossy(&variables);
        let named =
            variables.split('\0').find_map(|it| it.strip_prefix(MACHINE)?.strip_prefix('='));
        if let Some(name) = named {
            self.process(process).machine = self.machine(name);
        }
        self.wake_all(|_, wait| matches!(wait, Wait::Program(it) if *it == process));
        Ok(())
    }

    pub(crate) fn random_bytes(&mut self, length: usize) -> Vec<u8> {
        (0..length.div_ceil(8))
            .flat_map(|_| self.random.number().to_le_bytes())
            .take(length)
            .collect()
    }

    pub(crate) fn kill(&mut self, process: ThreadId) -> io::Result<()> {
        kill_process(self.processes[&process].tracee.0, Signal::KILL)?;
        self.bury(process)
    }

    /// Waits until a process that is ending is gone, with its files and locks.
    pub(crate) fn bury(&mut self, process: ThreadId) -> io::Result<()> {
        let threads = self.threads.iter().filter(|(_, it)| it.process == process);
        let mut status = 0;
        // The first thread ends last.
        for thread in threads.map(|(id, _)| *id).rev().collect::<Vec<_>>() {
            status = self.bury_thread(thread)?;
        }
        let Process { tracee, parent, .. } = self.processes.remove(&process).expect("it lived");
        if let Some(parent) = parent.and_then(|parent| self.processes.get_mut(&parent)) {
            parent.ended_children.insert(tracee.id());
        }
        self.wake_all(|thread, wait| match wait {
            Wait::Child => Some(thread.process) == parent,
            Wait::Program(child) => *child == process,
            _ => false,
        });
        self.note_exit(process, status);
        Ok(())
    }

    /// Waits until a thread that is ending is gone. Returns its status of `wait`.
    pub(crate) fn bury_thread(&mut self, thread: ThreadId) -> io::Result<i32> {
        self.wake(thread);
        self.runnable.retain(|it| *it != thread);
        let Thread { tracee, .. } = self.threads.remove(&thread).expect("it lived");
        loop {
            if let Stop::Ended(status) = tracee.wait()? {
                return Ok(status);
            }
        }
    }
}

/// Whether a signal ends the process of this thread.
pub(super) fn is_fatal(tracee: Tracee, signal: i32) -> io::Result<bool> {
    if [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH].contains(&signal) {
        return Ok(false);
    }
    let status = fs::read_to_string(format!("/proc/{}/status", tracee.id()))?;
    let masks =
        status.lines().filter_map(|it| it.strip_prefix("SigIgn:").or(it.strip_prefix("SigCgt:")));
    let mut masks = masks.filter_map(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    Ok(!masks.any(|mask| mask & (1 << (signal - 1)) != 0))
}
