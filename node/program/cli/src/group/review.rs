//! Shows what a group does, to a person who is about to sign it.

use std::collections::BTreeMap;

use cairn_base::exit::Failure;
use cairn_client::{
    Condition, Decimals, GroupState, Origin, Party, Review, TransactionId, api::registers::Record,
};
use cairn_ledger::ids::ChainId;
use cairn_tables::json::Json;
use serde_json::{Value, json};

use crate::{
    asset::{Caveats, cells, signers_of},
    console::print::{Printed, clip},
    context::{
        client::{Client, json_of},
        dates::utc,
        ledgers::Ledgers,
        names,
        scales::marked,
    },
    transactions::{self, content},
};

type Fields = Vec<(&'static str, String)>;

/// The confirmed decimals and the standing of each asset of a group.
type Standings = BTreeMap<TransactionId, (Decimals, Caveats)>;

fn standings(review: &Review, client: &Client) -> Result<Standings, Failure> {
    let ledgers = Ledgers::from(client.clone());
    let read = |id: &TransactionId| Ok((*id, (ledgers.decimals(id)?, Caveats::read(client, id)?)));
    review.assets.keys().map(read).collect()
}

/// What stops its assets, now or later.
fn warnings(standings: &Standings) -> Fields {
    let of_asset = |(id, (_, caveats)): (&TransactionId, &(Decimals, Caveats))| {
        Vec::from_iter(
            caveats.warnings().into_iter().map(|(name, it)| (name, format!("{it} (asset {id})"))),
        )
    };
    standings.iter().flat_map(of_asset).collect()
}

/// Every member, and then the sum for each party.
pub(crate) fn with_members(review: &Review, client: &Client) -> Result<Printed, Failure> {
    let standings = standings(review, client)?;
    let ledgers = Ledgers::from(client.clone());
    let mut fields = warnings(&standings);
    for (index, member) in members(review).enumerate() {
        fields.push(("member", index.to_string()));
        let of_asset =
            |id: &_| standings.get(id).map_or_else(|| ledgers.decimals(id), |it| Ok(it.0));
        let decimals = transactions::decimals(&member, |it| ledgers.class_decimals(it), of_asset)?;
        fields.extend(content(&member, decimals).into_iter().chain([("", String::new())]));
    }
    for party in &review.parties {
        fields.push(("party", owners(party)));
        fields.extend(amounts("  gives", &party.gives(), (review, &standings), client));
        fields.extend(amounts("  gets", &party.gets(), (review, &standings), client));
    }
    Ok(printed(review, &standings, fields))
}

/// A swap as one of its parties sees it. `is_signer` says that this party runs the command.
pub(crate) fn swap(
    review: &Review,
    side: &Party,
    is_signer: bool,
    client: &Client,
) -> Result<Printed, Failure> {
    let [who, gives, gets] =
        if is_signer { ["you are", "you give", "you get"] } else { ["party", "gives", "gets"] };
    let standings = standings(review, client)?;
    let mut fields = warnings(&standings);
    fields.push((who, owners(side)));
    fields.extend(amounts(gives, &side.gives(), (review, &standings), client));
    fields.extend(amounts(gets, &side.gets(), (review, &standings), client));
    fields.extend(review.parties.iter().filter(|it| *it != side).map(|it| ("with", owners(it))));
    // Each signature covers the metadata of all members.
    let metadata = members(review).map(|it| cells::own_metadata(&it)).filter(|it| !it.is_null());
    fields.extend(metadata.map(|it| ("metadata", it.to_string())));
    Ok(printed(review, &standings, fields))
}

fn members(review: &Review) -> impl Iterator<Item = Json> {
    review.group.members().map(|member| Json::parse(&member.to_json()).unwrap_or_default())
}

fn printed(review: &Review, standings: &Standings, mut fields: Fields) -> Printed {
    let group = &review.group;
    let mut missing = Vec::new();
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
    let parties: Value =
        review.parties.iter().map(|party| party_json(party, review, standings)).collect();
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
    (review, standings): (&Review, &Standings),
    client: &Client,
) -> Fields {
    let mut fields = Fields::new();
    for (id, amount) in amounts {
        let Origin { class, issuers, data, amount: created, erasure, home, is_from_state, .. } =
            &review.assets[id];
        let (decimals, caveats) = &standings[id];
        fields.push((verb, format!("{} of asset {id}", decimals.text(amount))));
        fields.extend(caveats.authority().map(|it| ("", format!("its authority {it}"))));
        let custodian = caveats.standing.custodian.as_ref().map(names::shown);
        fields.extend(
            custodian.map(|it| ("", format!("its custodian is {it}, who stays after a sale"))),
        );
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
        let issued = format!(
            "created by {} with an amount of {}",
            names::all_shown(issuers),
            decimals.text(created)
        );
        let is_revised = caveats.standing.revision > 1;
        let class = match class {
            None => NO_CLASS.to_owned(),
            // The unique values of a record can have changed.
            Some(class) if erasure.is_some() || is_revised => format!("class {}", class.name),
            Some(class) => {
                // A nested or a combined field is not the name of a member.
                let plain = class.unique.iter().filter(|it| !data[it.as_str()].is_null());
                let unique = plain.map(|it| format!(", {it} {}", data[it.as_str()]));
                format!("class {}{}", class.name, unique.collect::<String>())
            }
        };
        let data = match erasure {
            _ if is_revised => present_data(id, client),
            Some(_) => "WARNING: its data was erased, so with one --url its class and issuer are that validator's word".to_owned(),
            None => format!("data {}", clip(&data.to_string())),
        };
        fields.extend([class, issued, data].map(|line| ("", line)));
    }
    fields
}

/// The data of a record's last revision.
fn present_data(record: &TransactionId, client: &Client) -> String {
    match client.library().record(record) {
        Ok(Record { revision, data: Some(data), .. }) => {
            let data = clip(&cells::readable(&json_of(&data)).to_string());
            format!("data {data}, in revision {revision}, says one validator")
        }
        _ => "WARNING: it is a record whose present data is erased, pruned or deleted".to_owned(),
    }
}

/// Names come from the signer's list of shards. That of a link would be the word of one validator.
fn ledger_name(chain: ChainId, client: &Client) -> String {
    let shards = client.library().shards();
    let name = shards.as_ref().and_then(|it| it.of_chain(chain).ok()?.shard_name());
    name.map_or_else(|| format!("chain {chain}"), |name| format!("shard {name}"))
}

fn party_json(party: &Party, review: &Review, standings: &Standings) -> Value {
    let one = |(id, amount): (TransactionId, u128)| {
        let Origin { class, issuers, home, is_from_state, .. } = &review.assets[&id];
        let class = class.as_ref().map(|it| &it.name);
        let mut json = json!({ "asset_id": id, "amount": amount.to_string(), "class": class, "issuers": issuers });
        if *is_from_state {
            json["pruned"] = json!(true);
        }
        home.iter().for_each(|home| json["home"] = json!(home));
        let (decimals, caveats) = &standings[&id];
        caveats.json().into_iter().for_each(|it| json["standing"] = it);
        marked(json, *decimals)
    };
    let [gives, gets] =
        [party.gives(), party.gets()].map(|it| Value::from_iter(it.into_iter().map(one)));
    let key = if let Condition::Ed25519(key) = party.owners { Some(key) } else { None };
    json!({ "key": key, "owners": signers_of(&party.owners), "gives": gives, "gets": gets })
}
