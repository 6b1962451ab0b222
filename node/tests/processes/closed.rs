//! New nodes and gateways are closed, and their own organisation can call them. One that would be open by accident does
//! not start.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
};

use cairn_testing::{KillOnDrop, files_below};

use super::{
    commands::{Shell, text},
    federation::{Federation, Scratch, free_ports, place, until},
};

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

/// The status of a `GET`, from a client that trusts only the certificate in this directory.
fn status(directory: &Path, url: &str, headers: &[(&str, &str)]) -> Option<u16> {
    let authorities = cairn_base::http::read_authorities(&directory.join("tls.crt")).unwrap();
    let settings = cairn_base::http::settings(cairn_base::http::tls(Some(&authorities)));
    let mut request = settings.proxy(None).build().new_agent().get(url);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    Some(request.call().ok()?.status().as_u16())
}

#[test]
fn a_stranger_reads_an_asset_of_a_public_class_with_the_command() {
    let mut federation = Federation::start("public-class", 1);
    let node = &mut federation.nodes[0];
    let shell = Shell::at(&node.directory, node.api);
    let says = |line: &str| shell.says(&Vec::from_iter(line.split(' ')));
    shell.key("a.key");
    says("class create stone --unique serial --key a.key");
    says("class create ore --unique serial --key a.key");
    says(r#"asset create --class ore --data {"serial":"L"} --key a.key"#);
    says(r#"asset split ore/L --class stone --part {"serial":"S-1"} --key a.key"#);
    let [class, lot, stone] = [["class", "stone"], ["asset", "ore/L"], ["asset", "stone/S-1"]]
        .map(|[command, name]| text(&shell.value(&[command, "show", name]), "id").to_owned());
    node.stop();
    node.edit_config(|config| format!("api.public_classes = ['{class}']\n{config}"));
    node.start_and_serve();
    until("the class is public", || node.asks(node.api, "/api/v2/assets").filter(|it| it.0 == 200));

    let shown = says("asset show stone/S-1");
    assert!(shown.contains(&lot) && !shown.contains("retiring"), "{shown}");
    assert!(shown.contains("you may read only some classes"), "{shown}");
    let shown = shell.value(&["asset", "show", "stone/S-1"]);
    assert!(
        shown["children_complete"] == false && shown["statements_complete"] == false,
        "{shown}"
    );
    assert!(says("asset history stone/S-1 --since 2020-01-01").contains(&stone));
    assert!(!says("asset history stone/S-1 --until 2020-01-01").contains(&stone));
    assert!(shell.fails(1, &["asset", "show", &lot]).contains("there is no asset"));
    node.trust().verify(says(&format!("asset receipt {stone}")).as_bytes()).unwrap();
}

#[test]
fn a_founded_validator_and_its_gateway_serve_only_their_organisation() {
    let scratch = Scratch::new("closed");
    let mut node = place(&scratch.0, 0);
    fs::remove_dir(node.data()).unwrap();
    let home = node.directory.clone();
    let shell = Shell::offline(&scratch.0);
    let line = "federation init bikes --members 1 --as validator-0 --address alice.example --home validator-0";
    shell.says(&Vec::from_iter(line.split(' ')));
    let profile = home.join("profile.toml");
    for file in [node.config(), profile.clone()] {
        let mut text = fs::read_to_string(&file).unwrap().replace("0.0.0.0", "127.0.0.1");
        for (usual, port) in (9984..).zip([node.api, node.events, node.admin, node.mesh]) {
            text = text.replace(&format!(".1:{usual}"), &format!(".1:{port}"));
        }
        fs::write(file, text).unwrap();
    }
    node.start_and_serve();

    let settings: toml::Table = fs::read_to_string(&profile).unwrap().parse().unwrap();
    let key = settings["api_key"].as_str().unwrap().rsplit('=').next().unwrap().trim();
    let key = ("cairn-key", key);
    let api = format!("https://127.0.0.1:{}/api/v2/status", node.api);
    let blocks = format!("http://127.0.0.1:{}/blocks?from=1", node.admin);
    for url in [&api, &blocks] {
        assert_eq!(status(&home, url, &[]), Some(401), "{url}");
        assert_eq!(status(&home, url, &[key]), Some(200), "{url}");
        assert_eq!(status(&home, url, &[key, ("host", "alice.example")]), Some(200), "{url}");
        assert_eq!(status(&home, url, &[key, ("host", "bob.example")]), Some(403), "{url}");
    }
    let with_profile = |line: &str| -> Command {
        let mut command = shell.command(&Vec::from_iter(line.split(' ')));
        command.env_remove("CAIRN_URL").env("CAIRN_PROFILE", &profile).stdout(Stdio::null());
        command
    };
    shell.key("issuer.key");
    assert!(with_profile("asset create --key issuer.key --data {}").status().unwrap().success());

    let backup = format!("backup create --to backup --admin 127.0.0.1:{}", node.admin);
    assert!(with_profile(&backup).status().unwrap().success());

    let made = shell.value(&["gateway", "init", "--dir", "g", "--host", "pay.example"]);
    let key_file = scratch.0.join(text(&made, "api_key_file"));
    let [port] = free_ports();
    let line = format!("gateway --config g/gateway.toml --listen 127.0.0.1:{port}");
    let _gateway = KillOnDrop(with_profile(&line).spawn().unwrap());
    let url = format!("https://127.0.0.1:{port}/v1/accounts/bank/balances");
    let ask = |headers: &[(&str, &str)]| status(&scratch.0.join("g"), &url, headers);
    assert_eq!(until("the gateway listens", || ask(&[])), 401);
    assert_eq!(ask(&[key]), Some(401), "the validator's key is not the gateway's");
    let own_key = fs::read_to_string(&key_file).unwrap();
    let key = ("cairn-key", own_key.trim());
    assert_eq!(ask(&[key, ("host", "pay.example")]), Some(200));
    assert_eq!(ask(&[key, ("host", "bob.example")]), Some(403));

    assert!(node.stop().success());
    assert_eq!(mode(&node.data()), 0o700);
    for file in
        files_below(&node.data()).into_iter().chain([profile, key_file, home.join("tls.key")])
    {
        assert_eq!(mode(&file), 0o600, "{}", file.display());
    }
}

#[test]
fn a_node_that_would_be_open_by_accident_names_the_step() {
    let mut federation = Federation::found("open-node", 1);
    let node = &mut federation.nodes[0];
    let config = fs::read_to_string(node.config()).unwrap();
    fs::write(node.directory.join("keys.toml"), "").unwrap();
    let opened = |port: &str| {
        config.replace(&format!("{port} = \"127.0.0.1"), &format!("{port} = \"0.0.0.0"))
    };
    for (port, section, step) in [
        ("api", "", "anonymous = [\"read\", \"write\"]"),
        ("api_events", "", "listen.api_events"),
        ("api", "[api.keys]\nfile = 'keys.toml'", "plaintext = true"),
    ] {
        fs::write(node.config(), format!("{}\n{section}", opened(port))).unwrap();
        let ended = node.fails();
        assert!(ended.code == Some(10) && ended.said.contains(step), "{ended:?}");
    }
    fs::write(node.config(), opened("api") + "\n[api]\nanonymous = ['read', 'write']").unwrap();
    fs::set_permissions(node.data(), fs::Permissions::from_mode(0o775)).unwrap();
    node.start_and_serve();
    node.commits();
    assert_eq!(mode(&node.data()), 0o770, "an existing directory keeps only its group");

    let shell = Shell::at(&node.directory, node.api);
    let admin = format!("127.0.0.1:{}", node.admin);
    shell.says(&["backup", "create", "--to", "backup", "--admin", &admin]);
    let backup = node.directory.join("backup");
    assert_eq!(mode(&backup), 0o700);
    assert!(files_below(&backup).iter().all(|file| mode(file) == 0o600));

    assert!(node.stop().success());
    fs::write(node.config(), opened("api")).unwrap();
    assert!(shell.fails(10, &["doctor", "--config", "cairn.toml"]).contains("anonymous"));
}

#[test]
fn a_gateway_that_would_be_open_by_accident_names_the_step() {
    let scratch = Scratch::new("open-gateway");
    let shell = Shell::offline(&scratch.0);
    shell.says(&["gateway", "init"]);
    let file = scratch.0.join("gateway.toml");
    let made = fs::read_to_string(&file).unwrap();
    let bare = made.split("[api").next().unwrap();
    let open = "api.anonymous = ['read', 'write']\n";
    for (config, listen, step) in [
        (bare.to_owned(), "127.0.0.1:0", "anonymous = [\"read\", \"write\"]"),
        (format!("{bare}{open}"), "0.0.0.0:0", "set api.keys"),
        (format!("{bare}{open}api.hosts = ['pay.example']"), "127.0.0.1:0", "set api.keys"),
        (format!("{open}{made}"), "127.0.0.1:0", "remove it"),
        (made.clone(), "0.0.0.0:0", "plaintext = true"),
    ] {
        fs::write(&file, config).unwrap();
        let said = shell.fails(10, &["gateway", "--config", "gateway.toml", "--listen", listen]);
        assert!(said.contains(step), "{said}");
    }
}
