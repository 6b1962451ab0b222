//! A second implementation of who may sign, for one shard. Keys are numbers.

use std::collections::BTreeMap;

use cairn_ledger::ids::{OutputReference, TransactionId};

pub(super) const AUTHORITY: u32 = 1;

/// The indexes of the assets. Allowances are for coins, which can be frozen, and their prices are in cash.
pub(super) const COIN: usize = 0;
pub(super) const CASH: usize = 1;

#[derive(Clone, Copy, Debug)]
pub(super) struct Held {
    pub(super) at: OutputReference,
    pub(super) asset: usize,
    /// The address that can spend it.
    pub(super) owner: u32,
    /// The other party of a hold.
    pub(super) sender: Option<u32>,
    pub(super) amount: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Pay {
    pub(super) from: Held,
    pub(super) signer: u32,
    pub(super) to: u32,
    pub(super) amount: u64,
    pub(super) is_hold: bool,
}

impl Pay {
    /// The address, and the key that signs for it.
    pub(super) fn keys(self) -> (u32, u32) {
        (self.from.owner, self.signer)
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Granted {
    pub(super) id: TransactionId,
    pub(super) owner: u32,
    pub(super) granted_by: u32,
    pub(super) spender: u32,
    pub(super) amount: u64,
    pub(super) until: u64,
    pub(super) price: Option<u64>,
    pub(super) uses: u32,
    pub(super) total: u64,
    pub(super) is_revoked: bool,
}

impl Granted {
    /// The price of so many coins.
    pub(super) fn due(&self, coins: u64) -> Option<u64> {
        self.price.map(|price| (price * coins).div_ceil(self.amount))
    }
}

/// A request has the allowance as its client has seen it.
#[derive(Debug)]
pub(super) enum Request {
    Replace { key: u32, successor: u32 },
    Freeze { holder: u32, number: u32, signer: u32 },
    Grant(Granted),
    Revoke { granted: Granted, signer: u32 },
    Pay(Pay),
    Use { granted: Granted, pay: Pay, total: u64, payment: Option<Pay> },
}

#[derive(Clone, Default)]
pub(super) struct Model {
    pub(super) is_first: bool,
    pub(super) assets: [TransactionId; 2],
    pub(super) held: Vec<Held>,
    pub(super) successors: BTreeMap<u32, u32>,
    pub(super) allowances: Vec<Granted>,
    freezes: BTreeMap<u32, u32>,
}

/// The code of a refusal.
type Verdict = Result<(), &'static str>;

fn require(holds: bool, code: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(code) }
}

impl Model {
    /// The address and all its successors.
    pub(super) fn keys_of(&self, address: u32) -> Vec<u32> {
        std::iter::successors(Some(address), |key| self.successors.get(key).copied()).collect()
    }

    pub(super) fn present_signer(&self, address: u32) -> u32 {
        self.keys_of(address).pop().unwrap()
    }

    pub(super) fn freezes(&self, holder: u32) -> u32 {
        self.freezes.get(&holder).copied().unwrap_or(0)
    }

    pub(super) fn is_frozen(&self, holder: u32) -> bool {
        self.freezes(holder) % 2 == 1
    }

    /// The first objection, in the order of the rules' checks.
    pub(super) fn verdict(&self, request: &Request, now_ms: u64) -> Verdict {
        match *request {
            Request::Replace { key, successor } => {
                self.may_sign(key, key)?;
                self.may_sign(successor, successor)?;
                require(self.is_first, "CLASS_SHARD")
            }
            Request::Freeze { holder, number, signer } => {
                self.may_sign(AUTHORITY, signer)?;
                require(number == self.freezes(holder) + 1, "NUMBER_TAKEN")
            }
            Request::Grant(granted) => self.may_sign(granted.owner, granted.granted_by),
            Request::Revoke { granted, signer } => {
                self.may_sign(granted.owner, signer)?;
                require(!self.allowances[self.index_of(&granted)].is_revoked, "DOUBLE_SPEND")
            }
            Request::Pay(pay) => {
                self.may_sign(pay.from.owner, pay.signer)?;
                self.may_spend(pay.from, None)
            }
            Request::Use { granted: seen, pay, total, payment } => {
                let granted = self.allowances[self.index_of(&seen)];
                self.may_sign(granted.spender, pay.signer)?;
                require(pay.from.sender.is_none() || !self.has(pay.from), "ALLOWANCE_UNKNOWN")?;
                let is_of_present_key = granted.granted_by == self.present_signer(granted.owner);
                let lasts = is_of_present_key && !granted.is_revoked && now_ms < granted.until;
                require(lasts, "ALLOWANCE_ENDED")?;
                let is_next = seen.uses == granted.uses && total == granted.total + pay.amount;
                require(is_next, "NUMBER_TAKEN")?;
                require(total <= granted.amount, "ALLOWANCE_LIMIT")?;
                self.may_spend(pay.from, Some(granted.spender))?;
                let paid = payment.map(|payment| payment.amount);
                require(paid >= granted.due(pay.amount), "ALLOWANCE_PRICE")?;
                payment.map_or(Ok(()), |payment| self.verdict(&Request::Pay(payment), now_ms))
            }
        }
    }

    /// `ids` are those of its transactions.
    pub(super) fn apply(&mut self, request: &Request, ids: &[TransactionId]) {
        match *request {
            Request::Replace { key, successor } => _ = self.successors.insert(key, successor),
            Request::Freeze { holder, number, .. } => _ = self.freezes.insert(holder, number),
            Request::Grant(granted) => self.allowances.push(Granted { id: ids[0], ..granted }),
            Request::Revoke { granted, .. } => {
                let index = self.index_of(&granted);
                self.allowances[index].is_revoked = true;
            }
            Request::Pay(pay) => self.pay(pay, ids[0]),
            Request::Use { granted, pay, total, payment } => {
                let index = self.index_of(&granted);
                self.allowances[index] = Granted { uses: granted.uses + 1, total, ..granted };
                self.pay(pay, ids[0]);
                if let Some(payment) = payment {
                    self.pay(payment, ids[1]);
                }
            }
        }
    }

    fn pay(&mut self, Pay { from, to, amount, is_hold, .. }: Pay, transaction: TransactionId) {
        let output = |index| OutputReference { transaction, index };
        let sender = is_hold.then_some(from.owner);
        self.held.push(Held { at: output(0), owner: to, sender, amount, ..from });
        self.held.push(Held { at: output(1), sender: None, amount: from.amount - amount, ..from });
        self.held.retain(|held| held.at != from.at && held.amount > 0);
    }

    fn index_of(&self, granted: &Granted) -> usize {
        self.allowances.iter().position(|it| it.id == granted.id).unwrap()
    }

    fn has(&self, output: Held) -> bool {
        self.held.iter().any(|held| held.at == output.at)
    }

    fn may_sign(&self, address: u32, signer: u32) -> Verdict {
        require(!self.successors.contains_key(&signer), "KEY_REPLACED")?;
        require(self.present_signer(address) == signer, "KEY_NOT_SUCCESSOR")
    }

    fn may_spend(&self, output: Held, spender: Option<u32>) -> Verdict {
        require(self.has(output), "DOUBLE_SPEND")?;
        let mut parties = [Some(output.owner), output.sender, spender].into_iter().flatten();
        require(output.asset != COIN || !parties.any(|party| self.is_frozen(party)), "FROZEN")
    }
}
