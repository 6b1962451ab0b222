//! `cairn-operator task`: what the pods of a ledger's components run. Each task has only the Secrets that its pod
//! mounts. The flags are no interface: the operator writes them for its own image.

pub mod secrets;
mod tikv;

use std::{error::Error, process::ExitCode};

use clap::{Args, Subcommand};

/// Run the work of a pod that the operator has made
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Prepare or accompany a server of a managed TiKV
    Tikv(tikv::Arguments),
    Secrets(secrets::Arguments),
}

impl Arguments {
    /// Runs the task, and returns the exit code of the process. The last line of a failure says why.
    #[must_use]
    pub fn run(self) -> ExitCode {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        match runtime.map_err(Box::from).and_then(|runtime| runtime.block_on(self.task.run())) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("{error}");
                ExitCode::FAILURE
            }
        }
    }
}

impl Task {
    async fn run(self) -> Result<(), Box<dyn Error>> {
        match self {
            Self::Tikv(arguments) => arguments.run().await,
            Self::Secrets(arguments) => Ok(arguments.run().await?),
        }
    }
}
