//! The workloads: which transactions are sent in which requests, and which result is expected for
//! each.

use std::{fmt, str::FromStr};

use cairn_ledger::ids::TransactionId;

use crate::{
    corpus::{self, Holding, Label, OUTPUTS_EACH, Signed},
    http, payments,
};

/// A workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Workload {
    /// W1: CREATEs.
    Creates,
    /// W2: half CREATEs, half TRANSFERs.
    Mixed,
    /// W3: TRANSFERs, each output moved twice.
    Transfers,
    /// W4: W3 with 1 % double spends and 1 % bad signatures.
    Attacked,
    /// W5: TRANSFERs of four inputs with a signature each.
    FourInputs,
    /// W6: one asset that is transferred again and again.
    HotAsset,
    /// W7: payments with change among 100,000 keys.
    Payments,
}

use Workload::{Attacked, Creates, FourInputs, HotAsset, Mixed, Payments, Transfers};

impl Workload {
    /// All workloads, in order.
    pub(crate) const ALL: [Self; 7] =
        [Creates, Mixed, Transfers, Attacked, FourInputs, HotAsset, Payments];

    /// Description for reports.
    pub(crate) fn what(self) -> &'static str {
        match self {
            Creates => "CREATE",
            Mixed => "half CREATE, half TRANSFER",
            Transfers => "TRANSFER",
            Attacked => "TRANSFER, 1 % spent twice, 1 % badly signed",
            FourInputs => "TRANSFER of four inputs, four signatures",
            HotAsset => "one asset, transferred again and again",
            Payments => "payment with change",
        }
    }

    /// Signatures of each transaction.
    pub(crate) fn signatures(self) -> usize {
        self.inputs()
    }

    /// Inputs of each TRANSFER.
    fn inputs(self) -> usize {
        if self == FourInputs { 4 } else { 1 }
    }

    /// Whether it can be measured with this many transactions in a request. Spending an output that
    /// is not committed yet is refused, so successive transfers of one asset cannot be in one
    /// request.
    pub(crate) fn fits(self, per_request: usize) -> bool {
        self != HotAsset || per_request == 1
    }

    /// Whether each request depends on the answer to the previous one.
    pub(crate) fn is_sequential(self) -> bool {
        self == HotAsset
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = Self::ALL.iter().position(|one| one == self).map_or(0, |at| at + 1);
        write!(f, "W{at}")
    }
}

impl FromStr for Workload {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = Self::ALL.iter().find(|one| one.to_string().eq_ignore_ascii_case(text));
        known.copied().ok_or_else(|| format!("{text:?} is none of W1, W2, W3, W4, W5, W6, W7"))
    }
}

/// Number and size of the transactions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Size {
    /// Transactions.
    pub(crate) transactions: usize,
    /// Transactions in each request.
    pub(crate) per_request: usize,
    /// Unspent outputs that exist, at least, when the TRANSFERs start.
    pub(crate) live_outputs: usize,
    /// Bytes of payload of a CREATE.
    pub(crate) payload: usize,
    /// Bytes of a TRANSFER.
    pub(crate) transfer_bytes: usize,
}

/// The expected result of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    /// It is committed.
    Committed,
    /// It is refused as a double spend.
    DoubleSpend,
    /// It is refused because of its signature.
    BadSignature,
}

use Expected::{BadSignature, Committed, DoubleSpend};

/// One HTTP request.
pub(crate) struct Request {
    /// The bytes to send, head and body.
    pub(crate) bytes: Vec<u8>,
    /// The expected result of each of its transactions.
    pub(crate) expected: Vec<Expected>,
    /// The index of the request whose answer must have arrived before this one is sent.
    pub(crate) after: Option<usize>,
}

/// Everything that is sent for one window.
pub(crate) struct Script {
    /// Requests that are committed before the measurement.
    pub(crate) prepare: Vec<Request>,
    /// Requests that are measured.
    pub(crate) measured: Vec<Request>,
    /// Ids of some transactions that will be committed, for the check afterwards.
    pub(crate) committed: Vec<TransactionId>,
    /// Ids of some transactions that must be refused, for the check afterwards.
    pub(crate) refused: Vec<TransactionId>,
}

/// How many ids of each kind are kept for the check.
const SAMPLE: usize = 250;

/// CREATEs in a request that prepares outputs; each is large.
const OUTPUTS_PER_REQUEST: usize = 10;

/// How often each holding is transferred.
const MOVES: usize = 2;

/// Fewest requests between one request and the next that depends on its answer, if there are
/// enough: more than can be in flight.
const LAG: usize = 1024;

/// Of this many TRANSFERs in the last round, one is a double spend and one has a bad signature: 1 %
/// of all transactions each.
const ATTACKS_IN: usize = 50;
const DOUBLE_SPEND_AT: usize = 7;
const BAD_SIGNATURE_AT: usize = 32;

/// A transaction and its expected result.
type Item = (Signed, Expected);

/// Makes and signs all transactions of a window.
pub(crate) fn script(workload: Workload, size: Size) -> Script {
    let label = Label::next();
    let Size { transactions, payload, .. } = size;
    match workload {
        Creates => {
            let made = corpus::creates(&label, transactions, payload);
            one_round(Vec::new(), made.into_iter().map(good).collect(), size)
        }
        Mixed => {
            let half = transactions / 2;
            let made = corpus::creates(&label, transactions - half, payload);
            let Chains { prepare, rounds } = chains(Transfers, &label, half, 1, size);
            let mut moved = rounds.into_iter().flatten();
            let both = made.into_iter().flat_map(|one| [Some(good(one)), moved.next()]);
            one_round(prepare, both.flatten().collect(), size)
        }
        Transfers | Attacked | FourInputs => {
            let count = transactions.div_ceil(MOVES);
            let Chains { prepare, rounds } = chains(workload, &label, count, MOVES, size);
            rounds_of(prepare, rounds, size)
        }
        HotAsset => hot(&label, size),
        Payments => {
            let payers = transactions.div_ceil(MOVES);
            let funds = payments::funds(&label, payers);
            let chains = corpus::on_all_cores("signing payments", payers, |number| {
                payments::of_payer(&funds, number, MOVES).into_iter().map(good).collect::<Vec<_>>()
            });
            rounds_of(funds, by_round(chains, MOVES), size)
        }
    }
}

/// Requests of `per_request` transactions each, all of which must be committed.
pub(crate) fn good_requests(made: Vec<Signed>, per_request: usize) -> Vec<Request> {
    let items: Vec<Item> = made.into_iter().map(good).collect();
    items.chunks(per_request).map(|chunk| request(chunk, None)).collect()
}

fn good(signed: Signed) -> Item {
    (signed, Committed)
}

/// Assets that are transferred from one key to the next.
struct Chains {
    prepare: Vec<Signed>,
    /// The transfers by round: each spends an output of the previous round.
    rounds: Vec<Vec<Item>>,
}

fn chains(workload: Workload, label: &Label, count: usize, moves: usize, size: Size) -> Chains {
    let inputs = workload.inputs();
    let prepare =
        corpus::outputs(label, (count * inputs).max(size.live_outputs), corpus::OUTPUTS_EACH);
    let holdings = corpus::holdings(&prepare, inputs);
    let bytes = size.transfer_bytes;
    let chains = corpus::on_all_cores("signing TRANSFERs", count, |number| {
        chain(workload, holdings[number].clone(), number, moves, bytes)
    });
    Chains { prepare, rounds: by_round(chains, moves) }
}

/// The first transfer of every chain, then the second, and so on.
fn by_round(chains: Vec<Vec<Item>>, moves: usize) -> Vec<Vec<Item>> {
    let mut rounds: Vec<Vec<Item>> = (0..moves).map(|_| Vec::with_capacity(chains.len())).collect();
    for chain in chains {
        for (round, item) in rounds.iter_mut().zip(chain) {
            round.push(item);
        }
    }
    rounds
}

/// The transfers of one holding. Attacks replace the last transfer, whose outputs nothing spends.
fn chain(
    workload: Workload,
    mut holding: Holding,
    number: usize,
    moves: usize,
    bytes: usize,
) -> Vec<Item> {
    let mut items = Vec::with_capacity(moves);
    let mut before = holding.clone();
    for _ in 1..moves {
        before = holding.clone();
        items.push(good(holding.move_on("", bytes)));
    }
    items.push(match (workload, number % ATTACKS_IN) {
        (Attacked, DOUBLE_SPEND_AT) => (before.spend_only("again", bytes), DoubleSpend),
        (Attacked, BAD_SIGNATURE_AT) => {
            (corpus::spoiled(&holding.spend_only("", bytes)), BadSignature)
        }
        _ => good(holding.move_on("", bytes)),
    });
    items
}

/// One asset, transferred again and again.
fn hot(label: &Label, size: Size) -> Script {
    let prepare = corpus::outputs(label, OUTPUTS_EACH, OUTPUTS_EACH);
    let mut holding = corpus::holdings(&prepare, 1)[0].clone();
    let moves = (0..size.transactions).map(|_| good(holding.move_on("", size.transfer_bytes)));
    let mut script = one_round(prepare, moves.collect(), size);
    for (at, request) in script.measured.iter_mut().enumerate() {
        request.after = at.checked_sub(1);
    }
    script
}

fn one_round(prepare: Vec<Signed>, items: Vec<Item>, size: Size) -> Script {
    rounds_of(prepare, vec![items], size)
}

fn rounds_of(prepare: Vec<Signed>, rounds: Vec<Vec<Item>>, size: Size) -> Script {
    let prepare = good_requests(prepare, OUTPUTS_PER_REQUEST);
    let requests = rounds[0].len().div_ceil(size.per_request);
    let measured = turns(requests, rounds.len(), LAG.min(requests))
        .into_iter()
        .map(|Turn { round, request: at, after }| {
            let first = at * size.per_request;
            let last = rounds[round].len().min(first + size.per_request);
            request(&rounds[round][first..last], after)
        })
        .collect();
    let sample = |wanted: fn(Expected) -> bool| {
        let all: Vec<TransactionId> = rounds
            .iter()
            .flatten()
            .filter(|(_, expected)| wanted(*expected))
            .map(|(signed, _)| signed.id)
            .collect();
        let step = all.len().div_ceil(SAMPLE).max(1);
        all.into_iter().step_by(step).collect()
    };
    let committed = sample(|expected| expected == Committed);
    let refused = sample(|expected| expected != Committed);
    Script { prepare, measured, committed, refused }
}

fn request(items: &[Item], after: Option<usize>) -> Request {
    let expected = items.iter().map(|(_, expected)| *expected).collect();
    let body = match items {
        [(one, _)] => one.bytes.clone(),
        many => {
            let mut body = vec![b'['];
            for (index, (signed, _)) in many.iter().enumerate() {
                if index > 0 {
                    body.push(b',');
                }
                body.extend_from_slice(&signed.bytes);
            }
            body.push(b']');
            body
        }
    };
    Request { bytes: http::post("/api/v2/transactions?wait=committed", &body), expected, after }
}

/// A position in the order in which requests are sent.
#[derive(Debug, PartialEq, Eq)]
struct Turn {
    round: usize,
    request: usize,
    /// The position of the request that it depends on.
    after: Option<usize>,
}

/// The order of all requests. A round starts when the previous one is `lag` requests ahead, so that
/// requests of all rounds are in flight at the same time.
fn turns(requests: usize, rounds: usize, lag: usize) -> Vec<Turn> {
    let mut order = Vec::with_capacity(requests * rounds);
    let mut place = vec![vec![0; requests]; rounds];
    for step in 0..requests + rounds.saturating_sub(1) * lag {
        for round in 0..rounds {
            let Some(request) = step.checked_sub(round * lag).filter(|at| *at < requests) else {
                continue;
            };
            place[round][request] = order.len();
            let after = round.checked_sub(1).map(|before| place[before][request]);
            order.push(Turn { round, request, after });
        }
    }
    order
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_request_is_sent_once_and_after_the_one_it_depends_on() {
        for (requests, rounds, lag) in
            [(0, 1, 0), (1, 1, 1), (5, 1, 3), (5, 2, 3), (5, 2, 5), (9, 3, 2)]
        {
            let order = turns(requests, rounds, lag);
            let row = format!("{requests} {rounds} {lag}");
            let all: BTreeSet<_> = order.iter().map(|turn| (turn.round, turn.request)).collect();
            assert_eq!((order.len(), all.len()), (requests * rounds, requests * rounds), "{row}");
            for (at, turn) in order.iter().enumerate() {
                let Some(after) = turn.after else {
                    assert_eq!(turn.round, 0, "{row}");
                    continue;
                };
                let needed = &order[after];
                assert!(after < at, "{row}");
                assert_eq!((needed.round + 1, needed.request), (turn.round, turn.request), "{row}");
                // At least as many requests are in between as can be in flight.
                assert!(at - after >= lag, "{row}: {at} after {after}");
            }
        }
    }

    #[test]
    fn a_script_has_the_transactions_of_its_workload() {
        #[rustfmt::skip]
        let table = [ // transactions, requests, double spends, bad signatures
            (Creates,    10,  405, 41, 0, 0),
            (Mixed,      10,  400, 40, 0, 0),
            (Transfers,  10,  400, 40, 0, 0),
            (Transfers,   1,  400, 400, 0, 0),
            (Attacked,   10, 1000, 100, 10, 10),
            (FourInputs, 10,  400, 40, 0, 0),
            (HotAsset,    1,   20, 20, 0, 0),
            (Payments,   10,  500, 50, 0, 0),
        ];
        for (workload, per_request, transactions, requests, twice, badly) in table {
            let payload = 64;
            let transfer_bytes = 800;
            let size = Size { transactions, per_request, live_outputs: 0, payload, transfer_bytes };
            let script = script(workload, size);
            let heard = |wanted: Expected| {
                let expected = script.measured.iter().flat_map(|request| &request.expected);
                expected.filter(|expected| **expected == wanted).count()
            };
            let row = format!("{workload} {per_request}");
            assert_eq!(script.measured.len(), requests, "{row}");
            assert_eq!(heard(DoubleSpend), twice, "{row}");
            assert_eq!(heard(BadSignature), badly, "{row}");
            assert_eq!(heard(Committed), transactions - twice - badly, "{row}");
            assert_eq!(script.refused.len(), twice + badly, "{row}");
            assert_eq!(script.prepare.is_empty(), workload == Creates, "{row}");
        }
    }

    #[test]
    fn names_are_parsed_as_they_are_printed() {
        for workload in Workload::ALL {
            assert_eq!(workload.to_string().parse(), Ok(workload));
            assert_eq!(workload.to_string().to_lowercase().parse(), Ok(workload));
        }
        assert!("W8".parse::<Workload>().is_err());
    }
}
