//! Certified reads, true and forged, each with the field at which its verification fails.

use cairn_verifier::{
    BlockReference,
    read::{Confirmation, Question, ReadClaim, SignedBy, read_verdict},
};
use serde_json::{Value, json};

use super::{changing::Changing, four};

const TIME_MS: u64 = 1_798_718_400_000;
const ASKED: &str =
    "/api/v2/outputs/?spent=false&min_height=3&filter=asset.a+%3d%20\"ü~*\"&certified=true";
const SIGNATURE: &str = "read.signatures[0].signature";

/// A read before it is signed.
#[derive(Clone)]
struct Draft {
    chain: Changing,
    blocks: Value,
    claim: ReadClaim,
    signers: Vec<usize>,
    confirmations: Vec<(usize, Confirmation)>,
    expected: Value,
}

/// The contents of `reads.json`.
pub(crate) fn vectors() -> Value {
    let mut chain = Changing::new(3);
    let founded = Draft::on(&mut chain);
    let genesis = chain.genesis.to_json();
    let mut reads = [signed_cases(&founded), altered_cases(&founded)].concat();
    let [checkpoint, recovered] = changing_cases(chain, &founded, &mut reads);
    let other = four().0.genesis.to_json();
    let trust = json!({"genesis": genesis, "checkpoint": checkpoint, "recovered": recovered, "other": other});
    for case in reads.iter_mut().filter(|it| it["field"].is_null()) {
        let [read, trust, expected] = files(case, &trust);
        case["verdict"] = serde_json::from_str(&read_verdict(&read, &trust, &expected)).unwrap();
    }
    json!({"trust": trust, "reads": reads})
}

/// The read, the trust file and the requirements of a case.
pub(crate) fn files(case: &Value, trust: &Value) -> [Vec<u8>; 3] {
    let text = |it: &Value| it.as_str().unwrap().to_owned();
    [text(&case["read"]), text(&trust[text(&case["trust"])]), case["expected"].to_string()]
        .map(Vec::from)
}

/// Reads whose signatures are all genuine.
fn signed_cases(draft: &Draft) -> Vec<Value> {
    type Alter = fn(&mut Draft);
    #[rustfmt::skip]
    let table: [(&str, &str, Alter); 18] = [
        ("a page",                         "",                                |_| {}),
        ("an absence",                     "",                                |it| it.claim.result = None),
        ("a past that is allowed",         "",                                |it| (it.claim.height, it.expected["allows_past"]) = (1, 1.into())),
        ("a confirmation that lags",       "",                                |it| it.confirmations[0].1.height = 0),
        ("a chain without blocks",         "",                                Draft::remove_blocks),
        ("one signer",                     "read.signatures",                 |it| it.signers.truncate(1)),
        ("one signer twice",               "read.signatures[1].validator",    |it| it.signers = vec![1, 1]),
        ("a cut-off validator and a liar", "read.confirmations",              |it| it.confirmations.truncate(2)),
        ("one confirmation twice",         "read.confirmations[2].validator", |it| it.confirmations[2].0 = 1),
        ("an old block with a new time",   "read.confirmations[2]",           |it| it.confirmations[2].1.height += 1),
        ("an old confirmation",            "read.confirmations[2]",           |it| it.confirmations[2].1.time_ms -= 1),
        ("a result of the future",         "read.height",                     |it| it.claim.height += 1),
        ("another question",               "expected.question",               |it| it.claim.question = it.claim.question.without(&["spent"])),
        ("a past that is not allowed",     "expected.allows_past",            |it| it.claim.height -= 1),
        ("too low",                        "expected.min_height",             |it| it.expected["min_height"] = (it.claim.height + 1).into()),
        ("too old",                        "expected.max_age_ms",             |it| it.expected["max_age_ms"] = 999.into()),
        ("a clock that is behind",         "expected.now_ms",                 |it| it.expected["now_ms"] = (TIME_MS - 10_001).into()),
        ("a result that is no JSON",       "read.result",                     |it| it.claim.result = Some("{".into())),
    ];
    let case = |(name, field, alter): (&str, &str, Alter)| {
        let mut draft = draft.clone();
        alter(&mut draft);
        draft.case(name, "genesis", field)
    };
    table.map(case).into()
}

/// Reads that were changed after they were signed.
fn altered_cases(draft: &Draft) -> Vec<Value> {
    type Alter = fn(&mut Value);
    #[rustfmt::skip]
    let table: [(&str, &str, Alter); 12] = [
        ("a changed result",        SIGNATURE,                         |it| it["result"] = r#"{"items":[]}"#.into()),
        ("a false absence",         SIGNATURE,                         |it| (it["status"], it["result"]) = (404.into(), "".into())),
        ("a changed question",      SIGNATURE,                         |it| it["question"] = "/api/v2/outputs".into()),
        ("a changed height",        SIGNATURE,                         |it| it["height"] = 1.into()),
        ("a changed time",          SIGNATURE,                         |it| it["time_ms"] = (TIME_MS - 1).into()),
        ("a vote as a signature",   SIGNATURE,                         |it| it["signatures"][0] = it["blocks"][0]["certificate"]["signatures"][0].clone()),
        ("a changed confirmation",  "read.confirmations[0].signature", |it| it["confirmations"][0]["time_ms"] = (TIME_MS + 1).into()),
        ("an absence with a body",  "read.status",                     |it| it["status"] = 404.into()),
        ("an unsorted question",    "read.question",                   |it| it["question"] = "/api/v2/outputs?b=&a=".into()),
        ("other validators",        "read.blocks[0].validators",       |it| it["blocks"][0]["rest"] = "00".repeat(32).into()),
        ("an undecided block",      "read.blocks[0].certificate.signatures", |it| it["blocks"][0]["certificate"]["signatures"] = json!([])),
        ("an unsigned field",       "read",                            |it| it["owner"] = "me".into()),
    ];
    let case = |(name, field, alter): (&str, &str, Alter)| {
        let mut case = draft.case(name, "genesis", field);
        let mut file = draft.file();
        alter(&mut file);
        case["read"] = file.to_string().into();
        case
    };
    table.map(case).into()
}

/// Adds reads across changes of the validators. Returns the trust files with a checkpoint and a recovery.
fn changing_cases(mut chain: Changing, founded: &Draft, reads: &mut Vec<Value>) -> [String; 2] {
    (0..2).for_each(|at| chain.register(at));
    let changed = Draft::on(&mut chain);
    let checkpoint = chain.checkpoint().to_json();
    let former = Draft { chain: founded.chain.clone(), ..changed.clone() };
    chain.set_power(3, 3);
    let mut third = Draft::on(&mut chain);
    third.confirmations[2].0 = 3;
    let heavy = Draft { signers: vec![3], ..third.clone() };
    chain.set_power(3, 1);
    let mut abandoned = chain.clone();
    abandoned.decide();
    chain.recover(&[]);
    let recovery = Draft::on(&mut chain);
    chain.decide();
    let mut hidden = Draft::on(&mut chain);
    let last = hidden.blocks.as_array_mut().unwrap().pop();
    hidden.blocks = changed.blocks.as_array().unwrap().iter().cloned().chain(last).collect();
    #[rustfmt::skip]
    let table = [
        ("another chain",                "other",      "read.chain_id",    founded),
        ("the block of a change",        "genesis",    "",                 &changed),
        ("the block of the checkpoint",  "checkpoint", "",                 &changed),
        ("replaced keys",                "genesis",    SIGNATURE,          &former),
        ("before the checkpoint",        "checkpoint", "trust.checkpoint", founded),
        ("exactly a third",              "genesis",    "read.signatures",  &third),
        ("one signer with half",         "checkpoint", "",                 &heavy),
        ("the block of a recovery",      "recovered",  "",                 &recovery),
        ("a recovery that is not named", "genesis",    "trust.recoveries", &recovery),
        ("a hidden recovery",            "genesis",    "read.blocks",      &hidden),
        ("before a recovery",            "recovered",  "trust.recoveries", &changed),
        ("an abandoned branch",          "recovered",  "trust.recoveries", &Draft::on(&mut abandoned)),
    ];
    reads.extend(table.map(|(name, trust, field, draft)| draft.case(name, trust, field)));
    [checkpoint, chain.trust().to_json()]
}

impl Draft {
    /// A true read that just meets its requirements.
    fn on(chain: &mut Changing) -> Self {
        let blocks = chain.proof();
        let height = chain.height().0;
        let claim = ReadClaim {
            chain_id: chain.genesis.chain().0,
            latest: BlockReference { height, block_id: chain.last.block_id.0 },
            time_ms: TIME_MS,
            question: Question::parse(ASKED).unwrap().signed(),
            height,
            result: Some(
                r#"{"items":[{"amount":"7","metadata":{"ü":1.50}}],"next_cursor":"Ab-_"}"#.into(),
            ),
        };
        let confirmations =
            (0..3).map(|at| (at, Confirmation { height, time_ms: TIME_MS })).collect();
        let expected = json!({"question": ASKED, "min_height": height, "max_age_ms": 1000, "now_ms": TIME_MS + 1000});
        Self { chain: chain.clone(), blocks, claim, signers: vec![0, 1], confirmations, expected }
    }

    fn remove_blocks(&mut self) {
        self.claim.latest = BlockReference { height: 0, block_id: self.claim.chain_id };
        (self.blocks, self.claim.height, self.expected["min_height"]) = (json!([]), 0, 0.into());
        self.confirmations.iter_mut().for_each(|(_, it)| it.height = 0);
    }

    fn case(&self, name: &str, trust: &str, field: &str) -> Value {
        let read = self.file().to_string();
        let field = Some(field).filter(|it| !it.is_empty());
        json!({"name": name, "trust": trust, "expected": self.expected, "field": field, "read": read})
    }

    fn file(&self) -> Value {
        let Self { claim, signers, confirmations, blocks, .. } = self;
        let signatures: Vec<_> =
            signers.iter().map(|at| self.sign(*at, (), &claim.sign_bytes())).collect();
        let confirmations: Vec<_> = confirmations
            .iter()
            .map(|(at, it)| self.sign(*at, *it, &it.sign_bytes(&claim.chain_id)))
            .collect();
        claim.to_file(&signatures, &confirmations, blocks)
    }

    fn sign<T>(&self, at: usize, statement: T, message: &[u8]) -> SignedBy<T> {
        let validator = self.chain.validators[at].name.clone();
        SignedBy { validator, statement, signature: self.chain.keys[at].sign(message) }
    }
}
