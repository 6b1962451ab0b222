//! An election can erase a remnant. Sums then lack its account, until the organisation confirms that it has opened all.

use std::sync::Arc;

use cairn_client::{
    Client, Create, Error, Height, NamedRequest, Result, SigningKey, Subject, TransactionId,
    writes::{Change, Step},
};

use super::Directory;
use crate::call::Call;

/// What the erasures below a height have erased.
#[derive(Default)]
pub(super) struct ErasedRemnants {
    /// The height of the last election that has erased a statement of the administrator.
    last: Option<Height>,
    below: Height,
    /// See [`Client::recoveries_noticed`].
    recoveries: u64,
}

impl Directory {
    /// The height of the last such election, unless the accounts were confirmed after it.
    pub(super) fn unconfirmed_election(&self, client: &Client) -> Result<Option<Height>> {
        let Some(height) = self.last_election(client)? else { return Ok(None) };
        let signers = [self.administrator(client)?];
        let confirmation = client.first_result(&self.confirmation(height), &signers)?;
        Ok(confirmation.is_none().then_some(height))
    }

    /// Confirms the accounts after such an election. Without one, that writes nothing.
    pub(super) fn confirm_election(&self, call: &Call<'_>) -> Result<()> {
        let Some(height) = self.unconfirmed_election(call.client)? else { return Ok(()) };
        let administrator = self.administrator(call.client)?;
        let statement = Create::new(r#"{"keeps":"the accounts of a gateway"}"#)
            .about(Subject::Key(administrator.public()));
        let steps = vec![Step::new(Change::Create(statement), administrator)];
        call.client.write(call.write_request(steps, Some(self.confirmation(height)))).map(drop)
    }

    /// It reads each erasure once.
    fn last_election(&self, client: &Client) -> Result<Option<Height>> {
        let mut known = self.erased_remnants.lock();
        let recoveries = client.recoveries_noticed();
        if known.recoveries != recoveries {
            *known = ErasedRemnants { recoveries, ..ErasedRemnants::default() };
        }
        let mut below = known.below;
        for erasure in client.erasures(below).items() {
            let erasure = match erasure {
                Err(error) if error.is_pruned() => break,
                erasure => erasure?,
            };
            for target in erasure.targets.iter().filter(|_| erasure.ground == "election") {
                if self.is_by_administrator(client, &target.transaction_id)? {
                    known.last = Some(erasure.height);
                }
            }
            below = Height(erasure.height.0 + 1);
        }
        known.below = below;
        Ok(known.last)
    }

    /// An election can also erase a transaction that was refused.
    fn is_by_administrator(&self, client: &Client, id: &TransactionId) -> Result<bool> {
        let key = self.administrator(client)?.public();
        match client.transaction(id) {
            Err(Error::NotFound(_)) => Ok(false),
            Err(error) if error.is_pruned() => Ok(false),
            read => Ok(read?.inputs().iter().any(|input| input.owners_before.contains(&key))),
        }
    }

    /// The key that signs for the administrator.
    fn administrator(&self, client: &Client) -> Result<Arc<SigningKey>> {
        Ok(Arc::clone(&self.entries.moves_to(client, 0, false)?[0][0]))
    }

    fn confirmation(&self, election: Height) -> NamedRequest {
        let tag = self.entries.tag(&format!("complete after the election {election}"));
        NamedRequest::new(format!("{tag:032x}"), "")
    }
}
