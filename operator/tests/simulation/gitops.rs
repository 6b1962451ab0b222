//! What Flux and Argo CD make of a ledger. Lua 5.1, the version of Argo CD, runs the health check.

use std::{
    io::Write,
    process::{Command, Stdio},
};

use serde_json::{Value, json};

use super::{serving::settled, set, simulation::Simulation};

const LUA: &str = "lua5.1";
const HEALTH: &str = include_str!("../../../examples/argo-cd/health.lua");

fn edit(simulation: &mut Simulation, pointer: &str, value: &str) {
    set(simulation, pointer, value).expect("an edit");
    simulation.pass(usize::MAX);
}

fn wait(simulation: &mut Simulation) {
    simulation.settle(|_, _| {}).expect("it settles");
    simulation.now += jiff::SignedDuration::from_hours(1);
    simulation.settle(|_, _| {}).expect("it settles");
}

fn breaks(simulation: &mut Simulation, how: &str) {
    simulation.broken.insert("bob".into(), how.into());
    wait(simulation);
}

/// As if the TiKV with the blocks is gone.
pub(crate) fn lose_store(simulation: &mut Simulation) {
    for name in ["alice", "bob", "carol", "dave"] {
        simulation.broken.insert(name.into(), "unready".into());
    }
    wait(simulation);
}

/// Begins an update, and runs it until a pod is gone.
fn restart_one(simulation: &mut Simulation) {
    let pods = simulation.pods.len();
    edit(simulation, "/image/tag", "next");
    for _ in 0..10 {
        simulation.tick();
        let pass = simulation.pass(usize::MAX);
        if simulation.pods.len() < pods {
            break;
        }
        simulation.wait_after(&pass, 15);
    }
    assert_eq!(simulation.pods.len(), pods - 1);
    simulation.run_nodes();
    simulation.pass(usize::MAX);
}

/// What happens; which of `Reconciling` and `Stalled` is true, and why; the beginning of the health in Argo CD.
type Row = (fn(&mut Simulation), &'static str, &'static str);

#[rustfmt::skip]
const TABLE: &[Row] = &[
    (|_| {},                                             "",                          "Healthy Ready"),
    (|s| s.cluster.status = None,                        "",                          "Progressing the operator"),
    (|s| s.cluster.metadata.generation = Some(2),        "",                          "Progressing the operator"),
    (|s| edit(s, "/image/tag", "next"),                  "Reconciling Updating",      "Progressing Updating"),
    (|s| edit(s, "/validators/0/name", "Alice"),         "Stalled SpecInvalid",       "Degraded SpecInvalid"),
    (|s| edit(s, "/api/gateway/name", "public"),         "Stalled CRDMissing",        "Degraded CRDMissing"),
    (|s| edit(s, "/validators/0/power", "2"),            "Reconciling ElectionAwaited", "Progressing ElectionAwaited"),
    (|s| { edit(s, "/image/tag", "crashing"); wait(s) }, "Stalled UpdateHalted",      "Degraded UpdateHalted"),
    (|s| { edit(s, "/image/tag", "crashing"); wait(s); edit(s, "/image/tag", "next") },
                                                         "Reconciling ConfigRejected", "Progressing ConfigRejected"),
    (|s| { edit(s, "/update/strategy", "Supervised"); edit(s, "/image/tag", "next") },
                                                         "Reconciling AwaitingApproval", "Suspended AwaitingApproval"),
    (|s| { edit(s, "/suspend", "true"); wait(s) },       "",                          "Suspended Suspended"),
    (|s| edit(s, "/paused", "true"),                     "",                          "Suspended Paused"),
    (|s| breaks(s, "unscheduled"),                       "Reconciling Unschedulable", "Degraded Unschedulable"),
    (|s| breaks(s, "silent"),                            "Reconciling NotVoting",     "Degraded NotVoting"),
    (|s| breaks(s, "full"),                              "Reconciling DiskFull",      "Degraded DiskFull"),
    (|s| { lose_store(s); edit(s, "/image/tag", "next") }, "Reconciling NoQuorum",    "Degraded NoQuorum"),
    (|s| { lose_store(s); edit(s, "/suspend", "true") }, "Reconciling Suspending",    "Suspended Suspending"),
    (|s| { *s = crate::audits::settled(&["alice", "bob", "carol"]); restart_one(s) },
                                                         "Reconciling NoQuorum",      "Progressing NoQuorum"),
];

/// Reports the skip if Lua is missing.
pub(crate) fn has_lua() -> bool {
    let has_lua = Command::new(LUA).arg("-v").output().is_ok();
    if !has_lua {
        cairn_testing::report_skip(
            "the health check for Argo CD",
            "Lua is missing: apt-get install lua5.1",
        );
    }
    has_lua
}

#[test]
fn flux_and_argo_cd_tell_waiting_from_failure() {
    let has_lua = has_lua();
    for (row, (happens, for_flux, for_argo)) in TABLE.iter().enumerate() {
        let mut simulation = settled();
        happens(&mut simulation);
        let conditions = simulation.cluster.status.iter().flat_map(|status| &status.conditions);
        let abnormal: String = conditions
            .filter(|it| ["Reconciling", "Stalled"].contains(&&*it.type_) && it.status == "True")
            .map(|it| [&*it.type_, &*it.reason].join(" "))
            .collect();
        assert_eq!(abnormal, *for_flux, "row {row}");
        if has_lua {
            let health = health(&json!(simulation.cluster));
            assert!(health.starts_with(for_argo), "row {row}: {health}");
        }
    }
}

/// Runs the health check without the libraries that Argo CD leaves out.
pub(crate) fn health(object: &Value) -> String {
    let lua = Command::new(LUA).arg("-").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut lua = lua.expect("Lua runs");
    let program = format!(
        "local health = setfenv(function()\n{HEALTH}\nend, {{ obj = {}, ipairs = ipairs }})()
         print(health.status .. ' ' .. health.message)",
        literal(object)
    );
    lua.stdin.take().expect("Lua runs").write_all(program.as_bytes()).expect("Lua runs");
    String::from_utf8(lua.wait_with_output().expect("Lua runs").stdout).expect("Lua runs")
}

/// A value in Lua's notation.
fn literal(value: &Value) -> String {
    let entries: Vec<_> = match value {
        Value::Object(fields) => {
            fields.iter().map(|(key, value)| format!("[{key:?}] = {}", literal(value))).collect()
        }
        Value::Array(items) => items.iter().map(literal).collect(),
        Value::Null => return "nil".into(),
        scalar => return scalar.to_string(),
    };
    format!("{{ {} }}", entries.join(", "))
}
