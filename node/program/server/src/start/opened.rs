//! Opens genesis, member key, store and signing state, before anything is started.

use std::sync::Arc;

use cairn_base::exit::Failure;
use cairn_chain::role::Role;
use cairn_history::History;
use cairn_keys::member::MemberKey;
use cairn_ledger::genesis::Genesis;
use cairn_store::{DamagedBlocks, Findings, Store};

use super::{
    Tikv,
    backends::{LockedStores, StoreLocation},
    founding,
    genesis::find_me,
    genesis_of,
    http::HttpServices,
    read_history,
};
use crate::{
    CannotStart, Problem,
    config::{Config, OrderKind},
    epoch::{
        Peers, check_order,
        signing::{Signing, check_not_misplaced, open_signing, set_aside_replaced_key},
    },
    failures::create_dir_failure,
    recovery::{adopt_spare_key, fork},
};

/// What was opened before anything was started.
pub(crate) struct OpenedNode {
    pub(crate) genesis: Arc<Genesis>,
    pub(crate) history: Arc<History>,
    /// Its role before the signing state is opened.
    role: Role,
    pub(crate) member_key: MemberKey,
    pub(crate) store: Arc<dyn Store>,
    pub(super) stores: LockedStores,
    /// Set if the log or a store is in TiKV.
    pub(crate) tikv: Option<Tikv>,
    pub(crate) http: HttpServices,
}

impl OpenedNode {
    pub(crate) fn open(
        config: &Config,
        http: Option<HttpServices>,
        findings: &Findings,
    ) -> Result<Self, CannotStart> {
        super::check_not_importing(&config.data)?;
        fork::check_none_recorded(&config.data)?;
        let genesis = Arc::new(genesis_of(config)?);
        if config.create_keys {
            founding::check_there(config, &genesis)?;
        }
        let member_key = MemberKey::read(&config.member_key)?;
        if !founding::may_have_changed(config, &genesis) {
            let me = find_me(&genesis, config, &member_key)?;
            if config.create_keys {
                founding::check_named(config, &genesis, me)?;
            }
        }
        let is_validator = config.observer.is_none();
        if is_validator
            && !config.data.join("store.json").exists()
            && !History::was_changed(&config.data)
        {
            check_order(config, genesis.rules(), genesis.set())?;
        }
        let http = http.map_or_else(|| HttpServices::open(config), Ok)?;
        std::fs::create_dir_all(&config.data)
            .map_err(|error| create_dir_failure(&config.data, error))?;
        let location =
            StoreLocation::new(config, &config.data, &genesis, Arc::clone(&http.api.metrics))?;
        let tikv = location.tikv.clone();
        // A peer has every decided block. The founder of a chain may have got peers later.
        let was_changed = History::was_changed(&config.data);
        let damaged = match genesis.validators().len() {
            1 if is_validator && !was_changed => DamagedBlocks::Refuse,
            _ => DamagedBlocks::Fetch,
        };
        let (store, stores) = location.open(damaged, findings)?;
        if config.create_keys {
            founding::pin(config, &genesis)?;
        }
        let history = read_history(config, &genesis, &*store)?;
        if is_validator {
            check_order(config, history.rules(), &history.epoch().set)?;
        }
        match &tikv {
            Some(tikv) if history.rules().has_direct_path() || config.order != OrderKind::Tikv => {
                tikv.try_claim()?
            }
            Some(tikv) => drop(tikv.claim()?),
            None => {}
        }
        let role = Peers::of(config, &genesis, &history, &member_key)?.role;
        Ok(Self { genesis, history, role, member_key, store, stores, tikv, http })
    }

    /// `None` for an observer.
    pub(crate) fn signing(
        &self,
        config: &Config,
        findings: &Findings<Problem>,
    ) -> Result<Option<Signing>, Failure> {
        if config.observer.is_some() {
            return Ok(None);
        }
        check_not_misplaced(config)?;
        adopt_spare_key(&config.data, &self.history, self.role)?;
        set_aside_replaced_key(&config.data, self.history.tip().record(), findings)?;
        open_signing(&config.data, &self.history, self.role, self.store.tip().0.height, findings)
            .map(Some)
    }
}
