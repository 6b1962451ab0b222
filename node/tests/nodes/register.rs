//! A register whose rules must hold through every fault, also after the blocks that made it are pruned.

use std::sync::Arc;

use cairn_client::{
    Client, Create, Error, ErrorCode, FreezeTarget, Split, Subject, TransactionId, Transfer,
    Update,
    writes::{Change, Step, WriteRequest},
};
use serde_json::json;

use crate::{
    clients::{Application, Record, SUPPLY, key, until_known},
    ledger::{Ledger, client_of},
    node::Node,
    refunds,
    signers::{Signers, successor_of},
    story::{tell, until},
};

/// The keys of the office, which issues and is the authority, and of the owners of the permits.
const OFFICE: u8 = 0;
pub(crate) const OWNER: u8 = 4;
pub(crate) const BUYER: u8 = 5;

/// The editor of the record and the one before it.
pub(crate) const EDITOR: u8 = 6;
const DISMISSED: u8 = 7;

/// A key that may not receive permits.
const STRANGER: u8 = 8;

#[derive(Clone, Copy)]
pub(crate) struct Register {
    /// A record whose plate is unique.
    car: TransactionId,
    permit: TransactionId,
    expired: TransactionId,
    /// A permit that is never frozen.
    restricted: TransactionId,
    signers: Signers,
    /// A payment in that permit, of which a part is refunded.
    sale: TransactionId,
}

fn car(revision: u32) -> serde_json::Value {
    json!({ "plate": "B-17", "revision": revision })
}

fn is_refused_as<T>(outcome: &Result<T, Error>, code: &ErrorCode) -> bool {
    outcome.as_ref().is_err_and(|it| it.code() == Some(code))
}

impl Register {
    pub(crate) fn open(ledger: &Ledger, client: &Client) -> Self {
        admit_holders(ledger, client);
        let rules = format!(
            "--authority {} --expires-field until --receivers attested:holder",
            cairn_client::keys::address_of(&key(OFFICE).public())
        );
        ledger.run(&format!("class create permit {rules} --key shop.key"));
        ledger.run("class create car --records --unique plate --key shop.key");
        let create = |asset: Create, name: &str| {
            let asset = asset.idempotency_key(name);
            until_known("the register opens", || client.create(&asset, &key(OFFICE))).unwrap().asset
        };
        let permit = |until| {
            let asset = Create::new(json!({ "until": until })).class("permit");
            create(asset.to(key(OWNER).public(), SUPPLY), until)
        };
        let restricted = permit("2998-01-01");
        let register = Self {
            car: create(Create::new(car(1)).class("car"), "car"),
            permit: permit("2999-01-01"),
            expired: permit("2000-01-01"),
            restricted,
            sale: refunds::refund_a_part(client, restricted, &key(OWNER), key(BUYER)),
            signers: Signers::open(client, ledger.genesis().chain(), restricted),
        };
        register.appoint_editor(ledger);
        register.check_lots(client);
        register
    }

    /// No part outlives its parent, and no recall freezes for a lot that is free.
    fn check_lots(self, client: &Client) {
        let (owner, office) = (successor_of(OWNER), key(OFFICE));
        let status = until_known("the protocol is known", || client.status()).unwrap();
        if !status.rules().has_recalls() {
            return;
        }
        let part = Create::new(json!({ "until": "2999-01-01" }));
        let split = Split::of(self.expired, 1).part(part).idempotency_key("part");
        let parts = until_known("a part is refused", || client.split(&split, &owner, &office));
        assert!(
            is_refused_as(&parts, &ErrorCode::PartExpiry),
            "a part outlives its parent: {parts:?}"
        );

        let freeze = Change::Freeze {
            target: FreezeTarget::Asset(self.permit),
            frozen: true,
            reason: "mould".to_owned(),
            recall: Some(self.restricted),
            otherwise: None,
        };
        let step = Step { change: freeze, signers: vec![Arc::new(office)] };
        let request = WriteRequest::new(vec![step], None);
        let sent = until_known("a recall is refused", || {
            client.write_each(vec![request.clone()]).remove(0)
        });
        assert!(is_refused_as(&sent, &ErrorCode::RecallLot), "a free lot is recalled: {sent:?}");
    }

    /// The owner accepts a version with editors, and the next version replaces the editor.
    fn appoint_editor(self, ledger: &Ledger) {
        let [editor, dismissed] =
            [EDITOR, DISMISSED].map(|it| cairn_client::keys::address_of(&key(it).public()));
        ledger.run(&format!("class update car --add-editor {dismissed} --key shop.key"));
        ledger.run(&format!("record accept {} --key shop.key", self.car));
        ledger.run(&format!(
            "class update car --add-editor {editor} --remove-editor {dismissed} --key shop.key"
        ));
    }

    pub(crate) fn revise(self, clerk: &Application) -> Result<(), Error> {
        let last = clerk.client.standing(&self.car)?.revision;
        let update = Update::new(self.car, last, car(last + 1));
        let sent = clerk.client.update_record(&update, &[&successor_of(EDITOR)])?;
        clerk.acknowledge(sent);
        let other = clerk.shared.record.lock().revisions.insert(last + 1, sent.id);
        assert_eq!(other, None, "an update is lost: two have replaced revision {last}");
        Ok(())
    }

    pub(crate) fn regulate(self, regulator: &Application) -> Result<(), Error> {
        let client = &regulator.client;
        let target = FreezeTarget::Asset(self.permit);
        let freezes = !regulator.shared.record.lock().is_frozen;
        let change = if freezes { Client::freeze } else { Client::unfreeze };
        let sent =
            until_known("a freeze changes", || change(client, &target, "audit", &[&key(OFFICE)]));
        sent.expect("the authority acts").into_iter().for_each(|it| regulator.acknowledge(it));
        regulator.shared.record.lock().is_frozen = freezes;

        let outcome = pay(client, self.permit, BUYER);
        assert!(!freezes || outcome.is_err(), "a frozen asset has moved");
        if freezes && is_refused_as(&outcome, &ErrorCode::Frozen) { Ok(()) } else { outcome }
    }

    /// Each node has the state of the register, and refuses by it.
    pub(crate) fn check(self, node: &Node, record: &Record) {
        let client = client_of([node.url()]);
        let name = &node.name;
        let read = |error: Error| error.to_string();
        let standing =
            until(30, "a node has the record", || client.standing(&self.car).map_err(read));
        assert_eq!(standing.editors, Some(vec![key(EDITOR).public()]), "the editors at {name}");
        let revision = standing.revision;
        let acknowledged = record.revisions.keys().next_back().expect("the clerks have worked");
        assert!(revision >= *acknowledged, "{name} has lost revision {acknowledged}");
        let freezes = until(30, "a node has the freezes", || {
            client.freezes("permit", Subject::Asset(self.permit)).map_err(read)
        });
        assert_eq!(freezes.frozen, record.is_frozen, "the freeze at {name}");
        let shares: u64 = until(30, "a node lists the permit", || {
            let outputs =
                [OWNER, BUYER].map(|it| client.unspent(&key(it).public(), Some(&self.permit)));
            outputs
                .into_iter()
                .flatten()
                .map(|it| it.map(|output| output.amount).map_err(read))
                .sum()
        });
        assert_eq!(shares, SUPPLY, "the shares of the permit at {name}");

        let expired =
            until_known("an expired asset is refused", || pay(&client, self.expired, BUYER));
        assert!(is_refused_as(&expired, &ErrorCode::AssetExpired), "{name}: {expired:?}");
        let paid = until_known("a stranger is refused", || pay(&client, self.restricted, STRANGER));
        assert!(is_refused_as(&paid, &ErrorCode::ClassReceiver), "{name}: {paid:?}");
        refunds::check_limit(
            &client,
            self.restricted,
            self.sale,
            [&successor_of(OWNER), &key(BUYER)],
        );
        let holder = until(30, "a node has the admissions", || {
            client.admissions("holder", &key(BUYER).public()).map_err(read)
        });
        assert!(holder.admitted_by.is_some(), "{name} has lost an admission");
        self.signers.check(&client, name);
        let twin = Create::new(car(1)).class("car");
        let twin = until_known("a plate is refused", || client.create(&twin, &key(OFFICE)));
        assert!(is_refused_as(&twin, &ErrorCode::ClassUnique), "{name}: {twin:?}");
        let is_pruned = client.transaction(&self.permit).is_err_and(|it| it.is_pruned());
        tell(format!(
            "{name} has revision {revision}; the register's start is pruned: {is_pruned}"
        ));
    }
}

/// The data of their attestations has a name that earlier protocols refuse.
fn admit_holders(ledger: &Ledger, client: &Client) {
    ledger.run("class create holder --admits --key shop.key");
    for holder in [OWNER, BUYER] {
        let about = Subject::Key(key(holder).public());
        let content = Create::new(json!({ "file.number": holder })).class("holder");
        until_known("a holder is admitted", || client.attest(about, &content, &key(OFFICE)))
            .unwrap();
    }
}

fn pay(client: &Client, asset: TransactionId, to: u8) -> Result<(), Error> {
    client.transfer(&Transfer::of(asset).to(key(to).public(), 1), &[&successor_of(OWNER)]).map(drop)
}
