//! Names and activity: the index rows that belong to a caller's row.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId};

use crate::conversation::conversations::{CallerRow, activity, addresses, closed, tables, turns};
use crate::conversation::{mail, ownership, people, tokens};
use crate::kernel::clock::Clock;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::names;
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::{Client, Status};
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;
use crate::protocol::{limits, texts};

/// Writes a caller's row with its index rows; `before` is the present row.
pub(crate) fn save(
    state: &mut dyn Store,
    before: Option<&CallerRow>,
    after: &CallerRow,
) -> Result<(), Fault> {
    if before == Some(after) {
        return Ok(());
    }

    let old = before.and_then(CallerRow::held_name);
    let new = after.held_name();
    if old != new {
        if let Some(old) = old {
            tables::NAMES.delete(state, old)?;
        }
        if let Some(new) = new {
            tables::NAMES.put(state, new, &after.id)?;
        }
    }

    // Peers have an index of their own.
    let position = |row: &CallerRow| (row.last_active_tick, row.is_peer());
    if before.map(position) != Some(position(after)) {
        if let Some(before) = before {
            activity::remove(state, before)?;
        }
        activity::add(state, after)?;
    }

    let was_offline = before.is_some_and(|before| before.status == Status::Offline);
    if after.status == Status::Offline && !was_offline {
        closed::check_in_a_month(state)?;
    }
    tables::CALLERS.put(state, &after.id, after)
}

/// Updates the time of the last activity, at most once a minute.
pub(super) fn touch(conversation: &mut CallerRow, now: Clock) {
    if is_stale(conversation, now) {
        conversation.last_active_at = now.at;
        conversation.last_active_tick = now.tick;
    }
}

fn is_stale(conversation: &CallerRow, now: Clock) -> bool {
    now.tick.saturating_sub(conversation.last_active_tick) >= limits::TOUCH_TICKS
}

/// Records that the caller is active: the messages that it took have arrived, and it is online
/// again. Returns its updated row.
pub(crate) fn mark_active<'a>(
    context: &mut Context<'a>,
) -> Result<Cow<'a, CallerRow>, CommandError> {
    let before = context.caller()?;
    mail::mark_arrived(context, before)?;

    let offline = before.status == Status::Offline;
    if !offline && !is_stale(before, context.now) {
        return Ok(Cow::Borrowed(before));
    }
    if offline {
        // An earlier step of this command may have brought the caller online. Doing that again
        // would give the caller a second name.
        let current = tables::CALLERS.require(context.state, &before.id)?;
        if current.status != Status::Offline {
            return Ok(Cow::Owned(current));
        }
    }

    let mut after = before.clone();
    if offline {
        bring_online(context.state, &mut after, Status::Working)?;
        context.events.push(Event::Conversation { id: after.id.clone() });
    }
    touch(&mut after, context.now);
    save(context.state, Some(before), &after)?;
    Ok(Cow::Owned(after))
}

/// Takes the conversations of a removed node offline, scanning a bounded number after `after`.
/// Returns the last one scanned (`None` if there are no more), and the number taken offline.
pub(crate) fn take_offline(
    context: &mut Context<'_>,
    node: NodeId,
    after: &str,
) -> Result<(Option<String>, usize), Fault> {
    let mut range = tables::CALLERS.all();
    if !after.is_empty() {
        range.start = tables::CALLERS.key(after);
    }
    let rows: Vec<(String, CallerRow)> = tables::CALLERS
        .rows(context.state, range, Direction::Forward)
        .filter(|row| row.as_ref().map_or(true, |(id, _)| id != after))
        .take(limits::REMOVAL_ROWS_MAX)
        .collect::<Result<_, Fault>>()?;
    let last = rows.last().map(|(id, _)| id.clone());
    let is_online_there = |row: &CallerRow| row.home == node && row.status != Status::Offline;
    let online: Vec<_> = rows.into_iter().map(|(_, row)| row).filter(is_online_there).collect();
    set_offline(context, &online)?;
    Ok((last, online.len()))
}

/// Takes conversations offline, and ends their turns. An entry may call this only once.
pub(crate) fn set_offline(
    context: &mut Context<'_>,
    conversations: &[CallerRow],
) -> Result<(), Fault> {
    let mut ended = Vec::new();
    for before in conversations {
        let offline = CallerRow { status: Status::Offline, ..before.clone() };
        save(context.state, Some(before), &offline)?;
        turns::collect_end(context.state, before, &offline, &mut ended)?;
        crate::conversation::questions::watch_ending(context, &offline.id)?;
        context.events.push(Event::Conversation { id: offline.id });
    }
    turns::announce_ends(context, ended)
}

/// Brings a caller back online. It gets its name back, with a numeric suffix if the name is taken.
pub(super) fn bring_online(
    state: &dyn Read,
    conversation: &mut CallerRow,
    status: Status,
) -> Result<(), CommandError> {
    conversation.status = status;
    if conversation.is_peer() {
        conversation.name = free_name(state, &conversation.id, &conversation.name)?;
    }
    Ok(())
}

/// Returns the name that the caller `id` wants, with a number appended if it is taken.
pub(super) fn free_name(state: &dyn Read, id: &str, wanted: &str) -> Result<String, CommandError> {
    let base = names::base(wanted, '#');
    let free = names::free(wanted, base, '#', limits::NAME_CHARS_MAX, |name| {
        Ok(tables::NAMES.has(state, name)?
            || tokens::withholds_name(state, name, id)?
            || ownership::withholds_name(state, name, id)?)
    })?;
    Ok(free.ok_or_else(|| {
        Rejection::conflict("name: is taken, as are its variants up to #1000; choose another")
    })?)
}

/// Returns the default name of a new conversation: `<client>@<last part of its directory>`, or
/// `task-12` in the workspace of task 12.
pub(super) fn default_name(client: Client, id: &str, cwd: &str) -> String {
    let word = match client {
        Client::Claude => "claude",
        Client::Codex => "codex",
        Client::Instance => return String::new(),
        Client::Other => id.caller_kind().program().unwrap_or(id),
    };
    if !people::is_person(id)
        && let Some(name) = addresses::workspace_name(cwd)
    {
        return name;
    }

    let mut name = names::clean(word);
    // Clients on Windows may use either separator.
    let separators = ['/', '\\'];
    let last = cwd.trim_end_matches(separators).rsplit(separators).next().unwrap_or_default();
    if !last.is_empty() {
        name.push('@');
        name.push_str(&names::clean(last));
    }
    name.truncate(limits::NAME_CHARS_MAX);
    name
}

/// Gives one of this node's conversations another name and title, and leaves its status alone.
pub(crate) fn relabel(
    context: &mut Context<'_>,
    id: &str,
    name: &str,
    title: &str,
) -> Result<(), CommandError> {
    let Some(before) = tables::CALLERS.get(context.state, id)? else { return Ok(()) };
    let has_fixed_name = before.client == Client::Instance
        || people::is_person(id)
        || tokens::token_of(id).is_some();
    if has_fixed_name || before.home != context.node || names::base(&before.name, '#') == name {
        return Ok(());
    }
    let name = free_name(context.state, id, name)?;
    let own_title = Some(texts::truncate(title, limits::TITLE_CHARS_MAX.saturating_sub(1)));
    context.events.push(Event::Conversation { id: id.into() });
    Ok(save(context.state, Some(&before), &CallerRow { name, own_title, ..before.clone() })?)
}
