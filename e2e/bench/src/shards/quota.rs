//! Holds processes to a share of the processor, by a control group of version 1 or 2.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context;
use rustix::process::Pid;

const PERIOD_US: u32 = 100_000;

/// A control group. Dropping it lifts the limit; [`remove_all`] removes it.
pub(super) struct Quota(PathBuf);

impl Quota {
    /// Gives these processes so many cores together.
    pub(super) fn hold(shard: usize, processes: &[Pid], cores: f64) -> anyhow::Result<Self> {
        let group = Self(path(shard));
        let made = fs::create_dir_all(&group.0).and_then(|()| {
            group.limit(Some((cores * f64::from(PERIOD_US)) as u64))?;
            let add =
                |it: &Pid| fs::write(group.0.join("cgroup.procs"), it.as_raw_nonzero().to_string());
            processes.iter().try_for_each(add)
        });
        made.with_context(|| {
            format!("making {}: --shards needs root and the controller `cpu`", group.0.display())
        })?;
        Ok(group)
    }

    fn limit(&self, quota_us: Option<u64>) -> std::io::Result<()> {
        let quota = |none: &str| quota_us.map_or_else(|| none.to_owned(), |it| it.to_string());
        if is_version_2() {
            return fs::write(self.0.join("cpu.max"), format!("{} {PERIOD_US}", quota("max")));
        }
        fs::write(self.0.join("cpu.cfs_period_us"), PERIOD_US.to_string())?;
        fs::write(self.0.join("cpu.cfs_quota_us"), quota("-1"))
    }
}

impl Drop for Quota {
    fn drop(&mut self) {
        let _ = self.limit(None);
    }
}

/// Removes the groups of this run, whose processes were killed.
pub(crate) fn remove_all() {
    for group in (0..).map(path).take_while(|group| group.exists()) {
        // A group is busy until its last process has ended.
        for _ in (0..100).take_while(|_| fs::remove_dir(&group).is_err()) {
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
    }
}

fn is_version_2() -> bool {
    Path::new("/sys/fs/cgroup/cgroup.controllers").exists()
}

fn path(shard: usize) -> PathBuf {
    let root = if is_version_2() { "/sys/fs/cgroup" } else { "/sys/fs/cgroup/cpu" };
    Path::new(root).join(format!("cairn-bench-{}-{shard}", std::process::id()))
}
