//! What a client wants, and its transaction. The model reads only the first, and the ledger only the second.

use cairn_ledger::{
    class::Power,
    condition::Condition,
    ids::{ChainId, OutputReference, PublicKey, TransactionId},
    link::MoveTerm,
    terms::ClassReference,
    transaction::{
        build::{self, Share, Spend},
        claimed_id, group,
        prepared::Prepared,
    },
};
use serde_json::{Value, json};

use super::classes::{KEYS, Kind, Party, public};

/// 22:00 UTC on the day of the runs, in milliseconds since 1970. Every expiry is in that hour.
const HOUR_MS: u64 = 1_699_999_200_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    Key(Party),
    Escrow { sender: Party, receiver: Party, until: u64 },
}

impl Owner {
    pub(super) fn parties(self) -> Vec<Party> {
        match self {
            Self::Key(party) => vec![party],
            Self::Escrow { sender, receiver, .. } => vec![receiver, sender],
        }
    }

    fn keys(self) -> Vec<PublicKey> {
        self.parties().into_iter().map(public).collect()
    }
}

/// The shares of an output.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shares {
    pub(super) owner: Owner,
    pub(super) amount: u64,
}

impl Shares {
    pub(super) fn of(party: Party, amount: u64) -> Self {
        Self { owner: Owner::Key(party), amount }
    }

    fn output(&self) -> Share {
        Share { amount: self.amount, condition: Condition::all_of(&self.owner.keys()) }
    }
}

/// The subject of a freeze.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum About {
    Asset(TransactionId),
    Key(Party),
}

/// What never changes of an asset, but for the version of a record, which is the accepted one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asset {
    pub(super) kind: Kind,
    pub(super) version: u32,
    /// Of a voucher: its id on the first shard.
    pub(super) home: Option<TransactionId>,
    pub(super) expires_ms: Option<u64>,
    /// In tenths of a carat.
    pub(super) weight: u64,
}

/// The data of a record. Each update adds one to the count that its client has read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Document {
    pub(super) plate: Option<u64>,
    pub(super) count: u32,
    /// Whether it has a keeper in clear.
    pub(super) names_keeper: bool,
}

impl Document {
    /// The spellings of a plate look alike.
    fn to_json(self, salt: u64) -> Value {
        let letter = ["B", "b\u{200b}", " Ｂ"][salt as usize % 3];
        let mut data =
            json!({"plate": self.plate.map(|it| format!("{letter}-{it}")), "count": self.count});
        if self.names_keeper {
            data["keeper"] = json!("Ann");
        }
        data
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Revision {
    pub(super) number: u32,
    /// `None` in a deletion.
    pub(super) document: Option<Document>,
    pub(super) claim: u32,
    /// Another record on which it relies, with its revision.
    pub(super) read: Option<(TransactionId, u32)>,
}

impl Revision {
    pub(super) fn plate(&self) -> Option<u64> {
        self.document?.plate
    }
}

/// What becomes of the first output of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Stays,
    Retired,
    Moved { until: u64 },
}

#[derive(Clone, Debug)]
pub(super) struct Transfer {
    pub(super) id: TransactionId,
    pub(super) asset: Asset,
    pub(super) inputs: Vec<(OutputReference, Shares)>,
    pub(super) outputs: Vec<Shares>,
    pub(super) end: End,
    pub(super) act: Option<Power>,
    pub(super) revision: Option<Revision>,
    /// The version of the class that its revision names.
    pub(super) named: u32,
    /// Whether it has the term `edit`.
    pub(super) is_edit: bool,
    /// The number with which it accepts the version `named`.
    pub(super) acceptance: Option<u32>,
    /// Whether it has the term `reverses`. All reversals of an asset name its CREATE, so that they compete.
    pub(super) is_reversal: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Deed {
    /// `consent` is a second signer.
    Version {
        kind: Kind,
        version: u32,
        is_living: bool,
        consent: Option<Party>,
    },
    Create {
        asset: Asset,
        to: Shares,
        parents: Vec<TransactionId>,
        revision: Option<Revision>,
    },
    Issue {
        id: TransactionId,
        kind: Kind,
        version: u32,
        to: Shares,
    },
    Transfer(Transfer),
    Freeze {
        kind: Kind,
        about: About,
        number: u32,
    },
    Handover {
        id: TransactionId,
        number: u32,
        custodian: Party,
        owned_in: Option<TransactionId>,
    },
}

/// A deed with the key that signs it.
pub(super) type Draft = (Party, Deed);

/// A signed deed.
pub(super) struct Intent {
    pub(super) signer: Party,
    pub(super) deed: Deed,
    pub(super) id: TransactionId,
    pub(super) bytes: Vec<u8>,
}

/// Signs deeds for the first of two chains, as a group if there are several. No other request has this `number`.
pub(super) fn sign(drafts: Vec<Draft>, [chain, other]: [ChainId; 2], number: u64) -> Vec<Intent> {
    let prepare = |(salt, (signer, deed)): (u64, &Draft)| {
        let mut terms = json!({"chain": chain, "salt": format!("{salt:064x}")});
        if drafts.len() > 1 {
            terms["until"] = json!(2 * HOUR_MS);
        }
        if let Some(revision) = deed.revision().filter(|it| it.document.is_some()) {
            terms["claims"] = json!([revision.claim]);
            if let Some((record, revision)) = revision.read {
                terms["unchanged"] = json!([{"record": record, "revision": revision}]);
            }
        }
        deed.prepare(*signer, terms, other, salt)
    };
    let mut all: Vec<_> = (16 * number..).zip(&drafts).map(prepare).collect();
    if all.len() > 1 {
        all = group::bind(&all);
    }
    let finish = |(mut prepared, (signer, deed)): (Prepared, Draft)| {
        prepared.sign(&Vec::from_iter(deed.signers(signer).into_iter().map(|it| &KEYS[it])));
        let bytes = prepared.signed().unwrap();
        Intent { signer, deed, id: claimed_id(&bytes).unwrap(), bytes }
    };
    all.into_iter().zip(drafts).map(finish).collect()
}

impl Deed {
    pub(super) fn revision(&self) -> Option<Revision> {
        match self {
            Self::Create { revision, .. } | Self::Transfer(Transfer { revision, .. }) => *revision,
            _ => None,
        }
    }

    pub(super) fn transfer(&self) -> Option<&Transfer> {
        if let Self::Transfer(it) = self { Some(it) } else { None }
    }

    fn signers(&self, first: Party) -> Vec<Party> {
        let second = if let Self::Version { consent, .. } = self { *consent } else { None };
        [first].into_iter().chain(second).collect()
    }

    fn prepare(&self, signer: Party, mut terms: Value, other: ChainId, salt: u64) -> Prepared {
        let own = Shares::of(signer, 1);
        let (data, to) = match self {
            Self::Transfer(it) => return it.prepare(signer, terms, other, salt),
            Self::Version { kind, version, is_living, .. } => {
                terms["declares"] = json!("class");
                (kind.declaration(*version, *is_living), own)
            }
            Self::Create { asset, to, parents, revision } => {
                terms["class"] = asset.kind.reference(asset.version);
                if let Some(register) = asset.kind.repeated() {
                    terms["register"] = register;
                }
                if !parents.is_empty() {
                    terms["parents"] = json!(parents);
                }
                let document = revision.and_then(|it| it.document);
                (document.map_or_else(|| asset.data(), |it| it.to_json(salt)), *to)
            }
            Self::Issue { id, kind, version, to } => {
                (terms["class"], terms["issue"]) = (kind.reference(*version), json!(id));
                (Value::Null, *to)
            }
            Self::Freeze { kind, about, number } => {
                terms["about"] = match about {
                    About::Asset(id) => json!({"asset": id}),
                    About::Key(party) => json!({"key": public(*party)}),
                };
                terms["freeze"] =
                    json!({"class": kind.name(), "number": number, "frozen": number % 2 == 1});
                (json!({"reason": "a report of theft"}), own)
            }
            Self::Handover { id, number, custodian, owned_in } => {
                terms["about"] = json!({"asset": id});
                terms["custody"] = json!({"number": number, "custodian": public(*custodian)});
                if let Some(transaction) = owned_in {
                    terms["custody"]["owned_in"] = json!(transaction);
                }
                (Value::Null, own)
            }
        };
        let metadata = json!({"$cairn": terms}).to_string();
        let signers = Vec::from_iter(self.signers(signer).into_iter().map(public));
        let mut output = to.output();
        if signers.len() > 1 {
            output.condition = Condition::all_of(&signers);
        }
        build::prepare_create(&data.to_string(), &metadata, &[output], &signers).unwrap()
    }
}

impl Asset {
    fn data(&self) -> Value {
        match self.expires_ms.map(|it| (it - HOUR_MS) / 1000) {
            Some(seconds) => {
                let until = format!("2023-11-14T23:{:02}:{:02}+01:00", seconds / 60, seconds % 60);
                json!({"valid": {"until": until}})
            }
            // As doubles, 0.1 and 0.2 are more than 0.3.
            None if self.weight < 10 => json!({"carat": self.weight as f64 / 10.0}),
            None => json!({"carat": format!("{}.{}0", self.weight / 10, self.weight % 10)}),
        }
    }
}

impl Transfer {
    fn prepare(&self, signer: Party, mut terms: Value, other: ChainId, salt: u64) -> Prepared {
        let Asset { kind, version, home, .. } = self.asset;
        let mut metadata = json!({});
        match self.end {
            End::Stays => {}
            End::Retired => terms["retire"] = json!(0),
            End::Moved { until } => {
                let class =
                    ClassReference { name: kind.name().to_owned(), version, unique: Vec::new() };
                terms["move"] = json!(MoveTerm {
                    to: other,
                    output: 0,
                    until,
                    refund: Condition::Ed25519(public(signer)),
                    home_asset: home,
                    class: Some(class),
                    tally: None,
                });
            }
        }
        if let Owner::Escrow { receiver, until, .. } = self.outputs[0].owner {
            terms["escrow"] = json!([{"output": 0, "receiver": public(receiver), "until": until}]);
        }
        if let Some(act) = self.act {
            terms["authority"] = json!({"act": act, "from": self.inputs[0].1.owner.keys()});
            metadata["reason"] = json!("an order of a court");
        }
        if let Some(Revision { number, document, .. }) = self.revision {
            terms["register"] = json!(kind.repeated());
            terms["revision"] = json!({"number": number, "class": kind.reference(self.named)});
            if let Some(document) = document {
                metadata["document"] = document.to_json(salt);
            }
        }
        if self.is_edit {
            terms["edit"] = json!({"from": self.inputs[0].1.owner.keys()});
        }
        if let Some(number) = self.acceptance {
            terms["accept"] =
                json!({"class": kind.name(), "version": self.named, "number": number});
        }
        if self.is_reversal {
            terms["reverses"] = json!(self.id);
        }
        metadata["$cairn"] = terms;
        let spends: Vec<_> =
            self.inputs.iter().map(|(at, _)| Spend::of(public(signer), *at)).collect();
        let outputs: Vec<_> = self.outputs.iter().map(Shares::output).collect();
        build::prepare(self.id, &metadata.to_string(), &spends, &outputs).unwrap()
    }
}
