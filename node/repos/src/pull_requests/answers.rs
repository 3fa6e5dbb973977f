//! Posts an approved answer: each reply in its thread, and the summary of a fix as a comment.
//!
//! Each post ends with a hidden marker. A machine that takes over finds the markers on the forge,
//! and posts only the rest.

use nexus_domain::tasks::{self, Task, Unposted};
use nexus_domain::{Fault, Read};

use super::activity::{Activity, Standing};
use super::texts::{approver, one_line, publishable};
use crate::forges::{Connection, ForgeResult, Pull};

const MARKER: [&str; 2] = ["<!-- nexus:", " -->"];
/// The starts of the lines that are for nexus. Each ends a reply or the summary.
const FOR_NEXUS: [&str; 2] = ["commit message:", "outcome:"];
/// Characters of one post. GitHub allows 65,536.
const POST_CHARS_MAX: usize = 60_000;

/// An agent's final message, in its parts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Answer {
    summary: String,
    /// The name of each thread, and the reply to it.
    replies: Vec<(String, String)>,
}

impl Answer {
    /// Splits a message at the lines that start with "Reply to NAME:".
    #[must_use]
    pub fn parse(message: &str) -> Self {
        let mut answer = Self::default();
        let mut is_code = false;
        let mut is_for_nexus = false;
        for mut line in message.lines() {
            let bare = line.trim_start_matches(is_markup);
            if !is_code && let Some((thread, rest)) = reply_in(bare) {
                answer.replies.push((thread, String::new()));
                line = rest;
                is_for_nexus = false;
            }
            is_for_nexus |=
                !is_code && FOR_NEXUS.iter().any(|it| bare.to_lowercase().starts_with(it));
            is_code ^= line.matches("```").count() % 2 == 1;
            let text = answer.replies.last_mut().map_or(&mut answer.summary, |(_, text)| text);
            if !is_for_nexus {
                text.extend([line, "\n"]);
            }
        }
        answer.replies.retain(|(_, text)| !text.trim().is_empty());
        answer
    }

    /// Returns the number of replies.
    #[must_use]
    pub fn reply_count(&self) -> usize {
        self.replies.len()
    }
}

fn is_markup(letter: char) -> bool {
    letter.is_whitespace() || "*_#`-".contains(letter)
}

/// Splits a line such as "Reply to line-12: Done" into the thread's name and the rest.
fn reply_in(line: &str) -> Option<(String, &str)> {
    let (label, rest) = line.split_once([':', '：'])?;
    let label = label.to_lowercase();
    let name =
        label.strip_prefix("reply to ")?.trim_start_matches("thread ").trim_matches(is_markup);
    let (kind, id) = name.split_once('-')?;
    let is_key = kind.chars().all(|it| it.is_ascii_lowercase()) && id.parse::<u64>().is_ok();
    is_key.then(|| (name.to_owned(), rest.trim_start_matches('*').trim_start()))
}

/// Returns the id in the marker with which a comment ends. A quoted marker does not count.
pub(super) fn marker_in(comment: &str) -> Option<&str> {
    comment.trim_end().lines().next_back()?.strip_prefix(MARKER[0])?.strip_suffix(MARKER[1])
}

/// One comment to post.
#[derive(Clone, Debug)]
pub(super) struct Post {
    id: String,
    /// The name of the thread to which it replies.
    thread: Option<String>,
    text: String,
}

impl Post {
    /// Returns the posts of an approved answer.
    pub(super) fn all_of(
        state: &dyn Read,
        task: &Task,
        answer: &Unposted,
    ) -> Result<Vec<Self>, Fault> {
        let step = tasks::step(state, task.id, answer.step)?;
        let message = step.and_then(|step| step.evidence).map(|it| it.output).unwrap_or_default();
        let message = tasks::whole_text(state, &message)?;
        let Answer { summary, replies } = Answer::parse(&publishable(task, &message));
        let report = answer.commit.as_ref().map(|commit| {
            let text = format!("Pushed {commit}. {}\n\n{summary}", approver(task));
            (None, text)
        });
        let replies = replies.into_iter().map(|(thread, text)| (Some(thread), text));
        let posts = replies.chain(report).enumerate().map(|(number, (thread, text))| Self {
            id: format!("{}-{}-{number}", task.id, answer.step),
            thread,
            text: nexus_text::shorten(&text, POST_CHARS_MAX, &tasks::history_source(task.id)),
        });
        Ok(posts.collect())
    }

    /// Returns whether the forge has this post.
    pub(super) fn is_in(&self, activity: &Activity) -> bool {
        let mut comments = activity.discussion.threads.iter().flat_map(|thread| &thread.comments);
        comments.any(|it| {
            marker_in(&it.text) == Some(&self.id) && activity.standing(it) == Standing::Own
        })
    }

    /// Posts in the thread, or else on the whole pull request, below a quotation of that thread.
    pub(super) fn send(
        &self,
        connection: &Connection,
        pull: &Pull,
        activity: &Activity,
    ) -> ForgeResult<()> {
        // GitLab would run a line such as `/merge` as a command of the owner.
        let text = format!("\n{}", self.text.trim()).replace("\n/", "\n\\/");
        let mut text = format!("{}\n\n{}{}{}", text.trim_start(), MARKER[0], self.id, MARKER[1]);
        let mut threads = activity.discussion.threads.iter();
        if let Some(thread) = threads.find(|it| Some(it.key()) == self.thread.as_deref()) {
            if !thread.id.is_empty() && connection.forge.reply(pull, thread, &text)? {
                return Ok(());
            }
            let asked = activity.requests(thread).pop().and_then(|it| it.text.lines().next());
            text.insert_str(
                0,
                &asked.map(|it| format!("> {}\n\n", one_line(it))).unwrap_or_default(),
            );
        }
        connection.forge.comment(pull, &text)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn replies_are_read_in_any_markup_and_line_ending() {
        for form in
            ["Reply to X: ", "**Reply to X:** ", "- reply to `X`：", "### Reply to thread X:\r\n"]
        {
            let reply = |name: &str| form.replace('X', name);
            let message = format!(
                "I fixed it.\r\nCommit message: Fix it\r\n\r\nWith a body.\r\n{}Done.\r\n```\r\n\
                 Reply to line-9: code\r\n```\r\n{}Cents.\r\nOutcome: done",
                reply("line-1"),
                reply("Comment-22")
            );
            let Answer { summary, replies } = Answer::parse(&message);
            let replies =
                Vec::from_iter(replies.iter().map(|(name, it)| (name.as_str(), it.trim())));
            assert_eq!(summary, "I fixed it.\n");
            let first = "Done.\n```\nReply to line-9: code\n```";
            assert_eq!(replies, [("line-1", first), ("comment-22", "Cents.")], "{form}");
        }
        assert_eq!(Answer::parse("Reply to Carla: no need\nReply to line-1:").reply_count(), 0);
    }

    #[test]
    fn each_of_many_threads_gets_its_reply() {
        let lines = Vec::from_iter((1..=500).map(|id| format!("Reply to line-{id}: Done.")));
        assert_eq!(Answer::parse(&lines.join("\n")).reply_count(), 500);
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(66),
            ..ProptestConfig::default()
        })]

        #[test]
        fn replies_are_parts_of_the_message(message in "(.|\n|```|Reply to line-1:|İ){0,30}") {
            for (name, text) in Answer::parse(&message).replies {
                prop_assert_eq!(name, "line-1");
                prop_assert!(text.lines().all(|line| message.contains(line)));
            }
        }
    }
}
