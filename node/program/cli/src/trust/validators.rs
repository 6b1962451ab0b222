//! Asks validators for the trust files of their chains.

use std::collections::BTreeSet;

use cairn_base::exit::Failure;
use cairn_ledger::trust::{Checkpoint, Trust};

use super::how_to_confirm;
use crate::context::{
    Context,
    client::Client,
    profile::{Connection, Settings},
};

/// One client for each URL, so that none answers for another. At least one.
pub(super) struct Validators(Vec<Client>);

impl Validators {
    pub(super) fn new(connection: &Connection, context: &Context) -> Result<Self, Failure> {
        let settings = context.profile.settings(connection)?;
        let mut urls = settings.urls.clone();
        urls.sort();
        urls.dedup();
        let client = |url| Client::with(Settings { urls: vec![url], ..settings.clone() });
        urls.into_iter().map(client).collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn urls(&self) -> Vec<&str> {
        self.0.iter().map(Client::url).collect()
    }

    /// The names that the validators give themselves. Two URLs may lead to the same one.
    pub(super) fn names(&self) -> Result<BTreeSet<String>, Failure> {
        let name =
            |client: &Client| Ok(client.get("/api/v2/status")?.json()?["validator"].to_string());
        self.0.iter().map(name).collect()
    }

    /// Succeeds if every validator has the same trust file.
    pub(super) fn check(&self, trust: &Trust) -> Result<(), Failure> {
        let height = trust.checkpoint().map(|it| it.block.height.0);
        let complaint = |client: &Client| match fetch(client, height) {
            Ok(theirs) => difference(trust, &theirs).map(|it| format!("{} {it}", client.url())),
            Err(failure) => Some(failure.message),
        };
        let complaints: Vec<_> = self.0.iter().filter_map(complaint).collect();
        if complaints.is_empty() {
            Ok(())
        } else {
            Err(Failure::general(complaints.join("\ncairn: ")))
        }
    }

    /// The checkpoint of the first validator, by default at the last height that all have. It is not
    /// compared with the others yet.
    pub(super) fn checkpoint(&self, height: Option<u64>) -> Result<Checkpoint, Failure> {
        let height = height.map_or_else(|| self.lowest_height(), Ok)?;
        if height == 0 {
            return Err(Failure::general("a validator has no block yet"));
        }
        let none = || Failure::general(format!("{} names no checkpoint", self.0[0].url()));
        let theirs = fetch(&self.0[0], Some(height))?;
        theirs.checkpoint().filter(|it| it.block.height.0 == height).cloned().ok_or_else(none)
    }

    fn lowest_height(&self) -> Result<u64, Failure> {
        self.0.iter().try_fold(u64::MAX, |lowest, client| {
            let newest = client.get("/api/v2/blocks?limit=1")?.json()?;
            let none = || Failure::general(format!("{} names no height", client.url()));
            Ok(lowest.min(newest["as_of"].as_u64().ok_or_else(none)?))
        })
    }
}

pub(crate) fn fetch(client: &Client, checkpoint: Option<u64>) -> Result<Trust, Failure> {
    let query = checkpoint.map(|height| format!("?checkpoint={height}")).unwrap_or_default();
    let answer = client.get(&format!("/api/v2/trust{query}"))?;
    Trust::from_json(&String::from_utf8_lossy(&answer.body))
        .map_err(|error| Failure::general(format!("{}: {error}", client.url())))
}

/// How the chain of a validator differs from the trusted one.
fn difference(ours: &Trust, theirs: &Trust) -> Option<String> {
    let only_in = |one: &Trust, other: &Trust| -> Vec<_> {
        one.recoveries().iter().filter(|it| !other.recoveries().contains(it)).copied().collect()
    };
    let unnamed = only_in(theirs, ours);
    if ours.genesis() != theirs.genesis() {
        Some(format!("runs another chain: {}", theirs.genesis().chain()))
    } else if let Some(missing) = only_in(ours, theirs).first() {
        Some(format!("does not have the recovery {missing}"))
    } else if ours.checkpoint() != theirs.checkpoint() {
        Some("has another block or other validators at the checkpoint".to_owned())
    } else {
        (!unnamed.is_empty()).then(|| format!("has {}", how_to_confirm(&unnamed)))
    }
}
