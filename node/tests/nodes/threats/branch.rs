//! Forges a branch with the founders' member keys, which are never retired.

use std::{path::Path, sync::Arc};

use cairn_keys as keys;
use cairn_ledger::{
    block::{self, Block, HeaderDraft},
    cores::OneCore,
    election::Electorate,
    execution::{candidates, committed, decide},
    federation::FederationTip,
    genesis::Genesis,
    ids::{Height, Position, TransactionId},
    signature::SigningKey,
    transaction::{build, claimed_id},
    work::Meter,
};
use cairn_store::{
    DamagedBlocks, Store, StoreReader, StoreWriter, TipAndState, embedded::Embedded,
    testing::Federation,
};

use crate::{clients::key, ledger::Ledger};

/// Is in the data of every forged asset.
pub(super) const FORGED: &str = "only the forged branch has this";

struct Branch {
    genesis: Arc<Genesis>,
    store: Embedded,
    federation: FederationTip,
}

/// Fills a data directory with a recovery as block 1, and an asset in each further block. Returns the last asset.
pub(super) fn forge(ledger: &Ledger, data: &Path, height: u64) -> TransactionId {
    let genesis = Arc::new(ledger.genesis());
    let member_key = |name| keys::read(&ledger.directory.join(name).join("member.key")).unwrap();
    let members: Vec<_> = genesis.validators().iter().map(|it| member_key(&it.name)).collect();
    let voters: Vec<_> = members.iter().map(|_| keys::generate()).collect();
    let store = Embedded::open(data, Arc::clone(&genesis), DamagedBlocks::Refuse).unwrap();
    let federation = FederationTip::founded(&genesis);
    let registrations = voters.iter().zip(&members).map(|(voter, member)| {
        federation.record().registration(&voter.public(), Height(1), member).unwrap().into()
    });
    let registrations = registrations.collect();
    let mut branch = Branch { genesis, store, federation };
    branch.append(registrations, &branch.signers(members));
    let voters = branch.signers(voters);
    let mut last = None;
    for number in 2..=height {
        let data = format!(r#"{{"note":"{FORGED}","number":{number}}}"#);
        let asset = build::statement(&data, "null", &key(0)).unwrap();
        last = claimed_id(&asset);
        branch.append(vec![asset.into()], &voters);
    }
    branch.store.stop();
    last.unwrap()
}

impl Branch {
    fn signers(&self, keys: Vec<SigningKey>) -> Federation {
        Federation { genesis: Arc::clone(&self.genesis), keys }
    }

    fn append(&mut self, body: Vec<Arc<[u8]>>, signers: &Federation) {
        if self.genesis.rules().commits_to_past() {
            cairn_store::add_past(&self.store).unwrap();
        }
        let TipAndState { tip, state } = self.store.tip_and_state();
        let candidates = candidates(&body, |_| None);
        let height = tip.height.next();
        let time_ms = tip.time_ms + 1;
        let read = |reads: &_| self.store.view(reads);
        let electorate = Electorate::of(&self.genesis);
        let decisions =
            decide(read, &electorate, time_ms, &candidates, Meter::unlimited()).unwrap().unwrap();
        let mut changes = decisions.changes(&OneCore, &candidates, state);
        let committed = committed(&candidates, &decisions.outcomes);
        let ((federation, link), order) = match height {
            Height(1) => {
                let (federation, link) = self.federation.recovered(height, committed).unwrap();
                ((federation, Some(link)), tip.order)
            }
            _ => (self.federation.after(height, committed), Position(tip.order.0 + 1)),
        };
        let draft = HeaderDraft {
            tip: &tip,
            order_to: order,
            federation: link,
            proposer: 0,
            now_ms: time_ms,
        };
        let header = block::build_header(&OneCore, draft, &candidates, &decisions.outcomes);
        self.federation = federation.decided(&header);
        changes.state.end_block(header.id());
        let certificate = signers.certify(&header);
        let block = Block { header, body, outcomes: decisions.outcomes, certificate };
        self.store.commit(&Arc::new(block), &changes).unwrap();
    }
}
