//! The flags of a transaction whose keys may be on several machines.

use cairn_base::exit::Failure;
use cairn_client::{Prepared, PublicKey, SigningKey};
use clap::Args;

use crate::{
    asset::signers,
    console::print::Printed,
    context::{Context, names, profile::Signer},
    transactions::cosign,
};

#[derive(Debug, Args)]
pub(crate) struct Cosigning {
    /// A public key whose owner signs later with cairn tx sign; the command then prints the transaction and
    /// sends nothing
    #[arg(long, value_name = "KEY", value_parser = names::key, value_delimiter = ',')]
    cosigner: Vec<PublicKey>,
    /// Print the signed transaction instead of sending it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    signer: Signer,
}

impl Cosigning {
    /// Whether the transaction is printed and not sent.
    pub(crate) fn is_printed(&self) -> bool {
        self.dry_run || !self.cosigner.is_empty()
    }

    /// The keys on this machine.
    pub(crate) fn own_keys(&self, context: &Context) -> Result<Vec<SigningKey>, Failure> {
        signers(&self.signer, context)
    }

    /// All keys that sign, now or later.
    pub(crate) fn all_keys(&self, own: &[SigningKey]) -> Vec<PublicKey> {
        own.iter().map(SigningKey::public).chain(self.cosigner.iter().copied()).collect()
    }
}

/// A transaction with the signatures of these keys, for `cairn tx sign` or `cairn tx send`.
pub(crate) fn printed(mut prepared: Prepared, own: &[SigningKey]) -> Result<Printed, Failure> {
    prepared.try_sign(&Vec::from_iter(own)).map_err(Failure::general)?;
    Ok(cosign::printed(&prepared))
}
