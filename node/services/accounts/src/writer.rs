//! Turns blocks into rows. After an error the table has a part of a block, and must not be flushed.

use std::sync::Arc;

use cairn_api_types::{
    Action, AssetHome, DecisionTime, Reference,
    accounts::{Amounts, OpenEscrow},
};
use cairn_ledger::{
    block::Block,
    execution::Outcome,
    ids::{Height, PublicKey},
    transaction,
};
use cairn_store::StoreError;

use crate::{
    posting::Posting,
    roster::Roster,
    rows::{FORMAT, Family, LastBlock, Owners, Shares, Totals, ordinal},
    series::Series,
    table::{Result, Table},
};

pub(crate) const LAST_BLOCK: &[u8] = &[Family::LastBlock as u8];

/// Adds the block after the last one.
pub(crate) fn add_block(table: &Table, block: &Block) -> Result<()> {
    let header = &block.header;
    let (height, time_ms) = (header.height, header.time_ms);
    if table.get::<LastBlock>(LAST_BLOCK)?.is_some_and(|last| last.block != header.parent) {
        return Err(table.unusable(format_args!("block {height} is of another branch")));
    }
    let (indexes, bodies): (Vec<u32>, Vec<_>) = (0..)
        .zip(block.body.iter().zip(&block.outcomes))
        .filter(|(_, (_, outcome))| **outcome == Outcome::Committed)
        .map(|(index, (bytes, _))| (index, Arc::clone(bytes)))
        .unzip();
    for (index, parsed) in indexes.into_iter().zip(transaction::parse_all_stored(&bodies)) {
        if let Some(posting) = Posting::of(&parsed.map_err(|_| StoreError::Damaged { height })?) {
            post(table, &posting, DecisionTime { height, index, time_ms })?;
        }
    }
    let last = LastBlock { format: FORMAT, chain: header.chain, height, block: header.id() };
    table.put(LAST_BLOCK.to_vec(), &last);
    Ok(())
}

/// Adds one transaction.
pub(crate) fn post(table: &Table, posting: &Posting, decided: DecisionTime) -> Result<()> {
    let (asset, height) = (posting.asset, decided.height);
    let supply = Series(table, Family::Supply.key(&asset));
    let is_create = posting.inputs.is_empty();
    let before = if asset == posting.id { None } else { supply.at::<Totals>(height)? };
    // Votes and revocations spend outputs that are not shares.
    if !is_create && before.is_none() {
        return Ok(());
    }
    let writer = PostingWriter { table, posting, height };
    let spent = writer.spend_inputs()?;
    let home = before.map_or(posting.home, |it| it.home);
    writer.add_outputs(home)?;
    supply.update(height, |mut totals: Totals| {
        for (owners, amount) in posting.net(&spent) {
            writer.change_holding(owners, amount, &mut totals.holders)?;
            match posting.action {
                Some(Action::Arrive) => totals.moved_in += amount,
                Some(Action::Refund) => totals.moved_out -= amount,
                _ if is_create => totals.issued += amount,
                _ => {}
            }
        }
        totals.retired += i128::from(posting.retired);
        totals.moved_out += i128::from(posting.locked);
        Ok(Totals { home, ..totals })
    })?;
    let place = ordinal(height, decided.index);
    for (key, mut movement) in posting.movements(&spent, decided) {
        movement.home = home;
        movement.balance = writer.change_balance(key, movement.net)?;
        table.put(Family::Movement.key(&(key, place)), &movement);
        table.put(Family::MovementOfAsset.key(&((key, asset), place)), &place);
    }
    Ok(())
}

struct PostingWriter<'a> {
    table: &'a Table,
    posting: &'a Posting,
    height: Height,
}

impl PostingWriter<'_> {
    fn spend_inputs(&self) -> Result<Vec<Shares>> {
        let Self { table, posting, height } = *self;
        let mut spent = Vec::with_capacity(posting.inputs.len());
        for (output, _) in &posting.inputs {
            let shares: Shares = table.required(&Family::Output.key(output))?;
            for key in shares.owners.parties().into_iter().flatten() {
                let number = table.required(&Family::EscrowNumber.key(&(key, *output)))?;
                Roster(table, Family::Escrows.key(&key)).leave(number, height)?;
            }
            spent.push(shares);
        }
        Ok(spent)
    }

    fn add_outputs(&self, home: Option<AssetHome>) -> Result<()> {
        let Self { table, posting, height } = *self;
        for (index, shares) in &posting.outputs {
            let output = Reference { transaction_id: posting.id, output_index: *index };
            table.put(Family::Output.key(&output), shares);
            let Some([sender, receiver]) = shares.owners.parties() else { continue };
            let terms = posting.escrows.iter().find(|it| it.output == *index);
            let until_ms = terms.expect("the receiver is from these terms").until;
            let (asset_id, amount) = (posting.asset, shares.amount);
            let escrow = OpenEscrow { output, asset_id, home, amount, sender, receiver, until_ms };
            for key in [sender, receiver] {
                let number = Roster(table, Family::Escrows.key(&key)).enter(escrow, height)?;
                table.put(Family::EscrowNumber.key(&(key, output)), &number);
            }
        }
        Ok(())
    }

    fn change_holding(&self, owners: &Owners, net: i128, holders: &mut u64) -> Result<()> {
        let Self { table, posting, height } = *self;
        let roster = Roster(table, Family::Holders.key(&posting.asset));
        let series = Series(table, Family::Holding.key(&(posting.asset, owners.clone())));
        series.update(height, |(old, mut number): (i128, u64)| {
            let new = old + net;
            if new < 0 {
                return Err(table.unusable("a holder spends more than it has"));
            } else if old == 0 {
                number = roster.enter(owners.clone(), height)?;
                *holders += 1;
            } else if new == 0 {
                roster.leave(number, height)?;
                *holders -= 1;
            }
            Ok((new, number))
        })?;
        Ok(())
    }

    /// Returns the new balance.
    fn change_balance(&self, key: PublicKey, net: Amounts) -> Result<Amounts> {
        let Self { table, posting, height } = *self;
        let roster = Roster(table, Family::Assets.key(&key));
        let series = Series(table, Family::Balance.key(&(key, posting.asset)));
        let (balance, _) = series.update(height, |(old, mut number): (Amounts, u64)| {
            let [before, net] = [old, net].map(<[i128; 4]>::from);
            let new = Amounts::from(std::array::from_fn(|at| before[at] + net[at]));
            if old == Amounts::default() {
                number = roster.enter(posting.asset, height)?;
            } else if new == Amounts::default() {
                roster.leave(number, height)?;
            }
            Ok((new, number))
        })?;
        Ok(balance)
    }
}
