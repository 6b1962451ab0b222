//! Shows what a group does, to a person who is about to sign it.

use std::collections::BTreeMap;

use cairn_client::{Client, Condition, GroupState, Origin, Party, Review, TransactionId};
use cairn_ledger::ids::ChainId;
use cairn_tables::json::Json;
use serde_json::{Value, json};

use crate::{
    asset::{cells, signers_of},
    console::print::{Printed, clip},
    context::{dates::utc, names},
    transactions::content,
};

type Fields = Vec<(&'static str, String)>;

/// Every member, and then the sum for each party.
pub(crate) fn with_members(review: &Review, client: &Client) -> Printed {
    let mut fields = Fields::new();
    for (index, member) in members(review).enumerate() {
        fields.push(("member", index.to_string()));
        fields.extend(content(&member).into_iter().chain([("", String::new())]));
    }
    for party in &review.parties {
        fields.push(("party", owners(party)));
        fields.extend(amounts("  gives", &party.gives(), review, client));
        fields.extend(amounts("  gets", &party.gets(), review, client));
    }
    printed(review, fields)
}

/// A swap as one of its parties sees it. `is_signer` says that this party runs the command.
pub(crate) fn swap(review: &Review, side: &Party, is_signer: bool, client: &Client) -> Printed {
    let [who, gives, gets] =
        if is_signer { ["you are", "you give", "you get"] } else { ["party", "gives", "gets"] };
    let mut fields = vec![(who, owners(side))];
    fields.extend(amounts(gives, &side.gives(), review, client));
    fields.extend(amounts(gets, &side.gets(), review, client));
    fields.extend(review.parties.iter().filter(|it| *it != side).map(|it| ("with", owners(it))));
    // Each signature covers the metadata of all members.
    let metadata = members(review).map(|it| cells::own_metadata(&it)).filter(|it| !it.is_null());
    fields.extend(metadata.map(|it| ("metadata", it.to_string())));
    printed(review, fields)
}

fn members(review: &Review) -> impl Iterator<Item = Json> {
    review.group.members().map(|member| Json::parse(&member.to_json()).unwrap_or_default())
}

fn printed(review: &Review, mut fields: Fields) -> Printed {
    let (group, mut missing) = (&review.group, Vec::new());
    let (state, detail) = match &review.state {
        GroupState::Open => {
            missing = group.missing();
            ("open", String::new())
        }
        GroupState::Committed(members) => (
            "committed",
            format!(", says one validator: cairn tx receipt {} fetches the proof", members[0].id),
        ),
        GroupState::Expired => (
            "expired",
            ", by the clock of this machine: prove it with cairn tx certify before you replace it"
                .to_owned(),
        ),
        GroupState::Stale(it) => {
            ("stale", format!(": output {}:{} is spent", it.transaction, it.index))
        }
    };
    fields.extend([("until", utc(group.until())), ("state", format!("{state}{detail}"))]);
    fields.extend(missing.iter().map(|key| ("not signed by", names::shown(key))));
    let parties: Value = review.parties.iter().map(|party| party_json(party, review)).collect();
    let mut json = Json::from(json!({
        "group": group.hash(), "until": utc(group.until()), "state": state, "parties": parties,
        "missing": missing,
    }));
    json.set("members", Json::Array(members(review).collect()));
    Printed::fields(&fields, json)
}

fn owners(party: &Party) -> String {
    match &party.owners {
        Condition::Ed25519(key) => names::shown(key),
        joint => signers_of(joint),
    }
}

const NO_CLASS: &str =
    "WARNING: it has no class, so anybody can create an asset that looks the same";

fn amounts(
    verb: &'static str,
    amounts: &BTreeMap<TransactionId, u128>,
    review: &Review,
    client: &Client,
) -> Fields {
    let mut fields = Fields::new();
    for (id, amount) in amounts {
        let Origin { class, issuers, data, amount: created, erasure, home, is_from_state, .. } =
            &review.assets[id];
        fields.push((verb, format!("{amount} of asset {id}")));
        if let Some(home) = home {
            let ledger = ledger_name(home.chain_id, client);
            fields.push(("", format!("a voucher for asset {} of {ledger}", home.asset_id)));
            if issuers.is_empty() {
                fields.push((
                    "",
                    "WARNING: look up its issuer and its data on that ledger".to_owned(),
                ));
                continue;
            }
        }
        if *is_from_state {
            let class =
                class.as_ref().map_or(NO_CLASS.to_owned(), |it| format!("class {}", it.name));
            let warning = "WARNING: its creation is pruned, so with one --url its class is that node's word; a node with all blocks shows its issuer and its data";
            fields.extend([("", class), ("", warning.to_owned())]);
            continue;
        }
        let data = cells::readable(&Json::parse(data.as_bytes()).unwrap_or_default());
        let issued =
            format!("created by {} with an amount of {created}", names::all_shown(issuers));
        let class = match class {
            None => NO_CLASS.to_owned(),
            Some(class) if erasure.is_some() => format!("class {}", class.name),
            Some(class) => {
                let unique = class.unique.iter().map(|it| format!(", {it} {}", data[it.as_str()]));
                format!("class {}{}", class.name, unique.collect::<String>())
            }
        };
        let data = match erasure {
            Some(_) => "WARNING: its data was erased, so with one --url its class and issuer are that validator's word".to_owned(),
            None => format!("data {}", clip(&data.to_string())),
        };
        fields.extend([class, issued, data].map(|line| ("", line)));
    }
    fields
}

/// Names come from the signer's list of shards. That of a link would be the word of one validator.
fn ledger_name(chain: ChainId, client: &Client) -> String {
    let shards = client.shards();
    let name = shards.as_ref().and_then(|it| it.of_chain(chain).ok()?.shard_name());
    name.map_or_else(|| format!("chain {chain}"), |name| format!("shard {name}"))
}

fn party_json(party: &Party, review: &Review) -> Value {
    let one = |(id, amount): (TransactionId, u128)| {
        let Origin { class, issuers, home, is_from_state, .. } = &review.assets[&id];
        let class = class.as_ref().map(|it| &it.name);
        let mut json = json!({ "asset_id": id, "amount": amount.to_string(), "class": class, "issuers": issuers });
        if *is_from_state {
            json["pruned"] = json!(true);
        }
        home.iter().for_each(|home| json["home"] = json!(home));
        json
    };
    let [gives, gets] =
        [party.gives(), party.gets()].map(|it| Value::from_iter(it.into_iter().map(one)));
    let key = if let Condition::Ed25519(key) = party.owners { Some(key) } else { None };
    json!({ "key": key, "owners": signers_of(&party.owners), "gives": gives, "gets": gets })
}
