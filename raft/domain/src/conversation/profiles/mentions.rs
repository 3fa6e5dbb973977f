//! Mentions of profiles, from the message until its answer or the report of a failure.
//!
//! ```text
//! mentioned → admitted → claimed → answered, failed or timed out
//! ```
//!
//! The entry that posts a message also names the one machine that acts on it. That machine claims
//! the mention before it starts the agent, so a restarted node never starts it twice, and checks
//! the sender's permissions itself. A mention by an agent first has to be admitted by the agent's
//! own machine, which alone knows who is behind that agent.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CallerId as _, NodeId};

use super::{Profile, id_of};
use crate::cluster;
use crate::cluster::tables::MEMBERS;
use crate::conversation::bus::tables::BUS_AGENTS;
use crate::conversation::chat::{self, Post};
use crate::conversation::conversations::node_state;
use crate::conversation::pauses::LatestPause;
use crate::conversation::profiles::tables::MENTIONS;
use crate::conversation::rooms;
use crate::conversation::rooms::gates::{self, Gate};
use crate::conversation::{meetings, people, tokens};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::tally;
use crate::protocol::command::presence::NodeState;
use crate::protocol::command::{Category, DueKind, Room};
use crate::protocol::event::Event;
use crate::protocol::limits::TEXT_CHARS_MAX;
use crate::protocol::limits::profiles as limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::texts;

const LOOP_PROTECTION: &str = "loop protection pauses agents here until a person posts";

/// A mention of a profile that has no answer yet.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Mention {
    /// Its number, from 1.
    #[n(0)]
    pub id: u64,
    /// The profile's name.
    #[n(1)]
    pub profile: String,
    /// The room.
    #[n(2)]
    pub room: Room,
    /// The number of the message.
    #[n(3)]
    pub message: u64,
    /// The id of the message's sender.
    #[n(4)]
    pub by: String,
    /// The machines that need permission: that of the first sender, and then those of the profiles
    /// whose answers led to this mention.
    #[n(5)]
    pub machines: Vec<NodeId>,
    /// The number of those answers.
    #[n(6)]
    pub depth: u32,
    /// The machine that starts the agent.
    #[n(7)]
    pub host: NodeId,
    /// False until the machine of a mentioning agent has confirmed that it may start agents.
    #[n(8)]
    pub is_admitted: bool,
    /// The host's process that has claimed the mention.
    #[n(9)]
    pub claimed_by: Option<u64>,
    /// The tick at which the mention is given up.
    #[n(10)]
    pub until_tick: u64,
}

impl Mention {
    /// Returns the timer that gives the mention up.
    pub(crate) fn timer(&self) -> Due {
        Due { due: self.until_tick, kind: DueKind::Mention, id: self.id.to_string(), generation: 1 }
    }
}

/// The sender of a message.
#[derive(Debug)]
pub(crate) struct Sender<'a> {
    pub(crate) id: &'a str,
    /// The mention that the message answers, if a profile has sent it.
    pub(crate) answered: Option<&'a Mention>,
}

impl Sender<'_> {
    fn depth(&self) -> u32 {
        self.answered.map_or(0, |mention| mention.depth.saturating_add(1))
    }
}

/// Returns a mention, unless it has ended.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn mention(state: &dyn Read, id: u64) -> Result<Option<Mention>, Fault> {
    MENTIONS.get(state, id)
}

/// Returns the mentions that have no answer yet, oldest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unanswered(state: &dyn Read) -> Result<Vec<Mention>, Fault> {
    MENTIONS.rows(state, MENTIONS.all(), Direction::Forward).map(|row| Ok(row?.1)).collect()
}

/// Queues a mention for the profile's machine, or says in the room why that is not possible.
/// `may_wake` is false once agents have used up the room's mentions.
pub(crate) fn enqueue(
    context: &mut Context<'_>,
    profile: &Profile,
    (room, message): (&Room, u64),
    sender: &Sender<'_>,
    may_wake: bool,
) -> Result<(), CommandError> {
    let name = &profile.name;
    let is_paused = !may_wake
        || sender.depth() >= limits::CHAIN_MAX
        || gates::would_hold(context.state, room, &id_of(name), context.now.tick)?;
    let host = match refusal(context.state, profile, sender.id)? {
        Some(why) => Err(Unavailable::Refused(why)),
        None if is_paused => Err(Unavailable::LoopProtection),
        None => available_host(context.state, profile)?,
    };
    let host = match host {
        Ok(host) => host,
        Err(why) => return report(context, room, name, message, &why.to_string()),
    };

    let mut machines = sender.answered.map(|it| it.machines.clone()).unwrap_or_default();
    if !machines.contains(&context.node) {
        machines.push(context.node);
    }
    let mention = Mention {
        id: tally::count(context.state, "profiles_mentioned")?,
        profile: name.clone(),
        room: room.clone(),
        message,
        by: sender.id.into(),
        machines,
        depth: sender.depth(),
        host,
        is_admitted: people::is_person(sender.id) || sender.answered.is_some(),
        claimed_by: None,
        until_tick: context.now.tick.saturating_add(limits::ANSWER_TICKS),
    };
    context.arm(&mention.timer())?;
    Ok(save(context, &mention)?)
}

/// Returns why a sender may never start a profile.
pub(crate) fn refusal(
    state: &dyn Read,
    profile: &Profile,
    sender: &str,
) -> Result<Option<String>, Fault> {
    if people::is_person(sender) {
        return Ok(None);
    }
    if !profile.settings.answers_agents {
        let mut why = String::from("only people can start it");
        let name = &profile.name;
        why = format!("{why}, until a person runs `nexus profile set {name} --answer-agents`");
        return Ok(Some(why));
    }
    let why = "scripts, bus agents and agent tokens cannot start agents";
    Ok(is_guest(state, sender)?.then(|| why.into()))
}

/// Returns whether a caller is a script, a bus agent or the agent of a token.
pub(crate) fn is_guest(state: &dyn Read, id: &str) -> Result<bool, Fault> {
    Ok(!id.caller_kind().is_conversation()
        || tokens::token_of(id).is_some()
        || BUS_AGENTS.has(state, id)?)
}

/// The reason why a profile does not take a mention. Its text is posted in the room.
#[derive(Debug, thiserror::Error)]
enum Unavailable {
    #[error("{0}")]
    Refused(String),
    #[error("{LOOP_PROTECTION}")]
    LoopProtection,
    #[error("it has no machine to run on; set one with {fix}")]
    NoMachine { fix: String },
    #[error("its machine {machine} is asleep")]
    Asleep { machine: String },
    #[error("its machine {machine} is offline")]
    Offline { machine: String },
    #[error("it has 8 unanswered mentions, which is the limit")]
    QueueFull,
}

/// Returns the profile's machine, or the reason why it cannot take a mention now.
fn available_host(
    state: &dyn Read,
    profile: &Profile,
) -> Result<Result<NodeId, Unavailable>, Fault> {
    let name = &profile.name;
    let node = match &profile.settings.host {
        Some(host) if MEMBERS.has(state, host.node)? => host.node,
        Some(_) | None => {
            let fix = format!("`nexus profile set {name} --on MACHINE --folder DIR`");
            return Ok(Err(Unavailable::NoMachine { fix }));
        }
    };

    let queued = unanswered(state)?.iter().filter(|mention| mention.profile == *name).count();
    let machine = cluster::display_name(state, node)?;
    Ok(match node_state(state, node)? {
        NodeState::Asleep => Err(Unavailable::Asleep { machine }),
        NodeState::Down => Err(Unavailable::Offline { machine }),
        NodeState::Up if queued >= limits::QUEUED_MAX => Err(Unavailable::QueueFull),
        NodeState::Up => Ok(node),
    })
}

pub(crate) fn admit(context: &mut Context<'_>, id: u64) -> Result<(), CommandError> {
    let mention = existing(context.state, id)?;
    if mention.machines.first() != Some(&context.node) {
        return Err(conflict(id, "was not posted on this machine"));
    }
    Ok(save(context, &Mention { is_admitted: true, ..mention })?)
}

/// Claims a mention. The same process may repeat this.
pub(crate) fn claim(context: &mut Context<'_>, id: u64, process: u64) -> Result<(), CommandError> {
    let mention = existing(context.state, id)?;
    if mention.host != context.node || !mention.is_admitted {
        return Err(conflict(id, "is not ready for this machine"));
    }
    if LatestPause::of_caller(context.state, &mention.by)?.is_active() {
        return Err(conflict(id, "is paused"));
    }
    if mention.claimed_by.is_some_and(|known| known != process) {
        return Err(conflict(id, "was claimed before this node restarted"));
    }
    Ok(save(context, &Mention { claimed_by: Some(process), ..mention })?)
}

/// Posts a profile's answer, unless a gate holds it or the room has been closed.
pub(crate) fn answer(context: &mut Context<'_>, id: u64, text: &str) -> Result<(), CommandError> {
    let text = texts::shorten(text.trim_matches(texts::is_blank), TEXT_CHARS_MAX, "");
    let mention = existing(context.state, id)?;
    if mention.host != context.node || mention.claimed_by.is_none() {
        return Err(conflict(id, "was not claimed by this machine"));
    }
    if text.is_empty() {
        return give_up(context, &mention, "its agent ended without an answer");
    }

    end(context, &mention)?;
    let room = &mention.room;
    let from = id_of(&mention.profile);
    if !is_open(context.state, room)? {
        return Ok(());
    }
    if let Some(gate) = gates::check_answer(context, room, &from, &text)? {
        let why = match gate {
            Gate::Rate => "it has reached the room's rate limit",
            Gate::Repeated => "its answer repeats its own last message or the room's",
            Gate::Unread | Gate::Lapping | Gate::Cap => LOOP_PROTECTION,
        };
        return report(context, room, &mention.profile, mention.message, why);
    }

    let sender_name = Some(mention.profile.clone());
    let category = Category::Chat;
    let post = Post { from: &from, sender_name, text: &text, category, about: None };
    let message = chat::append(context, room, post)?;
    if let Room::Meeting(meeting) = room {
        let meeting = meetings::existing(context.state, meeting)?;
        meetings::after_message(context, meeting, &from, category)?;
    }
    let sender = Sender { id: &from, answered: Some(&mention) };
    rooms::mentions::notify(context, &sender, room, message, &text)
}

/// Gives a mention up for its host, or for the machine that has to admit it.
pub(crate) fn fail(context: &mut Context<'_>, id: u64, why: &str) -> Result<(), CommandError> {
    let mention = existing(context.state, id)?;
    let responsible =
        if mention.is_admitted { Some(mention.host) } else { mention.machines.first().copied() };
    if responsible != Some(context.node) {
        return Err(conflict(id, "is not handled by this machine"));
    }
    // The cluster signs the report, so the text must not pass for more than one sentence.
    let why = why.split_whitespace().collect::<Vec<_>>().join(" ");
    give_up(context, &mention, &texts::truncate(&why, limits::FAILURE_CHARS_MAX))
}

/// Says in a mention's room that its profile waits for permission.
pub(crate) fn await_permission(context: &mut Context<'_>, id: u64) -> Result<(), CommandError> {
    let mention = existing(context.state, id)?;
    if mention.host != context.node || !mention.is_admitted {
        return Err(conflict(id, "is not ready for this machine"));
    }
    if is_open(context.state, &mention.room)? {
        let text = awaiting_permission(context, &mention.profile)?;
        let about = id_of(&mention.profile);
        chat::append(context, &mention.room, Post::by_cluster(&text, Category::Chat, &about))?;
    }
    Ok(())
}

/// Returns the notice that an agent of the proposing machine waits for permission.
pub(crate) fn awaiting_permission(context: &Context<'_>, name: &str) -> Result<String, Fault> {
    permission_notice(context.state, context.node, name)
}

fn permission_notice(state: &dyn Read, node: NodeId, name: &str) -> Result<String, Fault> {
    let machine = cluster::display_name(state, node)?;
    Ok(format!("{name} answers once a person on {machine} allows it in their Inbox."))
}

/// Returns whether the page of messages after `since` says that an agent waits for permission.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn has_permission_notice(
    state: &dyn Read,
    room: &Room,
    since: u64,
    node: NodeId,
    name: &str,
) -> Result<bool, Fault> {
    let notice = permission_notice(state, node, name)?;
    let messages = chat::after(state, room, since, usize::MAX)?;
    Ok(messages.iter().any(|message| message.from == chat::CLUSTER && message.text == notice))
}

/// Gives up all mentions of a profile.
pub(crate) fn cancel_all(
    context: &mut Context<'_>,
    name: &str,
    why: &str,
) -> Result<(), CommandError> {
    for mention in unanswered(context.state)?.iter().filter(|mention| mention.profile == name) {
        give_up(context, mention, why)?;
    }
    Ok(())
}

/// Handles the timer of a mention.
pub(crate) fn expire(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let id = due.id.parse().ok().ok_or_else(|| due.misnamed("a mention"))?;
    let Some(mention) = MENTIONS.get(context.state, id)? else { return Ok(Reply::fired(0)) };
    let pause = LatestPause::of_caller(context.state, &mention.by)?;
    if pause.was_active_within(context.now, limits::ANSWER_TICKS) {
        let until_tick = context.now.tick.saturating_add(limits::ANSWER_TICKS);
        let extended = Mention { until_tick, ..mention };
        context.arm(&extended.timer())?;
        save(context, &extended)?;
        return Ok(Reply::fired(1));
    }

    let machine = cluster::display_name(context.state, mention.host)?;
    give_up(context, &mention, &format!("no answer came from {machine} within 30 minutes"))?;
    Ok(Reply::fired(1))
}

fn give_up(context: &mut Context<'_>, mention: &Mention, why: &str) -> Result<(), CommandError> {
    end(context, mention)?;
    report(context, &mention.room, &mention.profile, mention.message, why)
}

/// Says in a room why a profile does not answer a message.
fn report(
    context: &mut Context<'_>,
    room: &Room,
    name: &str,
    message: u64,
    why: &str,
) -> Result<(), CommandError> {
    if is_open(context.state, room)? {
        let text = format!("{name} cannot answer #{message}: {}.", why.trim_end_matches('.'));
        let about = id_of(name);
        chat::append(context, room, Post::by_cluster(&text, Category::Chat, &about))?;
    }
    Ok(())
}

/// Returns whether a room takes another message.
pub(crate) fn is_open(state: &dyn Read, room: &Room) -> Result<bool, Fault> {
    let Room::Meeting(id) = room else { return Ok(true) };
    match meetings::active_with_capacity(state, id) {
        Ok(_) => Ok(true),
        Err(CommandError::Refused(_)) => Ok(false),
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

fn existing(state: &dyn Read, id: u64) -> Result<Mention, CommandError> {
    mention(state, id)?.ok_or_else(|| conflict(id, "has ended"))
}

fn conflict(id: u64, why: &str) -> CommandError {
    Rejection::conflict(format!("mention {id}: {why}")).into()
}

fn save(context: &mut Context<'_>, mention: &Mention) -> Result<(), Fault> {
    context.events.push(Event::Team);
    MENTIONS.put(context.state, mention.id, mention)
}

fn end(context: &mut Context<'_>, mention: &Mention) -> Result<(), Fault> {
    context.events.push(Event::Team);
    due::disarm(context.state, &mention.timer())?;
    MENTIONS.delete(context.state, mention.id)
}
