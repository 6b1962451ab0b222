//! `cairn link carry`: brings the notices of each ledger to the other, which verifies them.

use std::{collections::BTreeSet, thread, time::Duration};

use cairn_base::{
    clock::{self, Stopwatch},
    exit::Failure,
};
use cairn_client::{
    ErrorCode, Result, Wait,
    api::links::{Carried, MoveReport, NoticeRequest},
    keys,
};
use cairn_ledger::{
    ids::{ChainId, Hash},
    link::{Direction, Link, LinkState, Move, Notice},
};
use cairn_moves::Author;
use clap::Args;
use serde_json::json;

use crate::{
    console::print::{Printed, harmless},
    context::{
        Context,
        client::{failure, repeatable_failure},
        deadline,
    },
    link::sides::{BothSides, Side},
};

const PAUSE: Duration = Duration::from_millis(200);

/// The arguments of `cairn link carry`.
#[derive(Debug, Args)]
pub(crate) struct Carry {
    /// How long to wait for the moves that were open at the start
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = deadline::duration)]
    timeout: u64,
    /// In place of the open moves, deliver again the settled moves whose arrival a restore has undone. This needs a
    /// node of each ledger that has all blocks, and takes no --timeout
    #[arg(long, conflicts_with = "timeout")]
    lost: bool,
    /// With --lost: confirm that the restored ledger has every link that was elected in its lost blocks, or that no
    /// link was elected in them. If that is not true, shares can exist twice
    #[arg(long, requires = "lost", conflicts_with = "timeout")]
    no_lost_links: bool,
    #[command(flatten)]
    sides: BothSides,
}

/// The progress of one command.
#[derive(Default)]
struct Run {
    transactions: usize,
    /// Why the last round has left something undone.
    problem: Option<String>,
    /// The moves whose expiry this command has declared.
    expired: BTreeSet<Hash>,
}

pub(crate) fn run(
    Carry { timeout, lost, no_lost_links, sides }: &Carry,
    context: &Context,
) -> Result<Printed, Failure> {
    let own = Side::own(&sides.connection, context)?;
    let link = sides.link(&own)?;
    if *lost {
        let other = sides.other(&own, &link)?;
        return super::lost::run(sides, (&own, &other), *no_lost_links, context);
    }
    // The ledger of a closed link is gone.
    let other = (link.state != LinkState::Closed).then(|| sides.other(&own, &link)).transpose()?;
    let open_ids = || {
        let theirs = other.as_ref().map(|it| open_moves(it, own.state.chain)).transpose()?;
        let all = open_moves(&own, link.chain)?.into_iter().chain(theirs.unwrap_or_default());
        Ok(all.map(|it| it.id).collect::<BTreeSet<_>>())
    };
    let wanted = open_ids().map_err(failure)?;
    let since = Stopwatch::start();
    let mut run = Run::default();
    loop {
        let reported = run.problem.take();
        let round = match &other {
            Some(other) => run.carry(&own, other).and_then(|()| run.carry(other, &own)),
            None => run.refund(&own, &link),
        };
        match round {
            Err(error) if error.code().is_some_and(is_overtaken) => {
                run.problem = Some(error.to_string())
            }
            round => round.map_err(repeatable_failure)?,
        }
        let left = open_ids().map_err(failure)?.intersection(&wanted).count();
        let all = wanted.len();
        let transactions = run.transactions;
        if left == 0 {
            run.problem.inspect(|why| note!("warning: {}", harmless(why)));
            let fields =
                [("moves ended", all.to_string()), ("transactions", transactions.to_string())];
            return Ok(Printed::fields(
                &fields,
                json!({ "moves": all, "transactions": transactions }),
            ));
        }
        if since.elapsed() >= Duration::from_millis(*timeout) {
            let why =
                harmless(run.problem.as_deref().unwrap_or("cairn move list shows their deadlines"));
            return Err(Failure::general(format!("{left} of {all} moves are still open: {why}")));
        }
        if let Some(why) = run.problem.as_ref().filter(|_| run.problem != reported) {
            note!("waiting for {left} of {all} moves: {}", harmless(why));
        }
        thread::sleep(PAUSE);
    }
}

impl Run {
    /// Brings the locks of `from` to `to`, and its answers to the locks of `to`.
    fn carry(&mut self, from: &Side, to: &Side) -> Result<()> {
        let (to, locks) =
            (Side::read(&to.name, to.client.clone())?, open_moves(from, to.state.chain)?);
        let Some(link) = to.link_to(from.state.chain).filter(|link| link.is_open()) else {
            let state = to.link_to(from.state.chain).map(|link| link.state.to_string());
            self.problem = Some(format!(
                "the link from {} to {} is {}, so moves to {0} can only expire",
                to.name,
                from.name,
                state.as_deref().unwrap_or("missing")
            ));
            return self.expire(&to, &locks);
        };
        let all = [locks, open_moves(&to, link.chain)?].concat();
        // Without a move the request still advances the link.
        for some in all.chunks(NoticeRequest::MOVES_MAX).chain(all.is_empty().then_some(&all[..])) {
            let about = some.iter().filter(|it| it.record.is_none()).map(|it| it.id).collect();
            let moves = some.iter().filter_map(|it| it.record.clone()).collect();
            let request = NoticeRequest { about, moves, ..NoticeRequest::of(to.state.chain, link) };
            let Carried { transactions, problem } = to.client.carry_from(&from.client, &request)?;
            self.transactions += transactions;
            self.problem = problem.or(self.problem.take());
        }
        Ok(())
    }

    /// A ledger declares an expiry without a link, if it is true.
    fn expire(&mut self, destination: &Side, locks: &[MoveReport]) -> Result<()> {
        let mut due = Vec::new();
        for record in overdue(locks).filter(|it| !self.expired.contains(&it.id())) {
            let report = destination.client.move_report(&record.id(), Duration::ZERO)?;
            due.extend(report.is_none().then(|| Notice::Expired(record.clone())));
        }
        for declaration in Author::new(destination.state.chain, &keys::generate()).announce(&due) {
            destination.client.send(&declaration, Wait::Committed)?;
            self.transactions += 1;
        }
        self.expired.extend(due.iter().filter_map(Notice::record).map(Move::id));
        Ok(())
    }

    fn refund(&mut self, own: &Side, link: &Link) -> Result<()> {
        for record in overdue(&open_moves(own, link.chain)?) {
            let found = own.client.link(&link.name, Some(&record.asset_on(own.state.chain)))?;
            let mut tallies = found.tallies.unwrap_or_default();
            if record.counted && tallies.excess(Direction::Out) < u128::from(record.amount) {
                let why = "gets no refund: its shares have come home before";
                self.problem = Some(format!("move {} {why}", record.id()));
                continue;
            }
            let refund =
                Author::new(own.state.chain, &keys::generate()).refund_closed(record, &mut tallies);
            own.client.send(&refund, Wait::Committed)?;
            self.transactions += 1;
        }
        Ok(())
    }
}

fn open_moves(side: &Side, to: ChainId) -> Result<Vec<MoveReport>> {
    side.link_to(to)
        .into_iter()
        .flat_map(|link| side.client.open_moves(Some(&link.name)).items())
        .collect()
}

fn overdue(moves: &[MoveReport]) -> impl Iterator<Item = &Move> {
    moves.iter().filter_map(|it| it.record.as_ref()).filter(|it| it.until <= clock::unix_ms())
}

/// Whether another carrier was faster, or the clock of this machine is ahead.
fn is_overtaken(code: &ErrorCode) -> bool {
    use ErrorCode::{MoveDeadline, MoveDone, MoveTally, NoticeFalse};
    matches!(code, MoveDeadline | MoveDone | MoveTally | NoticeFalse)
}
