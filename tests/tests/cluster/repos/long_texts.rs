//! Long answers and outputs are kept whole, and whatever shows less says how to get the rest.

use nexus_contract::limits::MODEL_RESULT_BYTES_MAX;
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use nexus_tests::repos::Team;
use nexus_tests::web::Session;
use serde_json::{Value, json};

use super::{ADD_CART, DESK, MINI, assert_has};

/// The script of an agent whose answer has about 100,000 characters.
const AUDIT: &str = r#"findings=$(seq -f 'Finding %g is open.' 5000 | tr '\n' ' ')
answer="Do not ship.\n$findings\nThe rest looks fine.""#;

fn findings() -> String {
    (1..=5_000).map(|number| format!("Finding {number} is open. ")).collect()
}

/// Returns the steps of task 1 in an export from a machine that has not worked on it.
async fn exported_steps(team: &Team) -> Vec<Value> {
    let folder = team.folder().join("export");
    let node = &team.machines[MINI].node;
    drop(node.nexus(&["export", &folder.display().to_string()]).await.success());
    let board: Value =
        serde_json::from_slice(&std::fs::read(folder.join("board.json")).unwrap()).unwrap();
    let task = board.as_array().unwrap().iter().find(|it| it["task"] == "1").unwrap();
    task["steps"].as_array().unwrap().clone()
}

/// Follows the advice of a note as a model does, and returns the answers in the history of task 1.
async fn read_as_a_model(team: &Team) -> String {
    let http = team.machines[MINI].node.http();
    let mut answers = String::new();
    let mut offset = json!(0);
    while !offset.is_null() {
        let args = json!({"taskId": "1", "full": true, "offset": offset});
        let mut body = Caller::Anonymous.body("get_task", &args, None);
        body["resultBytesMax"] = MODEL_RESULT_BYTES_MAX.into();
        let request = http.client().post(format!("{}/api/tools/call", http.url()));
        let answer = http.send(request.json(&body).bearer_auth(http.token())).await.unwrap();
        let steps = answer["result"]["history"].as_array().into_iter().flatten();
        answers.extend(steps.filter_map(|step| step["evidence"]["output"].as_str()));
        offset = answer["result"]["nextOffset"].clone();
    }
    answers
}

#[tokio::test(flavor = "multi_thread")]
async fn long_answer_is_whole_in_show_and_export_and_shortened_in_a_prompt() {
    let team = Team::with_project(&[], &[]).await;
    let mini = &team.machines[MINI];
    let whole = format!("Do not ship.\n{}\nThe rest looks fine.", findings());
    let id = team.add_task("Audit the shop", AUDIT, &["--on", "desk"]).await;
    team.wait_for_stage(&id, "review").await;

    let shown = mini.nexus(&["task", "show", &id]).await;
    assert!(shown.contains("Do not ship.") && shown.contains("Finding 2500 is open."));
    let json: Value =
        serde_json::from_str(&mini.nexus(&["task", "show", &id, "--json"]).await).unwrap();
    assert!(text(&json["evidence"]["output"]) == whole);
    let listed = mini.nexus(&["task", "list", "--json"]).await;
    assert!(listed.contains("Do not ship.") && !listed.contains("Finding 2500 "));

    // An earlier answer stays whole too.
    team.agent.set_script("Audit the shop", &format!("{AUDIT}; answer=\"Second. $answer\""));
    mini.nexus(&["task", "reply", &id, "Look again"]).await;
    let is_second = |answer: &Value| answer.as_str().is_some_and(|it| it.starts_with("Second"));
    team.wait_for(&id, "a second answer", |it| is_second(&it.code()["answer"])).await;
    let full = mini.nexus(&["task", "show", &id, "--full"]).await;
    assert_eq!(full.matches(findings().trim_end()).count(), 2);
    assert!(!full.contains("omitted"));
    let steps = exported_steps(&team).await;
    assert!(steps.iter().any(|step| step["evidence"]["output"] == whole));

    assert!(read_as_a_model(&team).await == format!("{whole}Second. {whole}"));

    let link = mini.try_nexus(&["open", "--json"]).await.success().json();
    let session = Session::sign_in(&text(&link["url"])).await;
    let page = session.get("/tasks/1").await.1;
    assert!(page.contains("/tasks/1?full=1") && page.matches("Finding 2500 ").count() == 1);
    assert_eq!(session.get("/tasks/1?full=1").await.1.matches("Finding 2500 ").count(), 3);

    team.approve(&id).await;
    let next = team.add_task("Add a cart", ADD_CART, &["--after", &id]).await;
    let prompt = team.agent.wait_for_turn(&next, 1).await.prompt;
    for part in
        ["Do not ship.", "The rest looks fine.", "call get_task with taskId 1 and full true"]
    {
        assert_has(&prompt, part);
    }
    assert!(!prompt.contains("Finding 2500 "));
}

#[tokio::test(flavor = "multi_thread")]
async fn failure_in_the_middle_of_a_long_check_reaches_the_agent_and_the_export() {
    let script = "test -e bug || exit 0; seq 20000; echo FAILED test_total; seq 20000; exit 1";
    let team = Team::with_project(&[("check.sh", script)], &["--check", "sh check.sh"]).await;
    let work = format!(
        "{ADD_CART}; touch bug; answer='Added the cart.'; [ $turn = 1 ] || {{ grep -q \
         'FAILED test_total' .git/attachments/unshortened-feedback.txt && rm bug; }}"
    );
    let id = team.add_task("Add a cart", &work, &["--on", "desk"]).await;
    let prompt = team.agent.wait_for_turn(&id, 2).await.prompt;
    assert!(!prompt.contains("FAILED test_total"));
    assert_has(&prompt, "characters omitted");
    assert_has(&prompt, ".git/attachments/unshortened-feedback.txt");
    team.wait_for_stage(&id, "review").await;

    let numbers: String = (1..=20_000).map(|number| format!("{number}\n")).collect();
    let whole = format!("{numbers}FAILED test_total\n{numbers}");
    let steps = exported_steps(&team).await;
    let failed = steps.iter().find(|step| step["check"]["output"] == whole).unwrap();
    assert_has(&text(&failed["evidence"]["output"]), "Added the cart.");
    let show = ["task", "show", &id, "--full"];
    let desk = &team.machines[DESK];
    assert!(desk.nexus(&show).await.contains("FAILED test_total"));

    desk.nexus(&["task", "purge", &id, "--yes"]).await;
    assert!(!desk.nexus(&show).await.contains("FAILED test_total"));
}
