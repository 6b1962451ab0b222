//! Clients that ask for erasures, with and without the right.

use cairn_ledger::erasure::{Erasure, Ground, Target};

use super::*;

impl Trader<'_> {
    pub(super) fn erasure(&mut self) -> Option<Request> {
        let model = self.model;
        let ground = self.random.pick(&Ground::ALL);
        let is_any = ground == Ground::Election || self.errs();
        let (at, Holding { asset, .. }) = self.choose(
            model.outputs.iter().filter(|(_, it)| is_any || model.class_of(it.asset).is_some()),
        )?;
        let unspent =
            || model.outputs.iter().filter(|(_, it)| it.asset == *asset && it.gone.is_none());
        let outputs = unspent().map(|(at, _)| *at).collect();
        let mut targets = vec![Target { outputs, ..Target::new(*asset, at.transaction) }];
        // Any decided transaction, passed off as one of this asset.
        let others = if is_any { 12 } else { self.random.below(2) };
        for _ in 0..others {
            let bytes = self.choose(model.blocks.iter().flat_map(|block| &block.body))?;
            targets
                .push(Target { transaction: model.intents[bytes].signed.id, ..targets[0].clone() });
        }
        let before_ms = model.time_ms.saturating_sub(self.random.below(3000));
        let erasure = Erasure::split(ground, targets, Some(before_ms)).remove(0);
        let class = model.class_of(*asset).and_then(|it| model.class(it["name"].as_str()?));
        let signer = match ground {
            _ if self.random.permille(150) => self.client(),
            Ground::Owner => self.signer(&json!(unspent().next()?.1.owners)),
            _ => self.signer(&class.unwrap_or(&Value::Null)[format!("{ground}s")]),
        };
        let mut drafts = Vec::new();
        for member in
            KEYS[CLIENTS..][..model.members.len()].iter().filter(|_| ground == Ground::Election)
        {
            let voter = if self.random.permille(250) { self.client() } else { member };
            drafts.push(declaration(voter, Declares::ErasureVote, json!({"parts": erasure.parts})));
        }
        drafts.push(declaration(signer, Declares::Erasure, erasure.to_json().parse().unwrap()));
        Some(drafts.into_iter().map(|draft| Rc::new(signed(self.finish(draft, None)))).collect())
    }
}
