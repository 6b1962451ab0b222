//! Handles Ctrl-C in commands that have to clean up before they exit.

use std::{
    io::Write,
    sync::{
        Arc, Once,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use cairn_base::exit::{ExitCode, Failure};
use parking_lot::Mutex;
use tokio::signal::unix::{SignalKind, signal};

/// Set by SIGINT and SIGTERM. Without [`Interrupt::listen`], these signals end the process at once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Installs the handlers. The second signal ends the process at once.
    pub(crate) fn listen() -> Result<Self, Failure> {
        Self::listen_with(None)
    }

    /// The same for a command that waits for decisions, which may take long.
    pub(crate) fn listen_while_sending() -> Result<Self, Failure> {
        Self::listen_with(Some(
            "transactions that were sent may still be committed, and repeating the command adds nothing twice; \
             waiting for their decision, Ctrl-C again ends at once",
        ))
    }

    /// `note` is printed at the first signal.
    fn listen_with(note: Option<&'static str>) -> Result<Self, Failure> {
        let interrupt = Self::default();
        let heard = Arc::clone(&interrupt.0);
        on_signal(move || {
            if heard.swap(true, Ordering::Relaxed) {
                std::process::exit(ExitCode::Interrupted as i32);
            }
            if let Some(note) = note {
                note!("\ncairn: interrupted: {note}");
            }
        })?;
        Ok(interrupt)
    }

    /// An error after a signal was received.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        if self.0.load(Ordering::Relaxed) {
            return Err(Failure::new(ExitCode::Interrupted, "interrupted"));
        }
        Ok(())
    }
}

/// What is printed when a signal ends the process.
static NOTE: Mutex<Option<String>> = Mutex::new(None);

/// Runs `wait`. If a signal ends the process meanwhile, `note` is printed first.
pub(crate) fn explained<T>(note: String, wait: impl FnOnce() -> T) -> T {
    explain(Some(note));
    let result = wait();
    explain(None);
    result
}

/// Sets the note that is printed when a signal ends the process.
pub(crate) fn explain(note: Option<String>) {
    static LISTEN: Once = Once::new();
    // Without the handler a signal ends the process too, but without the note.
    LISTEN.call_once(|| drop(on_signal(end_with_note)));
    *NOTE.lock() = note;
}

fn end_with_note() {
    if let Some(note) = &*NOTE.lock() {
        let _ = writeln!(std::io::stderr(), "\ncairn: interrupted: {note}");
    }
    std::process::exit(ExitCode::Interrupted as i32);
}

/// Calls a function for each SIGINT and SIGTERM, on a thread of its own.
fn on_signal(act: impl Fn() + Send + 'static) -> Result<(), Failure> {
    let fail =
        |error: std::io::Error| Failure::general(format!("signals cannot be handled: {error}"));
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(fail)?;
    let (mut interrupted, mut terminated) = {
        let _inside = runtime.enter();
        let listen = |kind| signal(kind).map_err(fail);
        (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?)
    };
    let listening = thread::Builder::new().name("signals".to_owned()).spawn(move || {
        runtime.block_on(async {
            loop {
                tokio::select! {
                    _ = interrupted.recv() => {}
                    _ = terminated.recv() => {}
                }
                act();
            }
        });
    });
    listening.map_err(fail)?;
    Ok(())
}
