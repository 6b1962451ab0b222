//! `cairn-operator`: runs the controller, prints the CRDs, renders manifests.

use std::process::ExitCode;

use cairn_operator::crd::{crds, definition};
use clap::{Parser, Subcommand};

/// Runs the ledgers that BlockchainCluster objects describe.
#[derive(Debug, Parser)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Run(cairn_operator::run::command::Arguments),
    /// Print the CRDs as YAML
    Crds,
    /// Print every object that would be written for a cluster
    Render(cairn_operator::render::Arguments),
    #[command(hide = true)]
    Task(cairn_operator::task::Arguments),
}

fn main() -> ExitCode {
    match Arguments::parse().command {
        Command::Run(arguments) => arguments.run(),
        Command::Render(arguments) => match arguments.run() {
            Ok(text) => {
                print!("{text}");
                ExitCode::SUCCESS
            }
            Err(sentence) => {
                eprintln!("{sentence}");
                ExitCode::FAILURE
            }
        },
        Command::Task(arguments) => arguments.run(),
        Command::Crds => {
            print!("{}", crds().map(|crd| definition::yaml(&crd)).join("---\n"));
            ExitCode::SUCCESS
        }
    }
}
