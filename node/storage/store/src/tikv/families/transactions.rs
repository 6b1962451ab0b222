//! A committed transaction and the outputs that it created: `t ‖ id → place ‖ asset ‖ outputs`.
//!
//! Both are in one row, because the ledger's rules need a transaction together with its outputs.

use cairn_ledger::{
    block::Place,
    condition::Fingerprint,
    encoding::{DecodeError, Reader, Writer},
    ids::{OutputReference, PublicKey, TransactionId},
    limits::TRANSACTION_BYTES_MAX,
    rules::OutputRow,
};
use cairn_tikv::Pair;

use super::compact::{put, put_count, put_place, take, take_count, take_place};
use crate::rows::Rows;

pub(in super::super) const LETTER: u8 = b't';

pub(in super::super) fn key(id: &TransactionId) -> Vec<u8> {
    let mut writer = Writer::tagged(&[LETTER]);
    writer.raw(&id.0);
    writer.finish()
}

pub(in super::super) fn id_in(key: &[u8]) -> Result<TransactionId, DecodeError> {
    let mut reader = Reader::new("key of a transaction", key);
    reader.u8()?;
    let id = TransactionId(reader.array()?);
    reader.finish().map(|()| id)
}

/// The row of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct TransactionRow {
    pub(in super::super) place: Place,
    pub(in super::super) asset: TransactionId,
    /// A row from a snapshot lacks the outputs that were spent before it.
    pub(in super::super) outputs: Vec<Option<OutputRow>>,
}

/// An output with one owner, whose key is also its condition, as nearly all outputs are. The
/// condition is derived from the key.
const PLAIN: u8 = 0;
/// An output with another condition, which is stored.
const ED25519: u8 = 1;
const THRESHOLD: u8 = 2;
/// An output that a snapshot lacks.
const SPENT: u8 = 3;

impl TransactionRow {
    pub(in super::super) fn output(&self, index: u32) -> Option<&OutputRow> {
        self.outputs.get(index as usize)?.as_ref()
    }

    /// The outputs that the row has.
    pub(in super::super) fn outputs_of(
        &self,
        transaction: TransactionId,
    ) -> impl Iterator<Item = (OutputReference, &OutputRow)> {
        (0..).zip(&self.outputs).filter_map(move |(index, row)| {
            Some((OutputReference { transaction, index }, row.as_ref()?))
        })
    }

    pub(in super::super) fn encode(
        place: Place,
        id: &TransactionId,
        asset: &TransactionId,
        outputs: &[Option<&OutputRow>],
    ) -> Vec<u8> {
        let mut writer = Writer::default();
        put_place(&mut writer, place);
        // The id of an asset is that of its CREATE transaction.
        let moved = (asset != id).then_some(&asset.0[..]);
        writer.u8(moved.is_some().into()).raw(moved.unwrap_or_default());
        put_count(&mut writer, outputs.len());
        for output in outputs {
            match output {
                Some(output) => put_output(&mut writer, output),
                None => _ = writer.u8(0).u8(SPENT),
            }
        }
        writer.finish()
    }

    pub(in super::super) fn decode(key: &[u8], bytes: &[u8]) -> Result<Self, DecodeError> {
        let id = id_in(key)?;
        let mut reader = Reader::new("row of a transaction", bytes);
        let place = take_place(&mut reader)?;
        let malformed = reader.malformed();
        let asset = match reader.u8()? {
            0 => id,
            1 => TransactionId(reader.array()?),
            _ => return Err(malformed),
        };
        // Outputs and owners take more than one byte each in a transaction, which limits their
        // number.
        let count = take_count(&mut reader, TRANSACTION_BYTES_MAX)?;
        let outputs = (0..count).map(|_| take_output(&mut reader, asset));
        let outputs = outputs.collect::<Result<Vec<_>, _>>()?;
        reader.finish()?;
        Ok(Self { place, asset, outputs })
    }
}

fn put_output(writer: &mut Writer, output: &OutputRow) {
    let OutputRow { asset: _, amount, condition, owners } = output;
    put(writer, *amount);
    if let [owner] = owners[..]
        && Fingerprint::of_key(&owner) == *condition
    {
        writer.u8(PLAIN).raw(&owner.0);
        return;
    }
    let Fingerprint { threshold, sha256, cost } = condition;
    writer.u8(if *threshold { THRESHOLD } else { ED25519 }).raw(sha256);
    put(writer, *cost);
    put_count(writer, owners.len());
    for owner in owners {
        writer.raw(&owner.0);
    }
}

fn take_output(
    reader: &mut Reader<'_>,
    asset: TransactionId,
) -> Result<Option<OutputRow>, DecodeError> {
    let amount = take(reader)?;
    let malformed = reader.malformed();
    let threshold = match reader.u8()? {
        PLAIN => {
            let owner = PublicKey(reader.array()?);
            let condition = Fingerprint::of_key(&owner);
            return Ok(Some(OutputRow { asset, amount, condition, owners: [owner].into() }));
        }
        SPENT => return Ok(None),
        ED25519 => false,
        THRESHOLD => true,
        _ => return Err(malformed),
    };
    let condition = Fingerprint { threshold, sha256: reader.array()?, cost: take(reader)? };
    let owners = take_count(reader, TRANSACTION_BYTES_MAX)?;
    let owners = (0..owners).map(|_| Ok(PublicKey(reader.array()?)));
    let owners = owners.collect::<Result<Box<[_]>, DecodeError>>()?;
    Ok(Some(OutputRow { asset, amount, condition, owners }))
}

/// The rows of a block's transactions.
pub(in super::super) fn rows(rows: &Rows) -> Vec<Pair> {
    let mut created = rows.created.iter().peekable();
    rows.committed
        .iter()
        .map(|transaction| {
            // Both lists are in the order of the block.
            let mut outputs = Vec::new();
            while let Some(made) = created.next_if(|made| made.at.transaction == transaction.id) {
                outputs.push(Some(&made.row));
            }
            let place = rows.place(transaction.index);
            let row = TransactionRow::encode(place, &transaction.id, &transaction.asset, &outputs);
            (key(&transaction.id), row)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::Height;

    use super::*;

    #[test]
    fn a_transaction_comes_back_with_its_outputs() {
        let (id, other) = (TransactionId([3; 32]), TransactionId([4; 32]));
        let place = Place { height: Height(u64::MAX - 1), index: 4095 };
        for asset in [id, other] {
            let output = |amount, owners: &[u8]| OutputRow {
                asset,
                amount,
                condition: Fingerprint { threshold: owners.len() > 1, sha256: [8; 32], cost: 7 },
                owners: owners.iter().map(|owner| PublicKey([*owner; 32])).collect(),
            };
            let plain = |amount| {
                let mut output = output(amount, &[1]);
                output.condition = Fingerprint::of_key(&output.owners[0]);
                output
            };
            // Outputs that must be stored with their condition: the condition of another key, and one
            // with another cost.
            let dear = |amount| {
                let mut output = plain(amount);
                output.condition.cost += 1;
                output
            };
            let several =
                [vec![], vec![output(1, &[1])], vec![plain(u64::MAX)], vec![dear(9), plain(1)]];
            let more = [vec![output(2, &[]), output(3, &[1, 2]), plain(4)]];
            for outputs in several.into_iter().chain(more) {
                let outputs: Vec<_> = outputs.into_iter().flat_map(|it| [None, Some(it)]).collect();
                let named = outputs.iter().map(Option::as_ref).collect::<Vec<_>>();
                let bytes = TransactionRow::encode(place, &id, &asset, &named);
                let decode = |bytes: &[u8]| TransactionRow::decode(&key(&id), bytes);
                assert_eq!(decode(&bytes), Ok(TransactionRow { place, asset, outputs }));
                for cut in 0..bytes.len() {
                    assert!(decode(&bytes[..cut]).is_err());
                }
                assert!(decode(&[&bytes[..], &[0]].concat()).is_err());
            }
        }
    }

    #[test]
    fn an_asset_of_one_owner_takes_few_bytes() {
        let id = TransactionId([3; 32]);
        let owners = Box::new([PublicKey([5; 32])]);
        let condition = Fingerprint::of_key(&owners[0]);
        let output = OutputRow { asset: id, amount: 1, condition, owners };
        let place = Place { height: Height(10_000), index: 1000 };
        assert_eq!(
            TransactionRow::encode(place, &id, &id, &[Some(&output)]).len(),
            2 + 2 + 1 + 1 + 1 + 1 + 32
        );
    }
}
