//! `--certified`: the flags of a command whose reads can be proven.

use std::{path::PathBuf, time::Duration};

use cairn_base::exit::Failure;
use cairn_client::{Height, Notice, read::ProvenRead};
use clap::Args;

use crate::{
    console::number,
    context::{
        Context,
        client::{Client, failure, notice},
        dates, deadline,
        ledgers::Ledgers,
        profile::Connection,
    },
    verify::read_trust,
};

const DEFAULT_MAX_AGE_MS: u64 = 60_000;

/// Where a command reads, and what it verifies.
#[derive(Debug, Args)]
pub(crate) struct ReadSource {
    /// Accept only answers that validators with more than a third of the voting power have signed
    #[arg(long, requires = "trust")]
    certified: bool,
    /// With --certified: your trust file, or the genesis of the chain that you trust
    #[arg(long, visible_alias = "genesis", value_name = "FILE", requires = "certified")]
    trust: Option<PathBuf>,
    /// With --certified: the maximum age of an answer [default: 60s]
    #[arg(long, value_name = "DURATION", value_parser = deadline::duration, requires = "certified")]
    max_age: Option<u64>,
    /// With --certified: the minimum height of the latest block
    #[arg(long, value_name = "HEIGHT", value_parser = number::within(0, u64::MAX), requires = "certified")]
    min_height: Option<u64>,
    #[command(flatten)]
    connection: Connection,
}

impl ReadSource {
    /// The flags that say how to reach validators.
    pub(crate) fn connection(&self) -> &Connection {
        &self.connection
    }

    /// The ledgers of `plain`. A trust file is of one chain, so `--certified` needs one shard.
    pub(crate) fn ledgers(
        &self,
        context: &Context,
        plain: fn(&Connection, &Context) -> Result<Ledgers, Failure>,
    ) -> Result<Ledgers, Failure> {
        if self.certified {
            self.client(context, Client::new).map(Ledgers::from)
        } else {
            plain(&self.connection, context)
        }
    }

    /// A client that verifies each read; without `--certified`, that of `plain`.
    pub(crate) fn client(
        &self,
        context: &Context,
        plain: fn(&Connection, &Context) -> Result<Client, Failure>,
    ) -> Result<Client, Failure> {
        let Some(trust) = self.trust.as_ref().filter(|_| self.certified) else {
            return plain(&self.connection, context);
        };
        let settings = context.profile.settings(&self.connection)?;
        let max_age = Duration::from_millis(self.max_age.unwrap_or(DEFAULT_MAX_AGE_MS));
        let builder =
            Client::builder(&settings.urls, &settings).certified(read_trust(trust)?, max_age);
        let client = builder.on_notice(print_first_proof).build().map_err(failure)?;
        client.advance_to(Height(self.min_height.unwrap_or(0)));
        Ok(Client(client))
    }
}

/// The signers of a read, and their power.
pub(crate) fn signers(
    ProvenRead { signers, signed_power, total_power, .. }: &ProvenRead,
) -> String {
    format!("{} ({signed_power} of {total_power} voting power)", signers.join(", "))
}

/// Later reads of a command are of the same block or a later one.
fn print_first_proof(seen: &Notice<'_>) {
    static PRINTED: std::sync::Once = std::sync::Once::new();
    let Notice::Certified(proven) = seen else { return notice(seen) };
    let height = proven.claim.latest.height;
    let time = dates::utc(proven.claim.time_ms);
    PRINTED.call_once(|| {
        note!("certified by {}; block {height} was the latest at {time}", signers(proven))
    });
}
