//! `/background` has a conversation go on in a new session, which has no file before its first
//! message. As long as that one runs, it is meant by whoever names the old one.

use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;

use crate::Agents;
use crate::queries::local::own_part;
use crate::transfer::copies::key;

impl Agents {
    /// Returns the session in the background that has taken over from this one.
    pub(crate) fn successor(&self, agent: AgentKind, id: &str) -> Option<String> {
        let speaker = self.presence.session_of(&key(agent, id));
        let next = own_part(Some(&speaker));
        (next != id && self.sessions.in_background().contains_key(next)).then(|| next.to_owned())
    }

    /// Returns the session that has the last words of this one.
    pub fn latest(&self, agent: AgentKind, id: String) -> String {
        self.successor(agent, &id).filter(|next| self.is_written(next)).unwrap_or(id)
    }

    /// Returns the session in which a conversation is written down; any other id stays as it is.
    pub(crate) fn written_as(&self, id: String) -> String {
        let speaker = self.presence.session_of(&id);
        if speaker != id && self.is_written(own_part(Some(&speaker))) { speaker } else { id }
    }

    /// Has a session that is to move get its conversation back, if nothing was said since.
    pub(crate) async fn recall(&self, agent: AgentKind, id: &str) -> Result<(), ApiError> {
        let Some(next) = self.successor(agent, id) else { return Ok(()) };
        if self.is_written(&next) {
            let text = format!("this conversation goes on in the background as {next}: move that");
            return Err(ApiError::invalid(text));
        }
        self.presence.assign(&key(agent, id), &key(agent, id));
        self.close(agent, &next).await;
        Ok(())
    }

    fn is_written(&self, id: &str) -> bool {
        let mut vendors = nexus_vendors::all().filter(|it| it.driver().background().is_some());
        vendors.any(|vendor| self.sessions.changed(vendor.kind(), id).is_some())
    }
}
