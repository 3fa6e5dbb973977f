//! Tests that the commands and flags in messages, help and the manual exist.

use std::path::Path;

use clap::{Command, CommandFactory as _};

use super::Cli;

/// The folders whose files are read, below the root of the checkout.
const FOLDERS: [&str; 4] = ["adapter", "node", "ops/docs", "raft"];

/// Returns the problem of the words after `nexus`, if they have one.
fn problem(nexus: &Command, line: &str) -> Option<String> {
    let mut command = nexus;
    let mut has_value = false;
    let is_name = |word: &str| word.bytes().all(|it| it.is_ascii_lowercase() || it == b'-');
    // Quotes and placeholders may hold any words, and the rest belongs to another program.
    let line = line.split(['"', '\'', '|', ';', '>', '&', '#']).next().unwrap_or_default();
    for word in line.split_whitespace().take_while(|word| !["--", "nexus"].contains(word)) {
        let word = word.trim_matches(['[', ']', ',', '.']);
        if let Some(flag) = word.strip_prefix("--") {
            let flag = flag.split(['=', '{']).next().unwrap_or_default();
            let is_it = |arg: &clap::Arg| {
                arg.get_long() == Some(flag)
                    || arg.get_all_aliases().is_some_and(|all| all.contains(&flag))
            };
            if !flag.is_empty() && is_name(flag) && !command.get_arguments().any(is_it) {
                return Some(format!("{} has no --{flag}", command.get_name()));
            }
            has_value = true;
        } else if word == "help" || (command.has_subcommands() && word.starts_with('{')) {
            return None;
        } else if !has_value && let Some(below) = command.find_subcommand(word) {
            command = below;
        } else if command.has_subcommands()
            && command.get_positionals().next().is_none()
            && !has_value
            && !word.starts_with('-')
            && is_name(word)
        {
            return Some(format!("{} has no command {word}", command.get_name()));
        } else {
            has_value = true;
        }
    }
    None
}

/// Returns the text after each `nexus` that starts a command: in backticks, or after a prompt.
fn commands(text: &str) -> Vec<String> {
    let lines = text.lines().map(|line| line.trim().trim_start_matches(['/', '!']).trim_start());
    let text = lines.collect::<Vec<_>>().join("\n").replace("\\\n", "");
    let quoted = text.split("`nexus").skip(1).filter(|rest| rest.starts_with([' ', '\n']));
    let quoted = quoted.filter_map(|rest| rest.split('`').next());
    let prompted = text.lines().filter_map(|line| line.strip_prefix("$ nexus "));
    quoted.chain(prompted).map(str::to_owned).collect()
}

fn check_folder(nexus: &Command, folder: &Path, problems: &mut Vec<String>) {
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        let is_text = path.extension().is_some_and(|it| it == "rs" || it == "md" || it == "txt");
        if path.is_dir() && !path.ends_with("tests") && !path.ends_with("node_modules") {
            check_folder(nexus, &path, problems);
        } else if is_text && !path.ends_with("printed_commands.rs") && !path.ends_with("tests.rs") {
            for command in commands(&std::fs::read_to_string(&path).unwrap()) {
                let found = problem(nexus, &command);
                problems
                    .extend(found.map(|it| format!("{}: `nexus{command}`: {it}", path.display())));
            }
        }
    }
}

fn built() -> Command {
    let mut nexus = Cli::command();
    nexus.build();
    nexus
}

#[test]
fn every_named_command_and_flag_exists() {
    let root = Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("..");
    let nexus = built();
    let mut problems = Vec::new();
    for folder in FOLDERS {
        check_folder(&nexus, &root.join(folder), &mut problems);
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn unknown_commands_and_flags_are_found() {
    let text =
        "run `nexus task \\\n   merge {id}`, `nexus task show 1 --dif` or `nexus task show 1`";
    let nexus = built();
    let found: Vec<_> = commands(text).iter().filter_map(|it| problem(&nexus, it)).collect();
    assert_eq!(found, ["task has no command merge", "show has no --dif"]);
}
