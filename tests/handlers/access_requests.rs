//! A yes to an access request adds one permission, and leaves the machine's other grants alone.

use nexus_contract::rights::{PATH_ACCESS, PATH_GRANTS, PATH_RIGHTS};
use nexus_tests::call::CallError;
use serde_json::{Value, json};

use crate::consent::owner_of;
use crate::node::{Node, three_colleagues};
use crate::task_pages::sign_in;

async fn grant(node: &Node, body: Value) {
    node.http().post(PATH_RIGHTS, &body).await.unwrap();
}

async fn grant_of(node: &Node, who: &str) -> Value {
    let list = node.http().get(PATH_GRANTS).await.unwrap();
    let found = list["grants"].as_array().unwrap().iter().find(|it| it["who"] == who);
    found.cloned().unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn answer_keeps_the_deadline_of_a_temporary_grant() {
    let [desk, _lap, _mini] = three_colleagues(["desk", "lap", "mini"]).await;
    grant(&desk, json!({"who": "lap", "rights": ["read"], "seconds": 1_800})).await;
    let until = grant_of(&desk, "lap").await["until"].take();
    assert!(until.is_string(), "{until}");

    let send = json!({"who": "lap", "rights": ["send"], "seconds": 3_600});
    desk.http().post(PATH_ACCESS, &send).await.unwrap();
    let session = sign_in(&desk, "anna").await;
    let (status, page) = session.post("/permissions", "do=always&machine=lap&access=stop").await;
    assert_eq!(status, 303, "{page}");
    let lap = grant_of(&desk, "lap").await;
    assert_eq!((&lap["rights"], &lap["until"]), (&json!(["read", "send", "stop"]), &until));
    assert_eq!(lap["afterwards"], json!({"rights": ["stop"]}));
}

#[tokio::test(flavor = "multi_thread")]
async fn temporary_grant_names_the_permanent_one_that_returns() {
    let [desk, _lap, _mini] = three_colleagues(["desk", "lap", "mini"]).await;
    grant(&desk, json!({"who": "lap", "rights": ["send"]})).await;
    assert!(grant_of(&desk, "lap").await["afterwards"].is_null());
    for who in ["lap", "mini"] {
        grant(&desk, json!({"who": who, "rights": ["read"], "seconds": 1_800})).await;
    }
    assert_eq!(grant_of(&desk, "lap").await["afterwards"], json!({"rights": ["send"]}));
    assert!(grant_of(&desk, "mini").await["afterwards"].is_null());
    let (_, page) = sign_in(&desk, "anna").await.get("/permissions").await;
    assert_eq!(page.matches("Afterwards, with no expiry:").count(), 1, "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn answer_that_would_change_another_grant_or_a_denial_is_refused() {
    let [desk, _lap, _mini] = three_colleagues(["desk", "lap", "mini"]).await;
    let session = sign_in(&desk, "anna").await;
    let send = json!({"who": "lap", "rights": ["send"], "seconds": 3_600});
    for (earlier, why) in [
        (json!({"who": "lap", "rights": ["read"], "seconds": 86_400}), "would cut short"),
        (json!({"who": "lap", "rights": ["read"], "agents": ["codex"]}), "specific agents"),
        (json!({"who": "lap", "rights": []}), "is denied"),
    ] {
        grant(&desk, earlier).await;
        let before = grant_of(&desk, "lap").await;
        let error = desk.http().post(PATH_ACCESS, &send).await.unwrap_err();
        assert!(error.code() == "conflict" && error.to_string().contains(why), "{error}");
        let (status, page) = session.post("/permissions", "do=once&machine=lap&access=send").await;
        assert!(status == 409 && page.contains(why), "{status} {page}");
        assert_eq!(grant_of(&desk, "lap").await, before);
    }
    for invalid in [
        json!({"who": "all", "rights": ["read"]}),
        json!({"who": "mini", "rights": []}),
        json!({"who": "mini", "rights": ["read"], "agents": ["codex"]}),
    ] {
        desk.http().post(PATH_ACCESS, &invalid).await.unwrap_err();
    }
    assert_eq!(desk.http().get(PATH_GRANTS).await.unwrap()["grants"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn remote_answer_keeps_the_permanent_grant() {
    let [desk, lap, mini] = three_colleagues(["desk", "lap", "mini"]).await;
    grant(&desk, json!({"who": "mini", "rights": ["approve"]})).await;
    grant(&desk, json!({"who": "lap", "rights": ["read"]})).await;
    let prompt = json!({"agent": "claude", "text": "x", "device": "desk", "by": "person:ben"});
    let refused = lap.http().post("/api/coding/send", &prompt).await.unwrap_err();
    assert!(refused.to_string().contains("you need permission"), "{refused}");

    let session = sign_in(&mini, "anna").await;
    let form = "do=always&machine=lap&access=send&on=desk";
    let (status, page) = session.post("/permissions", form).await;
    assert_eq!(status, 303, "{page}");
    assert_eq!(grant_of(&desk, "lap").await["rights"], json!(["read", "send"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn second_grant_keeps_the_folder_and_the_expiry_until_a_denial() {
    let [desk, _lap, _mini] = three_colleagues(["desk", "lap", "mini"]).await;
    let folder = tempfile::tempdir().unwrap();
    let folders = json!([folder.path().canonicalize().unwrap()]);
    let limited = json!({"who": "lap", "rights": ["read"], "folders": folders, "seconds": 1_800});
    grant(&desk, limited).await;
    let until = grant_of(&desk, "lap").await["until"].take();

    let unlimited = json!({"who": "lap", "rights": ["read", "stop"]});
    grant(&desk, unlimited.clone()).await;
    let lap = grant_of(&desk, "lap").await;
    assert_eq!(lap["rights"], json!(["read", "stop"]));
    assert_eq!((&lap["folders"], &lap["until"]), (&folders, &until));
    assert!(until.is_string() && lap["afterwards"].is_null(), "{lap}");

    let steer = json!({"who": "lap", "rights": ["steer"]});
    let refused = desk.http().post(PATH_RIGHTS, &steer).await.unwrap_err();
    assert!(refused.to_string().contains("`nexus access deny lap`"), "{refused}");
    assert_eq!(grant_of(&desk, "lap").await, lap);

    grant(&desk, json!({"who": "lap", "rights": []})).await;
    grant(&desk, unlimited).await;
    let lap = grant_of(&desk, "lap").await;
    assert!(lap["folders"].is_null() && lap["until"].is_null(), "{lap}");
}

#[tokio::test(flavor = "multi_thread")]
async fn permission_that_a_second_grant_drops_does_not_return_at_the_expiry() {
    let [desk, _lap, _mini] = three_colleagues(["desk", "lap", "mini"]).await;
    grant(&desk, json!({"who": "lap", "rights": ["read", "send"]})).await;
    grant(&desk, json!({"who": "lap", "rights": ["steer"], "seconds": 1_800})).await;
    grant(&desk, json!({"who": "lap", "rights": ["read", "stop"]})).await;
    assert_eq!(grant_of(&desk, "lap").await["afterwards"], json!({"rights": ["read"]}));
    let stop = json!({"who": "lap", "rights": ["stop"]});
    assert_eq!(desk.http().post(PATH_RIGHTS, &stop).await.unwrap_err().code(), "conflict");
}

#[tokio::test(flavor = "multi_thread")]
async fn grant_under_another_name_cannot_lift_a_limit() {
    let [desk, lap, mini] = three_colleagues(["desk", "lap", "mini"]).await;
    let folder = tempfile::tempdir().unwrap();
    let folders = json!([folder.path().canonicalize().unwrap()]);
    let limited =
        |who: &str| json!({"who": who, "rights": ["read"], "folders": folders, "seconds": 1_800});
    let person = format!("person:{}", owner_of(&lap).await);
    let bound = format!("{person}@lap");
    let colleague = format!("person:{}", owner_of(&mini).await);

    grant(&desk, limited("lap")).await;
    for who in [person.as_str(), bound.as_str(), "all"] {
        for lifted in ["folders", "seconds"] {
            let mut wider = limited(who);
            wider.as_object_mut().unwrap().remove(lifted);
            let refused = desk.http().post(PATH_RIGHTS, &wider).await.unwrap_err();
            assert!(refused.to_string().contains("`nexus access deny lap`"), "{wider}: {refused}");
            assert!(grant_of(&desk, who).await.is_null(), "{wider}");
        }
    }
    grant(&desk, json!({"who": colleague, "rights": ["read"]})).await;
    grant(&desk, limited(&person)).await;

    grant(&desk, json!({"who": "lap", "rights": []})).await;
    let unlimited = json!({"who": "lap", "rights": ["read"]});
    let refused = desk.http().post(PATH_RIGHTS, &unlimited).await.unwrap_err();
    assert!(refused.to_string().contains(&format!("`nexus access deny {person}`")), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn answer_cannot_lift_a_limit_of_the_grant_to_the_machines_owner() {
    let [desk, lap, _mini] = three_colleagues(["desk", "lap", "mini"]).await;
    let folder = tempfile::tempdir().unwrap();
    let folders = json!([folder.path().canonicalize().unwrap()]);
    let person = format!("person:{}", owner_of(&lap).await);
    let limited = json!({"who": person, "rights": ["read"], "folders": folders, "seconds": 1_800});
    grant(&desk, limited).await;

    let answer = json!({"who": "lap", "rights": ["send"], "folders": folders, "seconds": 600});
    for lifted in ["folders", "seconds"] {
        let mut wider = answer.clone();
        wider.as_object_mut().unwrap().remove(lifted);
        let refused = desk.http().post(PATH_ACCESS, &wider).await.unwrap_err();
        assert!(
            refused.to_string().contains(&format!("`nexus access deny {person}`")),
            "{refused}"
        );
    }
    let session = sign_in(&desk, "anna").await;
    let (status, page) = session.post("/permissions", "do=always&machine=lap&access=send").await;
    assert!(status == 409 && page.contains("would lift the limits"), "{status} {page}");
    assert!(grant_of(&desk, "lap").await.is_null());

    desk.http().post(PATH_ACCESS, &answer).await.unwrap();
    assert_eq!(grant_of(&desk, "lap").await["folders"], folders);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_name_without_an_owner_is_open_to_any_machine() {
    let [desk, lap, _mini] = three_colleagues(["desk", "lap", "mini"]).await;
    let person = format!("person:{}", owner_of(&lap).await);
    for (who, is_open) in [(person.as_str(), false), ("person:nobody", true)] {
        grant(&desk, json!({"who": who, "rights": ["read"]})).await;
        let listed = grant_of(&desk, who).await;
        assert_eq!(listed["who"], who);
        assert_eq!(listed["any_machine"] == true, is_open, "{listed}");
    }
}

/// Returns the refusal of a run that lap requests in a folder of desk.
async fn refused_run(lap: &Node, folder: &str) -> String {
    let prompt = json!({
        "agent": "claude", "text": "x", "device": "desk", "by": "person:ben", "workspace": folder,
    });
    let answer = lap.http().post("/api/coding/send", &prompt).await;
    let Err(CallError::Refused { body, .. }) = answer else { panic!("{folder}: {answer:?}") };
    body["error"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn answer_to_a_run_grants_only_its_folder() {
    let [desk, lap, mini] = three_colleagues(["desk", "lap", "mini"]).await;
    grant(&desk, json!({"who": "mini", "rights": ["approve"]})).await;
    let place = tempfile::tempdir().unwrap();
    let top = place.path().canonicalize().unwrap().display().to_string();
    let shop = format!("{top}/shop");
    std::fs::create_dir(&shop).unwrap();

    let missing = refused_run(&lap, &format!("{top}/gone")).await;
    assert_eq!(desk.http().get(PATH_GRANTS).await.unwrap()["requests"], json!([]));
    let refused = refused_run(&lap, &shop).await;
    assert!(refused.contains("send --folder ") && refused.contains(&shop), "{refused}");
    assert!(refused.contains("may then edit files there"), "{refused}");
    assert_eq!(missing.replace("/gone", "/shop"), refused);

    let everywhere = "do=once&machine=lap&access=send&on=desk";
    let (_, page) = sign_in(&mini, "cleo").await.post("/permissions", everywhere).await;
    assert!(page.contains("grant only that folder"), "{page}");

    let session = sign_in(&desk, "anna").await;
    let (_, page) = session.get("/permissions").await;
    assert!(page.contains(&format!("This covers only {shop}, where")), "{page}");
    assert!(page.contains(&format!("name=\"folder\" value=\"{shop}\"")), "{page}");
    let form = format!("do=once&machine=lap&access=send&folder={shop}");
    let (status, page) = session.post("/permissions", &form).await;
    assert_eq!(status, 303, "{page}");
    assert_eq!(grant_of(&desk, "lap").await["folders"], json!([shop]));
    let outside = refused_run(&lap, &top).await;
    assert!(outside.contains(&format!("for this agent in {top},")), "{outside}");
}
