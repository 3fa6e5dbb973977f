//! The top-level help.
//!
//! `nexus --help` lists the everyday commands on one screen. `nexus help --all` adds the rest.

mod examples;
pub(super) mod flags;
mod task_commands;

use std::ffi::OsString;

use clap::Command;

/// Commands that are listed under one heading.
struct Group {
    heading: &'static str,
    everyday: &'static [&'static str],
    /// Listed only by `nexus help --all`.
    rare: &'static [&'static str],
}

const GROUPS: [Group; 6] = [
    Group {
        heading: "Get started",
        everyday: &["demo", "setup", "open", "status", "doctor"],
        rare: &["install", "uninstall"],
    },
    Group {
        heading: "Work with agents and people",
        everyday: &["inbox", "peers", "send", "chat", "meeting", "task", "repo", "search"],
        rare: &["room", "doc", "decide", "remind", "principles", "receipts", "notify"],
    },
    Group {
        heading: "Control coding agents",
        everyday: &["pause", "resume", "runs", "attach"],
        rare: &["move", "agents", "access", "sessions", "profile", "usage"],
    },
    Group {
        heading: "Manage machines",
        everyday: &["up", "down", "invite", "join", "machine"],
        rare: &["leave", "upgrade", "logs", "restart", "service", "token", "secret"],
    },
    Group {
        heading: "Manage data",
        everyday: &[],
        rare: &["backup", "restore", "recover", "export", "quota", "retention"],
    },
    Group {
        heading: "Scripts and integrations",
        everyday: &[],
        rare: &["call", "mcp", "hook", "completions", "version"],
    },
];

/// Subcommands that only `nexus help --all` lists, each with the command that covers most uses.
const OVERLAPPING: [(&str, &str, &str); 1] = [("agents", "search", "search")];

const SHORT_FOOTER: &str =
    "Use `nexus help COMMAND` for details, and `nexus help --all` for all commands.";

/// The headings and texts that follow the commands in `nexus help --all`.
const REFERENCE: [(&str, &str); 3] = [
    (
        "Options",
        "  -h, --help     Print help
  -V, --version  Print the version",
    ),
    (
        "Exit codes",
        "  0  Success
  1  The command failed or was refused
  2  The command line is invalid
  3  The node on this machine is not reachable
  4  No majority of the machines is reachable, or the outcome is unknown
  5  The task that was followed waits for a person's answer",
    ),
    (
        "Environment",
        "  NEXUS_ROOT      The data folder, unless --data is given. The default is
                  n2n-nexus in your user data folder (~/.local/share on Linux).
                  It holds settings.json, token and, while the node runs,
                  endpoint.json
  NEXUS_ENDPOINT  The URL of another node to use
  NEXUS_TOKEN     The token of that node
  NEXUS_URL       An agent token and its cluster, to use in place of a node
  NEXUS_LOG       The log filter, such as info or nexus_raft=debug",
    ),
];

/// Replaces the top-level help with the grouped one. With `all`, it lists every command.
pub(super) fn grouped(mut command: Command, all: bool) -> Command {
    for (parent, name, _) in OVERLAPPING {
        command = command.mut_subcommand(parent, |it| it.mut_subcommand(name, |it| it.hide(true)));
    }
    let styles = command.get_styles();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let about = |command: &Command| command.get_about().map(ToString::to_string);
    let mut text = format!(
        "{}\n\n{header}Usage:{header:#} {literal}nexus{literal:#} <COMMAND>\n",
        about(&command).unwrap_or_default()
    );
    for group in &GROUPS {
        let names = [group.everyday, if all { group.rare } else { &[] }].concat();
        if !names.is_empty() {
            text.push_str(&format!("\n{header}{}:{header:#}\n", group.heading));
        }
        for name in names {
            let summary = command.find_subcommand(name).and_then(about).unwrap_or_default();
            text.push_str(&format!("  {literal}{name:<11}{literal:#}  {summary}\n"));
        }
    }
    if all {
        text.push_str(&format!("\n{header}Rarely needed:{header:#}\n"));
        for (parent, name, usual) in OVERLAPPING {
            let name = format!("{parent} {name}");
            text.push_str(&format!("  {literal}{name:<13}{literal:#}  Prefer `nexus {usual}`\n"));
        }
        for (heading, body) in REFERENCE {
            text.push_str(&format!("\n{header}{heading}:{header:#}\n{body}\n"));
        }
    } else {
        text.push_str(&format!("\n{SHORT_FOOTER}\n"));
    }
    command.override_help(text)
}

/// Returns whether the arguments ask for the help with all commands.
pub(super) fn asks_for_all(arguments: &[OsString]) -> bool {
    let [help, all] = arguments else { return false };
    matches!((help.to_str(), all.to_str()), (Some("help" | "--help" | "-h"), Some("--all" | "-a")))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    fn help(all: bool) -> String {
        grouped(Cli::command(), all).render_help().to_string()
    }

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let command = Cli::command();
        let visible = command.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<_> = visible.map(Command::get_name).collect();
        let mut listed: Vec<_> =
            GROUPS.iter().flat_map(|group| [group.everyday, group.rare].concat()).collect();
        visible.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, visible);
    }

    #[test]
    fn help_fits_one_screen() {
        assert!(help(false).lines().count() <= 35, "{}", help(false));
        for line in help(false).lines().chain(help(true).lines()) {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }

    #[test]
    fn only_the_full_help_has_rare_commands_and_exit_codes() {
        for part in ["\n  hook ", "Exit codes:", "NEXUS_ROOT"] {
            assert!(help(true).contains(part) && !help(false).contains(part), "{part}");
        }
        assert!(asks_for_all(&["help".into(), "--all".into()]));
        assert!(!asks_for_all(&["peers".into(), "--all".into()]));
    }

    #[test]
    fn overlapping_subcommands_are_listed_only_in_the_full_help() {
        let parser = grouped(Cli::command(), false);
        for (parent, name, _) in OVERLAPPING {
            let command = parser.find_subcommand(parent).unwrap().find_subcommand(name).unwrap();
            assert!(command.is_hide_set() && command.get_about().is_some(), "{parent} {name}");
            assert!(help(true).contains(&format!("\n  {parent} {name} ")));
        }
    }
}
