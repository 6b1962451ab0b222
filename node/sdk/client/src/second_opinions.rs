//! Sends a rejected transaction to the other validators, one after the other. One that is slow does
//! not hold up the next.

use std::{
    collections::VecDeque,
    sync::{
        Arc, PoisonError,
        mpsc::{Receiver, Sender, channel},
    },
    thread,
};

use crate::{Client, Wait, http::Response, sending::posting};

/// The response of a validator, if it gave one, and whether it may have taken the transaction
/// without saying so.
type Opinion = (Option<Response>, bool);

/// The responses of the other validators, in the order of their arrival.
pub(crate) struct SecondOpinions<'a> {
    client: &'a Client,
    transaction: Arc<[u8]>,
    unasked: VecDeque<usize>,
    /// The number of requests that have not ended.
    open: usize,
    is_lost: bool,
    sender: Sender<Opinion>,
    receiver: Receiver<Opinion>,
}

impl<'a> SecondOpinions<'a> {
    /// `first` is the index of the validator that has rejected the transaction.
    pub(crate) fn of(client: &'a Client, transaction: &[u8], first: usize) -> Self {
        let slow = *client.0.state.slow.lock().unwrap_or_else(PoisonError::into_inner);
        let mut unasked: Vec<_> = client.others(first).collect();
        unasked.sort_by_key(|at| Some(*at) == slow);
        let (sender, receiver) = channel();
        let transaction = transaction.into();
        let unasked = unasked.into();
        Self { client, transaction, unasked, open: 0, is_lost: false, sender, receiver }
    }

    /// Whether a validator may have taken the transaction without having said so.
    pub(crate) fn may_be_taken(&self) -> bool {
        self.is_lost || self.open > 0
    }

    /// The thread ends with its request, which may outlast the call.
    fn ask(&mut self, at: usize) {
        let client = self.client.clone();
        let sender = self.sender.clone();
        let transaction = Arc::clone(&self.transaction);
        self.open += 1;
        thread::spawn(move || {
            let mut is_lost = false;
            // A validator that lags accepts what the ledger refuses, so the request waits for a block.
            let answer = client.ask(at, &posting(&transaction, Wait::Committed), &mut is_lost);
            drop(sender.send((answer, is_lost)));
        });
    }
}

impl Iterator for SecondOpinions<'_> {
    type Item = Response;

    fn next(&mut self) -> Option<Response> {
        let limits = self.client.0.limits;
        loop {
            let asked = self.unasked.pop_front();
            match asked {
                Some(at) => self.ask(at),
                None if self.open == 0 => return None,
                None => {}
            }
            let within = if asked.is_some() { limits.hedge_after } else { limits.request_timeout };
            let Ok((answer, is_lost)) = self.receiver.recv_timeout(within) else {
                let slow = &self.client.0.state.slow;
                *slow.lock().unwrap_or_else(PoisonError::into_inner) = Some(asked?);
                continue;
            };
            self.open -= 1;
            self.is_lost |= is_lost;
            if answer.is_some() {
                return answer;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{net::TcpListener, time::Duration};

    use cairn_testing::stub::Stub;

    use super::*;

    #[test]
    fn a_validator_that_never_answers_holds_up_no_other() {
        let stopped = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", stopped.local_addr().unwrap());
        let stubs = [(); 2].map(|()| Stub::start(vec![(409, r#"{"status":409}"#)]));
        let mut builder = Client::builder([&stubs[0].url, &url, &stubs[1].url]);
        builder.limits.hedge_after = Duration::from_millis(10);
        let client = builder.build().unwrap();
        let mut opinions = SecondOpinions::of(&client, b"{}", 0);
        assert_eq!(opinions.next().map(|it| it.at), Some(2));
        assert_eq!((opinions.open, opinions.may_be_taken()), (1, true));
    }
}
