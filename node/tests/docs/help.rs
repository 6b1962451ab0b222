//! The help of `cairn`: its groups, its examples, and the earlier spellings of its flags.

use cairn_node::cli::{self, help};
use clap::Command;

use crate::commands::{in_shell, words};

const KEY: &str = "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD";

/// The examples take these from the table `[names]` of a profile.
const NAMES: &str = "PUBLICKEY alice artist auditor buyer carol carrier collector cutter gallery lab mine-a mine-b mine-c \
                     registry regulator supplier wind-park";

/// A command and all commands below it, each with its full name.
pub(crate) fn with_subcommands<'a>(name: &str, command: &'a Command) -> Vec<(String, &'a Command)> {
    let below = command.get_subcommands().filter(|sub| sub.get_name() != "help");
    let below = below.flat_map(|sub| with_subcommands(&format!("{name} {}", sub.get_name()), sub));
    std::iter::once((name.to_owned(), command)).chain(below).collect()
}

/// The arguments that the program gets, with values in place of the placeholders and names.
fn arguments(line: &str) -> Vec<String> {
    let id = "01".repeat(32);
    let filled = |part: &str| {
        let word = part.trim_end_matches([',', '+', ':', '=']);
        let value = match word {
            "ID" | "TX" | "HASH" => id.clone(),
            "digest.txt" => format!("cairn-digest:{id}:7:{id}"),
            // Joint owners must differ.
            "bob" => "FzoXmNec8U58utZMQEFGcsXrtCwzGhE5eoU8vv9SNYNG".to_owned(),
            name if NAMES.split(' ').any(|it| it == name) => KEY.to_owned(),
            other => other.to_owned(),
        };
        value + &part[word.len()..]
    };
    let typed = words(line).into_iter().take_while(|word| word != "<");
    typed.map(|word| word.split_inclusive([',', '+', ':', '=']).map(filled).collect()).collect()
}

#[test]
fn the_groups_have_each_command_once() {
    let mut program = cli::command();
    let mut commands = Vec::from_iter(program.get_subcommands().map(|it| it.get_name().to_owned()));
    let shown = program.render_help().to_string();
    let in_groups = shown.split("\nOptions:").next().unwrap().lines();
    let mut listed =
        Vec::from_iter(in_groups.filter_map(|it| it.strip_prefix("  ")?.split(' ').next()));
    assert_eq!(listed, help::GROUPS.iter().flat_map(|it| it.commands).copied().collect::<Vec<_>>());
    listed.sort_unstable();
    commands.sort_unstable();
    assert_eq!(listed, commands, "GROUPS in node/program/cli/src/help.rs needs each command once");
}

#[test]
fn each_section_of_the_help_belongs_to_one_command() {
    let program = cli::command();
    let mut unused = Vec::from_iter(with_subcommands("cairn", &program).into_iter().map(|it| it.0));
    for section in help::sections() {
        let at = unused.iter().position(|name| name == section.command);
        unused.remove(at.unwrap_or_else(|| panic!("{} is unknown, or repeated", section.command)));
    }
}

#[test]
fn every_command_has_an_example_and_every_example_parses() {
    let program = cli::command();
    let mut broken = Vec::new();
    for (name, command) in with_subcommands("cairn", &program) {
        let text = command.get_after_help().cloned().unwrap_or_default().to_string();
        let text = text.replace("\\\n", " ");
        let lines = Vec::from_iter(text.lines().flat_map(in_shell));
        let has_own = lines.iter().any(|line| format!("{line} ").starts_with(&format!("{name} ")));
        if !has_own && !command.is_subcommand_required_set() {
            broken.push(format!("{name} has no example in node/program/cli/src/help/"));
        }
        for line in lines {
            let parsed = cli::command().try_get_matches_from(arguments(line));
            broken.extend(parsed.err().map(|error| format!("{line}\n{error}")));
        }
    }
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
}

/// The operator of 0.4.0 passes these two, also to a newer image.
#[test]
fn the_flags_in_the_pods_of_the_last_release_are_the_only_hidden_ones() {
    fn hidden(command: &Command) -> Vec<String> {
        let own = command.get_arguments().flat_map(|flag| flag.get_aliases().unwrap_or_default());
        let own = own.map(|alias| format!("{} --{alias}", command.get_name()));
        own.chain(command.get_subcommands().flat_map(hidden)).collect()
    }
    assert_eq!(hidden(&cli::command()), ["create --to", "restore --data"]);
}
