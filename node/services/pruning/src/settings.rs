//! The table `[retention]` of `cairn.toml`.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use serde::Deserialize;

#[rustfmt::skip]
const SECONDS: &[(&[&str], u64)] = &[
    (&["s", "second", "seconds"], 1), (&["m", "min", "minute", "minutes"], 60), (&["h", "hour", "hours"], 3600),
    (&["d", "day", "days"], 86_400), (&["w", "week", "weeks"], 7 * 86_400), (&["y", "year", "years"], 365 * 86_400),
];

#[rustfmt::skip]
const BYTES: &[(&[&str], u64)] = &[
    (&["kb"], 1000), (&["mb"], 1_000_000), (&["g", "gb"], 1_000_000_000), (&["t", "tb"], 1_000_000_000_000),
    (&["ki", "kib"], 1 << 10), (&["mi", "mib"], 1 << 20), (&["gi", "gib"], 1 << 30), (&["ti", "tib"], 1 << 40),
];

/// Which blocks a node wants to drop: those beyond either limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// The age of the oldest block that it wants to keep.
    pub age: Option<Duration>,
    /// The size of the blocks that it wants to keep, in bytes.
    pub bytes: Option<u64>,
    /// The backup on which it may rely.
    pub backup: Option<BackupSource>,
    /// With `history = "backup"`, the directory or URL of that backup, from which the node reads dropped blocks.
    pub history_backup: Option<PathBuf>,
    /// The API that it names to clients that ask for pruned history.
    pub history_url: Option<String>,
}

/// Where a node learns what a backup has. Only its configuration names that, so no request can.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupSource {
    /// The directory of the backup.
    Directory(PathBuf),
    /// The URL of the backup.
    Bucket(String),
    /// The file that `cairn backup verify --result` has written.
    ResultFile(PathBuf),
}

impl BackupSource {
    /// The directory or URL of the blocks; `None` for the result of a verification.
    pub fn place(&self) -> Option<&Path> {
        match self {
            Self::Directory(directory) => Some(directory),
            Self::Bucket(url) => Some(Path::new(url)),
            Self::ResultFile(_) => None,
        }
    }
}

/// The table as it is written.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table, as in retention.age = \"30d\"")]
pub struct RetentionSection {
    /// The node drops blocks that are older than this, such as `"36h"` or `"30d"`.
    age: Option<String>,
    /// The node drops its oldest blocks while all blocks together are larger than this, such as `"500MB"` or
    /// `"20GiB"`.
    size: Option<String>,
    /// Directory or URL of a backup. The node may drop blocks that are verified there.
    backup: Option<String>,
    /// In place of `backup`: the file that `cairn backup verify --result` writes.
    backup_result: Option<PathBuf>,
    /// With `"none"`, requests for dropped blocks fail with `PRUNED`, and the node keeps no search index and no
    /// index of accounts. With `"backup"` it keeps both, and reads dropped blocks from `retention.backup`.
    /// [default: `"none"`]
    history: Option<String>,
    /// URL of an API with all blocks, to which the node refers clients that ask for pruned history. It is also
    /// the default of `search_url`.
    history_url: Option<String>,
}

impl RetentionSection {
    /// Checks the limits. Paths are relative to `base`.
    ///
    /// # Errors
    /// A sentence that names the field.
    pub fn checked(self, base: &Path) -> Result<Retention, String> {
        let read = |field, text: Option<String>, units, example| {
            let wrong = |it| {
                format!(
                    "retention.{field}: {it:?} must be a whole number above 0 with a unit, such as {example}"
                )
            };
            text.map(|it| quantity(&it, units).ok_or_else(|| wrong(it))).transpose()
        };
        let age = read("age", self.age, SECONDS, r#""36h" or "30d""#)?.map(Duration::from_secs);
        let bytes = read("size", self.size, BYTES, r#""500MB" or "20GiB""#)?;
        if age.is_none() && bytes.is_none() {
            return Err("retention: set age, size, or both".to_owned());
        }
        let backup = match (self.backup, self.backup_result) {
            (Some(_), Some(_)) => {
                return Err("retention: set backup or backup_result, not both".to_owned());
            }
            (Some(url), None) if url.contains("://") => Some(BackupSource::Bucket(url)),
            (Some(directory), None) => Some(BackupSource::Directory(base.join(directory))),
            (None, file) => file.map(|it| BackupSource::ResultFile(base.join(it))),
        };
        let place = backup.as_ref().and_then(BackupSource::place);
        let history_backup = match (self.history.as_deref(), place) {
            (None | Some("none"), _) => None,
            (Some("backup"), Some(place)) => Some(place.to_owned()),
            (Some("backup"), None) => {
                return Err("retention.history: \"backup\" needs retention.backup, the directory or URL from which the node reads old blocks".to_owned());
            }
            (Some(other), _) => {
                return Err(format!("retention.history: {other:?} must be \"none\" or \"backup\""));
            }
        };
        Ok(Retention { age, bytes, backup, history_backup, history_url: self.history_url })
    }
}

fn quantity(text: &str, units: &[(&[&str], u64)]) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    // `6M` may mean months, and would keep six minutes.
    let unit = Some(unit.trim()).filter(|it| *it != "M")?.to_lowercase();
    let (_, each) = units.iter().find(|(names, _)| names.contains(&unit.as_str()))?;
    number.trim().parse::<u64>().ok().filter(|it| *it > 0)?.checked_mul(*each)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_has_one_meaning_or_is_refused() {
        assert_eq!(quantity(" 30 Days ", SECONDS), Some(30 * 86_400));
        assert_eq!(
            [quantity("2Gi", BYTES), quantity("2 GB", BYTES)],
            [Some(2 << 30), Some(2_000_000_000)]
        );
        for text in
            ["", "30", "0d", "-1d", "6M", "1.000d", "1,5d", "1d12h", "5GB", "999999999999999y"]
        {
            assert_eq!(quantity(text, SECONDS), None, "{text}");
        }
    }
}
