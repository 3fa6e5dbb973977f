//! Reads lists from a newer node, which may have agents that this version does not know.
//!
//! Entries of such agents are left out, so that the rest of the list stays usable. Anything else
//! that is wrong with an entry is still an error, and so is an unknown agent in a request.

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::agents::{Agent, AgentKind};

/// Returns whether the `agent` of a session, a run or a similar entry is unknown to this version.
pub fn has_unknown_agent(entry: &Value) -> bool {
    entry.get("agent").is_some_and(is_unknown)
}

/// Deserializes entries that have an `agent`, without those of unknown agents.
pub(crate) fn known_entries<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    retain(deserializer, |entry| !has_unknown_agent(entry))
}

/// Deserializes a machine's agents, without the unknown ones.
pub(crate) fn known_agents<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Agent>, D::Error> {
    retain(deserializer, |agent| !agent.get("id").is_some_and(is_unknown))
}

/// Deserializes terms or grants, without unknown agents. Terms for unknown agents alone are left
/// out, because an empty list of agents would mean all.
pub(crate) fn known_terms<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    retain(deserializer, |terms| match terms.get_mut("agents").and_then(Value::as_array_mut) {
        Some(agents) if !agents.is_empty() => {
            agents.retain(|id| !is_unknown(id));
            !agents.is_empty()
        }
        Some(_) | None => true,
    })
}

fn retain<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
    keep: fn(&mut Value) -> bool,
) -> Result<Vec<T>, D::Error> {
    let mut entries = Vec::<Value>::deserialize(deserializer)?;
    entries.retain_mut(keep);
    serde_json::from_value(Value::Array(entries)).map_err(D::Error::custom)
}

fn is_unknown(id: &Value) -> bool {
    id.is_string() && AgentKind::deserialize(id).is_err()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::coding::AgentsView;

    #[test]
    fn unknown_agents_are_left_out_and_widen_no_permission() {
        let agent = |id: &str| {
            json!({
                "id": id, "name": id, "installed": true, "cli": null, "version": "",
                "sessions_root": "", "running": 0,
            })
        };
        let may = |agents: &[&str]| json!({"rights": ["read"], "agents": agents});
        let newer = json!({
            "agents": [agent("newer"), agent("codex")],
            "runs": [{"id": "r1", "agent": "newer"}],
            "may": [may(&["newer"]), may(&["codex", "newer"]), {"rights": ["stop"]}],
        });
        let view: AgentsView = serde_json::from_value(newer).unwrap();
        let may = [may(&["codex"]), json!({"rights": ["stop"]})];
        assert_eq!(json!(view), json!({"agents": [agent("codex")], "runs": [], "may": may}));
    }

    #[test]
    fn a_malformed_entry_is_still_an_error() {
        for run in [json!({"agent": "codex"}), json!({"agent": 7}), json!(null)] {
            let view = json!({"agents": [], "runs": [run]});
            assert!(serde_json::from_value::<AgentsView>(view).is_err(), "{run}");
        }
    }
}
