//! Turns blocks into rows. After an error the table has a part of a block, and must not be flushed.

use cairn_api_types::{
    Action, AssetHome, DecisionTime, Reference,
    accounts::{Amounts, Movement, OpenEscrow},
};
use cairn_ledger::{
    block::Header,
    ids::{Height, PublicKey},
};

use crate::{
    names::assign,
    posting::Posting,
    roster::Roster,
    rows::{Account, Effect, FORMAT, Family, LastBlock, Owners, Posted, Shares, Totals, ordinal},
    series::Series,
    table::{Result, Table},
};

pub(crate) const LAST_BLOCK: &[u8] = &[Family::LastBlock as u8];

/// Adds the block after the last one. Each posting has the index of its transaction.
pub(crate) fn add_block(
    table: &Table,
    header: &Header,
    postings: Vec<(u32, Posting)>,
) -> Result<()> {
    let height = header.height;
    let time_ms = header.time_ms;
    if table.get::<LastBlock>(LAST_BLOCK)?.is_some_and(|last| last.block != header.parent) {
        return Err(table.unusable(format_args!("block {height} is of another branch")));
    }
    for (index, posting) in postings {
        post(table, posting, DecisionTime { height, index, time_ms })?;
    }
    let last = LastBlock { format: FORMAT, chain: header.chain, height, block: header.id() };
    table.put(LAST_BLOCK, &last);
    Ok(())
}

/// Adds one transaction.
pub(crate) fn post(table: &Table, mut posting: Posting, decided: DecisionTime) -> Result<()> {
    let asset = assign(table, &posting.asset.0)?;
    let height = decided.height;
    let supply = Series(table, Family::Supply.key(&asset));
    let is_create = posting.inputs.is_empty();
    let before = if posting.asset == posting.id { None } else { supply.newest::<Totals>()? };
    // Votes and revocations spend outputs that are not shares.
    if !is_create && before.is_none() {
        return Ok(());
    }
    let simple = std::mem::take(&mut posting.simple_inputs);
    let writer = PostingWriter { table, posting: &posting, asset, height };
    let spent = writer.spend_inputs(simple)?;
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
    let movements = posting.movements(&spent, decided);
    if !movements.is_empty() {
        let posted =
            Posted { id: posting.id, asset, time_ms: decided.time_ms, group: posting.group };
        table.put(&Family::Transaction.key(&place), &posted);
    }
    movements.into_iter().try_for_each(|(key, movement)| writer.add_movement(key, place, movement))
}

struct PostingWriter<'a> {
    table: &'a Table,
    posting: &'a Posting,
    /// The number of the posting's asset.
    asset: u64,
    height: Height,
}

impl PostingWriter<'_> {
    fn spend_inputs(&self, simple: Vec<Option<Shares>>) -> Result<Vec<Shares>> {
        let Self { table, posting, height, .. } = *self;
        let mut spent = Vec::with_capacity(posting.inputs.len());
        for ((output, _), shares) in posting.inputs.iter().zip(simple) {
            let shares: Shares = match shares {
                Some(shares) => shares,
                None => table.required(&Family::Output.key(output))?,
            };
            for key in shares.owners.parties().into_iter().flatten() {
                let number = table.required(&Family::EscrowNumber.key(&(key, *output)))?;
                Roster(table, Family::Escrows.key(&key)).leave(number, height)?;
            }
            spent.push(shares);
        }
        Ok(spent)
    }

    fn add_outputs(&self, home: Option<AssetHome>) -> Result<()> {
        let Self { table, posting, height, .. } = *self;
        for (index, shares) in &posting.outputs {
            if posting.complex_outputs.binary_search(index).is_err() {
                continue;
            }
            let output = Reference { transaction_id: posting.id, output_index: *index };
            table.put(&Family::Output.key(&output), shares);
            let Some([sender, receiver]) = shares.owners.parties() else { continue };
            let terms = posting.escrows.iter().find(|it| it.output == *index);
            let until_ms = terms.expect("the receiver is from these terms").until;
            let asset_id = posting.asset;
            let amount = shares.amount;
            let escrow = OpenEscrow { output, asset_id, home, amount, sender, receiver, until_ms };
            for key in [sender, receiver] {
                let number = Roster(table, Family::Escrows.key(&key)).enter(escrow, height)?;
                table.put(&Family::EscrowNumber.key(&(key, output)), &number);
            }
        }
        Ok(())
    }

    fn change_holding(&self, owners: &Owners, net: i128, holders: &mut u64) -> Result<()> {
        let Self { table, asset, height, .. } = *self;
        let roster = || Roster(table, Family::Holders.key(&asset));
        let mut change = |(old, mut number): (i128, u64)| -> Result<(i128, u64)> {
            let new = old + net;
            if new < 0 {
                return Err(table.unusable("a holder spends more than it has"));
            } else if old == 0 {
                number = roster().enter(owners.clone(), height)?;
                *holders += 1;
            } else if new == 0 {
                roster().leave(number, height)?;
                *holders -= 1;
            }
            Ok((new, number))
        };
        if let Some(key) = owners.only_key() {
            let of = (assign(table, &key.0)?, asset);
            if owners.signatures == 1 {
                let row = Family::Account.key(&of);
                let mut account: Account = table.get_and_cache(&row)?.unwrap_or_default();
                (account.sole, account.in_holders) = change((account.sole, account.in_holders))?;
                table.put(&row, &account);
                return Ok(());
            }
            Series(table, Family::Repeated.key(&of)).update(height, |old: i128| Ok(old + net))?;
        }
        Series(table, Family::Holding.key(&(asset, owners.clone()))).update(height, change)?;
        Ok(())
    }

    /// Adds a movement, and changes the balance by it.
    fn add_movement(&self, key: PublicKey, place: u64, movement: Movement) -> Result<()> {
        let Self { table, asset, height, .. } = *self;
        let Movement { kind, net, retired, counterparties, counterparties_complete, .. } = movement;
        let owner = assign(table, &key.0)?;
        let row = Family::Account.key(&(owner, asset));
        let mut account: Account = table.get_and_cache(&row)?.unwrap_or_default();
        let [before, change] = [account.balance, net].map(<[i128; 4]>::from);
        let balance = Amounts::from(std::array::from_fn(|at| before[at] + change[at]));
        let roster = || Roster(table, Family::Assets.key(&owner));
        if account.balance == Amounts::default() {
            account.in_assets = roster().enter(asset, height)?;
        } else if balance == Amounts::default() {
            roster().leave(account.in_assets, height)?;
        }
        table.put(&row, &Account { since: height, balance, ..account });
        let counterparties =
            counterparties.iter().map(|it| assign(table, &it.0)).collect::<Result<_>>()?;
        let effect =
            Effect { place, kind, net, balance, retired, counterparties, counterparties_complete };
        table.put(&Family::Movement.key(&((owner, asset), place)), &effect);
        table.put(&Family::MovementOfKey.key(&(owner, place)), &place);
        Ok(())
    }
}
