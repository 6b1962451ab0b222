//! What `cairn backup restore` says about the blocks that it leaves out, and the directories that it leaves alone.

use std::fs;

use cairn_ledger::signature::SigningKey;
use serde_json::json;

use super::{
    class_imports::{started, words},
    client::Client,
    commands::text,
    moves::replacement,
};

#[test]
fn a_restore_lists_what_it_takes_back() {
    let (federation, shell) = started("taken-back", 1);
    let node = &federation.nodes[0];
    let run = |line: &str| shell.value(&words(line));
    let (_, observer) = (shell.key("shop.key"), shell.key("observer.key"));
    run("class create order --erasable-by issuer --key shop.key");
    let order = run(r#"asset create --class order --data {"name":"x"} --key shop.key"#);
    let order = text(&order, "asset_id");
    run(&format!("observer admit auditor {observer} --key validator-0/member.key"));
    let spender = cairn_client::keys::address_of(&SigningKey::from_seed([12; 32]).public());
    let give =
        format!("asset allowance give {order} 1 --spender {spender} --deadline 1d --key shop.key");
    let [revoked, _] = [(); 2].map(|()| text(&run(&give), "allowance_id").to_owned());
    let back_up = format!("backup create --to b --admin 127.0.0.1:{}", node.admin);
    let height = run(&back_up)["height"].clone();
    run(&format!("asset allowance revoke {revoked} --key shop.key"));
    shell.says(&words(&format!("erase {order} --yes --key shop.key")));
    shell.says(&words("observer revoke auditor --key validator-0/member.key"));
    run("class create invoice --key shop.key");
    let replaced = replacement(federation.genesis.chain(), 10);
    assert_eq!(Client::new().commit(node.api, &replaced).unwrap().0, 202);
    run(&back_up);

    let restore = |data: &str| format!("backup restore b --to-height {height} --data {data}");
    let abandoned = run(&restore("one"))["abandoned"].take();
    assert_eq!(abandoned["erasures"][0]["targets"], json!([order]), "{abandoned}");
    assert_eq!(abandoned["revoked_observers"], json!([observer]));
    assert_eq!(abandoned["classes"], json!([{ "name": "invoice", "version": 1 }]));
    assert_eq!((&abandoned["committed"], &abandoned["unread_blocks"]), (&json!(5), &json!(0)));
    assert_eq!(abandoned["revoked_allowances"], json!([revoked]));
    let [key, successor] = [10, 11].map(|seed| SigningKey::from_seed([seed; 32]).public());
    assert_eq!(abandoned["replacements"], json!([{ "key": key, "successor": successor }]));
    let said = shell.says(&words(&restore("two")));
    assert!(said.contains(&format!("revoke these keys again: {observer}")), "{said}");
    assert!(run("backup restore b --data whole")["abandoned"].is_null());
}

#[test]
fn a_damaged_later_file_is_reported_and_prevents_no_restore() {
    let (federation, shell) = started("taken-back-damaged", 1);
    let node = &federation.nodes[0];
    let run = |line: &str| shell.value(&words(line));
    for _ in 0..2 {
        node.commits();
        run(&format!("backup create --to b --admin 127.0.0.1:{}", node.admin));
    }
    let files = fs::read_dir(shell.home.join("b/blocks")).unwrap();
    fs::write(files.map(|it| it.unwrap().path()).max().unwrap(), "?").unwrap();
    let restore = words("backup restore b --to-height 1 --data data --if-empty");
    assert_eq!(shell.value(&restore)["abandoned"]["unread_blocks"], 1);

    fs::remove_dir_all(shell.home.join("b")).unwrap();
    assert_eq!(
        shell.value(&restore),
        json!({ "kept": "data", "reason": "not_empty" }),
        "it needs no backup then"
    );
    let optional = "backup restore b --data new --if-backup-exists";
    shell.fails(1, &words(optional));
    fs::create_dir(shell.home.join("b")).unwrap();
    shell.fails(1, &words("backup restore b --data new --if-empty"));
    assert_eq!(run(optional)["reason"], "no_backup");
}
