//! Bad input for `coding_agents`.

use nexus_contract::ErrorCode::{InvalidArguments, NotFound};
use serde_json::json;

use super::table::{Fixture, Table};

/// The tools that this module covers.
pub(crate) const TOOLS: &[&str] = &["coding_agents"];

#[tokio::test(flavor = "multi_thread")]
async fn coding_agents_rejects_bad_input() {
    let mut fixture = Fixture::new().await;
    let known = json!({"action": "session", "agent": "claude", "session_id": "../../x"});
    let elsewhere = json!({"action": "stop", "run_id": "run_1", "device": "nowhere"});
    let both = json!({"action": "send", "agent": "codex", "profile": "critic", "text": "x"});
    let own = [Table::of("coding_agents")
        .row("no text", json!({"action": "send", "agent": "codex"}), InvalidArguments, &["text"])
        .row("no agent", json!({"action": "send", "text": "x"}), InvalidArguments, &["agent"])
        .row("an agent and a profile", both, InvalidArguments, &["profile: has its own agent"])
        .row("no run", json!({"action": "stop"}), InvalidArguments, &["run_id"])
        .row("no session", known, NotFound, &["has no session"])
        .row("no machine", elsewhere, NotFound, &["unknown machine"])];
    fixture.check(TOOLS, own).await;
}
