//! What a committed transaction means for each key. Nothing here reads or writes a row.

use std::collections::{BTreeMap, BTreeSet};

use cairn_api_types::{
    Action, AssetHome, DecisionTime, Reference,
    accounts::{Amounts, Movement, MovementKind},
};
use cairn_ledger::{
    class::Power,
    ids::{Hash, PublicKey, TransactionId},
    terms::{Escrow, Terms},
    transaction::{Operation, Parsed},
};

use crate::rows::{Owners, Shares};

/// The most counterparties of one movement. Without a limit, the rows of a transaction would grow with the
/// square of its keys.
const COUNTERPARTIES_MAX: usize = 16;

/// Adds keys on another ledger to the counterparties of a movement.
pub fn add_counterparties(movement: &mut Movement, keys: Vec<PublicKey>) {
    for key in keys {
        if !movement.counterparties.contains(&key) {
            movement.counterparties.push(key);
        }
    }
    movement.counterparties_complete &= movement.counterparties.len() <= COUNTERPARTIES_MAX;
    movement.counterparties.truncate(COUNTERPARTIES_MAX);
}

/// The parts of a transaction that concern accounts.
#[derive(Default)]
pub(crate) struct Posting {
    pub(crate) id: TransactionId,
    pub(crate) asset: TransactionId,
    pub(crate) group: Option<Hash>,
    /// The signers of a CREATE, unless it is an arrival or a refund.
    pub(crate) issuers: Vec<PublicKey>,
    /// The spent outputs, each with those of its owners that sign. In an act of an authority there are none.
    pub(crate) inputs: Vec<(Reference, Vec<PublicKey>)>,
    /// For each of them, its shares if it is simple: the signature of one key spends it. The store has those.
    pub(crate) simple_inputs: Vec<Option<Shares>>,
    /// The indexes of the new outputs that are not simple, in ascending order. The index keeps their shares.
    pub(crate) complex_outputs: Vec<u32>,
    /// The new outputs with their indexes, except a retired or locked one.
    pub(crate) outputs: Vec<(u32, Shares)>,
    pub(crate) escrows: Vec<Escrow>,
    pub(crate) retired: u64,
    pub(crate) locked: u64,
    pub(crate) action: Option<Action>,
    /// What the authority of the class does, if it signs in place of the owners.
    pub(crate) act: Option<Power>,
    /// Only the first arrival of a voucher has it.
    pub(crate) home: Option<AssetHome>,
}

/// What a posting changes, given the outputs that it spends.
pub(crate) struct Changes {
    /// What each holder gains or loses, sorted by the holders.
    pub(crate) holdings: Vec<(Owners, i128)>,
    /// The movement of each key whose balance changes, sorted by the keys. It lacks `balance` and `home`.
    pub(crate) movements: Vec<(PublicKey, Movement)>,
}

/// The part of one key in a transaction.
#[derive(Default)]
struct Part {
    net: Amounts,
    has_input: bool,
    /// The other parties of its escrows.
    partners: BTreeSet<PublicKey>,
    /// What happens to its escrows.
    escrow: Option<MovementKind>,
    /// Whether an authority spends its outputs.
    is_overruled: bool,
}

impl Posting {
    /// `None` for elections, statements and declarations, whose outputs are not shares. The caller sets
    /// `simple_inputs` and `complex_outputs`.
    pub(crate) fn of(transaction: &Parsed) -> Option<Self> {
        let operation = transaction.operation();
        let terms = transaction.terms();
        if operation.makes_asset() && operation != Operation::Create
            || !terms.is_none_or(Terms::has_shares)
        {
            return None;
        }
        let mut posting = Self {
            id: transaction.id(),
            asset: transaction.asset(),
            group: transaction.group().map(|group| group.hash),
            escrows: terms.map(|terms| terms.escrow.clone()).unwrap_or_default(),
            action: terms.and_then(Action::of),
            act: transaction.register_terms().and_then(|it| Some(it.authority.as_ref()?.act)),
            home: terms.and_then(AssetHome::of),
            ..Self::default()
        };
        let is_act = posting.act.is_some();
        for (at, input) in transaction.inputs().iter().enumerate() {
            let signers = transaction.signers(at).copied().filter(|_| !is_act);
            match input.spends {
                Some(it) => {
                    let spent =
                        Reference { transaction_id: it.transaction, output_index: it.index };
                    posting.inputs.push((spent, signers.collect()));
                }
                None if transaction.payout().is_some() => {}
                None => posting.issuers.extend(signers),
            }
        }
        for (index, output) in (0..).zip(transaction.outputs()) {
            if transaction.retired().is_some_and(|it| it.index == index) {
                posting.retired = output.amount;
                continue;
            }
            if transaction.locked().is_some_and(|it| it.index == index) {
                posting.locked = output.amount;
                continue;
            }
            let mut keys = output.condition.keys();
            keys.sort_unstable();
            keys.dedup();
            let signatures = u8::try_from(output.condition.signatures_needed())
                .expect("a condition has at most 32 keys");
            let receiver =
                posting.escrows.iter().find(|it| it.output == index).map(|it| it.receiver);
            let owners = Owners { keys, signatures, receiver };
            posting.outputs.push((index, Shares { owners, amount: output.amount }));
        }
        Some(posting)
    }

    /// `spent` has the outputs of the inputs.
    pub(crate) fn changes(&self, spent: &[Shares], decided: DecisionTime) -> Changes {
        let holdings = self.net(spent);
        let movements = self.movements(self.parts(spent, &holdings), decided);
        Changes { holdings, movements }
    }

    fn net(&self, spent: &[Shares]) -> Vec<(Owners, i128)> {
        let mut net = BTreeMap::<&Owners, i128>::new();
        let created = self.outputs.iter().map(|(_, it)| (it, 1));
        for (Shares { owners, amount }, sign) in spent.iter().map(|it| (it, -1)).chain(created) {
            *net.entry(owners).or_default() += sign * i128::from(*amount);
        }
        let changed = net.into_iter().filter(|(_, amount)| *amount != 0);
        changed.map(|(owners, amount)| (owners.clone(), amount)).collect()
    }

    fn movements(
        &self,
        mut parts: BTreeMap<PublicKey, Part>,
        decided: DecisionTime,
    ) -> Vec<(PublicKey, Movement)> {
        parts.retain(|_, part| part.net != Amounts::default());
        let keys =
            |is: fn(&Part) -> bool| parts.iter().filter(move |(_, it)| is(it)).map(|(key, _)| key);
        // Anybody can name any key in a joint output or an escrow, so only signers count as the source of shares.
        let signers: BTreeSet<_> = self.inputs.iter().flat_map(|(_, signers)| signers).collect();
        let payers: Vec<_> =
            keys(Part::loses).filter(|it| signers.contains(it)).chain(&self.issuers).collect();
        let payees: Vec<_> = keys(Part::gains).collect();
        let movement = |(key, part): (&PublicKey, &Part)| {
            let gets_escrow = part.net.escrow_in > 0;
            let payers = payers.iter().take_while(|_| part.gains() || gets_escrow);
            let payees = payees.iter().take_while(|_| part.loses());
            let mut seen = BTreeSet::from([key]);
            let mut others = part
                .partners
                .iter()
                .filter(|it| !gets_escrow || signers.contains(it))
                .chain(payers.chain(payees).copied())
                .filter(|it| seen.insert(*it));
            let counterparties = others.by_ref().take(COUNTERPARTIES_MAX).copied().collect();
            let movement = Movement {
                transaction_id: self.id,
                asset_id: self.asset,
                home: None,
                decided,
                kind: self.kind(part),
                net: part.net,
                balance: Amounts::default(),
                retired: if part.has_input { self.retired } else { 0 },
                counterparties,
                counterparties_complete: others.next().is_none(),
                group: self.group,
            };
            (*key, movement)
        };
        parts.iter().map(movement).collect()
    }

    fn parts(&self, spent: &[Shares], holdings: &[(Owners, i128)]) -> BTreeMap<PublicKey, Part> {
        let mut parts = BTreeMap::<PublicKey, Part>::new();
        for (owners, amount) in holdings {
            for key in &owners.keys {
                let part = parts.entry(*key).or_default();
                owners.credit(key, *amount, &mut part.net);
                part.partners.extend(owners.parties().into_iter().flatten());
                if owners.receiver.is_some() && *amount > 0 {
                    part.escrow = Some(MovementKind::Escrowed);
                }
            }
        }
        for (Shares { owners, .. }, (_, signers)) in spent.iter().zip(&self.inputs) {
            let ending =
                owners.parties().filter(|_| self.act.is_none()).map(|[sender, receiver]| {
                    // If both sign, the destination of the shares decides.
                    let gains = |key| parts.get(key).is_some_and(Part::gains);
                    let returns = gains(&sender) && !gains(&receiver);
                    if signers.contains(&sender) && (returns || !signers.contains(&receiver)) {
                        MovementKind::Refunded
                    } else {
                        MovementKind::Claimed
                    }
                });
            for key in &owners.keys {
                let part = parts.entry(*key).or_default();
                (part.has_input, part.is_overruled) = (true, self.act.is_some());
                part.escrow = part.escrow.or(ending);
            }
        }
        parts
    }

    fn kind(&self, part: &Part) -> MovementKind {
        let held = part.net.own + part.net.joint;
        match part.escrow {
            _ if self.action == Some(Action::Arrive) => MovementKind::MovedIn,
            _ if self.action == Some(Action::Refund) => MovementKind::MoveRefunded,
            _ if self.inputs.is_empty() && held > 0 => MovementKind::Issued,
            _ if self.act == Some(Power::Withdraw) => MovementKind::Retired,
            Some(kind) => kind,
            None if held > 0 => MovementKind::Received,
            None if part.is_overruled && held + part.in_escrow() < 0 => MovementKind::Sent,
            None if held == 0 => MovementKind::Moved,
            None if -held <= i128::from(self.retired) => MovementKind::Retired,
            None if -held <= i128::from(self.locked) => MovementKind::MovedOut,
            None => MovementKind::Sent,
        }
    }
}

impl Part {
    fn gains(&self) -> bool {
        self.net.own > 0 || self.net.joint > 0
    }

    fn in_escrow(&self) -> i128 {
        self.net.escrow_in + self.net.escrow_out
    }

    /// Whether it parts with shares: its own, joint ones, or those of an escrow that it could take.
    fn loses(&self) -> bool {
        let taken = match self.escrow {
            Some(MovementKind::Claimed) => self.net.escrow_in,
            Some(MovementKind::Refunded) => self.net.escrow_out,
            _ if self.is_overruled => self.in_escrow(),
            _ => 0,
        };
        self.net.own + taken < 0 || self.net.joint < 0
    }
}
