//! Commands of conversations: register, transition and profile.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::CallerId as _;

use super::presence::{bring_online, default_name, free_name, save, touch};
use super::{CallerRow, Totals, caller_row, instances, nodes, reports, successors, turns};
use crate::cluster::{self, events};
use crate::conversation::conversations::tables;
use crate::conversation::{chat, mail, ownership, people, tokens};
use crate::kernel::clock::Clock;
use crate::kernel::context::{CommandError, Context, Trigger};
use crate::kernel::names;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::{Change, Client, ConversationCommand, Status};
use crate::protocol::entry::Actor;
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::{limits, texts};

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &ConversationCommand,
) -> Result<Reply, CommandError> {
    match command {
        ConversationCommand::Register { client, cwd, incarnation } => {
            let registration = Registration { client: *client, cwd, incarnation: *incarnation };
            register(context, &registration)
        }
        ConversationCommand::Transition { changes } => transition(context, changes),
        ConversationCommand::SetProfile { name, note, title } => {
            let wanted =
                Profile { name: name.as_deref(), note: note.as_deref(), title: title.as_deref() };
            set_profile(context, &wanted)
        }
        ConversationCommand::Report { reports } => reports::report(context, reports),
        ConversationCommand::Listen { on } => reports::listen(context, *on),
        ConversationCommand::Nodes { changes } => nodes::record_changes(context, changes),
        ConversationCommand::Appear { name } => instances::appear(context, name),
        ConversationCommand::Replace { previous, successor } => {
            successors::replace(context, previous, successor)
        }
        ConversationCommand::SetTurnLimit { is_set } => nodes::set_turn_limit(context, *is_set),
    }
}

/// The fields of a client's registration.
struct Registration<'a> {
    client: Client,
    cwd: &'a str,
    incarnation: u64,
}

/// Checks that an id has its client's format, so that it cannot collide with another client's ids.
fn check_client(id: &str, client: Client) -> Result<(), Rejection> {
    let (fits, rule) = match client {
        Client::Claude => (has_prefix(id, "claude:"), "must begin with claude:"),
        Client::Codex => (has_prefix(id, "codex:"), "must begin with codex:"),
        // This is the id under which the cluster itself speaks in meetings.
        Client::Instance if id == chat::CLUSTER => {
            (false, "n2n-nexus is reserved for nexus itself")
        }
        Client::Instance => (
            !id.caller_kind().is_conversation(),
            "must not contain a colon, which is reserved for session ids",
        ),
        Client::Other => {
            let program = id.caller_kind().conversation().filter(|(_, rest)| !rest.is_empty());
            let fits = |(program, _)| !["", "claude", "codex"].contains(&program);
            (program.is_some_and(fits), "must begin with the client's name and a colon")
        }
    };
    if fits { Ok(()) } else { Err(Rejection::invalid("caller", rule)) }
}

fn has_prefix(id: &str, prefix: &str) -> bool {
    id.strip_prefix(prefix).is_some_and(|rest| !rest.is_empty())
}

fn register(
    context: &mut Context<'_>,
    registration: &Registration<'_>,
) -> Result<Reply, CommandError> {
    let Actor::Caller(id) = context.actor else {
        return Err(Rejection::forbidden("caller: must be an agent or person").into());
    };
    check_client(id, registration.client)?;
    if id.caller_kind().is_profile() {
        let rule = "must not begin with profile:, which is reserved for `nexus profile`";
        return Err(Rejection::invalid("caller", rule).into());
    }
    if registration.cwd.len() > limits::CWD_BYTES_MAX || registration.cwd.contains('\0') {
        let rule = "must have at most 4,096 bytes, and no NUL character";
        return Err(Rejection::invalid("cwd", rule).into());
    }

    let (mut after, from) = match context.caller {
        Some(before) => (updated_row(context, before, registration)?, before.home),
        None => (new_row(context, id, registration)?, context.node),
    };
    if from != after.home && people::is_person(id) {
        after.first_home = people::own_machine(context.state, id)?;
    }

    save(context.state, context.caller, &after)?;
    if let Some(before) = context.caller {
        context.trigger(Trigger::CallerSaved { before, after: &after })?;
    }

    // An agent that was removed may return on a colleague's machine, too.
    if (from != after.home || context.caller.is_none()) && !people::is_person(id) {
        mail::resealing::follow_agent(context, id)?;
    }
    if from != after.home {
        mail::follow_reader(context, &after, from)?;
        if context.caller.is_some_and(|before| should_record_move(before, context.now)) {
            let old = cluster::display_name(context.state, from)?;
            let new = cluster::display_name(context.state, after.home)?;
            let detail = format!("{old} to {new}");
            events::record(context, "conversation.move", Some(id.clone()), Some(detail))?;
        }
    }

    if context.caller.is_none_or(|before| is_visible_change(before, &after)) {
        context.events.push(Event::Conversation { id: id.clone() });
    }
    Ok(Reply::Registered { name: after.name, from })
}

/// Returns whether a move is recorded as an event. A caller that alternates between nodes is not
/// recorded, or its moves would flood the events.
fn should_record_move(before: &CallerRow, now: Clock) -> bool {
    let silent = now.tick.saturating_sub(before.last_active_tick);
    before.client != Client::Instance && silent >= limits::MOVE_EVENT_IDLE_TICKS
}

/// Returns whether a change is visible to other callers.
fn is_visible_change(before: &CallerRow, after: &CallerRow) -> bool {
    (before.home, before.status, before.incarnation, &before.name, &before.cwd)
        != (after.home, after.status, after.incarnation, &after.name, &after.cwd)
}

/// Creates the row of a caller that registers for the first time.
fn new_row(
    context: &mut Context<'_>,
    id: &str,
    registration: &Registration<'_>,
) -> Result<CallerRow, CommandError> {
    let totals = totals_with_one_more(context.state)?;
    let token = tokens::token_of(id);
    let name = match default_name(registration.client, id, registration.cwd) {
        name if name.is_empty() => name,
        name => free_name(context.state, id, token.unwrap_or(&name))?,
    };
    token.map_or(Ok(()), |token| tokens::count_caller(context.state, token))?;
    tables::TOTALS.put(context.state, (), &totals)?;

    Ok(CallerRow { name, ..unnamed_row(context, id, registration) })
}

fn totals_with_one_more(state: &dyn Read) -> Result<Totals, CommandError> {
    let totals = tables::TOTALS.get(state, ())?.unwrap_or_default();
    if totals.count >= limits::CONVERSATIONS_MAX {
        let what = "conversations: the cluster has 100,000 agents, which is the limit; agents that \
            are inactive for 30 days are removed automatically";
        return Err(Rejection::full(what).into());
    }
    Ok(Totals { count: totals.count.saturating_add(1) })
}

/// Returns a row for the owner of a machine who has not acted yet. [`add_owner`] stores it.
pub(crate) fn new_owner(context: &Context<'_>, id: &str) -> Result<Option<CallerRow>, Fault> {
    let Some(home) = people::unregistered_owner(context.state, id)? else { return Ok(None) };
    let name = id.caller_kind().person().unwrap_or_default().to_owned();
    let registration = Registration { client: Client::Other, cwd: "", incarnation: 0 };
    let row = unnamed_row(context, id, &registration);
    Ok(Some(CallerRow { name, home, status: Status::Offline, ..row }))
}

/// Stores the row of [`new_owner`], or refuses before it writes.
pub(crate) fn add_owner(context: &mut Context<'_>, row: &CallerRow) -> Result<(), CommandError> {
    let totals = totals_with_one_more(context.state)?;
    tables::TOTALS.put(context.state, (), &totals)?;
    save(context.state, None, row)?;
    context.events.push(Event::Conversation { id: row.id.clone() });
    Ok(())
}

fn unnamed_row(context: &Context<'_>, id: &str, registration: &Registration<'_>) -> CallerRow {
    CallerRow {
        id: id.to_owned(),
        client: registration.client,
        name: String::new(),
        title: String::new(),
        own_title: None,
        note: String::new(),
        cwd: registration.cwd.to_owned(),
        status: Status::Idle,
        home: context.node,
        incarnation: registration.incarnation,
        registered_at: context.now.at,
        last_active_at: context.now.at,
        last_active_tick: context.now.tick,
        listens: false,
        first_home: None,
        alias_of: None,
        first_session: None,
    }
}

/// Updates the row of a known caller: home, process and directory; brings it back if it was
/// offline.
fn updated_row(
    context: &Context<'_>,
    before: &CallerRow,
    registration: &Registration<'_>,
) -> Result<CallerRow, CommandError> {
    let mut after = before.clone();
    after.home = context.node;
    if registration.incarnation != 0 {
        after.incarnation = registration.incarnation;
    }
    if !registration.cwd.is_empty() {
        registration.cwd.clone_into(&mut after.cwd);
    }
    if before.status == Status::Offline {
        bring_online(context.state, &mut after, Status::Idle)?;
    }
    touch(&mut after, context.now);
    Ok(after)
}

fn transition(context: &mut Context<'_>, changes: &[Change]) -> Result<Reply, CommandError> {
    if changes.len() > limits::TRANSITION_CHANGES_MAX {
        return Err(Rejection::invalid("changes", "must be at most 240").into());
    }

    let mut turns = Vec::new();
    for change in changes {
        // A conversation that has moved away meanwhile does not block the others.
        let Some(before) = caller_row(context.state, &change.id)? else { continue };
        if before.home != context.node || !tokens::may_be_online(context, &before)? {
            continue;
        }

        let mut after = before.clone();
        if change.status == Status::Offline {
            after.status = Status::Offline;
        } else {
            if before.status == Status::Offline {
                bring_online(context.state, &mut after, change.status)?;
            }
            after.status = change.status;
            touch(&mut after, context.now);
        }
        if !change.title.is_empty() {
            after.title = change.title.chars().take(limits::TITLE_CHARS_MAX).collect();
        }

        save(context.state, Some(&before), &after)?;
        turns::collect_end(context.state, &before, &after, &mut turns)?;
        context.trigger(Trigger::CallerSaved { before: &before, after: &after })?;
        if (before.status, &before.name, &before.title) != (after.status, &after.name, &after.title)
        {
            context.events.push(Event::Conversation { id: after.id });
        }
    }

    // One row and one timer cover all turns that this entry has ended.
    turns::announce_ends(context, turns)?;
    Ok(Reply::Done)
}

/// The profile fields to set.
struct Profile<'a> {
    name: Option<&'a str>,
    note: Option<&'a str>,
    title: Option<&'a str>,
}

impl Profile<'_> {
    fn check(&self) -> Result<(), Rejection> {
        if self.name.is_none() && self.note.is_none() && self.title.is_none() {
            let rule = "must give at least one of name, note and title";
            return Err(Rejection::invalid("profile", rule));
        }
        if let Some(name) = self.name {
            names::check("name", name, limits::NAME_CHARS_MAX)?;
            if name == chat::CLUSTER {
                return Err(Rejection::invalid("name", "n2n-nexus is reserved for nexus itself"));
            }
        }
        let long = |text: Option<&str>, chars_max: usize| {
            text.is_some_and(|text| !texts::has_at_most(text, chars_max))
        };
        if long(self.note, limits::NOTE_CHARS_MAX) {
            return Err(Rejection::invalid("note", "must have at most 200 characters"));
        }
        if long(self.title, limits::TITLE_CHARS_MAX) {
            return Err(Rejection::invalid("title", "must have at most 80 characters"));
        }
        Ok(())
    }
}

/// Checks that the caller `id` may take a name.
fn check_name_is_free(context: &Context<'_>, name: &str, id: &str) -> Result<(), CommandError> {
    let state: &dyn Read = &*context.state;
    let holder = if crate::conversation::profiles::profile(state, name)?.is_some() {
        "a profile"
    } else if tokens::withholds_name(state, name, id)? {
        "an agent token"
    } else if tables::NAMES.get(state, name)?.is_some_and(|holder| holder != id) {
        "another agent"
    } else if !context.shares_names
        && (ownership::withholds_name(state, name, id)?
            || ownership::other_owner(state, context.node, &ownership::person_id(name))?.is_some())
    {
        "a person"
    } else {
        return Ok(());
    };
    let what = format!("name: {name} is taken by {holder}; choose another name");
    Err(Rejection::conflict(what).into())
}

fn set_profile(context: &mut Context<'_>, wanted: &Profile<'_>) -> Result<Reply, CommandError> {
    let before = context.caller()?;
    if !before.is_peer() {
        let what = "caller: has no session, so it has no profile; that needs an agent with nexus \
            hooks installed";
        return Err(Rejection::forbidden(what).into());
    }
    wanted.check()?;

    let mut after = before.clone();
    if let Some(name) = wanted.name {
        if tokens::token_of(&before.id).is_some() {
            let what = "name: cannot change, because it is that of the agent token; leave it out";
            return Err(Rejection::forbidden(what).into());
        }
        check_name_is_free(context, name, &before.id)?;
        name.clone_into(&mut after.name);
    }
    if let Some(note) = wanted.note {
        note.clone_into(&mut after.note);
    }
    if let Some(title) = wanted.title {
        after.own_title = (!title.is_empty()).then(|| title.to_owned());
    }

    if after.status == Status::Offline {
        bring_online(context.state, &mut after, Status::Working)?;
    }
    touch(&mut after, context.now);
    mail::mark_arrived(context, before)?;
    if after != *before {
        save(context.state, Some(before), &after)?;
        context.events.push(Event::Conversation { id: after.id });
    }
    Ok(Reply::Named { name: after.name })
}
