//! "Did you mean" for calls that name an agent, person, room, meeting, document or project that
//! does not exist. Suggestions come from the local state, and never change an error's code.

use nexus_contract::tool::Tool as _;
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Hint, mail};
use nexus_domain::command::Status;
use nexus_domain::{Fault, Read, conversations, documents, meetings, projects, rooms};
use nexus_node_core::{Call, Context};
use serde_json::Value;

/// The maximum number of offline conversations to suggest for a name.
const OFFLINE_MAX: usize = 5;

/// The arguments that name something: the argument, the field of the error if the name is unknown,
/// and the kind of name.
const ARGUMENTS: [(&str, &str, Kind); 11] = [
    ("to", "to", Kind::Participant),
    ("owner", "owner", Kind::Participant),
    ("approver", "approver", Kind::Participant),
    ("meetingId", "meetingId", Kind::Meeting),
    ("source_meeting_id", "source_meeting_id", Kind::Meeting),
    ("source_meeting_id", "room", Kind::Meeting),
    ("room", "room", Kind::Meeting),
    ("name", "room", Kind::Meeting),
    ("docId", "docId", Kind::Document),
    ("projectId", "projectId", Kind::Project),
    ("oldId", "oldId", Kind::Project),
];

#[derive(Debug, Clone, Copy)]
enum Kind {
    /// An agent or a person.
    Participant,
    /// A meeting or a room.
    Meeting,
    Document,
    Project,
}

/// The names in a call's arguments, which are copied because the handler consumes the arguments.
#[derive(Debug)]
pub(crate) struct GivenNames(Vec<(&'static str, Kind, String)>);

impl GivenNames {
    /// Collects the names in a call's arguments.
    pub(crate) fn of(args: &Value) -> Self {
        let given = ARGUMENTS.into_iter().filter_map(|(argument, field, kind)| {
            // A value with a colon is the id of an agent, not a name.
            let name = args
                .get(argument)?
                .as_str()
                .filter(|name| !name.caller_kind().is_conversation())?;
            Some((field, kind, name.to_owned()))
        });
        Self(given.collect())
    }

    /// Adds the closest existing names to a `not_found` error about one of these names, or says
    /// that the agent of that name is offline.
    pub(crate) fn suggest(&self, context: &Context, call: &Call<'_>, error: ApiError) -> ApiError {
        // An error with a reason is about a machine, session or run.
        if error.code != ErrorCode::NotFound || error.reason().is_some() {
            return error;
        }
        let found = self.0.iter().find(|(field, _, _)| error.field() == Some(*field));
        let Some((field, kind, given)) = found else { return error };
        // The agent of a task with a similar number is never the one that was meant.
        if matches!(kind, Kind::Participant) && conversations::task_number(given).is_some() {
            return error;
        }
        // `send` reports an offline recipient itself.
        if matches!(kind, Kind::Participant)
            && call.tool != mail::Send::NAME
            && let Ok(ids) = context.cluster.read_local(|view| offline_with_name(view, given))
            && !ids.is_empty()
        {
            let hint = Hint::text(format!("name it by its id: {}", ids.join(" or ")));
            return error.wrap(format!("{given} is offline")).with_field(field).with_hint(hint);
        }
        let sender = if call.tool == mail::Send::NAME { call.known_caller() } else { None };
        let sender = sender.map(|caller| caller.id.as_str());
        // The call's own error matters more than a failure to read the names.
        let known = context.cluster.read_local(|view| names(&call.visible(view), *kind, sender));
        error.with_suggestions(given, known.unwrap_or_default().iter().map(String::as_str))
    }
}

/// Returns the ids of conversations that had this name until they went offline, the most recent
/// first.
pub(crate) fn offline_with_name(state: &dyn Read, name: &str) -> Result<Vec<String>, Fault> {
    let mut ids = Vec::new();
    for id in conversations::holders(state, name)?.into_iter().take(OFFLINE_MAX) {
        let row = conversations::caller_row(state, &id)?;
        ids.extend(row.filter(|row| row.status == Status::Offline).map(|row| row.id));
    }
    Ok(ids)
}

/// Returns the addresses to suggest for agents and people, without those of the caller `except`.
pub(crate) fn participants(state: &dyn Read, except: Option<&str>) -> Result<Vec<String>, Fault> {
    let rows = conversations::peers(state, Some(0), usize::MAX)?.into_iter();
    let mut known = Vec::new();
    for row in rows.filter(|row| except != Some(row.id.as_str())) {
        // A person can always be reached by name, but an agent only while it is online.
        if let Some(person) = row.id.caller_kind().person() {
            known.push(person.to_owned());
        } else if row.status != Status::Offline {
            let address = conversations::shown_address(state, &row)?;
            // A mistyped name may be too far from `NAME@MACHINE` to match it.
            if address != row.name && !row.name.contains('#') {
                known.push(row.name);
            }
            known.push(address);
        }
    }
    Ok(known)
}

/// Returns the names of a kind, without that of the caller `except`. Of meetings and documents it
/// returns only the newest.
fn names(state: &dyn Read, kind: Kind, except: Option<&str>) -> Result<Vec<String>, Fault> {
    Ok(match kind {
        Kind::Participant => participants(state, except)?,
        Kind::Meeting => {
            let newest = meetings::list(state, None, None, usize::MAX)?.into_iter();
            let all = rooms::list(state)?.into_iter().chain(newest.map(|found| found.meeting));
            all.map(|meeting| meeting.id).collect()
        }
        Kind::Document => {
            documents::list(state, None, usize::MAX)?.into_iter().map(|found| found.id).collect()
        }
        Kind::Project => projects::ids(state).collect::<Result<_, _>>()?,
    })
}
