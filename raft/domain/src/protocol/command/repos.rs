//! Commands about replicated repositories and their tasks.
//!
//! The log holds refs, never objects. A commit is its id in lower-case hexadecimal digits.

mod kinds;
mod settings;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CommitId, Epoch, NodeId, RepoId, TaskId};

pub use self::settings::{
    Approver, Container, ContainerChoice, FileValues, LandMode, NetworkAccess, RepoSettings,
};
use super::board::Evidence;
use super::landing::{Batch, Change, Follow, PullRequestNews, Verdict};
use crate::protocol::command::remarks::Remarks;
use crate::protocol::problem::Problem;

/// A commit, and the machines that had it on disk when a ref moved to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Stored {
    /// The commit's id.
    #[n(0)]
    pub commit: CommitId,
    /// The machines with a copy.
    #[n(1)]
    pub copies: Vec<NodeId>,
}

/// A repository that a person adds on the proposing machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AddRepo {
    /// The repository's id: the root commit on the first-parent line of its target branch.
    #[n(0)]
    pub repo: RepoId,
    /// The name by which tasks refer to the repository.
    #[n(1)]
    pub name: String,
    /// The person's clone.
    #[n(2)]
    pub folder: String,
    /// The target branch.
    #[n(3)]
    pub branch: String,
    /// The first head of that branch. It is ignored if the repository is already added.
    #[n(4)]
    pub head: CommitId,
    /// The new settings. If absent, the current ones stay.
    #[n(5)]
    pub settings: Option<RepoSettings>,
    /// The coding agent to start by default.
    #[n(6)]
    pub agent: String,
    /// The other coding agents that the machine can start.
    #[n(7)]
    pub other_agents: Vec<String>,
    /// The maximum number of agents that work on the machine at once; 0 only keeps a copy.
    #[n(8)]
    pub max_agents: u32,
    /// True if the agents run commands without asking for approval.
    #[n(9)]
    pub skips_approvals: bool,
    /// The choice about containers. If absent, the earlier ones stay.
    #[n(10)]
    pub container: Option<ContainerChoice>,
}

/// One run of a repository's check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Check {
    /// The shell command.
    #[n(0)]
    pub command: String,
    /// The commit that was checked.
    #[n(1)]
    pub commit: CommitId,
    /// The exit code; absent if the command was killed.
    #[n(2)]
    pub exit_code: Option<i32>,
    /// True if the command exceeded its timeout.
    #[n(3)]
    pub timed_out: bool,
    /// The output. In the log, a long one lacks its middle, which is a [`TextPart`].
    #[n(4)]
    pub output: String,
    /// The duration in milliseconds.
    #[n(5)]
    pub millis: u64,
    /// The output of a first run that failed, if this one passed.
    #[n(6)]
    pub flake: Option<String>,
    /// The commit without the change, if the check fails there too.
    #[n(7)]
    pub red_base: Option<CommitId>,
}

impl Check {
    /// Returns whether the command succeeded within its timeout.
    #[must_use]
    pub fn passed(&self) -> bool {
        self.exit_code == Some(0) && !self.timed_out
    }
}

/// A part of the middle of a long text in a task's history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TextPart {
    /// The task's number.
    #[n(0)]
    pub task: TaskId,
    /// The text's id, which is derived from its content.
    #[n(1)]
    pub id: u64,
    /// The part's position, from 0.
    #[n(2)]
    pub position: u8,
    /// The content.
    #[n(3)]
    pub text: String,
}

/// A snapshot of a running task, from which another machine can resume it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Checkpoint {
    /// The commit that holds the workspace's files.
    #[n(0)]
    pub files: Stored,
    /// The commit that holds the agent's session.
    #[n(1)]
    pub session: Option<CommitId>,
    /// The first 100 files that differ from the task's base.
    #[n(2)]
    pub changed: Vec<String>,
}

/// The result of a started agent's work.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Submission {
    /// The commit against which the result is reviewed.
    #[n(0)]
    pub base: CommitId,
    /// The result; the base itself if no file changed.
    #[n(1)]
    pub result: Stored,
    /// The check of the result, if the repository has one.
    #[n(2)]
    pub check: Option<Check>,
    /// The agent's last message.
    #[n(3)]
    pub text: String,
    /// The changed files, the diff if it is short, and the agent's summary.
    #[n(4)]
    pub evidence: Evidence,
    /// The outcome of the turn, and warnings for the reviewer.
    #[n(5)]
    pub remarks: Option<Remarks>,
    /// The identity and message of the change, if there is one.
    #[n(6)]
    pub change: Option<Change>,
}

/// A report about a task, from the machine that runs its agent, checks it or merges it. The
/// numbers 7 to 9 are retired.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Report {
    /// The workspace is ready.
    #[n(0)]
    Prepared {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The commit from which the agent starts.
        #[n(1)]
        base: Stored,
        /// Warnings for the task's history, such as a missing submodule.
        #[n(2)]
        notes: Vec<String>,
    },
    /// The work so far is saved. This renews the lease.
    #[n(1)]
    Checkpoint(#[n(0)] Checkpoint),
    /// The agent has finished. A failed check returns the task to it, three times at most.
    #[n(2)]
    Submitted(#[n(0)] Box<Submission>),
    /// The agent's work cannot be committed. This counts as a failed check.
    #[n(3)]
    NotCommitted {
        /// The cause, such as an unfinished merge or the output of a commit hook.
        #[n(0)]
        why: Problem,
    },
    /// The machine is retrying after a transient error. This renews the lease.
    #[n(4)]
    Blocked {
        /// The error; absent once it is over.
        #[n(0)]
        why: Option<String>,
    },
    /// The machine cannot continue, through no fault of the agent. No failure is counted.
    #[n(5)]
    Interrupted {
        /// The cause.
        #[n(0)]
        why: String,
    },
    /// The agent has ended its turn to wait for an answer.
    #[n(15)]
    AwaitsAnswer {
        /// The agent's final message.
        #[n(0)]
        text: String,
    },
    /// Only a person can resolve a problem. No failure is counted.
    #[n(6)]
    NeedsPerson {
        /// The problem.
        #[n(0)]
        why: String,
    },
    /// A pushed result in review was checked. A failure returns the task to its owner, three times
    /// at most. A pass of the red base that holds a task ends that hold.
    #[n(10)]
    Checked {
        /// The check, if the repository has one.
        #[n(0)]
        check: Option<Check>,
    },
    /// Work has resumed in the workspace of a task that was submitted or escalated. The task is in
    /// progress again, even if that machine has no free slot.
    #[n(11)]
    FollowedUp {
        /// The prompt, or a description of the work.
        #[n(0)]
        text: String,
    },
    /// Tasks of this task's queue have passed the check. With [`LandMode::Push`] this announces
    /// their push, and otherwise it lands them.
    #[n(12)]
    Passed(#[n(0)] Box<Batch>),
    /// The merge of a task of this task's queue has ended.
    #[n(13)]
    Decided {
        /// That task.
        #[n(0)]
        task: TaskId,
        /// Its approved result.
        #[n(1)]
        result: CommitId,
        /// The commit to which its change was applied.
        #[n(2)]
        onto: CommitId,
        /// The outcome.
        #[n(3)]
        verdict: Box<Verdict>,
    },
    /// The merger is about to push a branch for a pull request, and to open it.
    #[n(14)]
    Publishing {
        /// A task of this task's queue.
        #[n(0)]
        task: TaskId,
        /// Its approved result.
        #[n(1)]
        result: CommitId,
        /// The branch; absent once origin has refused to create it.
        #[n(2)]
        branch: Option<String>,
    },
}

/// A period in which a machine does not start one kind of agent, such as after a usage limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Pause {
    /// The coding agent.
    #[n(0)]
    pub agent: String,
    /// The expected end, in milliseconds since 1970. The pause lasts until the machine ends it.
    #[n(1)]
    pub until: u64,
    /// The cause.
    #[n(2)]
    pub why: String,
}

/// The reason why a worker cannot start the tasks of a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct WorkerProblem {
    /// The error, and its fix.
    #[n(0)]
    pub why: String,
    /// The agent that cannot be started. If absent, no workspace can be prepared.
    #[n(1)]
    pub agent: Option<String>,
}

/// Commands about repositories. A person proposes `Add` and `Remove`, and a node all others.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RepoCommand {
    /// Makes this machine a holder of a repository, and a worker if it may run agents.
    #[n(0)]
    Add(#[n(0)] Box<AddRepo>),
    /// Stops holding a repository on this machine. The last holder deletes it.
    #[n(1)]
    Remove {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
    },
    /// Replaces the other coding agents that this machine can start in a repository.
    #[n(3)]
    SetAgents {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The agents.
        #[n(1)]
        other_agents: Vec<String>,
    },
    /// Moves the target branch by compare-and-set. The proposer checks that this is a fast-forward.
    #[n(4)]
    MoveHead {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The expected head.
        #[n(1)]
        from: CommitId,
        /// The new head.
        #[n(2)]
        to: Stored,
    },
    /// Sets the result of a task that a person or open agent has in progress, by compare-and-set.
    #[n(5)]
    PushResult {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The expected tip of the task's branch.
        #[n(1)]
        from: Option<CommitId>,
        /// The merge base of the result and the head.
        #[n(2)]
        base: CommitId,
        /// The new result.
        #[n(3)]
        result: Stored,
        /// The name of the agent token that pushes.
        #[n(4)]
        token: Option<String>,
    },
    /// Records the state of the repository's origin.
    #[n(6)]
    SetOrigin {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The tip of the target branch on origin. If absent, the recorded one stays.
        #[n(1)]
        tip: Option<CommitId>,
        /// The reason why origin cannot be followed or pushed to, if there is one.
        #[n(2)]
        problem: Option<Problem>,
    },
    /// Reports on a task; from the machine that runs its agent, or from its merger.
    #[n(7)]
    Report {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The epoch of the assignment or of the merge.
        #[n(1)]
        epoch: Epoch,
        /// The tokens used so far, if the agent has reported them.
        #[n(2)]
        tokens: Option<u64>,
        /// The report.
        #[n(3)]
        report: Report,
        /// The duration of the agent's turns so far, if it has recorded that.
        #[n(4)]
        millis: Option<u64>,
    },
    /// Keeps work that no checkpoint has under a branch, in any stage and epoch of its task.
    #[n(8)]
    Rescued {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The branch, such as `rescued/12-desk-1a2b3c4`.
        #[n(1)]
        branch: String,
        /// The commit that holds the work.
        #[n(2)]
        commit: Stored,
    },
    /// Stops starting one kind of agent on this machine.
    #[n(9)]
    Pause(#[n(0)] Pause),
    /// Ends a pause of this machine.
    #[n(10)]
    Unpause {
        /// The coding agent.
        #[n(0)]
        agent: String,
    },
    /// Records why this machine cannot start the tasks of a repository.
    #[n(11)]
    SetProblem {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The problem; absent once it is fixed.
        #[n(1)]
        problem: Option<WorkerProblem>,
    },
    /// Moves a target branch, and settles its pushes.
    #[n(12)]
    Follow(#[n(0)] Box<Follow>),
    /// Records why a target branch is stuck, or without a branch, why the forge cannot be used.
    #[n(13)]
    SetStuck {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The branch's name.
        #[n(1)]
        branch: Option<String>,
        /// The problem and its fix; absent once it is over.
        #[n(2)]
        problem: Option<Problem>,
    },
    /// Deletes the branch of a rescued head.
    #[n(14)]
    DropRescued {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The branch.
        #[n(1)]
        branch: String,
    },
    /// Reports on a task's pull request.
    #[n(15)]
    PullRequest {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The pull request's number.
        #[n(1)]
        number: u64,
        /// The observation.
        #[n(2)]
        news: PullRequestNews,
    },
    /// Creates a task that undoes a landed one, and queues it with the calling person's approval.
    #[n(16)]
    Revert {
        /// The landed task.
        #[n(0)]
        task: TaskId,
        /// A commit that has its change.
        #[n(1)]
        base: CommitId,
        /// A child of that commit without the change.
        #[n(2)]
        result: Stored,
        /// The new change.
        #[n(3)]
        change: Change,
    },
    /// Cancels a task that has not landed, and makes all machines erase its work; from a person.
    #[n(17)]
    Purge {
        /// The task's number.
        #[n(0)]
        task: TaskId,
    },
    /// Makes this machine, which has no clone, keep a copy of a repository.
    #[n(18)]
    KeepCopy {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
    },
    /// Reports the origin of this machine's clone.
    #[n(19)]
    ReportOrigin {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The address, without credentials; empty if the clone has no origin.
        #[n(1)]
        address: String,
    },
    /// Chooses the repository's origin; from a person.
    #[n(20)]
    ChooseOrigin {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The address, without credentials.
        #[n(1)]
        address: String,
        /// True if this is a further address of the recorded origin.
        #[n(2)]
        is_alias: bool,
    },
    /// Gives the repository's own target branch another name; from a person.
    #[n(21)]
    RenameTarget {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The new name; absent while further tasks have to follow.
        #[n(1)]
        branch: Option<String>,
        /// At most 8 tasks that name the old branch. They then use the repository's.
        #[n(2)]
        tasks: Vec<TaskId>,
    },
    /// Reports the project file of the repository's own target branch.
    #[n(22)]
    ReportProject {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The commit that was read. The report is refused unless this is the head.
        #[n(1)]
        head: CommitId,
        /// The file's contents.
        #[n(2)]
        facts: super::workers::ProjectFacts,
    },
    /// Stores a part of a long text, before the command that has its start and end.
    #[n(40)]
    KeepText(#[n(0)] TextPart),
}
