//! `cairn link`: elects, shows, checks and carries links to other ledgers. [`moves`] has `cairn move`.

mod carry;
mod check;
mod classes;
mod comparison;
mod elect;
mod lost;
pub(crate) mod moves;
mod show;
mod sides;
mod trust;

use std::path::Path;

use cairn_base::{exit::Failure, text::bare};
use cairn_ledger::trust::Trust;
use clap::Subcommand;

use crate::{
    console::print::Printed,
    context::{Context, profile::Connection},
};

/// Reads a genesis or a trust file.
pub(crate) type ReadTrust = fn(&Path) -> Result<Trust, Failure>;

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum LinkCommand {
    /// Vote for a new link, or for other URLs or another cap, with the member key of a validator
    #[command(after_help = "\
The link comes into force when members with more than two thirds of the voting power have run the same command.
The other ledger needs a link to this one too. A vote cannot be taken back. After an error, run the command again.

Examples:
  cairn link vote south --trust south.json --other-url https://south.example:9984 --cap 10000 --key member.key
  cairn link vote south --no-cap --key member.key")]
    Vote(elect::LinkVote),
    /// List the links and their state
    #[command(after_help = "Example:\n  cairn link list")]
    List(Connection),
    /// Show a link, and how much of an asset has crossed it
    #[command(after_help = "Example:\n  cairn link show south --asset KWH")]
    Show(show::ShowLink),
    /// Compare the links and all moves of both ledgers; exit code 1 if they differ
    #[command(after_help = "Example:\n  cairn link check south")]
    Check(check::CheckLink),
    /// Carry the open moves in both directions, in place of the validators
    #[command(
        after_help = "It needs no key. Over a closed link it refunds the moves that are past their deadline.\n\n\
        Example:\n  cairn link carry south"
    )]
    Carry(carry::Carry),
    /// Vote to stop all moves over a link until it is reopened
    #[command(after_help = "Example:\n  cairn link freeze south --key member.key")]
    Freeze(elect::Freeze),
    /// Vote to open a frozen link again
    #[command(
        after_help = "Run cairn link check first. The trust file must name each recovery of the other ledger.\n\n\
        Example:\n  cairn link reopen south --trust south.json --key member.key"
    )]
    Reopen(elect::Reopen),
    /// Vote to close a link for ever, so that its open moves can be refunded
    #[command(after_help = "Example:\n  cairn link close south --yes --key member.key")]
    Close(elect::Close),
}

/// Runs `cairn link`.
pub(crate) fn run(
    command: &LinkCommand,
    context: &Context,
    read_trust: ReadTrust,
) -> Result<Printed, Failure> {
    match command {
        LinkCommand::Vote(arguments) => elect::vote(arguments, context, read_trust),
        LinkCommand::List(connection) => show::list(connection, context),
        LinkCommand::Show(arguments) => show::show(arguments, context),
        LinkCommand::Check(arguments) => check::run(arguments, context),
        LinkCommand::Carry(arguments) => carry::run(arguments, context),
        LinkCommand::Freeze(arguments) => elect::freeze(arguments, context),
        LinkCommand::Reopen(arguments) => elect::reopen(arguments, context, read_trust),
        LinkCommand::Close(arguments) => elect::close(arguments, context),
    }
}

/// Parses the name of a link or a shard, in any case.
pub(crate) fn link_name(text: &str) -> Result<String, &'static str> {
    Some(bare(text).to_ascii_lowercase()).filter(|name| !name.is_empty()).ok_or("it is empty")
}
