//! The keys `role` and `federation.observer_*`, and the section `[observer]`.

use std::{num::NonZeroU32, time::Duration};

use cairn_observer::{AllowedWriter, PortSettings};
use serde::Deserialize;

use super::{FederationSection, is_dns_label};

/// The settings of an observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObserverConfig {
    /// Whether it passes the transactions of its clients to validators.
    pub forward_writes: bool,
    /// How long ago a quorum may have confirmed the blocks from which it answers.
    pub max_staleness: Duration,
    /// Whether it answers reads also when it is not current.
    pub stale_reads: bool,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ObserverSection {
    /// Whether the observer passes transactions on to the validators that allow it. [default: `false`]
    #[serde(default)]
    forward_writes: bool,
    /// The observer answers a read if a quorum has confirmed its latest block within this time: 500 to
    /// 86,400,000. With 0 it asks a quorum for each read. [default: `0`]
    max_staleness_ms: Option<u64>,
    /// Whether the observer also answers reads when no quorum has confirmed its latest block. The observer does not
    /// report itself as ready during that time. [default: `false`]
    #[serde(default)]
    stale_reads: bool,
}

/// `None` for a validator. `has_federation` is whether the section `[federation]` has keys.
pub(super) fn checked(
    role: Option<String>,
    section: Option<ObserverSection>,
    has_federation: bool,
) -> Result<Option<ObserverConfig>, String> {
    match role.map(|it| it.trim().to_lowercase()).as_deref() {
        None | Some("validator") if section.is_none() => Ok(None),
        None | Some("validator") => {
            Err("[observer] needs role = \"observer\" at the top of the file".to_owned())
        }
        Some("observer") if has_federation => {
            Err("[federation] is for validators: remove it from an observer's file".to_owned())
        }
        Some("observer") => section.unwrap_or_default().checked().map(Some),
        Some(other) => Err(format!("role: {other:?} must be \"validator\" or \"observer\"")),
    }
}

impl ObserverSection {
    fn checked(self) -> Result<ObserverConfig, String> {
        let Self { forward_writes, max_staleness_ms, stale_reads } = self;
        match max_staleness_ms.unwrap_or(0) {
            ms @ (0 | 500..=86_400_000) => {
                let max_staleness = Duration::from_millis(ms);
                Ok(ObserverConfig { forward_writes, max_staleness, stale_reads })
            }
            ms => {
                Err(format!("observer.max_staleness_ms: {ms} must be 0, or from 500 to 86400000"))
            }
        }
    }
}

pub(super) fn port(section: &FederationSection) -> Result<PortSettings, String> {
    let writers = section.observer_writes.iter().map(|text| writer(text));
    let rate = NonZeroU32::new(section.observer_mib_per_second.unwrap_or(32));
    Ok(PortSettings {
        writers: writers.collect::<Result<_, _>>()?,
        mib_per_second: rate.ok_or("federation.observer_mib_per_second: must be at least 1")?,
    })
}

fn writer(text: &str) -> Result<AllowedWriter, String> {
    let name = text.trim().to_lowercase();
    match text.trim().parse() {
        Ok(key) => Ok(AllowedWriter::Key(key)),
        Err(_) if name == "*" => Ok(AllowedWriter::Own),
        Err(_) if is_dns_label(&name) => Ok(AllowedWriter::Named(name)),
        Err(_) => Err(format!(
            "federation.observer_writes: {text:?} must be the name of an observer, its public key, or \"*\""
        )),
    }
}
