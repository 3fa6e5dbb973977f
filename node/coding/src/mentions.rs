//! Starts profiles for their mentions in rooms, and posts their answers.
//!
//! The log names the machine for each mention, and keeps the mention until it has an answer or a
//! failure.

mod prompt;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_agents::runs::Runs;
use nexus_contract::ApiError;
use nexus_contract::agents::{PermissionMode, Purpose, RunStatus};
use nexus_contract::rights::Terms;
use nexus_domain::command::ProfileCommand;
use nexus_domain::limits::profiles as limits;
use nexus_domain::pauses::Work;
use nexus_domain::profiles::{self, Mention};
use nexus_domain::{Command, Event, NodeId, chat, people};
use nexus_node_core::{Context, errors};
use nexus_node_repos::wait_for_event;
use nexus_rt::boxed;
use tokio_util::sync::CancellationToken;

use crate::components::Components;
use crate::log_entries::propose_while;
use crate::peers::Peers;
use crate::purposes;
use crate::replies::permission::{Action, Cause};
use crate::replies::{Replies, ReplyRequest, Speaker, answer_of, result_of};

/// Admits the mentions by this machine's agents, and answers those of its profiles.
#[derive(Debug)]
pub struct Mentions {
    context: Context,
    runs: Runs,
    peers: Arc<Peers>,
    replies: Arc<Replies>,
    /// The number with which this process claims mentions.
    process: u64,
}

impl Mentions {
    pub(crate) fn new(components: &Components, replies: &Arc<Replies>) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            peers: Arc::clone(&components.peers),
            replies: Arc::clone(replies),
            process: u64::from_ne_bytes(nexus_rt::unique_bytes()),
        })
    }

    /// Handles this machine's mentions until the node stops.
    #[boxed]
    pub async fn run(self: Arc<Self>, stopping: CancellationToken) {
        stopping.run_until_cancelled(Box::pin(self.follow_log())).await;
    }

    async fn follow_log(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let mut known = BTreeSet::new();
        let mut running = FuturesUnordered::new();
        loop {
            let mut all = cluster.read_local(|view| profiles::unanswered(view)).unwrap_or_default();
            all.retain(|mention| !self.is_paused(mention));
            for mention in due_here(all, cluster.node()) {
                let key = (mention.id, mention.is_admitted);
                if known.insert(key) {
                    running.push(async move {
                        Box::pin(self.handle(&mention)).await;
                        key
                    });
                }
            }
            tokio::select! {
                Some(key) = running.next() => drop(known.remove(&key)),
                () = wait_for_event(&mut hints, |event| *event == Event::Team) => {}
            }
        }
    }

    /// Takes a mention's next step, and returns once the local state shows it. An earlier return
    /// would take the step again.
    async fn handle(&self, known: &Mention) {
        let outcome = if known.is_admitted {
            // After a pause, the mention is answered from the start.
            let Some(answer) = Box::pin(self.answer(known)).await.transpose() else { return };
            answer.map(|text| ProfileCommand::Answer { mention: known.id, text })
        } else {
            self.replies
                .check_agent(&known.by)
                .map(|()| ProfileCommand::Admit { mention: known.id })
        };
        let command = outcome.unwrap_or_else(|why| ProfileCommand::Fail {
            mention: known.id,
            why: why.chars().take(limits::FAILURE_CHARS_MAX + 1).collect(),
        });
        let mut hints = self.context.cluster.background_hints();
        propose_while(&self.context.cluster, Command::Profile(command), || self.is_current(known))
            .await;
        while self.is_current(known) {
            wait_for_event(&mut hints, |event| *event == Event::Team).await;
        }
    }

    /// Returns whether a mention still waits for the same step.
    fn is_current(&self, known: &Mention) -> bool {
        let now = self.context.cluster.read_local(|view| profiles::mention(view, known.id));
        // A failed read must not end the step.
        !now.is_ok_and(|now| now.is_none_or(|now| now.is_admitted != known.is_admitted))
    }

    fn is_paused(&self, mention: &Mention) -> bool {
        let sender = Work::Caller(&mention.by);
        self.context.cluster.read_local(|view| sender.is_paused(view)).unwrap_or(false)
    }

    /// Runs the profile, and returns its answer or the cause of its failure. Returns `None` if the
    /// answer is not needed now.
    async fn answer(&self, mention: &Mention) -> Result<Option<String>, String> {
        let profile =
            self.context.cluster.read_local(|view| profiles::profile(view, &mention.profile));
        let may_edit = people::is_person(&mention.by)
            && profile.is_ok_and(|profile| profile.is_some_and(|it| !it.settings.is_read_only));
        // Before the claim, so that a restart asks again instead of giving the mention up.
        let allowed = match mention.claimed_by {
            None => self.permit(mention, may_edit).await.map_err(|error| error.to_string())?,
            Some(_) => None,
        };
        let purpose = Purpose::Mention { mention: mention.id };
        let claim = ProfileCommand::Claim { mention: mention.id, process: self.process };
        let claim = Command::Profile(claim);
        if !propose_while(&self.context.cluster, claim, || self.is_current(mention)).await {
            if self.is_paused(mention) {
                return Ok(None);
            }
            // An earlier process has claimed it, and may have left an answer that it did not post.
            let mut runs = self.runs.list(usize::MAX).into_iter();
            let done =
                runs.find(|run| run.status == RunStatus::Done && purposes::of(run) == purpose);
            return done.map(|run| Some(answer_of(&run))).ok_or_else(|| {
                format!("{} was restarted meanwhile; mention it again", self.peers.own_name())
            });
        }
        let prompt = |seen| {
            let text = self.context.cluster.read_local(|view| prompt::build(view, mention, seen));
            let text = text.map_err(errors::read_failed)?;
            text.ok_or_else(|| ApiError::invalid("the message was deleted"))
        };
        let reply = ReplyRequest {
            purpose,
            speaker: Speaker::Profile(&mention.profile),
            room: &mention.room,
            message: mention.message,
            by: &mention.by,
            machines: &mention.machines,
            allowed: allowed.as_ref(),
            // A yes to a read-only run stays that, even if the profile is edited meanwhile.
            permission_mode: if may_edit { PermissionMode::Edit } else { PermissionMode::ReadOnly },
            prompt: &prompt,
            is_needed: &|| self.is_current(mention) && !self.is_paused(mention),
        };
        let started = Box::pin(self.replies.start(&reply)).await.map_err(|it| it.to_string())?;
        self.replies.finish(&reply, &started).await?.as_ref().map(result_of).transpose()
    }

    /// Returns the permission for a mention that no grant covers, once a person has given it.
    async fn permit(&self, mention: &Mention, may_edit: bool) -> Result<Option<Terms>, ApiError> {
        let before = mention.message.saturating_sub(1);
        let found =
            self.context.cluster.read_local(|view| chat::after(view, &mention.room, before, 1));
        let message = found.map_err(errors::read_failed)?.pop();
        let action = Action {
            cause: Cause::Mention { message: mention.message, may_edit },
            name: &mention.profile,
            message: message.as_ref().map_or("", |message| &message.text),
            by: &mention.by,
            machines: &mention.machines,
            notice: Command::Profile(ProfileCommand::AwaitPermission { mention: mention.id }),
            is_needed: &|| self.is_current(mention),
        };
        self.replies.permit(Speaker::Profile(&mention.profile), &mention.room, &action).await
    }
}

/// Returns the mentions for which a machine has to act now. A profile has one session in each room,
/// and answers there in the order of the messages.
fn due_here(mut all: Vec<Mention>, node: NodeId) -> Vec<Mention> {
    let mut sessions = BTreeSet::new();
    all.retain(|mention| {
        if mention.is_admitted {
            mention.host == node && sessions.insert((mention.profile.clone(), mention.room.clone()))
        } else {
            mention.machines.first() == Some(&node)
        }
    });
    all
}

#[cfg(test)]
mod tests {
    use nexus_domain::command::Room;

    use super::*;

    pub(super) fn mention(id: u64, profile: &str, room: &str) -> Mention {
        Mention {
            id,
            profile: profile.to_owned(),
            room: Room::Meeting(room.to_owned()),
            message: id,
            by: "person:anna".to_owned(),
            machines: vec![NodeId(2)],
            depth: 0,
            host: NodeId(1),
            is_admitted: true,
            claimed_by: None,
            until_tick: 0,
        }
    }

    #[test]
    fn host_answers_one_mention_for_each_room_and_the_senders_machine_admits() {
        let all = vec![
            Mention { is_admitted: false, ..mention(1, "bot", "dev") },
            mention(2, "bot", "dev"),
            mention(3, "bot", "dev"),
            mention(4, "bot", "ops"),
            mention(5, "critic", "dev"),
        ];
        let ids = |node| due_here(all.clone(), node).iter().map(|it| it.id).collect::<Vec<_>>();
        assert_eq!(
            (ids(NodeId(1)), ids(NodeId(2)), ids(NodeId(3))),
            (vec![2, 4, 5], vec![1], vec![])
        );
    }
}
