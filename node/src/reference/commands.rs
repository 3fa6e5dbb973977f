//! The reference of commands, from the definition of the command line.

use clap::{Arg, ArgAction, Command};
use nexus_node_cli::Exit;

use super::markdown_table;

/// The flags that most commands have. They are described once, with the help of `nexus status`.
const COMMON_FLAGS: [&str; 3] = ["data", "endpoint", "json"];

pub(super) fn page() -> String {
    let nexus = crate::cli::definition();
    let commands = markdown_table(["Command", "Purpose"], rows_below("nexus", &nexus));
    let status = nexus.find_subcommand("status").unwrap();
    let flags = COMMON_FLAGS.map(|name| {
        let flag = status.get_arguments().find(|arg| arg.get_long() == Some(name)).expect(name);
        [format!("`{}`", spelling(flag)), flag.get_help().expect(name).to_string()]
    });
    let flags = markdown_table(["Flag", "Meaning"], flags);
    let exit_codes = exit_codes();
    format!(
        "# Commands

`nexus help COMMAND` explains a command's arguments, and lists its flags.

{commands}

## Common flags

Most commands also take these flags, and read [environment variables](settings.md#environment).

{flags}

## Exit codes

{exit_codes}
"
    )
}

/// Returns a row for each visible command below `parent`, which is invoked as `line`.
fn rows_below(line: &str, parent: &Command) -> Vec<[String; 2]> {
    let mut rows = Vec::new();
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        let line = format!("{line} {}", command.get_name());
        let about = command.get_about().unwrap_or_else(|| panic!("`{line}` has no help"));
        let arguments = command.get_positionals().filter(|arg| !arg.is_hide_set());
        let mut words = vec![line.clone()];
        words.extend(arguments.map(synopsis));
        if command.is_subcommand_required_set() {
            words.push("COMMAND".to_owned());
        }
        rows.push([format!("`{}`", words.join(" ")), about.to_string()]);
        rows.extend(rows_below(&line, command));
    }
    rows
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
    let exits = [Exit::Done, Exit::Failed, Exit::Usage, Exit::NotReachable, Exit::Unavailable];
    let rows = exits.map(|exit| {
        let meaning = match exit {
            Exit::Done => "Success",
            Exit::Failed => "The command failed or was refused",
            Exit::Usage => "The command line is invalid",
            Exit::NotReachable => "The node on this machine is not reachable",
            Exit::Unavailable => {
                "No majority of the machines is reachable, or the outcome is unknown"
            }
        };
        [(exit as u8).to_string(), meaning.to_owned()]
    });
    let interrupted = ["130", "A second signal stopped `nexus up` at once"].map(str::to_owned);
    markdown_table(["Code", "Meaning"], rows.into_iter().chain([interrupted]))
}
