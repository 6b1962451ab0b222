//! `--seal` and `--for`.

use cairn_base::{
    exit::{ExitCode, Failure},
    text::bare,
};
use cairn_client::{PublicKey, Seals};
use clap::Args;

use crate::context::names;

/// The fields to seal, and their readers.
#[derive(Debug, Args)]
pub(crate) struct SealFlags {
    /// Fields to encrypt for the readers in --for, such as price or metadata.deal.price; FIELD=READER,… gives a
    /// field its own readers
    #[arg(long, value_name = "FIELD,…")]
    seal: Vec<String>,
    /// Readers of the sealed fields: public keys, or names from the profile. Include yourself if you want to
    /// read the fields
    #[arg(long = "for", value_name = "READER,…", requires = "seal")]
    readers: Vec<String>,
}

impl SealFlags {
    /// The seals that the flags describe.
    pub(crate) fn seals(&self) -> Result<Seals, Failure> {
        let fields = self.fields()?.into_iter();
        Ok(fields.fold(Seals::default(), |all, (name, readers)| all.field(name, readers)))
    }

    /// Each field with its readers.
    pub(crate) fn fields(&self) -> Result<Vec<(&str, Vec<PublicKey>)>, Failure> {
        let usage = |why: &str| Failure::new(ExitCode::Usage, why);
        if self.seal.len() > 1 && self.readers.len() > 1 {
            return Err(usage(
                "--seal and --for are both repeated, so it is not clear who reads what: write \
                 --seal price,name --for buyer,seller, or --seal price=buyer --seal name=seller",
            ));
        }
        if !self.readers.is_empty() && self.seal.iter().all(|flag| flag.contains('=')) {
            return Err(usage("each --seal names its own readers, so --for has no field"));
        }
        let mut fields = Vec::new();
        for flag in &self.seal {
            let (list, readers) = match flag.split_once('=') {
                Some((list, own)) => (list, vec![own]),
                None => (flag.as_str(), self.readers.iter().map(String::as_str).collect()),
            };
            let readers = readers.iter().flat_map(|it| it.split(',')).map(names::key);
            let readers: Vec<_> = readers
                .collect::<Result<_, _>>()
                .map_err(|why| usage(&format!("a reader of {list}: {why}")))?;
            fields.extend(list.split(',').map(|name| (bare(name), readers.clone())));
        }
        Ok(fields)
    }
}
