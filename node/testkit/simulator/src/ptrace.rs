//! Stops, inspects and resumes real threads. All `unsafe` code of the simulator is here.
#![expect(unsafe_code, reason = "the standard library and rustix have no ptrace and no seccomp")]

use std::{
    ffi::CStr,
    fs::File,
    io,
    mem::MaybeUninit,
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::{fs::FileExt, process::CommandExt},
    },
    process::Command,
};

use libc::{c_long, c_uint, sock_filter, user_regs_struct};
use rustix::process::{self, Pid, PidfdFlags, PidfdGetfdFlags, WaitOptions};

/// Why a thread has stopped.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It is about to make one of the system calls that are traced.
    BeforeCall,
    /// It has made a system call, after [`Tracee::execute_call`].
    AfterCall,
    /// It has made a thread.
    NewThread(Tracee),
    /// It has made a process. After `vfork` it must not run until that process has its own program.
    NewProcess { child: Tracee, is_vfork: bool },
    /// Its process has loaded another program.
    NewProgram,
    /// It is about to get a signal.
    Signal(i32),
    /// It is gone, with this status of `wait`.
    Ended(i32),
}

/// A thread that is traced. It is stopped, except within [`Tracee::resume`] and until the next [`Tracee::wait`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tracee(pub(crate) Pid);

impl Tracee {
    /// Starts a program that stops before each of these system calls, as all its descendants do. It returns stopped
    /// before the program's first instruction. All of them are killed when the calling thread ends.
    pub(crate) fn spawn(command: &mut Command, calls: &[c_long]) -> io::Result<Self> {
        let mut filter = filter(calls);
        // SAFETY: the closure makes only system calls, with a filter that it owns.
        unsafe {
            command.pre_exec(move || {
                let program =
                    libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
                // Hash tables take their seeds from addresses too.
                checked(libc::personality(libc::ADDR_NO_RANDOMIZE as _).into())?;
                checked(libc::ptrace(libc::PTRACE_TRACEME, 0, 0_usize, 0_usize))?;
                checked(
                    libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_usize, 0_usize, 0_usize, 0_usize)
                        .into(),
                )?;
                // Without the flag, some kernels slow the process down against speculative execution.
                let mode = libc::SECCOMP_SET_MODE_FILTER;
                let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
                checked(libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program))
            });
        }
        let tracee = Self(Pid::from_child(&command.spawn()?));
        tracee.wait()?;
        let options = libc::PTRACE_O_TRACESECCOMP
            | libc::PTRACE_O_TRACESYSGOOD
            | libc::PTRACE_O_TRACECLONE
            | libc::PTRACE_O_TRACEFORK
            | libc::PTRACE_O_TRACEVFORK
            | libc::PTRACE_O_TRACEEXEC
            | libc::PTRACE_O_EXITKILL;
        tracee.request(libc::PTRACE_SETOPTIONS, options as usize)?;
        Ok(tracee)
    }

    /// Lets it run, with a signal or 0.
    pub(crate) fn resume(self, signal: i32) -> io::Result<()> {
        self.request(libc::PTRACE_CONT, signal as usize)
    }

    /// Waits until it stops or ends. The first thread of a process ends only after all others were waited for.
    pub(crate) fn wait(self) -> io::Result<Stop> {
        let options = WaitOptions::from_bits_retain(libc::__WALL as u32);
        let waited = rustix::io::retry_on_intr(|| process::waitpid(Some(self.0), options))?;
        let status = waited.ok_or_else(|| io::Error::other("waitpid did not wait"))?.1.as_raw();
        if !libc::WIFSTOPPED(status) {
            return Ok(Stop::Ended(status));
        }
        Ok(match status >> 16 {
            libc::PTRACE_EVENT_SECCOMP => Stop::BeforeCall,
            libc::PTRACE_EVENT_CLONE => Stop::NewThread(self.child()?),
            event @ (libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK) => Stop::NewProcess {
                child: self.child()?,
                is_vfork: event == libc::PTRACE_EVENT_VFORK,
            },
            libc::PTRACE_EVENT_EXEC => Stop::NewProgram,
            _ if libc::WSTOPSIG(status) == libc::SIGTRAP | 0x80 => Stop::AfterCall,
            _ => Stop::Signal(libc::WSTOPSIG(status)),
        })
    }

    /// Lets the real kernel execute the system call before which it stopped. Returns the registers after it.
    pub(crate) fn execute_call(self) -> io::Result<user_regs_struct> {
        self.request(libc::PTRACE_SYSCALL, 0)?;
        match self.wait()? {
            Stop::AfterCall => self.registers(),
            other => Err(io::Error::other(format!("a system call ended with {other:?}"))),
        }
    }

    pub(crate) fn registers(self) -> io::Result<user_regs_struct> {
        let mut registers = MaybeUninit::<user_regs_struct>::uninit();
        // SAFETY: the kernel fills the whole structure, or the call fails.
        unsafe {
            checked(libc::ptrace(
                libc::PTRACE_GETREGS,
                self.id(),
                0_usize,
                registers.as_mut_ptr(),
            ))?;
            Ok(registers.assume_init())
        }
    }

    pub(crate) fn set_registers(self, registers: &user_regs_struct) -> io::Result<()> {
        // SAFETY: the kernel only reads the structure.
        checked(unsafe {
            libc::ptrace(libc::PTRACE_SETREGS, self.id(), 0_usize, &raw const *registers)
        })
    }

    pub(crate) fn id(self) -> i32 {
        self.0.as_raw_pid()
    }

    /// The thread or process that it has just made, once that has stopped.
    fn child(self) -> io::Result<Self> {
        let mut id: libc::c_ulong = 0;
        // SAFETY: the kernel writes one `c_ulong`.
        checked(unsafe {
            libc::ptrace(libc::PTRACE_GETEVENTMSG, self.id(), 0_usize, &raw mut id)
        })?;
        let child =
            Self(Pid::from_raw(id as i32).ok_or_else(|| io::Error::other("a child has no id"))?);
        child.wait()?;
        Ok(child)
    }

    /// Makes a request whose argument is a number.
    fn request(self, request: c_uint, number: usize) -> io::Result<()> {
        // SAFETY: the callers' requests take no pointer.
        checked(unsafe { libc::ptrace(request as _, self.id(), 0_usize, number) })
    }
}

/// Makes the calls that containers and old kernels refuse, with a process that never runs.
pub(crate) fn probe() -> io::Result<()> {
    let tracee = Tracee::spawn(&mut Command::new(std::env::current_exe()?), &[])?;
    let copied = Access::to(tracee).and_then(|access| access.file(0));
    process::kill_process(tracee.0, process::Signal::KILL)?;
    tracee.wait()?;
    copied.map(drop)
}

/// The memory and the open files of a traced process.
pub(crate) struct Access {
    memory: File,
    process: OwnedFd,
}

impl Access {
    /// Holds until the process loads another program.
    pub(crate) fn to(process: Tracee) -> io::Result<Self> {
        let path = format!("/proc/{}/mem", process.id());
        let memory = File::options().read(true).write(true).open(path)?;
        Ok(Self { memory, process: process::pidfd_open(process.0, PidfdFlags::empty())? })
    }

    pub(crate) fn bytes(&self, address: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.memory.read_exact_at(&mut bytes, address)?;
        Ok(bytes)
    }

    pub(crate) fn array<const N: usize>(&self, address: u64) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.memory.read_exact_at(&mut bytes, address)?;
        Ok(bytes)
    }

    pub(crate) fn word(&self, address: u64) -> io::Result<u64> {
        self.array(address).map(u64::from_le_bytes)
    }

    pub(crate) fn write(&self, address: u64, bytes: &[u8]) -> io::Result<()> {
        self.memory.write_all_at(bytes, address)
    }

    pub(crate) fn write_words(&self, address: u64, words: &[u64]) -> io::Result<()> {
        self.write(address, &words.iter().flat_map(|it| it.to_le_bytes()).collect::<Vec<_>>())
    }

    /// A copy of a descriptor, which shares the offset, flags and locks. `None`: the descriptor is not open.
    pub(crate) fn file(&self, descriptor: u64) -> io::Result<Option<File>> {
        match process::pidfd_getfd(&self.process, descriptor as i32, PidfdGetfdFlags::empty()) {
            Ok(copy) => Ok(Some(copy.into())),
            Err(rustix::io::Errno::BADF) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

/// Whether a file has one of these events of `poll` now, or an error.
pub(crate) fn is_ready(file: &File, events: i16) -> bool {
    let mut entry = libc::pollfd { fd: file.as_raw_fd(), events, revents: 0 };
    // SAFETY: the kernel gets one entry.
    unsafe { libc::poll(&raw mut entry, 1, 0) > 0 }
}

/// Where a function begins in the vDSO. `None`: this kernel lacks it.
pub(crate) fn offset_in_vdso(function: &CStr) -> Option<u64> {
    // SAFETY: the names end with zeros, and no library is loaded.
    let (address, start) = unsafe {
        let vdso = libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD);
        (libc::dlsym(vdso, function.as_ptr()) as u64, libc::getauxval(libc::AT_SYSINFO_EHDR))
    };
    address.checked_sub(start)
}

/// A seccomp filter that stops before these system calls, and allows all others.
fn filter(calls: &[c_long]) -> Vec<sock_filter> {
    let step =
        |code: u32, jt: usize, k: u32| sock_filter { code: code as u16, jt: jt as u8, jf: 0, k };
    let mut steps = vec![step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0)];
    for (at, call) in calls.iter().enumerate() {
        steps.push(step(
            libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K,
            calls.len() - at,
            *call as u32,
        ));
    }
    steps.extend(
        [libc::SECCOMP_RET_ALLOW, libc::SECCOMP_RET_TRACE].map(|it| step(libc::BPF_RET, 0, it)),
    );
    steps
}

fn checked(result: c_long) -> io::Result<()> {
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
