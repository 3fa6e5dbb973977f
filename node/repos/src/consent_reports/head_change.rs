//! Compares a head with the one that this machine last accepted, and describes it for the owner.

use nexus_agents::GitError;
use nexus_agents::repos::{ProjectFile, Replica};
use nexus_domain::CommitId;

use crate::checks::read_project_file;
use crate::containers::dockerfile_at;

/// The number of entries in each list, and the characters of each. With the limit of the commands,
/// which a dev container's files share, they keep the text below `CHANGE_CHARS_MAX`, at which the
/// log would cut it.
const ENTRIES_MAX: usize = 15;
const ENTRY_CHARS_MAX: usize = 80;
/// The number of a dev container's files whose content is shown, and the size of one that is read.
const FILES_MAX: usize = 3;
const FILE_BYTES_MAX: u64 = 64 * 1024;
const TOO_LARGE: &str = "is too large to show. Read it with the command below before you accept.";

/// The difference between two heads.
#[derive(Debug)]
pub(super) struct HeadChange {
    /// True if the branch of this machine's own origin has the new head.
    pub(super) is_on_origin: bool,
    /// True if the commands of `.nexus.toml` or the dev container's files differ.
    pub(super) affects_commands: bool,
    pub(super) text: String,
}

impl HeadChange {
    /// Compares two heads. Without an old one, all commands are new. `origin` is origin's tip.
    pub(super) fn read(
        replica: &Replica,
        old: Option<&CommitId>,
        new: &CommitId,
        origin: Option<&CommitId>,
        has_devcontainer: bool,
    ) -> Result<Self, GitError> {
        let old = match old {
            Some(old) if replica.has(old)? => Some(old),
            Some(_) | None => None,
        };
        let mut lines = changed_commands(replica, old, new)?;
        let mut affects_commands = !lines.is_empty();
        let used = lines.iter().map(|line| line.chars().count()).sum();
        let room = ProjectFile::COMMANDS_CHARS_MAX.saturating_sub(used);
        let view = if let Some(old) = old {
            let files = replica.changes(old, new, 0)?.files.into_iter();
            let dockerfile = if has_devcontainer { dockerfile_at(replica, new)? } else { None };
            let (container, others): (Vec<_>, Vec<_>) = files.partition(|path| {
                (has_devcontainer && path.starts_with(".devcontainer"))
                    || dockerfile.as_ref() == Some(path)
            });
            affects_commands |= !container.is_empty();
            lines.extend(listing("Dev container", &container));
            lines.extend(contents(replica, new, &container, room)?);
            lines.extend(listing("Commits", &replica.subjects(old, new)?));
            lines.extend(listing("Files", &others));
            format!("diff {old:.12} {new:.12}")
        } else {
            affects_commands |= has_devcontainer;
            lines.push("No files are listed, because the last accepted commit is gone.".to_owned());
            format!("log --patch {new:.12}")
        };
        let is_on_origin = origin.map_or(Ok(false), |tip| replica.is_ancestor(new, tip))?;
        let place = if is_on_origin { "is" } else { "was not found" };
        lines.push(format!("Commit {new:.12} {place} on your origin."));
        lines.push(format!("To see the whole change: git fetch nexus && git {view}"));
        Ok(Self { is_on_origin, affects_commands, text: lines.join("\n") })
    }
}

/// Returns a line for each command that differs, with the new one whole. An invalid file has no
/// commands.
fn changed_commands(
    replica: &Replica,
    old: Option<&CommitId>,
    new: &CommitId,
) -> Result<Vec<String>, GitError> {
    let read =
        |commit: &CommitId| read_project_file(replica, commit).map(Result::unwrap_or_default);
    let old = old.map(read).transpose()?.unwrap_or_default();
    let new = read(new)?;
    let mut lines = Vec::new();
    let commands = [
        ("setup", old.setup, new.setup),
        ("check", old.check, new.check),
        ("preview", old.preview.command, new.preview.command),
    ];
    for (key, old, new) in commands {
        if old != new {
            let old = entry(old.as_deref().unwrap_or("(none)"));
            let new = ProjectFile::shown(new.as_deref().unwrap_or("(none)"));
            lines.push(format!("{key} in {}: {old} -> {new}", ProjectFile::NAME));
        }
    }
    Ok(lines)
}

/// Returns the new content of the first files, and says how many are left out. A file is shown
/// whole or not at all, because a harmless start says nothing about the rest.
fn contents(
    replica: &Replica,
    new: &CommitId,
    paths: &[String],
    mut room: usize,
) -> Result<Vec<String>, GitError> {
    let mut lines = Vec::new();
    for path in paths.iter().take(FILES_MAX) {
        let text = match replica.read_file(new, path, FILE_BYTES_MAX) {
            Ok(Some(bytes)) => {
                let text = format!("is now:\n{}", String::from_utf8_lossy(&bytes).trim_end());
                let text = ProjectFile::shown(&text);
                if let Some(left) = room.checked_sub(text.chars().count()) {
                    room = left;
                    text
                } else {
                    TOO_LARGE.to_owned()
                }
            }
            Ok(None) => "is no longer a file.".to_owned(),
            Err(GitError::Rejected(_)) => TOO_LARGE.to_owned(),
            Err(error) => return Err(error),
        };
        lines.push(format!("{} {text}", entry(path)));
    }
    let omitted = paths.len() - lines.len();
    lines.extend((omitted > 0).then(|| format!("Dev container files not shown: {omitted}")));
    Ok(lines)
}

fn listing(label: &str, entries: &[String]) -> Option<String> {
    let mut parts: Vec<_> = entries.iter().take(ENTRIES_MAX).map(|it| entry(it)).collect();
    let omitted = entries.len() - parts.len();
    parts.extend((omitted > 0).then(|| format!("and {omitted} more")));
    (!parts.is_empty()).then(|| format!("{label}: {}", parts.join("; ")))
}

/// Returns the start of a name, a subject or a replaced command.
fn entry(text: &str) -> String {
    nexus_text::truncate(&ProjectFile::shown(text), ENTRY_CHARS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    fn change(repo: &Fixture, new: &CommitId, origin: Option<&CommitId>) -> HeadChange {
        HeadChange::read(&repo.replica, Some(&repo.root), new, origin, true).unwrap()
    }

    #[test]
    fn head_is_on_origin_only_if_origins_branch_contains_it() {
        let repo = Fixture::new();
        let new = repo.commit(&repo.root, "Makefile", "test:");
        let found = change(&repo, &new, Some(&repo.commit(&new, "later", "")));
        assert!(found.is_on_origin && !found.affects_commands);
        for origin in [None, Some(&repo.root)] {
            let found = change(&repo, &new, origin);
            assert!(!found.is_on_origin && found.text.contains("Files: Makefile"), "{found:?}");
        }
    }

    #[test]
    fn changed_commands_and_container_files_are_shown() {
        let repo = Fixture::new();
        let long = format!("check = 'a{}; rm x'", " ".repeat(9_990));
        let [large, too_large] = [9_000, 11_000].map(|gap| format!("a{}z", " ".repeat(gap)));
        for (file, text, words) in [
            (
                ProjectFile::NAME,
                r#"setup = "a\nb\u001b""#,
                "setup in .nexus.toml: (none) -> a\n    b\\u{1b}",
            ),
            (ProjectFile::NAME, long.as_str(), "; rm x"),
            (".devcontainer.sh", large.as_str(), large.as_str()),
            (".devcontainer.sh", too_large.as_str(), ".sh is too large to show. Read it"),
            (".devcontainer.json", "{}", "Dev container: .devcontainer.json"),
        ] {
            let found = change(&repo, &repo.commit(&repo.root, file, text), None);
            assert!(found.affects_commands && found.text.contains(words), "{found:?}");
        }
        let build = r#"{"build": {"dockerfile": "recipe"}}"#;
        let old = repo.commit(&repo.root, ".devcontainer.json", build);
        let new = repo.commit(&old, "recipe", "FROM scratch");
        let found = HeadChange::read(&repo.replica, Some(&old), &new, None, true).unwrap();
        assert!(found.affects_commands && found.text.contains("Dev container: recipe"));
        assert!(found.text.contains("recipe is now:\n    FROM scratch"), "{found:?}");
        let comment = repo.commit(&repo.root, ProjectFile::NAME, "# No commands");
        assert!(!change(&repo, &comment, None).affects_commands);
    }

    #[test]
    fn all_commands_are_new_if_the_accepted_head_is_gone() {
        let repo = Fixture::new();
        let new = repo.commit(&repo.root, ProjectFile::NAME, "check = 'true'");
        let gone = CommitId("1".repeat(40));
        let found = HeadChange::read(&repo.replica, Some(&gone), &new, Some(&new), false).unwrap();
        assert!(found.affects_commands);
    }
}
