//! Runs `kubectl cairn`, which was built beside this program.

use std::{env, path::PathBuf, process::Command};

use anyhow::{Context, ensure};

use crate::{
    federation::Federation,
    scenario::{Scenario, run_program},
};

/// The folder of this program, `cairn` and the plugin.
fn programs() -> anyhow::Result<PathBuf> {
    Ok(env::current_exe()?.parent().context("a program is in a folder")?.to_owned())
}

/// A `PATH` on which those programs come first.
pub(crate) fn search_path() -> anyhow::Result<String> {
    Ok(format!("{}:{}", programs()?.display(), env::var("PATH")?))
}

impl Scenario<'_> {
    /// Runs a command of the plugin that has to succeed, and prints its output.
    pub(crate) fn plugin(&self, arguments: &[&str]) -> anyhow::Result<String> {
        self.print(format!("$ kubectl cairn {}", arguments.join(" ")));
        let output = run_program(&mut self.plugin_command(arguments)?, None)?;
        output.lines().for_each(|line| self.print(format!("  {line}")));
        Ok(output)
    }

    fn plugin_command(&self, arguments: &[&str]) -> anyhow::Result<Command> {
        let mut command = self.cluster.command("kubectl");
        command.arg("cairn").args(arguments).args(["--namespace", &self.namespace]);
        // Files that it writes stay among the build's.
        command.env("PATH", search_path()?).current_dir(programs()?);
        Ok(command)
    }
}

impl Federation {
    /// Checks that `kubectl cairn status` has a next step for each condition that needs attention, and
    /// returns its output.
    pub(crate) fn is_explained(&self, scenario: &Scenario) -> anyhow::Result<String> {
        // Its exit code is 1 unless the ledger is ready.
        let output = scenario.plugin_command(&["status", &self.name])?.output()?;
        let screen = String::from_utf8(output.stdout)?;
        let failed = String::from_utf8_lossy(&output.stderr);
        let (_, below) =
            screen.split_once("VERSION\n").with_context(|| format!("{screen}{failed}"))?;
        for part in below.split("\n\n").skip(1) {
            ensure!(
                part.contains("    -> ") || part.contains("Nothing needs"),
                "no next step: {screen}"
            );
        }
        Ok(screen)
    }
}
