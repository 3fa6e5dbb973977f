//! First guesses at commands: some are accepted, and others get advice by their meaning.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Commands that people guess or know from n2n-nexus, and the advice for them. `ID` stands for the
/// number that was typed.
const GUESSES: [(&[&str], &str); 41] = [
    (&["start", "serve"], "did you mean `nexus up`?"),
    (
        &["stop", "kill", "halt", "abort"],
        "`nexus pause` stops all your work in the cluster, and `nexus down` stops this machine's \
         node",
    ),
    (&["continue", "unpause"], "did you mean `nexus resume`?"),
    (&["autostart"], "did you mean `nexus service install`?"),
    (&["init", "login"], "did you mean `nexus setup`?"),
    (&["update"], "did you mean `nexus upgrade`?"),
    (&["ui", "web", "dashboard"], "did you mean `nexus open`?"),
    (&["ls", "list", "who", "ps"], "did you mean `nexus peers`?"),
    (&["cluster", "health", "machine status", "machine show"], "did you mean `nexus status`?"),
    (
        &["machine add", "machine invite", "machine join"],
        "run `nexus invite` here, and the command that it prints on the new machine",
    ),
    (&["machine leave"], "did you mean `nexus leave`?"),
    (&["rename"], "did you mean `nexus machine rename NAME`?"),
    (&["away"], "did you mean `nexus machine away`?"),
    (&["lan"], "did you mean `nexus machine lan off`?"),
    (
        &["task offer"],
        "`nexus repo add --land branch` makes this machine a worker that only commits to branches",
    ),
    (&["task limit"], "did you mean `nexus machine limit TOKENS`?"),
    (&["workers", "task workers", "task machines"], "did you mean `nexus machine workers`?"),
    (&["cost", "costs"], "did you mean `nexus usage`?"),
    (&["find", "grep"], "did you mean `nexus search WORDS`?"),
    (&["vote", "votes"], "did you mean `nexus decide`?"),
    (&["task update", "task rename"], "did you mean `nexus task edit ID`?"),
    (
        &["doc edit"],
        "save the text with `nexus doc show ID > FILE`, edit it, and run `nexus doc write`",
    ),
    (
        &[
            "task delete",
            "task remove",
            "task rm",
            "task stop",
            "task kill",
            "task abort",
            "cancel",
        ],
        "`nexus task cancel ID` stops a task and keeps its work, or removes a schedule",
    ),
    (
        &["approve", "merge", "task merge", "task land"],
        "`nexus task approve ID` approves a task, and nexus then merges it",
    ),
    (
        &["reject", "task reject", "task deny"],
        "`nexus task request-changes ID TEXT` sends a task back to its agent",
    ),
    (&["review", "task review", "wait"], "did you mean `nexus task wait ID`?"),
    (&["answer", "reply", "task answer"], "`nexus inbox` asks for your answers"),
    (
        &["inbox clear", "inbox empty"],
        "an item leaves the Inbox when you answer it: `nexus inbox` asks about each in a terminal",
    ),
    (&["add", "new", "do", "run"], "did you mean `nexus task add PROMPT --wait`?"),
    (&["task run"], "did you mean `nexus task start ID`?"),
    (&["show", "diff"], "did you mean `nexus task show ID`?"),
    (&["plan", "plans", "task plan"], "did you mean `nexus task add GOAL --plan`?"),
    (&["schedule", "cron", "task schedule"], "did you mean `nexus task add TITLE --every daily`?"),
    (
        &["repo set", "repo config", "repo edit", "repo update", "repo init"],
        "`nexus repo add` also changes a repository's settings, as in `nexus repo add --check CMD`",
    ),
    (
        &["config", "settings", "set"],
        "`nexus repo add` sets up a repository, and this machine reads settings.json in the data \
         folder that `nexus doctor` shows",
    ),
    (&["clone"], "did you mean `nexus repo clone NAME`?"),
    (
        &["permissions", "revoke", "deny", "untrust", "kick", "agents permissions", "agents deny"],
        "`nexus access list` shows what each machine may do here, and how to withdraw that",
    ),
    (&["grant", "allow", "agents allow"], "did you mean `nexus access allow MACHINE read`?"),
    (
        &["remove", "rm", "delete"],
        "see `nexus help task`, `nexus help repo` or `nexus help machine`",
    ),
    (&["agents start", "agents run"], "did you mean `nexus runs start AGENT PROMPT`?"),
    (&["message", "msg", "tell", "ask"], "did you mean `nexus send NAME TEXT`?"),
];

/// The advice for a command that is meant to stop all tasks.
const CANCEL_ALL_ADVICE: &str =
    "`nexus pause` stops all your work, and `nexus task cancel 6 7 8` cancels several tasks";

/// Commands and flags that delete or undo something. A similar spelling is no reason to try them.
const DESTRUCTIVE: [&str; 23] = [
    "cancel",
    "close",
    "delete",
    "deny",
    "down",
    "end",
    "purge",
    "recover",
    "remove",
    "restore",
    "retire",
    "revert",
    "revoke",
    "rm",
    "uninstall",
    "--delete",
    "--discard",
    "--drop-unconfirmed",
    "--force",
    "--lost",
    "--new",
    "--skip-damaged",
    "--yes",
];

/// Rewrites the guesses whose meaning is certain, and that change nothing.
pub(super) fn accept(arguments: &mut Vec<OsString>) {
    let [command, word, ..] = arguments.as_slice() else { return };
    let (Some(command), Some(word)) = (command.to_str(), word.to_str()) else { return };
    let meant = match (command, word) {
        ("agents" | "peers" | "runs" | "sessions" | "inbox", "list") => vec![command],
        ("node", "list") => vec!["status"],
        ("task" | "tasks", "diff") => vec!["task", "show", "--diff"],
        ("task" | "tasks", "log" | "logs") => vec!["sessions"],
        ("task" | "tasks", "attach") => vec!["attach"],
        ("task" | "tasks", id) if is_number(id) => vec!["task", "show", id.trim_start_matches('#')],
        _ => return,
    };
    let meant: Vec<OsString> = meant.into_iter().map(OsString::from).collect();
    arguments.splice(..2, meant);
}

fn is_number(word: &str) -> bool {
    word.trim_start_matches('#').parse::<u64>().is_ok()
}

/// Returns advice for an unknown command, and removes the error's own suggestions, which go by
/// spelling alone. Without advice, it puts the closest harmless suggestion first.
pub(super) fn advise(error: &mut clap::Error, arguments: &[OsString]) -> Option<String> {
    if let Some(ContextValue::Strings(mut names)) = error.remove(ContextKind::SuggestedSubcommand) {
        names.retain(|name| !DESTRUCTIVE.contains(&name.as_str()));
        names.reverse();
        if !names.is_empty() {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(names));
        }
    }
    if let Some(ContextValue::String(flag)) = error.get(ContextKind::SuggestedArg)
        && DESTRUCTIVE.contains(&flag.as_str())
    {
        error.remove(ContextKind::SuggestedArg);
        // The usage line has the suggested flag too.
        error.remove(ContextKind::Usage);
    }
    if is_cancelling_all(arguments) {
        return Some(CANCEL_ALL_ADVICE.to_owned());
    }
    let word = unknown_command(error, arguments)?;
    let first = arguments.first()?.to_str()?;
    let parent = match first {
        "tasks" | "repos" | "machines" => first.trim_end_matches('s'),
        "node" | "nodes" => "machine",
        other => other,
    };
    let is_top_level = first == word.as_str() || first == "help";
    let typed = if is_top_level { word.clone() } else { format!("{parent} {word}") }.to_lowercase();
    let (_, advice) = GUESSES.into_iter().find(|(guesses, _)| guesses.contains(&typed.as_str()))?;
    error.remove(ContextKind::SuggestedSubcommand);
    let id = arguments.iter().filter_map(|word| word.to_str()).find(|word| is_number(word));
    Some(
        id.map_or_else(|| advice.to_owned(), |id| advice.replace("ID", id.trim_start_matches('#'))),
    )
}

fn is_cancelling_all(arguments: &[OsString]) -> bool {
    let words: Vec<_> = arguments.iter().filter_map(|word| word.to_str()).collect();
    matches!(words.as_slice(), ["task" | "tasks", "cancel" | "pause" | "stop", "--all" | "-a", ..])
}

/// Returns the word that was meant as a command. After a command that has no subcommands, the
/// parser reports it as an unknown argument.
fn unknown_command<'a>(error: &'a clap::Error, arguments: &[OsString]) -> Option<&'a String> {
    if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) {
        return Some(word);
    }
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidArg) else { return None };
    let is_second = arguments.get(1)?.to_str() == Some(word.as_str());
    (error.kind() == ErrorKind::UnknownArgument && is_second).then_some(word)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    /// Returns the error of a command line, and its advice.
    fn refused(line: &str) -> (String, Option<String>) {
        let parsed = Cli::command().try_get_matches_from(words(&format!("nexus {line}")));
        let mut error = parsed.expect_err(line);
        let advice = advise(&mut error, &words(line));
        (error.to_string(), advice)
    }

    #[test]
    fn certain_guesses_are_accepted() {
        for (typed, meant) in [
            ("peers list --all", "peers --all"),
            ("sessions list", "sessions"),
            ("node list", "status"),
            ("invite list", "invite list"),
            ("task 12 --json", "task show 12 --json"),
            ("task #12", "task show 12"),
            ("task diff 12", "task show --diff 12"),
            ("task logs 12", "sessions 12"),
        ] {
            let mut arguments = words(typed);
            accept(&mut arguments);
            assert_eq!(arguments, words(meant));
            Cli::command().try_get_matches_from(words(&format!("nexus {meant}"))).unwrap();
        }
    }

    #[test]
    fn guessed_commands_get_advice_instead_of_similar_names() {
        for (guesses, advice) in GUESSES {
            for guess in guesses {
                let (error, given) = refused(guess);
                assert_eq!(given.as_deref(), Some(advice), "{guess}");
                assert!(!error.contains("similar"), "{error}");
            }
        }
        assert_eq!(refused("task cancel --all").1.as_deref(), Some(CANCEL_ALL_ADVICE));
        assert!(refused("task merge 12").1.unwrap().contains("`nexus task approve 12`"));
    }

    #[test]
    fn only_the_word_after_a_command_counts_as_its_subcommand() {
        assert!(refused("inbox clear").1.unwrap().contains("`nexus inbox` asks about each"));
        for line in ["inbox tidy", "task show 1 stop"] {
            assert_eq!(refused(line).1, None, "{line}");
        }
    }

    #[test]
    fn spelling_never_suggests_a_destructive_command() {
        for (line, unwanted) in [
            ("task purg 1", "purge"),
            ("task revrt 1", "revert"),
            ("restor x", "restore"),
            ("repo remov shop", "remove"),
            ("node remove desk --forse", "--force"),
        ] {
            let (error, _) = refused(line);
            assert!(!error.contains(unwanted), "{error}");
        }
        assert!(refused("task shwo 1").0.contains("'show'"));
    }
}
