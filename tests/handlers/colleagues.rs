//! A node neither reads nor writes as a colleague's person or agent.

use nexus_tests::api::mail::register;
use nexus_tests::api::{call, codex, instance, refused, texts};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use serde_json::json;

use crate::node::{Node, converge, three_colleagues};

async fn owner_of(node: &Node) -> String {
    let cluster = node.http().get("/api/cluster").await.unwrap();
    let mut members = cluster["members"].as_array().unwrap().iter();
    text(&members.find(|member| member["name"] == node.name()).unwrap()["owner"])
}

#[tokio::test(flavor = "multi_thread")]
async fn colleague_gets_no_mail_inbox_page_or_hook_of_another_owner() {
    let [desk, lap, mini] = three_colleagues(["desk", "lap", "mini"]).await;
    let script = Caller::Other("person:script".to_owned());
    call(&desk, &script, "read", json!({})).await;
    register(&desk, &codex("a"), "a").await;
    let owner = format!("person:{}", owner_of(&desk).await);
    for to in [owner.as_str(), "person:script", "codex:a"] {
        call(&desk, &codex("writer"), "send", json!({"to": to, "text": "secret"})).await;
    }
    converge(&[&desk, &lap, &mini], TIMEOUT).await;

    for (caller, words) in [
        (Caller::Other(owner.clone()), "does not own this machine"),
        (script, "leave out --as, or choose another name"),
        (codex("a"), "start a new session"),
    ] {
        let (code, error) = refused(&lap, &caller, "read", json!({})).await;
        assert!(code == "conflict" && error.contains(words), "{code}: {error}");
        assert_eq!(texts(&call(&desk, &caller, "read", json!({})).await), ["secret"]);
    }

    for path in ["/api/inbox", "/api/messages", "/api/pause", "/api/notifications"] {
        let error = lap.http().get(&format!("{path}?by={owner}")).await.unwrap_err();
        assert!(error.to_string().contains("does not own this machine"), "{path}: {error}");
    }
    let error = lap.http().post("/api/browsers", &json!({"person": owner})).await.unwrap_err();
    assert!(error.to_string().contains("does not own this machine"), "{error}");
    let start = json!({"hook_event_name": "SessionStart", "session_id": "a", "cwd": "/x"});
    let error = lap.http().hook("codex", &start).await.unwrap_err();
    assert!(error.to_string().contains("codex:a belongs to"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_with_one_instance_id_have_separate_inboxes() {
    let [desk, lap, mini] = three_colleagues(["desk", "lap", "mini"]).await;
    let script = instance("builder");
    call(&desk, &script, "read", json!({})).await;
    call(&desk, &codex("writer"), "send", json!({"to": "builder", "text": "secret"})).await;
    converge(&[&desk, &lap, &mini], TIMEOUT).await;

    assert!(texts(&call(&lap, &script, "read", json!({})).await).is_empty());
    assert_eq!(texts(&call(&desk, &script, "read", json!({})).await), ["secret"]);
}
