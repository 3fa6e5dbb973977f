//! The message of a task's result, which keeps what the agent wrote in its own commits.

use nexus_git::GitError;
use nexus_ids::CommitId;

use super::Workspace;
use super::history::History;
use super::merge::BEFORE_MERGE;

/// The line above the messages of the agent's own commits.
const SQUASHED: &str = "\n\nSquashed commits:\n";
/// The number of those commits that a message lists.
const COMMITS_MAX: usize = 50;

/// The text with which a result's message starts.
#[derive(Debug, Clone, Copy)]
pub enum Message<'a> {
    /// This text, in any case.
    Chosen(&'a str),
    /// The message of the agent's commit, or this text if the agent made none or several.
    Fallback(&'a str),
    /// Like `Fallback`, with this function applied to the whole message.
    Filtered(&'a str, fn(&str) -> String),
}

impl<'a> From<&'a str> for Message<'a> {
    fn from(text: &'a str) -> Self {
        Self::Chosen(text)
    }
}

impl Message<'_> {
    /// Returns the whole message of a commit that replaces those with the messages `own`.
    pub(super) fn with(self, own: &[String]) -> String {
        let own: Vec<_> = own.iter().map(String::as_str).collect();
        self.filter(compose(self, &own).replace('\0', ""))
    }

    /// Redacts secrets, and applies the filter if there is one.
    pub(super) fn filter(self, whole: String) -> String {
        let whole = nexus_rt::secrets::redact(&whole);
        if let Self::Filtered(_, filter) = self { filter(&whole) } else { whole }
    }
}

impl Workspace {
    /// Returns the messages of the agent's commits and of an earlier result, oldest first.
    pub(super) fn own_messages(
        &self,
        history: &History,
        [base, parent]: [&CommitId; 2],
    ) -> Result<Vec<String>, GitError> {
        // A confined agent could point its git at another repository of the host, so only commits
        // that can be imported count.
        let (git, head) = if self.private.is_isolated() {
            (Some(self.replica.git()), self.import_history(history, base)?.head)
        } else {
            (history.git.clone(), history.head.clone())
        };
        let limit = format!("--max-count={COMMITS_MAX}");
        let log = ["log", "-z", "--reverse", "--no-merges", "--format=%B", &limit, &head];
        let log = [&log[..], &["--not", base, parent, "--"]].concat();
        let log = git.map(|git| git.try_run(&log, &[], 1 << 20)).transpose()?;
        let log = log.map(|log| log.output).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let own = log.split('\0').map(str::trim).filter(|it| !["", BEFORE_MERGE].contains(it));
        Ok(own.map(str::to_owned).collect())
    }
}

/// Lists the agent's messages, including those that an earlier result lists. Trailers stay last.
fn compose(start: Message<'_>, own: &[&str]) -> String {
    let start = match (start, own) {
        (Message::Fallback(_) | Message::Filtered(..), [only]) => return (*only).to_owned(),
        (Message::Chosen(text) | Message::Fallback(text) | Message::Filtered(text, _), _) => {
            text.trim()
        }
    };
    // The stored message of an earlier result has a list already, which `own` repeats.
    let start = match start.split_once(SQUASHED).filter(|_| !own.is_empty()) {
        Some((body, rest)) => {
            let trailers = rest.split_at(rest.find("\n\n").unwrap_or(rest.len())).1;
            format!("{body}{trailers}")
        }
        None => start.to_owned(),
    };
    let mut list = Vec::new();
    for message in own {
        let (first, earlier) = message.split_once(SQUASHED).unwrap_or((message, ""));
        if !start.starts_with(first) {
            let lines: Vec<_> = first.lines().filter(|line| !line.trim().is_empty()).collect();
            list.push(format!("* {}", lines.join("\n  ")));
        }
        list.extend(earlier.lines().take_while(|line| !line.is_empty()).map(str::to_owned));
    }
    if list.is_empty() {
        return start;
    }
    let list = list.join("\n");
    let is_trailer = |line: &str| line.split_once(": ").is_some_and(|(key, _)| !key.contains(' '));
    match start.rsplit_once("\n\n").filter(|(_, last)| last.lines().all(is_trailer)) {
        Some((body, trailers)) => format!("{body}{SQUASHED}{list}\n\n{trailers}"),
        None => format!("{start}{SQUASHED}{list}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agents_messages_survive_with_their_bodies() {
        let (title, own) = (Message::Fallback("Add a cart"), "feat: cart\n\nIt sums.");
        assert_eq!(compose(title, &[]), "Add a cart");
        assert_eq!(compose(title, &[own]), own);
        assert_eq!(Message::Filtered("title", str::to_uppercase).with(&["own".into()]), "OWN");
        let both = compose(title, &[own, "fix: tax"]);
        assert_eq!(both, "Add a cart\n\nSquashed commits:\n* feat: cart\n  It sums.\n* fix: tax");
        assert_eq!(compose(title, &[&both, "docs"]), format!("{both}\n* docs"));
        assert_eq!(compose(Message::Fallback(&both), &[&both, "docs"]), format!("{both}\n* docs"));
    }
}
