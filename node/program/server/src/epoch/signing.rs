//! Opens the signing state: the consensus key and the journal of what it has signed. What is found
//! decides the role of a validator in the epoch.

use std::path::Path;

use cairn_base::exit::{ExitCode, Failure};
use cairn_chain::{
    journal::{self, Journal, Witnesses},
    role::{Role, Signer},
};
use cairn_consensus::ValidatorIndex;
use cairn_history::History;
use cairn_keys as keys;
use cairn_ledger::{
    federation::Federation,
    ids::{Height, PublicKey},
    validator_set::ValidatorSet,
    vote::is_quorum,
};
use cairn_store::{Findings, Store};

use crate::{
    LOG_TARGET, Problem,
    config::Config,
    failures::{journal_failure, store_failure},
    start::exists,
};

/// The signing state: whether this validator may sign, and with what.
pub(crate) struct Signing {
    pub(crate) role: Role<Signer>,
    /// The public half of the consensus key on the volume, whether it signs or not.
    pub(crate) consensus_key: PublicKey,
    /// The highest block that was ever stored here, as far as the journal or the store knows.
    pub(crate) highest_stored_height: Height,
    /// Why it does not sign, in one sentence.
    pub(crate) not_voting_because: Option<String>,
}

impl Signing {
    /// The state of a process that follows the chain without signing. Logs the reason.
    fn follower(role: Role<Signer>, consensus_key: PublicKey, why: String) -> Self {
        tracing::warn!(target: LOG_TARGET, why, "follows without signing");
        Self {
            role,
            consensus_key,
            highest_stored_height: Height(0),
            not_voting_because: Some(why),
        }
    }
}

const NO_VALIDATOR: &str =
    "it is not a validator of this chain; an election can admit it, see `cairn federation`";

/// Sets the consensus key aside if the chain has replaced it, or has removed its validator. The key never
/// counts again, so a new key is made. Call it only when the process starts, because the admin port shows the key.
pub(crate) fn set_aside_replaced_key(
    data: &Path,
    record: &Federation,
    findings: &Findings<Problem>,
) -> Result<(), Failure> {
    let path = data.join("consensus.key");
    if !exists(&path)? || !record.is_retired(&keys::read(&path)?.public()) {
        return Ok(());
    }
    tracing::warn!(target: LOG_TARGET, "the chain has replaced the consensus key: makes a new one");
    set_aside_key(data, Problem::ReplacedKey, findings)
}

/// Sets an unused consensus key aside if another member has registered it, so that this one cannot.
fn set_aside_taken_key(
    data: &Path,
    history: &History,
    role: Role,
    findings: &Findings<Problem>,
) -> Result<(), Failure> {
    let path = data.join("consensus.key");
    let epoch = history.epoch();
    if epoch.made == Height(0) || !exists(&path)? || !keys::is_unused(&path)? {
        return Ok(());
    }
    let holder = ValidatorIndex::from_consensus_key(&epoch.set, &keys::read(&path)?.public());
    if holder.is_none() || holder == role.index() {
        return Ok(());
    }
    tracing::warn!(target: LOG_TARGET, "another validator has registered the unused consensus key of this one: makes a new one");
    set_aside_key(data, Problem::TakenKey, findings)
}

fn set_aside_key(
    data: &Path,
    problem: Problem,
    findings: &Findings<Problem>,
) -> Result<(), Failure> {
    findings.add(problem, data.join("consensus.key"), "");
    std::fs::rename(data.join("consensus.key"), data.join("consensus.key.old"))
        .map_err(|error| Failure::general(format!("the old key cannot be renamed: {error}")))?;
    findings.mark_repaired(problem);
    Ok(())
}

/// Fails if the consensus key lies beside the configuration instead of in the data directory. Without
/// this, the validator would make another one, and not vote.
pub(crate) fn check_not_misplaced(config: &Config) -> Result<(), Failure> {
    let expected = config.data.join("consensus.key");
    if exists(&expected)? {
        return Ok(());
    }
    let nearby_directories =
        [Some(&*config.home), config.member_key.parent(), config.data.parent()];
    for directory in nearby_directories.into_iter().flatten() {
        let misplaced = directory.join("consensus.key");
        if misplaced.exists() {
            let why = format!(
                "the consensus key belongs in {}, and there is one at {}: move it",
                expected.display(),
                misplaced.display()
            );
            return Err(Failure::new(ExitCode::Key, why));
        }
    }
    Ok(())
}

/// Opens the consensus key and its signing state. If one of them is lost, the validator never signs with
/// that key again, and follows the chain. `role` is the one that the federation gives to this member.
pub(crate) fn open_signing(
    data: &Path,
    history: &History,
    role: Role,
    store: &dyn Store,
    findings: &Findings<Problem>,
) -> Result<Signing, Failure> {
    let mut signing = open_key_and_journal(data, history, role, store, findings)?;
    let before_loss = store.status().tikv.map_or(Height(0), |tikv| tikv.highest_stored);
    let in_store = store.last_written().max(before_loss);
    signing.highest_stored_height = signing.highest_stored_height.max(in_store);
    Ok(signing)
}

fn witnesses(set: &ValidatorSet) -> Witnesses {
    let total = set.total_power();
    let can_lack_one = set.validators().iter().any(|absent| is_quorum(total - absent.power, total));
    if can_lack_one { Witnesses::Quorum } else { Witnesses::All }
}

fn open_key_and_journal(
    data: &Path,
    history: &History,
    role: Role,
    store: &dyn Store,
    findings: &Findings<Problem>,
) -> Result<Signing, Failure> {
    let tip = store.tip().height;
    let path = data.join("consensus.key");
    let set = &history.epoch().set;
    set_aside_taken_key(data, history, role, findings)?;
    if !exists(&path)? {
        keys::write_new(&path, &keys::generate())?;
    }
    let key = keys::read(&path)?;
    let me = match role {
        Role::Voter(me, ()) | Role::WithoutJournal(me) | Role::WithoutKey(me) => me,
        Role::Removed => {
            return Ok(Signing::follower(Role::Removed, key.public(), NO_VALIDATOR.into()));
        }
        Role::Guest => {
            return Ok(Signing::follower(Role::Guest, key.public(), NO_VALIDATOR.into()));
        }
    };
    let named = me.validator(set).consensus_key;
    if key.public() != named {
        let own = key.public();
        let why = if history.tip().record().is_retired(&own) {
            format!(
                "the chain has replaced its consensus key {own} by {named}; stop it if another process runs as this validator, otherwise restart it, so that it makes a new key"
            )
        } else {
            format!(
                "its consensus key is {own}, the chain knows {named}; the old key is gone with its volume, and a new one must be registered"
            )
        };
        return Ok(Signing::follower(Role::WithoutKey(me), key.public(), why));
    }
    let journal_path = data.join("journal");
    // A key that was registered later begins with a journal of its own.
    let is_newly_registered = history.rules().changes_validators() && keys::is_unused(&path)?;
    if is_newly_registered {
        store.abandon_lost_blocks().map_err(store_failure)?;
    }
    let chain = set.chain();
    let is_unusable = || {
        let opened = Journal::open(&journal_path, chain, key.public(), tip);
        opened.is_err_and(|error| error.may_follow())
    };
    if is_newly_registered && exists(&journal_path)? && is_unusable() {
        std::fs::rename(&journal_path, data.join("journal.old")).map_err(|error| {
            Failure::general(format!("the old journal cannot be renamed: {error}"))
        })?;
    }
    // The file of a key records whether the key was ever used. The missing journal of a used key is lost,
    // so its signatures are unknown.
    if !exists(&journal_path)?
        && (is_newly_registered || (keys::is_unused(&path)? && tip == Height(0)))
    {
        drop(Journal::create(&journal_path, chain, key.public()).map_err(journal_failure)?);
    }
    let opened = Journal::open_with(&journal_path, chain, key.public(), tip, witnesses(set));
    let (journal, recovered) = match opened {
        Ok(opened) => opened,
        Err(error) if error.may_follow() => {
            return Ok(Signing::follower(
                Role::WithoutJournal(me),
                key.public(),
                error.to_string(),
            ));
        }
        Err(error) => return Err(journal_failure(error)),
    };
    keys::mark_used(&path, &key)?;
    for warning in &recovered.warnings {
        tracing::warn!(target: LOG_TARGET, why = warning, "the signing state is not as it was left");
        findings.add(Problem::ChangedJournal, &journal_path, warning);
    }
    let journal::Recovered {
        may_sign_from: signs_from,
        highest_stored_height,
        records: replay,
        ..
    } = recovered;
    let consensus_key = key.public();
    let role = Role::Voter(me, Signer { key, signs_from, journal, replay });
    Ok(Signing { role, consensus_key, highest_stored_height, not_voting_because: None })
}
