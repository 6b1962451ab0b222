//! Exits, signals, and what a process learns about its machine.

use rustix::process::{Pid, getpgid};

use super::{Answer, Call, Wait, time, unsupported};
use crate::{Error, kernel::Kernel};

/// Every machine has two cores.
const CORES_MASK: u64 = 0b11;

pub(super) fn random(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let [address, length, ..] = call.arguments;
    let bytes = kernel.random_bytes(length as usize);
    kernel.access(call).write(address, &bytes)?;
    Ok(Answer::Return(length as i64))
}

pub(super) fn cores(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    kernel.access(call).write_words(call.arguments[2], &[CORES_MASK])?;
    Ok(Answer::Return(size_of::<u64>() as i64))
}

pub(super) fn exit(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    if call.number == libc::SYS_exit_group {
        call.tracee.resume(0)?;
        kernel.bury(call.process)?;
    } else if call.thread == call.process {
        return unsupported(kernel, call);
    } else {
        call.tracee.resume(0)?;
        kernel.bury_thread(call.thread)?;
        time::wake_joining(kernel, call.process)?;
    }
    Ok(Answer::Ended)
}

pub(super) fn wait(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let wanted = call.arguments[0] as i32;
    let options = call.arguments[2] as i32;
    let is_wanted = |child: i32| wanted <= 0 || child == wanted;
    let mut children = kernel.processes.values().filter(|it| it.parent == Some(call.process));
    let one_runs = children.any(|child| is_wanted(child.tracee.id()));
    let ended = &mut kernel.process(call.process).ended_children;
    if one_runs && !ended.iter().any(|child| is_wanted(*child)) {
        let waits = options & libc::WNOHANG == 0;
        return Ok(if waits { Answer::Wait(Wait::Child) } else { Answer::Return(0) });
    }
    ended.remove(&(call.execute()? as i32));
    Ok(Answer::Execute)
}

/// `kill` reaches only processes of the simulation.
pub(super) fn signal(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let target = call.arguments[0] as i32;
    let signal = call.arguments[1] as i32;
    if matches!(target, 0 | -1) {
        return unsupported(kernel, call);
    }
    let is_target = |pid: Pid| {
        pid.as_raw_pid() == target || getpgid(Some(pid)).is_ok_and(|it| it.as_raw_pid() == -target)
    };
    let targets = kernel.processes.iter().filter(|(_, it)| is_target(it.tracee.0));
    let targets: Vec<_> = targets.map(|(process, _)| *process).collect();
    if targets.is_empty() {
        let is_zombie = kernel.processes.values().any(|it| it.ended_children.contains(&target));
        return Ok(if is_zombie { Answer::Return(0) } else { Answer::error(libc::ESRCH) });
    }
    for process in targets {
        match signal {
            0 => {}
            libc::SIGKILL => kernel.kill(process)?,
            libc::SIGSTOP => kernel.process(process).is_paused = true,
            libc::SIGCONT => {
                kernel.process(process).is_paused = false;
                kernel.wake_all(|it, wait| {
                    it.process == process && matches!(wait, Wait::Continuation)
                });
            }
            // The real kernel gives the signal to the next thread that runs. A sleep ends in time by itself.
            _ => {
                let waits = &kernel.threads[&process].waits;
                if matches!(waits, Some((Wait::Futex(_) | Wait::Files(_) | Wait::Child, _))) {
                    kernel.finish_call(process, -i64::from(libc::EINTR));
                }
            }
        }
    }
    Ok(match signal {
        _ if !kernel.processes.contains_key(&call.process) => Answer::Ended,
        libc::SIGKILL | libc::SIGSTOP | libc::SIGCONT => Answer::Return(0),
        _ => Answer::Execute,
    })
}
