//! Says what a verdict rests on. A verifier cannot tell a chain that never changed its validators from a
//! branch that the earlier ones have signed, so the user has to know.

use std::path::Path;

use cairn_base::exit::{ExitCode, Failure};
use cairn_ledger::quorum::is_quorum;
use cairn_verifier::Trust;
use serde_json::{Value, json};

/// The validators with which a verification begins.
pub(super) struct Basis {
    /// The height of the checkpoint; `None` for the genesis.
    checkpoint: Option<u64>,
    /// The validator that is a quorum of them alone. It can also invent later sets.
    sole: Option<String>,
}

impl Basis {
    /// Reads a trust file or a genesis for the verifier.
    pub(super) fn read(path: &Path) -> Result<(Trust, Self), Failure> {
        let unsound = |why: &dyn std::fmt::Display| {
            Failure::new(ExitCode::Genesis, format!("{}: {why}", path.display()))
        };
        let text = super::read(path).map_err(|why| unsound(&why))?;
        let trust = Trust::read(&text).map_err(|invalid| unsound(&invalid))?;
        let checkpoint = trust.checkpoint().map(|it| it.height);
        Ok((trust, Self { checkpoint, sole: sole_validator(&String::from_utf8_lossy(&text)) }))
    }

    /// The rows of a verdict whose signers hold `power` of `total`.
    pub(super) fn rows(
        &self,
        signers: &[String],
        power: u64,
        total: u64,
    ) -> Vec<(&'static str, String)> {
        let start = match self.checkpoint {
            Some(height) => format!(
                "the checkpoint at height {height}, which names validators and binds no earlier block"
            ),
            None => "the genesis".to_owned(),
        };
        let limit = "a quorum of its validators, or of any later set, can forge this";
        let remedy = "if the validators have changed since, set a later checkpoint with `cairn trust checkpoint`";
        let mut rows = vec![("rests on", format!("{start}: {limit}; {remedy}"))];
        rows.extend(self.one_key(signers, power, total).map(|name| {
            let remedy = "only a checkpoint after the federation has grown ends that";
            ("one key", format!("the key of {name} alone can forge this; {remedy}"))
        }));
        rows
    }

    /// The facts of those rows, as the field `rests_on` of a verdict.
    pub(super) fn json(&self, signers: &[String], power: u64, total: u64) -> Value {
        json!({ "checkpoint": self.checkpoint, "one_key": self.one_key(signers, power, total) })
    }

    /// The validator whose key alone can forge the verdict.
    fn one_key<'a>(&'a self, signers: &'a [String], power: u64, total: u64) -> Option<&'a String> {
        let sole_signer = signers.first().filter(|_| signers.len() == 1 && is_quorum(power, total));
        self.sole.as_ref().or(sole_signer)
    }
}

/// The verifier does not show the validators of a trust file, so the ledger's parser reads it again.
fn sole_validator(text: &str) -> Option<String> {
    let trust = cairn_ledger::trust::Trust::from_json(text).ok()?;
    let set = trust.checkpoint().map_or(trust.genesis().set(), |it| &it.validators);
    let sole = set.validators().iter().find(|it| is_quorum(it.power, set.total_power()));
    sole.map(|it| it.name.clone())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cairn_ledger::{
        block::BlockReference,
        genesis::{Genesis, Validator},
        ids::{BlockId, Height},
        signature::SigningKey,
        trust::{Checkpoint, Trust},
    };

    use super::{Basis, sole_validator};

    fn validators(count: u8) -> Vec<Validator> {
        let key = |seed: u8| SigningKey::from_seed([seed; 32]).public();
        let validator = |at: u8| Validator {
            name: format!("member-{at}"),
            consensus_key: key(at + 1),
            member_key: key(at + 129),
            power: 1,
        };
        (0..count).map(validator).collect()
    }

    #[test]
    fn a_verdict_rests_on_the_only_founder_until_a_checkpoint_follows_the_growth() {
        let genesis = Arc::new(Genesis::new("bikes".to_owned(), [7; 16], validators(1)).unwrap());
        let mut grown = Trust::of(Arc::clone(&genesis));
        let block = BlockReference { height: Height(9), block_id: BlockId([1; 32]) };
        let set = Arc::new(genesis.set().with(validators(4)).unwrap());
        grown.set_checkpoint(Checkpoint { block, validators: set }).unwrap();
        let founded = Basis { checkpoint: None, sole: sole_validator(&genesis.to_json()) };
        let grown = Basis { checkpoint: Some(9), sole: sole_validator(&grown.to_json()) };
        let names = ["member-1", "member-2", "member-3"].map(str::to_owned);
        #[rustfmt::skip]
        let table: [(&Basis, u8, u64, &str, Option<&str>); 4] = [
            // The founder can invent the later validators.
            (&founded, 3, 4, "the genesis",                Some("member-0")),
            (&grown,   3, 4, "the checkpoint at height 9", None),
            (&grown,   1, 1, "the checkpoint at height 9", Some("member-1")),
            (&grown,   1, 2, "the checkpoint at height 9", None),
        ];
        for (basis, signers, total, start, sole) in table {
            let rows = basis.rows(&names[..usize::from(signers)], u64::from(signers), total);
            assert!(rows[0].1.starts_with(start) && rows[0].1.contains("cairn trust checkpoint"));
            let named = rows.get(1).and_then(|it| it.1.split(' ').nth(3));
            assert_eq!(named, sole, "{rows:?}");
            let facts = basis.json(&names[..usize::from(signers)], u64::from(signers), total);
            assert_eq!(facts, serde_json::json!({"checkpoint": basis.checkpoint, "one_key": sole}));
        }
    }
}
