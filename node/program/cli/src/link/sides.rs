//! The two ledgers of a link.

use std::{path::PathBuf, slice};

use cairn_base::exit::Failure;
use cairn_client::{
    Client,
    api::links::LedgerLinks,
    api_keys::{ApiKeys, is_bare},
};
use cairn_ledger::{ids::ChainId, link::Link};
use clap::Args;

use crate::{
    console::print::harmless,
    context::{
        Context,
        client::{self, failure},
        profile::{Connection, Secret, Settings, checked_url, parse_keys},
    },
};

/// A link, and how to reach both of its ledgers.
#[derive(Debug, Args)]
pub(crate) struct BothSides {
    /// Name of the link: this ledger's name for the other ledger
    #[arg(value_parser = crate::link::link_name)]
    pub(crate) name: String,
    /// URL of a validator of the other ledger; repeat it for each [default: those of the link]
    #[arg(long, value_name = "URL", value_delimiter = ',', value_parser = checked_url)]
    pub(crate) other_url: Vec<String>,
    /// The certificate authority of the other ledger, in PEM
    #[arg(long, value_name = "FILE")]
    other_ca: Option<PathBuf>,
    /// API keys for the other ledger, in the same form as --api-key; the keys in --api-key are never sent there
    #[arg(long, env = "CAIRN_OTHER_API_KEY", value_name = "KEY", hide_env_values = true)]
    other_api_key: Option<Secret>,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

/// A ledger, as of its last decided block.
pub(crate) struct Side {
    /// Its name in messages.
    pub(crate) name: String,
    pub(crate) client: Client,
    pub(crate) state: LedgerLinks,
}

impl BothSides {
    /// The link as one validator has it, for commands that sign no vote. A second validator must confirm a URL that
    /// gets a bare API key.
    pub(crate) fn link(&self, own: &Side) -> Result<Link, Failure> {
        if is_bare(self.other_keys()) && self.other_url.is_empty() {
            return own.named(&self.name);
        }
        Ok(own.client.link(&self.name, None).map_err(failure)?.link)
    }

    /// The ledger to which a link leads.
    pub(crate) fn other(&self, own: &Side, link: &Link) -> Result<Side, Failure> {
        let shard =
            own.client.shards().and_then(|shards| shards.of_chain(link.chain).ok().cloned());
        let client = match shard.filter(|_| self.other_url.is_empty()) {
            Some(shard) => shard,
            None => self.connect(self.urls_of(link), self.keys_for(own, self.urls_of(link))?)?,
        };
        let other = Side::read(&link.name, client).map_err(|error| {
            Failure::general(harmless(&error.to_string())).advise(
                "--other-url, --other-ca and --other-api-key say how to reach the other ledger",
            )
        })?;
        check_chain(other.client.url(), other.state.chain, link).map(|()| other)
    }

    /// The ledger to which a further link leads. A bare API key is not meant for it.
    pub(crate) fn further(&self, own: &Side, link: &Link) -> Result<Side, Failure> {
        let client = self.connect(&link.urls, self.keys_for(own, &[])?)?;
        let side = Side::read(&link.name, client).map_err(failure)?;
        check_chain(side.client.url(), side.state.chain, link).map(|()| side)
    }

    /// Fails if any URL of a link serves another chain. One that does not answer gets a warning.
    pub(crate) fn check_urls(&self, own: &Side, link: &Link) -> Result<(), Failure> {
        let keys = self.keys_for(own, self.urls_of(link))?;
        for url in &link.urls {
            match self.connect(slice::from_ref(url), keys.clone())?.chain_for_terms() {
                Ok(found) => check_chain(url, found, link)?,
                Err(error) => {
                    note!("warning: {url} was not checked: {}", harmless(&error.to_string()))
                }
            }
        }
        Ok(())
    }

    fn urls_of<'a>(&'a self, link: &'a Link) -> &'a [String] {
        if self.other_url.is_empty() { &link.urls } else { &self.other_url }
    }

    fn other_keys(&self) -> &str {
        self.other_api_key.as_ref().map_or("", |it| &it.0)
    }

    /// A bare key belongs to the only one of `urls`.
    fn keys_for(&self, own: &Side, urls: &[String]) -> Result<ApiKeys, Failure> {
        parse_keys(self.other_keys(), urls, own.client.allows_plaintext())
    }

    fn connect(&self, urls: &[String], keys: ApiKeys) -> Result<Client, Failure> {
        let ca = self.other_ca.clone();
        Ok(client::Client::with(Settings { urls: urls.to_vec(), ca, api_key: Some(keys) })?.0)
    }
}

impl Side {
    pub(crate) fn own(connection: &Connection, context: &Context) -> Result<Self, Failure> {
        Self::read("this ledger", client::Client::new(connection, context)?.0).map_err(failure)
    }

    pub(crate) fn read(name: &str, client: Client) -> cairn_client::Result<Self> {
        client.chain_for_terms()?;
        client.current_height()?;
        Ok(Self { name: harmless(name), state: client.links()?, client })
    }

    pub(crate) fn named(&self, name: &str) -> Result<Link, Failure> {
        self.client.confirmed_link(name).map_err(failure)
    }

    pub(crate) fn link_to(&self, chain: ChainId) -> Option<&Link> {
        self.state.links.iter().map(|it| &it.link).find(|link| link.chain == chain)
    }
}

fn check_chain(url: &str, found: ChainId, Link { chain, .. }: &Link) -> Result<(), Failure> {
    if found == *chain {
        return Ok(());
    }
    Err(Failure::general(format!("{url} serves chain {found}, and the link is to {chain}")))
}
