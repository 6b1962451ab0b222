//! Recoveries: blocks that members approve with their member keys, because too few validators can
//! vote.

use std::sync::Arc;

use cairn_ledger::{
    block::{self, Block, Body},
    chain::{check_decided, check_parent},
    cores::OneCore,
    execution::{Outcome, candidates, committed},
    federation::FederationTip,
    recovery::is_recovery,
    vote::Certificate,
};

use super::{Executed, Executor};

impl Executor {
    /// The next block, which registers these consensus keys; without signatures. Returns the
    /// federation after it, too.
    ///
    /// # Errors
    /// A sentence that says why the chain cannot be recovered like this.
    pub fn recovery(&self, registrations: &Body) -> Result<(Block, FederationTip), String> {
        let Executed { candidates, decisions, federation, link } =
            self.execute_recovery(registrations)?;
        for outcome in &decisions.outcomes {
            if let Outcome::Refused(why) = outcome {
                return Err(format!("a registration is refused: {}", why.text));
            }
        }
        let (tip, _) = self.store.tip();
        let decided = (&*candidates, &*decisions.outcomes);
        let header = block::seal_on(&OneCore, (&tip, tip.order, link), decided, (0, 0));
        let certificate = Certificate {
            height: header.height,
            round: 0,
            block: header.id(),
            signatures: Vec::new(),
        };
        let (body, outcomes) = (registrations.clone(), decisions.outcomes);
        Ok((Block { header, body, outcomes, certificate }, federation))
    }

    /// Checks whether a signed recovery is the next block. It is not stored.
    ///
    /// # Errors
    /// A sentence that says why not.
    pub fn check_recovery(&self, block: &Block) -> Result<(), String> {
        let (header, set) = (&block.header, self.federation.set());
        let verdict = check_decided(header, &block.certificate, set);
        verdict.map_err(|error| error.to_string())?;
        self.examine_recovery(block)
    }

    /// The same without its signatures.
    ///
    /// # Errors
    /// A sentence that says why not.
    pub fn examine_recovery(&self, block: &Block) -> Result<(), String> {
        self.recovered_by(block).map(|_| ())
    }

    /// The federation after a recovery that is the next block, whoever has signed it.
    ///
    /// # Errors
    /// A sentence that says why it is not.
    pub fn recovered_by(&self, block: &Block) -> Result<FederationTip, String> {
        let header = &block.header;
        if !is_recovery(header) {
            return Err("it is no recovery".to_owned());
        }
        let (tip, _) = self.store.tip();
        if tip.block == header.id() {
            return Err(format!("it was applied already, as block {}", tip.height));
        }
        if check_parent(tip.reference(), header).is_err() {
            return Err(format!(
                "it follows block {} {}, and the last one here is {} {}",
                header.height.0.saturating_sub(1),
                header.parent,
                tip.height,
                tip.block
            ));
        }
        block::follows(&tip, header, header.time_ms).map_err(|fault| fault.to_string())?;
        let executed = self.execute_recovery(&block.body)?;
        executed.matches(header).map_err(|fault| fault.to_string())?;
        Ok(executed.federation)
    }

    pub(super) fn execute_recovery(&self, body: &Body) -> Result<Executed, String> {
        let candidates: Arc<[_]> = candidates(body, |_| None).into();
        let decisions = self.run(&candidates, 0).map_err(|error| error.to_string())?;
        let height = self.store.tip().0.height.next();
        let committed = committed(&candidates, &decisions.outcomes);
        #[cfg(feature = "planted-bugs")]
        if self.plant == Some(super::ExecutorPlant::RecoveryWithQuorum) {
            let (federation, link) = self.federation.after(height, committed);
            let extension = cairn_ledger::recovery::MARK;
            let link = link.map(|link| block::FederationLink { extension, ..link });
            return Ok(Executed { candidates, decisions, federation, link });
        }
        let recovered = self.federation.recovered(height, committed);
        let (federation, link) = recovered.map_err(|error| error.to_string())?;
        Ok(Executed { candidates, decisions, federation, link: Some(link) })
    }
}
