//! A scenario with every kind of term. A test sets it up, does something to the store or the validators, and
//! checks that the rules still remember all of it.

use std::sync::Arc;

use cairn_ledger::{
    condition::Condition,
    ids::ChainId,
    policy::Policy,
    signature::SigningKey,
    terms::{ClassReference, Declares, Escrow, Subject},
    transaction::build::Share,
};
use serde_json::{Value, json};

use super::{Draft, Signed, key};

/// Deadlines before and after the time of every block.
const PAST_MS: u64 = 1;
const FUTURE_MS: u64 = 10_000_000_000_000;

/// One transaction, or the members of a group, each with the code of its refusal or `None`.
pub type Step = Vec<(Signed, Option<&'static str>)>;

/// Stones with unique serial numbers, and energy that is issued, retired, put in escrow and swapped.
#[derive(Debug)]
pub struct TermsScenario {
    chain: ChainId,
    members: Vec<SigningKey>,
    administrator: Arc<SigningKey>,
    /// The issuer in version 1 of the stones.
    former_issuer: Arc<SigningKey>,
    issuer: Arc<SigningKey>,
    /// The first owner of all stones and of the energy.
    pub seller: Arc<SigningKey>,
    /// The receiver of further issues and of the escrows.
    pub buyer: Arc<SigningKey>,
}

impl TermsScenario {
    /// The scenario on a chain in which these member keys are a quorum.
    pub fn new(chain: ChainId, members: Vec<SigningKey>) -> Self {
        let [administrator, former_issuer, issuer, seller, buyer] =
            [901, 902, 903, 904, 905].map(|seed| Arc::new(key(seed)));
        Self { chain, members, administrator, former_issuer, issuer, seller, buyer }
    }

    /// The first steps. They issue 150 shares of the energy, and retire 30.
    pub fn setup(&self) -> Vec<Step> {
        let drafts = [
            self.class("stone", 1),
            self.stone(1, "rough"),
            self.stone(1, "spare"),
            self.class("stone", 2),
            self.class("energy", 1),
            self.energy(),
            self.issue(50),
            self.retirement(),
        ];
        let mut steps: Vec<_> = drafts.iter().map(|draft| committed([draft.sign()])).collect();
        steps.push(committed(self.cut()));
        steps.extend(["colour", "weight"].map(|examined| committed([self.statement(examined)])));
        steps.extend(self.election(1, false));
        steps
    }

    /// Steps that are refused at any time after the setup.
    pub fn refusals(&self) -> Vec<Step> {
        let Self { issuer, former_issuer, seller, buyer, .. } = self;
        let by = |key, draft| Draft { signers: vec![Arc::clone(key)], ..draft }.to(key, 1);
        let spare = self.stone(1, "spare").sign();
        let new = || self.stone(2, "new");
        let more_stones = self.issue(1).with(|terms| {
            terms.class = Some(reference("stone", 2));
            terms.issue = Some(spare.id);
        });
        let table = [
            (new().with(|terms| terms.chain = Some(ChainId([7; 32]))), "CHAIN_MISMATCH"),
            (new().with(|terms| terms.until = Some(PAST_MS)), "EXPIRED"),
            (by(former_issuer, new()), "CLASS_ISSUER"),
            (self.stone(1, "new"), "CLASS_VERSION"),
            (self.stone(2, "ROUGH"), "CLASS_UNIQUE"),
            (Draft { data: json!({"serial": "new"}), ..new() }, "CLASS_SCHEMA"),
            (Draft { metadata: json!({"price": 1}), ..whole(seller, &spare) }, "CLASS_SCHEMA"),
            (by(buyer, self.class("stone", 1)), "CLASS_EXISTS"),
            (by(buyer, self.class("stone", 3)), "CLASS_ADMINISTRATOR"),
            (by(buyer, self.class("pearl", 1)), "CLASS_MAKER"),
            (more_stones, "SUPPLY_FIXED"),
            (self.take(seller, 0), "OUTPUT_RETIRED"),
            (self.take(seller, 2), "ESCROW_LOCKED"),
            (self.take(buyer, 4), "ESCROW_EXPIRED"),
            (whole(issuer, &self.statement("weight")), "NOT_TRANSFERABLE"),
        ];
        let mut steps: Vec<_> =
            table.iter().map(|(draft, code)| vec![(draft.sign(), Some(*code))]).collect();
        steps.push(vec![(self.issue(50).sign().with_second_id(), Some("BODY_DUPLICATE"))]);
        let [payment, copy] = self.group([self.take(seller, 5), self.stone(2, "spare")]);
        steps.push(vec![(payment, Some("GROUP_REFUSED")), (copy, Some("CLASS_UNIQUE"))]);
        steps
    }

    /// Steps that are committed once after the setup. They issue 7 further shares.
    pub fn continuation(&self) -> Vec<Step> {
        let Self { issuer, seller, buyer, .. } = self;
        let [_, polished] = self.cut();
        let delivery = Draft { metadata: json!({"price": 50}), ..whole(seller, &polished) };
        let payment =
            Draft::transfer(buyer, self.energy().sign().id, self.issue(50).sign().output(0));
        let swap = self.group([delivery.to(buyer, 1), payment.to(seller, 50)]);
        let drafts = [
            self.take(buyer, 1),
            self.take(seller, 3),
            self.issue(7),
            self.stone(2, "later"),
            whole(issuer, &self.statement("colour")).with(|terms| terms.retire = Some(0)),
            self.class("energy", 2),
        ];
        drafts.iter().map(|draft| committed([draft.sign()])).chain([committed(swap)]).collect()
    }

    /// The votes for a policy and its declaration. The setup elects number 1.
    pub fn election(&self, number: u32, classes_only: bool) -> Vec<Step> {
        let class_makers = Some(vec![self.administrator.public()]);
        let policy = Policy { number, classes_only, class_makers };
        let votes = self.members.iter().map(|member| policy.vote(self.chain, member));
        let all = votes.chain([policy.declaration(self.chain, &*self.buyer)]);
        all.map(|bytes| committed([Signed::from_json(bytes.unwrap())])).collect()
    }

    /// The CREATE of the energy.
    pub fn energy(&self) -> Draft {
        let draft = self.create(&self.issuer, Value::Null).to(&self.seller, 100);
        draft.with(|terms| terms.class = Some(reference("energy", 1)))
    }

    /// A further issue of the energy.
    pub fn issue(&self, amount: u64) -> Draft {
        self.energy()
            .to(&self.buyer, amount)
            .with(|terms| terms.issue = Some(self.energy().sign().id))
    }

    /// The TRANSFER that retires output 0, puts outputs 1 to 4 in escrow, and keeps output 5.
    pub fn retirement(&self) -> Draft {
        let seller = self.seller.public();
        let receiver = self.buyer.public();
        let keys = [seller, receiver];
        let mut draft = whole(&self.seller, &self.energy().sign()).to(&self.seller, 30);
        for (output, until) in (1..).zip([FUTURE_MS, FUTURE_MS, PAST_MS, PAST_MS]) {
            draft
                .outputs
                .push(Share { amount: output.into(), condition: Condition::all_of(&keys) });
            draft.terms.escrow.push(Escrow { output, receiver, until });
        }
        draft.outputs.push(Share::to(seller, 60));
        draft.with(|terms| terms.retire = Some(0))
    }

    /// A key takes an output of [`Self::retirement`] for itself.
    fn take(&self, key: &Arc<SigningKey>, index: u32) -> Draft {
        let maker = self.retirement();
        Draft::transfer(key, self.energy().sign().id, maker.sign().output(index))
            .to(key, maker.outputs[index as usize].amount)
    }

    fn create(&self, signer: &Arc<SigningKey>, data: Value) -> Draft {
        Draft::create(signer, data).with(|terms| terms.chain = Some(self.chain))
    }

    fn issuer_of(&self, class: &str, version: u32) -> &Arc<SigningKey> {
        if (class, version) == ("stone", 1) { &self.former_issuer } else { &self.issuer }
    }

    fn class(&self, name: &str, version: u32) -> Draft {
        let mut data = json!({
            "name": name,
            "version": version,
            "administrators": [self.administrator.public()],
            "issuers": [self.issuer_of(name, version).public()],
            "reissuable": name == "energy",
            // The schema `false` allows no value, so only an asset of a later version than 1 may have a price.
            "metadata_schema": {"properties": {"price": version > 1}},
        });
        if name == "stone" {
            data["unique"] = json!(["serial"]);
            data["data_schema"] = json!({"required": ["carat"]});
        }
        self.create(&self.administrator, data).with(|terms| terms.declares = Some(Declares::Class))
    }

    fn stone(&self, version: u32, serial: &str) -> Draft {
        let class =
            ClassReference { unique: vec!["serial".to_owned()], ..reference("stone", version) };
        self.create(self.issuer_of("stone", version), json!({"serial": serial, "carat": 2}))
            .to(&self.seller, 1)
            .with(|terms| terms.class = Some(class))
    }

    /// The rough stone becomes a polished one.
    fn cut(&self) -> [Signed; 2] {
        let rough = self.stone(1, "rough").sign();
        self.group([
            whole(&self.seller, &rough).with(|terms| terms.retire = Some(0)),
            self.stone(2, "polished").with(|terms| terms.parents = vec![rough.id]),
        ])
    }

    /// An attestation about the polished stone.
    fn statement(&self, examined: &str) -> Signed {
        let about = Some(Subject::Asset(self.cut()[1].id));
        self.create(&self.issuer, json!({"examined": examined}))
            .with(|terms| terms.about = about)
            .sign()
    }

    fn group(&self, mut members: [Draft; 2]) -> [Signed; 2] {
        for Draft { terms, .. } in &mut members {
            terms.chain = Some(self.chain);
            terms.until = Some(FUTURE_MS);
        }
        Draft::bind(&mut members);
        members.each_ref().map(Draft::sign)
    }
}

fn committed<const N: usize>(members: [Signed; N]) -> Step {
    members.map(|member| (member, None)).into()
}

fn reference(name: &str, version: u32) -> ClassReference {
    ClassReference { name: name.to_owned(), version, unique: Vec::new() }
}

/// A TRANSFER of the only output of a CREATE.
fn whole(owner: &Arc<SigningKey>, asset: &Signed) -> Draft {
    Draft::transfer(owner, asset.id, asset.output(0))
}
