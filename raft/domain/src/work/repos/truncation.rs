//! Fits the texts and lists that come from git, checks and agents into an entry.
//!
//! Their length and content are out of the proposer's control, and a refused report would leave its
//! task stuck. So a long text for a task's history is split into parts that entries of their own
//! store. Anything else that is too long is shortened.

use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::kernel::codec;
use crate::protocol::command::RepoCommand;
use crate::protocol::command::landing::{PullRequestNews, Verdict};
use crate::protocol::command::repos::{Check, Pause, Report, Submission, TextPart, WorkerProblem};
use crate::protocol::limits::repos::{
    AGENTS_MAX, AWAITED_NAMES_MAX, BATCH_MAX, COMMAND_CHARS_MAX, FEEDBACK_KEY_BYTES_MAX,
    FEEDBACK_KEYS_MAX, MESSAGE_CHARS_MAX, NOTES_MAX, REMARK_CHARS_MAX, SUBMISSION_BYTES_MAX,
    WITHHELD_NAMES_MAX,
};
use crate::protocol::limits::team::{
    DIFF_BYTES_MAX, FILES_MAX, LINE_CHARS_MAX, NOTE_CHARS_MAX, OUTPUT_CHARS_MAX,
};
use crate::protocol::problem::Problem;
use crate::protocol::texts;
use crate::work::tasks::{Remarks, split_text};

impl RepoCommand {
    /// Takes the middles out of the long texts for a task's history. The returned parts have to be
    /// stored before this command is proposed.
    pub fn split_long_texts(&mut self) -> Vec<TextPart> {
        if let Self::Report { task, report, .. } = self {
            split_report(*task, report)
        } else {
            Vec::new()
        }
    }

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
                shorten(why, NOTE_CHARS_MAX);
            }
            Self::Remove { .. }
            | Self::MoveHead { .. }
            | Self::PushResult { .. }
            | Self::SetProblem { problem: None, .. }
            | Self::Rescued { .. }
            | Self::DropRescued { .. }
            | Self::Purge { .. }
            | Self::KeepCopy { .. }
            | Self::KeepText(_)
            | Self::ReportOrigin { .. }
            | Self::ChooseOrigin { .. }
            | Self::RenameTarget { .. }
            | Self::ReportProject { .. }
            | Self::Unpause { .. } => {}
        }
        self
    }
}

fn split_report(task: TaskId, report: &mut Report) -> Vec<TextPart> {
    let split_all = |task, check: Option<&mut Check>| {
        check.map(|check| split_check(task, check, OUTPUT_CHARS_MAX)).unwrap_or_default()
    };
    match report {
        Report::Submitted(submission) => {
            keep_remarks(task, submission);
            let check_chars_max = cut_submission(&mut submission.clone());
            let mut parts = split_text(task, &mut submission.text, NOTE_CHARS_MAX);
            parts.extend(split_text(task, &mut submission.evidence.output, OUTPUT_CHARS_MAX));
            if let Some(check) = &mut submission.check {
                parts.extend(split_check(task, check, check_chars_max));
            }
            parts
        }
        Report::NotCommitted { why } => split_text(task, &mut why.text, OUTPUT_CHARS_MAX),
        Report::Interrupted { why }
        | Report::FollowedUp { text: why }
        | Report::AwaitsAnswer { text: why }
        | Report::NeedsPerson { why } => split_text(task, why, NOTE_CHARS_MAX),
        Report::Checked { check } => split_all(task, check.as_mut()),
        // Each task of a batch gets a copy of their one check, since they are deleted separately.
        Report::Passed(batch) => {
            let first = batch.candidates.first().map_or(task, |candidate| candidate.task);
            let parts = split_all(first, batch.check.as_mut());
            let copies = batch.candidates.iter().take(BATCH_MAX).flat_map(|candidate| {
                parts.iter().map(move |part| TextPart { task: candidate.task, ..part.clone() })
            });
            copies.collect()
        }
        Report::Decided { task, verdict, .. } => match &mut **verdict {
            Verdict::Conflict(_) => Vec::new(),
            Verdict::Failed(check) => split_check(*task, check, OUTPUT_CHARS_MAX),
            Verdict::Refused(words) => split_text(*task, &mut words.text, NOTE_CHARS_MAX),
            Verdict::Proposed { check, .. } => split_all(*task, check.as_mut()),
        },
        Report::Prepared { notes, .. } => {
            let mut all = notes.join("\n");
            let parts = split_text(task, &mut all, NOTE_CHARS_MAX);
            if notes.len() > NOTES_MAX || !parts.is_empty() {
                *notes = vec![all];
            }
            parts
        }
        Report::Checkpoint(_) | Report::Blocked { .. } | Report::Publishing { .. } => Vec::new(),
    }
}

/// Copies a list of remarks that would be cut into the submission's text, which is stored whole.
fn keep_remarks(task: TaskId, submission: &mut Submission) {
    let Some(Remarks { warnings, refused_hosts, .. }) = &mut submission.remarks else { return };
    for (heading, list) in [("All warnings", &*warnings), ("All refused hosts", &*refused_hosts)] {
        if list.len() > NOTES_MAX || !list.iter().all(|it| texts::has_at_most(it, REMARK_CHARS_MAX))
        {
            let all = format!("{}\n\n{heading}:\n- {}", submission.text, list.join("\n- "));
            submission.text = all.trim_start().into();
        }
    }
    if warnings.len() > NOTES_MAX {
        let more = warnings.drain(NOTES_MAX.saturating_sub(1)..).count();
        warnings.push(format!(
            "There are {more} more warnings. To read them, run `nexus task show {task} --full`."
        ));
    }
}

fn split_check(task: TaskId, check: &mut Check, chars_max: usize) -> Vec<TextPart> {
    let mut parts = split_text(task, &mut check.output, chars_max);
    if let Some(flake) = &mut check.flake {
        parts.extend(split_text(task, flake, chars_max.min(NOTE_CHARS_MAX)));
    }
    parts
}

fn cut_news(news: &mut PullRequestNews) {
    match news {
        PullRequestNews::Closed(why) => shorten(why, NOTE_CHARS_MAX),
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
            shorten(text, OUTPUT_CHARS_MAX);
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
                shorten(note, NOTE_CHARS_MAX);
            }
        }
        Report::Checkpoint(checkpoint) => cut_files(&mut checkpoint.changed),
        Report::Submitted(submission) => {
            cut_submission(submission);
        }
        Report::NotCommitted { why } => shorten(&mut why.text, OUTPUT_CHARS_MAX),
        Report::Blocked { why: Some(why) }
        | Report::Interrupted { why }
        | Report::FollowedUp { text: why }
        | Report::AwaitsAnswer { text: why }
        | Report::NeedsPerson { why } => shorten(why, NOTE_CHARS_MAX),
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

/// Returns the number of characters that the submission leaves for the output of its check.
fn cut_submission(submission: &mut Submission) -> usize {
    shorten(&mut submission.text, NOTE_CHARS_MAX);
    shorten(&mut submission.evidence.output, OUTPUT_CHARS_MAX);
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
        shorten_outputs(check, REMARK_CHARS_MAX);
        return REMARK_CHARS_MAX;
    }
    OUTPUT_CHARS_MAX
}

fn cut_problem(problem: &mut Problem) {
    shorten(&mut problem.text, NOTE_CHARS_MAX);
}

fn cut_check(check: &mut Check) {
    cut(&mut check.command, COMMAND_CHARS_MAX);
    shorten_outputs(check, OUTPUT_CHARS_MAX);
}

fn shorten_outputs(check: &mut Check, chars_max: usize) {
    shorten(&mut check.output, chars_max);
    if let Some(flake) = &mut check.flake {
        shorten(flake, chars_max.min(NOTE_CHARS_MAX));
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

fn shorten(text: &mut String, chars_max: usize) {
    *text = texts::shorten(text, chars_max, "");
}

/// Cuts a name or a line to a number of characters, including the ellipsis.
fn cut(text: &mut String, chars_max: usize) {
    if !texts::has_at_most(text, chars_max) {
        *text = texts::truncate(text, chars_max.saturating_sub(1));
    }
}
