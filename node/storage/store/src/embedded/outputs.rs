//! The unspent outputs, in memory. Executing a block reads them.
//!
//! Rows are stored in vectors, one for each of 256 partitions, and a table of row numbers finds them.
//! Nearly all rows have one owner; such a row takes 112 bytes and no allocation of its own. Partitions
//! grow one at a time, so that growing never blocks all of them, and a snapshot copies one partition at
//! a time. Between snapshots, changes are recorded as steps.
//!
//! ```text
//! step = 0 ‖ transaction ‖ index (u32) ‖ asset ‖ amount (u64) ‖ owner      created, with one owner
//!      | 1 ‖ transaction ‖ index ‖ asset ‖ amount ‖ condition ‖ owners     created, with any condition
//!      | 2 ‖ transaction ‖ index                                           spent
//! ```

use std::collections::HashMap;

use cairn_ledger::{
    condition::Fingerprint,
    encoding::{DecodeError, Reader, Writer},
    ids::{OutputReference, PublicKey, TransactionId},
    limits::CONDITION_KEYS_MAX,
    rules::OutputRow,
    state::{Changes, StateHash},
};
use hashbrown::{HashTable, hash_table::Entry};

use crate::pool;

/// The number of partitions: one for each first byte of a transaction id.
pub(crate) const PARTITIONS: usize = 256;
/// The partitions that one thread changes in one pass over the changes of a block.
const PARTITIONS_TOGETHER: usize = 32;

/// Passes each step and its output to a function.
pub(super) fn split<'a>(
    steps: &'a [u8],
    mut hand: impl FnMut(OutputReference, &'a [u8]),
) -> Result<(), DecodeError> {
    let mut reader = Reader::new("changes of unspent outputs", steps);
    while !reader.is_done() {
        let start = reader.at();
        let step = OutputChange::decode(&mut reader)?;
        hand(step.at(), &steps[start..reader.at()]);
    }
    Ok(())
}

/// Writes the step that creates an output.
pub(crate) fn put_created(steps: &mut Writer, at: OutputReference, output: &OutputRow) {
    let (row, wide) = Row::of(at, output);
    row.encode(wide.as_ref(), steps);
}

/// The outputs that some steps create. Any other step is an error.
pub(crate) fn take_created(steps: &[u8]) -> Result<Vec<(OutputReference, OutputRow)>, DecodeError> {
    let (mut reader, mut outputs) = (Reader::new("unspent outputs", steps), Vec::new());
    while !reader.is_done() {
        let OutputChange::Comes(row, wide) = OutputChange::decode(&mut reader)? else {
            return Err(reader.malformed());
        };
        outputs.push((row.at(), wide.unwrap_or_else(|| row.output())));
    }
    Ok(outputs)
}

/// The partition of an output.
pub(super) fn partition_of(at: &OutputReference) -> usize {
    usize::from(at.transaction.0[0])
}

/// The unspent outputs.
#[derive(Debug)]
pub(super) struct Outputs {
    seed: Seed,
    partitions: Vec<Partition>,
    /// Changes since the last [`Outputs::take_steps`].
    steps: Writer,
}

/// A client can choose transaction ids by trying many. Without the seed, it cannot cause collisions
/// in the table.
#[derive(Clone, Copy, Debug)]
struct Seed([u64; 2]);

impl Seed {
    fn hash(&self, at: &OutputReference) -> u64 {
        let word = |from: usize| {
            let bytes = at.transaction.0[from..].first_chunk().expect("an id has 32 bytes");
            u64::from_le_bytes(*bytes)
        };
        let [a, b] = self.0;
        let left = u128::from(word(8) ^ a);
        let right = u128::from(word(16) ^ b ^ (u64::from(at.index) << 32));
        let product = left * (right | 1);
        (product as u64) ^ ((product >> 64) as u64)
    }
}

/// The outputs of all transactions whose ids have the same first byte.
#[derive(Debug, Default)]
pub(super) struct Partition {
    rows: Vec<Row>,
    /// Row numbers by the hash of their output.
    table: HashTable<u32>,
    /// Outputs that do not fit [`Row`].
    wide: HashMap<OutputReference, OutputRow>,
}

#[derive(Clone, Copy, Debug)]
struct Row {
    transaction: TransactionId,
    asset: TransactionId,
    owner: PublicKey,
    amount: u64,
    index: u32,
    /// The output is in `wide`; `owner` and `amount` are unused.
    is_wide: bool,
}

const _: () = assert!(size_of::<Row>() == 112);

impl Row {
    /// The row of an output, and the output itself if it does not fit.
    fn of(at: OutputReference, output: &OutputRow) -> (Self, Option<OutputRow>) {
        let OutputReference { transaction, index } = at;
        let (asset, amount) = (output.asset, output.amount);
        let single = match *output.owners {
            [owner] if output.condition == Fingerprint::of_key(&owner) => Some(owner),
            _ => None,
        };
        let owner = single.unwrap_or(PublicKey([0; 32]));
        let row = Self { transaction, asset, owner, amount, index, is_wide: single.is_none() };
        (row, row.is_wide.then(|| output.clone()))
    }

    /// The output of a row that is not wide.
    fn output(&self) -> OutputRow {
        let Self { asset, amount, owner, .. } = *self;
        OutputRow { asset, amount, condition: Fingerprint::of_key(&owner), owners: [owner].into() }
    }

    fn encode(&self, wide: Option<&OutputRow>, steps: &mut Writer) {
        let Self { transaction, asset, owner, amount, index, is_wide } = self;
        steps.u8((*is_wide).into()).raw(&transaction.0).u32(*index).raw(&asset.0);
        match wide {
            Some(output) => encode_wide(steps, output),
            None => _ = steps.u64(*amount).raw(&owner.0),
        }
    }

    fn at(&self) -> OutputReference {
        OutputReference { transaction: self.transaction, index: self.index }
    }
}

/// A change of the unspent outputs.
enum OutputChange {
    /// An output is created. The second field has an output that does not fit its row.
    Comes(Row, Option<OutputRow>),
    Goes(OutputReference),
}

/// The tag of a step that removes an output. The tags of steps that create one say whether it is
/// wide.
const GOES: u8 = 2;
/// The size of most steps that create an output.
pub(super) const COMES_BYTES: usize = 1 + 32 + 4 + 32 + 8 + 32;

impl OutputChange {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let kind = reader.u8()?;
        let (transaction, index) = (TransactionId(reader.array()?), reader.u32()?);
        let at = OutputReference { transaction, index };
        if kind == GOES {
            return Ok(Self::Goes(at));
        }
        let asset = TransactionId(reader.array()?);
        if kind != 0 {
            let (row, wide) = Row::of(at, &decode_wide(reader, asset)?);
            return Ok(Self::Comes(row, wide));
        }
        // The fields are copied without hashing.
        let (amount, owner) = (reader.u64()?, PublicKey(reader.array()?));
        Ok(Self::Comes(Row { transaction, asset, owner, amount, index, is_wide: false }, None))
    }

    fn at(&self) -> OutputReference {
        match self {
            Self::Comes(row, _) => row.at(),
            Self::Goes(at) => *at,
        }
    }
}

impl Partition {
    /// The hash over its outputs.
    pub(super) fn hash(&self) -> StateHash {
        let mut hash = StateHash::default();
        self.rows.iter().for_each(|row| hash.add(&row.at(), &self.output(row)));
        hash
    }

    fn find(&self, seed: Seed, at: &OutputReference) -> Option<u32> {
        let same = |number: &u32| self.rows[*number as usize].at() == *at;
        self.table.find(seed.hash(at), same).copied()
    }

    fn output(&self, row: &Row) -> OutputRow {
        if row.is_wide {
            return self.wide.get(&row.at()).expect("a wide row is there").clone();
        }
        row.output()
    }

    /// Inserts an output. Returns false if it exists already.
    fn insert(&mut self, seed: Seed, row: Row, wide: Option<OutputRow>) -> bool {
        let Self { rows, table, .. } = self;
        let at = row.at();
        let same = |number: &u32| rows[*number as usize].at() == at;
        let hash = |number: &u32| seed.hash(&rows[*number as usize].at());
        let Entry::Vacant(free) = table.entry(seed.hash(&at), same, hash) else { return false };
        free.insert(u32::try_from(rows.len()).expect("a partition has fewer than 2^32 rows"));
        if rows.len() == rows.capacity() {
            // Doubling the capacity would waste a quarter of the memory on average.
            rows.reserve_exact(rows.len() / 8 + 4);
        }
        rows.push(row);
        self.wide.extend(wide.map(|output| (at, output)));
        true
    }

    /// Removes an output. Returns false if it does not exist.
    fn remove(&mut self, seed: Seed, at: &OutputReference) -> bool {
        let Some(number) = self.find(seed, at) else { return false };
        let entry = self.table.find_entry(seed.hash(at), |found| *found == number);
        entry.expect("it was just found").remove();
        if self.rows.swap_remove(number as usize).is_wide {
            self.wide.remove(at);
        }
        if let Some(moved) = self.rows.get(number as usize) {
            let old = u32::try_from(self.rows.len()).expect("row numbers fit");
            let slot = self.table.find_mut(seed.hash(&moved.at()), |found| *found == old);
            *slot.expect("every row is in the table") = number;
        }
        true
    }

    /// Does [`Partition::insert`], and records the step.
    fn create(
        &mut self,
        seed: Seed,
        (at, output): &(OutputReference, OutputRow),
        steps: &mut Writer,
    ) -> bool {
        let (row, wide) = Row::of(*at, output);
        let is_new = self.insert(seed, row, wide);
        if is_new {
            self.encode(&row, steps);
        }
        is_new
    }

    /// Removes an output that exists, and records the step.
    fn spend(&mut self, seed: Seed, at: &OutputReference, steps: &mut Writer) {
        let existed = self.remove(seed, at);
        assert!(existed, "only unspent outputs are spent");
        steps.u8(GOES).raw(&at.transaction.0).u32(at.index);
    }

    /// Applies a step. Returns false if it contradicts the existing outputs.
    fn take(&mut self, seed: Seed, step: OutputChange) -> bool {
        match step {
            OutputChange::Comes(row, wide) => self.insert(seed, row, wide),
            OutputChange::Goes(at) => self.remove(seed, &at),
        }
    }

    /// Writes the step that creates a row.
    fn encode(&self, row: &Row, steps: &mut Writer) {
        row.encode(row.is_wide.then(|| &self.wide[&row.at()]), steps);
    }
}

impl Outputs {
    /// An empty set. `seed` is random, and constant while the process runs.
    pub(super) fn new(seed: [u64; 2]) -> Self {
        let partitions = (0..PARTITIONS).map(|_| Partition::default()).collect();
        Self { seed: Seed(seed), partitions, steps: Writer::default() }
    }

    /// The number of outputs.
    pub(super) fn len(&self) -> u64 {
        self.partitions.iter().map(|partition| partition.rows.len() as u64).sum()
    }

    pub(super) fn get(&self, at: &OutputReference) -> Option<OutputRow> {
        let partition = &self.partitions[partition_of(at)];
        let number = partition.find(self.seed, at)?;
        Some(partition.output(&partition.rows[number as usize]))
    }

    pub(super) fn contains(&self, at: &OutputReference) -> bool {
        self.partitions[partition_of(at)].find(self.seed, at).is_some()
    }

    /// Inserts an output. Returns false, without a change, if it exists already.
    #[must_use]
    pub(super) fn insert(&mut self, at: OutputReference, output: OutputRow) -> bool {
        self.partitions[partition_of(&at)].create(self.seed, &(at, output), &mut self.steps)
    }

    /// Removes an output, if it exists.
    pub(super) fn remove(&mut self, at: &OutputReference) -> Option<OutputRow> {
        let output = self.get(at)?;
        self.partitions[partition_of(at)].spend(self.seed, at, &mut self.steps);
        Some(output)
    }

    /// Applies the changes of a block. The steps of each partition keep their order.
    ///
    /// # Panics
    /// When the changes contradict the outputs.
    pub(super) fn apply(&mut self, Changes { created, spent, .. }: &Changes) {
        let (seed, groups) = (self.seed, self.partitions.chunks_mut(PARTITIONS_TOGETHER));
        let steps =
            pool::map_parts(created.len().max(spent.len()), groups, |(group, partitions)| {
                let is_here = |at| partition_of(at) / PARTITIONS_TOGETHER == group;
                let mut steps = Writer::default();
                for output @ (at, _) in created.iter().filter(|(at, _)| is_here(at)) {
                    let is_new = partitions[partition_of(at) % PARTITIONS_TOGETHER]
                        .create(seed, output, &mut steps);
                    assert!(is_new, "{at:?} is made once");
                }
                for (at, _) in spent.iter().filter(|(at, _)| is_here(at)) {
                    partitions[partition_of(at) % PARTITIONS_TOGETHER].spend(seed, at, &mut steps);
                }
                steps.finish()
            });
        for steps in steps {
            self.steps.raw(&steps);
        }
    }

    /// The steps since the last call. The caller must call this regularly, because steps
    /// accumulate.
    pub(super) fn take_steps(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.steps).finish()
    }

    /// The rows of a partition for a snapshot, as steps that create them.
    pub(super) fn encode_partition(&self, number: usize) -> Vec<u8> {
        self.encode_some(number, |_| true)
    }

    /// The same for the outputs of some transactions.
    pub(super) fn encode_some(
        &self,
        number: usize,
        is_wanted: impl Fn(&TransactionId) -> bool,
    ) -> Vec<u8> {
        let partition = &self.partitions[number];
        let mut writer = Writer::with_capacity(partition.rows.len() * COMES_BYTES);
        for row in partition.rows.iter().filter(|row| is_wanted(&row.transaction)) {
            partition.encode(row, &mut writer);
        }
        writer.finish()
    }

    /// The same for those of some outputs that are unspent.
    pub(super) fn encode_these<'a>(
        &self,
        wanted: impl Iterator<Item = &'a OutputReference>,
    ) -> Vec<u8> {
        let mut writer = Writer::default();
        for at in wanted {
            let partition = &self.partitions[partition_of(at)];
            if let Some(number) = partition.find(self.seed, at) {
                partition.encode(&partition.rows[number as usize], &mut writer);
            }
        }
        writer.finish()
    }

    /// Rebuilds a partition from its rows in a snapshot and the steps since. It reserves memory for the
    /// expected number of outputs, so that rows are not moved.
    pub(super) fn decode_partition(
        &self,
        number: usize,
        rows: &[u8],
        since: &[u8],
        likely: usize,
    ) -> Result<Partition, DecodeError> {
        let mut partition = Partition::default();
        partition.rows.reserve_exact(likely);
        partition.table.reserve(likely, |_| unreachable!("there is none yet"));
        for steps in [rows, since] {
            let mut reader = Reader::new("partition of unspent outputs", steps);
            while !reader.is_done() {
                let step = OutputChange::decode(&mut reader)?;
                if partition_of(&step.at()) != number || !partition.take(self.seed, step) {
                    return Err(reader.malformed());
                }
            }
        }
        Ok(partition)
    }

    /// Replaces a partition.
    pub(super) fn set_partition(&mut self, number: usize, partition: Partition) {
        self.partitions[number] = partition;
    }
}

fn encode_wide(writer: &mut Writer, output: &OutputRow) {
    let OutputRow { asset: _, amount, condition, owners } = output;
    writer.u64(*amount).u8(condition.threshold.into()).raw(&condition.sha256);
    writer.u64(condition.cost);
    writer.u32(u32::try_from(owners.len()).expect("limits keep owners few"));
    for owner in owners {
        writer.raw(&owner.0);
    }
}

fn decode_wide(reader: &mut Reader<'_>, asset: TransactionId) -> Result<OutputRow, DecodeError> {
    let amount = reader.u64()?;
    let condition =
        Fingerprint { threshold: reader.u8()? != 0, sha256: reader.array()?, cost: reader.u64()? };
    // Imported transactions may list more owners than their condition has keys, but not many more.
    let count = reader.count(CONDITION_KEYS_MAX * 64)?;
    let owners: Result<Box<[_]>, _> = (0..count).map(|_| reader.array().map(PublicKey)).collect();
    Ok(OutputRow { asset, amount, condition, owners: owners? })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn output(id: u8, index: u32, owners: u8) -> (OutputReference, OutputRow) {
        // Ids of few partitions, so that rows are moved within partitions.
        let transaction = TransactionId([id % 4, id, 3].repeat(11)[..32].try_into().unwrap());
        let owners: Box<[_]> = (0..owners).map(|owner| PublicKey([owner; 32])).collect();
        let condition = match *owners {
            [owner] => Fingerprint::of_key(&owner),
            _ => Fingerprint { threshold: true, sha256: [id; 32], cost: 7 },
        };
        let asset = TransactionId([id; 32]);
        let row = OutputRow { asset, amount: u64::from(index) + 1, condition, owners };
        (OutputReference { transaction, index }, row)
    }

    proptest! {
        #[test]
        fn outputs_are_rebuilt_from_partitions_and_steps(
            moves in prop::collection::vec((any::<u8>(), 0..3_u32, 0..3_u8, any::<bool>()), 0..300)
        ) {
            let mut outputs = Outputs::new([1, 2]);
            let mut model = HashMap::new();
            let (mut steps, mut copies) = (Vec::new(), Vec::new());
            for (id, index, owners, make) in moves {
                let (at, row) = output(id, index, owners);
                prop_assert_eq!(outputs.get(&at), model.get(&at).cloned());
                if !make {
                    prop_assert_eq!(outputs.remove(&at), model.remove(&at));
                } else {
                    let is_new = outputs.insert(at, row.clone());
                    prop_assert_eq!(is_new, !model.contains_key(&at));
                    model.entry(at).or_insert(row);
                }
                prop_assert_eq!(outputs.len(), model.len() as u64);
                // Some partitions are copied in between, the others at the end.
                if copies.len() < PARTITIONS && outputs.len().is_multiple_of(3) {
                    let next = copies.len();
                    copies.push((steps.len() + 1, outputs.encode_partition(next)));
                }
                steps.push(outputs.take_steps());
            }
            let mut again = Outputs::new([3, 4]);
            copies.resize(PARTITIONS, (0, Vec::new()));
            let mut since = vec![Vec::new(); PARTITIONS];
            for (age, steps) in steps.iter().enumerate() {
                let hand = |at: OutputReference, step: &[u8]| {
                    let partition = partition_of(&at);
                    if copies[partition].0 <= age {
                        since[partition].extend(step);
                    }
                };
                split(steps, hand).unwrap();
            }
            for (number, ((_, copy), since)) in copies.iter().zip(&since).enumerate() {
                again.set_partition(number, again.decode_partition(number, copy, since, 2).unwrap());
            }
            prop_assert_eq!(again.len(), model.len() as u64);
            for (at, row) in model {
                prop_assert_eq!(again.get(&at), Some(row));
            }
        }
    }

    #[test]
    fn a_truncated_partition_is_an_error() {
        let mut outputs = Outputs::new([1, 2]);
        for (id, owners) in [(0, 1), (4, 2), (8, 1)] {
            let (at, row) = output(id, 0, owners);
            assert!(outputs.insert(at, row));
        }
        let bytes = outputs.encode_partition(0);
        let whole = outputs.decode_partition(0, &bytes, &[], 3).unwrap();
        assert_eq!(whole.rows.len(), 3);
        // Truncation after a complete row cannot be detected here; a checksum covers all rows.
        let ends = [0, COMES_BYTES, bytes.len() - COMES_BYTES];
        for cut in (0..bytes.len()).filter(|cut| !ends.contains(cut)) {
            assert!(outputs.decode_partition(0, &bytes[..cut], &[], 3).is_err(), "cut {cut}");
        }
        assert!(outputs.decode_partition(1, &bytes, &[], 3).is_err(), "another partition's rows");
        assert!(outputs.decode_partition(0, &bytes, &bytes, 3).is_err(), "the same rows twice");
    }

    #[test]
    fn an_output_with_one_owner_takes_at_most_130_bytes() {
        let mut outputs = Outputs::new([1, 2]);
        for number in 0..200_000_u32 {
            let mut id = [0; 32];
            id[..4].copy_from_slice(&number.wrapping_mul(0x9E37_79B1).to_be_bytes());
            let (mut at, row) = output(1, 0, 1);
            at.transaction = TransactionId(id);
            assert!(outputs.insert(at, row));
        }
        let bytes: usize = outputs
            .partitions
            .iter()
            .map(|partition| {
                partition.rows.capacity() * size_of::<Row>() + partition.table.allocation_size()
            })
            .sum();
        assert!(bytes as u64 <= 130 * outputs.len(), "{} a row", bytes as u64 / outputs.len());
    }
}
