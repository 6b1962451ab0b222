//! The store that `import` and `backup restore` fill, by their flags.

use std::{
    env,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_archive::{
    Error,
    ledger::{Destination, EmbeddedDestination},
};
use cairn_base::exit::{ExitCode, Failure};
use cairn_ledger::genesis::Genesis;
use cairn_server::{
    config::{Config, Overrides, StoreKind},
    discard_store_in, genesis_of, open_store_in,
};
use cairn_store::Store;
use clap::ValueEnum;

/// The store of the node with this configuration, or else the embedded one in `data`.
pub(crate) fn destination<'a>(
    config: Option<&Path>,
    data: Option<&'a Path>,
) -> Result<Box<dyn Destination + 'a>, Failure> {
    let Some(config) = config else {
        return Ok(Box::new(EmbeddedDestination(data.expect("required without --config"))));
    };
    let store = env::var("CAIRN_STORE").ok().map(|it| StoreKind::from_str(&it, true)).transpose();
    let store = store
        .map_err(|_| Failure::new(ExitCode::Config, "CAIRN_STORE must be embedded or tikv"))?;
    let genesis = env::var_os("CAIRN_GENESIS").map(PathBuf::from);
    let overrides =
        Overrides { data: data.map(PathBuf::from), genesis, store, ..Overrides::default() };
    Ok(Box::new(ConfiguredStore(Config::load(config, &overrides)?)))
}

struct ConfiguredStore(Config);

impl Destination for ConfiguredStore {
    fn directory(&self) -> &Path {
        &self.0.data
    }

    fn open(&self, draft: &Path, genesis: &Arc<Genesis>) -> Result<Arc<dyn Store>, Error> {
        let config = &self.0;
        let chain = genesis.chain();
        // The wrong ledger would take the node's prefix in TiKV for good.
        if let Some(own) = genesis_of(config).ok().map(|it| it.chain()).filter(|it| *it != chain) {
            let why = format!(
                "the ledger is of chain {chain}, and the genesis that --config names is of chain {own}"
            );
            return Err(Error::Caller(Failure::new(ExitCode::Genesis, why).into()));
        }
        if config.store == StoreKind::Embedded {
            return EmbeddedDestination(&config.data).open(draft, genesis);
        }
        if let Some(tikv) = &config.tikv {
            note!("connecting to TiKV at {}, prefix {}", tikv.pd.join(","), tikv.prefix);
        }
        open_store_in(config, draft, genesis).map_err(|it| Error::Caller(it.into()))
    }

    fn discard(&self, draft: &Path, genesis: &Arc<Genesis>) -> Result<(), Error> {
        discard_store_in(&self.0, draft, genesis).map_err(|it| Error::Caller(it.into()))
    }
}
