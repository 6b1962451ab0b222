//! `kubectl cairn` against the API server and the chart's policies. The tests write the status themselves.

use std::{
    fs,
    io::Write,
    path::PathBuf,
    process::{Command, Stdio},
};

use cairn_ledger::signature::SigningKey;

use super::{
    policies::{FOUR, NAMESPACE, policies},
    *,
};

mod federation;
mod reopen;
mod save_keys;

/// A ledger of a, b, c and d, and a directory at the front of the plugin's PATH.
struct Ledger {
    name: &'static str,
    directory: PathBuf,
}

fn kubectl(line: &[&str], input: &Value) -> Result<String, String> {
    let input = if input.is_null() { String::new() } else { input.to_string() };
    policies().kubectl_with(&[&["-n", NAMESPACE], line].concat(), &input)
}

fn create(object: &Value) {
    kubectl(&["create", "-f", "-"], object).unwrap();
}

fn key(seed: u8) -> String {
    SigningKey::from_seed([seed; 32]).public().to_string()
}

impl Ledger {
    fn new(name: &'static str) -> Self {
        create(&cluster(name, FOUR));
        let ledger = Self { name, directory: policies().directory.join(name) };
        fs::create_dir_all(&ledger.directory).unwrap();
        ledger.report_d("ready", true.into());
        ledger
    }

    /// Reports that all vote, with another value in one field of d.
    fn report_d(&self, field: &str, value: Value) {
        let member = |(seed, name): (u8, &str)| {
            json!({
                "name": name, "role": "Validator", "ready": true, "power": 1,
                "consensusKey": key(seed), "memberKey": key(seed + 10),
            })
        };
        let mut members: Vec<_> = (1..).zip(["a", "b", "c", "d"]).map(member).collect();
        members[3][field] = value;
        let status = json!({ "status": { "observedGeneration": 1, "members": members } });
        let patch = format!("--patch={status}");
        kubectl(
            &["patch", "bcc", self.name, "--subresource=status", "--type=merge", &patch],
            &Value::Null,
        )
        .unwrap();
    }

    fn spec(&self, path: &str) -> String {
        let output = format!("--output=jsonpath={{.spec.{path}}}");
        kubectl(&["get", "bcc", self.name, &output], &Value::Null).unwrap()
    }

    /// Another process writes it: a file that a thread of this one has open may not be executable.
    fn script(&self, name: &str, text: &str) {
        let write = r#"printf '#!/bin/bash\n%s\n' "$1" >$0 && chmod +x $0"#;
        let mut shell = Command::new("sh");
        assert!(
            shell
                .args(["-c", write, name, text])
                .current_dir(&self.directory)
                .status()
                .unwrap()
                .success()
        );
    }

    /// Its output and its error output; only the latter if it fails.
    fn plugin(&self, line: &str, answer: &str) -> Result<(String, String), String> {
        let Servers { programs, kubeconfig, directory, .. } = policies();
        // Away from the real `cairn`, which it would prefer to that of the PATH.
        let plugin = self.directory.join("kubectl-cairn");
        let built = env!("CARGO_BIN_EXE_kubectl-cairn");
        if !plugin.exists() && fs::hard_link(built, &plugin).is_err() {
            Command::new("cp").arg(built).arg(&plugin).status().unwrap();
        }
        let path = format!("{}:{}:/usr/bin:/bin", self.directory.display(), programs.display());
        let mut command = Command::new(plugin);
        command.args(["-n", NAMESPACE]).args(line.split(' ')).current_dir(&self.directory);
        command.env("PATH", path).env("KUBECONFIG", kubeconfig).env("HOME", directory);
        command.env("KUBECTL", programs.join("kubectl"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.spawn().unwrap();
        let _ = process.stdin.take().unwrap().write_all(answer.as_bytes());
        let done = process.wait_with_output().unwrap();
        let [output, said] = [done.stdout, done.stderr].map(|it| String::from_utf8(it).unwrap());
        if done.status.success() { Ok((output, said)) } else { Err(said) }
    }

    fn refuses(&self, line: &str, words: &str) {
        let said = self.plugin(line, "").expect_err(line);
        assert!(said.contains(words), "{line}: {said}");
    }
}

#[test]
fn fence_asks_before_it_takes_the_quorum_and_passes_warnings_on() {
    let ledger = Ledger::new("fence");
    assert_eq!(ledger.plugin("fence fence a", "").unwrap().1, "");
    ledger.refuses("fence fence b", "without a, b, 2 of 4");
    assert_eq!(ledger.spec("fencedValidators[*]"), "a");
    assert!(ledger.plugin("fence fence b", "y\n").unwrap().1.contains("NoQuorum: fenced"));
    for line in ["unfence fence a", "unfence fence b", "unfence fence b"] {
        ledger.plugin(line, "").unwrap();
    }
    ledger.report_d("message", "it does not vote".into());
    ledger.refuses("fence fence c", "without c, d, 2 of 4");
    ledger.plugin("fence fence c --yes", "").unwrap();
    assert_eq!(ledger.spec("fencedValidators[*]"), "c");
}

#[test]
fn an_edit_survives_writes_of_the_status_and_keeps_the_edits_of_others() {
    let ledger = Ledger::new("race");
    ledger.script("kubectl", r#"
        if [ $2 = patch ]; then
          $KUBECTL $1 patch bcc race --subresource=status --type=merge -p '{"status":{"leader":"'$$'"}}'
          mkdir once && $KUBECTL $1 patch bcc race --type=json -p '[{"op":"remove","path":"/spec/validators/0"}]'
        fi &>/dev/null
        exec $KUBECTL "$@""#);
    assert!(ledger.plugin("members remove race c", "").unwrap().1.contains("NoByzantineTolerance"));
    ledger.plugin("members add race e", "").unwrap();
    assert_eq!(ledger.spec("validators[*].name"), "b d e");
    ledger.refuses("members add race UPPER", "spec.validators[3].name");
    ledger.plugin("approve race", "").unwrap();
}

#[test]
fn restart_passes_the_budget_only_for_a_validator_without_a_vote() {
    let ledger = Ledger::new("restart");
    let run = |line: &str| kubectl(&line.split(' ').collect::<Vec<_>>(), &Value::Null);
    let _ = run("create serviceaccount default");
    for pod in ["restart-a-0", "restart-d-0"] {
        run(&format!("run {pod} --image=none --labels=test=restart")).unwrap();
        let running = r#"{"status":{"phase":"Running"}}"#;
        run(&format!("patch pod {pod} --subresource=status -p {running}")).unwrap();
    }
    run("create pdb restart --selector=test=restart --min-available=3").unwrap();
    let counted = r#"{"status":{"observedGeneration":1,"desiredHealthy":3}}"#;
    run(&format!("patch pdb restart --subresource=status -p {counted}")).unwrap();
    ledger.refuses("restart restart d --yes", "disruption budget");
    ledger.report_d("role", "Pending".into());
    ledger.plugin("restart restart d", "").unwrap();
    run("delete pdb restart").unwrap();
    ledger.refuses("restart restart a", "2 of 3");
    assert_eq!(run("get pods -l test=restart -o name").unwrap(), "pod/restart-a-0\n");
    ledger.plugin("restart restart a --yes", "").unwrap();
    assert_eq!(run("get pods -l test=restart -o name").unwrap(), "");
}

#[test]
fn the_entries_are_complete_and_fit_into_another_manifest() {
    let ledger = Ledger::new("entry");
    ledger.refuses("members entry entry", "--admin-domain");
    let line = "members entry entry --admin-domain acme";
    ledger.report_d("endpoint", "[2001:db8::1]:9987".into());
    let entries = yaml(&ledger.plugin(line, "").unwrap().0);
    assert_eq!(entries[0]["endpoint"], format!("entry-a.{NAMESPACE}.svc:9987"));
    let expected = json!({
        "name": "d", "consensusKey": key(4), "memberKey": key(14), "power": 1,
        "endpoint": "[2001:db8::1]:9987", "adminDomain": "acme",
    });
    assert_eq!(entries[3], expected);
    create(&cluster("entry-other", &format!("federation: {{members: {entries}}}")));
    ledger.report_d("memberKey", Value::Null);
    ledger.refuses(line, "d has not reported its keys");
}

/// There is no kubelet, so a script stands for `port-forward`: it fills both pipes and ends. That of d fails.
#[test]
fn top_empties_the_pipes_of_its_forwards_and_opens_them_again_on_their_ports() {
    let ledger = Ledger::new("top");
    ledger.script(
        "kubectl",
        r#"
        [ $2 = port-forward ] || exec $KUBECTL "$@"
        [ $6 = 0:9986 ] || { echo $$ >again-${6%:*}; exec sleep 100; }
        [ $5 != pod/top-d-0 ] || { echo not running >&2; exit 1; }
        echo "Forwarding from 127.0.0.1:$(printf %d "'${5:8}") -> 9986"
        head -c 200000 /dev/zero && head -c 200000 /dev/zero >&2 || exec sleep 100"#,
    );
    ledger.script(
        "cairn",
        r"
        for address in ${3//,/ }; do
          until [ -s again-${address#*:} ]; do ((SECONDS < 30)) || exit 1; sleep 0.1; done
        done
        cat again-*",
    );
    let (forwards, said) = ledger.plugin("top top", "").unwrap();
    assert_eq!((forwards.lines().count(), &*said), (4, "d: not running\n"));
    assert!(forwards.lines().all(|pid| !fs::exists(format!("/proc/{pid}")).unwrap()));
}
