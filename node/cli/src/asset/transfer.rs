//! `cairn asset transfer`: each call pays once. It chooses unspent outputs, and chooses again if another
//! payment has spent them first.

mod attempt;
mod payment;
mod prepare;
mod selection;
mod wallet;

use cairn_base::clock;
use cairn_ledger::{
    ids::{PublicKey, TransactionId},
    json::Strictness,
    signature::SigningKey,
    transaction::{
        self, Parsed,
        build::{self, Share, Spend},
    },
};
use clap::Args;

use self::{
    attempt::{Attempt, attempt},
    payment::Payment,
    selection::{Room, Selection, change, merges},
    wallet::Wallet,
};
pub(crate) use self::{payment::Change, prepare::prepare};
use super::{
    Sending, Wait, send, signers,
    unspent::{Unspent, sum},
};
use crate::{
    Context,
    client::Client,
    print::Printed,
    profile::{Connection, Signer},
};
use cairn_base::exit::Failure;

/// How often a payment chooses its outputs. Each time another payment of the same owner was committed.
const CHOICES_MAX: usize = 1000;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    change: Change,
    #[command(flatten)]
    sending: Sending,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let Arguments { signer, change, sending, connection } = arguments;
    let client = Client::new(connection, context)?;
    let keys = signers(signer, context)?;
    let public: Vec<PublicKey> = keys.iter().map(SigningKey::public).collect();
    let payment = Payment::of(change, &client, public[0])?;
    let wallet = Wallet { client: &client, keys: &public, asset: payment.asset };
    let mut payer =
        Payer { wallet, keys, payment, sending, height: 0, sent: Vec::new(), lost: Vec::new() };
    for _ in 0..CHOICES_MAX {
        if let Some(earlier) = payer.payment.earlier(&client, payer.height)? {
            return earlier.printed(sending);
        }
        match payer.pay() {
            Ok(Some(printed)) => return Ok(printed),
            Ok(None) => {}
            // Another run with the same idempotency key may have spent the outputs meanwhile.
            Err(failure) => {
                return match payer.payment.earlier(&client, payer.height) {
                    Ok(Some(earlier)) => earlier.printed(sending),
                    Ok(None) | Err(_) => Err(failure),
                };
            }
        }
    }
    Err(Failure::general(format!(
        "other payments spent the chosen outputs {CHOICES_MAX} times; nothing was paid. Give the key \
         more outputs, or name several recipients in one transfer"
    )))
}

/// One run of the command.
struct Payer<'a> {
    wallet: Wallet<'a>,
    keys: Vec<SigningKey>,
    payment: Payment<'a>,
    sending: &'a Sending,
    /// The next choice must see the blocks up to this height.
    height: u64,
    /// Its transactions so far, merges included.
    sent: Vec<Parsed>,
    /// Its payments that a validator has called refused.
    lost: Vec<TransactionId>,
}

impl Payer<'_> {
    /// Chooses outputs and pays. `None` if it has to choose again.
    fn pay(&mut self) -> Result<Option<Printed>, Failure> {
        let (client, is_named) = (self.wallet.client, !self.payment.named.is_empty());
        let spent = match is_named {
            true => Some(self.wallet.named(self.payment.named)?),
            false => self.choose()?,
        };
        let Some(spent) = spent else { return Ok(None) };
        let (spends, shares) = self.payment.paid_by(&spent)?;
        let transfer = self.sign(&self.payment.metadata, &spends, &shares)?;
        if is_named || self.sending.is_dry_run() {
            return send(client, transfer.bytes(), self.sending).map(Some);
        }
        match attempt(client, &transfer, self.sending.wait, &self.sent)? {
            Attempt::Sent(printed) => Ok(Some(printed)),
            Attempt::Lost(height) => {
                self.height = self.height.max(height);
                self.lost.push(transfer.id());
                self.sent.push(transfer);
                Ok(None)
            }
        }
    }

    /// The outputs to spend. `None` if they had to be merged first.
    fn choose(&mut self) -> Result<Option<Vec<Unspent>>, Failure> {
        let (amount, room) = (self.payment.amount, self.payment.room());
        let mut held = self.wallet.holdings(amount, room, self.height)?;
        let makers = held.own.iter().chain(&held.shared).map(|it| it.spend.output.transaction);
        if let Some(id) = makers.into_iter().find(|id| self.lost.contains(id)) {
            return Err(Failure::general(format!(
                "a validator called this payment refused, and lists its change; cairn tx show {id} \
                 at another validator prints its status"
            )));
        }
        if !self.lost.is_empty() && self.keys.len() == 1 {
            // Payments at the same moment then begin at different outputs.
            let first = usize::from_le_bytes(clock::random()) % held.own.len().max(1);
            held.own.rotate_left(first);
        }
        match held.select(amount, room) {
            Selection::Short => Err(self.wallet.short(&held, amount)),
            Selection::TooMany(spent) => self.merge(&spent).map(|()| None),
            Selection::Fits(spent) => {
                if amount.is_none() && !held.locked.is_empty() {
                    note!(
                        "{} stay: they are held jointly, and others have to sign",
                        sum(&held.locked)
                    );
                }
                let shared: Vec<_> =
                    spent.iter().filter(|it| held.shared.contains(it)).cloned().collect();
                if !shared.is_empty() {
                    note!("it spends outputs of {} that other keys can spend too", sum(&shared));
                }
                self.wallet.confirm(spent).map(Some)
            }
        }
    }

    /// Turns many outputs into few of the same owners, so that the payment is one transaction.
    fn merge(&mut self, outputs: &[Unspent]) -> Result<(), Failure> {
        let merges = merges(outputs.to_vec());
        if merges.is_empty() || self.sending.is_dry_run() {
            return Err(too_many(outputs, self.payment.room()));
        }
        note!("{} outputs do not fit into one transaction: they are merged first", outputs.len());
        for listed in merges {
            let spent = self.wallet.confirm(listed)?;
            let spends: Vec<Spend> = spent.iter().map(|it| it.spend.clone()).collect();
            let merge = self.sign("null", &spends, &change(&spent, 0))?;
            let outcome = attempt(self.wallet.client, &merge, Wait::Committed, &self.sent);
            self.sent.push(merge);
            let height = match outcome {
                Ok(Attempt::Sent(printed)) => printed.json.and_then(|it| it["height"].as_u64()),
                Ok(Attempt::Lost(height)) => Some(height),
                Err(failure) => {
                    let message = format!("nothing was paid, because a merge failed: {failure}");
                    return Err(Failure { message, ..failure });
                }
            };
            self.height = self.height.max(height.unwrap_or(0));
        }
        Ok(())
    }

    /// Each signing gives another id, so that equal payments are two. With `--spend` the outputs name the
    /// payment, and the same command gives the same transaction.
    fn sign(&self, metadata: &str, spends: &[Spend], shares: &[Share]) -> Result<Parsed, Failure> {
        let fresh: Vec<_> = self.keys.iter().map(|key| key.with_entropy(clock::random())).collect();
        let keys = if self.payment.named.is_empty() { &fresh } else { &self.keys };
        let keys: Vec<&SigningKey> = keys.iter().collect();
        let mut prepared = build::prepare(self.payment.asset, metadata, spends, shares)
            .map_err(Failure::general)?;
        prepared.sign(&keys);
        let bytes = prepared.signed().ok_or_else(|| Failure::general("a signature is missing"))?;
        transaction::parse(bytes.into(), Strictness::Strict).map_err(|refusal| {
            Failure::general(format!("{}: {}", refusal.code(), refusal.detail()))
        })
    }
}

fn too_many(outputs: &[Unspent], room: Room) -> Failure {
    let fitting = &outputs[..room.takes(outputs)];
    let merge = merges(outputs.to_vec()).first().map(|first| {
        format!(
            ", or merge outputs first: a transfer of {} to their owners makes one of them",
            sum(first)
        )
    });
    Failure::general(format!(
        "the amount takes {} outputs, and one transaction has room for {}. Pay at most {} at a time{}",
        outputs.len(),
        fitting.len(),
        sum(fitting),
        merge.unwrap_or_default()
    ))
}
