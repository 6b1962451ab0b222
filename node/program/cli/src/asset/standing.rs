//! The standing of an asset in words, for whoever is about to accept it.

use std::collections::BTreeSet;

use cairn_base::{clock, exit::Failure};
use cairn_client::{
    Authority, Decimals, Power, PublicKey, Subject, TransactionId,
    api::registers::{AssetState, Standing},
};
use cairn_tables::json::Json;
use serde_json::{Value, json};

use super::acts;
use crate::console::print::harmless;
use crate::context::{
    client::{Client, failure},
    dates::utc,
    names,
    scales::has_registers,
};

/// Each owner takes a request.
const OWNERS_CHECKED_MAX: usize = 32;

/// The name of the warning about an expiry that has not come yet.
const EXPIRES: &str = "expires";

/// The standing of an asset on one ledger.
#[derive(Default)]
pub(crate) struct Caveats {
    pub(crate) standing: Standing,
    pub(crate) state: AssetState,
    /// Why it is frozen, in quotes, unless that is erased or pruned.
    reason: Option<String>,
    /// The same for its withdrawal.
    withdrawal_reason: Option<String>,
    /// Who can replace the keys of its authority without it, before protocol 5.
    administrators: Vec<PublicKey>,
}

/// The owners of an asset on one ledger that are frozen in its class.
pub(crate) struct FrozenOwners {
    class: String,
    /// Each with the statement that froze it.
    frozen: Vec<(PublicKey, TransactionId)>,
    /// Whether all owners were checked.
    pub(super) is_complete: bool,
}

impl Caveats {
    pub(crate) fn read(client: &Client, asset: &TransactionId) -> Result<Self, Failure> {
        if !has_registers(client.library())? {
            return Ok(Self::default());
        }
        let standing = client.library().standing(asset).map_err(failure)?;
        let state = client.library().asset_state(asset).map_err(failure)?;
        let reason_of = |id: TransactionId| acts::reason(&acts::fetch(client, &id));
        let reason = standing.frozen_by.and_then(reason_of);
        let withdrawal_reason = state.withdrawn_by.and_then(reason_of);
        let administrators = match standing.class.as_ref().filter(|_| standing.authority.is_some())
        {
            Some(class) => replacers(client, &class.name)?,
            None => Vec::new(),
        };
        Ok(Self { standing, state, reason, withdrawal_reason, administrators })
    }

    /// Says on stderr what stops an asset now, for a command that shows something else about it.
    pub(crate) fn note_stops(client: &Client, asset: &TransactionId) {
        match Self::read(client, asset) {
            Ok(caveats) => {
                for (name, text) in caveats.stops() {
                    note!("{}", harmless(&format!("asset {asset}: {name} {text}")));
                }
            }
            Err(why) => note!("warning: the state of asset {asset} is not known: {why}"),
        }
    }

    /// Says on stderr which of these holders of an asset are frozen.
    pub(crate) fn note_frozen_owners(
        client: &Client,
        asset: &TransactionId,
        owners: &BTreeSet<PublicKey>,
    ) -> Result<(), Failure> {
        if owners.is_empty() || !has_registers(client.library())? {
            return Ok(());
        }
        let standing = client.library().standing(asset).map_err(failure)?;
        let frozen = Self { standing, ..Self::default() }.frozen_owners(client, owners)?;
        for (name, text) in frozen.iter().flat_map(|it| it.warnings(client)) {
            note!("{}", harmless(&format!("{name}: {text}")));
        }
        Ok(())
    }

    /// What stops the asset now.
    pub(crate) fn stops(&self) -> Vec<(&'static str, String)> {
        let mut all = self.warnings();
        all.retain(|(name, _)| *name != EXPIRES);
        all
    }

    pub(crate) fn decimals(&self) -> Decimals {
        self.standing.rules.decimals
    }

    /// What stops the asset, now or later. A command says it first.
    pub(crate) fn warnings(&self) -> Vec<(&'static str, String)> {
        let frozen_by = &self.standing.frozen_by;
        // Before protocol 6, only its state has the expiry of an attestation.
        let own_ms = self.state.expires_ms.filter(|_| self.state.expires_with.is_none());
        let expires_ms = self.standing.expires_ms.or(own_ms);
        let frozen = frozen_by.map(|id| {
            let why = because(self.reason.as_deref());
            let recall = self.state.recall.map(|lot| format!(" in the recall of asset {lot}"));
            let recall = recall.unwrap_or_default();
            ("FROZEN", format!("by statement {id}{recall}, {why}: its owners cannot spend it"))
        });
        let expiry = expires_ms.map(|ms| {
            if ms <= clock::unix_ms() {
                ("EXPIRED", format!("since {}: it gets no other owner", utc(ms)))
            } else {
                (EXPIRES, format!("at {}: then it gets no other owner", utc(ms)))
            }
        });
        let with_parent = self.state.expires_with.zip(self.state.expires_ms).map(|(id, ms)| {
            let name = if ms <= clock::unix_ms() { "EXPIRED" } else { EXPIRES };
            (name, format!("with asset {id}, from which it was made, at {}", utc(ms)))
        });
        let parents = self.state.frozen_parents.iter().map(|parent| {
            let id = parent.asset_id;
            (
                "PARENT FROZEN",
                format!("it was made from asset {id}: cairn asset show {id} says why"),
            )
        });
        let (name, text) = if self.state.moved_away {
            ("unchecked", "it, or what it was made from, may be withdrawn on another ledger")
        } else {
            ("parents", "not all of them were checked for a freeze")
        };
        let unchecked = self.state.parents_unchecked.then(|| (name, text.to_owned()));
        let withdrawn_parents = self.state.withdrawn_parents.iter().map(|id| {
            (
                "PARENT WITHDRAWN",
                format!("it was made from asset {id}: cairn asset show {id} says why"),
            )
        });
        let stops = self.ending().into_iter().chain(frozen).chain(with_parent).chain(expiry);
        stops.chain(parents).chain(withdrawn_parents).chain(unchecked).collect()
    }

    /// Its withdrawal or deletion.
    fn ending(&self) -> Option<(&'static str, String)> {
        let Some(id) = self.state.withdrawn_by else {
            let text = "its revisions stay: cairn record history shows them";
            return self.standing.deleted.then(|| ("DELETED", text.to_owned()));
        };
        let why = because(self.withdrawal_reason.as_deref());
        let text = format!("by the authority in transaction {id}, {why}: no share is left here");
        Some(("WITHDRAWN", text))
    }

    /// Which of these owners are frozen in its class; `None` if the authority cannot freeze.
    pub(crate) fn frozen_owners(
        &self,
        client: &Client,
        owners: &BTreeSet<PublicKey>,
    ) -> Result<Option<FrozenOwners>, Failure> {
        let Standing { class, authority, .. } = &self.standing;
        let may_freeze = authority.as_ref().is_some_and(|it| it.may.contains(&Power::Freeze));
        let Some(class) = class.as_ref().filter(|_| may_freeze) else { return Ok(None) };
        let mut frozen = Vec::new();
        for owner in owners.iter().take(OWNERS_CHECKED_MAX) {
            let last =
                client.library().freezes(&class.name, Subject::Key(*owner)).map_err(failure)?;
            frozen.extend(last.id.filter(|_| last.frozen).map(|id| (*owner, id)));
        }
        let is_complete = owners.len() <= OWNERS_CHECKED_MAX;
        Ok(Some(FrozenOwners { class: class.name.clone(), frozen, is_complete }))
    }

    /// Who has which powers over it.
    pub(crate) fn authority(&self) -> Option<String> {
        let authority @ Authority { keys, may, .. } = self.standing.authority.as_ref()?;
        let who = match keys.len() {
            1 => names::all_shown(keys),
            all => format!("{} of {all} keys: {}", authority.needed(), names::all_shown(keys)),
        };
        let powers = Vec::from_iter(may.iter().map(|it| it.name())).join(", ");
        let replacers = match &self.administrators[..] {
            [] => String::new(),
            keys => format!("; its keys can be replaced without it by {}", names::all_shown(keys)),
        };
        Some(format!("may {powers} without the owners: {who}{replacers}"))
    }

    /// The warnings and the authority, as sentences that name the asset.
    pub(crate) fn sentences(&self, asset: &TransactionId) -> Vec<String> {
        let warnings =
            self.warnings().into_iter().map(|(name, text)| format!("asset {asset}: {name} {text}"));
        let authority = self.authority().map(|it| format!("asset {asset}: its authority {it}"));
        warnings.chain(authority).collect()
    }

    /// The member `standing` of a JSON result; `None` without the rules of a register.
    pub(crate) fn json(&self) -> Option<Value> {
        (!self.standing.rules.is_empty()).then(|| json!(self.standing))
    }
}

impl FrozenOwners {
    /// The rows of a table. It asks `client` for the reasons.
    pub(crate) fn warnings(&self, client: &Client) -> Vec<(&'static str, String)> {
        let rows = self.frozen.iter().map(|(owner, id)| {
            let why = because(acts::reason(&acts::fetch(client, id)).as_deref());
            let owner = names::shown(owner);
            (
                "OWNER FROZEN",
                format!("{owner}, by statement {id}, {why}: its shares cannot be spent"),
            )
        });
        let unchecked = (!self.is_complete).then(|| {
            ("owners", format!("at most {OWNERS_CHECKED_MAX} were checked for a freeze: cairn authority show --class {} --owner KEY checks one", self.class))
        });
        rows.chain(unchecked).collect()
    }

    /// Extends `frozen_owners` and `frozen_owners_complete` of a JSON result.
    pub(crate) fn add_to(&self, asset: &mut Json, shard: Option<&str>) {
        let mut all = asset["frozen_owners"].elements().to_vec();
        for (owner, id) in &self.frozen {
            let mut entry = Json::from(json!({ "public_key": owner, "frozen_by": id }));
            shard.into_iter().for_each(|name| entry.set("shard", name));
            all.push(entry);
        }
        let is_complete = self.is_complete && asset["frozen_owners_complete"] != false;
        asset.set("frozen_owners", Json::Array(all));
        asset.set("frozen_owners_complete", json!(is_complete));
    }
}

/// The administrators of a class, on a chain where they need no consent of its authority.
fn replacers(client: &Client, class: &str) -> Result<Vec<PublicKey>, Failure> {
    if client.library().has_living_registers().map_err(failure)? {
        return Ok(Vec::new());
    }
    let current = client.library().class(class).map_err(failure)?.and_then(|it| it.parse().ok());
    Ok(current.map(|it| it.administrators).unwrap_or_default())
}

fn because(reason: Option<&str>) -> String {
    reason.map_or_else(
        || "whose reason cannot be read here".to_owned(),
        |it| format!("with the reason {it}"),
    )
}
