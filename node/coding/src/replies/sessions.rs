//! The session that each of this machine's profiles has in each room.

use std::collections::VecDeque;
use std::sync::Arc;

use nexus_contract::agents::{Run, RunStatus};
use nexus_domain::command::Room;
use nexus_domain::profiles::Profile;
use nexus_domain::rooms;
use serde::{Deserialize, Serialize};

use crate::components::Components;
use crate::persisted::Persisted;
use crate::sessions::owners::SessionOwners;

/// The number of sessions that are remembered. The one that was unused for longest starts anew.
const SESSIONS_MAX: usize = 256;

/// A profile's session in one room.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct RoomSession {
    key: Key,
    /// The id of the agent that wrote the session. An added model has that of its host.
    agent: String,
    /// The session's id.
    pub(super) id: String,
    /// The number of the last message that it was asked to answer.
    pub(super) message: u64,
}

/// Everything that has to stay the same for a session to be resumed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Key {
    /// Identifies the profile, even if its name is used again.
    profile: u64,
    room: String,
    agent: String,
    folder: Option<String>,
    image: Option<String>,
}

impl Key {
    fn of(Profile { added, settings, .. }: &Profile, room: &Room) -> Self {
        Self {
            profile: *added,
            room: rooms::id_of(room).to_owned(),
            agent: settings.agent.clone(),
            folder: settings.host.as_ref().map(|host| host.folder.clone()),
            image: settings.image.clone(),
        }
    }
}

/// The sessions, most recently used first.
#[derive(Debug)]
pub(super) struct RoomSessions {
    all: Persisted<VecDeque<RoomSession>>,
    owners: Arc<SessionOwners>,
}

impl RoomSessions {
    pub(super) fn open(components: &Components) -> Self {
        let path = components.context.data.join("coding/profile-sessions.json");
        Self { all: Persisted::open(path), owners: Arc::clone(&components.owners) }
    }

    /// Returns the session to resume in a room, unless it has moved to another machine.
    pub(super) fn find(&self, profile: &Profile, room: &Room) -> Option<RoomSession> {
        let key = Key::of(profile, room);
        let session = self.all.read().iter().find(|session| session.key == key).cloned()?;
        let is_here = self.owners.closed_reason(session.agent.parse().ok()?, &session.id).is_none();
        is_here.then_some(session)
    }

    /// Records the session of an ended run. After a failure of the agent itself, the next answer
    /// starts a new one, because the session may be the cause.
    pub(super) fn record(&self, profile: &Profile, room: &Room, message: u64, run: &Run) {
        let key = Key::of(profile, room);
        let is_broken = run.status == RunStatus::Failed && run.outage.is_none();
        self.all.update(|all| {
            all.retain(|session| session.key != key);
            if !is_broken && !run.session_id.is_empty() {
                let agent = run.agent.id().to_owned();
                let id = run.session_id.clone();
                all.push_front(RoomSession { key, agent, id, message });
                all.truncate(SESSIONS_MAX);
            }
        });
    }
}
