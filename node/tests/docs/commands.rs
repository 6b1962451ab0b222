//! Every `cairn` command line in the documentation has subcommands and arguments that the program
//! accepts.

use clap::{Arg, Command};

use crate::{markdown, sources};

/// Text that may precede a command on a line.
const BEFORE: [&str; 5] = ["| ", "; ", "$(", "& ", "-- "];

/// The commands that begin with `cairn` in a shell line.
pub(crate) fn in_shell(line: &str) -> impl Iterator<Item = &str> {
    let first = line.trim_start().trim_start_matches("$ ");
    let later = BEFORE.iter().flat_map(move |before| line.split(before).skip(1));
    std::iter::once(first).chain(later).filter(|rest| rest.starts_with("cairn "))
}

/// The command lines of a page, and whether each is complete: lines in code blocks are, code spans
/// may contain only the name of a command.
fn in_page(text: &str) -> Vec<(String, bool)> {
    let page = markdown::read(text);
    let spans = page.spans.iter().flat_map(|span| in_shell(span));
    let mut found: Vec<_> = spans.map(|line| (line.to_owned(), false)).collect();
    for fence in page.fences.iter().filter(|fence| fence.language != "text") {
        let text = fence.lines.join("\n").replace("\\\n", " ");
        // In a transcript, the lines without a prompt are output.
        let typed =
            |line: &&str| fence.language != "console" || line.trim_start().starts_with("$ ");
        let lines = text.lines().filter(typed).flat_map(in_shell);
        found.extend(lines.map(|line| (line.to_owned(), !line.contains(" … "))));
    }
    found
}

/// The words of a command line. A quoted text is one word.
pub(crate) fn words(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quote = None;
    for c in line.chars() {
        match quote {
            Some(end) if c == end => quote = None,
            None if ['\'', '"'].contains(&c) => quote = Some(c),
            None if c == ' ' => words.push(String::new()),
            None if ['|', ';', '&', '>', ')', '#'].contains(&c) => break,
            _ => words.last_mut().expect("there is a first word").push(c),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

fn find<'a>(command: &'a Command, flag: &str) -> Option<&'a Arg> {
    let long = flag.strip_prefix("--").map(|name| name.split('=').next().unwrap_or_default());
    command.get_arguments().find(|argument| match long {
        Some(name) => {
            argument.get_long_and_visible_aliases().is_some_and(|all| all.contains(&name))
        }
        None => argument.get_short() == flag.chars().nth(1),
    })
}

/// Why the program would reject a command line.
fn fault(program: &Command, line: &str, complete: bool) -> Option<String> {
    let mut command = program;
    let mut given = Vec::new();
    let mut positionals = 0;
    let mut words = words(line).into_iter().skip(1);
    while let Some(word) = words.next() {
        let flag = word.starts_with('-') && word != "-";
        let argument = if flag {
            find(command, &word)
        } else if let Some(subcommand) = command.find_subcommand(&word) {
            command = subcommand;
            continue;
        } else if word.chars().all(|c| c.is_uppercase() || c == '…') && positionals == 0 {
            // `cairn COMMAND --help`, or a required argument that the documentation omits.
            positionals += 1;
            given.extend(command.get_positionals().next());
            continue;
        } else {
            positionals += 1;
            command.get_positionals().take(positionals).last()
        };
        let Some(argument) = argument else {
            return Some(format!("`{}` does not accept {word}", command.get_name()));
        };
        given.push(argument);
        let separate = !word.contains('=') && !argument.is_require_equals_set();
        if flag && separate && argument.get_action().takes_values() {
            words.next();
        }
    }
    if !complete || given.iter().any(|argument| argument.get_id() == "help") {
        return None;
    }
    if command.is_subcommand_required_set() {
        return Some(format!("`{}` needs a subcommand", command.get_name()));
    }
    let missing = command.get_arguments().find(|argument| {
        argument.is_required_set() && given.iter().all(|it| it.get_id() != argument.get_id())
    });
    missing.map(|argument| format!("`{}` needs {argument}", command.get_name()))
}

pub(crate) fn program() -> Command {
    let mut program = cairn_node::cli::command();
    program.build();
    program
}

#[test]
fn the_program_accepts_the_commands_of_the_documentation() {
    let program = program();
    let mut seen = 0;
    let mut broken = Vec::new();
    for (path, text) in sources(&["md"]) {
        for (line, complete) in in_page(&text) {
            seen += 1;
            let fault = fault(&program, &line, complete);
            broken.extend(fault.map(|why| format!("{path}: {line}\n    {why}")));
        }
    }
    assert!(seen > 60, "only {seen} commands were found");
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
}

#[test]
fn unknown_commands_and_arguments_are_found() {
    #[rustfmt::skip]
    let table = [
        ("cairn asset create --key k --data '{\"a b\": 1}' > id",  true),
        ("cairn asset transfer --key k --asset ID --to KEY",       true),
        ("cairn asset transfer --key k --spend ID:0 --to KEY",     false),
        ("cairn asset steal",                                      false),
        ("cairn asset",                                            false),
        ("cairn COMMAND --help",                                   true),
        ("cairn node --config c.toml --create-keys --log debug",   true),
        ("cairn top --once --output json",                         true),
        ("cairn top --twice",                                      false),
        ("cairn top twice",                                        false),
        ("cairn verify receipt r.json s.json --genesis=g.json",    true),
        ("cairn verify receipt --genesis g.json",                  false),
        ("cairn verify receipt -x r.json --genesis g.json",        false),
    ];
    for (line, accepted) in table {
        let fault = fault(&program(), line, true);
        assert_eq!(fault.is_none(), accepted, "{line}: {fault:?}");
    }
    let page = "`cairn dev` and\n```console\n$ sleep 1 && cairn top\ncairn top  dev\n```\n```text\ncairn 1\n```\n";
    assert_eq!(in_page(page), [("cairn dev".to_owned(), false), ("cairn top".to_owned(), true)]);
}
