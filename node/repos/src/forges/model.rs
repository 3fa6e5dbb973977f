//! The state of repositories and pull requests, in the same terms for all forges.

use std::collections::BTreeSet;

use nexus_domain::tasks::PullRequestState;

/// A repository, as its forge describes it now.
#[derive(Clone, Debug, Default)]
pub(crate) struct Repository {
    pub(crate) id: u64,
    /// The full name, such as `acme/shop`.
    pub(crate) name: String,
    /// The address of its page.
    pub(crate) page: String,
    pub(crate) default_branch: String,
    /// The full name of the repository of which it is a fork.
    pub(crate) parent: Option<String>,
    /// Absent if the forge does not say.
    pub(crate) can_push: Option<bool>,
}

impl Repository {
    pub(crate) fn owner(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }
}

/// A pull request, without its checks and comments.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pull {
    pub(crate) number: u64,
    pub(crate) url: String,
    pub(crate) state: PullRequestState,
    pub(crate) branch: String,
    /// The branch into which it is to be merged.
    pub(crate) base: String,
    /// The commit at the tip of its own branch.
    pub(crate) head: String,
    /// Once merged: the commit on the target branch, or an empty string.
    pub(crate) merge_commit: String,
    /// Absent while the forge does not know.
    pub(crate) has_conflict: Option<bool>,
    pub(crate) obstacle: Option<Obstacle>,
    /// True if the forge says that it would merge it now. Gitea never says so.
    pub(crate) is_mergeable: bool,
    /// True if it lacks the head of its base, which no obstacle may name. GitHub says so only if a
    /// rule requires an update.
    pub(crate) is_outdated: bool,
    /// On GitLab: true if a person has ordered its merge. A push cancels that order.
    pub(crate) has_auto_merge: bool,
    /// A text that changes with its checks and comments, if the forge can tell that.
    pub(crate) revision: Option<String>,
    /// On GitLab: the latest pipeline.
    pub(crate) pipeline: Option<serde_json::Value>,
}

/// The reason, other than a conflict, for which the forge would not merge a pull request now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    Draft,
    NeedsReview,
    /// The branch has to contain the latest commit of its target.
    Behind,
    /// It is in the forge's merge queue.
    Queued,
    /// That queue has removed it, for this reason.
    Dequeued(String),
    /// A rule that the forge does not name.
    Blocked,
}

/// The content of a new pull request.
#[derive(Clone, Debug)]
pub(crate) struct Proposal {
    pub(crate) branch: String,
    pub(crate) base: String,
    pub(crate) title: String,
    pub(crate) body: String,
    pub(crate) is_draft: bool,
    /// The fork that has the branch.
    pub(crate) fork: Option<Repository>,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum CheckState {
    #[default]
    Pending,
    Passed,
    Failed,
    /// The machine that ran it has failed.
    RunnerFailed,
    /// It waits for a person.
    NeedsAction,
    Cancelled,
}

/// The latest run of a CI job.
#[derive(Clone, Debug, Default)]
pub(crate) struct CheckRun {
    /// An id that is unique in the pull request.
    pub(crate) key: String,
    pub(crate) name: String,
    pub(crate) state: CheckState,
    /// True if it has not run, which counts as a pass.
    pub(crate) is_skipped: bool,
    /// Its summary, annotations and link.
    pub(crate) details: Vec<String>,
    /// The place of its log, as [`super::Forge::log`] needs it.
    pub(crate) log: Option<String>,
}

/// The author of a comment.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Author {
    pub(crate) name: String,
    pub(crate) id: u64,
    pub(crate) is_bot: bool,
    /// On GitHub: true for the repository's owner, collaborators and members of its organization.
    pub(crate) is_associated: bool,
}

/// A published comment, or the text of a review.
#[derive(Clone, Debug, Default)]
pub(crate) struct Comment {
    /// An id that is unique in the pull request, such as `line-12`.
    pub(crate) key: String,
    pub(crate) author: Author,
    pub(crate) text: String,
    /// True if its review was dismissed.
    pub(crate) is_dismissed: bool,
}

/// The lines that a thread is about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) file: String,
    /// The first and the last line; absent for the whole file.
    pub(crate) lines: Option<(u64, u64)>,
    /// True if these are lines of the file before the change.
    pub(crate) is_old_side: bool,
    /// The part of the diff that ends with those lines.
    pub(crate) hunk: String,
}

/// A review thread, or a single comment on the whole pull request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Thread {
    /// Its id for [`super::Forge::reply`]; empty if it takes no replies.
    pub(crate) id: String,
    pub(crate) place: Option<Place>,
    /// Absent if it cannot be resolved.
    pub(crate) is_resolved: Option<bool>,
    /// The comments, oldest first.
    pub(crate) comments: Vec<Comment>,
}

impl Thread {
    pub(crate) fn of_comment(comment: Comment) -> Self {
        Self { comments: vec![comment], ..Self::default() }
    }

    /// Returns the name by which an agent replies to it.
    pub(crate) fn key(&self) -> &str {
        self.comments.first().map_or("", |first| &first.key)
    }
}

/// The things that people and bots have said about a pull request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Discussion {
    pub(crate) threads: Vec<Thread>,
    /// The reviewers whose latest verdict is a request for changes.
    pub(crate) objectors: Vec<Author>,
    /// True if the base needs more approvals, on a forge that does not say so of the pull request.
    pub(crate) lacks_approvals: bool,
    /// The reviewers whose verdict the forge counts, so that their access needs no lookup.
    pub(crate) official: BTreeSet<String>,
}

impl Discussion {
    /// Records a review's verdict. Reviews come oldest first.
    pub(super) fn add_verdict(&mut self, author: Author, objects: bool) {
        self.objectors.retain(|known| known.name != author.name);
        self.objectors.extend(objects.then_some(author));
    }
}

/// An issue of a repository's forge.
#[derive(Clone, Debug)]
pub struct Issue {
    /// The title.
    pub title: String,
    /// The description.
    pub text: String,
    /// The address of its page.
    pub url: String,
}
