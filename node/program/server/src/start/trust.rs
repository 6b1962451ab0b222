//! Reads the trust file of a validator (`join.trust`).

use cairn_base::{
    exit::{ExitCode, Failure},
    files::advise,
    text,
};
use cairn_history::History;
use cairn_ledger::{planted, trust::Trust};
use cairn_store::Store;

use crate::config::Config;

/// The history with the configured trust file, if there is one.
///
/// # Errors
/// When the file is invalid or of another chain, or the stored blocks contradict it.
pub(super) fn apply(
    config: &Config,
    history: History,
    store: &dyn Store,
) -> Result<History, Failure> {
    let Some(path) = &config.trust else { return Ok(history) };
    if planted!(JoinIgnoresTheTrustFile) {
        return Ok(history);
    }
    let invalid = |why: String| {
        Failure::new(ExitCode::Genesis, format!("the trust file {}: {why}", path.display()))
    };
    let text = text::read(path).map_err(|error| invalid(advise(error).to_string()))?;
    let trust = Trust::from_json(&text).map_err(|error| invalid(error.to_string()))?;
    let trusted = trust.genesis().chain();
    let own = store.tip().chain;
    if trusted != own {
        return Err(invalid(format!("it is of chain {trusted}, and the genesis of chain {own}")));
    }
    history.trusting(trust, store).map_err(|error| {
        let data = config.data.display();
        let path = path.display();
        let why = format!(
            "{data} has another chain than the trust file {path}: {error}; check the file with the members"
        );
        Failure::new(ExitCode::DataDirectory, why)
    })
}
