//! The state changes of a block, and the hash of the state.
//!
//! The state is a set of *rows*. An unspent output is a row until it is spent. The other rows never change: committed
//! ids, spent outputs with their spenders, and the entries of the [`crate::registry`]. These, together with the ids of
//! all blocks, are the *past*, which the hash covers from protocol 4 on.
//!
//! A set of rows is hashed as a [`RowSum`], so a block updates the hash without reading the whole state.

mod sum;

use sha2::{Digest, Sha256};

use self::sum::LANES;
pub use self::sum::RowSum;
use crate::{
    block::Header,
    digest::{Frontier, root_of},
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Hash, Height, OutputReference, TransactionId},
    rules::OutputRow,
};

/// Domain tag of an encoded row.
const ROW_TAG: &[u8] = b"cairn/row/1";
/// Length of an encoded row without its owners.
const ROW_BYTES: usize = 132;
/// Domain tag of the state root without the past.
const STATE_TAG: &[u8] = b"cairn/state/1";
/// Domain tag of the state root with the past.
const STATE_WITH_PAST_TAG: &[u8] = b"cairn/state/2";
/// Domain tag of the [`hash_of_sums`].
const SUMS_TAG: &[u8] = b"cairn/sums/1";
/// The bit of the number of outputs that says, in [`StateHash::to_bytes`], that the past follows.
const HAS_PAST: u64 = 1 << 63;

/// The state changes of a block, to be stored atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changes {
    /// The committed transactions, each with its index in the block.
    pub committed: Vec<(TransactionId, u32)>,
    /// The outputs that the block spends, each with the spending transaction. They include outputs
    /// that the block itself creates, so `created` must be written before `spent`.
    pub spent: Vec<(OutputReference, TransactionId)>,
    /// The outputs that the block creates, in order, including those that it spends itself.
    pub created: Vec<(OutputReference, OutputRow)>,
    /// The keys and values that the block adds to the [`crate::registry`].
    pub entries: Vec<(OutputReference, TransactionId)>,
    /// The state hash after the block, once [`StateHash::end_block`] has added its id.
    pub state: StateHash,
}

impl Changes {
    /// No changes to `state`.
    pub fn none(state: StateHash) -> Self {
        Self {
            committed: Vec::new(),
            spent: Vec::new(),
            created: Vec::new(),
            entries: Vec::new(),
            state,
        }
    }
}

/// The hash of the state: a [`RowSum`] over the unspent outputs, and from protocol 4 on the *past*, which is a second
/// sum over the rows that never change, and the tree over the ids of all blocks.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct StateHash {
    outputs: RowSum,
    past: Option<Box<Past>>,
}

#[derive(Clone)]
struct Past {
    /// The committed transactions, the spenders and the registry.
    rows: RowSum,
    blocks: Frontier,
    /// The [`hash_of_sums`] after the last block.
    sums: Hash,
    /// The [`hash_of_sums`] before the last block. A header commits to the state before its block, so a certified
    /// digest needs this value. It is zeros if the state was not reached by executing that block.
    previous_sums: Hash,
}

// The two hashes are left out: `sums` follows from the rows, and `previous_sums` depends on how the state was reached.
impl PartialEq for Past {
    fn eq(&self, other: &Self) -> bool {
        self.rows == other.rows && self.blocks == other.blocks
    }
}

impl Eq for Past {}

impl std::fmt::Debug for StateHash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "StateHash({} rows, {:?})", self.rows(), self.root())
    }
}

impl StateHash {
    /// Length of [`StateHash::to_bytes`] without the past.
    pub const BYTES: usize = 2 * LANES + 8;

    /// Adds an unspent output.
    pub fn add(&mut self, output: &OutputReference, row: &OutputRow) {
        self.outputs.add(&encode_row(output, row));
    }
    /// Removes an unspent output that was added before.
    ///
    /// # Panics
    /// When the set is empty.
    pub fn remove(&mut self, output: &OutputReference, row: &OutputRow) {
        self.outputs.remove(&encode_row(output, row));
    }
    /// Adds all outputs of another set, which has none in common with this one.
    pub fn merge(&mut self, other: &Self) {
        self.outputs.merge(&other.outputs);
    }
    /// Removes all outputs of a subset.
    ///
    /// # Panics
    /// When `other` has more outputs.
    pub fn subtract(&mut self, other: &Self) {
        self.outputs.subtract(&other.outputs);
    }
    /// The number of unspent outputs.
    pub fn rows(&self) -> u64 {
        self.outputs.rows
    }
    /// Adds the past to the hash. `rows` is the sum over the unchanging rows of all `blocks`.
    #[must_use]
    pub fn with_past(self, rows: RowSum, blocks: Frontier) -> Self {
        let sums = hash_of_sums(&self.outputs, &rows);
        let past = Past { rows, blocks, sums, previous_sums: Hash([0; 32]) };
        Self { past: Some(Box::new(past)), ..self }
    }
    /// The hash of the unspent outputs alone, to which the headers before protocol 4 commit.
    #[must_use]
    pub fn without_past(&self) -> Self {
        Self { outputs: self.outputs.clone(), past: None }
    }
    /// The tree over all blocks; `None` without the past.
    pub fn blocks(&self) -> Option<&Frontier> {
        Some(&self.past.as_ref()?.blocks)
    }
    /// Adds the rows of the next block to the past. `rows` gets the height of that block, and is not called if the hash
    /// has no past.
    pub fn add_past_rows(&mut self, rows: impl FnOnce(Height) -> RowSum) {
        if let Some(past) = &mut self.past {
            past.rows.merge(&rows(Height(past.blocks.size() + 1)));
        }
    }
    /// Adds the id of a block to the past, after its changes. Without the past it does nothing.
    pub fn end_block(&mut self, block: BlockId) {
        if let Some(past) = &mut self.past {
            past.blocks.push(block);
            past.previous_sums = past.sums;
            past.sums = hash_of_sums(&self.outputs, &past.rows);
        }
    }
    /// The state root: the 32 bytes that a header commits to.
    pub fn root(&self) -> Hash {
        let Some(Past { rows, blocks, .. }) = self.past.as_deref() else {
            let hash = Sha256::new().chain_update(STATE_TAG).chain_update(self.outputs.to_bytes());
            return Hash(hash.finalize().into());
        };
        // `Past::sums` is not used, because it lacks the changes since the last `end_block`.
        root_with_past(hash_of_sums(&self.outputs, rows), blocks.size(), blocks.root())
    }
    /// The [`hash_of_sums`] before the block with the header `last`, which is the last block of this state. `path`
    /// proves the inclusion of that block in the tree over all blocks. `None` unless the header's state root follows
    /// from that hash and the path.
    pub(crate) fn sums_before(&self, last: &Header, path: &[Hash]) -> Option<Hash> {
        let sums = self.past.as_ref()?.previous_sums;
        let earlier_blocks = last.height.0.checked_sub(1)?;
        // The path of the last entry has the subtrees of all earlier entries, from right to left.
        let subtrees: Vec<Hash> = path.iter().rev().copied().collect();
        let state_root = root_with_past(sums, earlier_blocks, root_of(&subtrees));
        (state_root == last.state_root).then_some(sums)
    }
    /// The binary form for snapshots: the lanes, little-endian, then the number of outputs, big-endian. If the past
    /// follows, the highest bit of that number is set.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.outputs.to_bytes();
        if let Some(Past { rows, blocks, previous_sums, .. }) = self.past.as_deref() {
            bytes[2 * LANES] |= HAS_PAST.to_be_bytes()[0];
            let mut writer = Writer::default();
            writer.raw(&rows.to_bytes()).raw(&previous_sums.0);
            blocks.write(&mut writer);
            bytes.extend(writer.finish());
        }
        bytes
    }
    /// Reads the binary form. `None` when the length is wrong.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new("hash of the state", bytes);
        let state = Self::read(&mut reader).ok()?;
        reader.finish().ok()?;
        Some(state)
    }
    /// Reads the binary form from the current offset.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut outputs = RowSum::read(reader)?;
        if outputs.rows & HAS_PAST == 0 {
            return Ok(Self { outputs, past: None });
        }
        outputs.rows &= !HAS_PAST;
        let rows = RowSum::read(reader)?;
        let previous_sums = Hash(reader.array()?);
        let sums = hash_of_sums(&outputs, &rows);
        let blocks = Frontier::read(reader)?;
        Ok(Self { outputs, past: Some(Box::new(Past { rows, blocks, sums, previous_sums })) })
    }
}

/// The hash over the sum of the unspent outputs and the sum of the unchanging rows.
fn hash_of_sums(outputs: &RowSum, rows: &RowSum) -> Hash {
    let hash = Sha256::new().chain_update(SUMS_TAG).chain_update(outputs.to_bytes());
    Hash(hash.chain_update(rows.to_bytes()).finalize().into())
}

/// The state root from protocol 4 on, after this number of `blocks`.
pub(crate) fn root_with_past(sums: Hash, blocks: u64, blocks_root: Hash) -> Hash {
    let hash = Sha256::new().chain_update(STATE_WITH_PAST_TAG).chain_update(sums.0);
    Hash(hash.chain_update(blocks.to_be_bytes()).chain_update(blocks_root.0).finalize().into())
}

/// The binary form of a row that is hashed: domain tag, transaction, index, asset, amount,
/// condition (kind, fingerprint, cost), number of owners, owners.
pub fn encode_row(output: &OutputReference, row: &OutputRow) -> Vec<u8> {
    let OutputReference { transaction, index } = output;
    let OutputRow { asset, amount, condition, owners } = row;
    let mut writer = Writer::with_capacity(ROW_BYTES + 32 * owners.len());
    writer.raw(ROW_TAG).raw(&transaction.0).u32(*index).raw(&asset.0).u64(*amount);
    writer.u8(condition.threshold.into()).raw(&condition.sha256).u64(condition.cost);
    writer.u32(u32::try_from(owners.len()).expect("limits bound the number of owners"));
    for owner in owners {
        writer.raw(&owner.0);
    }
    writer.finish()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{condition::Fingerprint, ids::PublicKey};

    fn row(number: u64) -> (OutputReference, OutputRow) {
        let mut name = [0; 32];
        name[..8].copy_from_slice(&number.to_le_bytes());
        let transaction = TransactionId(name);
        let condition = Fingerprint { threshold: false, sha256: [3; 32], cost: 131_072 };
        let owners = Box::new([PublicKey([4; 32])]);
        let row = OutputRow { asset: transaction, amount: 1 + number % 7, condition, owners };
        (OutputReference { transaction, index: (number % 3) as u32 }, row)
    }

    fn with(numbers: impl IntoIterator<Item = u64>) -> StateHash {
        let mut state = StateHash::default();
        for (at, row) in numbers.into_iter().map(row) {
            state.add(&at, &row);
        }
        state
    }

    proptest! {
        #[test]
        fn the_hash_depends_only_on_the_current_rows(
            numbers in proptest::collection::vec(any::<u64>(), 1..20),
            stays in 0_usize..20,
        ) {
            let forward = with(numbers.iter().copied());
            let backward = with(numbers.iter().rev().copied());
            prop_assert_eq!(&forward, &backward);
            prop_assert_eq!(forward.root(), backward.root());

            let stays = stays.min(numbers.len());
            let mut state = with(numbers[..stays].iter().copied());
            state.merge(&with(numbers[stays..].iter().copied()));
            prop_assert_eq!(&state, &forward);
            for (at, row) in numbers[stays..].iter().copied().map(row) {
                state.remove(&at, &row);
            }
            prop_assert_eq!(&state, &with(numbers[..stays].iter().copied()));
            prop_assert_eq!(StateHash::from_bytes(&state.to_bytes()), Some(state));
        }
    }

    #[test]
    fn every_field_of_a_row_changes_the_hash() {
        let (at, original) = row(5);
        type RowMutation = fn(&mut OutputReference, &mut OutputRow);
        let mutations: [RowMutation; 10] = [
            |_, _| {},
            |at, _| at.index += 1,
            |at, _| at.transaction.0[31] ^= 1,
            |_, row| row.asset.0[0] ^= 1,
            |_, row| row.amount += 1,
            |_, row| row.condition.threshold = true,
            |_, row| row.condition.sha256[31] ^= 1,
            |_, row| row.condition.cost += 1,
            |_, row| row.owners = Box::new([]),
            |_, row| row.owners = Box::new([PublicKey([4; 32]), PublicKey([4; 32])]),
        ];
        let mut seen = std::collections::HashSet::from([StateHash::default().root()]);
        for (number, mutate) in mutations.iter().enumerate() {
            let mut at = at;
            let mut row = original.clone();
            mutate(&mut at, &mut row);
            let mut state = StateHash::default();
            state.add(&at, &row);
            assert!(seen.insert(state.root()), "mutation {number} does not change the hash");
        }
    }

    #[test]
    fn every_part_of_the_past_changes_the_root_and_is_saved() {
        let (at, _) = row(1);
        let id = TransactionId([5; 32]);
        let other = TransactionId([6; 32]);
        let state = |(id, index, is_asset), spender, block: u8| {
            let mut state = with([1]).with_past(RowSum::default(), Frontier::default());
            state.add_past_rows(|height| {
                let mut rows = RowSum::default();
                rows.add_committed(&id, crate::block::Place { height, index }, is_asset);
                rows.add_spent(&at, &spender);
                rows
            });
            state.end_block(BlockId([block; 32]));
            state
        };
        let all = [
            with([1]),
            state((id, 0, true), id, 1),
            state((other, 0, true), id, 1),
            state((id, 1, true), id, 1),
            state((id, 0, false), id, 1),
            state((id, 0, true), other, 1),
            state((id, 0, true), id, 2),
        ];
        let roots: std::collections::HashSet<_> = all.iter().map(StateHash::root).collect();
        assert_eq!(roots.len(), all.len());
        for state in &all {
            let read = StateHash::from_bytes(&state.to_bytes()).unwrap();
            assert_eq!((read.to_bytes(), read.rows()), (state.to_bytes(), 1));
            assert_eq!((read.root(), read.without_past()), (state.root(), with([1])));
        }
    }

    #[test]
    fn adding_a_row_twice_does_not_cancel_out() {
        // With an exclusive-or hash it would.
        assert_ne!(with([9, 9]).to_bytes()[..2048], StateHash::default().to_bytes()[..2048]);
    }

    #[test]
    #[should_panic(expected = "a removed row was added before")]
    fn removing_from_an_empty_set_panics() {
        let (at, row) = row(1);
        StateHash::default().remove(&at, &row);
    }

    #[test]
    fn a_snapshot_of_another_length_is_rejected() {
        for length in [0, 7, 8, 2048, StateHash::BYTES - 1, StateHash::BYTES + 1] {
            assert_eq!(StateHash::from_bytes(&vec![0; length]), None, "{length}");
        }
        assert_eq!(StateHash::from_bytes(&[0; StateHash::BYTES]), Some(StateHash::default()));
    }
}
