//! The groups of `cairn --help`, and the notes and examples of every command.
//!
//! The summary of a command and the help of its flags are the doc comments of its clap types. Everything else is in
//! `help/`, one file for each group. There, a line such as `# cairn asset create` begins a section: notes, which only
//! `--help` shows, and then `Examples:`. Lines of the notes that are indented keep their layout in
//! docs/reference/cli.md, which is generated from the result.

use std::fmt::Write;

use clap::{Command, builder::StyledStr};

/// Commands under one heading.
#[derive(Debug)]
pub struct Group {
    /// The heading.
    pub heading: &'static str,
    /// The names of its commands, in the order in which they are shown.
    pub commands: &'static [&'static str],
    sections: &'static str,
}

/// Every subcommand of `cairn` is in one group.
#[rustfmt::skip]
pub const GROUPS: &[Group] = &[
    Group { heading: "Get started",   sections: include_str!("help/start.txt"),   commands: &["dev", "logs", "key", "profile"] },
    Group { heading: "Write",         sections: include_str!("help/write.txt"),   commands: &["asset", "class", "record", "swap", "escrow", "group", "attest", "authority", "custody", "tx", "gateway"] },
    Group { heading: "Read",          sections: include_str!("help/read.txt"),    commands: &["query", "balance", "statement", "watch", "sink"] },
    Group { heading: "Privacy",       sections: include_str!("help/privacy.txt"), commands: &["reader", "open", "erase", "erasure"] },
    Group { heading: "Verify",        sections: include_str!("help/verify.txt"),  commands: &["verify", "trust", "digest"] },
    Group { heading: "Govern",        sections: include_str!("help/govern.txt"),  commands: &["genesis", "federation", "policy", "observer"] },
    Group { heading: "Other ledgers", sections: include_str!("help/ledgers.txt"), commands: &["link", "move"] },
    Group { heading: "Operate",       sections: include_str!("help/operate.txt"), commands: &["node", "status", "top", "doctor", "support", "backup", "export", "import", "tikv"] },
    Group { heading: "This program",  sections: include_str!("help/program.txt"), commands: &["version", "completions", "man", "openapi"] },
];

const FOOTER: &str = "\
Try it:
  cairn dev                       # four validators on this machine, until Ctrl-C
  cairn key new --out alice.key   # in a second terminal
  cairn asset create --key alice.key --data '{\"bicycle\": {\"serial\": \"A-17\"}}'
  cairn query assets

`cairn COMMAND --help` explains a command, with examples.

Exit codes: 0 success, 1 failure, 2 invalid command line, 3 a node needs a person, 10 configuration or profile,
11 genesis, 12 data directory in use or of another chain, 13 port in use, 14 disk full, 15 corrupt record,
16 data of a later version, 17 storage failed, 18 key, 19 signing state in use, 20 safety violated,
130 Ctrl-C.";

/// The text of `help/` for one command.
#[derive(Clone, Copy, Debug)]
pub struct Section {
    /// The command, such as `cairn asset create`.
    pub command: &'static str,
    /// Paragraphs; may be empty.
    pub notes: &'static str,
    /// Indented lines of a shell; empty for a command that only has subcommands.
    pub examples: &'static str,
}

/// All sections of `help/`.
pub fn sections() -> impl Iterator<Item = Section> {
    GROUPS.iter().flat_map(|group| group.sections.trim_start_matches("# ").split("\n# ")).map(
        |text| {
            let (command, rest) = text.split_once('\n').unwrap_or((text, ""));
            let (notes, examples) = rest.split_once("\nExamples:\n").unwrap_or((rest, ""));
            Section { command, notes: notes.trim(), examples: examples.trim_end() }
        },
    )
}

/// Adds groups, notes and examples to the definition that clap has derived.
pub(crate) fn attach(program: Command) -> Command {
    let template = template(&program);
    let sections = Vec::from_iter(sections());
    let program = program.help_template(template).after_help(FOOTER);
    program.mut_subcommands(|command| explain(command, "cairn", &sections))
}

fn explain(mut command: Command, parent: &str, sections: &[Section]) -> Command {
    let name = format!("{parent} {}", command.get_name());
    if let Some(Section { notes, examples, .. }) = sections.iter().find(|it| it.command == name) {
        if !notes.is_empty() {
            let summary = command.get_about().cloned().unwrap_or_default();
            command = command.long_about(format!("{summary}\n\n{notes}"));
        }
        if !examples.is_empty() {
            command = command.after_help(format!("Examples:\n{examples}"));
        }
    }
    command.mut_subcommands(|below| explain(below, &name, sections))
}

/// clap gives all subcommands one heading, so the template has the list as text.
fn template(program: &Command) -> StyledStr {
    let header = program.get_styles().get_header();
    let literal = program.get_styles().get_literal();
    let width = program.get_subcommands().map(|it| it.get_name().len()).max().unwrap_or(0);
    let mut text = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for group in GROUPS {
        let _ = writeln!(text, "\n{header}{}:{header:#}", group.heading);
        for command in group.commands.iter().filter_map(|name| program.find_subcommand(name)) {
            let name = command.get_name();
            let summary = command.get_about().cloned().unwrap_or_default();
            let _ = writeln!(text, "  {literal}{name:width$}{literal:#}  {summary}");
        }
    }
    let _ = write!(text, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    text.into()
}
