//! Pins the names on the wire, which nodes of other versions depend on.

use serde_json::json;

use super::*;

fn assert_round_trip<T: Serialize + DeserializeOwned>(message: &Value) {
    let parsed: T = serde_json::from_value(message.clone()).unwrap();
    assert_eq!(serde_json::to_value(parsed).unwrap(), *message);
}

#[test]
fn peer_requests_keep_their_wire_names() {
    assert_round_trip::<PeerRequest>(&json!({"parcel": {"ticket": "t", "from": 7}}));
    assert_round_trip::<PeerRequest>(&json!({"ownMachines": {"machines": [1, 7]}}));
    for request in [
        json!({"choose": {"id": "a", "answers": {}}}),
        json!({"atWork": {"agent": "codex", "id": "a"}}),
        json!({"rankedSearch": {"words": "a", "limit": 9, "quick": true}}),
        json!({"move": "copies"}),
        json!({"timeline": {"agent": "codex", "id": "a", "anchor": {"before": 7}}}),
    ] {
        let envelope = json!({"by": "person:anna", "question": request, "insists": true});
        assert_round_trip::<PeerRequest>(&json!({"agents": envelope}));
    }
    let send = encode(&AgentRequest::send(None, SendRequest::default())).unwrap();
    assert!(send.pointer("/send/order").is_some(), "{send}");
}

#[test]
fn transfer_steps_keep_their_wire_names() {
    for step in [
        json!({"leave": {"agent": "codex", "id": "a"}}),
        json!({"pack": {"agent": "codex", "id": "a", "known": ["c"]}}),
        json!({"stay": {"agent": "codex", "id": "a"}}),
        json!({"copy": {"agent": "codex", "id": "a", "on": "desk"}}),
        json!({"await": {"agent": "codex", "id": "a", "from": 2}}),
        json!({"awaited": {"agent": "codex", "id": "a"}}),
        json!({"takeCopy": {"agent": "codex", "id": "a", "folder": "/srv"}}),
        json!({"drop": {"agent": "codex", "id": "a"}}),
    ] {
        assert_round_trip::<TransferStep>(&step);
    }
    for (step, field) in [
        (json!({"take": {"from": "desk"}}), "packed"),
        (json!({"keep": {"from": "desk"}}), "packed"),
        (json!({"resume": {"sender": {"node": 2, "by": "person:anna"}}}), "order"),
    ] {
        let error = serde_json::from_value::<TransferStep>(step).unwrap_err();
        assert_eq!(error.to_string(), format!("missing field `{field}`"));
    }
    assert_round_trip::<InterruptedWork>(&json!({"turn": null, "turnRun": null, "waiting": []}));
}
