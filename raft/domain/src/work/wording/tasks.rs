//! The texts of tasks. The first line of a notification wakes its reader, so it must stand alone.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use nexus_ids::TaskId;

use super::repos::check_outcome;
use crate::kernel::wording::Text;
use crate::protocol::command::board::Evidence;
use crate::protocol::command::repos::Check;
use crate::protocol::limits::team;
use crate::protocol::{calendar, texts};
use crate::work::tasks::{
    CodeChange, Outcome, Step, StepDetail, StepKind, Task, Workflow, history_source,
};

/// The length of a task's title in the first line of a notification.
const TITLE_CHARS_MAX: usize = 40;

/// A notification about a task.
pub(crate) struct TaskNotification<'a> {
    pub(crate) task: &'a Task,
    pub(crate) workflow: &'a Workflow,
    /// True if the reader is a person, who needs no advice about tools.
    pub(crate) is_for_person: bool,
    /// True if the reader delivers commits with an agent token.
    pub(crate) is_for_token: bool,
    pub(crate) news: TaskNews<'a>,
}

/// The cause of a notification about a task. People and agents are given by name.
#[derive(Clone, Copy)]
pub(crate) enum TaskNews<'a> {
    Assigned { author: &'a str, brief: &'a str },
    Unassigned { why: &'a str },
    Submitted { by: &'a str, comment: &'a str, evidence: &'a Evidence, check: Option<&'a Check> },
    Approved,
    Reported { answer: &'a str },
    Escalated { why: &'a str },
    DueDateRequested { at: u64 },
    DueDateNear { at: u64 },
    DueDateMissed { at: u64, waiting: &'a [TaskId] },
    Edited { by: &'a str, summary: &'a str, brief: &'a str },
    Commented { by: &'a str, comment: &'a Step },
}

impl Text for TaskNotification<'_> {
    fn render(&self) -> String {
        match self.tool_advice() {
            Some(advice) if !self.is_for_person => format!("{}\n\n{advice}", self.message()),
            Some(_) | None => self.message(),
        }
    }
}

impl TaskNotification<'_> {
    fn message(&self) -> String {
        let id = self.task.id;
        let title = self.task.title.as_deref().unwrap_or_default();
        let task = format!("Task {id} ({})", texts::truncate(title, TITLE_CHARS_MAX));
        match self.news {
            TaskNews::Assigned { author, brief } => {
                let push = self.push_advice();
                format!(
                    "Task {id} is assigned to you: {title}\nCreated by {author}.\n\n{brief}{push}"
                )
            }
            TaskNews::Unassigned { why } => {
                format!("{task} is no longer assigned to you: {why}\nStop working on it.")
            }
            TaskNews::Submitted { evidence, .. } if self.workflow.outcome() != Outcome::Result => {
                format!("{task} waits for your reply.\n\n{}", evidence.output)
            }
            TaskNews::Submitted { by, comment, evidence, check } => format!(
                "{task} is ready for your review.\nSubmitted by {by}.\n\n{}{}{}",
                criteria(&self.workflow.criteria),
                self.check_paragraph(check),
                submission(id, comment, evidence)
            ),
            TaskNews::Edited { by, summary, brief } => {
                format!("{task} was edited by {by}: {summary}\n\n{brief}")
            }
            TaskNews::Commented { by, comment } => {
                format!("{task} has a comment by {}", comment_line(by, comment))
            }
            TaskNews::Approved => format!("{task} was approved."),
            TaskNews::Reported { answer } => format!("{task} reports: {answer}"),
            TaskNews::Escalated { why } => format!("{task} needs a person: {why}"),
            TaskNews::DueDateRequested { at } => {
                format!("{task}: please commit to the due date {}.", calendar::text(at))
            }
            TaskNews::DueDateNear { at } => format!("{task} is due at {}.", calendar::text(at)),
            TaskNews::DueDateMissed { at, waiting } => {
                let mut text = format!("{task} is overdue: it was due at {}.", calendar::text(at));
                if !waiting.is_empty() {
                    let waiting: Vec<_> = waiting.iter().map(ToString::to_string).collect();
                    text.push_str(&format!("\nIt blocks these tasks: {}.", waiting.join(", ")));
                }
                text
            }
        }
    }

    /// Returns a paragraph that tells the owner of a repository's task how to deliver commits.
    fn push_advice(&self) -> String {
        let id = self.task.id;
        let project = &self.workflow.project;
        let Some(code) = self.workflow.code.as_ref().filter(|code| !code.is_offered) else {
            return String::new();
        };
        let first = if code.must_merge_head { "merge its target branch, " } else { "" };
        if self.is_for_token {
            return format!(
                "\n\nGet {project} with `nexus-client clone {id}`, or in a clone with \
                 `nexus-client fetch {id}`. Before you submit, commit your work, {first}and run \
                 `nexus-client push {id}`. That commit is reviewed and merged."
            );
        }
        format!(
            "\n\nBefore you submit, commit your work in a clone of {project}, {first}and run `git \
             push nexus HEAD:refs/heads/task/{id}`. That commit is reviewed and merged."
        )
    }

    /// Returns a paragraph that sets what nexus has verified apart from the owner's own words.
    fn check_paragraph(&self, check: Option<&Check>) -> String {
        if let Some(code) = self.workflow.code.as_ref()
            && self.workflow.started.is_none()
        {
            return pushed_paragraph(self.task.id, code);
        }
        let outcome = match (check, self.workflow.repo()) {
            (Some(check), _) => check_outcome(check),
            (None, Some(_)) => "none so far".into(),
            (None, None) => return String::new(),
        };
        format!("\n\nCheck run by nexus: {outcome}. The summary and output are the owner's own.")
    }

    /// Returns the tool calls with which an agent responds.
    fn tool_advice(&self) -> Option<String> {
        let id = self.task.id;
        let epoch = self.workflow.epoch;
        Some(match self.news {
            TaskNews::Assigned { .. } => format!(
                "To submit your work, call board with action hand_in, taskId {id}, epoch {epoch}, \
                 and files, diff or output. To give the task up, use action release."
            ),
            TaskNews::Submitted { .. } => format!(
                "To approve it, call board with action accept, taskId {id}, epoch {epoch}, and \
                 your reason as text. To request changes, use action return."
            ),
            TaskNews::Approved => format!(
                "To record a lesson from this task, call principles with action learn and taskId \
                 {id}."
            ),
            TaskNews::DueDateRequested { .. } => format!(
                "To commit, call board with action promise and taskId {id}. Otherwise, use action \
                 decline."
            ),
            TaskNews::Unassigned { .. }
            | TaskNews::Edited { .. }
            | TaskNews::Commented { .. }
            | TaskNews::Reported { .. }
            | TaskNews::Escalated { .. }
            | TaskNews::DueDateNear { .. }
            | TaskNews::DueDateMissed { .. } => return None,
        })
    }
}

/// Returns a paragraph that names the commit under review. A person or open agent writes the
/// evidence, and may not have pushed the work that it shows.
fn pushed_paragraph(task: TaskId, code: &CodeChange) -> String {
    match &code.result {
        Some(result) if code.has_changes() => format!(
            "\n\nAn approval applies to commit {:.7} on the branch task/{task}, so review that \
             commit. The summary, files, output and diff below are the owner's own.",
            result.commit
        ),
        Some(_) | None => {
            format!("\n\nNo changes were pushed to task/{task}, so an approval merges nothing.")
        }
    }
}

fn criteria(lines: &[String]) -> String {
    format!("Acceptance criteria:\n- {}", lines.join("\n- "))
}

/// Returns a paragraph for each part of a submission.
fn submission(task: TaskId, comment: &str, evidence: &Evidence) -> String {
    let source = history_source(task);
    let files = texts::shorten(&evidence.files.join("\n"), team::NOTE_CHARS_MAX, &source);
    let parts = [
        ("Summary", comment),
        ("Files", files.as_str()),
        ("Output", evidence.output.as_str()),
        ("Diff", evidence.diff.as_str()),
    ];
    let mut text = String::new();
    for (title, part) in parts.into_iter().filter(|(_, part)| !part.is_empty()) {
        let part = texts::shorten(part, team::OUTPUT_CHARS_MAX, &source);
        text.push_str(&format!("\n\n{title}:\n{part}"));
    }
    text
}

/// Returns a paragraph that lists comments, each with the name of its author.
pub(crate) fn comment_list(comments: &[(String, Step)]) -> String {
    let lines: Vec<_> = comments.iter().map(|(by, step)| comment_line(by, step)).collect();
    format!("Comments:\n- {}", lines.join("\n- "))
}

fn comment_line(by: &str, comment: &Step) -> String {
    let text = &comment.text;
    match (&comment.file, comment.line) {
        (Some(file), Some(line)) => format!("{by} on {file}:{line}: {text}"),
        (Some(file), None) => format!("{by} on {file}: {text}"),
        (None, _) => format!("{by}: {text}"),
    }
}

/// The instructions for a task's owner.
pub(crate) struct Brief<'a> {
    /// The latest step that sent the task back to its owner.
    pub(crate) rejection: Option<&'a Step>,
    pub(crate) comments: Option<&'a str>,
    pub(crate) description: Option<&'a str>,
    pub(crate) criteria: &'a [String],
}

impl Text for Brief<'_> {
    fn render(&self) -> String {
        let mut parts = Vec::new();
        if let Some(Step { kind, text, check, detail, .. }) = self.rejection {
            let label = if *detail == Some(StepDetail::Reply) {
                "Reply"
            } else if *kind == StepKind::Returned {
                "Changes requested"
            } else if *kind == StepKind::Reopened {
                "Reopened"
            } else if *kind == StepKind::CheckFailed {
                "Check failed"
            } else if *kind == StepKind::Conflicted {
                "Merge failed"
            } else {
                "Submission rejected"
            };
            parts.push(format!("{label}: {text}"));
            let output = check.iter().map(|check| &check.output).filter(|it| !it.is_empty());
            parts.extend(output.map(|output| format!("Output of the check:\n{output}")));
        }
        parts.extend(self.comments.map(String::from));
        parts.extend(self.description.map(String::from));
        parts.push(criteria(self.criteria));
        parts.join("\n\n")
    }
}

/// The reason for a change that nexus makes to a task. It appears after a colon, in the history and
/// in notifications.
pub(crate) enum Reason<'a> {
    NoEvidence,
    NoEvidenceThreeTimes,
    ChangesRequestedThreeTimes,
    /// The second owner gave up too, with this comment.
    ReleasedTwice(&'a str),
    TimedOut,
    ReviewTimedOut,
    NotTakenOver,
    NoWorker,
    Reassigned,
}

impl Text for Reason<'_> {
    fn render(&self) -> String {
        match self {
            Self::NoEvidence => "it has no evidence (files, a diff or output)".into(),
            Self::NoEvidenceThreeTimes => "it was submitted three times without evidence".into(),
            Self::ChangesRequestedThreeTimes => "changes were requested three times".into(),
            Self::ReleasedTwice("") => "two owners failed to finish it".into(),
            Self::ReleasedTwice(why) => format!("two owners failed to finish it ({why})"),
            Self::TimedOut => "the assignment timed out".into(),
            Self::ReviewTimedOut => "the approver did not review it in time".into(),
            Self::NotTakenOver => "its owner did not finish it, and no agent took it over".into(),
            Self::NoWorker => "its machine is no longer a worker for this project".into(),
            Self::Reassigned => "it was reassigned".into(),
        }
    }
}

/// The summary that is stored with an approved task.
pub(crate) struct Approval<'a> {
    pub(crate) workflow: &'a Workflow,
    pub(crate) by: &'a str,
    /// The approver's reason, on one line and without a full stop.
    pub(crate) why: &'a str,
    /// The kinds of evidence in the submission.
    pub(crate) evidence: &'a str,
}

impl Text for Approval<'_> {
    fn render(&self) -> String {
        let Self { by, why, evidence, .. } = self;
        let earlier = self.workflow.submissions.saturating_sub(1);
        format!("Approved by {by}: {why}. Earlier submissions: {earlier}. Evidence: {evidence}.")
    }
}
