//! Takes the turns of meeting members that nothing can wake: this machine's profiles, and the
//! agents whose runs have ended.
//!
//! Turns follow from the state, so a machine that slept or restarted catches up by itself. The runs
//! are read-only, which makes it safe to repeat one whose answer was lost.

mod answers;
mod prompt;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_agents::runs::Runs;
use nexus_contract::CallerId as _;
use nexus_contract::agents::{AgentKind, PermissionMode, Purpose, Run};
use nexus_contract::rights::Terms;
use nexus_domain::command::meetings::TurnAnswer;
use nexus_domain::command::{Room, Status};
use nexus_domain::limits::moderation::DRAFTS_MAX;
use nexus_domain::limits::profiles::FAILURE_CHARS_MAX;
use nexus_domain::meetings::{self, Member, Turn};
use nexus_domain::pauses::Work;
use nexus_domain::{Command, Event, Fault, MeetingCommand, NodeId, Read};
use nexus_domain::{conversations, people, questions, rooms, tasks};
use nexus_node_core::{Context, errors};
use nexus_raft::Hint;
use nexus_rt::boxed;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::components::Components;
use crate::log_entries::propose_while;
use crate::meeting_turns::answers::Leeway;
use crate::outages;
use crate::replies::permission::{Action, Cause};
use crate::replies::{POLL_INTERVAL, Replies, ReplyRequest, Speaker, result_of};
use crate::sessions::ids::session_key;

/// The time for which a turn is retried in a meeting that has no time limit.
const RETRY_TIME_MAX: Duration = Duration::from_secs(30 * 60);

/// The reason why a member has no answer.
enum Failure {
    /// Its run has failed, or was stopped.
    Run(Box<Run>),
    /// The meeting was paused, or has ended, during the run.
    Withdrawn,
    Other(String),
}

/// Starts and resumes this machine's agents for their turns in meetings.
#[derive(Debug)]
pub struct MeetingTurns {
    context: Context,
    runs: Runs,
    replies: Arc<Replies>,
}

impl MeetingTurns {
    pub(crate) fn new(components: &Components, replies: &Arc<Replies>) -> Arc<Self> {
        let context = components.context.clone();
        let runs = components.runs.clone();
        Arc::new(Self { context, runs, replies: Arc::clone(replies) })
    }

    /// Takes turns until the node stops.
    #[boxed]
    pub async fn run(self: Arc<Self>, stopping: CancellationToken) {
        stopping.run_until_cancelled(Box::pin(self.follow_log())).await;
    }

    async fn follow_log(&self) {
        let cluster = &self.context.cluster;
        let active = || cluster.read_local(|view| meetings::active_ids(view).collect());
        let mut hints = cluster.background_hints();
        let mut changed: BTreeSet<String> = active().unwrap_or_default();
        let mut known = BTreeSet::new();
        let mut running = FuturesUnordered::new();
        loop {
            for meeting in std::mem::take(&mut changed) {
                for turn in self.due_here(&meeting) {
                    let key = (meeting.clone(), turn.member.id.clone());
                    if self.can_start(&turn.member) && known.insert(key.clone()) {
                        running.push(async move {
                            Box::pin(self.take(&key.0, &key.1)).await;
                            key
                        });
                    }
                }
            }
            tokio::select! {
                Some(key) = running.next() => {
                    known.remove(&key);
                    changed.insert(key.0);
                }
                hint = hints.recv() => match hint {
                    Ok(Hint::Applied { events, .. }) if !events.contains(&Event::Pause) => {
                        changed.extend(events.iter().filter_map(meeting_of).cloned());
                    }
                    Ok(Hint::Applied { .. } | Hint::Reset) | Err(RecvError::Lagged(_)) => {
                        changed = active().unwrap_or_default();
                    }
                    Err(RecvError::Closed) => return,
                },
            }
        }
    }

    fn due_here(&self, meeting: &str) -> Vec<Turn> {
        let cluster = &self.context.cluster;
        cluster.read_local(|view| unanswered(view, meeting, cluster.node())).unwrap_or_default()
    }

    /// Returns whether a member is a profile, or an agent that nexus has started.
    fn can_start(&self, Member { id, session, .. }: &Member) -> bool {
        let row = self.context.cluster.read_local(|view| conversations::caller_row(view, id));
        id.caller_kind().is_profile()
            || session.is_some()
            || row.ok().flatten().is_some_and(|row| conversations::workspace_task(&row).is_some())
            || self.replies.last_run_of(id).is_some()
    }

    fn session_of(&self, member: &str) -> Option<(AgentKind, String)> {
        let session = self.context.presence.session_of(member);
        let (agent, id) = session.caller_kind().conversation()?;
        Some((agent.parse().ok()?, id.to_owned()))
    }

    /// Takes a member's turn, unless its agent does. Returns once the local state shows the answer,
    /// because an earlier return would take the turn again.
    async fn take(&self, meeting: &str, member: &str) {
        let due = || self.due_here(meeting).into_iter().find(|turn| turn.member.id == member);
        // After a sleep, the local state may show a turn that is long over.
        while self.is_busy(member)
            || !self.context.read(|_| Ok(())).await.is_ok_and(|read| read.stale.is_none())
        {
            sleep(POLL_INTERVAL).await;
            if due().is_none() {
                return;
            }
        }
        let Some(first) = due() else { return };
        // The meeting may move on while a person is asked.
        let invited = || due().filter(|now| now.member.invitation == first.member.invitation);
        let allowed = Box::pin(self.permit(meeting, &first, &|| invited().is_some())).await;
        let mut failures = 0;
        let since = Instant::now();
        let (turn, answer) = loop {
            let Some(turn) = invited() else { return };
            let answer = match &allowed {
                Ok(allowed) => Box::pin(self.answer(meeting, &turn, allowed.as_ref())).await,
                Err(why) => Err(Failure::Other(why.clone())),
            };
            let why = match answer {
                Ok(answer) => break (turn, answer),
                Err(Failure::Run(run)) => {
                    // A moderated meeting has a time limit of its own.
                    let may_retry = self.has_agenda(meeting) || since.elapsed() < RETRY_TIME_MAX;
                    if may_retry && let Some(delay) = outages::retry_delay(&run, failures) {
                        if failures == 0 {
                            self.report(meeting, &turn, TurnAnswer::Paused(run.error.clone()))
                                .await;
                        }
                        failures += 1;
                        sleep(delay).await;
                        continue;
                    }
                    result_of(&run).err().unwrap_or_default()
                }
                Err(Failure::Withdrawn) => continue,
                Err(Failure::Other(why)) => why,
            };
            break (turn, TurnAnswer::Failed(why.chars().take(FAILURE_CHARS_MAX + 1).collect()));
        };
        self.report(meeting, &turn, answer).await;
        while due().is_some_and(|now| now.asked == turn.asked) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether an agent runs or will run again, so that its hooks tell it of its turn.
    fn is_busy(&self, member: &str) -> bool {
        let is_open = self.context.cluster.read_local(|view| {
            let status = conversations::caller_row(view, member)?.map(|row| row.status);
            Ok(status == Some(Status::Listening) || tasks::has_task_in_progress(view, member)?)
        });
        is_open.unwrap_or(true)
            || self.session_of(member).is_some_and(|(agent, id)| self.runs.is_live(agent, &id))
    }

    /// Returns the permission for a turn that no grant covers, once a person has given it.
    async fn permit(
        &self,
        meeting: &str,
        Turn { member, asked, .. }: &Turn,
        is_needed: &(dyn Fn() -> bool + Sync),
    ) -> Result<Option<Terms>, String> {
        let session = self.session_of(&member.id);
        let invitation = member.invitation.as_ref().filter(|invitation| invitation.may_start);
        let Some((invitation, speaker)) = invitation.zip(speaker(member, session.as_ref())) else {
            return Ok(None);
        };
        let found = self.context.cluster.read_local(|view| {
            Ok((meetings::meeting(view, meeting)?, people::name_of(view, &member.id)?))
        });
        let (Some(row), name) = found.map_err(|error| error.to_string())? else { return Ok(None) };
        let action = Action {
            cause: Cause::Invitation {
                meeting,
                topic: &row.topic,
                member: &member.id,
                message: invitation.message,
            },
            name: &name,
            message: row.agenda.as_ref().map_or("", |agenda| &agenda.question),
            by: &invitation.by,
            machines: &[invitation.node],
            notice: Command::Meeting(MeetingCommand::TakeTurn {
                meeting: meeting.to_owned(),
                member: member.id.clone(),
                asked: *asked,
                answer: TurnAnswer::AwaitsPermission,
            }),
            is_needed,
        };
        self.replies
            .permit(speaker, &Room::Meeting(meeting.to_owned()), &action)
            .await
            .map_err(|error| error.to_string())
    }

    /// Asks a member's agent, and once more if its answer is unclear.
    async fn answer(
        &self,
        meeting: &str,
        turn: &Turn,
        allowed: Option<&Terms>,
    ) -> Result<TurnAnswer, Failure> {
        let mut text = String::new();
        for addition in ["", prompt::FORMAT_REMINDER] {
            let run = self.ask(meeting, turn, addition, allowed).await.map_err(Failure::Other)?;
            let run = run.ok_or(Failure::Withdrawn)?;
            let Ok(answer) = result_of(&run) else { return Err(Failure::Run(Box::new(run))) };
            text = answer;
            let leeway = self.leeway(meeting, &turn.member.id);
            if let Some(answer) = answers::read(turn, leeway, run.ending.as_ref(), &text) {
                return Ok(answer);
            }
            // The agent may have taken its turn with the tools, or the meeting has moved on.
            let due = self.due_here(meeting);
            let is_same = |now: &Turn| now.member.id == turn.member.id && now.step == turn.step;
            if !text.trim().is_empty() && !due.iter().any(is_same) {
                return Ok(TurnAnswer::Message(text));
            }
        }
        let why = format!("its agent gave no clear answer twice, and last said {:?}", text.trim());
        Err(Failure::Other(why))
    }

    fn leeway(&self, id: &str, member: &str) -> Leeway {
        let room = Room::Meeting(id.to_owned());
        let found = self.context.cluster.read_local(|view| {
            let draft = meetings::meeting(view, id)?.and_then(|meeting| meeting.draft);
            Ok(Leeway {
                was_asked: questions::asked_of(view, member)?.iter().any(|it| it.is_in(&room)),
                is_author: draft.is_some_and(|draft| draft.author == member),
            })
        });
        found.unwrap_or_default()
    }

    fn is_paused(&self, id: &str) -> bool {
        let found = self.context.cluster.read_local(|view| match meetings::meeting(view, id)? {
            Some(meeting) => Work::Caller(&meeting.initiator).is_paused(view),
            None => Ok(false),
        });
        found.unwrap_or(false)
    }

    fn has_agenda(&self, id: &str) -> bool {
        let found = self.context.cluster.read_local(|view| meetings::meeting(view, id));
        found.ok().flatten().is_some_and(|meeting| meeting.agenda.is_some())
    }

    /// Runs a member's agent under the permissions of its inviter, or else of its last run.
    async fn ask(
        &self,
        meeting: &str,
        turn: &Turn,
        addition: &str,
        allowed: Option<&Terms>,
    ) -> Result<Option<Run>, String> {
        let cluster = &self.context.cluster;
        let member = &turn.member;
        let last = self.replies.last_run_of(&member.id);
        let session = self.session_of(&member.id);
        let (by, machine) = match (&member.invitation, &last) {
            (Some(invitation), _) if invitation.may_start => (&invitation.by, invitation.node),
            (None, Some(run)) => (&run.by, run.from_node.map_or(cluster.node(), NodeId)),
            _ => return Err("it has ended; a person's invitation can resume it".to_owned()),
        };
        let prompt = |seen| {
            let text = cluster.read_local(|view| prompt::build(view, meeting, turn, seen));
            Ok(text.map_err(errors::read_failed)?? + addition)
        };
        let reply = ReplyRequest {
            purpose: Purpose::MeetingTurn,
            speaker: speaker(member, session.as_ref()).ok_or("its session is unknown")?,
            room: &Room::Meeting(meeting.to_owned()),
            message: turn.asked,
            by,
            machines: &[machine],
            allowed,
            permission_mode: PermissionMode::ReadOnly,
            prompt: &prompt,
            is_needed: &|| self.is_member(meeting, &member.id) && !self.is_paused(meeting),
        };
        let started = Box::pin(self.replies.start(&reply)).await.map_err(|it| it.to_string())?;
        let (run, ()) = tokio::join!(
            self.replies.finish(&reply, &started),
            self.report_session(meeting, turn, &started.run)
        );
        run
    }

    /// Tells the meeting in which session a member runs, as soon as its agent reports that.
    async fn report_session(&self, meeting: &str, turn: &Turn, run: &str) {
        while let Some(run) = self.runs.get(run).filter(|run| run.ended_at.is_none()) {
            if !run.session_id.is_empty() {
                let session = session_key(run.agent, &run.session_id);
                return self.report(meeting, turn, TurnAnswer::Started(session)).await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn report(&self, id: &str, Turn { member, asked, .. }: &Turn, answer: TurnAnswer) {
        let is_needed = || self.is_member(id, &member.id);
        let meeting = id.to_owned();
        let member = member.id.clone();
        let command = MeetingCommand::TakeTurn { meeting, member, asked: *asked, answer };
        propose_while(&self.context.cluster, Command::Meeting(command), is_needed).await;
    }

    /// Returns whether a meeting is active and has this member. A failed read must not stop a run.
    fn is_member(&self, id: &str, member: &str) -> bool {
        let found = self.context.cluster.read_local(|view| {
            let is_active = meetings::meeting(view, id)?.is_some_and(|it| it.ended_at.is_none());
            Ok(is_active && rooms::members(view, id)?.iter().any(|id| id == member))
        });
        found.unwrap_or(true)
    }
}

/// Returns a member's profile, or else its session.
fn speaker<'a>(
    member: &'a Member,
    session: Option<&'a (AgentKind, String)>,
) -> Option<Speaker<'a>> {
    let profile = member.id.caller_kind().profile().map(Speaker::Profile);
    profile.or(session.map(|(agent, id)| Speaker::Session(*agent, id)))
}

fn meeting_of(event: &Event) -> Option<&String> {
    let (Event::Meeting { id } | Event::Posted { room: Room::Meeting(id), .. }) = event else {
        return None;
    };
    (!rooms::is_named(id)).then_some(id)
}

/// Returns the turns of a machine's agents that its node has not answered.
fn unanswered(state: &dyn Read, id: &str, node: NodeId) -> Result<Vec<Turn>, Fault> {
    let mut found = Vec::new();
    let Some(meeting) = meetings::meeting(state, id)? else { return Ok(found) };
    for turn in meetings::turns(state, &meeting)? {
        let member = &turn.member;
        // A meeting without an agenda has no limits of its own.
        if (meeting.agenda.is_some() || member.runs < Some(DRAFTS_MAX))
            && member.answered < Some(turn.asked)
            && !people::is_person(&member.id)
            && meetings::host_of(state, id, &member.id)? == Some(node)
        {
            found.push(turn);
        }
    }
    Ok(found)
}
