//! Acts of an authority, which go where the shares are.

use cairn_ledger::ids::ChainId;
use serde::Deserialize;
use serde_json::json;

use super::placement::are_committed;
use crate::{
    AuthorityAct, Client, Create, Error, NamedRequest, Result, ShardError, Shards, Subject,
    TermsError, TransactionId,
    shards::{merged::at_once, placement::EARLIER_RUN},
    writes::{Change, Outcome, Step, WriteRequest},
};

impl Shards {
    /// Makes a request whose only step is an act.
    pub(super) fn write_act(&self, request: WriteRequest) -> Outcome {
        let Change::Act(act) = &request.steps[0].change else {
            unreachable!("only acts are placed by their shares")
        };
        let shard = self.for_act(&request, act)?;
        let placed = self.placed(0, shard, request)?;
        placed.at_home(placed.write())
    }

    /// A shard on which the owner has the whole amount. Frozen shares cannot move.
    fn for_act(&self, request: &WriteRequest, act: &AuthorityAct) -> Result<&Client> {
        let amount = act.amount.ok_or(ShardError::ActWithoutAmount)?;
        let (home, asset) = self.locate(&act.asset)?;
        let held = |shard: &Client| {
            shard.current_height()?;
            shard.spendable_alone(act.from, &self.id_on(shard, &asset)?)
        };
        let amounts = at_once(self.all(), |shard| held(shard).map_err(|cause| shard.needed(cause)));
        // After the amounts, because an earlier run can be why they are too low.
        if let Some(shard) = self.having_run(request, home)? {
            return Ok(shard);
        }
        let has_enough =
            |shard: &&Client| amounts[shard.index()].as_ref().is_ok_and(|held| *held >= amount);
        let Some(shard) = [home].into_iter().chain(self.all()).find(has_enough) else {
            let amounts = amounts.into_iter().collect::<Result<Vec<_>>>()?;
            self.check_complete()?;
            return Err(too_little(home, &asset, act, amount, &amounts)?);
        };
        if let Some(class) = home.standing(&asset)?.class {
            shard.newest_class(&class.name)?;
        }
        // The recorded choice names a shard that is down and has this act.
        let shard = self.shards_with_keys(shard, &[request], Vec::new(), |_| false).remove(0)?;
        self.first_choice(request, home, shard)
    }

    /// The shard that has committed an act. One that is down is passed over: if it has the act,
    /// [`Self::first_choice`] names it.
    fn having_run(&self, request: &WriteRequest, home: &Client) -> Result<Option<&Client>> {
        if request.name.is_none() {
            return Ok(None);
        }
        let ask = |shard: &Client| {
            shard.agreed_or_proven(EARLIER_RUN, |node| Ok(are_committed(node, &[request])?[0]))
        };
        for (shard, answer) in self.all().iter().zip(at_once(self.all(), ask)) {
            match answer {
                Ok(true) => return Ok(Some(shard)),
                Err(cause) if shard.index() == home.index() => return Err(shard.needed(cause)),
                Ok(false) | Err(_) => {}
            }
        }
        Ok(None)
    }

    /// The shard that the first run of a request has chosen. Two runs at once could see different amounts, so a
    /// statement at the asset's home records the choice, under a key that follows from that of the request.
    fn first_choice<'a>(
        &'a self,
        request: &WriteRequest,
        home: &Client,
        chosen: &'a Client,
    ) -> Result<&'a Client> {
        #[derive(Deserialize)]
        struct Choice {
            act_on_chain: ChainId,
        }
        let Some(name) = &request.name else { return Ok(chosen) };
        let authority = &request.steps[0].signers[0];
        let statement = Create::new(json!({ "act_on_chain": chosen.chain_for_terms()? }))
            .about(Subject::Key(authority.public()));
        let name = NamedRequest::new(format!("{}\0shard", name.key()), "");
        let mut record = WriteRequest::new(
            vec![Step::new(Change::Create(statement), authority.clone())],
            Some(name),
        );
        record.end.clone_from(&request.end);
        let unrecorded = |cause: &dyn std::fmt::Display| {
            ShardError::EarlierRunUnknown(home.label(), cause.to_string())
        };
        let sent = match home.write(record) {
            Err(unknown @ Error::OutcomeUnknown { .. }) => return Err(unrecorded(&unknown).into()),
            outcome => outcome?[0],
        };
        let recorded: serde_json::Value =
            serde_json::from_slice(home.current_transaction(&sent.id)?.bytes()).unwrap_or_default();
        let choice = Choice::deserialize(&recorded["asset"]["data"])
            .map_err(|_| ShardError::ChoiceErased(sent.id))?;
        self.of_chain(choice.act_on_chain)
    }
}

fn too_little(
    home: &Client,
    asset: &TransactionId,
    act: &AuthorityAct,
    amount: u64,
    amounts: &[u64],
) -> Result<Error> {
    let scale = home.decimals(asset)?;
    let total = amounts.iter().fold(0_u64, |sum, held| sum.saturating_add(*held));
    Ok(if total < amount {
        TermsError::NotTakeable(format!(
            "{} has only {} of this asset",
            act.from,
            scale.text(total)
        ))
        .into()
    } else {
        ShardError::ActTooLarge(scale.text(amounts.iter().copied().max().unwrap_or(0))).into()
    })
}
