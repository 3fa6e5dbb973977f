//! Truncation of the texts and lists that come from git, checks and agents.
//!
//! Their length and content are out of the proposer's control, and a refused report would leave its
//! task stuck. So they are cut instead of refused.

use alloc::string::String;
use alloc::vec::Vec;

use crate::kernel::codec;
use crate::protocol::command::RepoCommand;
use crate::protocol::command::landing::{PullRequestNews, Verdict};
use crate::protocol::command::repos::{Check, Pause, Report, Submission, WorkerProblem};
use crate::protocol::limits::repos::{
    AGENTS_MAX, AWAITED_NAMES_MAX, COMMAND_CHARS_MAX, FEEDBACK_KEY_BYTES_MAX, FEEDBACK_KEYS_MAX,
    MESSAGE_CHARS_MAX, NOTES_MAX, REMARK_CHARS_MAX, SUBMISSION_BYTES_MAX, WITHHELD_NAMES_MAX,
};
use crate::protocol::limits::team::{
    DIFF_BYTES_MAX, FILES_MAX, LINE_CHARS_MAX, NOTE_CHARS_MAX, OUTPUT_CHARS_MAX,
};
use crate::protocol::problem::Problem;
use crate::protocol::texts;
use crate::work::tasks::Remarks;

impl RepoCommand {
    /// Returns the command with its texts and lists cut to their limits, so that it fits an entry.
    /// A submission that is still too large loses its diff, which its commit also provides.
    ///
    /// The state machine does the same, so a change needs a new state version.
    #[must_use]
    pub fn truncated(mut self) -> Self {
        match &mut self {
            Self::Add(add) => add.other_agents.truncate(AGENTS_MAX),
            Self::SetAgents { other_agents, .. } => other_agents.truncate(AGENTS_MAX),
            Self::Report { report, .. } => cut_report(report),
            Self::Follow(it) => it.rescue.iter_mut().for_each(cut_problem),
            Self::PullRequest { news, .. } => cut_news(news),
            Self::Revert { change, .. } => cut(&mut change.message, MESSAGE_CHARS_MAX),
            Self::SetOrigin { problem, .. } | Self::SetStuck { problem, .. } => {
                problem.iter_mut().for_each(cut_problem);
            }
            Self::Pause(Pause { why, .. })
            | Self::SetProblem { problem: Some(WorkerProblem { why, .. }), .. } => {
                cut(why, NOTE_CHARS_MAX);
            }
            Self::Remove { .. }
            | Self::MoveHead { .. }
            | Self::PushResult { .. }
            | Self::SetProblem { problem: None, .. }
            | Self::Rescued { .. }
            | Self::DropRescued { .. }
            | Self::Purge { .. }
            | Self::KeepCopy { .. }
            | Self::ReportOrigin { .. }
            | Self::ChooseOrigin { .. }
            | Self::RenameTarget { .. }
            | Self::ReportProject { .. }
            | Self::Unpause { .. } => {}
        }
        self
    }
}

fn cut_news(news: &mut PullRequestNews) {
    match news {
        PullRequestNews::Closed(why) => cut(why, NOTE_CHARS_MAX),
        PullRequestNews::Open(problem) => problem.iter_mut().for_each(cut_problem),
        PullRequestNews::Status { status, problem } => {
            problem.iter_mut().for_each(cut_problem);
            status.withheld.truncate(WITHHELD_NAMES_MAX);
            status.withheld.iter_mut().for_each(|name| cut(name, FEEDBACK_KEY_BYTES_MAX));
            if let Some(names) = &mut status.awaited {
                names.truncate(AWAITED_NAMES_MAX);
                names.iter_mut().for_each(|name| cut(name, FEEDBACK_KEY_BYTES_MAX));
            }
        }
        PullRequestNews::Feedback { text, keys } | PullRequestNews::Round { text, keys, .. } => {
            cut(text, OUTPUT_CHARS_MAX);
            keys.truncate(FEEDBACK_KEYS_MAX);
        }
        PullRequestNews::Merged(_)
        | PullRequestNews::Posted { .. }
        | PullRequestNews::Updated { .. } => {}
    }
}

fn cut_report(report: &mut Report) {
    match report {
        Report::Prepared { notes, .. } => {
            notes.truncate(NOTES_MAX);
            for note in notes {
                cut(note, NOTE_CHARS_MAX);
            }
        }
        Report::Checkpoint(checkpoint) => cut_files(&mut checkpoint.changed),
        Report::Submitted(submission) => cut_submission(submission),
        Report::NotCommitted { why } => cut(&mut why.text, OUTPUT_CHARS_MAX),
        Report::Blocked { why: Some(why) }
        | Report::Interrupted { why }
        | Report::FollowedUp { text: why }
        | Report::AwaitsAnswer { text: why }
        | Report::NeedsPerson { why } => cut(why, NOTE_CHARS_MAX),
        Report::Checked { check: Some(check) } => cut_check(check),
        Report::Passed(batch) => batch.check.iter_mut().for_each(cut_check),
        Report::Decided { verdict, .. } => match &mut **verdict {
            Verdict::Conflict(files) => cut_files(files),
            Verdict::Failed(check) => cut_check(check),
            Verdict::Refused(words) => cut_problem(words),
            Verdict::Proposed { check, .. } => check.iter_mut().for_each(cut_check),
        },
        Report::Blocked { why: None }
        | Report::Publishing { .. }
        | Report::Checked { check: None } => {}
    }
}

fn cut_submission(submission: &mut Submission) {
    cut(&mut submission.text, NOTE_CHARS_MAX);
    cut(&mut submission.evidence.output, OUTPUT_CHARS_MAX);
    cut_files(&mut submission.evidence.files);
    if let Some(check) = &mut submission.check {
        cut_check(check);
    }
    if let Some(change) = &mut submission.change {
        cut(&mut change.message, MESSAGE_CHARS_MAX);
    }
    if let Some(Remarks { warnings, refused_hosts, .. }) = &mut submission.remarks {
        for list in [warnings, refused_hosts] {
            list.truncate(NOTES_MAX);
            list.iter_mut().for_each(|text| cut(text, REMARK_CHARS_MAX));
        }
    }
    if submission.evidence.diff.len() > DIFF_BYTES_MAX
        || codec::encode_value(&*submission).len() > SUBMISSION_BYTES_MAX
    {
        submission.evidence.diff.clear();
    }
    if (submission.remarks.is_some() || submission.change.is_some())
        && codec::encode_value(&*submission).len() > SUBMISSION_BYTES_MAX
        && let Some(check) = &mut submission.check
    {
        cut(&mut check.output, REMARK_CHARS_MAX);
        cut_flake(check, REMARK_CHARS_MAX);
    }
}

fn cut_problem(problem: &mut Problem) {
    cut(&mut problem.text, NOTE_CHARS_MAX);
}

fn cut_check(check: &mut Check) {
    cut(&mut check.command, COMMAND_CHARS_MAX);
    cut(&mut check.output, OUTPUT_CHARS_MAX);
    cut_flake(check, NOTE_CHARS_MAX);
}

/// Keeps the end of a flake's output, which names the failure.
fn cut_flake(check: &mut Check, chars_max: usize) {
    if let Some(flake) = &mut check.flake {
        *flake = flake.chars().skip(flake.chars().count().saturating_sub(chars_max)).collect();
    }
}

/// Keeps the first files, each as a single line with at most as many bytes as a line may have
/// characters.
fn cut_files(files: &mut Vec<String>) {
    files.retain(|file| !file.is_empty());
    files.truncate(FILES_MAX);
    for file in files {
        *file = file.replace(char::is_control, "?");
        if file.len() > LINE_CHARS_MAX {
            file.truncate(file.floor_char_boundary(LINE_CHARS_MAX.saturating_sub('…'.len_utf8())));
            file.push('…');
        }
    }
}

/// Cuts a text to a number of characters, including the ellipsis.
fn cut(text: &mut String, chars_max: usize) {
    if !texts::has_at_most(text, chars_max) {
        *text = texts::truncate(text, chars_max.saturating_sub(1));
    }
}
