//! A token's client on the machine of a colleague, which lacks the key of its direct messages.

use nexus_tests::api::tokens::{self, TokenClient};
use nexus_tests::api::{call, codex, texts};
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::three_colleagues;

const AGENT: &str = "codex:s~token.ci";

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_node_relays_direct_messages_and_serves_only_shared_work_by_itself() {
    let [lap, _mini, desk] = three_colleagues(["lap", "mini", "desk"]).await;
    let secret = tokens::create(&desk, "ci").await;
    let ci = TokenClient::connect(lap.data(), &secret).await;
    let agent = codex("s");
    let host = codex("host");
    let attempt = async |tool: &str, args: Value| ci.http().call_as(&agent, tool, args, None).await;

    let listed =
        wait::until("the peers", TIMEOUT, async || attempt("peers", json!({})).await).await;
    assert_eq!(listed["self"]["node"], "desk");
    call(&desk, &host, "send", json!({"to": AGENT, "text": "first"})).await;
    assert_eq!(texts(&call(&ci, &agent, "read", json!({})).await), ["first"]);
    call(&ci, &agent, "send", json!({"to": "codex:host", "text": "thanks"})).await;
    assert_eq!(texts(&call(&desk, &host, "read", json!({})).await), ["thanks"]);
    call(&desk, &host, "send", json!({"to": AGENT, "text": "second"})).await;

    desk.disconnect();
    wait::until("the refusal of a read", TIMEOUT, async || {
        match attempt("read", json!({})).await {
            Err(error) if error.to_string().contains("none of them is reachable") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let sent = attempt("send", json!({"to": "codex:host", "text": "lost"})).await;
    assert!(sent.unwrap_err().to_string().contains("nothing was sent"));
    call(&ci, &agent, "send_message", json!({"message": "still here"})).await;

    desk.reconnect_all();
    let read = wait::until("a read", TIMEOUT, async || attempt("read", json!({})).await).await;
    assert_eq!(texts(&read), ["second"]);
}
