//! What has happened in a seed, as lines with the simulated time.

use std::{collections::BTreeSet, fmt::Debug, sync::LazyLock, thread, time::Duration};

use cairn_base::clock::Stopwatch;

static START: LazyLock<Stopwatch> = LazyLock::new(Stopwatch::start);

/// How often [`until`] looks.
const LOOK_EVERY: Duration = Duration::from_millis(500);

pub(crate) fn tell(what: impl AsRef<str>) {
    println!("{:6.1} s  {}", START.seconds(), what.as_ref());
}

/// Tells of a feature or an event, which counts for the table of pairs.
pub(crate) fn tell_of(tag: impl Debug, what: impl AsRef<str>) {
    tell(format!("[{tag:?}] {}", what.as_ref()));
}

/// The features and events of a story.
pub(crate) fn tags(story: &str) -> BTreeSet<&str> {
    story.lines().filter_map(|line| Some(line.split_once(" s  [")?.1.split_once(']')?.0)).collect()
}

pub(crate) fn wait_ms(milliseconds: u64) {
    thread::sleep(Duration::from_millis(milliseconds));
}

/// Tries until there is no error. After that many simulated seconds the last error fails the seed.
#[track_caller]
pub(crate) fn until<T>(
    seconds: u64,
    what: &str,
    mut attempt: impl FnMut() -> Result<T, String>,
) -> T {
    let watch = Stopwatch::start();
    loop {
        match attempt() {
            Ok(found) => return found,
            Err(why) => assert!(
                watch.elapsed().as_secs() < seconds,
                "waited {seconds} s until {what}: {why}"
            ),
        }
        thread::sleep(LOOK_EVERY);
    }
}
