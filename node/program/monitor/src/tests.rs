//! Screens of simulated federations are compared with golden files: `screens/NAME.golden` has the
//! text and the coloured parts. `UPDATE_GOLDENFILES=1` updates them. Other tests check the computed
//! values.

use std::{fmt::Write as _, path::PathBuf, time::Duration};

use proptest::prelude::*;
use ratatui::{
    Terminal,
    backend::TestBackend,
    buffer::Buffer,
    style::{Color, Modifier},
};
use serde_json::Value;

use cairn_api_types::{NodeStatus, PeerConnection, Phase};

use super::{
    history::History,
    metrics::ValidatorMetrics,
    poll::{Admin, Members, PollResult, Response, Timestamp},
    report::{no_quorum, table},
    screen,
    screen::DisplayOptions,
    view::{ValidatorRow, ValidatorState, View, view},
};

const CHAIN: &str = "c0ffee5eed0000000000000000000000000000000000000000000000000000aa";

/// A federation that stores one block per second, with ten transactions of which one is refused.
struct World {
    history: History,
    admins: Vec<Admin>,
    members: Members,
    second: u64,
    /// Changes the status of each validator.
    change: fn(&mut NodeStatus),
}

/// The fault of a validator.
#[derive(Clone, Copy, PartialEq)]
enum Fault {
    NoResponse(&'static str),
    /// It is this many blocks behind and receives two per second.
    Lagging(u64),
    /// It is this many blocks behind and receives none.
    Stuck(u64),
    NotVoting,
    /// Its metrics cannot be parsed.
    InvalidMetrics,
    /// It was restarted, so its counters begin at zero.
    Restarted,
}

impl World {
    fn new(validators: usize) -> Self {
        let power = (0..validators).map(|at| (format!("validator-{at}"), 1)).collect();
        let admin = |at| format!("127.0.0.1:{}", 9986 + 10 * at).parse().unwrap();
        Self {
            history: History::new(validators),
            admins: (0..validators).map(admin).collect(),
            members: Members { name: "demo".to_owned(), chain_id: CHAIN.to_owned(), power },
            second: 0,
            change: |_| {},
        }
    }

    fn moment(&self) -> Timestamp {
        Timestamp {
            since: Duration::from_secs(self.second),
            unix_ms: 1_700_000_000_000 + 1000 * self.second,
        }
    }

    /// Simulates seconds with one poll in each. Validators that are not named have no fault.
    fn run(&mut self, seconds: u64, faults: &[(usize, Fault)]) -> &mut Self {
        for _ in 0..seconds {
            self.second += 1;
            self.history.record_rate();
            for at in 0..self.admins.len() {
                let fault = faults.iter().find(|(who, _)| *who == at).map(|(_, it)| *it);
                let answer = self.answer(at, fault, faults);
                self.history.add(at, answer);
            }
        }
        self
    }

    fn answer(&self, at: usize, fault: Option<Fault>, all: &[(usize, Fault)]) -> PollResult {
        let count = self.admins.len();
        let gone = |who: usize| {
            all.iter().any(|(at, it)| *at == who && matches!(it, Fault::NoResponse(_)))
        };
        let alive = (0..count).filter(|who| !gone(*who)).count();
        let quorum = 3 * alive > 2 * count;
        let best = 1000 + self.second;
        let height = match fault {
            Some(Fault::NoResponse(why)) => return Err(why.to_owned()),
            Some(Fault::Lagging(blocks)) => best - blocks + self.second,
            Some(Fault::Stuck(blocks)) => 1001 - blocks,
            _ => best,
        };
        let behind = best - height;
        let peers = || (0..count).filter(|who| *who != at && !gone(*who));
        let mut status = NodeStatus {
            phase: Phase::Running,
            chain_id: CHAIN.to_owned(),
            validator: format!("validator-{at}"),
            height,
            voting: fault != Some(Fault::NotVoting),
            not_voting_because: (fault == Some(Fault::NotVoting))
                .then(|| "its consensus key is not the one that the genesis names".to_owned()),
            ready: behind <= 3,
            not_ready_because: (behind > 3)
                .then(|| format!("{behind} blocks behind the best peer")),
            peers: peers().map(name).collect(),
            links: peers().map(|who| (name(who), link(at, who))).collect(),
            direct_batches_percent: Some(2),
            best_peer: best,
            quorum,
            no_quorum_because: (!quorum).then(|| format!("{alive} of {count} are within reach")),
            leads: at
                == (0..count).find(|who| *who >= 2.min(count - 1) && !gone(*who)).unwrap_or(0),
            version: "0.1.0".to_owned(),
            ..NodeStatus::default()
        };
        (self.change)(&mut status);
        let metrics = match fault {
            Some(Fault::InvalidMetrics) => ValidatorMetrics::read("cairn_height"),
            _ => {
                ValidatorMetrics::read(&self.page(at, height, fault == Some(Fault::Restarted), all))
            }
        };
        let metrics = metrics.map_err(|fault| fault.to_string());
        let members = Some(self.members.clone());
        let at = self.moment();
        Ok(Response { started: at.since, at, status, metrics, members })
    }

    /// Its metrics in Prometheus's text format.
    fn page(&self, at: usize, height: u64, restarted: bool, all: &[(usize, Fault)]) -> String {
        let blocks = if restarted { self.second } else { height };
        let mut page = format!(
            "# TYPE cairn_height gauge\ncairn_height {height}\n\
             cairn_committed_transactions_total {}\n\
             cairn_refused_transactions_total{{code=\"DOUBLE_SPEND\"}} {}\n\
             cairn_http_requests_total{{route=\"v1/transactions\",status=\"202\"}} {}\n\
             cairn_block_transactions_bucket{{le=\"+Inf\"}} {blocks}\n\
             cairn_block_transactions_sum {}\ncairn_block_transactions_count {blocks}\n\
             cairn_data_free_bytes {}\ncairn_data_size_bytes 50000000000\n\
             cairn_quorum_margin {}\nprocess_resident_memory_bytes {}\n\
             process_start_time_seconds {}\n",
            9 * blocks,
            blocks + 2 * self.second,
            (at as u64 + 1) * 12 * blocks,
            10 * blocks,
            31_500_000_000_u64 - 1000 * height,
            self.admins.len().saturating_sub(all.len()) / 3,
            124_000_000 + at * 1_000_000,
            if restarted { 1_700_000_000 } else { 1_600_000_000 },
        );
        for (name, bound, sum) in [
            ("cairn_block_interval_seconds", "1", blocks as f64),
            ("cairn_commit_latency_seconds", "0.5", blocks as f64 / 4.0),
            ("cairn_fsync_seconds", "0.0025", blocks as f64 / 500.0),
            ("cairn_append_seconds", "0.005", blocks as f64 / 300.0),
        ] {
            write!(
                page,
                "{name}_bucket{{le=\"{bound}\"}} {blocks}\n{name}_bucket{{le=\"+Inf\"}} {blocks}\n\
                 {name}_sum {sum}\n{name}_count {blocks}\n"
            )
            .unwrap();
        }
        let silent = all.iter().filter(|(_, fault)| matches!(fault, Fault::NoResponse(_)));
        for (who, _) in silent {
            let missed = self.second.saturating_sub(12);
            writeln!(page, "cairn_votes_missing_total{{validator=\"{}\"}} {missed}", name(*who))
                .unwrap();
        }
        page
    }

    fn view(&self) -> View {
        view(&self.history, &self.admins, self.moment())
    }
}

fn name(at: usize) -> String {
    format!("validator-{at}")
}

/// Validators are 10 ms apart in a row, and those with a higher number send more.
fn link(from: usize, to: usize) -> PeerConnection {
    PeerConnection {
        round_trip_us: Some(10_000 * from.abs_diff(to) as u64),
        sent_bytes_per_second: 1024 * (from as u64 + 1),
        received_bytes_per_second: 1024 * (to as u64 + 1),
    }
}

/// Four validators without a fault, whose statuses are changed.
fn changed(change: fn(&mut NodeStatus)) -> View {
    World { change, ..World::new(4) }.run(18, &[]).view()
}

/// Only its status is known.
fn status_only(status: NodeStatus) -> Response {
    let started = Duration::ZERO;
    let at = Timestamp::default();
    Response { started, at, status, metrics: Ok(ValidatorMetrics::default()), members: None }
}

/// A federation that has run for some seconds, with these faults in the last six.
fn simulate(validators: usize, faults: &[(usize, Fault)]) -> View {
    let mut world = World::new(validators);
    world.run(12, &[]);
    world.run(6, faults);
    world.view()
}

fn options() -> DisplayOptions {
    DisplayOptions { colours: true, every: "1".to_owned(), ..DisplayOptions::default() }
}

fn draw(view: &View, options: &DisplayOptions, width: u16, height: u16) -> Buffer {
    let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
    let draw = |frame: &mut ratatui::Frame<'_>| {
        screen::draw(view, options, frame.area(), frame.buffer_mut());
    };
    terminal.draw(draw).unwrap().buffer.clone()
}

/// The text of a screen, and its parts with a colour or style.
fn render(buffer: &Buffer) -> String {
    let mut text = String::new();
    let mut styled: Vec<(&str, String)> = Vec::new();
    for y in 0..buffer.area.height {
        let mut line = String::new();
        let mut before = "";
        for x in 0..buffer.area.width {
            let cell = &buffer[(x, y)];
            line.push_str(cell.symbol());
            let style = match (cell.fg, cell.modifier) {
                (Color::Red, _) => "red",
                (Color::Yellow, _) => "yellow",
                (_, modifier) if modifier.contains(Modifier::BOLD) => "bold",
                _ => "",
            };
            match styled.last_mut() {
                _ if style.is_empty() => {}
                Some((_, run)) if before == style => run.push_str(cell.symbol()),
                _ => styled.push((style, cell.symbol().to_owned())),
            }
            before = style;
        }
        writeln!(text, "|{}", line.trim_end()).unwrap();
    }
    for (style, run) in styled {
        writeln!(text, "{style}: {}", run.trim()).unwrap();
    }
    text
}

fn golden(name: &str, text: &str) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src/screens").join(name);
    cairn_testing::assert_golden(&path, text);
}

#[test]
fn screens_match_the_golden_files() {
    let silent = Fault::NoResponse("connection refused");
    let mut begun = World::new(4);
    begun.history = History::new(4);
    for at in 0..4 {
        let status = NodeStatus {
            phase: Phase::Running,
            chain_id: CHAIN.to_owned(),
            validator: name(at),
            voting: true,
            ready: true,
            quorum: true,
            ..NodeStatus::default()
        };
        begun.history.add(at, Ok(status_only(status)));
    }
    let many = [
        (3, Fault::NoResponse("no response within 2s")),
        (7, Fault::Lagging(60)),
        (8, Fault::NotVoting),
        (9, Fault::InvalidMetrics),
        (11, Fault::Stuck(40)),
    ];
    let scrolled = DisplayOptions { scrolled: 17, help: true, ..options() };
    let plain = DisplayOptions { colours: false, paused: true, ..options() };
    #[rustfmt::skip]
    let table = [
        ("healthy",        simulate(4, &[]),                          options(), 80, 24),
        ("healthy-wide",   simulate(4, &[]),                          options(), 160, 40),
        ("one-silent",     simulate(4, &[(3, silent)]),               options(), 80, 24),
        ("no-quorum",      simulate(4, &[(0, silent), (3, silent)]),  options(), 80, 24),
        ("no-colour",      simulate(4, &[(0, silent), (1, Fault::Lagging(60))]), plain.clone(), 80, 24),
        ("empty-chain",    begun.view(),                           options(), 80, 24),
        ("no-response",    World::new(4).run(1, &[(0, silent), (1, silent), (2, silent), (3, silent)]).view(), options(), 80, 24),
        ("many",           simulate(31, &many),                       options(), 80, 24),
        ("many-scrolled",  simulate(31, &many),                       scrolled,  80, 24),
        ("narrow",         simulate(4, &[(3, silent)]),               options(), 40, 10),
        ("narrow-paused",  simulate(31, &many),                       plain,     40, 10),
    ];
    for (name, view, options, width, height) in table {
        golden(&format!("{name}.golden"), &render(&draw(&view, &options, width, height)));
    }
}

#[test]
fn a_missing_leader_is_reported_only_where_there_is_a_log() {
    let direct = changed(|status| (status.leads, status.without_log) = (false, true));
    golden("direct.golden", &render(&draw(&direct, &options(), 80, 24)));
    let leaderless = changed(|status| {
        (status.leads, status.direct_batches_percent) = (false, Some(100));
        status.no_leader_because = Some("the log has no leader".to_owned());
        (status.passed_over_proposers, status.deposed_leaders) = (vec![name(1)], vec![name(2)]);
    });
    golden("no-leader.golden", &render(&draw(&leaderless, &options(), 80, 24)));
    let one_sees_none = changed(|status| {
        status.no_leader_because = (status.validator == name(0)).then(|| "cut off".to_owned());
    });
    assert_eq!(one_sees_none.order_notes(), [""; 0]);
}

#[test]
fn json_and_table_match_the_golden_files() {
    let view =
        simulate(4, &[(3, Fault::NoResponse("connection refused")), (1, Fault::InvalidMetrics)]);
    let json = serde_json::to_value(&view).unwrap();
    golden("once.json", &format!("{json:#}\n"));
    golden("once.txt", &table(&view));
    let unknown = serde_json::to_value(World::new(1).view()).unwrap();
    let names = |json: &Value| -> Vec<String> {
        let of = |value: &Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
        [of(json), of(&json["federation"]), of(&json["validators"][0])].concat()
    };
    assert_eq!(names(&unknown), names(&json), "unknown values are null, not omitted");
}

#[test]
fn the_state_describes_the_fault() {
    #[rustfmt::skip]
    let table = [
        (None,                                      ValidatorState::Voting,       None,                              "no fault"),
        (Some(Fault::NoResponse("connection refused")), ValidatorState::NotAnswering, Some("connection refused"),      "no response"),
        (Some(Fault::Lagging(60)),                ValidatorState::CatchingUp,   Some("42 blocks behind the best peer"), "it receives blocks"),
        (Some(Fault::Lagging(20)),                ValidatorState::Voting,       None,                              "it has caught up"),
        (Some(Fault::Stuck(40)),                  ValidatorState::NotReady,     Some("57 blocks behind the best peer"), "it receives no blocks"),
        (Some(Fault::NotVoting),                       ValidatorState::Following,    Some("its consensus key is not the one that the genesis names"), "an unknown key"),
        (Some(Fault::InvalidMetrics),                     ValidatorState::Voting,       None,                              "metrics do not affect the state"),
        (Some(Fault::Restarted),                  ValidatorState::Voting,       None,                              "another process"),
    ];
    for (fault, state, because, why) in table {
        let faults: Vec<_> = fault.map(|fault| (1, fault)).into_iter().collect();
        let mut world = World::new(4);
        let view = world.run(18, &faults).view();
        let row = &view.validators[1];
        assert_eq!((row.state, row.because.as_deref()), (state, because), "{why}");
    }
}

#[test]
fn the_fault_of_one_validator_does_not_change_the_figures_of_the_federation() {
    let metrics = |faults: &[(usize, Fault)]| simulate(4, faults).federation;
    let healthy = metrics(&[]);
    assert_eq!(healthy.committed_per_second, Some(9.0));
    assert_eq!(
        healthy.refused_per_second,
        Some(9.0),
        "one in each block, and two at the admission of each validator"
    );
    assert_eq!((healthy.blocks_per_second, healthy.block_interval_seconds), (Some(1.0), Some(1.0)));
    assert_eq!((healthy.height, healthy.leader.as_deref()), (Some(1018), Some("validator-2")));
    for fault in [Fault::Lagging(60), Fault::InvalidMetrics, Fault::Restarted, Fault::Stuck(9)] {
        let troubled = metrics(&[(1, fault)]);
        assert_eq!(troubled.committed_per_second, Some(9.0));
        assert_eq!((troubled.height, troubled.quorum), (Some(1018), Some(true)));
        assert!(troubled.quorum_answers);
    }
}

#[test]
fn blocks_stored_between_two_polls_are_no_lag() {
    let mut world = World::new(2);
    let at = |since| Timestamp { since: Duration::from_millis(since), unix_ms: since };
    let mut sample = |who: usize, started: u64, height: u64, best_peer: u64| {
        let mut response = world.answer(who, None, &[]).unwrap();
        (response.started, response.at) = (at(started).since, at(started + 10));
        (response.status.height, response.status.best_peer) = (height, best_peer);
        world.history.add(who, Ok(response));
        let rows = world.view().validators;
        (rows[0].behind, rows[1].behind)
    };
    assert_eq!(sample(0, 0, 100, 100), (Some(0), None), "there is no sample of the other");
    assert_eq!(
        sample(1, 5, 120, 120),
        (Some(0), Some(0)),
        "its poll began before the other validator had more"
    );
    assert_eq!(sample(0, 1000, 121, 121), (Some(0), Some(0)));
    assert_eq!(
        sample(1, 1020, 120, 120),
        (Some(0), Some(1)),
        "its poll began after the other validator had more"
    );
    assert_eq!(sample(0, 2000, 150, 160), (Some(10), Some(1)), "its own best peer has more");
}

#[test]
fn missing_votes_are_counted_by_the_others() {
    let view = simulate(4, &[(3, Fault::NoResponse("connection refused"))]);
    let missed = |row: &ValidatorRow| (row.votes_missing, row.votes_missing_share);
    let missed: Vec<_> = view.validators.iter().map(missed).collect();
    // In the last six of ten blocks.
    assert_eq!(missed[..3], [(Some(0), Some(0.0)); 3]);
    assert_eq!(missed[3], (Some(6), Some(0.6)));
}

#[test]
fn the_quorum_uses_the_voting_power_if_the_genesis_is_known() {
    let silent = Fault::NoResponse("connection refused");
    let quorum = |power: [u64; 4], faults: &[(usize, Fault)], known: bool| {
        let mut world = World::new(4);
        world.members.power =
            power.into_iter().enumerate().map(|(at, it)| (name(at), it)).collect();
        if !known {
            world.members.chain_id = "another".to_owned();
        }
        let of = world.run(3, faults).view().federation;
        (of.answering, of.answering_power, of.quorum_answers)
    };
    let one = [(0, silent)];
    let two = [(0, silent), (1, silent)];
    assert_eq!(quorum([1, 1, 1, 1], &one, true), (3, Some(3), true));
    assert_eq!(quorum([2, 1, 1, 1], &one, true), (3, Some(3), false), "the strongest is down");
    assert_eq!(quorum([1, 1, 5, 5], &two, true), (2, Some(10), true), "the weakest are down");
    assert_eq!(
        quorum([1, 1, 1, 1], &two, false),
        (2, None, false),
        "all polled validators count equally"
    );
    assert_eq!(quorum([9, 1, 1, 1], &one, false), (3, None, true));

    let mut world = World::new(4);
    let seven = (0..7).map(|at| (name(at), 1)).collect();
    world.members.power = seven;
    let view = world.run(2, &[]).view();
    assert_eq!(view.federation.not_heard, ["validator-4", "validator-5", "validator-6"]);
    assert!(!view.federation.quorum_answers && view.federation.quorum == Some(true));
}

#[test]
fn the_state_and_the_exit_code_agree_on_the_quorum() {
    let silent = Fault::NoResponse("connection refused");
    // The validators of the chain, of which four are polled; the faults; the beginning of the state.
    let table = [
        (4, &[][..], "quorum"),
        (7, &[], "quorum"),
        (7, &[(0, silent)], "TOO FEW RESPOND"),
        (4, &[(0, silent), (1, silent)], "NO QUORUM"),
        (7, &[(0, silent), (1, silent)], "NO QUORUM"),
    ];
    for (count, faults, state) in table {
        let mut world = World::new(4);
        world.members.power = (0..count).map(|at| (name(at), 1)).collect();
        let view = world.run(2, faults).view();
        assert!(view.quorum_words().starts_with(state), "{count}: {}", view.quorum_words());
        assert_eq!(view.has_quorum(), state == "quorum", "{count}: {state}");
        let said = format!("no quorum: {} of {count} validators respond", 4 - faults.len());
        assert!(view.has_quorum() || no_quorum(&view).starts_with(&said), "{}", no_quorum(&view));
        assert_eq!(no_quorum(&view).ends_with("does not name all validators"), count > 4);
    }
}

#[test]
fn the_newest_validators_count_after_a_change() {
    let mut world = World::new(4);
    world.run(2, &[]);
    for (at, height, power) in [(0, 2000, 1), (1, 2001, 7), (2, 1999, 3)] {
        let mut answer = world.answer(at, None, &[]).unwrap();
        answer.status.height = height;
        answer.status.voting_power = (0..5).map(|at| (name(at), power)).collect();
        world.history.add(at, Ok(answer));
    }
    let of = world.view().federation;
    assert_eq!((of.validators, of.voting_power, of.answering_power), (Some(5), Some(35), Some(28)));
}

#[test]
fn the_last_unnamed_validator_gets_the_remaining_name() {
    let silent = Fault::NoResponse("connection refused");
    let names = |faults: &[(usize, Fault)]| -> Vec<Option<String>> {
        let view = World::new(4).run(2, faults).view();
        view.validators.into_iter().map(|row| row.validator).collect()
    };
    assert_eq!(names(&[(2, silent)]), (0..4).map(|at| Some(name(at))).collect::<Vec<_>>());
    assert_eq!(names(&[(1, silent), (2, silent)])[1..3], [None, None]);
    assert_eq!(names(&[(0, silent), (1, silent), (2, silent), (3, silent)]), [const { None }; 4]);
}

#[test]
fn a_validator_of_another_chain_is_not_counted() {
    let mut world = World::new(4);
    world.run(2, &[]);
    let mut foreign = world.answer(3, None, &[]).unwrap();
    foreign.status.chain_id = "beef".to_owned();
    foreign.status.height = 9000;
    world.history.add(3, Ok(foreign));
    let view = world.view();
    assert_eq!(view.validators[3].state, ValidatorState::OtherChain);
    assert_eq!(view.validators[3].because.as_deref(), Some("chain beef"));
    assert_eq!((view.federation.answering, view.federation.height), (3, Some(1002)));
}

#[test]
fn a_validator_without_a_genesis_is_founding() {
    let mut world = World::new(2);
    for at in 0..2 {
        let status = NodeStatus {
            phase: Phase::Founding,
            validator: name(at),
            not_ready_because: Some("it waits for its genesis".to_owned()),
            ..NodeStatus::default()
        };
        world.history.add(at, Ok(status_only(status)));
    }
    let view = world.view();
    assert!(
        view.validators
            .iter()
            .all(|row| row.state == ValidatorState::Founding && row.height == Some(0))
    );
    assert_eq!((view.federation.quorum, view.federation.quorum_answers), (None, false));
}

#[test]
fn every_block_is_recorded_once() {
    let mut world = World::new(4);
    world.run(3, &[]);
    let silent = (0, Fault::NoResponse("connection refused"));
    world.run(2, &[silent]);
    world.run(2, &[]);
    world.run(2, &[(1, Fault::NoResponse("gone"))]);
    let seen: Vec<_> = world.view().blocks;
    let heights: Vec<u64> = seen.iter().rev().map(|seen| seen.height).collect();
    assert_eq!(heights, (1002..=1009).collect::<Vec<_>>(), "one per second since the second poll");
    for block in &seen {
        assert_eq!((block.blocks, block.committed, block.transactions), (1, Some(9), Some(10)));
        assert_eq!(block.interval_seconds, Some(1.0), "{block:?}");
    }

    // Several blocks between two polls take one line, with the sum of their counters.
    world.second += 2;
    world.run(1, &[]);
    let several = world.view().blocks.remove(0);
    assert_eq!((several.height, several.blocks, several.committed), (1012, 3, Some(27)));
}

#[test]
fn rates_begin_again_after_a_restart() {
    let mut world = World::new(1);
    world.run(5, &[]);
    let restarted = [(0, Fault::Restarted)];
    let view = world.run(1, &restarted).view();
    assert_eq!((view.federation.committed_per_second, view.over_seconds), (None, 0.0));
    let view = world.run(2, &restarted).view();
    assert_eq!((view.federation.committed_per_second, view.over_seconds), (Some(9.0), 2.0));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// A screen of any size is drawn without an error, and nothing outside of it.
    #[test]
    fn a_screen_of_any_size_is_drawn(
        width in 1u16..300, height in 1u16..80, validators in 1usize..40, scrolled in 0usize..50,
        help: bool, paused: bool,
    ) {
        let view = simulate(validators, &[(0, Fault::InvalidMetrics), (1, Fault::NoResponse("\u{5bff}\u{53f8}"))]);
        let options = DisplayOptions { scrolled, help, paused, ..options() };
        let buffer = draw(&view, &options, width, height);
        prop_assert_eq!((buffer.area.width, buffer.area.height), (width, height));
    }
}
