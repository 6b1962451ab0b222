//! The acts of a class's authority: freezes, reassignments and withdrawals.

use cairn_api_types::registers::{Freezes, RECALL_NOTE, Standing};
use cairn_base::clock;
use cairn_ledger::{
    register::{Act, Freeze, REASON, RegisterTerms, Revision},
    terms::{Terms, add_salt},
    transaction::build::{self, Spend},
};
use serde_json::json;

use crate::{
    Client, Condition, Error, OnShard, OutputReference, PaymentError, Power, Prepared, PublicKey,
    Query, Result, Sent, Shards, Share, SigningKey, Subject, TermsError, TransactionId, Unspent,
    classes::make_set,
    idempotency::{Earlier, key_of, keys_of},
    moves::public_keys,
    sending::is_overtaken,
    transfer::{covering, output_of},
    unspent::sum,
};

/// The most signatures in one act. With more, it might not fit a transaction.
const SIGNATURES_MAX: usize = 128;

/// How often an act chooses its outputs, or a freeze its number, when another transaction comes first.
pub(crate) const ATTEMPTS_MAX: usize = 10;

/// The reason of a reassignment that changes no owner.
const MERGE_REASON: &str = "merges outputs for an act of the authority";

/// What a freeze stops.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FreezeTarget {
    /// All shares of an asset, whoever owns them.
    Asset(TransactionId),
    /// All outputs that list a key, of all assets of the class with this name. The key still receives payments.
    Key(String, PublicKey),
}

/// A reassignment or a withdrawal, for [`Client::act`]. It needs [`AuthorityAct::amount`], [`AuthorityAct::spend`] or
/// [`AuthorityAct::everything`], unless the owner has a single share.
#[derive(Clone, Debug)]
#[must_use]
pub struct AuthorityAct {
    pub(crate) asset: TransactionId,
    pub(crate) from: PublicKey,
    /// The new owner; `None` in a withdrawal.
    pub(crate) to: Option<Condition>,
    reason: String,
    pub(crate) amount: Option<u64>,
    allows_everything: bool,
    pub(crate) named: Option<OutputReference>,
    idempotency_key: Option<String>,
    /// The payment that it pays back. Without `repays` it is the term `reverses`.
    pub(crate) reverses: Option<TransactionId>,
    pub(crate) repays: Option<cairn_ledger::refund::Refund>,
}

impl AuthorityAct {
    /// Gives shares that `from` owns alone to another owner.
    pub fn reassign(
        asset: TransactionId,
        from: PublicKey,
        to: Condition,
        reason: impl Into<String>,
    ) -> Self {
        Self { to: Some(to), ..Self::withdraw(asset, from, reason) }
    }

    /// Retires shares that `from` owns alone. It deletes a record.
    pub fn withdraw(asset: TransactionId, from: PublicKey, reason: impl Into<String>) -> Self {
        Self {
            asset,
            from,
            to: None,
            reason: reason.into(),
            amount: None,
            allows_everything: false,
            named: None,
            idempotency_key: None,
            reverses: None,
            repays: None,
        }
    }

    /// Takes all shares that `from` owns alone, unless it has an amount or an output.
    pub fn everything(self) -> Self {
        Self { allows_everything: true, ..self }
    }

    /// Takes so many shares, in one transaction.
    pub fn amount(self, shares: u64) -> Self {
        Self { amount: Some(shares), ..self }
    }

    /// Takes the shares of this output, which may have other owners too, or be in escrow.
    pub fn spend(self, output: OutputReference) -> Self {
        Self { named: Some(output), ..self }
    }

    /// Names an act with an amount, so that the call can be repeated: see [`crate::Transfer::idempotency_key`].
    pub fn idempotency_key(self, text: impl Into<String>) -> Self {
        Self { idempotency_key: Some(text.into()), ..self }
    }

    fn power(&self) -> Power {
        if self.to.is_some() { Power::Reassign } else { Power::Withdraw }
    }

    fn takes_all(&self) -> bool {
        self.amount.is_none() && self.named.is_none()
    }

    /// Fails if it would take several shares that the caller has not asked for.
    fn check_amount(&self, held: u64) -> Result<()> {
        let is_guess = self.takes_all() && !self.allows_everything && held > 1;
        if is_guess { Err(TermsError::AmountMissing.into()) } else { Ok(()) }
    }

    fn nothing_held(&self) -> Error {
        TermsError::NothingHeldAlone(self.from, self.asset).into()
    }
}

fn untakeable(why: String) -> Error {
    TermsError::NotTakeable(why).into()
}

impl Client {
    /// Whether the authority of a class has frozen a key or an asset on this ledger.
    pub fn freezes(&self, class: &str, subject: Subject) -> Result<Freezes> {
        let name =
            self.class(class)?.ok_or_else(|| TermsError::UnknownClass(class.to_owned()))?.name;
        self.freezes_in_known_class(&name, subject)
    }

    fn freezes_in_known_class(&self, name: &str, subject: Subject) -> Result<Freezes> {
        let query = match subject {
            Subject::Asset(id) => Query::new().asset(&id),
            Subject::Key(key) => Query::new().owner(&key),
        };
        self.read_object(&format!("/api/v2/classes/{name}/freezes"), query)
    }

    /// Freezes an asset or a key with the keys of the authority. Returns `None` if it is frozen already.
    ///
    /// # Errors
    /// [`crate::ShardError::OtherShards`] on one of several shards: [`Shards::set_frozen`] reaches all.
    pub fn freeze(
        &self,
        target: &FreezeTarget,
        reason: &str,
        keys: &[&SigningKey],
    ) -> Result<Option<Sent>> {
        let (class, subject) = self.freeze_subject(target)?;
        self.set_frozen((&class, subject), true, reason, keys)
    }

    /// Ends a freeze. Returns `None` if there is none.
    pub fn unfreeze(
        &self,
        target: &FreezeTarget,
        reason: &str,
        keys: &[&SigningKey],
    ) -> Result<Option<Sent>> {
        let (class, subject) = self.freeze_subject(target)?;
        self.set_frozen((&class, subject), false, reason, keys)
    }

    /// A freeze or its end, which all of `signers` sign with [`Prepared::sign`]. `None` if nothing has to change.
    pub fn prepare_freeze(
        &self,
        target: &FreezeTarget,
        frozen: bool,
        reason: &str,
        signers: &[PublicKey],
    ) -> Result<Option<Prepared>> {
        let (class, subject) = self.freeze_subject(target)?;
        self.freeze_statement((&class, subject), frozen, reason, None, signers)
    }

    pub(crate) fn freeze_subject(&self, target: &FreezeTarget) -> Result<(String, Subject)> {
        self.writable_chain()?;
        match target {
            FreezeTarget::Key(class, key) => {
                self.check_no_other_shards()?;
                Ok((class.to_ascii_lowercase(), Subject::Key(*key)))
            }
            FreezeTarget::Asset(id) => {
                let standing = self.standing(id)?;
                if !standing.rules.stays_at_home() {
                    self.check_no_other_shards()?;
                }
                let class = standing.class.filter(|_| standing.rules.grants(Power::Freeze));
                Ok((
                    class.ok_or(TermsError::NoPower(Power::Freeze, *id))?.name,
                    Subject::Asset(*id),
                ))
            }
        }
    }

    pub(crate) fn freeze_statement(
        &self,
        (class, subject): (&str, Subject),
        frozen: bool,
        reason: &str,
        recall: Option<TransactionId>,
        signers: &[PublicKey],
    ) -> Result<Option<Prepared>> {
        let Some(number) = self.next_freeze_number((class, subject), frozen, recall)? else {
            return Ok(None);
        };
        let mut terms = RegisterTerms::default();
        let mut reason = reason.to_owned();
        let has_note =
            frozen && matches!(subject, Subject::Asset(_)) && reason.contains(RECALL_NOTE);
        match recall {
            Some(lot) if !self.has_recalls()? => reason = format!("{reason}{RECALL_NOTE}{lot}]"),
            None if has_note && !self.current_status()?.rules().has_recalls() => {
                return Err(TermsError::ReasonOfRecall.into());
            }
            _ => terms.recall = recall,
        }
        terms.freeze = Some(Freeze { class: class.to_owned(), number, frozen });
        self.numbered_statement(subject, &terms, &json!({REASON: reason}).to_string(), signers)
            .map(Some)
    }

    /// The number of a freeze or of its end. `None` if nothing has to change.
    pub(crate) fn next_freeze_number(
        &self,
        (class, subject): (&str, Subject),
        frozen: bool,
        recall: Option<TransactionId>,
    ) -> Result<Option<u32>> {
        self.current_height()?;
        let last = match subject {
            // The asset has named its class.
            Subject::Asset(_) => self.freezes_in_known_class(class, subject)?,
            Subject::Key(_) => self.freezes(class, subject)?,
        };
        let is_frozen = |node: &Self| Ok(node.freezes_in_known_class(class, subject)?.frozen);
        if last.frozen == frozen && self.agreed_or_proven("the freeze", is_frozen)? == frozen {
            if let (true, None, Subject::Asset(asset), Some(freeze)) =
                (frozen, recall, subject, last.id)
            {
                self.check_outlasts_recalls(asset, &freeze)?;
            }
            return Ok(None);
        }
        // The ledger names the cause if this number is not the next one, as after the power was dropped.
        Ok(Some(last.number + 1 + u32::from(frozen == (last.number % 2 == 1))))
    }

    fn set_frozen(
        &self,
        what: (&str, Subject),
        frozen: bool,
        reason: &str,
        keys: &[&SigningKey],
    ) -> Result<Option<Sent>> {
        repeated(|| {
            let statement =
                self.freeze_statement(what, frozen, reason, None, &public_keys(keys)?)?;
            statement.map(|it| self.send_until_decided(it, keys)).transpose()
        })
    }

    /// Reassigns or withdraws shares with the keys of the authority, also frozen or expired ones. Many outputs take
    /// several transactions, unless the act has an amount.
    pub fn act(&self, act: &AuthorityAct, keys: &[&SigningKey]) -> Result<Vec<Sent>> {
        self.check_untaken_elsewhere(act, public_keys(keys)?[0])?;
        Some(self.act_if_held(act, keys)?)
            .filter(|it| !it.is_empty())
            .ok_or_else(|| act.nothing_held())
    }

    fn act_if_held(&self, act: &AuthorityAct, keys: &[&SigningKey]) -> Result<Vec<Sent>> {
        let signers = public_keys(keys)?;
        let mut all = Vec::new();
        if let Some(earlier) = self.earlier_act(act, signers[0])? {
            return Ok(vec![earlier]);
        }
        let next = || {
            self.next_act(act, &signers)?.map(|it| self.send_until_decided(it, keys)).transpose()
        };
        while let Some(sent) = repeated(next)? {
            all.push(sent);
            if !act.takes_all() {
                break;
            }
        }
        Ok(all)
    }

    /// The first transaction of an act, which all of `signers` sign with [`Prepared::sign`].
    pub fn prepare_act(&self, act: &AuthorityAct, signers: &[PublicKey]) -> Result<Prepared> {
        if let Some(earlier) =
            self.earlier_act(act, *signers.first().ok_or(PaymentError::NoKey)?)?
        {
            return Err(PaymentError::AlreadyCommitted(earlier.id).into());
        }
        self.check_untaken_elsewhere(act, signers[0])?;
        self.next_act(act, signers)?.ok_or_else(|| act.nothing_held())
    }

    /// An act on a named output, or a reversal, has only one shard.
    fn check_untaken_elsewhere(&self, act: &AuthorityAct, signer: PublicKey) -> Result<()> {
        let text =
            act.idempotency_key.as_ref().filter(|_| act.named.is_none() && act.reverses.is_none());
        self.check_unpaid_elsewhere(act.asset, keys_of(signer, text.as_slice()))
    }

    /// The committed transaction of its idempotency key. Fails if that is another one.
    fn earlier_act(&self, act: &AuthorityAct, signer: PublicKey) -> Result<Option<Sent>> {
        let Some(key) = key_of(self, signer, act.idempotency_key.as_deref())? else {
            return Ok(None);
        };
        if act.takes_all() {
            return Err(untakeable("an idempotency key needs an amount or an output: taking all shares can be repeated without one".to_owned()));
        }
        let Some(earlier) = Earlier::find(self, &key, self.current_height()?)? else {
            return Ok(None);
        };
        let made = &earlier.transaction;
        let first = &earlier.transaction.outputs()[0];
        let term = made.register_terms().and_then(|it| it.authority.as_ref());
        let is_same = made.asset() == act.asset
            && term.is_some_and(|it| it.act == act.power() && it.from.contains(&act.from))
            && act.amount.is_none_or(|it| it == first.amount)
            && act.to.as_ref().is_none_or(|it| *it == first.condition)
            && act.named.is_none_or(|it| made.inputs()[0].spends == Some(it));
        let why = || {
            format!("transaction {} has used this idempotency key for something else", made.id())
        };
        if is_same { Ok(Some(earlier.sent)) } else { Err(untakeable(why())) }
    }

    /// `None` if the owner has nothing left.
    fn next_act(&self, act: &AuthorityAct, signers: &[PublicKey]) -> Result<Option<Prepared>> {
        self.writable_chain()?;
        let standing = self.standing(&act.asset)?;
        let power = act.power();
        if standing.authority.as_ref().is_none_or(|it| !it.may.contains(&power)) {
            return Err(TermsError::NoPower(power, act.asset).into());
        }
        if act.takes_all() && !standing.rules.has_one_share() {
            self.check_no_other_shards()?;
        }
        if act.to == Some(Condition::Ed25519(act.from)) && act.named.is_none() {
            return Err(TermsError::OneParty(act.from).into());
        }
        let spent = self.taken(act, SIGNATURES_MAX / signers.len())?;
        if spent.is_empty() {
            return Ok(None);
        }
        self.act_on(&spent, act, &standing, signers).map(Some)
    }

    /// The transactions that have to merge the owner's outputs, so that one act can take its amount. They are
    /// reassignments to the owner itself.
    ///
    /// # Errors
    /// [`PaymentError::TooManyOutputs`] if merges are needed, and the authority may not reassign.
    pub(crate) fn merges_for_act(
        &self,
        act: &AuthorityAct,
        signers: &[PublicKey],
    ) -> Result<Vec<Prepared>> {
        let Some(amount) = act.amount.filter(|_| act.named.is_none()) else {
            return Ok(Vec::new());
        };
        let standing = self.standing(&act.asset)?;
        let may = |power| {
            standing.authority.as_ref().is_some_and(|authority| authority.may.contains(&power))
        };
        let most = SIGNATURES_MAX / signers.len();
        let outputs = self.owned_alone(act, most)?;
        let needed = covering(&outputs, amount).filter(|needed| needed.len() > most);
        let Some(needed) =
            needed.filter(|_| may(act.power()) && act.to != Some(Condition::Ed25519(act.from)))
        else {
            return Ok(Vec::new());
        };
        if !may(Power::Reassign) {
            let payable = sum(&needed[..most]);
            return Err(PaymentError::TooManyOutputs {
                outputs: needed.len(),
                fitting: most,
                payable,
                merge: None,
            }
            .into());
        }
        let merge =
            AuthorityAct::reassign(act.asset, act.from, Condition::Ed25519(act.from), MERGE_REASON);
        needed.chunks(most).map(|spent| self.act_on(spent, &merge, &standing, signers)).collect()
    }

    /// The transaction of an act that spends at least one output.
    fn act_on(
        &self,
        spent: &[Unspent],
        act: &AuthorityAct,
        standing: &Standing,
        signers: &[PublicKey],
    ) -> Result<Prepared> {
        let power = act.power();
        let owned = &spent[0].spend;
        let held = sum(spent);
        let amount = act.amount.unwrap_or(held);
        let mut outputs =
            vec![Share { amount, condition: act.to.clone().unwrap_or(owned.condition.clone()) }];
        outputs.extend(
            (held > amount)
                .then(|| Share { amount: held - amount, condition: owned.condition.clone() }),
        );

        let mut own = RegisterTerms::default();
        own.authority = Some(Act { act: power, from: owned.owners.clone() });
        own.reverses = act.reverses.filter(|_| act.repays.is_none());
        own.repays = act.repays;
        if let Some(class) =
            standing.class.clone().filter(|_| standing.rules.records && power == Power::Withdraw)
        {
            (own.revision, own.register) = (
                Some(Revision { number: standing.revision + 1, class }),
                standing.rules.repeated(),
            );
        }
        let terms = Terms {
            chain: Some(self.chain_for_terms()?),
            retire: act.to.is_none().then_some(0),
            ..Terms::default()
        };
        let mut metadata = self.with_terms(&json!({REASON: act.reason}).to_string(), &terms)?;
        if let Some(key) = key_of(self, signers[0], act.idempotency_key.as_deref())? {
            metadata = key.add_to(&metadata);
        }
        let mut owners = signers.to_vec();
        make_set(&mut owners);
        let by_authority = |it: &Unspent| Spend {
            output: it.spend.output,
            condition: Condition::all_of(&owners),
            owners: owners.clone(),
        };
        let spends: Vec<_> = spent.iter().map(by_authority).collect();
        let metadata = own.add_to(&metadata).and_then(|it| add_salt(&it, clock::random()));
        Ok(metadata
            .and_then(|it| build::prepare(act.asset, &it, &spends, &outputs))
            .map_err(PaymentError::Build)?)
    }

    /// The outputs for one transaction. The ledger compares their amounts, and their owners with the term `from`.
    fn taken(&self, act: &AuthorityAct, most: usize) -> Result<Vec<Unspent>> {
        let mut all = match act.named {
            Some(at) => {
                vec![output_of(&self.current_transaction(&at.transaction)?, at.index, act.asset)?]
            }
            None => self.owned_alone(act, most)?,
        };
        if let Some(other) = all.iter().find(|it| !it.spend.owners.contains(&act.from)) {
            return Err(untakeable(format!(
                "{} is no owner of that output of {}",
                act.from, other.spend.output.transaction
            )));
        }
        let held = sum(&all);
        act.check_amount(held)?;
        all.truncate(most);
        let Some(amount) = act.amount.filter(|_| held > 0) else { return Ok(all) };
        let text = |shares: u64| self.decimals(&act.asset).map(|it| it.text(shares));
        match (1..=all.len()).find(|count| sum(&all[..*count]) >= amount) {
            Some(count) => Ok(all[..count].to_vec()),
            None if held < amount => {
                Err(untakeable(format!("{} has only {} of this asset", act.from, text(held)?)))
            }
            None => Err(untakeable(format!(
                "the shares lie in so many outputs that one act takes at most {}: take them in several acts",
                text(sum(&all))?
            ))),
        }
    }

    /// The escrows and joint outputs that list the owner. An act takes them only by [`AuthorityAct::spend`].
    pub fn left_by(&self, act: &AuthorityAct) -> Result<Vec<Unspent>> {
        let mut outputs = self.listing_owner(act)?.collect::<Result<Vec<_>>>()?.concat();
        outputs.retain(|it| it.spend.condition != Condition::Ed25519(act.from));
        Ok(outputs)
    }

    /// The largest come first. It reads only until `most` of them cover the amount of the act.
    fn owned_alone(&self, act: &AuthorityAct, most: usize) -> Result<Vec<Unspent>> {
        let mut outputs = Vec::<Unspent>::new();
        for page in self.listing_owner(act)? {
            let own = page?.into_iter();
            outputs.extend(own.filter(|it| it.spend.condition == Condition::Ed25519(act.from)));
            outputs.sort_by_key(|output| std::cmp::Reverse(output.amount));
            if act.amount.is_some_and(|amount| sum(&outputs[..most.min(outputs.len())]) >= amount) {
                break;
            }
        }
        Ok(outputs)
    }

    fn listing_owner(
        &self,
        act: &AuthorityAct,
    ) -> Result<impl Iterator<Item = Result<Vec<Unspent>>> + use<>> {
        let pages =
            self.unspent_pages_where(&act.from, Some(&act.asset), self.current_height()?, |_| true);
        Ok(pages.map(|page| Ok(page?.into_iter().map(|it| it.output).collect())))
    }
}

fn repeated<T>(attempt: impl Fn() -> Result<T>) -> Result<T> {
    for _ in 1..ATTEMPTS_MAX {
        match attempt() {
            Err(error) if is_overtaken(&error) => std::thread::sleep(crate::moves::PAUSE),
            outcome => return outcome,
        }
    }
    attempt()
}

impl Shards {
    /// Freezes an asset or a key on every shard, or ends that. Returns the statements that were needed.
    ///
    /// # Errors
    /// The first shard that has failed. The others are changed all the same: repeat the call.
    pub fn set_frozen(
        &self,
        target: &FreezeTarget,
        frozen: bool,
        reason: &str,
        keys: &[&SigningKey],
    ) -> Result<Vec<OnShard<Sent>>> {
        let (class, subject) = match target {
            FreezeTarget::Asset(id) => {
                let home = self.home(id)?;
                home.freeze_subject(&FreezeTarget::Asset(self.id_on(home, id)?))?
            }
            FreezeTarget::Key(..) => self.first().freeze_subject(target)?,
        };
        let on_shard = |shard: &Client| {
            let local = if let Subject::Asset(id) = subject {
                Subject::Asset(self.id_on(shard, &id)?)
            } else {
                subject
            };
            shard.newest_class(&class)?;
            Ok(shard
                .set_frozen((&class, local), frozen, reason, keys)?
                .map(|it| shard.answered(it)))
        };
        let results: Vec<_> =
            self.all().iter().map(|shard| on_shard(shard).map_err(|it| shard.needed(it))).collect();
        results.into_iter().filter_map(Result::transpose).collect()
    }

    /// Reassigns or withdraws shares on every shard. An amount is taken on one shard, which must have all of it.
    pub fn act(&self, act: &AuthorityAct, keys: &[&SigningKey]) -> Result<Vec<OnShard<Sent>>> {
        let signer = public_keys(keys)?[0];
        let mut holding = Vec::new();
        for shard in self.all() {
            let local = AuthorityAct { asset: self.id_on(shard, &act.asset)?, ..act.clone() };
            if let Some(earlier) =
                shard.earlier_act(&local, signer).map_err(|it| shard.needed(it))?
            {
                return Ok(vec![shard.answered(earlier)]);
            }
            let held =
                sum(&shard.owned_alone(&local, usize::MAX).map_err(|it| shard.needed(it))?);
            holding.push((shard, local, held));
        }
        match (act.named, act.amount) {
            (Some(output), _) => {
                let having = self.having(&output.transaction)?.index();
                holding.retain(|(shard, ..)| shard.index() == having);
            }
            (None, Some(amount)) => {
                holding.sort_by_key(|(.., held)| std::cmp::Reverse(*held));
                if holding[0].2 < amount && holding.get(1).is_some_and(|(.., held)| *held > 0) {
                    return Err(untakeable(format!(
                        "no single shard has that amount of {}: take it in parts",
                        act.from
                    )));
                }
                holding.truncate(1);
            }
            (None, None) => {
                act.check_amount(holding.iter().fold(0, |all, it| it.2.saturating_add(all)))?;
            }
        }
        let mut all = Vec::new();
        for (shard, local, _) in
            holding.into_iter().filter(|(.., held)| *held > 0 || act.named.is_some())
        {
            shard.newest_class(
                &shard
                    .standing(&local.asset)?
                    .class
                    .ok_or(TermsError::NoPower(act.power(), act.asset))?
                    .name,
            )?;
            all.extend(shard.act_if_held(&local, keys)?.into_iter().map(|it| shard.answered(it)));
        }
        Some(all).filter(|it| !it.is_empty()).ok_or_else(|| act.nothing_held())
    }
}
