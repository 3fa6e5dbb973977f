//! Addresses of agents: a name, `NAME@MACHINE`, or a task as `12`, `#12` or `task-12`.
//!
//! Only names are stored, and they are unique: the second `codex@shop` holds `codex@shop#2`. Agents
//! whose names differ only in that number are *namesakes*. The other addresses are derived from an
//! agent's home and a task's owner, so they follow a move or a reassignment.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, TaskId};

use super::{CallerRow, by_name, caller_row, node_state, peers};
use crate::cluster;
use crate::conversation::conversations::tables::{CALLERS, NAMES};
use crate::conversation::{assignments, people, tokens};
use crate::kernel::context::Context;
use crate::kernel::names;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits;

/// The number of namesakes among which [`shown_address`] looks for another machine. Lists call it
/// for every row.
const NAMESAKES_COMPARED_MAX: usize = 16;

/// The folder in which machines keep the worktrees of tasks. An agent that works there was started
/// for one task, and gets no other.
pub const WORKTREES: &str = "task-worktrees";

/// Returns whether a path leads through a folder with the name of a project; any does if that is
/// empty.
#[must_use]
pub fn is_in_project(path: &str, project: &str) -> bool {
    project.is_empty() || path.split(['/', '\\']).any(|part| part.eq_ignore_ascii_case(project))
}

/// Parses the address of a task: `12`, `#12` or `task-12`.
#[must_use]
pub fn task_number(address: &str) -> Option<TaskId> {
    let digits = address.strip_prefix("task-").or(address.strip_prefix('#')).unwrap_or(address);
    // `012` may be the start of a session id.
    digits.parse::<TaskId>().ok().filter(|id| id.to_string() == digits)
}

/// Returns the name for an agent in a workspace: `task-12` in that of task 12, and `review-12` in
/// that of its first review. An agent registers before its worker can report the session, so only
/// the folder identifies the task at that time.
pub(super) fn workspace_name(cwd: &str) -> Option<String> {
    let folder = cwd.split(['/', '\\']).skip_while(|part| *part != WORKTREES).nth(1)?;
    let mut words = folder.split('-');
    let kind = words.next()?;
    let task = task_number(words.next()?)?;
    matches!(kind, "task" | "review").then(|| format!("{kind}-{task}"))
}

/// Returns the task in whose workspace an agent runs.
#[must_use]
pub fn workspace_task(row: &CallerRow) -> Option<TaskId> {
    folder_task(&row.cwd)
}

/// Returns the task in whose workspace a folder lies.
#[must_use]
pub fn folder_task(folder: &str) -> Option<TaskId> {
    task_number(&workspace_name(folder)?)
}

/// Like [`folder_task`], but also for the workspace of a task's first review.
pub(crate) fn folder_subject(folder: &str) -> Option<TaskId> {
    task_number(workspace_name(folder)?.split_once('-')?.1)
}

/// Returns the conversation that a name, `NAME@MACHINE` or a task addresses. Only a task's owner
/// may be offline.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn by_address(state: &dyn Read, address: &str) -> Result<Option<CallerRow>, Fault> {
    let holder = by_name(state, address)?;
    let task = task_number(address);
    // A name comes first, except that an earlier agent of a task may still hold `task-12`.
    let is_name = holder.as_ref().is_some_and(|row| task.is_none() || workspace_task(row) != task);
    if is_name {
        return Ok(holder);
    }
    let Some(id) = task else { return on_machine(state, address) };
    match assignments::of_task(state, id)?.and_then(|assignment| assignment.owner) {
        Some(owner) => caller_row(state, &owner),
        None => by_name(state, &format!("task-{id}")),
    }
}

/// Resolves `NAME@MACHINE` to the first namesake on that machine. Both parts may contain an `@`.
fn on_machine(state: &dyn Read, address: &str) -> Result<Option<CallerRow>, Fault> {
    for member in cluster::members(state)? {
        let Some(name) = strip_machine(address, &member.name) else { continue };
        for row in namesakes(state, name)? {
            let row = row?;
            if row.home == member.id {
                return Ok(Some(row));
            }
        }
    }
    Ok(None)
}

/// Returns the `NAME` of `NAME@MACHINE`, if the address names this machine.
fn strip_machine<'a>(address: &'a str, machine: &str) -> Option<&'a str> {
    let (name, suffix) = address.split_at_checked(address.len().checked_sub(machine.len())?)?;
    if suffix.eq_ignore_ascii_case(machine) { name.strip_suffix('@') } else { None }
}

/// Returns the holders of `NAME`, `NAME#2` and so on, in the order of their names.
fn namesakes<'a>(
    state: &'a dyn Read,
    name: &'a str,
) -> Result<impl Iterator<Item = Result<CallerRow, Fault>> + 'a, Fault> {
    let range = NAMES.text_prefix_range(&format!("{name}#"));
    let numbered = NAMES
        .rows(state, range, Direction::Forward)
        .take(limits::PEERS_SCAN_MAX)
        .filter(move |row| row.as_ref().map_or(true, |(held, _)| names::base(held, '#') == name))
        .map(move |row| CALLERS.require(state, &row?.1));
    Ok(by_name(state, name)?.map(Ok).into_iter().chain(numbered))
}

/// Returns everyone whom an address may mean. A plain name gives one row for each machine on which
/// an agent has that name; machines that are down count only if all of them are. Any other address
/// gives at most one row.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn candidates(state: &dyn Read, address: &str) -> Result<Vec<CallerRow>, Fault> {
    let address = address.trim().trim_start_matches('@');
    let found = people::find(state, address)?;
    let lowercase = address.to_ascii_lowercase();
    let is_plain = |row: &CallerRow| {
        !people::is_person(&row.id)
            && row.held_name().is_some_and(|it| it.eq_ignore_ascii_case(address))
    };
    if task_number(&lowercase).is_some() || found.as_ref().is_some_and(|row| !is_plain(row)) {
        return Ok(Vec::from_iter(found));
    }
    let name = found.map_or_else(|| String::from(address), |row| row.name);
    let mut online = Vec::<CallerRow>::new();
    let mut down = Vec::new();
    for row in namesakes(state, &name)? {
        let row = row?;
        let is_down = node_state(state, row.home)? == NodeState::Down;
        let rows = if is_down { &mut down } else { &mut online };
        if rows.iter().all(|other: &CallerRow| other.home != row.home) {
            rows.push(row);
        }
    }
    Ok(if online.is_empty() { down } else { online })
}

/// Returns an address for which [`candidates`] gives exactly this row: a person's name, a task,
/// `NAME@MACHINE`, or else the id.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn full_address(state: &dyn Read, row: &CallerRow) -> Result<String, Fault> {
    let machine = cluster::display_name(state, row.home)?;
    let person = row.id.caller_kind().person().map(String::from);
    let task = workspace_task(row).map(|id| format!("task-{id}"));
    let qualified =
        [names::base(&row.name, '#'), row.name.as_str()].map(|name| format!("{name}@{machine}"));
    for address in person.into_iter().chain(task).chain(qualified) {
        if matches!(candidates(state, &address)?.as_slice(), [only] if only.id == row.id) {
            return Ok(address);
        }
    }
    Ok(row.id.clone())
}

/// Returns the name to show for a conversation: its full address if it is named after a task or
/// has a namesake on another machine, and otherwise its name.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn shown_address(state: &dyn Read, row: &CallerRow) -> Result<String, Fault> {
    let base = names::base(&row.name, '#');
    let mut needs_address = workspace_task(row).is_some_and(|id| task_number(base) == Some(id));
    // People and the agents of tokens do not run on their home node, so its name would mislead.
    let has_machine = !people::is_person(&row.id) && tokens::token_of(&row.id).is_none();
    if has_machine && row.held_name().is_some() {
        for other in namesakes(state, base)?.take(NAMESAKES_COMPARED_MAX) {
            if other?.home != row.home {
                needs_address = true;
                break;
            }
        }
    }
    let address = needs_address.then(|| full_address(state, row)).transpose()?;
    Ok(address.filter(|address| *address != row.id).unwrap_or_else(|| row.name.clone()))
}

/// Returns the id of the conversation that has an address now, and then the ids of those that had
/// it until they went offline, the most recent first. Case is ignored.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn holders(state: &dyn Read, address: &str) -> Result<Vec<String>, Fault> {
    let mut ids = Vec::from_iter(people::find(state, address)?.map(|row| row.id));
    let members = cluster::members(state)?;
    let task = task_number(address);
    for row in peers(state, Some(0), usize::MAX)? {
        let base = names::base(&row.name, '#');
        let home = members.iter().find(|member| member.id == row.home);
        let had_address = home
            .and_then(|member| strip_machine(address, &member.name))
            .is_some_and(|it| it.eq_ignore_ascii_case(base) || it.eq_ignore_ascii_case(&row.name))
            || (task.is_some() && workspace_task(&row) == task);
        let is_match =
            row.name.eq_ignore_ascii_case(address) || (had_address && row.held_name().is_none());
        if is_match && ids.first() != Some(&row.id) {
            ids.push(row.id);
        }
    }
    Ok(ids)
}

/// Returns the name under which a caller appears in a stored text.
pub(crate) fn signature(context: &Context<'_>, caller: &CallerRow) -> Result<String, Fault> {
    if caller.name.is_empty() {
        return Ok(caller.name.clone());
    }
    shown_address(context.state, caller)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_numbers_address_a_task() {
        for address in ["12", "#12", "task-12"] {
            assert_eq!(task_number(address), Some(TaskId(12)));
        }
        for address in ["", "#", "012", "+12", "task-12#2", "99999999999999999999"] {
            assert_eq!(task_number(address), None, "{address}");
        }
    }

    #[test]
    fn agents_in_workspaces_are_named_after_the_task() {
        for (cwd, name) in [
            ("/data/task-worktrees/task-12-0a1b/shop/src", Some("task-12")),
            (r"C:\data\task-worktrees\task-12-0a1b\shop", Some("task-12")),
            ("/data/task-worktrees/review-12-abcdef0/shop", Some("review-12")),
            ("/data/task-worktrees/shop", None),
            ("/src/task-12-0a1b/shop", None),
        ] {
            assert_eq!(workspace_name(cwd).as_deref(), name, "{cwd}");
        }
    }
}
