//! One request: the signer reads the message to its end, and writes the signature. So `socat` or systemd
//! can put any signing command behind a socket.

use std::{
    io::{self, Read, Write},
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    thread::{self, JoinHandle},
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use cairn_base::{
    clock::Stopwatch,
    exit::{ExitCode, Failure},
};
use cairn_ledger::{
    ids::PublicKey,
    signature::{self, Claim},
};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
};

use crate::member::file::{Settings, Transport};

/// The bytes that are kept of an answer, and of a command's error output.
const OUTPUT_BYTES_MAX: u64 = 2048;

const POLL_EVERY: Duration = Duration::from_millis(5);

/// Why there is no signature. The message has no output of the signer, so clients and peers may see it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignerError {
    /// The command cannot be run, or the socket fails.
    #[error("the signer of the member key cannot be reached: {0}")]
    Unreachable(String),
    /// This other user could choose a program that runs with the rights of this process.
    #[error(
        "the signer file or its directory belongs to the user {0}, so its command is not run: run cairn as that user"
    )]
    ForeignFile(u32),
    /// It has not answered within this time.
    #[error("the signer of the member key did not answer within {} s", .0.as_secs())]
    Timeout(Duration),
    /// The command has failed, with this error output.
    #[error("the signer of the member key failed ({0})")]
    Failed(ExitStatus, String),
    /// The answer has so many bytes, and is no signature.
    #[error(
        "the signer of the member key answered with {0} bytes that are no signature: expected 64 bytes, raw, in hex or in base64"
    )]
    Malformed(usize),
    /// The signature is not valid for this key.
    #[error(
        "the signer's signature is not valid for the member key {0}: it must use that key, and Ed25519 without prehashing; after a rotation in a KMS, name the earlier version of the key"
    )]
    WrongKey(PublicKey),
    /// Two signatures of one message differ.
    #[error(
        "the signer of the member key signs one message in different ways: it must be deterministic, as in RFC 8032"
    )]
    NotDeterministic,
    /// This process has reached its own limit of requests.
    #[error("the signer of the member key was asked too often: try again in a minute")]
    Busy,
}

impl SignerError {
    /// The message and the error output of the command, for the log and the terminal.
    pub fn detailed(&self) -> String {
        match self {
            Self::Failed(_, output) if !output.is_empty() => format!("{self}: {output}"),
            _ => self.to_string(),
        }
    }

    /// Whether it may pass without a change of the configuration.
    pub fn is_transient(&self) -> bool {
        !matches!(self, Self::ForeignFile(_) | Self::WrongKey(_) | Self::NotDeterministic)
    }
}

impl From<SignerError> for Failure {
    fn from(error: SignerError) -> Self {
        Self::new(ExitCode::Key, error.detailed())
    }
}

impl From<SignerError> for String {
    fn from(error: SignerError) -> Self {
        error.to_string()
    }
}

/// Asks for a signature, and verifies it.
pub(crate) fn ask(settings: &Settings, message: &[u8]) -> Result<[u8; 64], SignerError> {
    let answer = match &settings.transport {
        Transport::Command { program, arguments, directory } => {
            if let Some(owner) = settings.foreign_owner {
                return Err(SignerError::ForeignFile(owner));
            }
            let mut command = Command::new(program);
            command.args(arguments).current_dir(directory).process_group(0);
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
            ask_command(command.spawn().map_err(unreachable(program))?, message, settings.timeout)
        }
        // The caller may be a thread of a runtime, on which no other runtime can block.
        Transport::Socket(path) => thread::scope(|scope| {
            let asked = scope.spawn(|| ask_socket(path, message, settings.timeout));
            asked.join().expect("a request does not panic")
        }),
    }?;
    let signature = decode(&answer).ok_or(SignerError::Malformed(answer.len()))?;
    let key = settings.public_key;
    let holds = signature::holds(&Claim { key, message, signature });
    if holds { Ok(signature) } else { Err(SignerError::WrongKey(key)) }
}

fn ask_command(mut child: Child, message: &[u8], limit: Duration) -> Result<Vec<u8>, SignerError> {
    let started = Stopwatch::start();
    let answer = collect(child.stdout.take());
    let errors = collect(child.stderr.take());
    // A message fits into the pipe. If the command does not read it, its status says why.
    let _ = child.stdin.take().map(|mut input| input.write_all(message));
    while started.elapsed() < limit {
        match child.try_wait() {
            Ok(Some(status)) if status.success() && answer.is_finished() => {
                return Ok(answer.join().unwrap_or_default());
            }
            Ok(Some(status)) if !status.success() && errors.is_finished() => {
                let errors = errors.join().unwrap_or_default();
                let line = String::from_utf8_lossy(&errors).trim().replace(char::is_control, " ");
                return Err(SignerError::Failed(status, line));
            }
            Ok(_) | Err(_) => thread::sleep(POLL_EVERY),
        }
    }
    // The whole group, because a script leaves its programs running.
    let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    // A process that hangs in a driver does not end at once.
    thread::spawn(move || child.wait());
    Err(SignerError::Timeout(limit))
}

/// Reads a pipe to its end, and keeps the beginning.
fn collect(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<Vec<u8>> {
    let mut pipe = pipe.expect("the output is piped");
    thread::spawn(move || {
        let mut kept = Vec::new();
        let _ = pipe.by_ref().take(OUTPUT_BYTES_MAX).read_to_end(&mut kept);
        let _ = io::copy(&mut pipe, &mut io::sink());
        kept
    })
}

/// Uses tokio, because the standard library connects without a time limit.
fn ask_socket(path: &Path, message: &[u8], limit: Duration) -> Result<Vec<u8>, SignerError> {
    let exchange = async {
        let mut stream = UnixStream::connect(path).await?;
        let mut answer = Vec::new();
        stream.write_all(message).await?;
        stream.shutdown().await?;
        stream.take(OUTPUT_BYTES_MAX).read_to_end(&mut answer).await?;
        io::Result::Ok(answer)
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(unreachable(path))?;
    let answer = runtime.block_on(async { tokio::time::timeout(limit, exchange).await });
    answer.map_err(|_| SignerError::Timeout(limit))?.map_err(unreachable(path))
}

fn unreachable(path: &Path) -> impl Fn(io::Error) -> SignerError {
    move |error| SignerError::Unreachable(format!("{}: {error}", path.display()))
}

fn decode(answer: &[u8]) -> Option<[u8; 64]> {
    answer.try_into().ok().or_else(|| {
        let text: Vec<u8> = answer.iter().copied().filter(|it| !it.is_ascii_whitespace()).collect();
        // Vault writes `vault:vVERSION:BASE64`.
        let text = match text.strip_prefix(b"vault:v") {
            Some(rest) => rest.splitn(2, |it| *it == b':').nth(1)?,
            None => &text[..],
        };
        hex::decode(text).ok().or_else(|| STANDARD.decode(text).ok())?.try_into().ok()
    })
}
