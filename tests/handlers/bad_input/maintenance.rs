//! Bad input for `host_maintenance`.

use nexus_contract::ErrorCode::{InvalidArguments, NotFound};
use serde_json::json;

use super::table::{Fixture, Table};

/// The tools that this module covers.
pub(crate) const TOOLS: &[&str] = &["host_maintenance"];

#[tokio::test(flavor = "multi_thread")]
async fn maintenance_rejects_bad_input() {
    let mut fixture = Fixture::new().await;
    let missing = &["count: is missing; give an integer, at least 1, to prune"];
    let nothing = &["count: is 0; give an integer, at least 1, to prune"];
    let export = json!({"action": "export"});
    let own = [Table::of("host_maintenance")
        .row("no count", json!({"action": "prune"}), InvalidArguments, missing)
        .row("null", json!({"action": "prune", "count": null}), InvalidArguments, missing)
        .row("nothing", json!({"action": "prune", "count": 0}), InvalidArguments, nothing)
        .row(
            "a preview",
            json!({"action": "clear", "dryRun": true}),
            InvalidArguments,
            &["dryRun: is only for cleanup"],
        )
        .row("no meeting", export.clone(), InvalidArguments, &["meetingId: is missing"])
        .rows("meetingId", ["nope", "..", "a#b"], &export, NotFound, &["does not exist"])];
    fixture.check(TOOLS, own).await;
}
