//! Puts the amounts in the errors and notices of the library into the decimals of the command's asset.

use std::{
    collections::BTreeMap,
    fmt::Display,
    sync::{Mutex, PoisonError},
};

use cairn_base::exit::Failure;
use cairn_client::{Decimals, Error, Notice, PaymentError, ShardError, TransactionId};

use super::messages;
use crate::console::print::harmless;

/// The assets that this command pays with. Most errors and notices do not name theirs.
static PAID: Mutex<BTreeMap<TransactionId, Decimals>> = Mutex::new(BTreeMap::new());

pub(crate) fn remember_decimals(asset: TransactionId, decimals: Decimals) {
    PAID.lock().unwrap_or_else(PoisonError::into_inner).insert(asset, decimals);
}

/// The decimals of this asset, or else those that all have. `None` if they differ.
fn known(asset: Option<&TransactionId>) -> Option<Decimals> {
    let paid = PAID.lock().unwrap_or_else(PoisonError::into_inner);
    let first = paid.values().next().copied().unwrap_or_default();
    let named = asset.and_then(|id| paid.get(id)).copied();
    named.or(paid.values().all(|it| *it == first).then_some(first))
}

fn text(shares: impl Display) -> String {
    known(None).map_or_else(|| format!("{shares} (without a decimal point)"), |it| it.text(&shares))
}

/// The exit code and the sentence for an error.
pub(crate) fn failure(error: Error) -> Failure {
    in_decimals(&error).unwrap_or_else(|| messages::failure(error))
}

/// The same as [`failure`], for a command that writes nothing twice when it is repeated.
pub(crate) fn repeatable_failure(error: Error) -> Failure {
    in_decimals(&error).unwrap_or_else(|| messages::repeatable_failure(error))
}

/// `None` if the error has no amount with decimals.
fn in_decimals(error: &Error) -> Option<Failure> {
    let sentence = match error {
        Error::Payment(cause) => {
            let (asset, advice) = match &**cause {
                PaymentError::Insufficient { asset, .. } => (Some(asset), ""),
                PaymentError::OwnersAmbiguous { asset, .. } => {
                    (Some(asset), ": cairn query outputs lists them, and --spend names them")
                }
                PaymentError::TooManyOutputs { .. } | PaymentError::NamedInsufficient { .. } => {
                    (None, "")
                }
                _ => return None,
            };
            match known(asset) {
                Some(Decimals(0)) => return None,
                Some(decimals) => cause.in_decimals(decimals) + advice,
                None => format!("{cause}{advice} (these amounts lack their decimal point)"),
            }
        }
        Error::Shard(cause) if known(None) != Some(Decimals(0)) => {
            let ShardError::Scattered(held) = &**cause else { return None };
            let held = held.iter().map(|(shard, shares)| format!("{} on {shard}", text(shares)));
            format!(
                "the keys have {}: name one of these with --shard NAME, or bring the shares together with cairn asset move",
                Vec::from_iter(held).join(", ")
            )
        }
        _ => return None,
    };
    Some(Failure::general(harmless(&sentence)))
}

/// Prints a notice, or keeps it for the case that a signal ends the command.
pub(crate) fn notice(notice: &Notice<'_>) {
    match notice {
        Notice::MovingFirst { amount, from, to } => {
            note!("{} of your shares move from {from} to {to} first, and stay yours", text(amount));
        }
        Notice::JointAmountStays(amount) => {
            note!("{} stay: they are held jointly, and others have to sign", text(amount));
        }
        Notice::EscrowedAmountStays(amount) => {
            note!("{} are in escrow, and stay there: cairn escrow list shows them", text(amount));
        }
        Notice::SpendsSharedAmount(amount) => {
            note!("it spends outputs of {} that other keys can spend too", text(amount));
        }
        _ => messages::notice(notice),
    }
}
