//! Keeps `kubectl port-forward` running on one local port. It ends whenever its pod restarts or its
//! connection is idle for long.

use std::{
    io::{self, BufRead, BufReader, Read},
    net::TcpListener,
    process::{Child, Stdio},
    sync::mpsc::{self, RecvTimeoutError},
    thread::{self, JoinHandle},
    time::Duration,
};

use super::kubectl::{Kubectl, cannot_run};

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// The bytes that are kept of the error output.
const ERROR_BYTES_MAX: u64 = 4096;

/// A local port that leads to one in Kubernetes while this exists.
pub(super) struct Forward {
    pub(super) port: u16,
    stop: mpsc::Sender<()>,
    supervisor: Option<JoinHandle<()>>,
}

/// A port of a pod or Service.
#[derive(Clone)]
pub(super) struct Remote {
    pub(super) kubectl: Kubectl,
    pub(super) namespace: String,
    /// As `pod/NAME`.
    pub(super) object: String,
    pub(super) port: u16,
}

impl Remote {
    /// Fails unless the port can be reached now.
    pub(super) fn forward(self) -> Result<Forward, String> {
        let mut process = self.spawn(0, Stdio::piped).map_err(cannot_run)?;
        let output = process.stdout.take();
        let errors = process.stderr.take();
        let (output, mut errors) = output.zip(errors).expect("both are piped");
        // kubectl writes a line for each connection, and stops forwarding when a pipe is full.
        let said = thread::spawn(move || {
            let mut kept = String::new();
            let _ = errors.by_ref().take(ERROR_BYTES_MAX).read_to_string(&mut kept);
            let _ = io::copy(&mut errors, &mut io::sink());
            kept
        });
        let mut output = BufReader::new(output);
        let mut first = String::new();
        let _ = output.read_line(&mut first);
        thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        // Forwarding from 127.0.0.1:40123 -> 9984
        match first.split(' ').find_map(|word| word.strip_prefix("127.0.0.1:")?.parse().ok()) {
            Some(port) => Ok(self.supervise(port, Some(process))),
            None => {
                end(process);
                Err(said.join().unwrap_or_default().trim().to_owned())
            }
        }
    }

    /// The local port refuses connections until the remote one can be reached.
    pub(super) fn forward_later(self) -> Result<Forward, String> {
        let free = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
        let free = free.map_err(|error| format!("no local port is free: {error}"))?;
        Ok(self.supervise(free.port(), None))
    }

    fn supervise(self, port: u16, mut process: Option<Child>) -> Forward {
        let (stop, stopped) = mpsc::channel();
        let supervisor = thread::spawn(move || {
            while stopped.recv_timeout(CHECK_EVERY) == Err(RecvTimeoutError::Timeout) {
                if !process.as_mut().is_some_and(|it| matches!(it.try_wait(), Ok(None))) {
                    process = self.spawn(port, Stdio::null).ok();
                }
            }
            process.into_iter().for_each(end);
        });
        Forward { port, stop, supervisor: Some(supervisor) }
    }

    fn spawn(&self, local: u16, output: fn() -> Stdio) -> io::Result<Child> {
        let namespace = format!("--namespace={}", self.namespace);
        let ports = format!("{local}:{}", self.port);
        let line = ["port-forward", &namespace, "--address=127.0.0.1", &self.object, &ports];
        self.kubectl.command(&line).stdin(Stdio::null()).stdout(output()).stderr(output()).spawn()
    }
}

impl Drop for Forward {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        let _ = self.supervisor.take().map(JoinHandle::join);
    }
}

fn end(mut process: Child) {
    let _ = process.kill();
    let _ = process.wait();
}
