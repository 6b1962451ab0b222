//! The net effect of a transaction: who gave what to whom. Shares that return to their owners are change.

use std::rc::Rc;

use cairn_api::{
    pages::ApiError,
    reads::{
        assets::{self, AssetTransaction},
        owners::Owners,
        stored::StoredTransaction,
    },
};
use cairn_api_types::{Asset, AssetKind, OutputEscrow, StepInput};
use cairn_ledger::{
    block::Place,
    class::{Decimals, Power},
    ids::TransactionId,
    register::REASON,
    transaction::Operation,
};
use maud::{Markup, html};

use crate::{
    acts::{self, Act},
    data, erased,
    layout::{self, PARTIES_MAX},
    links, moves,
    reader::Reader,
    records::{self, Update},
    refund,
};

/// Where shares are before or after a transaction.
#[derive(Clone, PartialEq)]
enum Party {
    Owners(Owners),
    Escrow(OutputEscrow),
    Retired,
    /// Locked for these owners on another ledger.
    Locked(Owners),
}

/// Who has lost and who has gained shares in a transaction.
pub(super) struct Balance {
    /// The parties that have fewer shares than before, and how many fewer.
    givers: Vec<(Party, u128)>,
    /// The parties that have more.
    takers: Vec<(Party, u128)>,
}

impl Balance {
    pub(super) fn of(reader: &Reader, step: &AssetTransaction) -> Result<Self, ApiError> {
        let mut net: Vec<(Party, i128)> = Vec::new();
        let mut add = |party: Party, amount: &str, sign: i128| {
            let amount = sign * amount.parse::<i128>().unwrap_or_default();
            match net.iter_mut().find(|(known, _)| *known == party) {
                Some((_, sum)) => *sum += amount,
                None => net.push((party, amount)),
            }
        };
        for (input, owners) in &step.inputs {
            if let Some(amount) = &input.amount {
                add(source(reader, input, owners)?, amount, -1);
            }
        }
        for (output, owners) in &step.outputs {
            let held = output.escrow.map_or_else(|| Party::Owners(owners.sorted()), Party::Escrow);
            let held = output.moved_to.map_or(held, |_| Party::Locked(owners.sorted()));
            add(if output.retired { Party::Retired } else { held }, &output.amount, 1);
        }
        let [givers, takers] = [-1, 1].map(|sign| {
            let side = net.iter().filter(|(_, sum)| sum.signum() == sign);
            side.map(|(party, sum)| (party.clone(), sum.unsigned_abs())).collect()
        });
        Ok(Self { givers, takers })
    }

    /// Whether a receiver of `payment` gives its payer at most what it has got.
    pub(super) fn undoes(&self, payment: &Self) -> bool {
        let ([(receiver, _)], [(taker, amount)], [(payer, _)]) =
            (&self.givers[..], &self.takers[..], &payment.givers[..])
        else {
            return false;
        };
        let is_payer = match payer {
            Party::Escrow(it) => *taker == Party::Owners(Owners::all_of(&[it.sender.to_string()])),
            _ => taker == payer,
        };
        is_payer && payment.takers.iter().any(|(it, paid)| it == receiver && paid >= amount)
    }
}

/// What a committed transaction has done.
pub(super) struct Effect {
    pub(super) step: AssetTransaction,
    /// A record has the data that it had after this transaction.
    pub(super) asset: Rc<Asset>,
    pub(super) decimals: Decimals,
    /// What its statement does, if the validators have checked that.
    pub(super) act: Option<Act>,
    /// The payment that it pays back.
    pub(super) repaid: Option<TransactionId>,
    update: Option<Update>,
    /// The keys that signed a CREATE, an election or an act of an authority.
    signers: Vec<String>,
    /// The parties that have fewer shares than before, and how many fewer.
    givers: Vec<(Party, u128)>,
    /// The parties that have more.
    takers: Vec<(Party, u128)>,
}

impl Effect {
    pub(super) fn at(reader: &Reader, place: Place) -> Result<Self, ApiError> {
        Self::of(reader, assets::transaction_at(reader.query(), place, reader.height)?)
    }

    pub(super) fn of(reader: &Reader, step: AssetTransaction) -> Result<Self, ApiError> {
        let balance = Balance::of(reader, &step)?;
        let repaid = refund::payment_of(reader, &step, &balance)?;
        let Balance { givers, takers } = balance;
        let place = Place { height: step.decided.height, index: step.decided.index };
        let asset = reader.revised(&step.asset, records::count_at(reader, step.asset, place)?)?;
        let decimals = reader.decimals(&asset.id)?;
        let act = Act::of(reader, &asset)?;
        let update = step.register.revision.as_ref().filter(|_| step.terms.retire.is_none());
        let update = update.map(|it| Update::of(reader, asset.id, it.number)).transpose()?;
        // The input of a plain CREATE can list keys that have not signed.
        let signers = match step.inputs.first() {
            Some((input, _)) if step.id != asset.id => input.owners_before.clone(),
            _ => asset.issuers.clone(),
        };
        Ok(Self { step, asset, decimals, act, repaid, update, signers, givers, takers })
    }

    pub(super) fn signers(&self) -> &[String] {
        &self.signers
    }

    /// The word for an output that it retires.
    pub(super) fn retirement(&self) -> &'static str {
        match &self.step.register {
            it if it.authority.is_some() => "Withdrawn by the authority",
            it if it.revision.is_some() => "Deleted",
            _ => "Retired",
        }
    }

    /// What a history has below its sentences: the changes of an update, and the metadata.
    pub(super) fn details(&self, reader: &Reader) -> Markup {
        let AssetTransaction { id, metadata, register, erased, .. } = &self.step;
        html! {
            @if let Some(update) = &self.update { (update.table(reader)) }
            (reader.metadata(id, (metadata, register), erased.as_ref()).unwrap_or_default())
        }
    }

    /// Whether it concerns something to own: no statement, declaration or election.
    pub(super) fn has_shares(&self) -> bool {
        matches!(self.step.operation, Operation::Create | Operation::Transfer)
            && self.asset.kind == AssetKind::Asset
    }

    /// Whether a giver of `other` gets shares here.
    pub(super) fn pays(&self, other: &Self) -> bool {
        self.takers.iter().any(|(taker, _)| other.givers.iter().any(|(giver, _)| giver == taker))
    }

    /// Whether an output of these owners is change.
    pub(super) fn is_change(&self, owners: &Owners) -> bool {
        let party = Party::Owners(owners.sorted());
        self.givers.iter().any(|(giver, _)| *giver == party)
    }

    /// The free-form parts of the transaction with their headings. The data of an asset has a page of its own.
    pub(super) fn contents(
        &self,
        reader: &Reader,
    ) -> Result<Vec<(&'static str, Markup)>, ApiError> {
        let Asset { id, data, erased, .. } = &*self.asset;
        if let Some(it) = &self.step.erased {
            return Ok(vec![("Data", erased::notice(reader, it))]);
        }
        let data = if self.asset.kind.is_binary() {
            moves::notices(reader, id)?.map(|it| ("Notices", it))
        } else {
            let is_empty_act = self.act.is_some() && data.is_none() && erased.is_none();
            (!self.has_shares() && !is_empty_act)
                .then(|| ("Data", reader.data(id, data, erased.as_ref())))
        };
        let AssetTransaction { id, metadata, register, .. } = &self.step;
        let mut all = Vec::from_iter(data);
        if let Some(update) = &self.update {
            all.extend(Some(("Changes", update.table(reader))).filter(|(_, it)| !it.0.is_empty()));
            all.push(("Data of this revision", records::shown(reader, &update.after)));
        }
        let reason = register.authority.as_ref().and_then(|_| data::member(metadata, REASON));
        all.extend(reason.map(|it| ("Reason", html! { p { (data::words(&it)) } })));
        all.extend(reader.metadata(id, (metadata, register), None).map(|it| ("Metadata", it)));
        Ok(all)
    }

    /// Its heading.
    pub(super) fn title(&self) -> &'static str {
        if let Some(act) = &self.act {
            return if self.is_revocation() { "Allowance revoked" } else { act.title() };
        }
        match (self.step.operation, self.asset.kind) {
            (Operation::Vote, _) => "Vote in an election",
            (Operation::ValidatorElection | Operation::ChainMigrationElection, _) => {
                "Proposal of an election"
            }
            (Operation::Create, AssetKind::Statement) => "Statement",
            (Operation::Transfer, AssetKind::Statement) if self.power().is_some() => {
                "Statement withdrawn"
            }
            (Operation::Transfer, AssetKind::Statement) => "Statement revoked",
            (_, AssetKind::Class) => "Class declared",
            (_, AssetKind::PolicyVote) => "Vote for a policy",
            (_, AssetKind::Policy) => "Policy put in force",
            (_, AssetKind::Observer) => "Observers changed",
            (_, AssetKind::Erasure) => "Erasure",
            (_, AssetKind::ErasureVote) => "Vote for an erasure",
            (_, AssetKind::LinkVote) => "Vote for a link",
            (_, AssetKind::Link) => "Link elected",
            (_, AssetKind::LinkProof) => "Link changed by a proof",
            (_, AssetKind::Notices) => "Notices",
            (_, AssetKind::Delivery) => "Delivery",
            _ if self.power() == Some(Power::Reassign) => "Reassigned by the authority",
            _ if self.repaid.is_some() => "Refund",
            _ if self.step.register.accept.is_some() => "Rules accepted",
            _ if self.update.is_some() && self.takers.is_empty() => "Updated",
            _ if self.update.is_some() => "Updated and transferred",
            _ if self.step.terms.lock.is_some() => "Locked for a move",
            _ if self.step.terms.arrival.is_some() => "Arrived",
            _ if self.step.terms.refund.is_some() => "Move refunded",
            (Operation::Create, _) if self.step.terms.issue.is_some() => "Issued more",
            (Operation::Create, _) => "Created",
            (Operation::Transfer, _) => match (&self.givers[..], &self.takers[..]) {
                (_, [(Party::Retired, _)]) => self.retirement(),
                (_, [(Party::Escrow(_), _)]) => "Put in escrow",
                ([(Party::Escrow(_), _)], _) => "Taken out of escrow",
                _ => "Transferred",
            },
        }
    }

    /// Whether it ends an act. Only an allowance can be ended so.
    fn is_revocation(&self) -> bool {
        self.act.is_some() && self.step.operation == Operation::Transfer
    }

    /// Whether it is a statement that only helps a refund in its group.
    pub(super) fn is_helping(&self) -> bool {
        let Asset { kind, class, data, .. } = &*self.asset;
        *kind == AssetKind::Statement
            && class.is_none()
            && self.act.is_none()
            && self.step.operation == Operation::Create
            && refund::is_helping(data)
    }

    /// The power that the authority of its class has used.
    fn power(&self) -> Option<Power> {
        self.step.register.authority.as_ref().map(|it| it.act)
    }

    /// A sentence for each taker, for at most `most` of them.
    pub(super) fn sentences(&self, reader: &Reader, most: usize) -> Result<Markup, ApiError> {
        if self.is_revocation() {
            return Ok(html! {
                p.effect { (reader.keys(&self.signers)) " revoked " a href={ "/explorer/transactions/" (self.asset.id) } { "an allowance" } "." }
            });
        } else if let Some(act) = &self.act {
            return Ok(html! { p.effect { (act.sentence(reader, &self.asset)?) } });
        } else if !self.has_shares() {
            return Ok(
                html! { p.effect { (reader.keys(&self.signers)) (self.declared(reader)?) "." } },
            );
        }
        let asset = reader.mention(&self.asset)?;
        let other = self.other_ledger(reader)?;
        Ok(html! {
            @if let Some(update) = &self.update {
                p.effect { (reader.keys(&update.after.signers)) @if self.step.register.edit.is_some() { ", as an editor," } " updated " (asset) " to revision " (update.after.revision) (update.fields()) "." }
            }
            @if let Some(it) = &self.step.register.accept {
                p.effect {
                    (reader.keys(&self.signers)) " accepted the editors and powers of "
                    a href={ "/explorer/classes/" (it.class) "?version=" (it.version) } { "version " (it.version) } " for " (asset) "."
                }
            }
            @for (taker, amount) in self.takers.iter().take(most) {
                @let shares = html! {
                    @if *amount > 1 || self.asset.amount != "1" || !self.decimals.is_zero() { (layout::amount(self.decimals, amount)) "\u{a0}× " }
                    (asset)
                };
                p.effect { (self.sentence(reader, taker, &shares, &other)) "." }
            }
            @if self.takers.len() > most {
                p.effect { a href={ "/explorer/transactions/" (self.step.id) } { "and " (self.takers.len() - most) " more" } }
            }
            @if let Some(payment) = &self.repaid { p.effect { (refund::sentence(payment)) } }
            @else if self.step.register.repays.is_some() { p.effect { span.bad { "It claims to be a refund, but does not match the payment that it names." } } }
            @if let Some(used) = &self.step.terms.allowance {
                p.effect { (reader.key(&used.spender)) " signed in the owner's place, by " a href={ "/explorer/transactions/" (used.id) } { "an allowance" } "." }
            }
            @if let Some(record) = &self.step.moved { (moves::outcome(reader, record)?) }
            @if self.power().is_some() {
                @if self.takers.is_empty() { p.effect { (self.authority(reader)) " reassigned " (asset) " to its own owner: no share changed its owner." } }
                p.effect { (acts::reason(&self.step.metadata, self.step.erased.is_some())) }
            } @else if self.takers.is_empty() && self.update.is_none() && self.step.register.accept.is_none() {
                p.effect { (reader.keys(&self.signers)) " kept " (asset) ": no share changed its owner." }
            }
        })
    }

    /// The ledger at the other end of its move, if it has one.
    pub(super) fn other_ledger(&self, reader: &Reader) -> Result<Markup, ApiError> {
        let Some(record) = &self.step.moved else { return Ok(html! {}) };
        links::ledger(
            reader,
            if self.step.terms.arrival.is_some() { record.from } else { record.to },
        )
    }

    fn sentence(&self, reader: &Reader, taker: &Party, shares: &Markup, other: &Markup) -> Markup {
        let is_for = |keys: &[String]| *taker == Party::Owners(Owners::all_of(keys).sorted());
        html! {
            @match (&self.givers[..], taker) {
                (_, Party::Retired) if self.power().is_some() => { (self.authority(reader)) " withdrew " (shares) " from " (self.all_givers(reader)) }
                _ if self.power().is_some() => {
                    (self.authority(reader)) " reassigned " (shares) " from " (self.all_givers(reader)) " to " (party(reader, taker))
                }
                (_, Party::Retired) if self.step.register.edit.is_some() => { (reader.keys(&self.signers)) ", as an editor, deleted " (shares) }
                (_, Party::Retired) if self.step.register.revision.is_some() => { (self.all_givers(reader)) " deleted " (shares) }
                _ if self.step.terms.arrival.is_some() => { (party(reader, taker)) " received " (shares) " from " (other) }
                _ if self.step.terms.refund.is_some() => { (party(reader, taker)) " got " (shares) " back from a move to " (other) }
                (_, Party::Locked(_)) => { (self.all_givers(reader)) " locked " (shares) " for " (party(reader, taker)) " on " (other) }
                ([], _) => {
                    (reader.keys(&self.signers)) " issued " @if self.step.terms.issue.is_some() { "another " } (shares)
                    @if !is_for(&self.signers) { " to " (party(reader, taker)) }
                }
                ([(Party::Escrow(escrow), _)], _) if is_for(&[escrow.receiver.to_string()]) => {
                    (reader.key(&escrow.receiver)) " claimed " (shares) " from the escrow of " (reader.key(&escrow.sender))
                }
                ([(Party::Escrow(escrow), _)], _) if is_for(&[escrow.sender.to_string()]) => {
                    (reader.key(&escrow.sender)) " got " (shares) " back from the escrow for " (reader.key(&escrow.receiver))
                }
                ([(Party::Owners(Owners::Key { public_key }), _)], Party::Escrow(escrow)) if *public_key == escrow.sender.to_string() => {
                    (reader.key(public_key)) " put " (shares) " in escrow for " (reader.key(&escrow.receiver))
                    " until " (layout::time(escrow.until_ms))
                }
                (_, Party::Retired) => { (self.all_givers(reader)) " retired " (shares) }
                _ => { (self.all_givers(reader)) " gave " (shares) " to " (party(reader, taker)) }
            }
        }
    }

    fn authority(&self, reader: &Reader) -> Markup {
        acts::authority(reader, self.asset.class.as_ref().map_or("", |it| &it.name), &self.signers)
    }

    fn all_givers(&self, reader: &Reader) -> Markup {
        html! {
            @for (at, (giver, amount)) in self.givers.iter().take(PARTIES_MAX).enumerate() {
                @if at > 0 { " and " }
                (party(reader, giver))
                @if self.givers.len() > 1 { " (with " (layout::amount(self.decimals, amount)) ")" }
            }
            @if self.givers.len() > PARTIES_MAX { " and " (self.givers.len() - PARTIES_MAX) " more" }
        }
    }

    /// The predicate of a transaction without shares.
    fn declared(&self, reader: &Reader) -> Result<Markup, ApiError> {
        let Asset { id, kind, about, data, .. } = &*self.asset;
        let link = |text: &str| html! { a href={ "/explorer/transactions/" (id) } { (text) } };
        let is_new = self.step.id == *id;
        Ok(html! {
            @match (about, kind) {
                (Some(subject), _) => {
                    @if is_new { " made " } @else { " revoked " } (link("a statement")) " about " (reader.subject(subject)?)
                    @if let Some(title) = data::title(data) { ": " q { bdi { (title) } } }
                    @if is_new && self.step.outputs.iter().any(|(it, _)| it.spent_by.is_some()) { ", " span.bad { "revoked since" } }
                }
                (_, AssetKind::Class) => {
                    " declared version " (data::member(data, "version").unwrap_or_default()) " of the class "
                    (layout::class(&data::member(data, "name").unwrap_or_default()))
                }
                (_, AssetKind::PolicyVote) => { " voted for " (link("a policy")) }
                (_, AssetKind::Policy) => { " put " (link("an elected policy")) " in force" }
                (_, AssetKind::Observer) => { " changed " (link("the admission of an observer")) }
                (_, AssetKind::Erasure) => (erased::predicate(data)),
                (_, AssetKind::ErasureVote) => { " voted for " (link("an erasure")) }
                (_, AssetKind::LinkVote | AssetKind::Link | AssetKind::LinkProof | AssetKind::Notices | AssetKind::Delivery) => (moves::predicate(reader, id)?),
                _ => { @if is_new { " proposed " } @else { " voted in " } (link("an election")) }
            }
        })
    }
}

/// An escrow, without an article.
pub(super) fn escrow(reader: &Reader, escrow: &OutputEscrow) -> Markup {
    html! {
        "escrow from " (reader.key(&escrow.sender)) " for " (reader.key(&escrow.receiver)) " until " (layout::time(escrow.until_ms))
    }
}

fn party(reader: &Reader, party: &Party) -> Markup {
    match party {
        Party::Owners(owners) | Party::Locked(owners) => reader.owners(owners),
        Party::Escrow(it) => html! { "an " (escrow(reader, it)) },
        Party::Retired => html! { "nobody" },
    }
}

/// The party from which an input takes shares. Only a joint output can be in escrow.
fn source(reader: &Reader, input: &StepInput, owners: &Owners) -> Result<Party, ApiError> {
    if let Some(output) = input.fulfills.as_ref().filter(|_| owners.is_joint())
        && let Some(place) = reader.query().committed_at(&output.transaction_id, reader.height)?
        && let maker = StoredTransaction::read(reader.query(), place, None)?
        && let Some(escrow) =
            maker.outputs.get(output.output_index as usize).and_then(|it| it.escrow)
    {
        return Ok(Party::Escrow(escrow));
    }
    Ok(Party::Owners(owners.sorted()))
}
