//! The directory, channels, relays, and what is refused.

use nexus_tests::api::bus::{Bus, TOKEN, answer, error, ok_body, person_call};
use serde_json::json;

use super::single_node;
use crate::log;

#[tokio::test(flavor = "multi_thread")]
async fn bus_agents_are_peers_and_heartbeats_write_nothing() {
    let (node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let agents = ok_body(bus.get("/agents").await);
    let url = "http://127.0.0.1:0";
    let seen = agents["agents"][0]["lastSeen"].as_u64().unwrap();
    let listed = json!({"agentId": "ann", "url": url, "lastSeen": seen, "card": {"os": "linux"}});
    assert_eq!(agents, json!({"agents": [listed]}));
    assert_eq!(ok_body(bus.get("/resolve?agentId=ann").await), json!({"url": url}));
    let peers = node.http().get("/api/peers").await.unwrap().to_string();
    for part in [r#""id":"bus:ann""#, r#""name":"ann""#, r#""status":"listening""#] {
        assert!(peers.contains(part), "{peers}");
    }
    let index = async || node.digest().await["now"]["index"].as_u64().unwrap();
    let before = index().await;
    for _ in 0..50 {
        ann.heartbeat().await;
        assert!(ann.poll().await.is_empty());
    }
    assert!(index().await < before + 5, "only a young cluster's own entries may come");
    let members = ok_body(bus.get("/channels/members").await);
    assert_eq!(members, json!({"channel": "default", "members": ["ann"]}));
    for _ in 0..2 {
        ok_body(bus.post("/unregister", json!({"agentId": "ann"})).await);
    }
    assert_eq!(bus.get("/resolve?agentId=ann").await, error(404, "Agent not found"));
    assert_eq!(ann.say("hello").await, error(403, "Sender not in channel"));
    ann.heartbeat().await;
    ok_body(ann.say("hello").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn channels_of_any_name_are_rooms() {
    let (node, bus) = single_node().await;
    let ok = json!({"ok": true});
    let default = json!({"name": "default", "members": 0});
    for name in ["team", "Team", "global", "7", "研发 小组"] {
        let act = async |verb: &str, agent: Option<&str>| {
            bus.post(&format!("/channels/{verb}"), json!({"channel": name, "agentId": agent})).await
        };
        let members = async || bus.get(&format!("/channels/members?channel={name}")).await;
        assert_eq!(act("join", Some("bob")).await, error(404, "Channel not found"));
        assert_eq!(members().await, error(404, "Channel not found"));
        assert_eq!(ok_body(act("leave", Some("bob")).await), ok);
        for created in [true, false] {
            assert_eq!(
                ok_body(act("create", Some("小/明=41")).await),
                json!({"ok": true, "created": created})
            );
        }
        assert_eq!(ok_body(act("join", Some("bob")).await), ok);
        assert_eq!(ok_body(members().await)["members"], json!(["小/明=41", "bob"]));
        assert_eq!(ok_body(act("leave", Some("bob")).await), ok);
        let listed = json!({"channels": [default, {"name": name, "members": 1}]});
        assert_eq!(ok_body(bus.get("/channels").await), listed);
        assert_eq!(ok_body(act("delete", None).await), json!({"ok": true, "deleted": true}));
        assert_eq!(ok_body(act("delete", None).await), json!({"ok": true, "deleted": false}));
        assert_eq!(ok_body(act("create", None).await)["created"], true);
        assert_eq!(ok_body(members().await)["members"], json!([]));
        ok_body(act("delete", None).await);
    }
    person_call(&node, "room", json!({"action": "join", "name": "ours"})).await;
    assert_eq!(ok_body(bus.get("/channels/members?channel=ours").await)["members"], json!(["pat"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn envelopes_arrive_unchanged_once_and_within_their_channel() {
    let (_node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let bob = bus.connect("bob", "team").await;
    let eve = bus.connect("eve", "other").await;
    let request = ann.envelope("request", "bob", json!({"sum": [1, 2.5]}));
    let mut line = ann.envelope("event", "broadcast", json!([null, "any JSON"]));
    for _ in 0..2 {
        assert_eq!(ok_body(bus.send(&request).await), json!({"queued": true}));
        assert_eq!(ok_body(bus.send(&line).await), json!({"queued": 1}));
    }
    line["seq"] = 1.into();
    assert_eq!(bob.poll().await, [request.clone(), line]);
    for agent in [&ann, &bob, &eve] {
        assert!(agent.poll().await.is_empty());
    }
    ok_body(bob.reply(&request, json!(3.5)).await);
    assert_eq!(ann.next().await["correlationId"], request["id"]);
    for (field, value, refusal) in [
        ("to", "", error(400, "Invalid target")),
        ("to", "broadcast", error(400, "Invalid target")),
        ("channel", "none", error(404, "Channel not found")),
        ("from", "eve", error(403, "Sender not in channel")),
        ("to", "eve", error(403, "Target not in channel")),
    ] {
        let mut wrong = request.clone();
        wrong[field] = value.into();
        assert_eq!(bus.post("/relay", wrong).await, refusal);
    }
    let counted = json!({"broadcasts": 1, "relays": 2, "evicted": 0, "llmCalls": 0, "held": {}});
    assert_eq!(ok_body(bus.get("/metrics").await), counted);
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_refused() {
    let (_node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let stranger = Bus { token: "open-sesami", ..bus.clone() };
    for path in ["/poll?agentId=ann", "/metrics", "/nowhere"] {
        assert_eq!(stranger.get(path).await, error(401, "Unauthorized"));
    }
    assert_eq!(stranger.post("/register", json!({"agentId": "x"})).await.0, 401);
    assert_eq!(answer(bus.http.get(format!("{}/agents", bus.url))).await.0, 401);
    for body in ["", "{", "null", &"[".repeat(9_999)] {
        let request = bus.http.post(format!("{}/relay", bus.url)).header("x-bus-token", TOKEN);
        assert_eq!(answer(request.body(body.to_owned())).await, error(400, "Invalid JSON"));
    }
    for (path, refusal) in [
        ("/register", error(400, "Missing agentId")),
        ("/channels/create", error(400, "Missing channel")),
        ("/channels/delete", error(400, "Cannot delete default channel")),
        ("/llm-calls", error(405, "Ledger not enabled")),
        ("/upload", error(405, "Uploads not enabled")),
        ("/api/tools/call", error(404, "Not found")),
    ] {
        assert_eq!(bus.post(path, json!({"agentId": 7})).await, refusal);
    }
    assert_eq!(bus.get("/poll").await, error(400, "Missing agentId"));
    assert_eq!(ok_body(bus.get("/poll?agentId=nobody").await), json!({"messages": []}));
    for id in ["web-gateway", "broadcast", &"x".repeat(65)] {
        assert_eq!(bus.post("/register", json!({"agentId": id})).await.0, 400);
    }
    let long = json!({"agentId": "ann", "card": "x".repeat(9_000)});
    assert_eq!(bus.post("/register", long).await.0, 400);
    assert_eq!(bus.post("/channels/create", json!({"channel": "a\nb"})).await.0, 400);
    for length in [32_001, 300_000] {
        assert_eq!(ann.say(&"x".repeat(length)).await.0, 413);
    }
    for to in ["broadcast", "web-gateway"] {
        let claim = ann.envelope("event", to, json!({"kind": "chat", "human": true, "text": "hi"}));
        assert_eq!(bus.send(&claim).await.0, 403);
    }
    let unasked = ann.envelope("response", "web-gateway", json!({"action": "submit"}));
    assert_eq!(bus.send(&unasked).await, error(404, "Request not found"));
    assert_eq!(ok_body(bus.get("/metrics").await)["broadcasts"], 0);
    assert!(!log::text().contains(TOKEN));
}
