//! Requests for consent in the API and the Inbox, and the approvers of a repository.

use std::path::PathBuf;

use nexus_contract::consent::{PATH_CONSENT, PATH_CONSENT_ANSWER, PATH_CONSENT_TRUST};
use nexus_tests::agent::{git, repository};
use nexus_tests::call::CallError;
use nexus_tests::command;
use nexus_tests::process::text;
use nexus_tests::webhook::Webhook;
use reqwest::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::node::{Node, three_colleagues};
use crate::task_pages::sign_in;

/// Three machines of different owners. The desk and the lap keep a copy of `shop`.
struct Colleagues {
    desk: Node,
    lap: Node,
    third: Node,
    folder: TempDir,
}

impl Colleagues {
    async fn new() -> Self {
        let [desk, lap, third] = Box::pin(three_colleagues(["desk", "lap", "third"])).await;
        let folder = tempfile::tempdir_in(command::scratch()).unwrap();
        let team = Self { desk, lap, third, folder };
        repository(&team.clone_of(&team.desk)).await;
        git(team.folder.path(), &["clone", "desk/shop", "lap/shop"]).await;
        for node in [&team.desk, &team.lap] {
            team.add(node, json!({})).await.unwrap();
        }
        team
    }

    fn clone_of(&self, node: &Node) -> PathBuf {
        self.folder.path().join(node.name()).join("shop")
    }

    /// Adds the repository with these settings, and returns its description.
    async fn add(&self, node: &Node, mut body: Value) -> Result<Value, CallError> {
        body["by"] = json!(if node.name() == "desk" { "person:pat" } else { "person:lee" });
        body["folder"] = json!(self.clone_of(node));
        body["maxAgents"] = json!(0);
        body["environment"] = json!({"sandbox": false});
        Ok(node.http().post("/api/repos", &body).await?["repository"].take())
    }

    async fn shop(&self) -> Value {
        self.lap.http().get("/api/repos").await.unwrap()["repositories"][0].take()
    }
}

pub(crate) async fn owner_of(node: &Node) -> String {
    let cluster = node.http().get("/api/cluster").await.unwrap();
    let members = cluster["members"].as_array().unwrap();
    text(&members.iter().find(|it| it["name"] == node.name()).unwrap()["owner"])
}

async fn list(node: &Node) -> Value {
    node.http().get(PATH_CONSENT).await.unwrap()
}

async fn answer(node: &Node, id: &Value, answer: &str) -> Result<Value, CallError> {
    node.http().post(PATH_CONSENT_ANSWER, &json!({"id": id, "answer": answer})).await
}

#[tokio::test(flavor = "multi_thread")]
async fn answer_counts_only_for_the_shown_change_and_on_the_asked_machine() {
    let team = Box::pin(Colleagues::new()).await;
    // A change of the approvers waits for every machine.
    let change = json!({"setup": "true first", "approvers": ["pat@desk"]});
    let added = team.add(&team.desk, change).await.unwrap();
    assert_eq!(added["pendingSettings"]["waitingFor"], json!(["lap"]));
    assert_eq!(added["setup"], Value::Null);
    let first = list(&team.lap).await["requests"][0].take();
    assert!(first["kind"] == "settings" && first["from"] == json!(["desk"]), "{first}");
    for other in [&team.desk, &team.third] {
        let error = answer(other, &first["id"], "once").await.unwrap_err();
        assert!(error.to_string().contains("answer on that machine"), "{error}");
        assert_eq!(error.code(), "not_found");
    }

    team.add(&team.desk, json!({"check": "true second"})).await.unwrap();
    assert_eq!(answer(&team.lap, &first["id"], "once").await.unwrap_err().code(), "not_found");
    let inbox = team.lap.http().get("/api/inbox?by=person:lee").await.unwrap();
    assert_eq!(inbox["items"][0]["kind"], "consent");
    assert!(!inbox["items"].to_string().contains("second"), "{inbox}");
    answer(&team.lap, &inbox["consentRequests"][0]["id"], "once").await.unwrap();
    let shop = team.shop().await;
    assert_eq!([&shop["setup"], &shop["check"]], ["true first", "true second"]);
    assert_eq!(list(&team.lap).await["trusted"], json!([]));

    let audit = team.third.http().get("/api/coding/audit").await.unwrap();
    let is_change = |it: &Value| it["from"] == "desk" && text(&it["action"]).contains("settings");
    assert!(audit["entries"].as_array().unwrap().iter().any(is_change), "{audit}");
}

#[tokio::test(flavor = "multi_thread")]
async fn inbox_shows_the_exact_change_and_always_ends_the_requests() {
    let team = Box::pin(Colleagues::new()).await;
    let lee = sign_in(&team.lap, "lee").await;
    let owner = owner_of(&team.desk).await;
    let setup = "true '<b>\u{200b}'";
    for (action, in_force) in [("decline", Value::Null), ("always", json!(setup))] {
        team.add(&team.desk, json!({"setup": setup, "approvers": ["pat@desk"]})).await.unwrap();
        let id = text(&list(&team.lap).await["requests"][0]["id"]);
        let page = lee.get("/").await.1;
        assert!(page.contains("&lt;b&gt;\\u{200b}"), "{page}");
        assert!(page.contains(&format!("Always for {owner}")), "{page}");
        let chinese = lee.request(Method::GET, "/").header("accept-language", "zh").send().await;
        assert!(chinese.unwrap().text().await.unwrap().contains(&format!("始终同意 {owner}")));
        assert!(lee.get("/repositories").await.1.contains("wait for consent on lap"));
        assert_eq!(lee.post("/", &format!("do=consent_{action}&consent={id}")).await.0, 303);
        assert_eq!(team.shop().await["setup"], in_force);
    }
    let added = team.add(&team.desk, json!({"approvers": ["Pat@desk", "lee@lap"]})).await;
    assert_eq!(added.unwrap()["approvers"], json!(["lee@lap", "pat@desk"]));
    let plain = team.add(&team.desk, json!({"approvers": [owner]})).await;
    assert_eq!(plain.unwrap()["approvers"], json!([owner]));
    let unknown = team.add(&team.desk, json!({"approvers": ["pat@sofa"]})).await;
    assert_eq!(unknown.unwrap_err().code(), "not_found");
    team.add(&team.desk, json!({"approvers": [""]})).await.unwrap();
    assert_eq!(team.shop().await["approvers"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn trust_needs_a_person_and_either_another_machine_or_all() {
    let node = Node::bootstrap("desk").await;
    for (body, words) in [
        (json!({}), "give either"),
        (json!({"machine": "desk", "all": true}), "give either"),
        (json!({"machine": "desk"}), "is this machine"),
        (json!({"machine": "sofa"}), "does not exist"),
        (json!({"all": true, "by": "codex:a"}), "must be a person"),
    ] {
        let error = node.http().post(PATH_CONSENT_TRUST, &body).await.unwrap_err();
        assert!(error.to_string().contains(words), "{body}: {error}");
    }
    assert_eq!(list(&node).await["trustsAll"], false);
    let trusted = node.http().post(PATH_CONSENT_TRUST, &json!({"all": true})).await;
    assert_eq!(trusted.unwrap()["trustsAll"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn request_is_notified_without_its_command() {
    let team = Box::pin(Colleagues::new()).await;
    let webhook = Webhook::start(&[]).await;
    let target = json!({"by": "person:lee", "url": webhook.url});
    team.lap.http().post("/api/notifications", &target).await.unwrap();
    team.add(&team.desk, json!({"setup": "true private"})).await.unwrap();
    let sent = webhook.wait_for(1).await[0].json();
    let owner = owner_of(&team.desk).await;
    assert_eq!([&sent["kind"], &sent["from"], &sent["text"]], ["consent", owner.as_str(), "shop"]);
    assert!(!sent.to_string().contains("private"), "{sent}");
}

#[tokio::test(flavor = "multi_thread")]
async fn receipts_are_shown_only_on_the_senders_own_machines() {
    let team = Box::pin(Colleagues::new()).await;
    // The lap added the repository last, so it knows the desk's callers.
    let path = "/api/receipts?of=person:pat";
    assert_eq!(team.desk.http().get(path).await.unwrap()["receipts"], json!([]));
    let error = team.lap.http().get(path).await.unwrap_err();
    assert!(error.to_string().contains("--as"), "{error}");
}
