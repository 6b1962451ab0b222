//! Clocks, sleeps and futexes.

use std::io;

use super::{Answer, Call, Wait, unsupported};
use crate::{
    Error,
    kernel::{Kernel, MICROSECOND, MILLISECOND, Process, SECOND, ThreadId, Time},
    ptrace::Access,
    vdso,
};

/// The wall clock begins on 2030-01-01, after the blocks in the data of all releases.
const WALL_CLOCK_START: Time = 1_893_456_000 * SECOND;
/// The monotonic clock begins a day after boot, so that programs can subtract from it.
const MONOTONIC_START: Time = 86_400 * SECOND;

/// How long a thread pauses that yields.
const YIELD_TIME: Time = 5 * MICROSECOND;

/// What a clock shows to a process.
fn clock(kernel: &Kernel, process: ThreadId, id: i32) -> Time {
    match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => {
            let ahead_ms = kernel.machines[kernel.processes[&process].machine].clock_ahead_ms;
            (WALL_CLOCK_START + kernel.now).saturating_add_signed(ahead_ms * MILLISECOND as i64)
        }
        libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => 0,
        _ => MONOTONIC_START + kernel.now,
    }
}

impl Kernel {
    /// Fills the table from which a process reads its clocks.
    pub(crate) fn show_clocks(&self, process: ThreadId) -> io::Result<()> {
        let times = vdso::CLOCKS.map(|id| clock(self, process, id));
        let table: Vec<_> = times.flat_map(|time| [time / SECOND, time % SECOND]).collect();
        let Process { access, clocks, .. } = &self.processes[&process];
        access.write_words(*clocks, &table)
    }
}

/// Reads a `timespec`. `None`: the pointer is null.
pub(super) fn timespec(access: &Access, address: u64) -> io::Result<Option<Time>> {
    if address == 0 {
        return Ok(None);
    }
    let both = u128::from_le_bytes(access.array(address)?);
    Ok(Some((both as u64).saturating_mul(SECOND).saturating_add((both >> 64) as u64)))
}

pub(super) fn read_clock(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let [first, second, ..] = call.arguments;
    let id =
        if call.number == libc::SYS_clock_gettime { first as i32 } else { libc::CLOCK_REALTIME };
    let time = clock(kernel, call.process, id);
    let seconds = time / SECOND;
    let nanoseconds = time % SECOND;
    let access = kernel.access(call);
    match call.number {
        libc::SYS_clock_gettime => access.write_words(second, &[seconds, nanoseconds])?,
        _ if first == 0 => {}
        libc::SYS_gettimeofday => {
            access.write_words(first, &[seconds, nanoseconds / MICROSECOND])?
        }
        _ => access.write_words(first, &[seconds])?,
    }
    Ok(Answer::Return(if call.number == libc::SYS_time { seconds as i64 } else { 0 }))
}

pub(super) fn sleep(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let [first, flags, third, ..] = call.arguments;
    let time = match call.number {
        libc::SYS_sched_yield => Some(YIELD_TIME),
        libc::SYS_nanosleep => timespec(kernel.access(call), first)?,
        _ if flags as i32 & libc::TIMER_ABSTIME == 0 => timespec(kernel.access(call), third)?,
        _ => {
            let until = timespec(kernel.access(call), third)?;
            until.map(|it| it.saturating_sub(clock(kernel, call.process, first as i32)))
        }
    };
    Ok(if kernel.is_over(call, time) { Answer::Return(0) } else { Answer::Wait(Wait::Time) })
}

pub(super) fn futex(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let [address, operation, value, timeout, ..] = call.arguments;
    let operation = operation as i32;
    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
            let at = (call.process, address, 0)..=(call.process, address, ThreadId::MAX);
            let mut waiting: Vec<_> =
                kernel.futexes.range(at).map(|(.., thread)| *thread).collect();
            let count = waiting.len().min(value as u32 as usize);
            for _ in 0..count {
                let chosen = kernel.random.below(waiting.len() as u64) as usize;
                kernel.finish_call(waiting.swap_remove(chosen), 0);
            }
            Ok(Answer::Return(count as i64))
        }
        command @ (libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET) => {
            if kernel.is_over(call, None) {
                return Ok(Answer::error(libc::ETIMEDOUT));
            }
            if has_changed(kernel, call)? {
                return Ok(Answer::error(libc::EAGAIN));
            }
            let mut timeout = timespec(kernel.access(call), timeout)?;
            if command == libc::FUTEX_WAIT_BITSET {
                let is_wall = operation & libc::FUTEX_CLOCK_REALTIME != 0;
                let id = if is_wall { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC };
                timeout = timeout.map(|it| it.saturating_sub(clock(kernel, call.process, id)));
            }
            let is_over = kernel.is_over(call, timeout);
            Ok(if is_over {
                Answer::error(libc::ETIMEDOUT)
            } else {
                Answer::Wait(Wait::Futex(address))
            })
        }
        _ => unsupported(kernel, call),
    }
}

/// Whether a futex has another value than the call expects.
fn has_changed(kernel: &Kernel, call: &Call) -> io::Result<bool> {
    let [address, _, expected, ..] = call.arguments;
    Ok(u32::from_le_bytes(kernel.access(call).array(address)?) != expected as u32)
}

/// Wakes the threads that join one which has ended. The real kernel has cleared their futex.
pub(super) fn wake_joining(kernel: &mut Kernel, process: ThreadId) -> io::Result<()> {
    let waiting = kernel.futexes.range((process, 0, 0)..(process + 1, 0, 0));
    // Not by address, so that the run does not depend on the allocator.
    let mut waiting: Vec<_> = waiting.map(|(.., thread)| *thread).collect();
    waiting.sort_unstable();
    for thread in waiting {
        if let Some(call) = &kernel.threads[&thread].call
            && has_changed(kernel, call)?
        {
            kernel.finish_call(thread, 0);
        }
    }
    Ok(())
}
