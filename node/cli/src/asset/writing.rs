//! The flags that all creations and transfers share.

use std::path::PathBuf;

use cairn_base::exit::Failure;
use cairn_client::{Create, SigningKey, Transfer, attachment};
use cairn_ledger::{limits::FILES_MAX, terms::File};
use clap::Args;

use super::{
    Sending,
    idempotency::Idempotency,
    json_text,
    sending::{sent, signed, unchanged},
};
use crate::{
    client::{Client, failure, repeatable_failure},
    deadline,
    print::Printed,
    seals::SealFlags,
};

/// Metadata, files and sealed fields.
#[derive(Debug, Args)]
pub(crate) struct Annotations {
    /// Metadata of this transaction: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    /// Record the name, size and SHA-256 of a file, which stays with you; repeat it for several
    #[arg(long, value_name = "FILE")]
    attach: Vec<PathBuf>,
    #[command(flatten)]
    pub(super) sealed: SealFlags,
}

/// What a transaction says beside its asset and its outputs.
#[derive(Debug, Args)]
pub(super) struct Details {
    #[command(flatten)]
    annotations: Annotations,
    /// Deadline after which the ledger refuses the transaction: a duration such as 1h, or a date
    #[arg(long, value_name = "TIME", value_parser = deadline::parse)]
    until: Option<u64>,
    #[command(flatten)]
    idempotency: Idempotency,
}

/// Whether a transaction is sent, or printed with or without signatures.
#[derive(Debug, Args)]
pub(crate) struct Delivery {
    #[command(flatten)]
    sending: Sending,
    /// Print the transaction without signatures, for cairn group bind
    #[arg(long, conflicts_with = "dry_run")]
    prepare: bool,
}

impl Annotations {
    pub(crate) fn on_create(&self, create: Create) -> Result<Create, Failure> {
        Ok(self.on_part(create)?.seals(self.sealed.seals()?))
    }

    /// Without the seals, which a split has for all of its parts.
    pub(super) fn on_part(&self, create: Create) -> Result<Create, Failure> {
        let create = create.metadata(json_text("--metadata", &self.metadata)?);
        Ok(self.files()?.into_iter().fold(create, Create::attach))
    }

    pub(crate) fn on_transfer(&self, transfer: Transfer) -> Result<Transfer, Failure> {
        let transfer = transfer.metadata(json_text("--metadata", &self.metadata)?);
        Ok(self.files()?.into_iter().fold(transfer, Transfer::attach).seals(self.sealed.seals()?))
    }

    fn files(&self) -> Result<Vec<File>, Failure> {
        if self.attach.len() > FILES_MAX {
            return Err(Failure::general(format!(
                "--attach: a transaction has at most {FILES_MAX} files"
            )));
        }
        let read = |path: &PathBuf| {
            attachment(path)
                .map_err(|why| Failure::general(format!("--attach {}: {why}", path.display())))
        };
        self.attach.iter().map(read).collect()
    }
}

impl Details {
    pub(super) fn on_create(&self, create: Create) -> Result<Create, Failure> {
        let create =
            self.until.into_iter().fold(self.annotations.on_create(create)?, Create::until);
        Ok(self.idempotency.idempotency_key.iter().fold(create, Create::idempotency_key))
    }

    pub(super) fn on_transfer(&self, transfer: Transfer) -> Result<Transfer, Failure> {
        let transfer = self.annotations.on_transfer(transfer)?;
        let transfer = self.until.into_iter().fold(transfer, Transfer::until);
        Ok(self.idempotency.idempotency_key.iter().fold(transfer, Transfer::idempotency_key))
    }
}

impl Delivery {
    pub(super) fn create(
        &self,
        client: &Client,
        create: Create,
        issuer: &SigningKey,
    ) -> Result<Printed, Failure> {
        let (client, create) = (client.library(), create.wait(self.sending.wait.into()));
        let printed = if self.prepare {
            client.prepare_own_create(&create, issuer).map(|it| unchanged(&it.to_json()))
        } else if self.sending.is_dry_run() {
            client.sign_create(&create, issuer).map(|it| signed(&it))
        } else {
            client.create(&create, issuer).map(|it| sent(&it))
        };
        printed.map_err(if create.has_idempotency_key() { repeatable_failure } else { failure })
    }

    pub(crate) fn transfer(
        &self,
        client: &Client,
        transfer: Transfer,
        keys: &[SigningKey],
    ) -> Result<Printed, Failure> {
        let (client, transfer) = (client.library(), transfer.wait(self.sending.wait.into()));
        let printed = if self.prepare {
            let owners: Vec<_> = keys.iter().map(SigningKey::public).collect();
            client.prepare_transfer(&transfer, &owners).map(|it| unchanged(&it.to_json()))
        } else if self.sending.is_dry_run() {
            client.sign_transfer(&transfer, &Vec::from_iter(keys)).map(|it| signed(&it))
        } else {
            client.transfer(&transfer, &Vec::from_iter(keys)).map(|it| sent(&it))
        };
        printed.map_err(if transfer.has_idempotency_key() { repeatable_failure } else { failure })
    }
}
