//! The reference of commands, from the definition of the command line.

use clap::{Arg, ArgAction, Command};
use nexus_node_cli::Exit;

use super::markdown_table;

/// The flags that most commands have. They are described once, with the help of `nexus status`.
const COMMON_FLAGS: [&str; 3] = ["data", "endpoint", "json"];

pub(super) fn page() -> String {
    let nexus = crate::cli::definition();
    let index = visible_below(&nexus).map(|command| {
        let name = command.get_name();
        [format!("[`nexus {name}`](#nexus-{name})"), about(command)]
    });
    let index = markdown_table(["Command", "Purpose"], index);
    let status = nexus.find_subcommand("status").unwrap();
    let flags = COMMON_FLAGS.map(|name| {
        let flag = status.get_arguments().find(|arg| arg.get_long() == Some(name)).expect(name);
        row(flag)
    });
    let sections = sections_below("nexus", &nexus, &flags).join("\n\n");
    let flags = markdown_table(["Flag", "Meaning"], flags);
    let exit_codes = exit_codes();
    format!(
        "# Commands

`nexus help COMMAND` prints the same details, with examples.

{index}

## Common flags

Most commands also take these flags, and read [environment variables](settings.md#environment).

{flags}

## Exit codes

{exit_codes}

During an outage, a `--timeout` exits with 3 or 4 instead of 6. With `--json`,
every timeout has `timed_out` in `details.reason`. The task continues: `details.taskId` names it,
and `nexus task wait ID` resumes watching.

{sections}
"
    )
}

fn visible_below(parent: &Command) -> impl Iterator<Item = &Command> {
    parent.get_subcommands().filter(|command| !command.is_hide_set())
}

fn about(command: &Command) -> String {
    let name = command.get_name();
    command.get_about().unwrap_or_else(|| panic!("`{name}` has no help")).to_string()
}

/// Returns the paragraphs about each visible command below `parent`, which is invoked as `line`.
/// Flags with a row in `common` are only named.
fn sections_below(line: &str, parent: &Command, common: &[[String; 2]]) -> Vec<String> {
    let level = if line.contains(' ') { "###" } else { "##" };
    let mut parts = Vec::new();
    for command in visible_below(parent) {
        let line = format!("{line} {}", command.get_name());
        let mut words = vec![line.clone()];
        let mut arguments: Vec<&Arg> =
            command.get_arguments().filter(|arg| !arg.is_hide_set()).collect();
        arguments.sort_by_key(|arg| !arg.is_positional());
        let is_in_synopsis = |arg: &&Arg| arg.is_positional() || arg.is_required_set();
        words.extend(arguments.iter().copied().filter(is_in_synopsis).map(synopsis));
        if command.is_subcommand_required_set() {
            words.push("COMMAND".to_owned());
        }
        parts.push(format!("{level} {line}"));
        let mut sentences = vec![format!("`{}`: {}.", words.join(" "), about(command))];
        sentences.extend(command.get_visible_aliases().map(|name| format!("Alias: `{name}`.")));
        parts.push(sentences.join(" "));
        arguments
            .extend(parent.get_arguments().filter(|it| it.is_global_set() && !it.is_hide_set()));
        let (shared, own): (Vec<_>, Vec<_>) =
            arguments.into_iter().map(row).partition(|row| common.contains(row));
        if !own.is_empty() {
            parts.push(markdown_table(["Argument", "Meaning"], own));
        }
        if !shared.is_empty() {
            let names: Vec<String> = shared.into_iter().map(|[name, _]| name).collect();
            parts.push(format!("Common flags: {}.", names.join(", ")));
        }
        parts.extend(sections_below(&line, command, common));
    }
    parts
}

/// Returns an argument's spellings, and its help with the default, the variable and the aliases.
fn row(arg: &Arg) -> [String; 2] {
    let short = if arg.get_long().is_some() { arg.get_short() } else { None };
    let short = short.map(|short| format!("`-{short}`, ")).unwrap_or_default();
    let help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string);
    let defaults: Vec<_> = arg.get_default_values().iter().map(|it| it.to_string_lossy()).collect();
    let default = (!defaults.is_empty() && !arg.is_hide_default_value_set())
        .then(|| format!("[default: {}]", defaults.join(",")));
    let variable = arg.get_env().map(|name| format!("[env: `{}`]", name.to_string_lossy()));
    let mut meaning: Vec<String> = [help, default, variable].into_iter().flatten().collect();
    let aliases = arg.get_visible_aliases().unwrap_or_default();
    meaning.extend(aliases.into_iter().map(|name| format!("[alias: `--{name}`]")));
    [format!("{short}`{}`", spelling(arg)), meaning.join(" ")]
}

/// Returns an argument with its marks for optional and repeated: `[TEXT]...`.
fn synopsis(arg: &Arg) -> String {
    let spelling = spelling(arg);
    let dots = if matches!(arg.get_action(), ArgAction::Append) { "..." } else { "" };
    if arg.is_required_set() { format!("{spelling}{dots}") } else { format!("[{spelling}]{dots}") }
}

/// Returns an argument's flag and value: `--data DIR`, `on|off` or `NAME`.
fn spelling(arg: &Arg) -> String {
    let long = arg.get_long().map(|long| format!("--{long}"));
    let flag = long.or_else(|| arg.get_short().map(|short| format!("-{short}")));
    let value = arg.get_action().takes_values().then(|| placeholder(arg));
    flag.into_iter().chain(value).collect::<Vec<_>>().join(" ")
}

/// Returns the values that an argument accepts, or else the name of its value.
fn placeholder(arg: &Arg) -> String {
    let values = arg.get_possible_values();
    let choices: Vec<&str> =
        values.iter().filter(|value| !value.is_hide_set()).map(|value| value.get_name()).collect();
    if !choices.is_empty() {
        return choices.join("|");
    }
    match arg.get_value_names() {
        Some(names) => names.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
        None => arg.get_id().as_str().to_uppercase(),
    }
}

fn exit_codes() -> String {
    let exits = [
        Exit::Done,
        Exit::Failed,
        Exit::Usage,
        Exit::NotReachable,
        Exit::Unavailable,
        Exit::NeedsPerson,
        Exit::TimedOut,
    ];
    let rows = exits.map(|exit| {
        let meaning = match exit {
            Exit::Done => "Success",
            Exit::Failed => "The command failed or was refused",
            Exit::Usage => "The command line is invalid",
            Exit::NotReachable => "The node on this machine is not reachable",
            Exit::Unavailable => {
                "No majority of the machines is reachable, or the outcome is unknown"
            }
            Exit::NeedsPerson => {
                "The followed task waits for a person's answer, or a change of settings is pending"
            }
            Exit::TimedOut => "The time of `--timeout` has run out",
        };
        [(exit as u8).to_string(), meaning.to_owned()]
    });
    let interrupted = ["130", "A second signal stopped `nexus up` at once"].map(str::to_owned);
    markdown_table(["Code", "Meaning"], rows.into_iter().chain([interrupted]))
}

#[test]
fn page_lists_arguments_flags_and_defaults() {
    let page = page();
    for part in ["### nexus task purge\n", "| `TITLE` |", "`-n`, `--lines N`", "[default: 100]"] {
        assert!(page.contains(part), "{part}");
    }
}

#[test]
fn page_lists_only_visible_aliases() {
    let page = page();
    for part in ["[alias: `--repo`]", "[alias: `--for`]", "Alias: `reply`."] {
        assert!(page.contains(part), "{part}");
    }
    assert!(!page.contains("`--watch`") && !page.contains("Alias: `accept`"));
}
