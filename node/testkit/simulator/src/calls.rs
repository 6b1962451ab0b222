//! Answers the system calls that wait, or whose results would differ between runs. All others are not traced.
//!
//! A thread makes a real call only when that cannot wait. Otherwise it stays stopped before the call, and the same
//! function answers again when the thread has been woken.

use std::{fs::File, io, os::unix::fs::MetadataExt};

use libc::user_regs_struct;

use crate::{
    Error,
    kernel::{Kernel, Machine, ThreadId, Time},
    ptrace::{Access, Tracee},
};

mod files;
mod processes;
mod sockets;
mod time;

/// A system call before which a thread has stopped.
pub(crate) struct Call {
    thread: ThreadId,
    process: ThreadId,
    tracee: Tracee,
    pub(crate) number: i64,
    arguments: [u64; 6],
    registers: user_regs_struct,
    /// When its wait ends. The first answer sets this.
    pub(crate) deadline: Option<Time>,
    /// The result that another thread has given it, by a futex or a signal.
    result: Option<i64>,
}

impl Call {
    pub(crate) fn new(
        thread: ThreadId,
        process: ThreadId,
        tracee: Tracee,
        registers: user_regs_struct,
    ) -> Self {
        let user_regs_struct { orig_rax, rdi, rsi, rdx, r10, r8, r9, .. } = registers;
        let number = orig_rax as i64;
        let arguments = [rdi, rsi, rdx, r10, r8, r9];
        Self { thread, process, tracee, number, arguments, registers, deadline: None, result: None }
    }

    /// The registers with which the real kernel skips the call.
    pub(crate) fn skipped_with(&self, result: i64) -> user_regs_struct {
        user_regs_struct { orig_rax: u64::MAX, rax: result as u64, ..self.registers }
    }

    /// Makes the real call now, and returns its result. The answer must then be [`Answer::Execute`].
    fn execute(&self) -> io::Result<i64> {
        Ok(self.tracee.execute_call()?.rax as i64)
    }
}

pub(crate) enum Answer {
    /// The thread goes on, and the real kernel executes the call.
    Execute,
    /// The call has this result. An error is a negative number.
    Return(i64),
    /// The thread waits, at most until [`Call::deadline`].
    Wait(Wait),
    /// The thread is gone.
    Ended,
}

impl Answer {
    fn error(number: i32) -> Self {
        Self::Return(-i64::from(number))
    }

    /// The result of a real call that the simulator has made in the thread's place.
    fn of(result: io::Result<usize>) -> Self {
        match result {
            Ok(number) => Self::Return(number as i64),
            Err(error) => Self::error(error.raw_os_error().unwrap_or(libc::EIO)),
        }
    }
}

/// What a thread waits for.
pub(crate) enum Wait {
    /// The deadline of its call.
    Time,
    /// The end of a stall that the scheduler has chosen.
    Turn,
    /// A wake-up at this address.
    Futex(u64),
    /// Events of `poll` on one of these files.
    Files(Vec<(File, i16)>),
    /// The end of a child process.
    Child,
    /// The process that it has made by `vfork` loads a program.
    Program(ThreadId),
    /// SIGCONT.
    Continuation,
}

type Handler = fn(&mut Kernel, &mut Call) -> Result<Answer, Error>;

/// Every traced call. The most frequent ones are first.
const HANDLERS: &[(&[i64], Handler)] = {
    use libc::*;
    &[
        (&[SYS_futex], time::futex),
        (&[SYS_epoll_wait, SYS_epoll_pwait], files::epoll_wait),
        (&[SYS_read, SYS_readv, SYS_recvfrom, SYS_recvmsg], files::read),
        (
            &[SYS_write, SYS_writev, SYS_pwrite64, SYS_pwritev, SYS_sendto, SYS_sendmsg],
            files::write,
        ),
        (&[SYS_pread64], files::read_at),
        (&[SYS_poll, SYS_ppoll], files::poll),
        (&[SYS_nanosleep, SYS_clock_nanosleep, SYS_sched_yield], time::sleep),
        (&[SYS_clock_gettime, SYS_gettimeofday, SYS_time], time::read_clock),
        (&[SYS_fsync, SYS_fdatasync], files::sync),
        (&[SYS_fallocate], files::allocate),
        (&[SYS_statfs, SYS_fstatfs], files::free_space),
        (&[SYS_flock], files::lock),
        (&[SYS_socket], sockets::open),
        (&[SYS_bind], sockets::bind),
        (&[SYS_connect], sockets::connect),
        (&[SYS_accept, SYS_accept4], sockets::accept),
        (&[SYS_getsockname, SYS_getpeername], sockets::address),
        (&[SYS_setsockopt], sockets::set_option),
        (&[SYS_getrandom], processes::random),
        (&[SYS_sched_getaffinity], processes::cores),
        (&[SYS_exit, SYS_exit_group], processes::exit),
        (&[SYS_wait4], processes::wait),
        (&[SYS_kill], processes::signal),
        // Callers fall back to `read` and `write`.
        (&[SYS_copy_file_range, SYS_sendfile, SYS_splice], |_, _| Ok(Answer::error(ENOSYS))),
        // What is in the real page cache differs between runs. The caller then reads with `pread`.
        (&[SYS_preadv2], |_, _| Ok(Answer::error(EAGAIN))),
        // These would wait in real time.
        (
            &[SYS_select, SYS_pselect6, SYS_epoll_pwait2, SYS_futex_waitv, SYS_io_uring_setup],
            unsupported,
        ),
        (&[SYS_pause, SYS_rt_sigsuspend, SYS_rt_sigtimedwait, SYS_waitid, SYS_semop], unsupported),
        (&[SYS_alarm, SYS_setitimer, SYS_timer_create, SYS_timerfd_create], unsupported),
    ]
};

fn unsupported(_: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    Err(Error::Unsupported(format!("system call {} with {:?}", call.number, call.arguments)))
}

/// The numbers of the calls that the simulator answers.
pub(crate) fn traced() -> Vec<i64> {
    HANDLERS.iter().flat_map(|(numbers, _)| *numbers).copied().collect()
}

impl Kernel {
    pub(crate) fn answer(&mut self, call: &mut Call) -> Result<Answer, Error> {
        if let Some(result) = call.result {
            return Ok(Answer::Return(result));
        }
        let found = HANDLERS.iter().find(|(numbers, _)| numbers.contains(&call.number));
        found.map_or(unsupported as Handler, |(_, handler)| *handler)(self, call)
    }

    /// Whether a call takes time and counts in the trace. Reads of files do not, because those of `/proc` and `/etc`
    /// differ between runs and machines.
    pub(crate) fn is_step(&self, call: &Call) -> io::Result<bool> {
        if [libc::SYS_pread64, libc::SYS_preadv2].contains(&call.number) {
            return Ok(false);
        }
        if call.number != libc::SYS_read {
            return Ok(true);
        }
        let Some(file) = self.access(call).file(call.arguments[0])? else { return Ok(false) };
        Ok(file.metadata()?.mode() & libc::S_IFMT != libc::S_IFREG)
    }

    fn access(&self, call: &Call) -> &Access {
        &self.processes[&call.process].access
    }

    fn machine_of(&mut self, call: &Call) -> &mut Machine {
        &mut self.machines[self.processes[&call.process].machine]
    }

    /// Sets the deadline of a call that has none yet. Returns whether it has passed.
    fn is_over(&self, call: &mut Call, timeout: Option<Time>) -> bool {
        call.deadline = call.deadline.or(timeout.map(|it| self.now.saturating_add(it)));
        call.deadline.is_some_and(|deadline| deadline <= self.now)
    }

    /// Ends the wait of a thread, and gives its call this result.
    fn finish_call(&mut self, thread: ThreadId, result: i64) {
        if let Some(call) = &mut self.thread(thread).call {
            call.result = Some(result);
        }
        self.wake(thread);
    }
}
