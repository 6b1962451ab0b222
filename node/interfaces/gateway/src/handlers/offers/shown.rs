//! Words the review of an offer.

use std::collections::HashMap;

use cairn_client::{
    Condition, Decimals, GroupState, Party, PublicKey, Review, Sent, TransactionId,
    writes::offers::{Direction, MemberSummary, Offer},
};

use crate::{call::Call, handlers::opening::unopened, rejection::Rejection, reply::Object};

type Names = HashMap<PublicKey, String>;

pub(super) fn offer(call: &Call<'_>, offer: &Offer) -> Result<Object, Rejection> {
    Ok(state(call, offer)?.and(effects(call, offer)?))
}

/// The fields that signatures and the ledger change.
pub(super) fn state(call: &Call<'_>, offer: &Offer) -> Result<Object, Rejection> {
    let group = &offer.review.group;
    let state = |name: &str| Object::default().text("state", &name);
    Ok(match &offer.review.state {
        GroupState::Committed(sent) => committed(call, sent)?,
        _ if offer.is_withdrawn => state("withdrawn"),
        GroupState::Expired => state("expired"),
        GroupState::Stale(_) => state("stale"),
        GroupState::Open => state("open")
            .text("offer", &group.to_json())
            .addresses("missing_addresses", &group.missing()),
    })
}

pub(super) fn committed(call: &Call<'_>, sent: &[Sent]) -> Result<Object, Rejection> {
    let mut items = Vec::new();
    for mut sent in sent.iter().copied() {
        // A pruned transaction may not say what its asset is.
        if ![sent.id, TransactionId::default()].contains(&sent.asset) {
            sent.asset = call.ledger.id_at_home(&sent.asset)?;
        }
        items.push(Object::written(&sent));
    }
    Ok(Object::default().text("state", &"committed").list("items", items))
}

/// The fields that never change.
pub(super) fn effects(call: &Call<'_>, Offer { review, .. }: &Offer) -> Result<Object, Rejection> {
    let members = review.summaries();
    let outputs = members.iter().flat_map(|member| &member.outputs).map(|share| &share.condition);
    let owners = review.parties.iter().map(|party| &party.owners).chain(outputs);
    let mut keys = Vec::from_iter(owners.filter_map(only_key));
    keys.sort_unstable();
    keys.dedup();
    let names = call.service.directory.names(call, &keys)?;
    let parties = review.parties.iter().map(|each| party(call, review, each, &names));
    let members = members.iter().map(|each| member(call, each, &names));
    Ok(Object::default()
        .text("offer_id", &review.group.hash())
        .time("until", review.group.until())
        .list("parties", parties.collect::<Result<_, _>>()?)
        .list("transactions", members.collect::<Result<_, _>>()?))
}

fn party(
    call: &Call<'_>,
    review: &Review,
    party: &Party,
    names: &Names,
) -> Result<Object, Rejection> {
    let mut shown = owners(&party.owners, names);
    for (list, direction) in [("gives", Direction::Gives), ("gets", Direction::Gets)] {
        let mut sums = Vec::new();
        for (local, sum) in party.sums(direction) {
            let asset = call.ledger.id_at_home(&local)?;
            let class = review.assets.get(&local).and_then(|origin| origin.class.as_ref());
            sums.push(
                Object::default()
                    .text("asset_id", &asset)
                    .text("amount", &call.scale(&asset)?.text(sum))
                    .optional_text("class", class.map(|class| class.name.clone())),
            );
        }
        shown = shown.list(list, sums);
    }
    Ok(shown)
}

fn member(call: &Call<'_>, member: &MemberSummary, names: &Names) -> Result<Object, Rejection> {
    let asset = member.asset.map(|local| call.ledger.id_at_home(&local)).transpose()?;
    let scale = match (asset, &member.class) {
        (Some(asset), _) => call.scale(&asset)?,
        (None, Some(class)) => call.client.register_rules(class, 1)?.decimals,
        (None, None) => Decimals(0),
    };
    let outputs = (0..).zip(&member.outputs).map(|(index, share)| {
        Object::default()
            .text("amount", &scale.text(share.amount))
            .and(owners(&share.condition, names))
            .flag("retired", member.retired == Some(index))
    });
    Ok(Object::default()
        .text("operation", &if member.is_creation { "CREATE" } else { "TRANSFER" })
        .optional_text("asset_id", asset.map(|asset| asset.to_string()))
        .optional_text("class", member.class.clone())
        .addresses("signers", &member.signers)
        .list("outputs", outputs.collect())
        .texts("terms", &member.terms)
        .optional_json("data", member.data.as_deref().and_then(|text| unopened("data", text)))
        .optional_json("metadata", unopened("metadata", &member.metadata)))
}

fn owners(owners: &Condition, names: &Names) -> Object {
    let name = only_key(owners).and_then(|key| names.get(&key).cloned());
    Object::default().addresses("addresses", &owners.keys()).optional_text("account", name)
}

fn only_key(owners: &Condition) -> Option<PublicKey> {
    if let Condition::Ed25519(key) = owners { Some(*key) } else { None }
}
