//! The message of a task's result, which keeps what the agent wrote in its own commits.

use std::collections::BTreeSet;

use nexus_git::GitError;
use nexus_ids::CommitId;

use super::Workspace;
use super::footers::Footers;
use super::history::History;
use super::merge::BEFORE_MERGE;

/// The line above the messages of the agent's own commits.
const SQUASHED: &str = "\n\nSquashed commits:\n";
/// The maximum number of entries in that list.
const LISTED_MAX: usize = 50;
/// The entry that stands for the oldest commits of a longer list.
const UNLISTED: &str = "* (earlier commits are not listed)";
/// The size limit of all messages together.
const LOG_BYTES_MAX: u64 = 1 << 20;

/// The text with which a result's message starts.
#[derive(Debug, Clone, Copy)]
pub enum Message<'a> {
    /// This text, in any case.
    Chosen(&'a str),
    /// The message of the agent's first commit, or this text if the agent made none.
    Fallback(&'a str),
    /// Like `Fallback`, with this function applied to each message.
    Filtered(&'a str, fn(&str) -> String),
}

impl<'a> From<&'a str> for Message<'a> {
    fn from(text: &'a str) -> Self {
        Self::Chosen(text)
    }
}

impl Message<'_> {
    /// Returns the whole message of a commit that replaces those with the messages `own`. A message
    /// that the agent has `chosen` comes first.
    pub(super) fn with(self, chosen: Option<&str>, own: &[String]) -> String {
        // An earlier result is filtered already, so the others have to be before they are compared.
        let own: Vec<_> = own.iter().map(|message| self.filter(message)).collect();
        let first = match (chosen, self) {
            (Some(text), _) | (None, Self::Chosen(text)) => self.filter(text),
            (None, Self::Fallback(text) | Self::Filtered(text, _)) => {
                own.first().cloned().unwrap_or_else(|| self.filter(text))
            }
        };
        compose(&first, &own)
    }

    /// Redacts secrets, and applies the filter if there is one.
    fn filter(self, message: &str) -> String {
        let message = nexus_rt::secrets::redact(&message.replace('\0', ""));
        if let Self::Filtered(_, filter) = self { filter(&message) } else { message }
    }
}

impl Workspace {
    /// Returns the messages of the agent's commits and of an earlier result, oldest first; `None`
    /// if those commits may not leave a sandbox or container.
    pub(super) fn own_messages(
        &self,
        history: &History,
        [base, parent]: [&CommitId; 2],
    ) -> Result<Option<Vec<String>>, GitError> {
        // A confined agent could point its git at another repository of the host, so only commits
        // that can be imported count.
        let (git, head) = if self.private.is_isolated() {
            (Some(self.replica.git()), self.import_history(history, base)?.head)
        } else {
            (history.git.clone(), history.head.clone())
        };
        if head != history.head {
            return Ok(None);
        }
        let log = ["log", "-z", "--reverse", "--topo-order", "--no-merges", "--format=%B", &head];
        let log = [&log[..], &["--not", base, parent, "--"]].concat();
        let log = git.map(|git| git.try_run(&log, &[], LOG_BYTES_MAX)).transpose()?;
        let log = log.map(|log| log.output).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let own = log.split('\0').map(str::trim).filter(|it| !["", BEFORE_MERGE].contains(it));
        Ok(Some(own.map(str::to_owned).collect()))
    }
}

/// Joins messages into one, which starts with the first. A list of the others follows, including
/// those that an earlier result lists, and then the footers of all.
fn compose(first: &str, others: &[String]) -> String {
    let first = first.trim();
    let others: Vec<_> = others.iter().filter(|it| *it != first).collect();
    if others.is_empty() {
        return first.to_owned();
    }
    let mut footers = Footers::default();
    let (mut start, mut list) = take_apart(first, &mut footers);
    for message in others {
        let (text, earlier) = take_apart(message, &mut footers);
        if text.lines().next() == Some(start.as_str()) {
            // A chosen subject that repeats that of a commit keeps the commit's body.
            start = text;
        } else {
            list.push(list_entry(&text));
        }
        list.extend(earlier);
    }
    let mut seen = BTreeSet::from([list_entry(&start)]);
    list.retain(|entry| seen.insert(entry.clone()));
    if list.len() > LISTED_MAX {
        list.drain(..=list.len() - LISTED_MAX);
        list.insert(0, UNLISTED.to_owned());
    }
    if !list.is_empty() {
        start = format!("{start}{SQUASHED}{}", list.join("\n"));
    }
    [vec![start], footers.paragraphs()].concat().join("\n\n")
}

/// Moves the footers of a message to `footers`. Returns its text, and the entries of its list.
fn take_apart(message: &str, footers: &mut Footers) -> (String, Vec<String>) {
    let message = message.replace("\r\n", "\n");
    let Some((text, rest)) = message.split_once(SQUASHED) else {
        return (footers.take_from(&message), Vec::new());
    };
    let (list, end) = rest.split_once("\n\n").unwrap_or((rest, ""));
    let mut entries = Vec::<String>::new();
    for line in list.lines() {
        if line.starts_with(' ')
            && let Some(entry) = entries.last_mut()
        {
            entry.extend(["\n", line]);
        } else {
            entries.push(line.to_owned());
        }
    }
    (footers.take_from(&format!("{text}\n\n{end}")), entries)
}

fn list_entry(text: &str) -> String {
    let lines: Vec<_> = text.lines().filter(|line| !line.is_empty()).collect();
    format!("* {}", lines.join("\n  "))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    const TITLE: Message<'static> = Message::Fallback("Use cents");
    const CENTS: &str =
        "feat!: cents\n\nIt is exact.\n\nBREAKING CHANGE: prices\nare integers\nAcked-by: Ann";
    const FOOTERS: &str = "BREAKING CHANGE: prices\nare integers\n\nAcked-by: Ann";

    fn result(given: Message<'_>, chosen: Option<&str>, own: &[&str]) -> String {
        given.with(chosen, &own.iter().map(ToString::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn single_message_stays_as_it_is() {
        assert_eq!(result(TITLE, None, &[]), "Use cents");
        assert_eq!(result(TITLE, None, &[CENTS]), CENTS);
        assert_eq!(result(TITLE, Some(CENTS), &[]), CENTS);
        assert_eq!(result(TITLE, Some(CENTS), &[CENTS]), CENTS);
    }

    #[test]
    fn several_commits_keep_the_first_message_and_all_footers() {
        let style = "style: format\r\n\r\nNo tabs.\r\n\r\nacked-by: Ann\r\nRefs: 1,\r\n 2";
        assert_eq!(
            result(TITLE, None, &[CENTS, style]),
            format!(
                "feat!: cents\n\nIt is exact.{SQUASHED}* style: format\n  No tabs.\n\n{FOOTERS}\n\
                 Refs: 1,\n 2"
            )
        );
    }

    #[test]
    fn chosen_message_keeps_the_footers_of_earlier_turns() {
        let first = result(TITLE, None, &[CENTS, "feat"]);
        let second = result(Message::Fallback(&first), Some("feat: b\n\nRefs: 1"), &[&first, "c"]);
        assert_eq!(
            second,
            format!(
                "feat: b{SQUASHED}* feat!: cents\n  It is exact.\n* feat\n* c\n\n\
                 BREAKING CHANGE: prices\nare integers\n\nRefs: 1\nAcked-by: Ann"
            )
        );
        assert_eq!(result(TITLE, Some("feat: b"), &[&second]), second);
    }

    #[test]
    fn chosen_subject_of_a_commit_keeps_its_body() {
        let expected = format!("feat!: cents\n\nIt is exact.\n\n{FOOTERS}");
        assert_eq!(result(TITLE, Some("feat!: cents"), &[CENTS]), expected);
    }

    #[test]
    fn filter_applies_to_all_messages_and_repeats_no_footer() {
        let given = Message::Filtered("title", |text| text.replace('#', "＃"));
        assert_eq!(result(given, Some("a #1"), &[]), "a ＃1");
        let first = result(given, None, &["a\n\nFixes #1"]);
        let second = result(given, None, &[&first, "b\n\nFixes #1"]);
        assert_eq!(second, format!("a{SQUASHED}* b\n\nFixes ＃1"));
    }

    #[test]
    fn long_list_says_that_it_is_incomplete_and_keeps_all_footers() {
        let own: Vec<_> = (0..60).map(|at| format!("step {at}\n\nRefs: {at}")).collect();
        let first = TITLE.with(None, &own);
        let second = result(TITLE, None, &[&first, "last"]);
        assert!(second.starts_with(&format!("step 0{SQUASHED}{UNLISTED}\n* step 12\n")));
        assert_eq!(second.matches("\n* ").count(), LISTED_MAX);
        assert_eq!(second.matches("\nRefs: ").count(), 60);
    }

    const SAMPLES: [&str; 6] = [
        "BREAKING CHANGE: a\nb\n\nc",
        "BREAKING CHANGE: d",
        "Fixes #1",
        "Co-authored-by: Ann <ann@example.com>",
        "Refs: 2,\n  3",
        "Signed-off-by: Ben",
    ];

    /// Returns a commit's message, which has one of the layouts that agents use.
    fn message() -> impl Strategy<Value = String> {
        let footers = prop::collection::vec(("\n{1,2}", prop::sample::select(&SAMPLES[..])), 0..4);
        let text = "(fix: )?[a-c]{1,2}(\n\nWhy: [a-c]\nand more)?";
        (text, footers, "\r?\n").prop_map(|(text, footers, newline)| {
            let footers = footers.iter().flat_map(|(gap, footer)| [gap.as_str(), *footer]);
            let whole = format!("{text}\n\n{}", footers.collect::<String>().trim());
            whole.trim().replace('\n', &newline)
        })
    }

    proptest! {
        #![proptest_config(Config {
            rng_seed: RngSeed::Fixed(5),
            failure_persistence: None,
            ..Config::default()
        })]

        #[test]
        fn footers_end_the_message_once_however_the_commits_fall_into_turns(
            own in prop::collection::vec(message(), 2..6),
            earlier in 1..5_usize,
            chosen in prop::option::of(Just("chosen")),
        ) {
            prop_assume!(own[0] != own[1]);
            let whole = TITLE.with(chosen, &own);
            prop_assert_eq!(whole.lines().next(), chosen.or(own[0].lines().next()));
            let mut rest = whole.clone();
            for footer in SAMPLES {
                let is_given = own.iter().any(|it| it.replace('\r', "").contains(footer));
                prop_assert_eq!(whole.matches(footer).count(), usize::from(is_given));
                rest = rest.replace(&format!("\n{footer}"), "\0");
            }
            prop_assert!(!rest.trim_end_matches(['\0', '\n']).contains('\0'), "{}", whole);

            let (before, after) = own.split_at(earlier.min(own.len()));
            let later = [&[TITLE.with(chosen, before)], after].concat();
            prop_assert_eq!(TITLE.with(None, &later), whole);
        }
    }
}
