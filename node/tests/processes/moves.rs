//! Two ledgers carry moves while sources lie, carriers are cut off, and validators change.

use std::fs;

use axum::response::IntoResponse;
use cairn_base::clock::unix_ms;
use cairn_client::{
    Error, ErrorCode, Move, MoveError, Moved, Wait,
    api::links::{KnownClasses, NoticePage, NoticeRequest},
};
use cairn_ledger::{
    condition::Condition,
    ids::{ChainId, Height, TransactionId},
    link::{Link, LinkProof, LinkState, Move as Record, MoveState, Notice, Tallies, voucher_id},
    policy::Policy,
    signature::SigningKey,
    signers::Replacement,
    terms::{Declares, Terms},
    transaction::{
        Operation,
        build::{self, Share},
    },
    vote::{VoteKind, vote_sign_bytes},
};
use cairn_moves::{Attempt, Author, State};
use cairn_node::keys;
use cairn_simulator::run_in_simulator;
use serde_json::{Value, json};

use super::{
    client::{Client, id_of},
    commands::Shell,
    federation::{Federation, Node, until},
    mock::MockServer,
    pruning::{restart_pruning, run},
};

/// The time that a move has to arrive, if it should, and if it should not.
const LONG_MS: u64 = 600_000;
const SHORT_MS: u64 = 3000;

fn owner() -> SigningKey {
    SigningKey::from_seed([7; 32])
}

/// Waits until the problem of a validator's link has these words.
fn reports(node: &Node, words: &str) {
    until(words, || {
        node.status()?["ledger_links"][0]["problem"].as_str()?.contains(words).then_some(())
    });
}

/// A ledger whose only link is called `other`.
struct Ledger {
    federation: Federation,
    chain: ChainId,
    url: String,
    client: cairn_client::Client,
}

impl Ledger {
    fn start(name: &str, validators: usize) -> Self {
        let mut federation = Federation::found(name, validators);
        for node in &federation.nodes {
            node.edit_config(|settings| format!("federation.links = 'links.toml'\n{settings}"));
        }
        federation.start_all();
        let url = format!("http://127.0.0.1:{}", federation.nodes[0].api);
        let client = cairn_client::Client::new([url.clone()]).unwrap();
        Self { chain: federation.genesis.chain(), federation, url, client }
    }

    fn node(&self) -> &Node {
        &self.federation.nodes[0]
    }

    /// Has a validator vote for the link to `other`, and reach that at these URLs.
    fn lists(&self, validator: usize, Self { chain, url, .. }: &Self, connect: &[&str]) {
        let file = self.federation.nodes[validator].directory.join("links.toml");
        let text =
            format!("[links.other]\nchain = '{chain}'\nurls = ['{url}']\nconnect = {connect:?}");
        fs::write(file.with_extension("new"), text).unwrap();
        fs::rename(file.with_extension("new"), file).unwrap();
    }

    fn link(&self) -> Link {
        until("the link is elected", || self.client.link("other", None).ok()).link
    }

    fn commit(&self, transaction: &[u8]) -> TransactionId {
        let (status, body) = Client::new().commit(self.node().api, transaction).unwrap();
        assert_eq!(status, 202, "{body}");
        id_of(transaction)
    }

    fn elect(&self, link: &Link) {
        let member = keys::read(&self.node().directory.join("member.key")).unwrap();
        self.commit(&Author::new(self.chain, &member).vote(link));
        self.commit(&Author::new(self.chain, &member).elect(link, 0));
    }

    fn create(&self) -> TransactionId {
        self.commit(
            &build::create("null", "null", &[Share::to(owner().public(), 100)], &owner()).unwrap(),
        )
    }

    /// A lock that comes too late on a slow machine gets a longer deadline.
    fn lock(&self, asset: TransactionId, amount: u64, within_ms: u64) -> Moved {
        let wanted = Move::of(asset, "other", owner().public()).amount(amount);
        match self.client.lock(&wanted.until(unix_ms() + within_ms), &[&owner()]) {
            Err(error) if error.code() == Some(&ErrorCode::MoveDeadline) && within_ms < LONG_MS => {
                self.lock(asset, amount, 2 * within_ms)
            }
            locked => locked.unwrap(),
        }
    }

    fn get(&self, route: &str) -> Option<Value> {
        Client::new().json(self.node().api, &format!("/api/v2/{route}"))
    }

    fn reaches(&self, moved: &Moved, state: &str) {
        until(state, || {
            self.get(&format!("moves/{}?wait_ms=500", moved.id)).filter(|it| it["state"] == state)
        });
    }

    fn balance(&self, asset: TransactionId) -> u64 {
        self.client.balance(&owner().public(), &asset).unwrap()
    }

    fn notices(&self, request: &NoticeRequest) -> NoticePage {
        let asked =
            ureq::post(format!("{}/api/v2/notices", self.url)).content_type("application/json");
        let answer = asked.send(serde_json::to_vec(request).unwrap()).unwrap();
        NoticePage::decode(&answer.into_body().read_to_vec().unwrap()).unwrap()
    }

    /// Serves the reads of this ledger after `edit`, which gets the path and the answer.
    fn edited(&self, edit: impl Fn(&str, &mut Value) + Send + Sync + 'static) -> MockServer {
        let port = self.node().api;
        MockServer::start(move |path| {
            let mut answer = Client::new().json(port, path).unwrap_or_default();
            edit(path, &mut answer);
            let height = answer["as_of"].as_u64().unwrap_or(0).to_string();
            ([("cairn-height", height)], answer.to_string()).into_response()
        })
    }

    fn deliver(&self, page: &NoticePage) -> Value {
        let answer =
            Client::new().post(self.node().api, "/api/v2/links/other/deliveries", &page.encode());
        serde_json::from_str(&answer.unwrap().1).unwrap()
    }
}

#[test]
fn validators_carry_moves_past_faulty_sources_and_carriers() {
    let mut home = Ledger::start("moves-home", 1);
    let away = Ledger::start("moves-away", 2);
    let empty = NoticePage {
        chain: home.chain,
        next: Height(1 << 40),
        is_linked: true,
        ..Default::default()
    };
    let omits = MockServer::start(move |_| empty.encode().into_response());
    let babbles = MockServer::start(|_| "no page".into_response());
    home.lists(0, &away, &[]);
    away.lists(0, &home, &[&omits.url, &babbles.url, &home.url]);
    away.lists(1, &home, &[]);
    assert_eq!((home.link().chain, away.link().chain), (away.chain, home.chain));

    // The only carrier that can work begins with the source that omits everything.
    away.lists(1, &home, &[&babbles.url]);
    reports(&away.federation.nodes[1], "no node of the other ledger gives proofs");
    let asset = home.create();
    let voucher = voucher_id(home.chain, asset);
    home.reaches(&home.lock(asset, 30, LONG_MS), "settled");
    away.reaches(&away.lock(voucher, 10, LONG_MS), "settled");

    // A move outlives a restart, and the validators that have certified its lock.
    away.lists(0, &home, &[&babbles.url]);
    reports(away.node(), "no node of the other ledger gives proofs");
    let waiting = home.lock(asset, 5, LONG_MS);
    let shell = Shell::at(&home.federation.scratch.0, home.node().api);
    shell.says(&[
        "federation",
        "propose",
        "power",
        "validator-0",
        "2",
        "--key=validator-0/member.key",
    ]);
    home.federation.nodes[0].kill();
    home.federation.nodes[0].start_and_serve();
    until("the move is listed", || {
        home.get("moves").filter(|it| it["items"][0]["id"] == waiting.id.to_string())
    });
    // The validator on duty stays cut off.
    away.lists(1, &home, &[]);
    home.reaches(&waiting, "settled");
    assert_eq!((away.link().number, home.balance(asset), away.balance(voucher)), (2, 75, 25));

    // One source passes off the last block as a change of the validators.
    let late = Ledger::start("moves-late", 1);
    let mut page = home.notices(&NoticeRequest::default());
    let mut unchanged = page.changes[0].clone();
    let LinkProof::Change { block, .. } = &mut unchanged else { panic!("no change") };
    *block = page.heads[0].clone();
    page.changes.push(unchanged);
    let trust = home.get("trust").unwrap().to_string();
    let invents = MockServer::start(move |path| {
        if path.ends_with("trust") {
            trust.clone().into_response()
        } else {
            page.encode().into_response()
        }
    });
    late.lists(0, &home, &[&invents.url, &home.url]);
    assert_eq!(late.link().height, away.link().height);

    assert!(home.federation.nodes[0].stop().success());
    [home, away].iter().for_each(|it| it.federation.nothing_alarming());
}

/// The state of a ledger on which nothing has arrived.
struct Untouched;

impl State for Untouched {
    fn move_state(&mut self, _: &Record) -> MoveState {
        MoveState::default()
    }
    fn tallies(&mut self, _: ChainId, _: TransactionId) -> Tallies {
        Tallies::default()
    }
    fn has_voucher(&mut self, _: TransactionId) -> bool {
        false
    }
    fn class_version(&mut self, _: &str) -> u32 {
        0
    }
    fn policy(&mut self) -> Policy {
        Policy::default()
    }
}

#[test]
fn a_link_says_that_it_lacks_a_credential_although_other_nodes_serve_it() {
    let home = Ledger::start("denied-home", 1);
    let away = Ledger::start("denied-away", 1);
    let closed = MockServer::start(|_| axum::http::StatusCode::UNAUTHORIZED.into_response());
    home.lists(0, &away, &[&away.url, &closed.url]);
    away.lists(0, &home, &[]);
    reports(home.node(), "lacks a credential for the other ledger; node 2: status 401");

    // The status is public, so it names no URL.
    let file = home.node().directory.join("links.toml");
    fs::write(file.with_file_name("other.key"), "hush").unwrap();
    let with_key = || {
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, format!("{text}\napi_key_file = 'other.key'")).unwrap();
    };
    with_key();
    reports(home.node(), "give the keys as URL=KEY,URL=KEY");
    home.lists(0, &away, &[&away.url.replace("127.0.0.1", "0.0.0.0")]);
    with_key();
    reports(home.node(), "for a node of the other ledger would cross the network in clear");
}

#[test]
fn moves_end_without_a_link_back_by_a_client_and_after_a_fork() {
    run_in_simulator!();
    let mut home = Ledger::start("carried-home", 1);
    let away = Ledger::start("carried-away", 1);
    home.lists(0, &away, &[]);
    let link = home.link();
    let asset = home.create();
    let unanswered = home.lock(asset, 1, SHORT_MS);
    reports(home.node(), "no open link to this one");
    home.reaches(&unanswered, "refunded");

    // Without a URL only clients carry: by transactions of their own, or by a page.
    let validators =
        serde_json::from_value(home.get("links").unwrap()["validators"].take()).unwrap();
    let back = Link { chain: home.chain, validators, urls: Vec::new(), ..link.clone() };
    away.elect(&back);
    let open = NoticeRequest { open_for_ms: Some(0), ..NoticeRequest::of(away.chain, &back) };
    let both = [2, 3].map(|amount| home.lock(asset, amount, LONG_MS));
    let evidence = home.notices(&open).evidence;
    let attempt = Attempt { now_ms: unix_ms(), is_retry: false };
    let plan = Author::new(away.chain, &owner()).carry(&back, &evidence, &mut Untouched, attempt);
    Client::new().commit_many(away.node().api, &plan.transactions).unwrap();
    both.iter().for_each(|it| home.reaches(it, "settled"));
    let third = home.lock(asset, 4, LONG_MS);
    let page = home.notices(&open);
    let mut forged = page.clone();
    forged.evidence[0].block.certificate.signatures[0].1[0] ^= 1;
    assert!(away.deliver(&forged)["detail"].as_str().unwrap().contains("is false"));
    forged.evidence[0].block.header.height = Height(u64::MAX);
    assert!(away.deliver(&forged)["detail"].as_str().unwrap().contains("no chain reaches"));
    assert_eq!([&page, &page].map(|it| away.deliver(it)["transactions"].take()), [2, 0]);
    home.reaches(&third, "settled");

    // The validator of `away` signs a second block of one height.
    let stranded = home.lock(asset, 8, SHORT_MS);
    let mut fork = away.notices(&NoticeRequest::of(home.chain, &link));
    let mut twin = fork.heads[0].clone();
    twin.header.time_ms += 1;
    let block = twin.header.id();
    let round = twin.certificate.round;
    let vote =
        vote_sign_bytes(&away.chain, VoteKind::Precommit, twin.header.height, round, Some(block));
    let key = keys::read(&away.node().data().join("consensus.key")).unwrap();
    (twin.certificate.block, twin.certificate.signatures) = (block, vec![(0, key.sign(&vote))]);
    fork.heads.push(twin);
    assert_eq!(home.deliver(&fork)["problem"], "the link other is frozen");
    reports(home.node(), "a recovery or a fork");
    let said = Shell::at(&home.federation.scratch.0, home.node().api)
        .fails(1, &["link", "reopen", "other", "--unchanged", "--dry-run"]);
    assert!(said.contains("have not frozen this link"), "{said}");
    commands_report_a_frozen_link(&mut home.federation);
    home.elect(&Link { number: 3, state: LinkState::Closed, ..link });
    home.reaches(&stranded, "refunded");
    assert_eq!((home.balance(asset), away.balance(voucher_id(home.chain, asset))), (91, 9));
}

fn commands_report_a_frozen_link(federation: &mut Federation) {
    let node = &mut federation.nodes[0];
    let shell = Shell::at(&federation.scratch.0, node.api);
    until("the status has the frozen link", || {
        (node.status()?["ledger_links"][0]["state"] == "frozen").then_some(())
    });
    assert!(shell.fails(3, &["status"]).contains("CairnLinkFrozen"));
    run(&shell, &format!("backup create --to frozen --admin 127.0.0.1:{}", node.admin));
    let abandoned =
        run(&shell, "backup restore frozen --to-height 1 --data early")["abandoned"].take();
    assert_eq!(abandoned["links"].as_array().unwrap().last().unwrap()["state"], "frozen");
    assert!(abandoned["moves"][0].is_string(), "{abandoned}");
    assert!(node.stop().success());
    let doctor = shell.run(&["doctor", "-o", "json", "--config", node.config().to_str().unwrap()]);
    assert_eq!(doctor.status.code(), Some(3), "{doctor:?}");
    let found: serde_json::Value = serde_json::from_slice(&doctor.stdout).unwrap();
    assert_eq!(found["needs_attention"][0]["cause"], "LinkFrozen", "{found}");
    node.start_and_serve();
}

#[test]
fn a_pruning_ledger_announces_its_open_moves_to_new_validators() {
    run_in_simulator!();
    let mut home = Ledger::start("pruned-home", 1);
    let away = Ledger::start("pruned-away", 1);
    home.lists(0, &away, &[]);
    home.link();
    let open = home.lock(home.create(), 1, LONG_MS);
    (0..18).for_each(|_| _ = home.node().commits());
    let shell = Shell::at(&home.federation.scratch.0, home.node().api);
    run(&shell, &format!("backup create --to backup --admin 127.0.0.1:{}", home.node().admin));
    run(&shell, "backup verify backup --genesis genesis.json");
    restart_pruning(&mut home.federation.nodes[0]);
    until("it prunes", || home.node().status()?["pruning"]["pruned_to"].as_u64()?.checked_sub(1));

    let from = Some(Height(home.node().end().unwrap()));
    run(&shell, "federation propose power validator-0 2 --key=validator-0/member.key");
    // Without a link back, nobody asks for the move.
    let stated = until("it is announced", || {
        let request = NoticeRequest { to: away.chain, from, ..NoticeRequest::default() };
        home.client.notices(&request).ok()?.evidence.pop()
    });
    assert_eq!(stated.notices[0].notice, Notice::Locked(open.record));
}

/// The statement by which the key `old` is replaced by the next one.
pub(super) fn replacement(chain: ChainId, old: u8) -> Vec<u8> {
    let keys = [old, old + 1].map(|seed| SigningKey::from_seed([seed; 32]));
    let [key, successor] = keys.each_ref().map(SigningKey::public);
    let metadata = Replacement::new(key, successor).terms(chain).add_to("null").unwrap();
    let outputs = [Share { amount: 1, condition: Condition::all_of(&[key, successor]) }];
    build::create_asset(Operation::Create, "null", &metadata, &outputs, &keys.each_ref()).unwrap()
}

#[test]
fn a_new_shard_inherits_replacements_also_from_blocks_that_were_pruned_before_its_link() {
    run_in_simulator!();
    let mut first = Ledger::start("inherited-first", 1);
    let later = Ledger::start("inherited-later", 1);
    first.commit(&replacement(first.chain, 10));
    (0..18).for_each(|_| _ = first.node().commits());
    let shell = Shell::at(&first.federation.scratch.0, first.node().api);
    run(&shell, &format!("backup create --to backup --admin 127.0.0.1:{}", first.node().admin));
    run(&shell, "backup verify backup --genesis genesis.json");
    restart_pruning(&mut first.federation.nodes[0]);
    until("it prunes", || first.node().status()?["pruning"]["pruned_to"].as_u64()?.checked_sub(1));
    first.commit(&replacement(first.chain, 20));

    for (ledger, other, classes) in [(&first, &later, false), (&later, &first, true)] {
        let Ledger { chain, url, .. } = other;
        let link =
            format!("chain = '{chain}'\nurls = ['{url}']\nshard = true\nclasses = {classes}");
        let file = ledger.node().directory.join("links.toml");
        fs::write(file.with_extension("new"), format!("[links.other]\n{link}")).unwrap();
        fs::rename(file.with_extension("new"), file).unwrap();
    }
    until("the shard has all", || {
        let link = &later.node().status()?["ledger_links"][0];
        (link["awaits_classes"] == false).then_some(())
    });
    let is_refused = |old: u8| {
        let key = SigningKey::from_seed([old; 32]);
        let data = json!({"at": unix_ms()}).to_string();
        let asset = build::create(&data, "null", &[Share::to(key.public(), 1)], &key).unwrap();
        let sent = later.client.send(&asset, Wait::Committed);
        sent.is_err_and(|it| it.code() == Some(&ErrorCode::KeyReplaced))
    };
    assert_eq!([10, 20, 30].map(is_refused), [true, true, false]);
    first.commit(&replacement(first.chain, 30));
    until("a later replacement arrives", || is_refused(30).then_some(()));
}

#[test]
fn no_shares_move_to_a_replaced_key_on_a_ledger_that_is_no_shard() {
    run_in_simulator!();
    let home = Ledger::start("replaced-home", 1);
    let away = Ledger::start("replaced-away", 1);
    home.lists(0, &away, &[]);
    let (asset, link) = (home.create(), home.link().name);
    let lock = |receiver, name: &str| {
        let receiver = SigningKey::from_seed([receiver; 32]).public();
        let wanted = Move::of(asset, &link, receiver).amount(1).idempotency_key(name);
        home.client.lock(&wanted, &[&owner()])
    };
    let first = lock(10, "before").unwrap();
    home.commit(&replacement(home.chain, 10));
    let Err(Error::Move(error)) = lock(10, "after") else { panic!("it is not stopped") };
    assert!(matches!(*error, MoveError::ReceiverReplaced(_)), "{error}");
    assert_eq!(lock(10, "before").unwrap().id, first.id);
    lock(11, "after").unwrap();
}

#[test]
fn a_repeated_lock_is_unknown_while_its_refund_cannot_be_read() {
    run_in_simulator!();
    let home = Ledger::start("unread-home", 1);
    let away = Ledger::start("unread-away", 1);
    home.lists(0, &away, &[]);
    let wanted = Move::of(home.create(), home.link().name, owner().public())
        .everything()
        .idempotency_key("k");
    let first = home.client.lock(&wanted, &[&owner()]).unwrap();
    let second = home.edited(|path, answer| {
        if path.starts_with("/api/v2/moves/") {
            *answer = Value::Null;
        }
    });
    let client = cairn_client::Client::new([home.url.clone(), second.url.clone()]).unwrap();
    let error = client.lock(&wanted, &[&owner()]).unwrap_err();
    let Error::OutcomeUnknown { id, cause } = error else { panic!("{error}") };
    assert!(id == first.lock.id && cause.to_string().contains("the refund"), "{cause}");
}

#[test]
fn carrying_goes_on_after_a_move_that_gets_no_refund() {
    run_in_simulator!();
    let home = Ledger::start("unpaid-home", 1);
    let away = Ledger::start("unpaid-away", 1);
    home.lists(0, &away, &[]);
    home.link();
    let both = [home.create(); 2].map(|asset| home.lock(asset, 1, LONG_MS));
    // Both moves seem overdue on a closed link, whose tallies have no shares away.
    let closed = home.edited(|path, answer| {
        if path.starts_with("/api/v2/links/other") {
            answer["link"]["state"] = json!(LinkState::Closed);
        }
        for open in answer.get_mut("items").and_then(Value::as_array_mut).into_iter().flatten() {
            open["record"]["until"] = json!(1);
            open["record"]["counted"] = json!(true);
        }
    });
    until("the moves are listed", || home.get("moves")?["items"].get(1).cloned());
    let last = both.into_iter().max_by_key(|it| it.id).unwrap().record;
    let last = Record { until: 1, counted: true, ..last }.id();
    let shell = Shell { home: home.federation.scratch.0.clone(), url: closed.url.clone() };
    let said = shell.fails(1, &["link", "carry", "other", "--timeout", "1ms"]);
    assert!(said.contains(&format!("still open: move {last} gets no refund")), "{said}");
}

#[test]
fn a_stranger_who_repeats_a_notice_neither_hides_it_nor_fills_the_page() {
    run_in_simulator!();
    let ledger = Ledger::start("repeated", 1);
    let metadata = Terms::declaring(Declares::Class, ledger.chain).add_to("null").unwrap();
    for version in 1..=NoticePage::BLOCKS_MAX / 4 + 1 {
        let keys = [owner().public()];
        let class =
            json!({"name": "coin", "version": version, "administrators": keys, "issuers": keys});
        ledger.commit(&build::statement(&class.to_string(), &metadata, &owner()).unwrap());
    }
    let request = NoticeRequest { classes: Some(KnownClasses::default()), ..Default::default() };
    let served = || -> Vec<Notice> {
        let evidence = ledger.notices(&request).evidence;
        evidence.into_iter().flat_map(|it| it.notices).map(|it| it.notice).collect()
    };
    let copies = vec![until("the class is served", || served().first().cloned()); 3];
    ledger.commit(&Author::new(ledger.chain, &owner()).announce(&copies)[0]);
    assert_eq!(served().iter().filter(|it| **it == copies[0]).count(), 1);
}
