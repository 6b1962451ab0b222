//! Reads, writes and waits on files, pipes and sockets.

use std::{
    fs::{self, File, Metadata},
    io::{self, Seek, Write},
    os::{
        fd::AsRawFd,
        unix::fs::{FileTypeExt, MetadataExt},
    },
};

use rustix::fs::{FlockOperation, OFlags, fcntl_getfl, flock};
use socket2::SockRef;

use super::{Answer, Call, Wait, time};
use crate::{
    Error,
    kernel::{Kernel, MICROSECOND, MILLISECOND, Time},
    ptrace::{Access, is_ready},
};

/// A pipe or a socket that is ready takes so many bytes without waiting.
const READY_BYTES: u64 = 4096;

/// A sync takes between these times.
const SYNC_TIME_MIN: Time = 100 * MICROSECOND;
const SYNC_TIME_MAX: Time = 2 * MILLISECOND;

/// The size of every disk, and of its blocks.
const DISK_BYTES: u64 = 100 << 30;
const BLOCK_BYTES: u64 = 4096;

/// The devices `/dev/random` and `/dev/urandom`.
const RANDOM_DEVICES: [u64; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];

/// The file in the first argument. `None`: the real kernel will refuse the call.
fn file(kernel: &Kernel, call: &Call) -> io::Result<Option<(File, Metadata)>> {
    let Some(file) = kernel.access(call).file(call.arguments[0])? else { return Ok(None) };
    let metadata = file.metadata()?;
    Ok(Some((file, metadata)))
}

fn may_wait(call: &Call, file: &File) -> io::Result<bool> {
    let flags = match call.number {
        libc::SYS_recvfrom | libc::SYS_sendto => call.arguments[3],
        libc::SYS_recvmsg | libc::SYS_sendmsg => call.arguments[2],
        _ => 0,
    };
    Ok(flags as i32 & libc::MSG_DONTWAIT == 0 && !fcntl_getfl(file)?.contains(OFlags::NONBLOCK))
}

/// The answer to a call that would wait for this event of `poll`. `None`: the call would not wait.
pub(super) fn wait_for(
    kernel: &Kernel,
    call: &mut Call,
    file: &File,
    event: i16,
) -> io::Result<Option<Answer>> {
    if !may_wait(call, file)? || is_ready(file, event) {
        return Ok(None);
    }
    let socket = SockRef::from(file);
    let timeout =
        if event == libc::POLLIN { socket.read_timeout() } else { socket.write_timeout() };
    Ok(Some(if kernel.is_over(call, timeout.ok().flatten().map(|it| it.as_nanos() as Time)) {
        Answer::error(libc::EAGAIN)
    } else {
        Answer::Wait(Wait::Files(vec![(file.try_clone()?, event)]))
    }))
}

pub(super) fn read(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let Some((mut file, metadata)) = file(kernel, call)? else { return Ok(Answer::Execute) };
    if metadata.is_file() {
        let bad_pages = &kernel.machine_of(call).disk.bad_pages;
        if call.number == libc::SYS_read && !bad_pages.is_empty() {
            let offset = file.stream_position()?;
            if bad_pages.fail_read(&metadata, &(offset..offset + call.arguments[2])) {
                return Ok(Answer::error(libc::EIO));
            }
        }
        // Real processor time and memory would make runs differ. Files of `/proc` have no length.
        let path = || fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()));
        let is_usage = metadata.len() == 0
            && path().is_ok_and(|it| it.starts_with("/proc") && it.ends_with("stat"));
        return Ok(if is_usage { Answer::error(libc::EACCES) } else { Answer::Execute });
    }
    if metadata.file_type().is_char_device() && RANDOM_DEVICES.contains(&metadata.rdev()) {
        let [_, address, length, ..] = call.arguments;
        let bytes = kernel.random_bytes(length as usize);
        kernel.access(call).write(address, &bytes)?;
        return Ok(Answer::Return(length as i64));
    }
    Ok(wait_for(kernel, call, &file, libc::POLLIN)?.unwrap_or(Answer::Execute))
}

pub(super) fn read_at(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    if kernel.machine_of(call).disk.bad_pages.is_empty() {
        return Ok(Answer::Execute);
    }
    let Some((_, metadata)) = file(kernel, call)? else { return Ok(Answer::Execute) };
    let [_, _, length, offset, ..] = call.arguments;
    let fails =
        kernel.machine_of(call).disk.bad_pages.fail_read(&metadata, &(offset..offset + length));
    Ok(if fails { Answer::error(libc::EIO) } else { Answer::Execute })
}

/// The address and the length of each piece that a call writes.
fn pieces(access: &Access, call: &Call) -> io::Result<Vec<(u64, u64)>> {
    let [_, second, third, ..] = call.arguments;
    let (list, count) = match call.number {
        libc::SYS_writev | libc::SYS_pwritev => (second, third),
        libc::SYS_sendmsg => (access.word(second + 16)?, access.word(second + 24)?),
        _ => return Ok(vec![(second, third)]),
    };
    (0..count)
        .map(|at| Ok((access.word(list + 16 * at)?, access.word(list + 16 * at + 8)?)))
        .collect()
}

pub(super) fn write(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let Some((mut file, metadata)) = file(kernel, call)? else { return Ok(Answer::Execute) };
    if metadata.is_file() {
        return write_to_disk(kernel, call, &file, &metadata);
    }
    if !may_wait(call, &file)? {
        return Ok(Answer::Execute);
    }
    if let Some(answer) = wait_for(kernel, call, &file, libc::POLLOUT)? {
        return Ok(answer);
    }
    // The real call would wait until all is written. A short write is as valid.
    let pieces = pieces(kernel.access(call), call)?;
    match pieces.iter().find(|(_, length)| *length > 0) {
        Some((address, length)) if pieces.iter().map(|it| it.1).sum::<u64>() > READY_BYTES => {
            let bytes = kernel.access(call).bytes(*address, READY_BYTES.min(*length) as usize)?;
            Ok(Answer::of(file.write(&bytes)))
        }
        _ => Ok(Answer::Execute),
    }
}

fn write_to_disk(
    kernel: &mut Kernel,
    call: &Call,
    mut file: &File,
    metadata: &Metadata,
) -> Result<Answer, Error> {
    let [descriptor, address, length, offset, ..] = call.arguments;
    if (metadata.dev(), metadata.ino()) == kernel.faults_file {
        let text = kernel.access(call).bytes(address, length as usize)?;
        kernel.inject(serde_json::from_slice(&text).map_err(io::Error::from)?)?;
        let lives = kernel.processes.contains_key(&call.process);
        return Ok(if lives { Answer::Return(length as i64) } else { Answer::Ended });
    }
    // The log of a process goes to another disk.
    if [libc::STDOUT_FILENO, libc::STDERR_FILENO].contains(&(descriptor as i32)) {
        return Ok(Answer::Execute);
    }
    let flags = fcntl_getfl(file).map_err(io::Error::from)?;
    let offset = match call.number {
        _ if flags.contains(OFlags::APPEND) => metadata.len(),
        libc::SYS_pwrite64 | libc::SYS_pwritev => offset,
        _ => file.stream_position()?,
    };
    let end = offset + pieces(kernel.access(call), call)?.iter().map(|it| it.1).sum::<u64>();
    let disk = &mut kernel.machine_of(call).disk;
    if disk.bad_pages.fail_write(metadata, &(offset..end)) {
        return Ok(Answer::error(libc::EIO));
    }
    if !disk.allocate(end.saturating_sub(metadata.len())) {
        return Ok(Answer::error(libc::ENOSPC));
    }
    if !flags.intersects(OFlags::SYNC) {
        disk.note_write(file, metadata, offset..end)?;
    }
    Ok(Answer::Execute)
}

/// Nothing is really synced: the real machine does not lose power.
pub(super) fn sync(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let Some((_, metadata)) = file(kernel, call)? else { return Ok(Answer::Execute) };
    let time = SYNC_TIME_MIN + kernel.random.below(SYNC_TIME_MAX - SYNC_TIME_MIN);
    if !kernel.is_over(call, Some(time)) {
        return Ok(Answer::Wait(Wait::Time));
    }
    if kernel.machine_of(call).disk.sync(&metadata) {
        return Ok(Answer::Return(0));
    }
    kernel.cut_power(kernel.processes[&call.process].machine)?;
    Ok(Answer::Ended)
}

pub(super) fn allocate(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let Some((_, metadata)) = file(kernel, call)? else { return Ok(Answer::Execute) };
    let growth = (call.arguments[2] + call.arguments[3]).saturating_sub(metadata.len());
    Ok(if kernel.machine_of(call).disk.allocate(growth) {
        Answer::Execute
    } else {
        Answer::error(libc::ENOSPC)
    })
}

pub(super) fn free_space(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    if call.execute()? == 0 {
        let free = kernel.machine_of(call).disk.free_bytes.unwrap_or(DISK_BYTES / 2) / BLOCK_BYTES;
        let kind = libc::EXT4_SUPER_MAGIC as u64;
        let start = [kind, BLOCK_BYTES, DISK_BYTES / BLOCK_BYTES, free, free];
        kernel.access(call).write_words(call.arguments[1], &start)?;
    }
    Ok(Answer::Execute)
}

/// A call that would wait for a lock tries again each millisecond.
pub(super) fn lock(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let operation = match call.arguments[1] as i32 {
        libc::LOCK_SH => FlockOperation::NonBlockingLockShared,
        libc::LOCK_EX => FlockOperation::NonBlockingLockExclusive,
        _ => return Ok(Answer::Execute),
    };
    let Some((file, _)) = file(kernel, call)? else { return Ok(Answer::Execute) };
    if flock(&file, operation) != Err(rustix::io::Errno::WOULDBLOCK) {
        return Ok(Answer::Execute);
    }
    call.deadline = Some(kernel.now + MILLISECOND);
    Ok(Answer::Wait(Wait::Time))
}

/// A timeout of `poll` or `epoll_wait`, where a negative one means none.
fn milliseconds(argument: u64) -> Option<Time> {
    Time::try_from(argument as i32).ok().map(|it| it * MILLISECOND)
}

pub(super) fn epoll_wait(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let file = kernel.access(call).file(call.arguments[0])?;
    let Some(file) = file.filter(|it| !is_ready(it, libc::POLLIN)) else {
        return Ok(Answer::Execute);
    };
    Ok(if kernel.is_over(call, milliseconds(call.arguments[3])) {
        Answer::Return(0)
    } else {
        Answer::Wait(Wait::Files(vec![(file, libc::POLLIN)]))
    })
}

pub(super) fn poll(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let [list, count, timeout, ..] = call.arguments;
    let access = kernel.access(call);
    let timeout = if call.number == libc::SYS_poll {
        milliseconds(timeout)
    } else {
        time::timespec(access, timeout)?
    };
    if timeout == Some(0) {
        return Ok(Answer::Execute);
    }
    let mut files = Vec::new();
    // A `pollfd` has a descriptor in four bytes, the wanted events in two, and the found events in two.
    for at in (0..count).map(|at| list + 8 * at) {
        let entry = access.word(at)?;
        let descriptor = entry as i32;
        let events = (entry >> 32) as i16;
        access.write(at + 6, &[0, 0])?;
        match access.file(descriptor as u64)? {
            _ if descriptor < 0 => {}
            Some(file) if !is_ready(&file, events) => files.push((file, events)),
            _ => return Ok(Answer::Execute),
        }
    }
    Ok(if kernel.is_over(call, timeout) {
        Answer::Return(0)
    } else {
        Answer::Wait(Wait::Files(files))
    })
}
