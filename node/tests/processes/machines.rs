//! Members of several organisations found a federation on machines, by a file that goes around.

use std::{
    fs,
    os::unix::fs::{MetadataExt, chown},
};

use super::{
    commands::{Shell, text},
    federation::{Node, Scratch, place, until},
};

const NOBODY: u32 = 65_534;

#[test]
fn members_found_a_federation_by_a_file_that_goes_around() {
    let scratch = Scratch::new("machines");
    let mut nodes: Vec<Node> = (0..4).map(|at| place(&scratch.0, at)).collect();
    let shell = Shell::at(&scratch.0, nodes[0].api);
    // As with a package: root makes the files in the directory of the user who runs the validator.
    let user = chown(&nodes[2].directory, Some(NOBODY), None).map_or(0, |()| NOBODY);
    for (at, node) in nodes.iter().enumerate() {
        let home = node.directory.display().to_string();
        let address = format!("127.0.0.1:{}", node.mesh);
        let own = ["--as", &node.name, "--address", &address, "--home", &home];
        let command = if at == 0 { ["init", "bikes"] } else { ["join", "bikes.federation"] };
        let done = shell.value(&[&["federation"], &command[..], &own].concat());
        assert_eq!(done["complete"], at == 3, "{done}");
    }
    let again = ["federation", "join", "bikes.federation", "--address", "new.example", "--home"];
    let own = nodes[0].directory.display().to_string();
    assert!(shell.fails(1, &[&again[..], &[&own]].concat()).contains("addresses.toml"));
    let late =
        ["federation", "join", "bikes.federation", "--as", "late", "--address", "late.example"];
    let late = shell.value(&[&late[..], &["--home", "late"]].concat());
    assert!(text(&late, "propose").contains("propose add late"), "{late}");
    let request = fs::read_to_string(scratch.0.join(text(&late, "request"))).unwrap();
    assert!(request.contains("late.example:9987") && text(&late, "fingerprint").len() == 64);
    assert!(
        scratch.0.join("late/cairn.toml").exists() && scratch.0.join("late/genesis.json").exists()
    );

    let mut chains = Vec::new();
    for node in &mut nodes {
        let home = node.directory.display().to_string();
        let done = shell.value(&["federation", "join", "bikes.federation", "--home", &home]);
        chains.push(text(&done, "chain_id").to_owned());
        // These nodes have their own ports, and are called without a key.
        let config = fs::read_to_string(node.config()).unwrap();
        let (first, _) = config.split_once("[listen]").unwrap();
        let (_, peers) = config.split_once("[peers]").unwrap();
        let Node { api, events, admin, mesh, .. } = &*node;
        let config = format!(
            "{first}[listen]\napi = '127.0.0.1:{api}'\napi_events = '127.0.0.1:{events}'\n\
             admin = '127.0.0.1:{admin}'\nmesh = '127.0.0.1:{mesh}'\n[peers]{peers}"
        );
        fs::write(node.config(), config).unwrap();
    }
    for file in [
        "member.key",
        "data/consensus.key",
        "cairn.toml",
        "genesis.json",
        "tls.key",
        "profile.toml",
    ] {
        let file = fs::metadata(nodes[2].directory.join(file)).unwrap();
        assert!(user == 0 || file.uid() == user);
    }
    assert!(chains.iter().all(|chain| *chain == chains[0]), "{chains:?}");
    nodes.iter_mut().for_each(Node::start);
    nodes.iter_mut().for_each(Node::serves);
    nodes[1].commits();
    let status =
        until("the first block is reported", || nodes[1].status().filter(|it| it["height"] != 0));
    assert_eq!(status["protocol"], 7);

    // A consensus key at the wrong place is named, not replaced by another one.
    let node = &mut nodes[3];
    node.kill();
    let right = node.data().join("consensus.key");
    let wrong = node.directory.join("consensus.key");
    fs::rename(&right, &wrong).unwrap();
    let ended = node.fails();
    assert!(ended.code == Some(18) && ended.said.contains("move it"), "{ended:?}");
    fs::rename(&wrong, &right).unwrap();
    node.start_and_serve();
}

#[test]
fn a_founder_refuses_a_replaced_consensus_key_unless_it_returns() {
    let scratch = Scratch::new("replaced-key");
    let shell = Shell::offline(&scratch.0);
    let run = |line: &str| shell.value(&Vec::from_iter(line.split(' ')));
    let refuses = |line: &str| shell.fails(1, &Vec::from_iter(line.split(' ')));
    run("federation init bikes --members 2 --as alice --address alice.example --home alice");
    let founded = run("federation join bikes.federation --as bob --address bob.example --home bob");
    let mut forged = fs::read_to_string(scratch.0.join("bikes.federation")).unwrap();
    let own = cairn_node::keys::read(&scratch.0.join("alice/data/consensus.key")).unwrap();
    forged = forged.replace(&own.public().to_string(), &shell.key("other.key"));
    fs::write(scratch.0.join("forged"), forged).unwrap();
    let refusal = refuses("federation join forged --home alice");
    assert!(refusal.contains("somebody has changed the file"), "{refusal}");
    assert!(!scratch.0.join("alice/genesis.json").exists());

    let join = "federation join bikes.federation --home bob";
    fs::remove_dir_all(scratch.0.join("bob/data")).unwrap();
    assert_eq!(run(join)["chain_id"], founded["chain_id"]);
    fs::remove_file(scratch.0.join("bob/genesis.json")).unwrap();
    assert!(refuses(join).contains("add --returns"));
    assert_eq!(run(&format!("{join} --returns"))["chain_id"], founded["chain_id"]);
}

#[test]
fn a_member_that_joins_again_gets_the_addresses_that_it_names() {
    let scratch = Scratch::new("join-again");
    let shell = Shell::offline(&scratch.0);
    let join =
        |line: &str| shell.says(&Vec::from_iter(format!("federation join {line}").split(' ')));
    let refuses = |line: &str, words: &str| {
        let said = shell.fails(1, &Vec::from_iter(format!("federation join {line}").split(' ')));
        assert!(said.contains(words), "{line}: {said}");
    };
    let read = |file: &str| fs::read_to_string(scratch.0.join(file)).unwrap();
    let keep_only_the_key = |from: &str, to: &str| {
        fs::create_dir(scratch.0.join(to)).unwrap();
        let key = |home: &str| scratch.0.join(home).join("member.key");
        fs::copy(key(from), key(to)).unwrap();
    };
    let init = "federation init bikes --members 2 --as a --address a.example:1 --home a --out f";
    shell.says(&Vec::from_iter(init.split(' ')));
    refuses("f --as b --address b.example:2 --home a", "keys of its own");
    join("f --as b --address b.example:2 --home b");

    // The chain id does not cover addresses.
    fs::write(scratch.0.join("wrong"), read("f").replace("b.example:2", "b.example:9")).unwrap();
    join("wrong --home a");
    join("f --home a");
    assert_eq!(read("a/addresses.toml"), "b = \"b.example:2\"\n");

    refuses("f --as a --address a.example:1 --home keyless", "put your saved member key");
    refuses("f --home keyless --returns", "put your saved member key");
    assert!(!scratch.0.join("keyless").exists());

    keep_only_the_key("b", "b2");
    join("f --as b --address new.example:3 --home b2 --returns");
    assert!(read("b2/cairn.toml").contains("mesh = \"0.0.0.0:3\""));
    assert_eq!(read("b2/addresses.toml"), "b = \"new.example:3\"\n");

    join("f --as e --address e.example:4 --home e");
    join("f --as e --address e.example:5 --home e");
    assert!(read("e/cairn.toml").contains("mesh = \"0.0.0.0:5\""));
    refuses("f --as g --address e.example:5 --home e", "is that of e");
    keep_only_the_key("e", "e2");
    let said = join("f --as e --address e.example:5 --home e2 --returns");
    assert!(said.contains("e returns") && !scratch.0.join("e2/e.request").exists(), "{said}");
}

#[test]
fn a_member_that_corrects_its_port_in_the_file_is_told_where_it_listens() {
    let scratch = Scratch::new("corrected-port");
    let shell = Shell::offline(&scratch.0);
    let run = |line: &str| shell.says(&Vec::from_iter(line.split(' ')));
    run("federation init bikes --members 2 --as a --address a.example:1 --home a --out f");
    let said = run("federation join f --as b --address b.example:2 --home b");
    assert!(!said.contains("still listens"), "{said}");

    let file = scratch.0.join("f");
    let corrected = fs::read_to_string(&file).unwrap().replace("b.example:2", "b.example:3");
    fs::write(&file, corrected).unwrap();
    let said = run("federation join f --home b");
    assert!(said.contains("b still listens on 0.0.0.0:2, and the file has b.example:3"), "{said}");
}
