//! Payments with change among 100,000 keys, and reads of their balances.

use std::time::Duration;

use anyhow::ensure;
use cairn_ledger::{
    ids::{OutputReference, TransactionId},
    signature::SigningKey,
    transaction::build::{Share, Spend, create, transfer},
};

use crate::{
    corpus::{self, Label, OUTPUTS_EACH, Signed},
    http::Connection,
};

const KEYS: usize = 100_000;

/// What each payer has at first. A payment is at most a hundredth of it.
const FUNDS: u64 = 1_000_000;

/// The distance between the payees of consecutive payments. It is coprime to [`KEYS`], so each key has its turn.
const PAYEE_STEP: usize = 61_813;

/// The pause between two reads of balances.
const READ_PAUSE: Duration = Duration::from_millis(50);

/// The CREATEs that give each of so many payers one output.
pub(crate) fn funds(label: &Label, payers: usize) -> Vec<Signed> {
    corpus::on_all_cores("signing funds", payers.div_ceil(OUTPUTS_EACH), |index| {
        let data = format!("{{\"run\":\"{}-funds-{index}\"}}", label.0);
        let share = |output| Share::to(key(index * OUTPUTS_EACH + output).public(), FUNDS);
        let shares: Vec<Share> = (0..OUTPUTS_EACH).map(share).collect();
        corpus::signed(create(&data, "null", &shares, &key(index)).expect("the data is an object"))
    })
}

/// The payments of one payer. Each spends the change of the one before.
pub(crate) fn of_payer(funds: &[Signed], number: usize, count: usize) -> Vec<Signed> {
    let fund = number % funds.len();
    let output = number / funds.len();
    let asset = funds[fund].id;
    let payer = key(fund * OUTPUTS_EACH + output);
    let mut change = reference(asset, output);
    let mut left = FUNDS;
    let pay = |turn: usize| {
        let serial = number * count + turn + 1;
        let amount = 1 + serial as u64 % (FUNDS / 100);
        left -= amount;
        let payee = key(serial * PAYEE_STEP).public();
        let shares = [Share::to(payee, amount), Share::to(payer.public(), left)];
        let made =
            transfer(asset, "null", &[Spend::of(payer.public(), change)], &shares, &[&payer]);
        let signed = corpus::signed(made.expect("the key is the owner's"));
        change = reference(signed.id, 1);
        signed
    };
    (0..count).map(pay).collect()
}

/// Reads balances at all validators in turn, until that fails.
pub(crate) async fn keep_reading(addresses: &[String]) -> anyhow::Error {
    let mut number = 0;
    loop {
        if let Err(error) = read_balances(&addresses[number % addresses.len()], number).await {
            return error;
        }
        number += 1;
        tokio::time::sleep(READ_PAUSE).await;
    }
}

/// Reads the balances of one key. It is no error if they need the index of accounts, and that is still behind.
pub(crate) async fn read_balances(address: &str, number: usize) -> anyhow::Result<()> {
    let path = format!("/api/v2/accounts/{}/balances", key(number * PAYEE_STEP).public());
    let answer = Connection::open(address).await?.get(&path).await?;
    let text = String::from_utf8_lossy(&answer.body);
    ensure!(matches!(answer.status, 200 | 503), "{path}: {} {text}", answer.status);
    Ok(())
}

fn reference(transaction: TransactionId, index: usize) -> OutputReference {
    OutputReference { transaction, index: index as u32 }
}

fn key(number: usize) -> SigningKey {
    corpus::make_key(number % KEYS)
}
