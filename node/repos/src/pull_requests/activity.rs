//! The checks and comments of a pull request, and which of those comments count.

use std::collections::{BTreeMap, BTreeSet};

use nexus_agents::repos::PullRequestRules;

use super::answers::marker_in;
use crate::forges::{
    Author, CheckRun, CheckState, Comment, Connection, Discussion, ForgeResult, MergeRules,
    Obstacle, Pull, Thread,
};

/// The number of authors whose access is looked up. Further ones count as unconfirmed.
const AUTHORS_MAX: usize = 50;
/// The words of which mere praise consists.
const PRAISE: &str = "1 approved awesome cool excellent fine good great it job lgtm look looks me \
    much nice ok okay perfect ship shipit so thank thanks this thx to ty very well work you";
/// Bots that people command with a mention, and whose names do not say what they are.
const COMMANDED: [&str; 9] = [
    "bors",
    "claude",
    "coderabbitai",
    "codex",
    "copilot",
    "cursor",
    "greptileai",
    "mergifyio",
    "sourcery-ai",
];
/// The length of such a command. A longer comment may be meant for the agent.
const COMMAND_WORDS_MAX: usize = 3;

/// The weight of a comment's author.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// A person with write access, or a bot that the repository trusts.
    Trusted,
    /// The comment is an answer that nexus has posted.
    Own,
    Untrusted,
    /// The login cannot tell whether the author has write access.
    Unconfirmed,
}

/// The checks and comments of a pull request.
#[derive(Clone, Debug, Default)]
pub(super) struct Activity {
    /// The checks that count. An optional one is left out, unless its failure may block the merge.
    pub(super) checks: Vec<CheckRun>,
    /// The required checks that have not been reported.
    pub(super) missing: Vec<String>,
    /// True if any check is running, which may be the one that starts a missing one.
    pub(super) is_running: bool,
    /// True if the pull request can only be merged by a rebase.
    pub(super) only_rebases: bool,
    /// True if a rule requires it to be up to date, on a forge that names no such obstacle.
    pub(super) blocks_outdated: bool,
    /// True if an approval no longer counts after a push.
    pub(super) push_needs_approval: bool,
    pub(super) discussion: Discussion,
    /// The write access of people, by their names.
    pub(super) can_write: BTreeMap<String, Option<bool>>,
    pub(super) trusted_bots: Vec<String>,
}

impl Activity {
    pub(super) fn read(
        connection: &Connection,
        pull: &Pull,
        trusted_bots: &[String],
    ) -> ForgeResult<Self> {
        let mut checks = connection.forge.checks(pull)?;
        let rules = connection.forge.rules(&pull.base)?;
        let is_running = checks.iter().any(|check| check.state == CheckState::Pending);
        let missing = if pull.is_mergeable { Vec::new() } else { rules.missing(&checks) };
        let is_failed = |check: &CheckRun| check.state == CheckState::Failed;
        let all_failures_count = checks.iter().any(|it| is_failed(it) && !rules.counts(&it.name))
            && may_optional_failure_matter(connection, pull, &rules, &checks)?;
        checks
            .retain(|check| rules.counts(&check.name) || (all_failures_count && is_failed(check)));
        if pull.is_mergeable {
            checks.retain(|check| check.state != CheckState::NeedsAction);
        }
        Ok(Self {
            checks,
            missing,
            is_running,
            only_rebases: rules.only_rebases,
            blocks_outdated: rules.blocks_outdated,
            push_needs_approval: rules.push_needs_approval,
            trusted_bots: trusted_bots.to_vec(),
            ..Self::read_comments(connection, pull)?
        })
    }

    /// Reads the comments alone, and trusts no bot.
    pub(super) fn read_comments(connection: &Connection, pull: &Pull) -> ForgeResult<Self> {
        let discussion = connection.forge.discussion(pull)?;
        let comments = discussion.threads.iter().flat_map(|thread| &thread.comments);
        let authors = comments.map(|it| &it.author).chain(&discussion.objectors);
        let mut can_write = BTreeMap::new();
        for author in authors.filter(|author| !author.is_bot) {
            if !can_write.contains_key(&author.name) && can_write.len() < AUTHORS_MAX {
                let has_fork = connection.fork.iter().any(|fork| fork.owner() == author.name);
                let is_known = has_fork || discussion.official.contains(&author.name);
                let access =
                    if is_known { Some(true) } else { connection.forge.can_write(author)? };
                can_write.insert(author.name.clone(), access);
            }
        }
        Ok(Self { discussion, can_write, ..Self::default() })
    }

    /// Returns a pull request with the obstacle that follows from its branch's rules. Its reviews
    /// come first, since each merge before them would outdate it again.
    pub(super) fn apply_rules(&self, pull: &Pull, own: &PullRequestRules) -> Pull {
        let has_rule = self.blocks_outdated || own.must_be_up_to_date;
        let is_reviewed = !self.discussion.lacks_approvals && self.discussion.objectors.is_empty();
        let is_behind = has_rule && pull.is_outdated && is_reviewed;
        let obstacle = pull.obstacle.clone().or(is_behind.then_some(Obstacle::Behind));
        Pull { obstacle, ..pull.clone() }
    }

    /// Returns whether the forge requires an update now. One that would undo an approval comes
    /// before the review.
    pub(super) fn requires_update(&self, pull: &Pull) -> bool {
        let is_before_review = self.push_needs_approval
            && pull.is_outdated
            && pull.obstacle == Some(Obstacle::NeedsReview)
            && self.discussion.objectors.is_empty();
        is_before_review || pull.obstacle == Some(Obstacle::Behind)
    }

    pub(super) fn standing_of(&self, author: &Author) -> Standing {
        let bare = author.name.strip_suffix("[bot]").unwrap_or(&author.name);
        let is_named = |it: &String| {
            [&author.name, bare].iter().any(|name| it.trim().eq_ignore_ascii_case(name))
        };
        match self.can_write.get(&author.name) {
            _ if self.trusted_bots.iter().any(is_named) => Standing::Trusted,
            _ if author.is_bot => Standing::Untrusted,
            Some(Some(true)) => Standing::Trusted,
            Some(Some(false)) => Standing::Untrusted,
            Some(None) | None => Standing::Unconfirmed,
        }
    }

    pub(super) fn standing(&self, comment: &Comment) -> Standing {
        match self.standing_of(&comment.author) {
            // The login of nexus may be that of a bot, but never that of a stranger.
            Standing::Untrusted if !comment.author.is_bot => Standing::Untrusted,
            _ if marker_in(&comment.text).is_some() => Standing::Own,
            other @ (Standing::Trusted
            | Standing::Own
            | Standing::Untrusted
            | Standing::Unconfirmed) => other,
        }
    }

    /// Returns the comments of an unresolved thread that ask something of the agent.
    pub(super) fn requests<'a>(&self, thread: &'a Thread) -> Vec<&'a Comment> {
        if thread.is_resolved == Some(true) {
            return Vec::new();
        }
        let mut found = Vec::new();
        let mut follows_other = false;
        for comment in &thread.comments {
            let standing = self.standing(comment);
            // A bot's comment on the whole pull request is its summary.
            let is_summary = comment.author.is_bot
                && thread.place.is_none()
                && !(comment.key.starts_with("review-")
                    && self.discussion.objectors.contains(&comment.author));
            // After another reviewer's comment, "+1" supports that comment.
            let is_idle = (is_praise(&comment.text) && !follows_other) || is_command(&comment.text);
            if standing == Standing::Trusted && !comment.is_dismissed && !is_summary && !is_idle {
                found.push(comment);
            }
            follows_other = standing != Standing::Own;
        }
        found
    }

    /// Returns a reviewer who has the last word in a thread on a line, or in a request for changes.
    pub(super) fn unanswered(&self) -> Option<&str> {
        self.discussion.threads.iter().find_map(|thread| {
            let last = thread.comments.last()?;
            let is_request = self.requests(thread).pop().is_some_and(|it| it.key == last.key);
            let objects = self.discussion.objectors.contains(&last.author);
            (is_request && (thread.place.is_some() || objects)).then_some(last.author.name.as_str())
        })
    }

    /// Returns the authors whose comments the agent does not get.
    pub(super) fn withheld(&self) -> BTreeSet<&str> {
        self.withheld_comments().map(|(_, comment)| comment.author.name.as_str()).collect()
    }

    /// Returns those of them who have reviewed, and may have write access. A comment on the whole
    /// pull request may come from a CI account, which Gitea does not mark as a bot.
    pub(super) fn unconfirmed_reviewers(&self) -> BTreeSet<&str> {
        let is_review = |(thread, comment): &(&Thread, &Comment)| {
            thread.place.is_some() || comment.key.starts_with("review-")
        };
        let comments = self.withheld_comments().filter(is_review).map(|(_, comment)| comment);
        let unconfirmed = comments.filter(|it| self.standing(it) == Standing::Unconfirmed);
        unconfirmed.map(|comment| comment.author.name.as_str()).collect()
    }

    /// Returns the comments of others in unresolved threads that no trusted comment follows.
    fn withheld_comments(&self) -> impl Iterator<Item = (&Thread, &Comment)> {
        let threads = self.discussion.threads.iter().filter(|it| it.is_resolved != Some(true));
        threads.flat_map(move |thread| {
            let newest_first = thread.comments.iter().rev();
            let rest = newest_first.take_while(|it| self.standing(it) != Standing::Trusted);
            let rest = rest.filter(|it| self.standing(it) != Standing::Own);
            // A bot's comment on the whole pull request is its summary.
            let rest = rest.filter(|it| thread.place.is_some() || !it.author.is_bot);
            rest.map(move |comment| (thread, comment))
        })
    }
}

/// Returns whether the failure of a check that no rule names may keep a pull request from merging,
/// or may have kept a required check from running.
fn may_optional_failure_matter(
    connection: &Connection,
    pull: &Pull,
    rules: &MergeRules,
    checks: &[CheckRun],
) -> ForgeResult<bool> {
    if rules.has_unmet(checks) {
        return Ok(true);
    }
    let is_blocked = |pull: &Pull| {
        pull.obstacle == Some(Obstacle::Blocked) || (rules.requires_workflows && !pull.is_mergeable)
    };
    if !is_blocked(pull) || !rules.have_passed(checks) {
        return Ok(false);
    }
    // The last required check may have passed since the pull request was read.
    Ok(connection.forge.pull(pull.number)?.as_ref().is_some_and(is_blocked))
}

fn is_praise(text: &str) -> bool {
    let lower = text.to_lowercase();
    let mut words = lower.split(|it: char| !it.is_alphanumeric()).filter(|it| !it.is_empty());
    let is_approving =
        |it: char| it.is_ascii_alphanumeric() || " \r\n.,!+:👍🎉🚀✅❤\u{fe0f}".contains(it);
    lower.chars().all(is_approving)
        && words.all(|word| PRAISE.split_whitespace().any(|it| it == word))
}

/// Returns whether a comment is a command for a bot, such as `/retest` or `@dependabot rebase`.
fn is_command(text: &str) -> bool {
    let words = Vec::from_iter(text.split_whitespace());
    let first = words.first().map(|word| word.to_lowercase()).unwrap_or_default();
    let is_name = |name: &str| {
        !name.is_empty() && name.chars().all(|it| it.is_ascii_alphabetic() || it == '-')
    };
    let is_bot = |name: &str| COMMANDED.contains(&name) || name.ends_with("bot");
    words.len() <= COMMAND_WORDS_MAX
        && (first.strip_prefix('/').is_some_and(is_name)
            || first.strip_prefix('@').is_some_and(is_bot))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outdated_pull_request_is_behind_only_under_a_rule_and_after_its_reviews() {
        let outdated = Pull { is_outdated: true, ..Pull::default() };
        let obstacle = |activity: &Activity, pull: &Pull| {
            activity.apply_rules(pull, &PullRequestRules::default()).obstacle
        };
        let mut strict = Activity { blocks_outdated: true, ..Activity::default() };

        assert_eq!(obstacle(&strict, &outdated), Some(Obstacle::Behind));
        assert_eq!(obstacle(&strict, &Pull::default()), None);
        assert_eq!(obstacle(&Activity::default(), &outdated), None);

        let draft = Pull { obstacle: Some(Obstacle::Draft), ..outdated.clone() };
        assert_eq!(obstacle(&strict, &draft), Some(Obstacle::Draft));

        strict.discussion.lacks_approvals = true;
        assert_eq!(obstacle(&strict, &outdated), None);
        strict.discussion = Discussion::default();
        strict.discussion.objectors.push(Author::default());
        assert_eq!(obstacle(&strict, &outdated), None);
    }

    #[test]
    fn praise_and_commands_for_bots_ask_nothing() {
        for text in [
            "LGTM, thanks!",
            "Looks good to me 👍",
            "+1",
            ":shipit:",
            "/retest",
            "@coderabbitai review",
        ] {
            assert!(is_praise(text) || is_command(text), "{text}");
        }
        for text in [
            "LGTM, but add a test",
            "Is this ok?",
            "-1",
            "👎",
            "请修复",
            "@anna fix it",
            "/usr/bin is wrong",
            "@claude please rename this function",
        ] {
            assert!(!is_praise(text) && !is_command(text), "{text}");
        }
    }
}
