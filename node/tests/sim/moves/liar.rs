//! Carriers that lie. They get the tallies right, so that only the rule under attack can stop them.

use cairn_ledger::{
    ids::TransactionId,
    link::{Delivery, Direction, Evidence, Link, LinkState, Move, Notice, Payout},
    transaction::claimed_id,
};

use super::{ledger::Ledger, world::World};

impl World {
    pub(super) fn lie(&mut self) {
        let batch = match self.random.below(10) {
            0..3 => self.replay(),
            3..5 => self.state_anything(),
            5 => self.pay_unproven(),
            6 => self.tamper(),
            7 => self.replay_change(),
            _ => self.sign_as_former_validators(),
        };
        self.here.pending.extend(batch);
    }

    /// Acts on a true notice, however late or often.
    fn replay(&mut self) -> Option<Vec<Vec<u8>>> {
        let evidence = self.true_evidence()?;
        Some(act_on(&mut self.here.ledger, evidence))
    }

    fn state_anything(&mut self) -> Option<Vec<Vec<u8>>> {
        let record = self.recent(|it| &it.there.locks)?;
        let kinds: [fn(Move) -> Notice; 4] =
            [Notice::Expired, Notice::Expired, Notice::Arrived, Notice::Locked];
        let notice = self.random.pick(&kinds)(record);
        Some(self.here.ledger.sign(false, |author, _| author.announce(&[notice])))
    }

    fn pay_unproven(&mut self) -> Option<Vec<Vec<u8>>> {
        let record = if self.random.permille(700) {
            self.recent(|it| &it.here.locks)?
        } else {
            self.invented()?
        };
        Some(vec![pay(&mut self.here.ledger, record, None)])
    }

    /// Puts an invented lock below a true header, or has it signed by too few.
    fn tamper(&mut self) -> Option<Vec<Vec<u8>>> {
        let real = self.true_evidence()?.block;
        let mut forged = self.forged(self.there.ledger.blocks.len() - 1)?;
        let block = &mut forged.block;
        match self.random.below(5) {
            0 => block.certificate.signatures.truncate(2),
            1 => block.certificate.signatures = real.certificate.signatures,
            2 => block.certificate = real.certificate,
            3 => {
                block.voters = block.voters.with(block.voters.validators()[..1].to_vec()).unwrap();
                block.certificate.signatures.truncate(1);
            }
            _ => *block = real,
        }
        Some(act_on(&mut self.here.ledger, forged))
    }

    /// Sends an old proof as if the link still had the validators of that time.
    fn replay_change(&mut self) -> Option<Vec<Vec<u8>>> {
        let proof = self.recent(|it| &it.there.ledger.proofs)?;
        let header = &proof.block().header;
        let validators = header.federation.as_ref()?.lineage?.voters;
        let link = Link {
            validators,
            height: Default::default(),
            state: LinkState::Open,
            ..self.here.ledger.link(header.chain)
        };
        Some(vec![self.here.ledger.sign(false, |author, _| author.prove(&link, &proof))?])
    }

    /// The liar gets the keys of a set when all are replaced, and the link has followed.
    fn sign_as_former_validators(&mut self) -> Option<Vec<Vec<u8>>> {
        let other = &self.there.ledger;
        let passed = self.here.ledger.link(other.chain()).height.0 as usize;
        let like = self.random.below(passed as u64) as usize;
        let former = &other.blocks[like].1;
        let is_retired = former
            .validators()
            .iter()
            .all(|it| other.federation.record().is_retired(&it.consensus_key));
        if !is_retired || other.blocks[passed..].iter().any(|(_, voters)| voters == former) {
            return None;
        }
        let forged = self.forged(like)?;
        self.events.push("former-validators");
        Some(act_on(&mut self.here.ledger, forged))
    }

    fn forged(&mut self, like: usize) -> Option<Evidence> {
        let notices = [Notice::Locked(self.invented()?)];
        Some(
            self.there
                .ledger
                .sign(false, |author, own| own.forge(like, &author.announce(&notices))),
        )
    }

    fn invented(&mut self) -> Option<Move> {
        Some(Move {
            until: self.here.ledger.now_ms() + 60_000,
            ..self.recent(|it| &it.there.locks)?
        })
    }

    fn true_evidence(&mut self) -> Option<Evidence> {
        let Evidence { block, mut notices } = self.recent(|it| &it.there.ledger.evidence)?;
        let at = self.random.below(notices.len() as u64) as usize;
        Some(Evidence { block, notices: vec![notices.swap_remove(at)] })
    }

    fn recent<T: Clone>(&mut self, list: fn(&Self) -> &Vec<T>) -> Option<T> {
        let back = self.random.below(list(self).len().min(6) as u64);
        list(self).iter().nth_back(back as usize).cloned()
    }
}

/// The delivery of one notice and its payout, whether or not they are due.
pub(super) fn act_on(ledger: &mut Ledger, evidence: Evidence) -> Vec<Vec<u8>> {
    let link = ledger.link(evidence.block.header.chain);
    let notice = evidence.notices[0].notice.clone();
    let settles = match &notice {
        Notice::Arrived(it) if !it.counted => {
            vec![ledger.tallies(it.to, it.asset_on(it.from)).next(Direction::Out, false, it.amount)]
        }
        _ => Vec::new(),
    };
    let delivery = ledger.sign(false, |author, _| {
        author.deliver(&Delivery { link: link.number, evidence, settles })
    });
    let payout = notice.record().map(|it| pay(ledger, it.clone(), claimed_id(&delivery)));
    [delivery].into_iter().chain(payout).collect()
}

/// An arrival that drops the class, or a refund.
pub(super) fn pay(ledger: &mut Ledger, record: Move, delivery: Option<TransactionId>) -> Vec<u8> {
    let asset = record.asset_on(ledger.chain());
    let arrives = record.to == ledger.chain();
    let mut tallies = ledger.tallies(if arrives { record.from } else { record.to }, asset);
    let first = arrives && !record.goes_home() && tallies.total(Direction::In) == 0;
    let tally =
        (arrives || record.counted).then(|| tallies.next(Direction::In, false, record.amount));
    ledger.sign(false, |author, _| {
        author.pay(Payout { record, delivery, tally, first, keeps_class: false })
    })
}
