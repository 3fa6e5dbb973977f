//! The conformance suite of MCP against `/mcp` of a follower of three nodes, for both revisions.
//!
//! The follower is the binary that users run but for the suite's fixtures. What fails is listed by
//! name, with its reason, in `tests/clients/conformance-REVISION.yaml`: the suite fails when
//! anything else does, and when something on the list does not. Skipped, with a line that says
//! why, where the suite is not installed or the binary is not built.

use std::time::Duration;

use nexus_tests::command::{self, Running};
use nexus_tests::process::{Node, Setup};
use nexus_tests::sdks::Sdks;
use nexus_tests::skip;

/// The timeout of one revision's scenarios.
const SUITE_TIMEOUT: Duration = Duration::from_secs(240);

#[tokio::test(flavor = "multi_thread")]
async fn conformance_suite_passes_except_for_listed_failures() {
    let found = Sdks::find().and_then(|sdks| Ok((sdks, command::conformance_binary()?)));
    let (sdks, binary) = match found {
        Ok(found) => found,
        Err(why) => {
            skip("the conformance suite", why);
            return;
        }
    };
    let leader = Node::bootstrap("lead").await;
    let setup = Setup { binary: Some(binary), ..Setup::default() };
    let mut follower = Node::with("follow", setup);
    follower.join_via(&leader, &["--voter"]).await;
    let third = Node::join("third", &leader, &["--voter"]).await;
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    for revision in ["2025-11-25", "2026-07-28"] {
        let list = command::clients().join(format!("conformance-{revision}.yaml"));
        let output = folder.path().join(revision);
        let suite = match sdks.conformance(follower.http(), revision, &list, &output) {
            Ok(suite) => suite,
            Err(why) => {
                skip("the conformance suite", why);
                return;
            }
        };
        let ended = Running::start(suite).wait(SUITE_TIMEOUT).await;
        assert!(ended.status.success(), "{revision}: {ended}");
    }
    drop(third);
}
