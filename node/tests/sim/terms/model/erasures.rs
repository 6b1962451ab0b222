//! Who may erase what, and the blocks that peers serve afterwards.

use cairn_ledger::{
    audit::Audit,
    erasure::{Claims, Erasable, Ground, Mark},
    ids::Height,
};
use cairn_testing::Random;

use super::*;

/// The mark that the liar gives to what it censors.
const FALSE_MARK: Mark = Mark { erasure: TransactionId([6; 32]), height: Height(1), time_ms: 0 };

impl Model {
    /// Erases a block that a peer serves. A liar erases more, and forges the result.
    pub(crate) fn serve(&mut self, block: &mut Block, liar: Option<&mut Random>) {
        let Some(whole) = self.blocks.get(block.header.height.0 as usize - 1) else { return };
        block.body = self.erased(whole).body;
        self.events.extend(block.marks().next().map(|_| "erased block served"));
        let Some(random) = liar.filter(|_| !block.body.is_empty()) else { return };
        let index = random.below(block.body.len() as u64) as usize;
        if block.erase(index as u32, FALSE_MARK).is_ok() {
            let text = str::from_utf8(&block.body[index]).unwrap();
            let forged = match (random.below(3), text.split_once(r#","body_hash""#)) {
                (0, _) => return self.events.push("false mark served"),
                (1, Some((stripped, _))) => format!("{stripped}}}}}"),
                _ => text.replacen(r#""chain""#, r#""declares":"class","chain""#, 1),
            };
            block.body[index] = forged.into_bytes().into();
            self.events.push("forged erasure served");
        }
    }

    /// Checks that a store has only true leaves, and that its false marks can be found.
    pub(crate) fn check_marks(&self, store: &dyn Store) {
        let mut claims = Claims::default();
        for whole in &self.blocks {
            let block = store.block(whole.header.height).unwrap().unwrap();
            assert!(
                block.body == whole.body || block.leaves() == whole.leaves(),
                "a forgery is stored"
            );
            let is_censored = block.marks().any(|(_, mark)| mark == FALSE_MARK);
            assert_eq!(claims.note(&block).is_err(), is_censored, "block {}", block.header.height);
        }
    }

    /// Audits the ledger as it is after all erasures. Returns the events of the run.
    pub(crate) fn finish(mut self) -> Vec<&'static str> {
        let mut audit = Audit::new(Arc::clone(&self.genesis));
        for block in &self.blocks {
            audit
                .check(&self.erased(block).encode(self.members.len()))
                .expect("an erased ledger verifies");
        }
        assert_eq!(audit.open_marks().count(), 0);
        let erased = audit.erased();
        self.events.extend(those([
            (erased.committed > 0, "erased"),
            (erased.refused > 0, "erased refusal"),
        ]));
        self.events
    }

    /// Erases what the ledger's code says, and compares that with the drafts.
    fn erased(&self, whole: &Block) -> Block {
        let mut block = whole.clone();
        for (index, (bytes, outcome)) in (0..).zip(whole.body.iter().zip(&whole.outcomes)) {
            let Intent { draft, signed, body, .. } = &*self.intents[bytes];
            let is_copy =
                matches!(outcome, Outcome::Refused(why) if why.code() == "BODY_DUPLICATE");
            let names = [Some(&signed.id), self.bodies.get(body).filter(|_| is_copy)];
            for committed in &self.erasures {
                let erasure = &committed.erasure;
                let named: Vec<_> = erasure
                    .targets
                    .iter()
                    .filter(|it| names.contains(&Some(&it.transaction)))
                    .collect();
                let Some(target) = named.first() else { continue };
                let is_covered = if *outcome == Outcome::Committed {
                    draft.terms.declares.is_none()
                        && target.asset == self.outputs[&signed.output(0)].asset
                        && erasure.before_ms.is_none_or(|it| whole.header.time_ms < it)
                } else {
                    let asset = draft.spends.map(|(asset, _)| asset).or(draft.terms.issue);
                    erasure.ground == Ground::Election
                        || named.iter().any(|it| it.asset == asset.unwrap_or(it.transaction))
                };
                let covers = Erasable::at(whole, index).and_then(|it| erasure.covers(&it));
                assert_eq!(covers.is_ok(), is_covered, "whether an erasure covers {}", signed.id);
                if is_covered {
                    block.erase(index, committed.mark).unwrap();
                }
            }
        }
        block
    }

    pub(super) fn judge_erasure(&self, draft: &Draft) -> Codes {
        let votes = self.votes.iter().filter(|(vote, _)| vote["parts"] == draft.data["parts"]);
        let voters: Vec<_> = votes.map(|it| it.1).collect();
        let signer = draft.keys()[0];
        match draft.data["ground"].as_str() {
            None => those([(
                !self.members.contains(&signer) || voters.contains(&signer),
                "ERASURE_VOTER",
            )]),
            Some("election") => {
                those([(3 * voters.len() <= 2 * self.members.len(), "ERASURE_QUORUM")])
            }
            Some(ground) => {
                let targets = draft.data["targets"].as_array().unwrap().iter();
                targets.flat_map(|target| self.judge_target(draft, ground, target)).collect()
            }
        }
    }

    fn judge_target(&self, draft: &Draft, ground: &str, target: &Value) -> Codes {
        let id = |value: &Value| value.as_str().unwrap().parse::<TransactionId>().unwrap();
        let transaction = id(&target["transaction"]);
        let asset = target.get("asset").map_or(transaction, id);
        if !self.outputs.contains_key(&OutputReference { transaction, index: 0 }) {
            return vec!["ERASURE_TARGET"];
        }
        let Some(own) = self.class_of(asset) else { return vec!["ERASURE_GROUND"] };
        let rule = &own["erasure"];
        let current = self.class(own["name"].as_str().unwrap()).unwrap();
        if let Some(before_ms) = draft.data["before_ms"].as_u64() {
            let end_ms = before_ms + 1000 * u64::from(number(&rule["retention_seconds"]));
            return those([(self.time_ms < end_ms, "ERASURE_GROUND")]);
        }
        let shown = target["outputs"].as_array().into_iter().flatten().map(|it| {
            &self.outputs[&OutputReference {
                transaction: id(&it["transaction_id"]),
                index: number(&it["output_index"]),
            }]
        });
        let owned = shown.filter(|it| it.gone.is_none() && it.owners == draft.keys());
        let has_right = match ground {
            "owner" => {
                owned.map(|it| u128::from(it.amount)).sum::<u128>() == total(&self.assets[&asset])
            }
            _ => is_signed_by(draft, &current[format!("{ground}s")]),
        };
        those([
            (!rule["by"].as_array().unwrap().contains(&json!(ground)), "ERASURE_GROUND"),
            (!has_right, "ERASURE_SIGNER"),
        ])
    }
}
