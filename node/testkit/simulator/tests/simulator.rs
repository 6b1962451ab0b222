//! The simulator with small programs: its clock, its repetition, and each fault.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]
#![expect(clippy::disallowed_methods, reason = "these tests read the simulated clock")]

use std::{
    collections::{BTreeSet, HashSet},
    env, fs,
    io::{ErrorKind, Read, Write},
    net::{TcpListener, TcpStream},
    os::unix::process::ExitStatusExt,
    process::{Child, Command, Stdio},
    sync::mpsc,
    thread::{self, sleep},
    time::{Duration, Instant, SystemTime},
};

use cairn_simulator::{Error, Fault, MACHINE, Report, Simulation, ran_in_simulator, seed, skipped};
use rustix::process::{Pid, Signal, kill_process};

const SECOND: Duration = Duration::from_secs(1);
const ECHO: &str = "127.0.0.1:7";

/// The reports of this test with these seeds. Inside the simulator it runs the body, and returns none.
fn reports(seeds: impl IntoIterator<Item = u64>, body: impl FnOnce()) -> Option<Vec<Report>> {
    if seed().is_some() {
        body();
        return None;
    }
    if skipped() {
        return None;
    }
    Some(seeds.into_iter().map(|seed| Simulation::of_this_test(seed).run()).collect())
}

/// Starts one of the ignored tests below on the machine `far`.
fn far(test: &str) -> Child {
    let mut command = Command::new(env::current_exe().unwrap());
    command
        .args([test, "--exact", "--ignored"])
        .env(MACHINE, "far")
        .stdout(Stdio::null())
        .spawn()
        .unwrap()
}

#[test]
#[ignore = "a program for the other tests"]
fn echo() {
    let (mut stream, _) = TcpListener::bind(ECHO).unwrap().accept().unwrap();
    std::io::copy(&mut stream.try_clone().unwrap(), &mut stream).unwrap();
}

#[test]
#[ignore = "a program for the other tests"]
fn writer() {
    let mut file = fs::File::create(env::temp_dir().join("file")).unwrap();
    for byte in [1, 2] {
        file.write_all(&[byte; 2048]).unwrap();
        file.sync_data().unwrap();
    }
}

#[test]
fn a_seed_repeats_its_threads_and_its_random_bytes() {
    let body = || {
        let (sender, order) = mpsc::channel();
        for name in 0..8 {
            let sender = sender.clone();
            thread::spawn(move || sender.send((name, Instant::now())).unwrap());
        }
        drop(sender);
        println!("{:?} {:?}", Vec::from_iter(order), HashSet::<u8>::from_iter(0..20));
    };
    let Some(runs) = reports([1, 1, 2], body) else { return };
    assert!(runs.iter().all(Report::has_passed), "{runs:?}");
    assert_eq!((&runs[0].output, runs[0].trace), (&runs[1].output, runs[1].trace));
    assert!(runs[0].output != runs[2].output && runs[0].trace != runs[2].trace);
}

#[test]
fn a_run_ends_at_its_time_limit_or_in_a_deadlock() {
    let body = || match seed() {
        Some(0) => sleep(86_400 * SECOND),
        _ => thread::park(),
    };
    let Some(runs) = reports([0, 1], body) else { return };
    assert!(matches!(runs[0].result, Err(Error::TimeLimit)), "{runs:?}");
    assert!(matches!(runs[1].result, Err(Error::Deadlock | Error::TimeLimit)), "{runs:?}");
    assert!(!runs.iter().any(Report::has_passed));
}

#[test]
fn a_test_that_fails_or_does_not_exist_has_not_passed() {
    let Some(runs) = reports([0], || panic!("on purpose")) else { return };
    assert!(!runs[0].has_passed() && runs[0].output.contains("on purpose"), "{runs:?}");
    assert!(
        !Simulation { test: "none".to_owned(), ..Simulation::of_this_test(0) }.run().has_passed()
    );
}

#[test]
fn a_wrong_clock_moves_only_the_wall_clock() {
    if skipped() || ran_in_simulator() {
        return;
    }
    let wall = SystemTime::now();
    let monotonic = Instant::now();
    sleep(600 * SECOND);
    // Time also passes for a thread that only reads the clock.
    while monotonic.elapsed() < 600 * SECOND + SECOND / 100 {}
    Fault::Clock(String::new(), -60_000).inject();
    assert_eq!((wall.elapsed().unwrap().as_secs(), monotonic.elapsed().as_secs()), (540, 600));
}

#[test]
fn bytes_are_delayed_and_wait_out_a_cut_or_a_pause() {
    if skipped() || ran_in_simulator() {
        return;
    }
    assert_eq!(TcpStream::connect(ECHO).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    let mut server = far("echo");
    sleep(SECOND);
    let mut stream = TcpStream::connect(ECHO).unwrap();
    stream.set_read_timeout(Some(10 * SECOND)).unwrap();
    Fault::Delay(SECOND).inject();
    let sent = Instant::now();
    stream.write_all(b"a").unwrap();
    stream.read_exact(&mut [0]).unwrap();
    assert_eq!(sent.elapsed().as_secs(), 2);

    Fault::Cut(String::new(), "far".to_owned()).inject();
    stream.write_all(b"b").unwrap();
    assert_eq!(stream.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    kill_process(Pid::from_child(&server), Signal::STOP).unwrap();
    Fault::Mend("far".to_owned(), String::new()).inject();
    assert_eq!(stream.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    kill_process(Pid::from_child(&server), Signal::CONT).unwrap();
    stream.read_exact(&mut [0]).unwrap();

    // More than the buffers and the window hold.
    let much = Vec::from_iter((0..6_u32 << 20).map(|it| (it % 251) as u8));
    let mut writer = stream.try_clone().unwrap();
    let mut echoed = vec![0; much.len()];
    thread::scope(|scope| {
        scope.spawn(|| writer.write_all(&much).unwrap());
        stream.read_exact(&mut echoed).unwrap();
    });
    assert!(echoed == much);

    kill_process(Pid::from_child(&server), Signal::TERM).unwrap();
    assert_eq!(server.wait().unwrap().signal(), Some(Signal::TERM.as_raw()));
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
}

#[test]
fn a_power_cut_keeps_what_was_synced_and_tears_the_rest() {
    if skipped() || ran_in_simulator() {
        return;
    }
    let lengths = (0..30).map(|_| {
        Fault::PowerCutAtSync("far".to_owned(), Some(1)).inject();
        assert_eq!(far("writer").wait().unwrap().signal(), Some(Signal::KILL.as_raw()));
        fs::read(env::temp_dir().join("file")).unwrap().len()
    });
    let lengths = BTreeSet::from_iter(lengths);
    assert!(
        lengths.len() >= 3 && lengths.is_subset(&[2048, 2560, 3072, 3584, 4096].into()),
        "{lengths:?}"
    );
}

#[test]
fn a_full_disk_says_so_and_refuses_to_grow() {
    if skipped() || ran_in_simulator() {
        return;
    }
    let path = env::temp_dir().join("file");
    Fault::FreeSpace(String::new(), Some(8192)).inject();
    fs::write(&path, [1; 4096]).unwrap();
    assert_eq!(rustix::fs::statvfs(&path).unwrap().f_bavail, 1);
    assert_eq!(fs::write(&path, [1; 4097]).unwrap_err().kind(), ErrorKind::StorageFull);
}
