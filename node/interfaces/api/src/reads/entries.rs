//! Completes the movements of an account statement from their transactions, and balances from the registry.
//!
//! The index of accounts never removes a row, so it must not have metadata, which can be erased.

use std::collections::{BTreeMap, btree_map::Entry};

use cairn_api_types::{
    Raw,
    accounts::{Balance, BalanceEntry, MoveReference, Movement, OpenEscrow, StatementEntry},
};
use cairn_ledger::{
    block::Place,
    class::{Power, RegisterRules},
    ids::{Height, PublicKey, TransactionId},
    terms::Subject,
};
use cairn_query::{Query, StoreError};
use serde_json::value::{RawValue, to_raw_value};

use super::{catalog::parsed_at, stored::StoredTransaction};

/// Makes an entry for each movement, in order. It leaves out the rest once it has read more than `bytes_max` bytes.
pub fn complete_movements(
    query: &Query,
    movements: &[Movement],
    bytes_max: usize,
) -> Result<Vec<StatementEntry>, StoreError> {
    let _scope = query.rehearse_up_to(bytes_max, movements, |movement| {
        let place = Place { height: movement.decided.height, index: movement.decided.index };
        let rules = asset_rules(query, movement.asset_id, place.height);
        rules.and(query.body_of(place)).map(|body| body.len())
    });
    let mut entries = Vec::new();
    let mut bytes = 0;
    let mut decimals_by_asset = BTreeMap::new();
    for movement in movements {
        if bytes > bytes_max {
            break;
        }
        let place = Place { height: movement.decided.height, index: movement.decided.index };
        let stored = StoredTransaction::read(query, place, None)?;
        bytes += stored.size_bytes;
        let mut entry = StatementEntry::from(movement.clone());

        // A lock can also pay keys of this ledger, which have no part in the move. So it counts as a move only for a
        // key that has lost shares in one of its four amounts: own, joint, or in escrow as receiver or sender.
        let has_lost_shares = <[i128; 4]>::from(movement.net).iter().any(|amount| *amount < 0);
        let has_locked = stored.terms.lock.is_some() && has_lost_shares;
        if (has_locked || stored.terms.payout().is_some())
            && let Some(record) = parsed_at(query, place)?.moved()
        {
            entry.moved = Some(MoveReference::from(record));
            // A lock gets its receivers on the other ledger as counterparties. An arrival gets no payers, because only
            // signers count as payers, and the lock was signed on the other ledger.
            if has_locked {
                cairn_accounts::add_counterparties(&mut entry.movement, record.receiver.keys());
            }
        }

        entry.metadata = match stored.metadata {
            Some(metadata) if stored.erased.is_none() => remove_terms(metadata),
            _ => None,
        };
        entry.erased = stored.erased;
        if stored.register.repays.is_some() {
            entry.refund_of = query.refunded_payment(place)?;
        }
        entry.authority = stored.register.authority;
        // The decimal places of an asset never change, so the height of its first movement serves for all.
        entry.decimals = match decimals_by_asset.entry(movement.asset_id) {
            Entry::Occupied(occupied) => *occupied.get(),
            Entry::Vacant(vacant) => {
                *vacant.insert(asset_rules(query, movement.asset_id, place.height)?.decimals)
            }
        };
        entries.push(entry);
    }
    Ok(entries)
}

/// Adds to a balance its decimal places, and the freeze and the expiry that stop its shares at `as_of`.
pub fn complete_balance(
    query: &Query,
    owner: PublicKey,
    balance: Balance,
    as_of: Height,
) -> Result<BalanceEntry, StoreError> {
    let mut entry = BalanceEntry::from(balance);
    let rules = asset_rules(query, balance.asset_id, as_of)?;
    entry.decimals = rules.decimals;
    if rules.expires_field.is_some() {
        let figures =
            query.in_registry(|registry, view| registry.figures(view, balance.asset_id))?;
        entry.expires_ms = figures.expires_ms;
    }
    if rules.grants(Power::Freeze)
        && let Some(class) = query.class_reference(balance.asset_id)?
    {
        // If the asset is not frozen, its owner may be.
        for subject in [Subject::Asset(balance.asset_id), Subject::Key(owner)] {
            let freezes = query.freezes(&class.name, subject, as_of)?;
            if freezes.frozen {
                entry.frozen_by = freezes.id;
                break;
            }
        }
    }
    Ok(entry)
}

/// Adds the decimal places, and the freeze and the expiry that stop the claim.
///
/// The output of an escrow lists both parties, so a freeze of either party stops the claim.
pub(crate) fn complete_escrow(
    query: &Query,
    mut escrow: OpenEscrow,
    as_of: Height,
) -> Result<OpenEscrow, StoreError> {
    // `complete_balance` reads only the asset of a balance, so the amounts may be zero.
    let balance = Balance { asset_id: escrow.asset_id, home: escrow.home, amounts: [0; 4].into() };
    let BalanceEntry { decimals, mut frozen_by, expires_ms, .. } =
        complete_balance(query, escrow.sender, balance, as_of)?;
    if frozen_by.is_none() {
        frozen_by = complete_balance(query, escrow.receiver, balance, as_of)?.frozen_by;
    }
    (escrow.decimals, escrow.frozen_by, escrow.expires_ms) = (decimals, frozen_by, expires_ms);
    Ok(escrow)
}

/// The rules of an asset. A record has those of the version that its owner had accepted at `as_of`. Before protocol 4
/// there are none, and nothing is read.
pub(crate) fn asset_rules(
    query: &Query,
    asset: TransactionId,
    as_of: Height,
) -> Result<RegisterRules, StoreError> {
    if query.history().rules().has_registers() {
        query.accepted_rules(asset, as_of)
    } else {
        Ok(RegisterRules::default())
    }
}

/// Removes `$cairn` from metadata, and keeps the other values as they were written; `None` if there are no others.
fn remove_terms(metadata: Box<RawValue>) -> Raw {
    let members = serde_json::from_str::<BTreeMap<String, Box<RawValue>>>(metadata.get());
    let Ok(mut members) = members else { return Some(metadata) };
    members.remove("$cairn");
    if members.is_empty() {
        return None;
    }
    to_raw_value(&members).ok()
}
