//! Says which work on the rounds is due. It reads no clock: times count from the start of the client.
//!
//! The rounds of all accounts share their read and their list. All else is a round's own work: signing, and whatever
//! follows a refusal. Nothing waits for own work beyond [`STALLED_AFTER`], so a slow signer or a conflict delays only
//! the accounts of its round.

use std::{
    collections::{BTreeSet, VecDeque},
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

use super::{
    Account,
    calls::{CallId, Calls, Taken},
};
use crate::{
    BATCH_BYTES_MAX, BATCH_MAX, Client,
    writes::{
        memory::Memories,
        queued::{Answer, QueuedRequest},
        round::{Progress, Round},
    },
};

/// So many rounds do their own work at the same time, apart from those that are stalled.
const WORKING_MAX: usize = 4;

/// Own work that takes longer is taken to wait for something.
const STALLED_AFTER: Duration = Duration::from_millis(2);

/// The longest time for which a read or a list waits for other rounds. Without it, a write would miss a slow block and
/// wait for the next.
const GATHER_MAX: Duration = Duration::from_millis(30);

/// The longest time for which a read waits until the callers of the last rounds have called again. Otherwise the
/// fastest of them would get a block to itself. It is also at most half of the time that those rounds took.
const REJOIN_MAX: Duration = Duration::from_millis(40);

#[derive(Default)]
pub(super) struct Schedule {
    calls: Calls,
    pub(super) memories: Memories,
    /// The rounds that share further reads, for updates, freezes and refunds.
    reading: Vec<Round>,
    /// The rounds that have own work to do.
    working: VecDeque<Round>,
    /// The rounds that wait for a list, each with the time since when.
    signed: VecDeque<(Round, Duration)>,
    /// The first calls of ended rounds whose accounts pause, by the end of the pause.
    paused: BTreeSet<(Duration, CallId)>,
    /// The running jobs of each kind.
    own_jobs: BTreeSet<JobStart>,
    shared_jobs: BTreeSet<JobStart>,
    jobs_so_far: u64,
    /// So many callers have their answers, and have not called again.
    awaited_calls: usize,
    awaited_until: Duration,
}

/// What a thread does without the lock.
pub(super) struct Job {
    work: Work,
    start: JobStart,
    rounds: Vec<Round>,
}

/// The time and the number of a job.
type JobStart = (Duration, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    ReadAhead,
    Own,
    Send,
    Read,
}

impl Schedule {
    /// `accounts` are those of the requests, each once.
    pub(super) fn join(
        &mut self,
        client: &Client,
        requests: VecDeque<QueuedRequest>,
        accounts: Vec<Account>,
        now: Duration,
    ) {
        self.calls.join(client, requests, accounts, now);
        self.awaited_calls = self.awaited_calls.saturating_sub(1);
    }

    /// When [`Self::take_job`] has to be called next, unless a job finishes or a call joins before.
    pub(super) fn next_due(&self) -> Option<Duration> {
        let pause_end = self.paused.first().map(|(end, _)| *end);
        self.next_work().map(|(due, _)| due).into_iter().chain(pause_end).min()
    }

    pub(super) fn take_job(&mut self, now: Duration) -> Option<Job> {
        while let Some(&(end, first)) = self.paused.first()
            && end <= now
        {
            self.paused.pop_first();
            self.calls.release(first, now);
        }
        let (_, work) = self.next_work().filter(|(due, _)| *due <= now)?;
        let rounds = match work {
            Work::ReadAhead => mem::take(&mut self.reading),
            Work::Own => Vec::from_iter(self.working.pop_front()),
            Work::Send => self.take_signed(),
            Work::Read => self.begin_rounds(),
        };
        self.jobs_so_far += 1;
        let start = (now, self.jobs_so_far);
        self.running(work).insert(start);
        Some(Job { work, start, rounds })
    }

    /// Returns the answers of the rounds that have ended.
    pub(super) fn finish(&mut self, job: Job, now: Duration) -> Vec<Answer> {
        self.running(job.work).remove(&job.start);
        let mut answers = Vec::new();
        for round in job.rounds {
            match round.progress() {
                Progress::Reading => self.reading.push(round),
                Progress::Unsigned | Progress::Listed => self.working.push_back(round),
                Progress::Signed => self.signed.push_back((round, now)),
                Progress::Ended => answers.extend(self.end(round, now)),
            }
        }
        answers
    }

    fn next_work(&self) -> Option<(Duration, Work)> {
        let stalls_at = |job: Option<&JobStart>| {
            job.map_or(Duration::ZERO, |(start, _)| *start + STALLED_AFTER)
        };
        let own = self
            .working
            .front()
            .map(|_| (stalls_at(self.own_jobs.iter().nth_back(WORKING_MAX - 1)), Work::Own));
        let own_work_ends =
            if self.working.is_empty() { stalls_at(self.own_jobs.last()) } else { Duration::MAX };
        let send = self
            .signed
            .front()
            .map(|(_, since)| (own_work_ends.min(*since + GATHER_MAX), Work::Send));
        let read = self.calls.ready_since().map(|since| {
            let shared_work_ends = match self.shared_jobs.last() {
                _ if !self.signed.is_empty() => Duration::MAX,
                Some((start, _)) => *start + GATHER_MAX,
                None => Duration::ZERO,
            };
            let others_end = own_work_ends.max(shared_work_ends).min(since + GATHER_MAX);
            let rejoined = if self.awaited_calls > 0 { self.awaited_until } else { Duration::ZERO };
            (others_end.max(rejoined.min(since + REJOIN_MAX)), Work::Read)
        });
        let ahead = self.reading.first().map(|_| (Duration::ZERO, Work::ReadAhead));
        [ahead, own, send, read].into_iter().flatten().min()
    }

    fn begin_rounds(&mut self) -> Vec<Round> {
        let mut rounds = Vec::new();
        let mut count = 0;
        while count < BATCH_MAX
            && let Some(Taken { first, client, requests }) = self.calls.take()
        {
            count += requests.len();
            let memories = self.memories.lend(requests.iter().flat_map(QueuedRequest::accounts));
            rounds.push(Round::new(client, first, memories, requests));
        }
        rounds
    }

    /// As many signed rounds as fit one list.
    fn take_signed(&mut self) -> Vec<Round> {
        let mut rounds = Vec::new();
        let mut transactions = 0;
        let mut bytes = 0;
        while let Some((round, _)) = self.signed.front() {
            transactions += round.unsettled().count();
            bytes += round.unsettled().map(|transaction| transaction.bytes().len()).sum::<usize>();
            if !rounds.is_empty() && (transactions > BATCH_MAX || bytes > BATCH_BYTES_MAX) {
                break;
            }
            rounds.extend(self.signed.pop_front().map(|(round, _)| round));
        }
        rounds
    }

    fn end(&mut self, round: Round, now: Duration) -> Vec<Answer> {
        let ended = round.end();
        self.memories.keep(ended.memories, ended.client.shard_count());
        self.calls.put_back(ended.unfinished);
        if let Some(pause) = ended.pause {
            self.paused.insert((now + pause, ended.first_call));
            return ended.answers;
        }
        if now >= self.awaited_until {
            self.awaited_calls = 0;
        }
        self.awaited_calls += self.calls.release(ended.first_call, now);
        self.awaited_until = self.awaited_until.max(now + (ended.duration / 2).min(REJOIN_MAX));
        ended.answers
    }

    fn running(&mut self, work: Work) -> &mut BTreeSet<JobStart> {
        if work == Work::Own { &mut self.own_jobs } else { &mut self.shared_jobs }
    }
}

impl Job {
    /// A panic ends its rounds, and no others.
    pub(super) fn run(&mut self) {
        let run = || match self.work {
            Work::ReadAhead => Round::read_ahead_together(&mut self.rounds),
            Work::Own => self.rounds.iter_mut().for_each(Round::advance),
            Work::Send => Round::send_together(&mut self.rounds),
            Work::Read => Round::read_together(&mut self.rounds),
        };
        if catch_unwind(AssertUnwindSafe(run)).is_err() {
            self.rounds.iter_mut().for_each(Round::abandon);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::writes::{
        queued::payments_by,
        round::tests::{offline, refund},
    };

    const START: Duration = Duration::from_secs(1);

    fn join(schedule: &mut Schedule, payer: u8, now: Duration) {
        let client = offline();
        let requests = payments_by(&client, &[payer]);
        let accounts = requests.iter().flat_map(QueuedRequest::accounts).collect();
        schedule.join(&client, requests, accounts, now);
    }

    #[test]
    fn the_calls_of_all_accounts_share_one_read() {
        for payers in [8, 250] {
            let mut schedule = Schedule::default();
            join(&mut schedule, 0, START);
            let lone = schedule.take_job(START).expect("a lone call leaves at once");
            assert_eq!((lone.work, lone.rounds.len()), (Work::Read, 1));
            (1..=payers).for_each(|payer| join(&mut schedule, payer, START));
            assert!(schedule.take_job(START).is_none());
            let next = schedule.take_job(START + GATHER_MAX).expect("the first read may hang");
            assert_eq!((next.work, next.rounds.len()), (Work::Read, usize::from(payers)));
        }
    }

    #[test]
    fn stalled_rounds_hold_up_no_other() {
        let mut schedule = Schedule::default();
        (0..=WORKING_MAX as u8).for_each(|payer| join(&mut schedule, payer, START));
        let read = schedule.take_job(START).unwrap();
        schedule.finish(read, START);
        let stalled = Vec::from_iter(std::iter::from_fn(|| schedule.take_job(START)));
        assert_eq!(stalled.len(), WORKING_MAX);
        assert_eq!(schedule.next_due(), Some(START + STALLED_AFTER));
        assert_eq!(schedule.take_job(START + STALLED_AFTER).unwrap().work, Work::Own);

        let later = START + 2 * STALLED_AFTER;
        join(&mut schedule, 0, later);
        assert_eq!(schedule.next_due(), None, "that account is in a stalled round");
        join(&mut schedule, 99, later);
        let read = schedule.take_job(later).expect("another account leaves at once");
        assert_eq!((read.work, read.rounds.len()), (Work::Read, 1));
    }

    #[test]
    fn a_plain_payment_does_not_wait_for_the_reads_of_refunds() {
        let mut schedule = Schedule::default();
        let client = offline();
        for payer in [1, 2] {
            let checked = vec![refund(payer).checked()];
            let requests = QueuedRequest::all(checked, &client, Box::new(|_, _| {}));
            let accounts = requests.iter().flat_map(QueuedRequest::accounts).collect();
            schedule.join(&client, requests, accounts, START);
        }
        join(&mut schedule, 3, START);
        let mut read = schedule.take_job(START).unwrap();
        Round::set_apart_for_reading(&mut read.rounds);
        schedule.finish(read, START);
        let mut ahead = schedule.take_job(START).unwrap();
        assert_eq!((ahead.work, ahead.rounds.len()), (Work::ReadAhead, 2));
        assert_eq!(schedule.take_job(START).expect("the payment goes on").work, Work::Own);
        assert!(schedule.take_job(START).is_none());

        ahead.run();
        schedule.finish(ahead, START);
        assert_eq!(schedule.working.len(), 2, "the refunds go on, also after a failed read");
    }
}
