//! `cairn-alert-tests FOLDER` writes the unit tests that `make test-alerts` gives to `promtool`.
//!
//! The tests of all clusters name the files of `dashboards/rules`, so the caller copies those into the folder.

use std::{env, error::Error, fs, path::PathBuf};

use cairn_dashboards::rules::{self, Interval, Scope};

const RULE_FILES: [&str; 2] = ["cairn-validators.yaml", "cairn-operator.yaml"];
/// The rules of the PrometheusRule that the operator writes for [`ONE_CLUSTER`].
const ONE_CLUSTER_FILE: &str = "one-cluster.yaml";
/// The namespace and the cluster that the tests' series have.
const ONE_CLUSTER: Scope<'_> = Scope::One("ledgers", "demo");

fn main() -> Result<(), Box<dyn Error>> {
    let folder = PathBuf::from(env::args_os().nth(1).ok_or("usage: cairn-alert-tests FOLDER")?);
    let files = [
        ("tests.yaml", rules::tests(&RULE_FILES, Scope::All, Interval::Minute)),
        ("tests-hourly.yaml", rules::tests(&RULE_FILES, Scope::All, Interval::Hour)),
        (ONE_CLUSTER_FILE, rules::file(&rules::validators(), ONE_CLUSTER)),
        (
            "tests-one-cluster.yaml",
            rules::tests(&[ONE_CLUSTER_FILE], ONE_CLUSTER, Interval::Minute),
        ),
    ];
    fs::create_dir_all(&folder)?;
    for (name, text) in files {
        fs::write(folder.join(name), text)?;
    }
    Ok(())
}
