//! Runs an agent for a task: one run per assignment, in the task's worktree.
//!
//! The node submits the result, so the diff comes from git rather than from the agent, and the
//! agent needs no nexus tools.

use std::path::Path;
use std::time::Duration;

use nexus_agents::worktrees::{Left, Worktree};
use nexus_contract::agents::{Freedom, Run, RunStatus};
use nexus_contract::coding::{AgentsView, Followed, SendRequest, Stopped};
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_domain::command::board::{Evidence, Offer, Sighting};
use nexus_domain::limits::team;
use nexus_domain::tasks::{self, Started};
use nexus_raft::ProposeError;
use tokio::time::{Instant, sleep};

use super::assignments::{Assignment, POLL_INTERVAL, Worker};
use crate::protocol::Question;

/// The delay before a retry when there is no quorum, or no capacity for a run.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);
/// The addition to the prompt for an agent that has worked on the task before.
const AGAIN: &str = "\n\nIf your last turn was cut off, that was for a restart or a move to \
                     another machine: go on where you were, and do nothing twice.";

impl Worker {
    /// Runs an agent on an assignment, and writes the outcome to the log.
    pub(crate) async fn run_agent(&self, of: &Assignment, started: &Started, trees: &Path) {
        // After sleeping, this node may not know yet that the task was reassigned.
        let fresh = self.context.read(|view| of.stands(view)).await;
        if !fresh.is_ok_and(|fresh| fresh.value && fresh.stale.is_none()) {
            return sleep(PAUSE).await;
        }
        let (mut end, tokens) = match self.attempt(of, started, trees).await {
            Ok(Some(ended)) => ended,
            Ok(None) => return,
            Err(why) => (Sighting::Failed { why, was_stopped: false }, None),
        };
        self.count_day().await;
        while self.stands(of) {
            match self.tell(of, tokens, end.clone()).await {
                Ok(()) | Err(ProposeError::Rejected(nexus_domain::Rejection::Conflict { .. })) => {}
                Err(error @ (ProposeError::Rejected(_) | ProposeError::TooLarge { .. })) => {
                    let why = format!("its result cannot be handed in: {error}");
                    end = Sighting::Failed { why, was_stopped: true };
                }
                Err(error) => tracing::debug!(%error, "the end of a task waits"),
            }
            sleep(PAUSE).await;
        }
    }

    /// Returns the outcome and its token cost; `None` if the assignment ended first, or its folder
    /// has not arrived yet.
    async fn attempt(
        &self,
        of: &Assignment,
        started: &Started,
        trees: &Path,
    ) -> Result<Option<(Sighting, Option<u64>)>, String> {
        let workshop = self.workshop();
        let offer =
            workshop.offer_for(&started.project).ok_or("its machine starts agents no more")?;
        let Some((tree, missing)) = self.workplace(of, offer, trees).await? else {
            return Ok(None);
        };
        let own = tree.clone();
        let gaps = self.with_git(move || own.gaps()).await?;
        let mut order = self.order(of, offer, &tree, &missing)?;
        gaps.iter().for_each(|gap| order.text.push_str(&format!("\n\n{gap:.1000}")));
        let Some(run) = self
            .work(of, (&workshop.by, &offer.agent), order)
            .await
            .map_err(|error| error.to_string())?
        else {
            return Ok(None);
        };
        let end = if run.status == RunStatus::Done {
            let (tree, message) = (self.dated(tree), of.task.title.clone().unwrap_or_default());
            let own = tree.clone();
            let left = self.with_git(move || own.collect(&message, team::DIFF_BYTES_MAX)).await?;
            ended(&run, left, &tree, self.has_moved(of))
        } else if run.status == RunStatus::Stopped {
            Sighting::Failed { why: "its agent was stopped".into(), was_stopped: true }
        } else {
            Sighting::Failed {
                why: format!("its agent has failed: {}", run.error),
                was_stopped: false,
            }
        };
        Ok(Some((end, self.cost(of, &conversation(&run)).await)))
    }

    /// Builds the agent's prompt. `missing` names the earlier results that its folder lacks.
    fn order(
        &self,
        of: &Assignment,
        offer: &Offer,
        tree: &Worktree,
        missing: &[String],
    ) -> Result<SendRequest, String> {
        let brief = self.context.cluster.read_local(|view| tasks::brief(view, &of.task, &of.work));
        let brief = brief.map_err(|error| error.to_string())?;
        let mut text = format!(
            "{}\n\n{brief}\n\nThis folder is a git worktree for this task alone; look at what is \
             done there already. When you end your turn, your changes are committed and handed in \
             with your last answer: say there what you did and what the tests print.",
            heading(of),
        );
        if !missing.is_empty() {
            let missing = missing.join(", ");
            text.push_str(&format!(
                "\n\nIt builds on {missing:.500}, whose changes may be missing here."
            ));
        }
        let owner = of.work.owner.as_ref().and_then(|owner| owner.split_once(':'));
        if owner.is_some() {
            text.push_str(AGAIN);
        }
        Ok(SendRequest {
            agent: owner.map_or(offer.agent.as_str(), |(agent, _)| agent).to_owned(),
            text,
            session_id: owner.map(|(_, session)| session.to_owned()),
            workspace: Some(tree.folder.display().to_string()),
            freedom: if offer.is_free { Freedom::Full } else { Freedom::Edit },
            ..SendRequest::default()
        })
    }

    /// Returns the run of an assignment when it has ended, and renews the lease until then.
    async fn work(
        &self,
        of: &Assignment,
        (by, agent): (&str, &str),
        order: SendRequest,
    ) -> Result<Option<Run>, ApiError> {
        let Some(mut run) = self.begin(of, (by, agent), order).await? else { return Ok(None) };
        let (mut owner, mut told) = (of.work.owner.clone(), (0, Instant::now()));
        while self.stands(of) {
            let id = conversation(&run);
            let is_new = !run.session_id.is_empty() && owner.as_ref() != Some(&id);
            if is_new {
                owner = self.tell(of, None, Sighting::Began(id.clone())).await.ok().map(|()| id);
            } else if run.ended_at.is_some() {
                return Ok(Some(run));
            } else if run.seq != told.0 && told.1.elapsed() >= of.pace() {
                let written = self.tell(of, self.cost(of, &id).await, Sighting::Progress).await;
                told = (written.map_or(told.0, |()| run.seq), Instant::now());
            }
            sleep(POLL_INTERVAL).await;
            let question = Question::Run { id: run.id, after: None };
            run = self.agents.ask::<Followed>(by, None, question).await?.run;
        }
        self.agents.ask::<Stopped>(by, None, Question::Stop { run: run.id }).await.map(|_| None)
    }

    /// Starts an assignment's run, or returns one that finished before the node restarted.
    async fn begin(
        &self,
        of: &Assignment,
        (by, agent): (&str, &str),
        mut order: SendRequest,
    ) -> Result<Option<Run>, ApiError> {
        let known: AgentsView =
            self.agents.ask(by, None, Question::Overview { fresh: false }).await?;
        let is_it = |run: &Run| {
            run.status == RunStatus::Done
                && run.text.starts_with(&heading(of))
                && Some(&run.workspace) == order.workspace.as_ref()
        };
        if let Some(run) = known.runs.into_iter().find(is_it) {
            return Ok(Some(run));
        }
        self.agents.audit.task_authors.expect(&order.text, &of.task.created_by);
        while self.stands(of) {
            match self.agents.ask(by, None, Question::send(None, order.clone())).await {
                Err(error) if error.code == ErrorCode::Busy => sleep(PAUSE).await,
                // The agent died before it wrote its session file.
                Err(error) if error.is(Reason::NoSession) && order.session_id.is_some() => {
                    // Use the offer's agent name, which may be an added model, not its host agent.
                    (order.session_id, order.agent) = (None, agent.to_owned());
                }
                result => return result.map(Some),
            }
        }
        Ok(None)
    }
}

/// Returns the first line of the prompt, which identifies the run after a restart.
fn heading(of: &Assignment) -> String {
    let title = of.task.title.as_deref().unwrap_or_default();
    format!("Task {}, epoch {}: {title}", of.task.id, of.work.epoch)
}

fn conversation(run: &Run) -> String {
    format!("{}:{}", run.agent.id(), run.session_id)
}

/// Builds the submission, truncated to fit into a log entry.
fn ended(run: &Run, left: Left, tree: &Worktree, has_moved: bool) -> Sighting {
    let folder = tree.folder.display();
    let branch =
        if has_moved { format!("{} in {folder}", tree.branch) } else { tree.branch.clone() };
    let mut text = match left.diff {
        _ if left.files.is_empty() => "No file was changed.".to_owned(),
        Some(_) => format!("The changes are on the branch {branch}."),
        None => format!("The diff does not fit here; it is on the branch {branch}."),
    };
    if !left.nested.is_empty() {
        let nested = left.nested.join(", ");
        text.push_str(&format!(
            " What is in another repository ({nested:.200}) is not included; it stays in {folder}."
        ));
    }
    left.notes.iter().for_each(|note| text.push_str(&format!(" {note}")));
    let shown = |name: &String| {
        name.split_at(name.floor_char_boundary(200)).0.replace(char::is_control, "?")
    };
    let before = run.output.chars().count().saturating_sub(team::OUTPUT_CHARS_MAX);
    let evidence = Evidence {
        files: left.files.iter().take(team::FILES_MAX).map(shown).collect(),
        diff: left.diff.unwrap_or_default(),
        output: run.output.chars().skip(before).collect(),
    };
    Sighting::Ended { text, evidence }
}
