//! The rules for the editors of a class, who revise its records in place of the owners.

use super::{Checker, OutputRow, SIGNERS, View, versions::Version};
use crate::{
    class::RegisterRules,
    ids::PublicKey,
    refusal::{Refusal, RegisterRule},
    register::Edit,
    transaction::Parsed,
};

const EDIT: &str = "metadata.$cairn.edit";

impl Checker<'_, '_> {
    /// Checks a revision that an editor signs. It takes the place of the owners' signatures, and of their freezes.
    pub(super) fn check_edit(
        &mut self,
        view: &View,
        transaction: &Parsed,
        Edit { from }: &Edit,
        rows: &[&OutputRow],
    ) -> Result<(), Refusal> {
        let record = transaction.asset();
        let has_editors =
            |it: &Version| it.rules.editors.is_some() || planted!(EditorsOverOldRecords);
        let Some(own) = self.accepted_version(view, record).filter(has_editors) else {
            let why = "is for a record without editors: only its owner revises it, until the owner accepts a version of the class that has editors";
            return Err(RegisterRule::RecordEditor.at(EDIT, why));
        };
        self.check_editor(view, transaction, &own)?;
        let stays = matches!(
            (rows, transaction.outputs()),
            ([row], [output]) if row.is_owned_by(from) && output.condition.fingerprint() == row.condition
        );
        if !stays {
            let why = "must leave the record with its owner, whose keys are `from`";
            return Err(RegisterRule::RecordEditor.at(EDIT, why));
        }
        self.check_not_frozen(view, (&own.class, &own.rules), Some(record), transaction.signers(0))
    }

    /// Checks a TRANSFER that the owners sign, if the record has editors. `own` is its accepted version.
    pub(super) fn check_owner_beside_editors(
        &mut self,
        view: &View,
        transaction: &Parsed,
        own: &Version,
    ) -> Result<(), Refusal> {
        if own.rules.editors.is_none() {
            return Ok(());
        }
        check_no_escrow(transaction, &own.rules)?;
        if transaction.register_terms().is_some_and(|it| it.revision.is_some()) {
            return self.check_editor(view, transaction, own);
        }
        // A clerk owns the records that it has entered, and must not give them away after its dismissal.
        let Some(current) = self.current_version(view, &own.class.name) else { return Ok(()) };
        let is_dismissed = |key: &PublicKey| is_clerk(own, key) && !is_clerk(&current, key);
        if !current.class.is_closed() && transaction.signers(0).any(is_dismissed) {
            let why = format_args!(
                "has a key that is no longer an issuer or an editor of `{}`",
                own.class.name
            );
            return Err(RegisterRule::RecordEditor.at(SIGNERS, why));
        }
        Ok(())
    }

    /// Checks that an editor of the current version has signed.
    fn check_editor(
        &mut self,
        view: &View,
        transaction: &Parsed,
        own: &Version,
    ) -> Result<(), Refusal> {
        let name = &own.class.name;
        let current = self.current_version(view, name);
        let has_signed = |version: &Version| {
            let editors = version.rules.editors.as_ref();
            transaction
                .signers(0)
                .any(|key| editors.is_some_and(|it| it.includes(&version.class, key)))
        };
        // The accepted version may lack the power to freeze, but the editors are the class's own staff.
        if let Some(current) = current.filter(has_signed) {
            return self.check_may_act(view, &current, transaction.signers(0));
        }
        if planted!(DismissedEdits) && has_signed(own) {
            return Ok(());
        }
        let why = format_args!(
            "has no editor of the class `{name}`: only they revise and delete its records"
        );
        Err(RegisterRule::RecordEditor.at(SIGNERS, why))
    }
}

/// No edit could keep the deadline of an escrow, so an owner could use one to shut the editors out.
pub(super) fn check_no_escrow(transaction: &Parsed, rules: &RegisterRules) -> Result<(), Refusal> {
    if rules.editors.is_some() && transaction.terms().is_some_and(|it| !it.escrow.is_empty()) {
        let why = "is for a record with editors, which cannot be in escrow: swap it instead";
        return Err(RegisterRule::RecordEditor.at("metadata.$cairn.escrow", why));
    }
    Ok(())
}

/// Whether a key enters or revises records by a version.
fn is_clerk(version: &Version, key: &PublicKey) -> bool {
    version.class.issuers.contains(key)
        || version.rules.editors.as_ref().is_some_and(|it| it.keys.contains(key))
}
