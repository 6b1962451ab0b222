//! The one read with which the rounds of all accounts begin: the idempotency keys of their requests, and outputs for
//! the payers whose remembered ones are too few. The reads of their updates, freezes and refunds follow it in bulk,
//! as work for which the other rounds do not wait.
//!
//! It only saves reads. A round reads by itself whatever this has not settled: a used key, joint outputs, a pruned
//! transaction, and everything at a validator that lacks the route.

use std::{
    collections::{HashMap, HashSet},
    ops::Range,
    sync::Arc,
};

use cairn_api_types::{
    funds::{ACCOUNTS_MAX, Funds, FundsRequest, FundsResult, WantedFunds},
    lookup::{LOOKUP_MAX, LookupKey},
};
use cairn_ledger::{
    idempotency::IdempotencyKey,
    transaction::{self, build::Spend},
};

use super::{Progress, Round};
use crate::{
    Client, Error, ErrorCode, Fault, OutputReference, Query, Result, Transient, Unspent,
    transfer::wallet::{Makers, is_made_by},
    unspent::sum,
    writes::{Account, Change, Step, ahead::ReadAhead, queued::QueuedRequest},
};

/// An account whose remembered outputs have run out reads enough for so many further payments.
const READ_AHEAD: u64 = 8;

/// The oldest outputs of an account, as one validator lists them. They cover the account's payments in the chain.
pub(super) struct Listing {
    pub(super) outputs: Vec<Unspent>,
    /// Those that were compared with their transactions.
    pub(super) confirmed: HashSet<OutputReference>,
}

/// What the rounds want to know.
#[derive(Default)]
struct Questions {
    keys: Vec<LookupKey>,
    lookups: Vec<WantedLookup>,
    accounts: Vec<WantedAccount>,
}

struct WantedLookup {
    /// The index of its round, and that of its request there.
    round: usize,
    request: usize,
    /// Its part of [`Questions::keys`].
    keys: Range<usize>,
}

struct WantedAccount {
    round: usize,
    funds: WantedFunds,
    /// The sum of its payments in the chain.
    due: u64,
}

/// The answers to the first questions of each kind.
#[derive(Default)]
struct Answers {
    is_key_used: Vec<bool>,
    listings: Vec<Option<Listing>>,
}

impl Round {
    pub(in crate::writes) fn read_together(rounds: &mut [Self]) {
        // This read cannot be certified.
        let Some(first) = rounds.first().filter(|round| !round.client.is_certified()) else {
            return;
        };
        let client = first.client.clone();
        let mut questions = Questions::default();
        for (at, round) in rounds.iter().enumerate() {
            round.ask_for_keys(at, &mut questions);
            round.ask_for_funds(at, &mut questions);
        }
        let mut answers = Answers::default();
        if let Err(error) = answers.read(&client, &questions)
            && is_outage(&error)
        {
            let lookups = questions.lookups.iter().map(|lookup| lookup.round);
            for at in lookups.chain(questions.accounts.iter().map(|account| account.round)) {
                rounds[at].outage = error.for_other_calls();
            }
        }
        for WantedLookup { round, request, keys } in questions.lookups {
            let is_unused = answers.is_key_used.get(keys).is_some_and(|uses| !uses.contains(&true));
            rounds[round].requests[request].is_looked_up = is_unused;
        }
        for (wanted, listing) in questions.accounts.iter().zip(answers.listings) {
            let account = Account::new(wanted.funds.asset_id, &[wanted.funds.public_key]);
            rounds[wanted.round].listings.extend(listing.map(|listing| (account, listing)));
        }
        Self::set_apart_for_reading(rounds);
    }

    /// Marks the rounds that can share further reads. Those may take seconds, for which plain payments must not wait.
    pub(in crate::writes) fn set_apart_for_reading(rounds: &mut [Self]) {
        let may_read = |round: &Self| {
            round.requests.iter().flat_map(|it| &it.write.steps).any(Step::may_have_reads)
        };
        if rounds.iter().all(|round| round.outage.is_none())
            && rounds.iter().filter(|round| may_read(round)).count() > 1
        {
            for round in rounds.iter_mut().filter(|round| may_read(round)) {
                round.progress = Progress::Reading;
            }
        }
    }

    /// Makes the reads of the rounds that were set apart.
    pub(in crate::writes) fn read_ahead_together(rounds: &mut [Self]) {
        let Some(client) = rounds.first().map(|round| round.client.clone()) else { return };
        let writes = rounds.iter().map(|round| round.requests.iter().map(|it| &it.write));
        let mut windows = ReadAhead::of_rounds(&client, writes).unwrap_or_default().into_iter();
        for round in rounds {
            round.ahead = windows.next().unwrap_or_default();
            round.progress = Progress::Unsigned;
        }
    }

    fn ask_for_keys(&self, round: usize, questions: &mut Questions) {
        for (at, request) in self.requests.iter().enumerate() {
            let first = questions.keys.len();
            let keys = unknown_keys(&self.client, request).into_iter();
            questions.keys.extend(keys.map(|key| LookupKey { payer: key.payer, key: key.hash }));
            let keys = first..questions.keys.len();
            if !keys.is_empty() {
                questions.lookups.push(WantedLookup { round, request: at, keys });
            }
        }
    }

    fn ask_for_funds(&self, round: usize, questions: &mut Questions) {
        let mut wanted = HashMap::<Account, WantedAccount>::new();
        let mut contended = HashSet::new();
        for request in self.requests.iter().take(self.chained_count()) {
            for step in &request.write.steps {
                let (Change::Transfer(transfer), [payer]) = (&step.change, &step.signers[..])
                else {
                    continue;
                };
                let Some(amount) = transfer.chained_amount() else { continue };
                let account = step.account();
                if request.is_contended() {
                    contended.insert(account);
                }
                let entry = wanted.entry(account).or_insert_with(|| {
                    let has_run_out =
                        request.losses == 0 && self.memories[&account].last_round.is_some();
                    let funds = WantedFunds {
                        public_key: payer.public(),
                        asset_id: transfer.asset,
                        amount: if has_run_out { amount.saturating_mul(READ_AHEAD) } else { 0 },
                    };
                    WantedAccount { round, funds, due: 0 }
                });
                entry.due = entry.due.saturating_add(amount);
                entry.funds.amount = entry.funds.amount.saturating_add(amount);
            }
        }
        // A contended account chooses among more outputs than this read lists.
        wanted.retain(|account, wanted| {
            !contended.contains(account)
                && !self.memories[account].pays(&self.client, wanted.due.into())
        });
        questions.accounts.extend(wanted.into_values());
    }
}

impl Answers {
    /// After an error it has the answers so far.
    fn read(&mut self, client: &Client, questions: &Questions) -> Result<()> {
        loop {
            let keys = &questions.keys[self.is_key_used.len()..];
            let accounts = &questions.accounts[self.listings.len()..];
            if keys.is_empty() && accounts.is_empty() {
                return Ok(());
            }
            let asked = FundsRequest {
                accounts: accounts.iter().take(ACCOUNTS_MAX).map(|wanted| wanted.funds).collect(),
                idempotency_keys: keys.iter().take(LOOKUP_MAX).copied().collect(),
            };
            let found = client.funds(&asked)?;
            self.is_key_used.extend(found.idempotency_keys.iter().map(Option::is_some));
            let texts =
                found.transactions.iter().map(|text| Arc::<[u8]>::from(text.get().as_bytes()));
            let parsed = transaction::parse_all_stored(&Vec::from_iter(texts)).into_iter();
            // Nothing proves the id of an erased transaction.
            let whole = parsed.flatten().filter(|maker| maker.mark().is_none());
            let makers = Makers::from_iter(whole.map(|maker| (maker.id(), maker)));
            for (wanted, funds) in accounts.iter().zip(&found.accounts) {
                self.listings.push(Listing::of(client, wanted, funds, &makers));
            }
        }
    }
}

impl Listing {
    /// `None` if the account has to read its whole list, which may have further outputs, or some that are not taken.
    fn of(client: &Client, wanted: &WantedAccount, funds: &Funds, makers: &Makers) -> Option<Self> {
        let WantedFunds { public_key, asset_id: asset, .. } = wanted.funds;
        let mut seen = HashSet::new();
        let mut outputs = Vec::new();
        for listed in &funds.outputs {
            let output =
                OutputReference { transaction: listed.transaction_id, index: listed.output_index };
            if seen.insert(output) {
                let spend = Spend::of(public_key, output);
                outputs.push(Unspent { asset, amount: listed.amount, spend });
            }
        }
        if sum(&outputs) < wanted.due || outputs.iter().any(|output| client.is_taken(output)) {
            return None;
        }
        let is_confirmed = |output: &&Unspent| {
            let maker = makers.get(&output.spend.output.transaction);
            maker.is_some_and(|maker| is_made_by(output, maker))
        };
        let confirmed = outputs.iter().filter(is_confirmed).map(|it| it.spend.output).collect();
        Some(Self { outputs, confirmed })
    }
}

impl Client {
    /// The answer has each key, and at least the first account.
    fn funds(&self, asked: &FundsRequest) -> Result<FundsResult> {
        let answer = self.post_read("/api/v2/funds", Query::new(), asked)?;
        let found: FundsResult = answer.json()?;
        let (sent, reports) = (asked.idempotency_keys.len(), found.idempotency_keys.len());
        if sent != reports {
            return Err(answer.invalid(Fault::ReportCount { sent, reports }));
        }
        let (sent, reports) = (asked.accounts.len(), found.accounts.len());
        if !(sent.min(1)..=sent).contains(&reports) {
            return Err(answer.invalid(Fault::ReportCount { sent, reports }));
        }
        self.advance_to(found.as_of);
        Ok(found)
    }
}

/// The idempotency keys of a request that have to be found unused before it is signed. A freeze looks for its own, at
/// the current height.
fn unknown_keys(client: &Client, request: &QueuedRequest) -> Vec<IdempotencyKey> {
    match request.lone_payment() {
        _ if request.is_looked_up => Vec::new(),
        Some(payment) => payment.keys_that_may_be_used().copied().collect(),
        None if request.may_have_used_name() && !request.write.has_freeze() => {
            request.write.key_forms(client).into_iter().flatten().map(|(_, key)| key).collect()
        }
        None => Vec::new(),
    }
}

/// Whether the reads of each round would only wait for the same timeouts.
fn is_outage(error: &Error) -> bool {
    matches!(error, Error::Transient(Transient::NoAnswer(_)))
        || error.code() == Some(&ErrorCode::NotCurrent)
}
