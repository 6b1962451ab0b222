//! What a client remembers of its accounts between their rounds. All of it is a hint: the ledger refuses a spent output.

use std::{
    collections::{BTreeMap, HashMap},
    mem,
};

use cairn_base::clock::Stopwatch;

use super::Account;
use crate::{BATCH_MAX, OutputReference, Unspent};

/// Beyond either limit, a client forgets the accounts whose last round is longest ago.
const ACCOUNTS_MAX: usize = 100_000;
const BYTES_MAX: usize = 96 << 20;

/// The limit for the clients of all shards together. A gateway has 512 MiB by default.
const BYTES_OF_SHARDS_MAX: usize = 192 << 20;

/// The approximate size of an account without its lists, and of each owner of an output.
const ACCOUNT_BYTES: usize = 600;
const OWNER_BYTES: usize = 80;

/// What one account keeps between its rounds.
pub(super) struct Memory {
    /// The change of the last payment, which is committed.
    pub(super) change: Option<Unspent>,
    /// Further outputs, which were compared with their transactions, and which no round has needed.
    pub(super) unused: Vec<Unspent>,
    /// The number of payments before the one that leaves a spare output. `None` if there is one.
    pub(super) spare_after: Option<usize>,
    /// The first outputs of the last read, if that followed a conflict.
    pub(super) listed: Vec<OutputReference>,
    /// The most requests of the next chain. A refusal wastes those after it, so it shortens the chains.
    pub(super) chain_max: usize,
    pub(super) last_round: Option<LastRound>,
}

#[derive(Clone, Copy)]
pub(super) struct LastRound {
    pub(super) ended: Stopwatch,
    /// Since the last gap between two rounds.
    pub(super) busy: Stopwatch,
}

/// The memories of all accounts. Trees have no moment at which all entries move.
#[derive(Default)]
pub(super) struct Memories {
    entries: BTreeMap<Account, Box<Entry>>,
    by_age: BTreeMap<u64, Account>,
    kept_so_far: u64,
    bytes: usize,
}

struct Entry {
    /// A round takes it out, so a panic leaves nothing false behind.
    memory: Memory,
    /// The sum of its outputs, also during a round.
    amount: u64,
    /// Its key in `by_age`.
    number: u64,
    bytes: usize,
}

impl Default for Memory {
    fn default() -> Self {
        Self {
            change: None,
            unused: Vec::new(),
            spare_after: None,
            listed: Vec::new(),
            chain_max: BATCH_MAX,
            last_round: None,
        }
    }
}

impl Memory {
    /// In the order in which they are spent.
    pub(super) fn outputs(&self) -> impl Iterator<Item = &Unspent> {
        self.change.iter().chain(&self.unused)
    }

    pub(super) fn take_outputs(&mut self) -> impl Iterator<Item = Unspent> + use<> {
        self.change.take().into_iter().chain(mem::take(&mut self.unused))
    }

    pub(super) fn forget_outputs(&mut self) {
        self.change = None;
        self.unused = Vec::new();
    }

    fn bytes(&self) -> usize {
        let owners: usize = self.outputs().map(|output| output.spend.owners.len()).sum();
        ACCOUNT_BYTES
            + owners * OWNER_BYTES
            + self.unused.capacity() * size_of::<Unspent>()
            + self.listed.capacity() * size_of::<OutputReference>()
    }
}

impl Memories {
    /// The sum of the remembered outputs of an account.
    pub(super) fn amount(&self, account: &Account) -> u64 {
        self.entries.get(account).map_or(0, |entry| entry.amount)
    }

    /// The memories for a round. An account may be named several times.
    pub(super) fn lend(
        &mut self,
        accounts: impl Iterator<Item = Account>,
    ) -> HashMap<Account, Memory> {
        let mut lent = HashMap::new();
        for account in accounts {
            lent.entry(account).or_insert_with(|| {
                let entry = self.entries.get_mut(&account);
                entry.map(|entry| mem::take(&mut entry.memory)).unwrap_or_default()
            });
        }
        lent
    }

    /// Takes the memories of a round that has ended, at a client that is one of so many shards.
    pub(super) fn keep(&mut self, memories: HashMap<Account, Memory>, shards: usize) {
        for (account, memory) in memories {
            self.remove(&account);
            self.kept_so_far += 1;
            let number = self.kept_so_far;
            let amount = memory.outputs().fold(0_u64, |sum, it| sum.saturating_add(it.amount));
            let bytes = memory.bytes();
            self.bytes += bytes;
            self.by_age.insert(number, account);
            self.entries.insert(account, Box::new(Entry { memory, amount, number, bytes }));
        }
        let bytes_max = BYTES_MAX.min(BYTES_OF_SHARDS_MAX / shards);
        while (self.entries.len() > ACCOUNTS_MAX || self.bytes > bytes_max)
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.remove(&oldest);
        }
    }

    fn remove(&mut self, account: &Account) {
        if let Some(entry) = self.entries.remove(account) {
            self.by_age.remove(&entry.number);
            self.bytes -= entry.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::transaction::build::Spend;

    use super::*;
    use crate::{PublicKey, TransactionId};

    const ASSET: TransactionId = TransactionId([1; 32]);

    fn owner(number: usize) -> PublicKey {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&(number as u64).to_be_bytes());
        PublicKey(bytes)
    }

    fn account(number: usize) -> Account {
        Account::new(ASSET, &[owner(number)])
    }

    fn keep(memories: &mut Memories, number: usize, unused: usize, shards: usize) {
        let spend = Spend::of(owner(number), OutputReference { transaction: ASSET, index: 0 });
        let output = Unspent { asset: ASSET, amount: 1, spend };
        let unused = vec![output.clone(); unused];
        let memory = Memory { change: Some(output), unused, ..Memory::default() };
        memories.keep(HashMap::from([(account(number), memory)]), shards);
    }

    #[test]
    fn a_client_remembers_a_hundred_thousand_accounts_and_forgets_the_longest_unused() {
        let mut memories = Memories::default();
        (0..100_000).for_each(|number| keep(&mut memories, number, 1, 1));
        assert_eq!(memories.amount(&account(0)), 2);
        keep(&mut memories, 0, 1, 1);
        keep(&mut memories, 100_000, 1, 1);
        assert_eq!([0, 1, 2].map(|number| memories.amount(&account(number))), [2, 0, 2]);
        assert_eq!((memories.entries.len(), memories.by_age.len()), (100_000, 100_000));
    }

    #[test]
    fn shards_divide_the_limit_of_bytes() {
        let mut memories = Memories::default();
        (0..5000).for_each(|number| keep(&mut memories, number, 8, 32));
        let limit = BYTES_OF_SHARDS_MAX / 32;
        assert!((limit / 2..=limit).contains(&memories.bytes), "{}", memories.bytes);
        assert_eq!([0, 4999].map(|number| memories.amount(&account(number))), [0, 9]);
    }
}
