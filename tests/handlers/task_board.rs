//! The form for a new task, and the board's to-dos, schedules and "Needs input", without a browser.

use nexus_domain::MemoryStore;
use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex};
use nexus_tests::web::Session;
use serde_json::{Value, json};

use crate::node::Node;
use crate::task_code::{Shop, add};
use crate::task_pages::sign_in;

async fn submit(session: &Session, path: &str, form: &str) {
    let (status, page) = session.post(path, form).await;
    assert_eq!(status, 303, "{form}: {page}");
}

async fn assert_shows(session: &Session, path: &str, text: &str) {
    let page = session.get(path).await.1;
    assert!(page.contains(text), "{text} in {path}: {page}");
}

async fn task(node: &Node, id: &str) -> Value {
    person_call(node, "get_task", json!({"taskId": id})).await
}

/// Returns the ids of the tasks in a section of the board, in their order.
async fn tasks_in(session: &Session, section: &str) -> Vec<String> {
    let page = session.get("/tasks").await.1;
    let rest = page.split(&format!("id=\"{section}\"")).nth(1).unwrap_or_default();
    let cards = rest.split("</section>").next().unwrap().split("id=\"task-").skip(1);
    cards.map(|card| card.split('"').next().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_sentence_is_started_planned_or_saved() {
    let Shop { node, .. } = &Shop::new().await;
    let anna = sign_in(node, "anna").await;
    assert_shows(&anna, "/tasks", "<option value=\"shop\" selected>").await;
    for mode in ["start", "plan", "todo&every=1h"] {
        submit(&anna, "/tasks", &format!("do=create&title=Coupons&project=shop&mode={mode}")).await;
    }
    assert_eq!(task(node, "1").await["board"]["criteria"], json!(["Coupons"]));
    assert_shows(&anna, "/tasks/2", "proposes subtasks").await;
    let to_do = task(node, "3").await;
    assert!(to_do["board"].is_null() && to_do["schedule"].is_null(), "{to_do}");
    assert_shows(&anna, "/tasks?project=shop", ">To-do<").await;

    submit(&anna, "/tasks/3", "do=edit&title=Coupons&criteria=valid&priority=urgent").await;
    assert_eq!(tasks_in(&anna, "column-pending").await, ["3"]);
    submit(&anna, "/tasks/3", "do=start").await;
    // The repository has no worker.
    assert_eq!(tasks_in(&anna, "column-attention").await, ["3", "1", "2"]);
    assert_eq!(task(node, "3").await["board"]["criteria"], json!(["valid"]));
    for invalid in ["mode=later", "mode=todo&priority=soon", "mode=start&every=sometimes"] {
        let form = format!("do=create&title=Coupons&{invalid}");
        assert_eq!(anna.post("/tasks", &form).await.0, 400, "{invalid}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn form_says_who_gets_a_task_and_when() {
    let Shop { node, .. } = &Shop::new().await;
    let anna = sign_in(node, "anna").await;
    for (query, expected) in [
        ("mode=start", "works in its own checkout"),
        ("mode=start&project=blog", "No worker can take this task"),
        ("mode=start&project=shop", "No worker can take this task"),
        ("mode=start&assignee=%3Cb%3E", "&lt;b&gt;"),
        ("mode=todo&project=shop", "until you start it"),
        ("mode=plan&project=blog", "needs an added repository"),
        ("every=daily+9:00&browser_zone=Asia/Shanghai", ", 09:00</li>"),
        ("every=sometimes", "not valid"),
        ("every=daily+9:00&time_zone=Mars", "not valid"),
    ] {
        assert_shows(&anna, &format!("/tasks?preview=yes&{query}"), expected).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn form_names_a_recipient_only_if_the_scheduler_would_assign_the_task() {
    let node = Node::without_jobs("alpha").await;
    let pia = sign_in(&node, "pia").await;
    let worker = "one-worker tasks=0";
    let needs_gpu = "report-project 1 labels=gpu";
    let only_beta = ["two-workers", "repo-remove as=pia"];
    let trusts_alpha = "always 1 node=50";
    let gpu_on_beta = ["two-workers", trusts_alpha, "labels labels=gpu node=50 as=pat", needs_gpu];
    let cases: [(&[&str], &str, &str); 15] = [
        (&[worker], "", "Codex on alpha gets this task"),
        (&[worker, needs_gpu], "", "the labels that it needs: gpu"),
        (&[worker, needs_gpu, "labels labels=gpu as=pia"], "", "on alpha gets this task"),
        (&[worker], "&labels=gpu", "the labels that it needs: gpu"),
        (&[worker, "pause-work as=pia"], "", "It is paused until pia"),
        (&[worker, "nodes \"1,asleep\""], "", "wake or start alpha"),
        (&[worker, "pause codex"], "", "usage limit"),
        (&[worker], "&machine=gamma", "No worker can take this task"),
        (&[worker], "&assignee=ada", "ada gets this task"),
        (&[worker], "&assignee=nobody", "class=\"error\""),
        (&only_beta, "", "It waits for consent on beta"),
        (&["two-workers"], "", "Codex on alpha gets this task"),
        (&["two-workers", trusts_alpha], "", "Codex on alpha or beta gets this task"),
        (&gpu_on_beta, "", "Codex on beta gets this task"),
        (&["team"], "", "An open agent in shop gets this task"),
    ];
    for (script, fields, expected) in cases {
        node.show(&nexus_script::state(script.iter().copied()).unwrap());
        let note = pia.get(&format!("/tasks?preview=yes&mode=start&project=shop{fields}")).await.1;
        let note = note.replace(['\u{2068}', '\u{2069}'], "");
        assert!(note.contains(expected), "{script:?} {fields}: {note}");
        let names_recipient = expected.contains("gets this task");
        assert_eq!(note.contains("gets this task"), names_recipient, "{script:?} {fields}: {note}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn start_dialog_follows_the_labels_of_its_to_do() {
    let node = Node::without_jobs("alpha").await;
    let pia = sign_in(&node, "pia").await;
    let script = ["one-worker tasks=0", "plan Train todo=true labels=gpu as=pia"];
    node.show(&nexus_script::state(script).unwrap());
    assert_shows(&pia, "/tasks/1", "the labels that it needs: gpu").await;
    assert_shows(&pia, "/tasks/1", "name=\"labels\" value=\"gpu\"").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn schedule_is_created_edited_paused_and_run() {
    let Shop { node, .. } = &Shop::new().await;
    let anna = sign_in(node, "anna").await;
    let form = "do=create&title=Audit&project=shop&mode=start&every=1h&browser_zone=Asia/Shanghai";
    submit(&anna, "/tasks", form).await;
    assert_eq!(tasks_in(&anna, "schedules").await, ["1"]);
    assert!(tasks_in(&anna, "column-pending").await.is_empty());
    assert_shows(&anna, "/tasks?status=scheduled", "id=\"task-1\"").await;

    let before = task(node, "1").await["schedule"].take();
    submit(&anna, "/tasks/1", "do=edit&title=Check&every=1h&before_every=1h").await;
    assert_eq!(task(node, "1").await["schedule"], before);
    submit(&anna, "/tasks/1", "do=edit&title=Check&every=2h&before_every=1h").await;
    let after = task(node, "1").await["schedule"].take();
    assert!(after["every"] == "2h" && after["timeZone"] == "Asia/Shanghai", "{after}");
    for (action, next) in [("pause", "Resume"), ("resume", "Run now"), ("start", "until #2")] {
        submit(&anna, "/tasks/1", &format!("do={action}")).await;
        assert_shows(&anna, "/tasks/1", next).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_of_an_agent_need_a_person_who_starts_those_shown() {
    let Shop { node, .. } = &Shop::new().await;
    let anna = sign_in(node, "anna").await;
    let args = json!({"title": "A part", "criteria": ["it works"], "project": "shop"});
    add(node, json!({})).await;
    for _ in 0..2 {
        call(node, &codex("author"), "create_task", args.clone()).await;
    }
    assert_eq!(tasks_in(&anna, "column-attention").await, ["2", "3"]);
    for text in ["2 tasks need approval", "approve-2-0", "approve-3-0", "Start all 2"] {
        assert_shows(&anna, "/", text).await;
    }
    call(node, &codex("author"), "create_task", args).await;
    submit(&anna, "/", "do=start_tasks&approve-2-0=on&approve-3-0=on").await;
    for (id, confirmed) in [("2", json!(true)), ("3", json!(true)), ("4", Value::Null)] {
        assert_eq!(task(node, id).await["board"]["confirmed"], confirmed, "{id}");
    }
    assert_shows(&anna, "/", "Needs approval to start").await;
    // The confirmed ones have no worker.
    assert_eq!(tasks_in(&anna, "column-attention").await, ["2", "3", "4"]);
    assert_eq!(tasks_in(&anna, "column-pending").await, ["1"]);
    assert_shows(&anna, "/tasks?status=attention", "id=\"task-4\"").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn done_tasks_are_sorted_by_their_finishing_time() {
    let node = Node::bootstrap("desk").await;
    let anna = sign_in(&node, "anna").await;
    let finish = async |id: u64| {
        person_call(&node, "board", json!({"action": "hand_in", "taskId": id.to_string()})).await;
    };
    // Task 1 finishes last, and is older than the 500 tasks that are sorted.
    for id in 1..=510 {
        person_call(&node, "create_task", json!({"title": "Tidy"})).await;
        if ![1, 400].contains(&id) {
            finish(id).await;
        }
    }
    for id in [400, 1] {
        // Tasks that finish within one millisecond are sorted by number.
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        finish(id).await;
    }
    assert_eq!(tasks_in(&anna, "column-completed").await[..3], ["1", "400", "510"]);
    let listed = person_call(&node, "board", json!({"action": "list"})).await;
    assert_eq!([&listed["tasks"][0]["id"], &listed["tasks"][1]["id"]], ["1", "400"]);

    let mut ids = Vec::new();
    let mut next = Some(String::new());
    while let Some(before) = next {
        let page = anna.get(&format!("/tasks?status=completed&before={before}")).await.1;
        let after = |marker: &str| -> Vec<u64> {
            let rests = page.split(marker).skip(1);
            rests.filter_map(|rest| rest.split('"').next()?.parse().ok()).collect()
        };
        ids.extend(after("id=\"task-"));
        next = after("tasks-before-").first().map(u64::to_string);
    }
    let others = (2..=510).rev().filter(|id| *id != 400);
    assert_eq!(ids, Vec::from_iter([1, 400].into_iter().chain(others)));
}

/// Returns a state in which task 1 has the running subtasks 2 and 3, after further script lines.
fn plan_with(lines: &[&str]) -> MemoryStore {
    let start = [
        "one-worker tasks=0",
        r#"plan "Add a cart" project=shop planned=true tokens=100 as=pia"#,
        "fire-due",
        r#"saw 1 began "codex:s1""#,
        r#"saw 1 proposed "Two parts" subtasks="Add the model|Add the page""#,
        "confirm 1 as=pia",
        "fire-due",
    ];
    nexus_script::state(start.iter().chain(lines).copied()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn subtasks_are_in_their_parents_card_until_they_need_a_person() {
    let node = Node::without_jobs("alpha").await;
    let pia = sign_in(&node, "pia").await;
    node.show(&plan_with(&[r#"saw 2 began "codex:s2""#]));
    assert_eq!(tasks_in(&pia, "column-running").await, ["1"]);
    let page = pia.get("/tasks").await.1;
    assert!(page.contains("id=\"subtask-2\"") && page.contains("id=\"subtask-3\""), "{page}");
    assert!(!page.contains("/agents/codex"), "{page}");
    // Without its parent, a subtask needs a card.
    assert_shows(&pia, "/tasks?q=model", "id=\"task-2\"").await;

    node.show(&plan_with(&[
        r#"task-report 2 submitted 1 asks=true output="Gross or net?""#,
        r#"task-report 3 submitted 2 "I added it" exit=0 output="12 pass" change=aa"#,
    ]));
    assert_eq!(tasks_in(&pia, "column-attention").await, ["2"]);
    assert_eq!(tasks_in(&pia, "column-review").await, ["3"]);
    assert_shows(&pia, "/tasks", "/tasks/3#changes").await;
    assert!(!pia.get("/tasks").await.1.contains("id=\"subtask-"));
    assert_shows(&pia, "/", "class=\"inbox-reason\"><bdi>Gross or net?").await;
    // A submitted subtask does not fill the bar.
    for path in ["/tasks", "/tasks/1"] {
        let page = pia.get(path).await.1;
        assert_eq!(page.matches("<progress").count(), 1, "{page}");
        assert!(page.contains("max=\"2\" value=\"0\"") && page.contains("0 of 2 done"), "{page}");
    }
}
