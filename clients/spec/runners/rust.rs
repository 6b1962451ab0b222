//! Performs the operations of the clients' specification with the Rust library: one JSON line in, one out.

use std::{io, path::Path, thread};

use anyhow::{Context, Result, bail};
use cairn_client::{
    AttachedBy, AuthorityAct, ClassDefinition, Client, Condition, Create, Error, FreezeTarget,
    Group, Height, Move, PublicKey, Query, ReaderKeys, RegisterRules, Reversal, Seals, Searched,
    Sent, ShardList, Shards, SigningKey, Split, Subject, Swap, TransactionId, Transfer, Trust,
    Update, Wait,
    api::{TransactionStatus, erasures::PlanRequest},
    attachment,
    digest::Digest,
    keys,
};
use serde_json::{Value, json};

struct Ledger {
    /// With shards, the first one.
    client: Client,
    shards: Option<Shards>,
}

fn main() -> Result<()> {
    let mut ledger = None;
    for line in io::stdin().lines() {
        let step: Value = serde_json::from_str(&line?)?;
        let result = match &ledger {
            Some(ledger) if step["do"] != "connect" => Ledger::perform(ledger, &step),
            _ => Ledger::connect(&step).map(|new| ledger = Some(new)).map(|()| json!({})),
        };
        println!("{}", answer(result));
    }
    Ok(())
}

fn answer(result: Result<Value>) -> Value {
    result.unwrap_or_else(|error| {
        let code = error.downcast_ref().and_then(Error::code).map(ToString::to_string);
        json!({ "error": format!("{} {error}", code.unwrap_or_default()) })
    })
}

impl Ledger {
    fn connect(step: &Value) -> Result<Self> {
        let Some(file) = step["shards"].as_str() else {
            return Ok(Self { client: Client::new(text(&step["urls"]).split(','))?, shards: None });
        };
        let shards = Shards::new(&ShardList::read(&std::fs::read(file)?)?)?;
        Ok(Self { client: shards.first().clone(), shards: Some(shards) })
    }

    fn perform(&self, step: &Value) -> Result<Value> {
        if step["do"] == "together" {
            return Ok(self.together(step));
        }
        let Some(file) = step["by"].as_str() else { return self.read(step) };
        let key = keys::load(file)?;
        let key = match step["kms"].as_bool() {
            Some(works) => SigningKey::external(key.public(), move |it| {
                works.then(|| key.sign(it)).ok_or("the KMS is down")
            })?,
            None => key,
        };
        match text(&step["do"]) {
            "create" | "transfer" | "move" | "split" => {
                self.change_shares(&self.in_shares(step)?, &key)
            }
            "freeze" | "unfreeze" | "reassign" | "withdraw" | "hand_over" => {
                Ok(json!({ "value": self.act(step, &key)? }))
            }
            act @ ("recall" | "end_recall") => {
                let change = if act == "recall" { Client::recall } else { Client::end_recall };
                let (asset, reason) = (id(&step["asset"])?, text(&step["reason"]));
                let recall = change(&self.client, &asset, reason, &[std::sync::Arc::new(key)])?;
                Ok(json!({ "value": recall.frozen.len() }))
            }
            "update_record" | "delete_record" | "exchange_data" => self.change_records(step, &key),
            "offer" | "accept" => self.swap(step, &key),
            "prepare_all" => self.prepare_all(step, &key),
            _ => self.write(step, &key),
        }
    }

    /// Performs each step on a thread of its own. A call of this library cannot be cancelled.
    fn together(&self, step: &Value) -> Value {
        thread::scope(|scope| {
            let start = |step| scope.spawn(move || answer(self.perform(step)));
            let threads: Vec<_> = list(&step["steps"]).map(start).collect();
            let results = threads.into_iter().map(|it| it.join().expect("no call panics"));
            json!({ "results": Vec::from_iter(results) })
        })
    }

    fn prepare_all(&self, step: &Value, key: &SigningKey) -> Result<Value> {
        let mut signed = Vec::new();
        for payment in list(&step["steps"]) {
            let transfer = self.transfer(payment, key)?;
            let mut prepared = self.client.prepare_transfer(&transfer, &[key.public()])?;
            prepared.try_sign(&[key])?;
            signed.push(prepared.signed().context("a signature is missing")?);
        }
        let reports = self.client.send_all(&signed, Wait::Committed)?.into_iter();
        let results = reports.map(|report| match report.status {
            TransactionStatus::Committed => json!({ "ids": [report.id] }),
            _ => json!({ "error": report.reason.map(|it| it.code.to_string()) }),
        });
        Ok(json!({ "results": Vec::from_iter(results) }))
    }

    /// The step with shares in place of each amount that has a decimal point.
    fn in_shares(&self, step: &Value) -> Result<Value> {
        let mut converted = step.clone();
        for (at, share) in
            list(&step["to"]).enumerate().filter(|(_, it)| text(&it[1]).contains('.'))
        {
            let decimals = match step["class"].as_str() {
                Some(name) => self.client.register_rules(name, 1)?.decimals,
                None => self.having(&step["asset"])?.decimals(&id(&step["asset"])?)?,
            };
            converted["to"][at][1] = decimals.shares(text(&share[1]))?.into();
        }
        Ok(converted)
    }

    /// The number of transactions that an act of an authority, or a handover, has taken.
    fn act(&self, step: &Value, key: &SigningKey) -> Result<usize> {
        let name = text(&step["do"]);
        let reason = text(&step["reason"]);
        let keys = &[key];
        if name.ends_with("freeze") {
            let target = match step["class"].as_str() {
                Some(class) => FreezeTarget::Key(class.to_owned(), public(&step["owner"])?),
                None => FreezeTarget::Asset(id(&step["asset"])?),
            };
            return Ok(match (&self.shards, name == "freeze") {
                (Some(all), frozen) => all.set_frozen(&target, frozen, reason, keys)?.len(),
                (None, true) => self.client.freeze(&target, reason, keys)?.iter().len(),
                (None, false) => self.client.unfreeze(&target, reason, keys)?.iter().len(),
            });
        }
        let asset = id(&step["asset"])?;
        let receiver = public(&step["receiver"]);
        let act = match name {
            "hand_over" => {
                let home = self.having(&step["asset"])?;
                return Ok(home.hand_over(&asset, receiver?, "null", keys)?.iter().len());
            }
            "reassign" => AuthorityAct::reassign(
                asset,
                public(&step["from"])?,
                Condition::Ed25519(receiver?),
                reason,
            ),
            _ => AuthorityAct::withdraw(asset, public(&step["from"])?, reason),
        };
        let act = step["amount"].as_u64().into_iter().fold(act.everything(), AuthorityAct::amount);
        let act = step["key"].as_str().into_iter().fold(act, AuthorityAct::idempotency_key);
        Ok(match &self.shards {
            Some(all) => all.act(&act, keys)?.len(),
            None => self.client.act(&act, keys)?.len(),
        })
    }

    fn change_records(&self, step: &Value, key: &SigningKey) -> Result<Value> {
        let name = text(&step["id"]).parse()?;
        let found = self
            .shards
            .as_ref()
            .map_or_else(|| self.client.resolve(&name), |all| all.resolve(&name))?;
        let client = self.having(&json!(found))?;
        let record = client.resolve_for_change(&name)?;
        let revision = number(&step["revision"]).try_into()?;
        let update = match text(&step["do"]) {
            "update_record" => Update::new(record, revision, &step["data"]),
            "delete_record" => Update::deletion(record, revision),
            _ => {
                let other = id(&step["with"])?;
                let ((), sent) = client.transact(&[key], |records| {
                    let first = records.get(&record)?.data;
                    let second = records.get(&other)?.data;
                    records.set(&record, json!(second))?;
                    records.set(&other, json!(first))
                })?;
                return Ok(ids(&sent));
            }
        };
        let update = if step["keep_version"] == true { update.keep_version() } else { update };
        Ok(ids(&[client.update_record(&update, &[key])?]))
    }

    fn change_shares(&self, step: &Value, key: &SigningKey) -> Result<Value> {
        Ok(ids(&match (text(&step["do"]), &self.shards) {
            ("create", None) => vec![self.client.create(&create(step)?, key)?],
            ("create", Some(all)) => vec![all.create(&create(step)?, key)?.value],
            ("transfer", None) => vec![self.client.transfer(&self.transfer(step, key)?, &[key])?],
            ("transfer", Some(all)) => {
                vec![all.transfer(&self.transfer(step, key)?, &[key])?.value]
            }
            ("move", Some(all)) => {
                let wanted = Move::of(
                    id(&step["asset"])?,
                    text(&step["ledger"]),
                    public(&step["receiver"])?,
                );
                let wanted = step["key"]
                    .as_str()
                    .into_iter()
                    .fold(wanted.amount(number(&step["amount"])), Move::idempotency_key);
                return Ok(all
                    .move_asset(&wanted.metadata(&step["metadata"], Seals::default()), &[key])
                    .map(|_| json!({}))?);
            }
            (_, shards) => {
                let split = Split::of(id(&step["asset"])?, number(&step["retire"]));
                let mut split =
                    step["key"].as_str().into_iter().fold(split, Split::idempotency_key);
                for data in list(&step["parts"]) {
                    split = split.part(create(
                        &json!({ "data": data, "class": step["class"], "to": step["to"] }),
                    )?);
                }
                let issuer = step["issuer"].as_str().map(keys::load).transpose()?;
                match (shards, issuer.as_ref().unwrap_or(key)) {
                    (Some(all), issuer) => all.split(&split, key, issuer)?.value,
                    (None, issuer) => self.client.split(&split, key, issuer)?,
                }
            }
        }))
    }

    fn transfer(&self, step: &Value, key: &SigningKey) -> Result<Transfer> {
        let name = text(&step["asset"]).parse()?;
        let asset = self
            .shards
            .as_ref()
            .map_or_else(|| self.client.resolve(&name), |all| all.resolve(&name))?;
        let it = Transfer::of(asset).metadata(&step["metadata"]).seals(seals(step)?);
        let mut it = it.merge_metadata(&step["merge_metadata"]);
        for share in list(&step["to"]) {
            let owner = public(&share[0])?;
            let amount = number(&share[1]);
            it = match step["escrow_until"].as_u64() {
                Some(until) => it.escrow(key.public(), owner, amount, until),
                None if share[1] == "everything" => it.everything_to(Condition::Ed25519(owner)),
                None => it.to(owner, amount),
            };
        }
        let it = step["retire"]
            .as_u64()
            .into_iter()
            .fold(it, |it, amount| it.retire(key.public(), amount));
        Ok(step["key"].as_str().into_iter().fold(it, Transfer::idempotency_key))
    }

    fn swap(&self, step: &Value, key: &SigningKey) -> Result<Value> {
        let [give, get] =
            ["give", "get"].map(|side| id(&step[side][0]).map(|it| (it, number(&step[side][1]))));
        let give = give?;
        let get = get?;
        if step["do"] == "offer" {
            let swap = Swap::with(public(&step["with"])?, number(&step["until"]));
            let swap =
                swap.give(give.0, give.1).get(get.0, get.1).metadata(get.0, &step["metadata"]);
            let review = match &self.shards {
                Some(all) => all.offer(&swap, key, None)?.value,
                None => self.client.offer(&swap, key)?,
            };
            return Ok(json!({ "offer": review.group.to_json() }));
        }
        let group = Group::read(text(&step["offer"]).as_bytes())?;
        let client =
            self.shards.as_ref().map_or(Ok(&self.client), |all| all.of_chain(group.chain()))?;
        let review = client.review(group)?;
        let [gives, gets] = [give, get]
            .map(|(asset, amount)| client.local_asset(&asset).map(|it| (it, amount.into())));
        let gives = gives?;
        let side = review.side_of(key.public())?;
        if (side.gives(), side.gets()) != ([gives].into(), [gets?].into()) {
            bail!("the offer differs");
        }
        step.get("metadata").iter().try_for_each(|it| review.check_metadata(&gives.0, it))?;
        Ok(ids(&client.accept(&review, key)?))
    }

    fn write(&self, step: &Value, key: &SigningKey) -> Result<Value> {
        let client = self.having(&step["id"])?;
        let subject = || id(&step["id"]);
        let reader_file = Path::new(text(&step["by"])).with_extension("reader");
        Ok(match text(&step["do"]) {
            "declare" => {
                let class = definition(step, key)?;
                let rules = serde_json::from_value::<RegisterRules>(step.clone())?;
                ids(&[if rules.is_empty() {
                    client.declare_class(&class, &[key])?
                } else {
                    client.declare_register(&class, &rules, &[key])?
                }])
            }
            "attest" => {
                let about = id(&step["about"])
                    .map(Subject::Asset)
                    .or_else(|_| public(&step["about"]).map(Subject::Key))?;
                ids(&[self.having(&step["about"])?.attest(about, &create(step)?, key)?])
            }
            "redeclare" => ids(&[redeclare(client, step, key)?]),
            "accept_rules" => {
                json!({ "value": client.accept_rules(&subject()?, &[key])?.iter().len() })
            }
            "reverse" => {
                let reversal = Reversal::of(subject()?);
                let reversal =
                    public(&step["owner"]).into_iter().fold(reversal, Reversal::receiver);
                let cosigner = step["cosigner"].as_str().map(keys::load).transpose()?;
                let signers = Vec::from_iter([key].into_iter().chain(&cosigner));
                ids(&[client.reverse(&reversal, &signers)?])
            }
            "revoke" => ids(&[client.revoke(&subject()?, &[key])?]),
            end @ ("claim" | "refund" | "cancel") => {
                let escrow = client.escrowed_for(&subject()?, &key.public())?[0];
                let draft = match (end, step["amount"].as_u64()) {
                    ("claim", Some(amount)) => escrow.partial_claim_draft(amount, "null"),
                    ("claim", None) => escrow.claim_draft("null"),
                    ("cancel", _) => escrow.cancel_draft(&key.public(), "null"),
                    _ => escrow.refund_draft("null"),
                };
                let signed = client.sign_escrow_end(&draft, &Seals::default(), key)?;
                ids(&[client.send(&signed.bytes, Wait::Committed)?])
            }
            "publish" => client.publish_reader_key(key, reader_file).map(|_| json!({}))?,
            "open" => {
                let field = client
                    .open(&subject()?, &[text(&step["field"])], &ReaderKeys::load(reader_file)?)?
                    .remove(0);
                json!({ "value": field.value?.parse::<Value>()? })
            }
            "erase" => {
                let request = PlanRequest {
                    transactions: vec![subject()?],
                    signers: vec![key.public()],
                    ..Default::default()
                };
                client.erase(&client.plan_erasure(&request)?, &[key]).map(|_| json!({}))?
            }
            "vote" => {
                json!({ "value": client.vote_for_policy(step["classes_only"] == true, None, key)?.is_none() })
            }
            other => bail!("no operation {other}"),
        })
    }

    fn read(&self, step: &Value) -> Result<Value> {
        let client = self.having(&step["asset"])?;
        let value = match (text(&step["do"]), &self.shards) {
            ("balance", Some(all)) => {
                json!(all.balance(&public(&step["owner"])?, &id(&step["asset"])?)?.total)
            }
            ("balance", None) => {
                let query =
                    step["as_of"].as_u64().map(Height).into_iter().fold(Query::new(), Query::as_of);
                let query = step["until"]
                    .as_str()
                    .into_iter()
                    .fold(query, |it, time| it.parameter("until", time));
                let mut rows = client
                    .balances(&public(&step["owner"])?, query.asset(&id(&step["asset"])?))
                    .items();
                rows.next().context("no balance")??.amounts.own.to_string().parse()?
            }
            ("record", _) => {
                let found = self.having(&step["id"])?.record(&id(&step["id"])?)?;
                json!([
                    found.revision,
                    if found.deleted { json!("deleted") } else { json!(found.data) }
                ])
            }
            ("statements", _) => {
                let rows = client
                    .attestations(Query::new().about(Subject::Asset(id(&step["asset"])?)))
                    .items();
                rows.map(|it| Ok(it?.id.to_string())).collect::<Result<_>>()?
            }
            ("assets", _) => {
                let rows = client.assets(Query::new().issuer(&public(&step["signer"])?)).items();
                rows.map(|it| Ok(it?.id.to_string())).collect::<Result<_>>()?
            }
            ("search", _) => {
                let found = client.search(text(&step["words"]), Searched::Assets, None)?;
                found.items.iter().map(|it| it.id.to_string()).collect()
            }
            ("verify_file", _) => {
                let mut by = AttachedBy::default();
                let trust = Trust::read(&std::fs::read(text(&step["trust"]))?)?;
                (by.asset, by.signer) = (
                    step.get("asset").map(id).transpose()?,
                    step.get("signer").map(public).transpose()?,
                );
                let receipts =
                    client.verify_file(&attachment(text(&step["file"]).as_ref())?, by, &trust)?;
                receipts
                    .iter()
                    .filter_map(|it| it.proven.transaction_id)
                    .map(|it| TransactionId(it).to_string())
                    .collect()
            }
            ("digest" | "verify_inclusion" | "verify_extension", _) => with_digest(client, step)?,
            (other, _) => bail!("no operation {other}"),
        };
        Ok(json!({ "value": value }))
    }

    /// The shard with this transaction, or else the first or only ledger.
    fn having(&self, transaction: &Value) -> Result<&Client> {
        Ok(self
            .shards
            .as_ref()
            .zip(id(transaction).ok())
            .map_or(Ok(&self.client), |(all, id)| all.having(&id))?)
    }
}

fn with_digest(client: &Client, step: &Value) -> Result<Value> {
    let file = |name: &str| std::fs::read(text(&step[name]));
    let digest = || text(&step["digest"]).parse::<Digest>();
    if step["do"] == "verify_inclusion" {
        let proven = client.verify_inclusion(&file("receipt")?, &digest()?)?.proven;
        return Ok(json!(proven.transaction_id.map(TransactionId)));
    }
    let trust = Trust::read(&file("trust")?)?;
    let proof = match text(&step["do"]) {
        "digest" => client.digest(&trust)?,
        _ => client.verify_extension(&digest()?, &trust)?,
    };
    Ok(json!(proof.proven.digest.to_string()))
}

fn create(step: &Value) -> Result<Create> {
    let it =
        step.get("issue").map(id).transpose()?.map_or(Create::new(&step["data"]), Create::issue);
    let mut it = step["class"]
        .as_str()
        .into_iter()
        .fold(it.metadata(&step["metadata"]).seals(seals(step)?), Create::class);
    for share in list(&step["to"]) {
        it = it.to(public(&share[0])?, number(&share[1]));
    }
    if let Some(file) = step["file"].as_str() {
        it = it.attach(attachment(file.as_ref())?);
    }
    let it = if step["idempotent"] == true { it.deterministic() } else { it };
    Ok(step["key"].as_str().into_iter().fold(it, Create::idempotency_key))
}

/// Declares the next version of a class, with the changes of a step.
fn redeclare(client: &Client, step: &Value, key: &SigningKey) -> Result<Sent> {
    let (mut class, _) = client.class_to_change(text(&step["name"]))?;
    class.version += 1;
    let mut rules = client.rules_before(&class.name, class.version)?;
    let given = definition(step, key)?;
    class.data_schema = given.data_schema.or(class.data_schema);
    class.metadata_schema = given.metadata_schema.or(class.metadata_schema);
    class.erasure = given.erasure.or(class.erasure);
    class.sealed.extend(given.sealed);
    if step["authority"].is_object() {
        rules.authority = serde_json::from_value(step["authority"].clone())?;
    }
    for editor in list(&step["add_editors"]) {
        rules.editors.get_or_insert_default().keys.push(public(editor)?);
    }
    for editor in list(&step["remove_editors"]) {
        let editor = public(editor)?;
        rules.editors.get_or_insert_default().keys.retain(|it| *it != editor);
    }
    let cosigner = step["cosigner"].as_str().map(keys::load).transpose()?;
    let signers = Vec::from_iter([key].into_iter().chain(&cosigner));
    Ok(client.declare_register(&class, &rules, &signers)?)
}

fn definition(step: &Value, key: &SigningKey) -> Result<ClassDefinition> {
    let schema =
        |name| step.get(name).map(|it: &Value| cairn_client::schema(&it.to_string())).transpose();
    let mut class = ClassDefinition {
        data_schema: schema("data_schema")?,
        metadata_schema: schema("metadata_schema")?,
        unique: list(&step["unique"]).map(|it| text(it).to_owned()).collect(),
        reissuable: step["reissuable"] == true,
        erasure: serde_json::from_value(step["erasure"].clone())?,
        ..ClassDefinition::new(text(&step["name"]), key.public())
    };
    if step["issuers"].is_array() {
        class.issuers = list(&step["issuers"]).map(public).collect::<Result<_>>()?;
    }
    for (field, reader) in step["seal"].as_object().into_iter().flatten() {
        class.seal(field, &[public(reader)?])?;
    }
    Ok(class)
}

fn seals(step: &Value) -> Result<Seals> {
    let mut fields = step["seal"].as_object().into_iter().flatten();
    fields
        .try_fold(Seals::default(), |all, (field, reader)| Ok(all.field(field, [public(reader)?])))
}

fn ids(sent: &[Sent]) -> Value {
    json!({ "ids": sent.iter().map(|it| it.id).collect::<Vec<_>>() })
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn id(value: &Value) -> Result<TransactionId> {
    Ok(text(value).parse()?)
}

fn public(value: &Value) -> Result<PublicKey> {
    Ok(keys::parse_key(text(value))?)
}
