//! A payment in a queue, with all that another thread needs to make it.

use std::{
    any::Any,
    sync::{Arc, mpsc::Sender},
    thread::{self, ThreadId},
};

use cairn_base::clock;

use super::payment::Payment;
use crate::{Client, Height, Result, Sent, SigningKey, TransactionId, idempotency::Earlier};

/// What a caller receives while it waits.
pub(super) enum Message {
    /// It makes the next round.
    Turn,
    /// The outcome of its payment with this index.
    Outcome { index: usize, outcome: Result<Sent> },
    /// Its signer has panicked, perhaps on another thread.
    Panic(Box<dyn Any + Send>),
}

/// A payment that has no outcome yet.
pub(super) struct Order {
    pub(super) payment: Payment,
    /// The caller's own, because an external key of another caller may have another signer.
    keys: Arc<[SigningKey]>,
    /// Its transactions in chains so far.
    pub(super) sent: Vec<TransactionId>,
    /// How often another transaction has spent one of its inputs.
    pub(super) losses: usize,
    /// Whether its idempotency key was found unused since it was last sent.
    pub(super) is_looked_up: bool,
    index: usize,
    caller: ThreadId,
    reply: Sender<Message>,
}

/// An outcome on its way to the caller.
pub(super) struct Answer {
    message: Message,
    reply: Sender<Message>,
}

impl Order {
    /// The orders of one call.
    pub(super) fn all(
        payments: Vec<Payment>,
        keys: &[&SigningKey],
        reply: Sender<Message>,
    ) -> Vec<Self> {
        let keys: Arc<[_]> = keys.iter().map(|key| key.with_entropy(clock::random())).collect();
        let caller = thread::current().id();
        let order = move |(index, payment)| Self {
            payment,
            keys: Arc::clone(&keys),
            sent: Vec::new(),
            losses: 0,
            is_looked_up: false,
            index,
            caller,
            reply: reply.clone(),
        };
        payments.into_iter().enumerate().map(order).collect()
    }

    pub(super) fn keys(&self) -> Arc<[SigningKey]> {
        Arc::clone(&self.keys)
    }

    /// Its amount, if it can be a link of a chain. A move has a tally that follows from the committed moves.
    pub(super) fn chained_amount(&self) -> Option<u64> {
        self.payment.amount.filter(|_| self.payment.transfer.terms.lock.is_none())
    }

    /// The committed transaction of its idempotency key. Fails if that is another payment.
    pub(super) fn earlier(&self, client: &Client) -> Result<Option<Sent>> {
        Ok(self.payment.earlier(client, Height(0), self.keys.first())?.map(|it| it.sent))
    }

    /// The same for a transaction that was read already.
    pub(super) fn compare(&self, earlier: Earlier, client: &Client) -> Result<Sent> {
        Ok(self.payment.same_as(earlier, client, self.keys.first())?.sent)
    }

    pub(super) fn answer(self, outcome: Result<Sent>) -> Answer {
        Answer { message: Message::Outcome { index: self.index, outcome }, reply: self.reply }
    }

    /// Lets the panic of a signer end its own call, and no other.
    pub(super) fn pass_panic(self, panic: Box<dyn Any + Send>) {
        drop(self.reply.send(Message::Panic(panic)));
    }

    pub(super) fn offer_turn(&self) {
        drop(self.reply.send(Message::Turn));
    }

    pub(super) fn is_of_this_thread(&self) -> bool {
        self.caller == thread::current().id()
    }
}

impl Answer {
    pub(super) fn deliver(self) {
        drop(self.reply.send(self.message));
    }
}
