//! Proves by receipts that committed transactions have attached a file.

use cairn_api_types::registers::AssetStatus;
use cairn_base::clock;

use crate::{
    Client, Error, Fault, NotFound, Notice, Parsed, PublicKey, Query, Receipt, Result, Subject,
    TermsError, TransactionId, Trust, ledger::terms::File,
};

/// Which transactions count for [`Client::verify_file`]. By default all do, and anybody can attach any file.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct AttachedBy {
    /// Only transactions of this asset. With a `signer`, its statements about the asset count too.
    pub asset: Option<TransactionId>,
    /// Only transactions that this key has signed. The use of an allowance is signed by its spender.
    pub signer: Option<PublicKey>,
    /// Only this transaction. The validator then needs no search index.
    pub transaction: Option<TransactionId>,
    /// Also transactions whose asset is withdrawn, frozen, expired or retired, or has an unknown state. The call then
    /// reports that by [`Notice::Stopped`] and [`Notice::StateUnknown`].
    pub allow_stopped: bool,
}

impl AttachedBy {
    /// The most receipts of one call. If more transactions have the file, it fails unless it allows stopped assets.
    pub const RECEIPTS_MAX: usize = 20;

    fn takes(&self, found: &Parsed) -> bool {
        let about = found.terms().and_then(|it| it.about).filter(|_| self.signer.is_some());
        let mut signers = (0..found.inputs().len()).flat_map(|at| found.signers(at));
        let has_signed = |key: PublicKey| match found.allowance_use() {
            Some(used) => used.spender == key,
            None => signers.any(|it| *it == key),
        };
        self.asset.is_none_or(|it| it == found.asset() || about == Some(Subject::Asset(it)))
            && self.signer.is_none_or(has_signed)
    }
}

impl Client {
    /// The receipts of the oldest transactions that have attached a file under any name, without revoked statements.
    /// It sees every block that was decided before the call. That a statement is in force is one validator's word.
    ///
    /// # Errors
    /// [`NotFound::File`] if there is none, and [`TermsError::Stopped`] if the asset of one is not in force.
    /// [`TermsError::TooManyAttachments`] if not all can be checked.
    pub fn verify_file(&self, file: &File, by: AttachedBy, trust: &Trust) -> Result<Vec<Receipt>> {
        self.current_height()?;
        by.asset.iter().try_for_each(|id| self.check_asset(id))?;
        let listed = by
            .transaction
            .is_none()
            .then(|| self.transactions(Query::new().file(&file.sha256)).items());
        let listed = listed.into_iter().flatten().map(|step| step.map(|it| it.id));
        let mut receipts = Vec::new();
        for id in by.transaction.map(Ok).into_iter().chain(listed) {
            let found = self.transaction(&id?)?;
            // No id proves an erased transaction, and anybody can attach the hash with a false size.
            let mut files = found
                .terms()
                .filter(|_| found.mark().is_none())
                .into_iter()
                .flat_map(|it| &it.files);
            let has_file = files.any(|it| (it.size, it.sha256) == (file.size, file.sha256));
            if has_file && by.takes(&found) && !self.has_revocation(&found, trust)? {
                match (receipts.len() == AttachedBy::RECEIPTS_MAX, by.allow_stopped) {
                    (true, true) => break,
                    (true, false) => return Err(TermsError::TooManyAttachments.into()),
                    (false, _) => {}
                }
                receipts.push(self.verify(&found.id(), trust)?);
                // Anybody can attach a withdrawn certificate to a new asset, so one that is in force is not enough.
                self.check_in_force(&found, by)?;
            }
        }
        if receipts.is_empty() { Err(NotFound::File(file.sha256).into()) } else { Ok(receipts) }
    }

    fn check_in_force(&self, found: &Parsed, by: AttachedBy) -> Result<()> {
        let subject = match found.terms().and_then(|terms| terms.about) {
            Some(Subject::Asset(asset)) => Some(asset),
            _ => None,
        };
        for asset in [found.asset()].into_iter().chain(subject) {
            let state = match self.asset_state(&asset) {
                Err(cause) if by.allow_stopped => {
                    self.notify(&Notice::StateUnknown { asset, cause: &cause });
                    continue;
                }
                state => state?,
            };
            match state.status(clock::unix_ms()) {
                AssetStatus::InForce => {}
                _ if by.allow_stopped => self.notify(&Notice::Stopped { asset, state: &state }),
                _ => return Err(TermsError::Stopped(asset).into()),
            }
        }
        Ok(())
    }

    fn has_revocation(&self, found: &Parsed, trust: &Trust) -> Result<bool> {
        if found.terms().is_none_or(|it| it.about.is_none()) {
            return Ok(false);
        }
        let Some(id) = self.revocation(&found.id())? else { return Ok(false) };
        if id == found.id() || self.transaction(&id)?.asset() != found.id() {
            return Err(Error::invalid(self.url(), Fault::OtherName(id)));
        }
        self.verify(&id, trust)?;
        self.notify(&Notice::Revoked(found.id(), id));
        Ok(true)
    }
}
