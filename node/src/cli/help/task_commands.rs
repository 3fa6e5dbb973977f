//! The help of `nexus task`: its everyday commands first, and the others in groups.

use clap::Command;

/// The commands that only `--help` lists, under their headings.
const RARE: [(&str, &[&str]); 4] = [
    ("Review", &["open", "preview", "approve-start", "revert"]),
    ("Assignment", &["reassign", "depend", "claim", "release", "submit", "promise", "decline"]),
    ("Schedules", &["pause", "resume"]),
    ("Cleanup", &["reopen", "purge", "set-aside"]),
];

/// Leaves only the everyday commands in the list. Returns the text that names the others.
pub(super) fn arranged(mut task: Command, is_short: bool) -> (Command, Option<String>) {
    let mut sections = Vec::new();
    for (heading, names) in RARE {
        let mut lines = vec![format!("{heading}:")];
        for name in names {
            let about = task.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let summary = about.split(". ").next().unwrap_or_default();
            lines.push(format!("  {name:<13}  {summary}"));
            task = task.mut_subcommand(name, |command| command.hide(true));
        }
        sections.push(lines.join("\n"));
    }

    (task, (!is_short).then(|| sections.join("\n\n")))
}
