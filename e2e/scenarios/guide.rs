//! Runs the commands of a guide as its reader would, and compares their output with the guide's.

use std::{collections::VecDeque, env, fs, os::unix, path::PathBuf, process::Command};

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::{
    plugin::search_path,
    scenario::{Scenario, run_program},
};

/// Commands that only look, which a reader repeats until they show what the guide does.
const REPEATABLE: [&str; 2] = ["kubectl get ", "kubectl exec "];

/// A command of a `console` block.
#[derive(Debug, PartialEq)]
struct Step {
    section: String,
    command: String,
    output: Vec<String>,
}

/// The commands of a guide that have not run yet.
pub(crate) struct Guide {
    steps: VecDeque<Step>,
    /// Stands for the root of the repository, and takes the files that the commands write.
    folder: PathBuf,
}

impl Guide {
    /// Reads a guide, whose commands will run in the scenario's namespace.
    pub(crate) fn open(scenario: &Scenario, path: &str) -> anyhow::Result<Self> {
        let steps = steps(&fs::read_to_string(path).with_context(|| format!("reading {path}"))?);
        let folder = run_program(Command::new("mktemp").arg("--directory"), None)?.trim().into();
        let guide = Self { steps: steps.into(), folder };
        for name in ["charts", "examples"] {
            unix::fs::symlink(env::current_dir()?.join(name), guide.folder.join(name))?;
        }
        let kubeconfig = ["config", "view", "--minify", "--flatten"];
        fs::write(guide.folder.join("kubeconfig"), scenario.cluster.kubectl(&kubeconfig, None)?)?;
        fs::write(guide.folder.join("variables"), "")?;
        let namespace = &scenario.namespace;
        guide.shell(&format!("kubectl config set-context --current --namespace {namespace}"))?;
        Ok(guide)
    }

    /// Gives the reader these contexts, each for the cluster and the namespace of a scenario. The first is
    /// the current one.
    pub(crate) fn use_contexts(&self, named: &[(&str, &Scenario)]) -> anyhow::Result<()> {
        let mut clusters = vec![];
        let mut users = vec![];
        let mut contexts = vec![];
        for (name, scenario) in named {
            let view = ["config", "view", "--minify", "--flatten", "--output=json"];
            let own: Value = serde_json::from_str(&scenario.cluster.kubectl(&view, None)?)?;
            clusters.push(json!({ "name": name, "cluster": own["clusters"][0]["cluster"] }));
            users.push(json!({ "name": name, "user": own["users"][0]["user"] }));
            let context = json!({ "cluster": name, "user": name, "namespace": scenario.namespace });
            contexts.push(json!({ "name": name, "context": context }));
        }
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": clusters,
            "users": users,
            "contexts": contexts,
            "current-context": named.first().map(|(name, _)| name),
        });
        Ok(fs::write(self.folder.join("kubeconfig"), kubeconfig.to_string())?)
    }

    /// Replaces a text that the guide calls a placeholder, in the remaining commands.
    pub(crate) fn replace(&mut self, placeholder: &str, text: &str) -> anyhow::Result<()> {
        let is_used = self.steps.iter().any(|step| step.command.contains(placeholder));
        ensure!(is_used, "no command has {placeholder}");
        for step in &mut self.steps {
            step.command = step.command.replace(placeholder, text);
        }
        Ok(())
    }

    /// Moves the commands of a section behind all others.
    pub(crate) fn postpone(&mut self, section: &str) {
        self.steps.make_contiguous().sort_by_key(|step| step.section == section);
    }

    /// Runs the commands of a section, which must be the next one that has any.
    pub(crate) fn follow(&mut self, scenario: &Scenario, section: &str) -> anyhow::Result<()> {
        let next = self.steps.front().map(|step| step.section.as_str());
        ensure!(next == Some(section), "the guide continues with {next:?}, not with {section:?}");
        scenario.print(format!("--- {section}"));
        while let Some(step) = self.steps.pop_front_if(|step| step.section == section) {
            scenario.print(format!("$ {}", step.command));
            let output = if REPEATABLE.iter().any(|it| step.command.starts_with(it)) {
                scenario.until("it prints what the guide shows", || self.run(&step))?
            } else {
                self.run(&step)?
            };
            output.lines().for_each(|line| scenario.print(format!("  {line}")));
        }
        Ok(())
    }

    /// Runs the first remaining command of a section that begins with `prefix`, for guides whose other
    /// commands are alternatives or never end.
    pub(crate) fn run_only(
        &mut self,
        scenario: &Scenario,
        section: &str,
        prefix: &str,
    ) -> anyhow::Result<()> {
        let is_wanted = |step: &Step| step.section == section && step.command.starts_with(prefix);
        let step = self.steps.iter().position(is_wanted).and_then(|at| self.steps.remove(at));
        let step = step.with_context(|| format!("{section:?} has no command {prefix:?}"))?;
        scenario.print(format!("$ {}", step.command));
        self.shell(&step.command).map(drop)
    }

    /// Fails if the guide has further commands.
    pub(crate) fn finish(self) -> anyhow::Result<()> {
        ensure!(self.steps.is_empty(), "these commands have not run: {:?}", self.steps);
        Ok(())
    }

    fn run(&self, step: &Step) -> anyhow::Result<String> {
        let output = self.shell(&step.command)?;
        let command = &step.command;
        let shown = step.output.join("\n");
        ensure!(shows(&shown, &output), "{command} prints\n{output}but the guide shows\n{shown}");
        Ok(output)
    }

    /// Runs a command with the shell variables and in the directory that the earlier ones have set.
    pub(crate) fn shell(&self, command: &str) -> anyhow::Result<String> {
        let script =
            format!("set -aeuo pipefail; . \"$0\"; cd \"$PWD\"\n{command}\nexport -p >\"$0\"");
        let mut bash = Command::new("bash");
        bash.args(["-c", &script]).arg(self.folder.join("variables")).current_dir(&self.folder);
        bash.env("PATH", search_path()?).env("TMPDIR", &self.folder);
        run_program(bash.env("KUBECONFIG", self.folder.join("kubeconfig")), None)
    }
}

impl Drop for Guide {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn steps(page: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut section = "";
    let mut is_console = false;
    for line in page.replace("\\\n", "").lines() {
        if line.starts_with("```") {
            is_console = line == "```console";
        } else if !is_console {
            section = line.strip_prefix("## ").unwrap_or(section);
        } else if let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { section: section.into(), command: command.into(), output: vec![] });
        } else if let Some(step) = steps.last_mut() {
            step.output.push(line.into());
        }
    }
    steps
}

/// Whether the output has the words that are shown. `…` stands for any number of words. Heights, times
/// and ids differ between runs, so a word with a digit stands for any other with a digit, or for a key.
fn shows(shown: &str, output: &str) -> bool {
    fn fits(shown: &[&str], output: &[&str]) -> bool {
        let varies = |word: &str| word.contains(|c: char| c.is_ascii_digit()) || word.len() >= 43;
        match (shown, output) {
            (["…", rest @ ..], _) => (0..=output.len()).any(|at| fits(rest, &output[at..])),
            ([one, shown @ ..], [other, output @ ..]) => {
                (one == other || varies(one) && varies(other)) && fits(shown, output)
            }
            _ => shown.is_empty() && output.is_empty(),
        }
    }
    let [shown, output] = [shown, output].map(|it| Vec::from_iter(it.split_whitespace()));
    fits(&shown, &output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_console_blocks_have_steps() {
        let page = "## One\n```sh\nmake\n```\n## Two\n```console\n$ a \\\n b\nc\n```\ntext\n";
        let step = Step { section: "Two".into(), command: "a  b".into(), output: vec!["c".into()] };
        assert_eq!(steps(page), [step]);
    }

    #[test]
    fn output_may_differ_only_in_numbers_and_where_it_is_left_out() {
        assert!(shows("…\nheight 12\n…", "a b\nheight   7"));
        for other in ["height null", "height", "height 7 failed", "width 12", ""] {
            assert!(!shows("height 12", other), "{other}");
        }
    }
}
