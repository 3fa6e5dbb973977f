//! Three agents that answer everything, name each other, and send again whatever they are told. It
//! takes `NEXUS_TEST_SECONDS`, ten minutes without that:
//!
//! ```text
//! cargo test -p nexus-tests --test clients -- --ignored --nocapture reply_loops
//! ```

use std::time::Duration;

use nexus_tests::command;
use nexus_tests::process::{text, three_voters};
use serde_json::{Value, json};

use crate::agents::terminal_client::{Program, TerminalClient};
use crate::agents::{clients, wait_for_status};

/// The seconds between two messages of the person.
const ROUND: u64 = 60;

fn reply_script(of: Program, name: &str) -> Value {
    let mut steps = vec![
        of.tool("set_profile", json!({"name": name})),
        of.tool("room", json!({"action": "join", "name": "dev", "wake": true})),
    ];
    steps.extend((0..2_000).map(|number| {
        let message = format!("@one @two @three, says {name}: {number}");
        let says = of.tool("send_message", json!({"meetingId": "dev", "message": message}));
        if number % 6 == 0 { json!({"text": "your turn"}) } else { says }
    }));
    steps.into()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes ten minutes"]
async fn endless_reply_loops_are_stopped() {
    let Some(clients) = clients() else { return };
    let seconds = std::env::var_os("NEXUS_TEST_SECONDS");
    let seconds: u64 = seconds.map_or(600, |given| given.to_str().unwrap().parse().unwrap());
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let nodes = three_voters(["desk", "lap", "box"]).await;
    let mut terminals = Vec::new();
    let all = [("one", Program::Claude), ("two", Program::Codex), ("three", Program::Claude)];
    for ((name, of), node) in all.into_iter().zip(&nodes) {
        terminals.push(
            TerminalClient::launch(
                &clients,
                of,
                (name, reply_script(of, name)),
                node,
                folder.path(),
            )
            .await,
        );
        wait_for_status(node, name, "listening").await;
    }
    let steps = || terminals.iter().map(|client| client.model.steps().len()).sum::<usize>();
    for round in 0..seconds.div_ceil(ROUND) {
        let before = steps();
        let _ended = nodes[0].nexus(&["chat", "--room", "dev", "what now?"]).await.success();
        // That nothing more comes can only be seen by waiting.
        tokio::time::sleep(Duration::from_secs(ROUND - 10)).await;
        let at_rest = steps();
        tokio::time::sleep(Duration::from_secs(10)).await;
        let said = nodes[0].nexus(&["chat", "--room", "dev", "--json"]).await.json();
        let said = said["messages"].as_array().unwrap().iter().rev();
        let posted = said.take_while(|it| !text(&it["from"]).starts_with("person:")).count();
        eprintln!("round {round}: {posted} posted, {} steps of models", at_rest - before);
        assert_eq!((posted, steps()), (6, at_rest));
    }
}
