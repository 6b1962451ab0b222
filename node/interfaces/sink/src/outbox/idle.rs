//! Gets the block that proves an expiry from a chain that is idle.

use cairn_base::clock;
use cairn_feed::{Context, SinkError};
use cairn_ledger::{
    signature::SigningKey,
    terms::Terms,
    transaction::build::{self, Share},
};

use crate::outbox::{post, rejected};

/// Lets a block refuse an expired transaction, unless the chain has reached the deadline. The ledger checks the
/// expiry before the policy, so this needs no class and no known key.
pub(crate) async fn pass_deadline(context: &Context, until: Option<u64>) -> Result<(), SinkError> {
    let Some(until) = until else { return Ok(()) };
    // Otherwise a sink that is down would cause blocks without end.
    if context.ledger.tip().await?.time_ms >= until {
        return Ok(());
    }
    let key = SigningKey::from_seed(clock::random());
    let terms = Terms { chain: Some(context.ledger.chain()), until: Some(1), ..Terms::default() };
    let expired = terms
        .add_to("null")
        .and_then(|metadata| build::create("null", &metadata, &[Share::to(key.public(), 1)], &key))
        .expect("its fields are valid");
    match post(context, "certify=true", expired, None).await? {
        answer if answer.status == 200 => Ok(()),
        answer => Err(rejected("get a block after a deadline", &answer)),
    }
}
