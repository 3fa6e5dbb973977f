//! Remembers git's answers about commits, which never change while the commits exist.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Mutex;

use nexus_git::{GitError, GitOutput};
use nexus_ids::CommitId;
use nexus_rt::lock;

use super::Replica;

/// The number of answers that a process keeps, and the size of each.
const ANSWERS_MAX: usize = 128;
const ANSWER_BYTES_MAX: usize = 4_096;

/// The latest answers, newest first.
static ANSWERS: Mutex<VecDeque<(Question, GitOutput)>> = Mutex::new(VecDeque::new());

#[derive(PartialEq, Eq)]
struct Question {
    replica: PathBuf,
    arguments: String,
    input: Vec<u8>,
}

impl Replica {
    /// Runs a command whose output depends only on these commits. Exit code 1 without an error
    /// means "no". An earlier answer counts only while refs keep the commits, so not after a purge.
    pub(super) fn ask(
        &self,
        about: &[&CommitId],
        arguments: &[&str],
        input: &[u8],
    ) -> Result<GitOutput, GitError> {
        let question = Question {
            replica: self.folder.clone(),
            arguments: arguments.join("\0"),
            input: input.to_vec(),
        };
        let known = lock(&ANSWERS).iter().find(|it| it.0 == question).map(|it| it.1.clone());
        if let Some(answer) = known
            && self.are_tips(about)?
        {
            return Ok(answer);
        }
        let git = self.git().env("GIT_LITERAL_PATHSPECS", "1");
        let answer = git.try_run(arguments, input, u64::MAX)?;
        if answer.code != Some(0) && (answer.code != Some(1) || !answer.errors.is_empty()) {
            let command = arguments.first().copied().unwrap_or_default().to_owned();
            return Err(GitError::Failed { command, stderr: answer.errors });
        }
        if answer.errors.is_empty() && answer.output.len() <= ANSWER_BYTES_MAX {
            let mut answers = lock(&ANSWERS);
            answers.push_front((question, answer.clone()));
            answers.truncate(ANSWERS_MAX);
        }
        Ok(answer)
    }
}
