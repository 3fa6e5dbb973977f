//! The help of each command: `-h` has its everyday flags, and `--help` has all of them in groups.

use clap::{Arg, Command};

use super::{examples, task_commands};

/// The flags that most commands have. `-h` shows only `--json`.
const COMMON: [&str; 4] = ["as", "data", "endpoint", "json"];

/// The flags of the commands that have many. Each list is separated by spaces.
struct Layout {
    commands: &'static [&'static str],
    everyday: &'static str,
    /// The headings of `--help` with their flags. Other flags come first, under "Options".
    groups: &'static [(&'static str, &'static str)],
}

const LAYOUTS: [Layout; 9] = [
    Layout {
        commands: &["task add", "task start", "task edit"],
        everyday: "wait title criterion text attach start plan every after project agent",
        groups: &[
            ("When to start", "start todo plan every time-zone after stack priority high-risk"),
            ("Who and where", "project branch agent model profile on needs assignee approver room"),
            ("Limits", "max-tokens idle-timeout"),
            ("Scripts", "timeout key queue"),
        ],
    },
    Layout {
        commands: &["repo add"],
        everyday: "check setup agent max-agents land allow-host",
        groups: &[
            ("Agents on this machine", "agent max-agents full"),
            ("Checks", "setup check check-timeout cache serial-checks"),
            ("Review and merge", "branch land publish origin approver reviewer"),
        ],
    },
    Layout {
        commands: &["up"],
        everyday: "detach name",
        groups: &[
            ("Network", "http cluster seed no-mdns"),
            ("Joining", "join join-file invite-file mine discard new moved"),
        ],
    },
    Layout {
        commands: &["join"],
        everyday: "mine name seed",
        groups: &[("Network", "http cluster seed no-mdns")],
    },
    Layout {
        commands: &["invite"],
        everyday: "mine ttl",
        groups: &[
            ("Role", "voter learner role"),
            ("Temporary machines", "reusable uses remove-after"),
        ],
    },
    Layout { commands: &["setup"], everyday: "yes dry-run no-service no-open", groups: &[] },
    Layout {
        commands: &["install", "uninstall"],
        everyday: "dry-run tools",
        groups: &[("Folders", "claude-dir codex-dir opencode-dir copilot-dir qwen-dir pi-dir")],
    },
    Layout {
        commands: &["agents add"],
        everyday: "acp url model key-env",
        groups: &[
            ("ACP agent", "acp pass-env"),
            ("Model", "url model key-file key-stdin key-env api context idle-timeout"),
        ],
    },
    Layout {
        commands: &["profile add", "profile set"],
        everyday: "agent model instructions read-only",
        groups: &[],
    },
];

fn lists(flags: &str, arg: &Arg) -> bool {
    flags.split(' ').any(|flag| arg.get_long() == Some(flag))
}

/// Arranges the help of all commands below `nexus`. `is_short` is true for `-h`.
pub(in crate::cli) fn arranged(nexus: Command, is_short: bool) -> Command {
    nexus.mut_subcommands(|command| arrange(command, "", "", is_short))
}

/// Arranges a command, given the words before it and the text that follows its parent's flags.
fn arrange(command: Command, parent: &str, inherited: &str, is_short: bool) -> Command {
    let path = format!("{parent} {}", command.get_name()).trim_start().to_owned();
    let layout = LAYOUTS.iter().find(|layout| layout.commands.contains(&path.as_str()));
    let notes = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let command = command.mut_args(|arg| {
        let is_common = arg.get_long().is_some_and(|flag| COMMON.contains(&flag));
        if is_short {
            let is_everyday = arg.is_positional()
                || arg.is_required_set()
                || lists("json help", &arg)
                || layout.map_or(!is_common, |layout| lists(layout.everyday, &arg));
            return if is_everyday { arg.help_heading(None::<&str>) } else { arg.hide(true) };
        }
        let group = layout.and_then(|it| it.groups.iter().find(|(_, flags)| lists(flags, &arg)));
        match group {
            Some((heading, _)) => arg.help_heading(*heading),
            None if is_common => arg.help_heading("Common options"),
            None => arg,
        }
    });
    let examples = examples::section(&path, [&notes, inherited]);
    let paragraphs = if is_short {
        [examples, format!("Use `nexus {path} --help` for all flags and details.")]
    } else if notes.contains(examples::HEADING) {
        [notes.clone(), String::new()]
    } else {
        [notes.clone(), examples]
    };
    let (command, rare) =
        if path == "task" { task_commands::arranged(command, is_short) } else { (command, None) };
    let paragraphs: Vec<_> =
        rare.into_iter().chain(paragraphs).filter(|text| !text.is_empty()).collect();
    let command =
        if paragraphs.is_empty() { command } else { command.after_help(paragraphs.join("\n\n")) };
    command.mut_subcommands(|below| arrange(below, &path, &notes, is_short))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::{Cli, parser};

    fn find<'a>(nexus: &'a Command, path: &str) -> &'a Command {
        path.split(' ').fold(nexus, |command, name| command.find_subcommand(name).expect(path))
    }

    fn short_help(path: &str) -> String {
        let line: Vec<_> = format!("nexus {path} -h").split(' ').map(Into::into).collect();
        parser(&line).try_get_matches_from(&line).expect_err(path).to_string()
    }

    #[test]
    fn layouts_name_existing_flags() {
        let nexus = Cli::command();
        for Layout { commands, everyday, groups } in &LAYOUTS {
            let lists = groups.iter().map(|(_, flags)| flags).chain([everyday]);
            for flag in lists.flat_map(|flags| flags.split(' ')) {
                let mut all = commands.iter().flat_map(|path| find(&nexus, path).get_arguments());
                assert!(all.any(|arg| arg.get_long() == Some(flag)), "{commands:?} --{flag}");
            }
        }
    }

    #[test]
    fn short_help_has_few_flags_and_an_example() {
        let nexus = Cli::command();
        let visible = |command: &&Command| !command.is_hide_set() && command.get_name() != "call";
        for command in nexus.get_subcommands().filter(visible) {
            let below = command.get_subcommands().filter(visible);
            let below = below.map(|it| format!("{} {}", command.get_name(), it.get_name()));
            for path in below.chain([command.get_name().to_owned()]) {
                let help = short_help(&path);
                let flags = help.lines().filter(|line| line.trim_start().starts_with('-'));
                assert!(flags.count() <= 13, "{help}");
                let needs_value = find(&nexus, &path).get_positionals().any(Arg::is_required_set);
                assert!(!needs_value || help.contains(examples::HEADING), "{help}");
            }
        }
        insta::assert_snapshot!(short_help("task add"));
    }
}
