//! Short ids and agent names for lists of sessions. Commands that take a session accept both.

use std::collections::{BTreeMap, BTreeSet};

use nexus_contract::CallerId as _;
use nexus_contract::conversations::PeersOutput;
use nexus_contract::http::PATH_PEERS;

use crate::LocalArgs;

/// The minimum length of a short id: 32 bits of a random UUID.
const ID_BYTES_MIN: usize = 8;
/// The minimum length for a version 7 UUID, as Codex uses: its whole timestamp. Sessions that
/// start within a minute share the first eight characters, also those that a list leaves out.
const TIMESTAMP_ID_BYTES_MIN: usize = 13;
/// The position of the version digit in a UUID.
const VERSION_INDEX: usize = 14;

/// The names of agents, by their id, which is `AGENT:SESSION`.
#[derive(Debug, Default)]
pub(crate) struct AgentNames(BTreeMap<String, String>);

impl AgentNames {
    /// Fetches the names. Returns none if that fails, so that a list is still shown.
    pub(crate) async fn fetch(local: &LocalArgs) -> Self {
        let Ok(node) = local.node() else { return Self::default() };
        let path = format!("{PATH_PEERS}?includeOffline=true");
        let peers = node.get::<PeersOutput>(&path).await.map(|it| it.peers).unwrap_or_default();
        Self::new(peers.into_iter().map(|peer| (peer.id, peer.address.unwrap_or(peer.name))))
    }

    /// Keeps a name only for the first agent that has it, which is the one that commands find.
    fn new(agents: impl Iterator<Item = (String, String)>) -> Self {
        let mut seen = BTreeSet::new();
        let named = agents.filter(|(_, name)| !name.is_empty() && seen.insert(name.to_lowercase()));
        Self(named.collect())
    }

    /// Returns the name of an agent.
    fn get(&self, id: &str) -> Option<&str> {
        self.0.get(id).map(String::as_str)
    }

    /// Returns the name of an agent, or else its id with the session shortened by [`short_id`].
    pub(crate) fn label(&self, id: &str, listed: &[&str]) -> String {
        match (self.get(id), id.caller_kind().conversation()) {
            (Some(name), _) => name.to_owned(),
            (None, Some((kind, session))) => format!("{kind}:{}", short_id(session, listed)),
            (None, None) => id.to_owned(),
        }
    }
}

/// Returns a short prefix of a session id that no other id in `listed` starts with.
pub(crate) fn short_id<'a>(id: &'a str, listed: &[&str]) -> &'a str {
    let has_timestamp = id.as_bytes().get(VERSION_INDEX) == Some(&b'7');
    let shortest = if has_timestamp { TIMESTAMP_ID_BYTES_MIN } else { ID_BYTES_MIN };
    let is_unique =
        |prefix: &str| listed.iter().all(|other| *other == id || !other.starts_with(prefix));
    let mut prefixes = (shortest..id.len()).filter_map(|length| id.get(..length));
    prefixes.find(|prefix| !prefix.ends_with('-') && is_unique(prefix)).unwrap_or(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_ids_are_unique_prefixes() {
        let cases = [
            ("5f0c1d2e-1111-4111-8111-111111111111", "5f0c1d2e"),
            ("aaaaaaaa-1111-4111-8111-111111111111", "aaaaaaaa-1"),
            ("aaaaaaaa-2111-4111-8111-111111111111", "aaaaaaaa-2"),
            ("01a2af3e-0ae3-7111-8111-111111111111", "01a2af3e-0ae3"),
            ("short", "short"),
            ("session-1", "session-1"),
            ("session-12", "session-12"),
        ];
        let listed = cases.map(|(id, _)| id);
        for (id, expected) in cases {
            assert_eq!(short_id(id, &listed), expected);
        }
    }

    #[test]
    fn an_agent_without_a_name_is_labelled_by_its_short_id() {
        let names = AgentNames::new(std::iter::once(("codex:a".into(), "codex@shop".into())));
        assert_eq!(names.label("codex:a", &[]), "codex@shop");
        let unnamed = "codex:01a2af3e-0ae3-7111-8111-111111111111";
        assert_eq!(names.label(unnamed, &[]), "codex:01a2af3e-0ae3");
    }

    #[test]
    fn a_reused_name_belongs_to_the_first_agent() {
        let agents = [("codex:a", "codex@shop"), ("codex:b", "Codex@Shop"), ("codex:c", "")];
        let names = AgentNames::new(agents.into_iter().map(|(id, name)| (id.into(), name.into())));
        assert_eq!(agents.map(|(id, _)| names.get(id)), [Some("codex@shop"), None, None]);
    }
}
