//! The file with this validator's [`Promise`] for the recovery of one height. The promise not to vote is
//! in the journal too.

use std::{
    fs,
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
};

use cairn_ledger::{
    block::Body,
    ids::{BlockId, Height},
    recovery::{Document, Promise, PromiseError},
};
use cairn_store::replace;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use cairn_chain::{
    deterministic::{AbstainError, PrecommittedBlock},
    runtime::ChainHandle,
};

const FILE: &str = "recovery.promise";

/// Where commit fca89d8 recorded height and id of the last certificate that a member signed.
const EARLIER_FILE: &str = "recovery.signed";

/// On whose word a validator approves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Approver {
    /// Its member, by command or by configuration.
    Member,
    /// Other members with more than two thirds of the voting power.
    Quorum,
}

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Promised {
    height: Height,
    /// See [`Promise::latest`].
    latest: Option<(u32, BlockId)>,
    /// The last document whose certificate it signed.
    pub(super) lock: Option<Document>,
    /// The last block that its member approved. A validator that only follows a quorum signs no certificate.
    wanted: Option<BlockId>,
    /// The ordinary blocks that it had precommitted.
    pub(super) precommitted: Vec<BlockId>,
    /// Their transactions, in hexadecimal digits.
    transactions: Vec<String>,
    /// The block whose certificate an earlier version signed, in round 0.
    #[serde(skip)]
    earlier: Option<BlockId>,
}

impl Promised {
    pub(super) fn round(&self) -> Option<u32> {
        self.latest.map(|(round, _)| round).or(self.earlier.map(|_| 0))
    }

    /// Takes one step of the rules. The caller keeps the document of a new lock.
    fn step(
        &mut self,
        step: impl FnOnce(&mut Promise) -> Result<(), PromiseError>,
    ) -> Result<(), String> {
        let earlier = self.earlier.map(|block| (0, block));
        let locked = self.lock.as_ref().map(subject_of).transpose()?;
        let mut promise = Promise { latest: self.latest.or(earlier), locked: locked.or(earlier) };
        step(&mut promise).map_err(|error| self.explain(error))?;
        self.latest = promise.latest;
        Ok(())
    }

    fn explain(&self, error: PromiseError) -> String {
        match (error, self.earlier) {
            (PromiseError::Locked(0) | PromiseError::Superseded(0), Some(_)) => format!(
                "{EARLIER_FILE} records that an earlier version signed another recovery: apply that one if it is fully signed; if it was applied nowhere and all its copies are deleted, sign with --replace"
            ),
            _ => format!("{error}: make a new document"),
        }
    }
}

pub(super) struct PromiseFile {
    /// The data directory. Its lock is held from reading the file to writing it.
    data: Mutex<PathBuf>,
    height: Mutex<Option<Height>>,
}

impl PromiseFile {
    pub(super) fn open(data: &Path) -> Self {
        // A damaged file is reported when it is needed.
        let own = load(data).ok().flatten().map(|promised| promised.height);
        let earlier = signed_by_earlier_version(data).ok().flatten().map(|(height, _)| height);
        Self { data: Mutex::new(data.to_owned()), height: Mutex::new(own.max(earlier)) }
    }

    /// The height of the last promise.
    pub(super) fn height(&self) -> Option<Height> {
        *self.height.lock()
    }

    pub(super) fn read(&self, height: Height) -> Result<Promised, String> {
        read(&self.data.lock(), height)
    }

    /// The transactions of the blocks that this validator had precommitted at a height.
    pub(super) fn discarded_transactions(&self, height: Height) -> Body {
        let all = self.read(height).map(|promised| promised.transactions).unwrap_or_default();
        all.iter().filter_map(|text| Some(hex::decode(text).ok()?.into())).collect()
    }

    pub(super) fn forget_earlier_version(&self) -> Result<(), String> {
        match fs::remove_file(self.data.lock().join(EARLIER_FILE)) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(format!("{EARLIER_FILE} cannot be removed: {error}"))
            }
            _ => Ok(()),
        }
    }

    /// Makes the approval of a document durable, and the end of the votes at its height.
    pub(super) fn approve(
        &self,
        document: &Document,
        by: Approver,
        chain: &ChainHandle,
    ) -> Result<(), String> {
        let (round, block) = subject_of(document)?;
        self.update(document, chain, |promised| {
            promised.step(|it| it.approve(round, block, document.proven_round()))?;
            promised.wanted = if by == Approver::Member { Some(block) } else { promised.wanted };
            Ok(())
        })
    }

    /// The same for the signature of its certificate.
    pub(super) fn sign(&self, document: &Document, chain: &ChainHandle) -> Result<(), String> {
        let (round, block) = subject_of(document)?;
        self.update(document, chain, |promised| {
            promised.step(|it| it.sign(round, block))?;
            promised.lock = Some(document.clone());
            let is_wanted = promised.wanted == Some(block);
            is_wanted.then_some(()).ok_or_else(|| {
                "its member has not signed this document through this volume".to_owned()
            })
        })
    }

    fn update(
        &self,
        document: &Document,
        chain: &ChainHandle,
        change: impl FnOnce(&mut Promised) -> Result<(), String>,
    ) -> Result<(), String> {
        let (data, height) = (self.data.lock(), document.height.next());
        let mut promised = read(&data, height)?;
        change(&mut promised)?;
        let discards = document.terms().map(|terms| terms.discards.clone()).unwrap_or_default();
        let precommitted = match promised.precommitted.iter().find(|it| !discards.contains(it)) {
            Some(block) => Err(AbstainError::Precommitted(*block)),
            None => chain.abstain(height, discards),
        };
        let precommitted = precommitted.map_err(|error| match error {
            AbstainError::Precommitted(_) => format!("{error}: make a new document"),
            AbstainError::Decided | AbstainError::Silent => error.to_string(),
        })?;
        *self.height.lock() = Some(height);
        for PrecommittedBlock { id: block, body } in precommitted {
            if !promised.precommitted.contains(&block) {
                promised.precommitted.push(block);
                promised.transactions.extend(body.iter().flatten().map(hex::encode));
            }
        }
        let bytes = serde_json::to_vec(&promised).expect("plain fields serialise");
        replace(&data.join(FILE), |file| file.write_all(&bytes)).map_err(|error| error.to_string())
    }
}

/// Height and id of the recovery that an earlier version has recorded in a directory.
///
/// # Errors
/// When there is such a record, and it cannot be read.
pub fn signed_by_earlier_version(directory: &Path) -> Result<Option<(Height, BlockId)>, String> {
    let path = directory.join(EARLIER_FILE);
    let Some(bytes) = read_file(&path)? else { return Ok(None) };
    let text = String::from_utf8_lossy(&bytes);
    let (height, block) = text.trim().split_once(' ').unwrap_or_default();
    let read = height.parse().ok().map(Height).zip(block.parse().ok());
    read.map(Some).ok_or_else(|| format!("{} is damaged: {DAMAGED}", path.display()))
}

const DAMAGED: &str = "delete it; the validator then counts like one that lost its volume";

fn read(data: &Path, height: Height) -> Result<Promised, String> {
    let stored = load(data)?;
    if let Some(later) = stored.as_ref().map(|it| it.height).filter(|it| *it > height) {
        return Err(format!("it has signed a recovery of the later block {later}"));
    }
    let stored = stored.filter(|it| it.height == height);
    let earlier = signed_by_earlier_version(data)?.filter(|(of, _)| *of == height);
    Ok(Promised { height, earlier: earlier.map(|(_, block)| block), ..stored.unwrap_or_default() })
}

fn load(data: &Path) -> Result<Option<Promised>, String> {
    let path = data.join(FILE);
    let parsed = read_file(&path)?.map(|bytes| serde_json::from_slice(&bytes)).transpose();
    parsed.map_err(|_| format!("{} is damaged: {DAMAGED}", path.display()))
}

fn read_file(path: &Path) -> Result<Option<Vec<u8>>, String> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{} cannot be read: {error}", path.display())),
    }
}

/// The round and the block of a document.
fn subject_of(document: &Document) -> Result<(u32, BlockId), String> {
    let certificate = document.block().map_err(|error| error.to_string())?.certificate;
    Ok((certificate.round, certificate.block))
}
