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
    /// Vote for a new link, or to change the URLs or the cap of a link; --key is a member key
    Vote(elect::LinkVote),
    /// List the links and their state
    List(Connection),
    /// Show a link, and how much of an asset has crossed it
    Show(show::ShowLink),
    /// Compare the links and all moves of both ledgers; exit code 1 if they differ
    Check(check::CheckLink),
    /// Deliver the open moves in both directions yourself, in place of the validators
    Carry(carry::Carry),
    /// Vote to stop all moves over a link until it is reopened
    Freeze(elect::Freeze),
    /// Vote to open a frozen link again
    Reopen(elect::Reopen),
    /// Vote to close a link for ever, so that its open moves can be refunded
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
