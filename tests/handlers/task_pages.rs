//! The board, the page of a task and its review, without a browser.

use nexus_contract::browsers::PATH_BROWSERS;
use nexus_tests::agent::git;
use nexus_tests::api::bus::person_call;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use nexus_tests::web::Session;
use reqwest::{Method, Url};
use serde_json::json;

use crate::node::Node;
use crate::task_code::{Shop, add, board, claim, submit};

const FIRST: &str = "/tasks/1/review?submission=1";
const SECOND: &str = "/tasks/1/review?submission=2";
const DIFF: &str = "diff --git a/cart.py b/cart.py\n@@ -4,2 +4,2 @@\n kept\n-<b>old\n+<b>new\n";

pub(crate) async fn sign_in(node: &Node, name: &str) -> Session {
    let opened =
        node.http().post(PATH_BROWSERS, &json!({"person": format!("person:{name}")})).await;
    Session::sign_in(&text(&opened.unwrap()["url"])).await
}

async fn post(session: &Session, path: &str, fields: &[(&str, &str)]) -> (u16, String) {
    let encoded = Url::parse_with_params("form:", fields).unwrap();
    let request = session.request(Method::POST, path).body(encoded.query().unwrap().to_owned());
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

/// Waits until a page has all of these texts, and returns it.
async fn page_with(session: &Session, path: &str, texts: &[&str]) -> String {
    wait::until(&format!("{path} with {texts:?}"), TIMEOUT, async || {
        let page = session.get(path).await.1;
        if texts.iter().all(|text| page.contains(text)) { Ok(page) } else { Err(page) }
    })
    .await
}

fn assert_refused((status, page): (u16, String), expected: u16, reason: &str) {
    assert!(status == expected && page.contains(reason), "{status} {page}");
}

/// Starts a node whose task 1 is in review with [`DIFF`].
async fn in_review() -> (Node, Session) {
    let node = Node::bootstrap("desk").await;
    add(&node, json!({})).await;
    claim(&node).await;
    submit(&node, DIFF).await;
    let session = sign_in(&node, "anna").await;
    (node, session)
}

fn comment<'a>(file: &'a str, line: &'a str) -> [(&'a str, &'a str); 5] {
    [
        ("do", "comment"),
        ("revision", "1"),
        ("file", file),
        ("line", line),
        ("text", "why **this**?"),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn comments_appear_at_their_lines_and_go_to_the_agent() {
    let (node, anna) = in_review().await;
    let page = page_with(&anna, FIRST, &["The agent says", "12 pass", "submitted as text"]).await;
    assert!(!page.contains("<b>new"), "{page}");
    let form = format!("{FIRST}&file=0&chunk=0&comment=5");
    page_with(&anna, &form, &["id=\"new-comment\"", "name=\"line\" value=\"5\""]).await;

    for line in ["5", "-5", ""] {
        assert_eq!(post(&anna, FIRST, &comment("cart.py", line)).await.0, 303, "{line}");
    }
    assert_refused(post(&anna, FIRST, &comment("till.py", "")).await, 400, "is not in this diff");
    for line in ["6", "-4", "five"] {
        assert_refused(
            post(&anna, FIRST, &comment("cart.py", line)).await,
            400,
            "not have that line",
        );
    }
    let page = anna.get(FIRST).await.1;
    assert_eq!(page.matches("<strong>this</strong>").count(), 3, "{page}");
    assert_eq!(page.matches("</ins><div class=\"diff-note\">").count(), 1, "{page}");
    assert_eq!(page.matches("</del><div class=\"diff-note\">").count(), 1, "{page}");

    assert_eq!(post(&anna, FIRST, &[("do", "return"), ("revision", "1")]).await.0, 303);
    let caller = nexus_tests::api::codex("owner");
    let mail = nexus_tests::api::call(&node, &caller, "read", json!({})).await.to_string();
    for expected in ["Changes requested", "cart.py:5: why", "cart.py: Removed line 5: why"] {
        assert!(mail.contains(expected), "{expected}: {mail}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn author_edits_and_deletes_comments_until_they_are_sent() {
    let (node, anna) = in_review().await;
    let bob = sign_in(&node, "bob").await;
    for line in ["-5", "5"] {
        assert_eq!(post(&anna, FIRST, &comment("cart.py", line)).await.0, 303, "{line}");
    }
    // Steps 1 and 2 are the assignment and the submission.
    page_with(&anna, FIRST, &["id=\"edit-comment-3\"", "id=\"edit-comment-4\""]).await;
    assert!(!bob.get(FIRST).await.1.contains("delete-comment"));
    let edit = |text| [("do", "edit-comment"), ("step", "3"), ("line", "-5"), ("text", text)];
    let delete = [("do", "delete-comment"), ("step", "4")];
    assert_refused(post(&bob, FIRST, &delete).await, 409, "its author may change");
    assert_refused(post(&anna, FIRST, &edit(" ")).await, 400, "give the text of the comment");
    assert_eq!(post(&anna, FIRST, &edit("keep the old line")).await.0, 303);
    assert_eq!(post(&anna, FIRST, &delete).await.0, 303);
    let page = page_with(&anna, FIRST, &["keep the old line", "id=\"edit-comment-3\""]).await;
    assert!(!page.contains("<strong>this</strong>") && !page.contains("edit-comment-4"), "{page}");

    assert_eq!(post(&anna, FIRST, &[("do", "return"), ("revision", "1")]).await.0, 303);
    assert!(!anna.get(FIRST).await.1.contains("delete-comment"));
    assert_refused(post(&anna, FIRST, &edit("late")).await, 409, "was sent or deleted");
    let caller = nexus_tests::api::codex("owner");
    let mail = nexus_tests::api::call(&node, &caller, "read", json!({})).await.to_string();
    assert!(mail.contains("cart.py: Removed line 5: keep the old line"), "{mail}");
    assert!(!mail.contains("**this**"), "{mail}");
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_submission_stays_on_its_page_and_takes_no_verdict() {
    let (node, anna) = in_review().await;
    let opened = anna.request(Method::GET, "/tasks/1/review").send().await.unwrap();
    assert!(opened.headers()["location"].to_str().unwrap().ends_with(FIRST));
    person_call(&node, "board", json!({"action": "return", "taskId": "1", "text": "more"})).await;
    submit(&node, &format!("{DIFF}diff --git a/till.py b/till.py\n@@ -0,0 +1 @@\n+till\n")).await;

    let page = page_with(&anna, FIRST, &["This is not the latest submission."]).await;
    assert!(!page.contains("till.py") && !page.contains("value=\"accept\""), "{page}");
    let before = board(&node, "show").await;
    let verdict = |action| [("do", action), ("revision", "1"), ("text", "late")];
    for fields in [&verdict("accept")[..], &verdict("return"), &comment("cart.py", "5")] {
        assert_refused(post(&anna, FIRST, fields).await, 409, "a newer submission has replaced");
    }
    // The log refuses an old form also where the page's own checks pass.
    assert_refused(post(&anna, SECOND, &comment("cart.py", "5")).await, 409, "has changed");
    assert_refused(post(&anna, "/tasks/1", &verdict("accept")).await, 409, "has changed");
    assert_refused(post(&anna, SECOND, &[("do", "accept")]).await, 400, "reload the page");
    assert_eq!(board(&node, "show").await["steps"], before["steps"]);

    let since = page_with(&anna, &format!("{SECOND}&since=review"), &["till.py"]).await;
    assert!(!since.contains("cart.py"), "{since}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_of_two_reviewers_decides() {
    let (node, anna) = in_review().await;
    let bob = sign_in(&node, "bob").await;
    let approve = [("do", "accept"), ("revision", "1")];
    let request_changes = [("do", "return"), ("revision", "1"), ("text", "no")];
    let (approved, returned) =
        tokio::join!(post(&anna, FIRST, &approve), post(&bob, FIRST, &request_changes));
    let stage = board(&node, "show").await["task"]["stage"].take();
    if approved.0 == 303 {
        assert_eq!(stage, "done");
        assert_refused(returned, 409, "anna has already approved");
    } else {
        assert_eq!((returned.0, stage), (303, json!("in_progress")));
        assert_refused(approved, 409, "bob has already requested changes");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_are_compared_with_the_last_review_and_merged() {
    let shop = Shop::new().await;
    let node = &shop.node;
    let anna = sign_in(&shop.node, "anna").await;
    add(node, json!({"project": "shop"})).await;
    claim(node).await;
    shop.push("draft.txt", "first_item\n").await;
    let first = shop.push("cart.txt", "old_item\n").await;
    submit(node, "").await;
    page_with(&anna, FIRST, &["first_item", "Check passed", "Approve and merge"]).await;
    assert_eq!(
        post(&anna, FIRST, &[("do", "return"), ("revision", "1"), ("text", "no")]).await.0,
        303
    );

    git(&shop.clone, &["mv", "draft.txt", "final.txt"]).await;
    shop.push("cart.txt", "new_item\n").await;
    submit(node, "").await;
    let page = page_with(&anna, FIRST, &["old_item", &first, "not the latest"]).await;
    assert!(!page.contains("new_item"), "{page}");
    let since = format!("{SECOND}&since=review");
    let page = page_with(&anna, &since, &["Renamed", "old_item", "new_item"]).await;
    assert!(!page.contains("first_item"), "{page}");

    assert_eq!(post(&anna, SECOND, &[("do", "accept"), ("revision", "2")]).await.0, 303);
    page_with(&anna, SECOND, &["Approved by anna@desk", "Merged into main"]).await;
    page_with(&anna, "/tasks", &["Check passed"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn second_review_has_earlier_comments_and_expands_context() {
    let shop = Shop::new().await;
    let node = &shop.node;
    let anna = sign_in(&shop.node, "anna").await;
    add(node, json!({"project": "shop"})).await;
    claim(node).await;
    let rows: String = (1..=100).map(|number| format!("row_{number:03}\n")).collect();
    shop.push("same.txt", "same\n").await;
    shop.push("cart.txt", &rows).await;
    submit(node, "").await;
    let first = page_with(&anna, FIRST, &["row_080"]).await;
    assert_eq!(post(&anna, FIRST, &comment("cart.txt", "80")).await.0, 303);
    let request = [("do", "return"), ("revision", "1"), ("text", "see my note")];
    assert_eq!(post(&anna, FIRST, &request).await.0, 303);
    shop.push("cart.txt", &rows.replace("row_080", "fixed")).await;
    submit(node, "").await;

    let since = format!("{SECOND}&since=review");
    let beside = "fixed</ins><div class=\"diff-note\">";
    for path in [SECOND, since.as_str(), "/tasks/1"] {
        let texts = [beside, "<strong>this</strong>", "row_080</code>", "see my note"];
        page_with(&anna, path, &texts).await;
    }
    // Only the file that has changed loses its mark as viewed.
    let second = anna.get(SECOND).await.1;
    let marks = first.split("data-viewed=\"").skip(1).map(|rest| rest.split('"').next().unwrap());
    assert_eq!(marks.map(|mark| second.contains(mark)).collect::<Vec<_>>(), [false, true]);

    page_with(&anna, &since, &["Expand 30 of 76 unchanged", "Expand the lines below"]).await;
    let above = format!("{since}&file=0&from=1&old=1&count=76");
    let page = page_with(&anna, &above, &["row_047", "row_076", "Expand 46 unchanged"]).await;
    assert!(!page.contains("row_046") && !page.contains("row_077"), "{page}");
    page_with(&anna, &format!("{since}&file=0&from=84&old=84"), &["row_100", "End of file"]).await;
    page_with(&anna, &format!("{since}&file=0&from={}&old=0", u64::MAX), &["End of file"]).await;
    // An unchanged line takes a comment, unless the file is shorter.
    assert!(page.contains("data-comment=\"47\""), "{page}");
    let on_line = |line| {
        comment("cart.txt", line).map(|it| if it.0 == "revision" { (it.0, "2") } else { it })
    };
    assert_eq!(post(&anna, &since, &on_line("47")).await.0, 303);
    page_with(&anna, &since, &["cart.txt:47"]).await;
    assert_refused(post(&anna, &since, &on_line("101")).await, 400, "not have that line");
    for bad in ["file=9&from=1&old=1", "file=0&from=x&old=1", "from=1"] {
        assert_eq!(anna.get(&format!("{since}&{bad}")).await.0, 404, "{bad}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_diff_lists_all_files_and_loads_them_on_demand() {
    let shop = Shop::new().await;
    let node = &shop.node;
    let anna = sign_in(&shop.node, "anna").await;
    add(node, json!({"project": "shop"})).await;
    claim(node).await;
    let write = |name: &str, bytes: &[u8]| std::fs::write(shop.clone.join(name), bytes).unwrap();
    for number in 0..500 {
        write(&format!("f{number:03}"), format!("line_{number}\n").repeat(40).as_bytes());
    }
    write("a <script>\u{202e}\"", b"caf\xe9\n");
    write("b.bin", b"\0\x01");
    write("c-long", "x".repeat(1 << 20).as_bytes());
    write("d.lock", b"locked_version\n");
    git(&shop.clone, &["add", "."]).await;
    shop.push("cart.txt", "an item\n").await;
    submit(node, "").await;

    let expected = [
        "505 files",
        r"caf\xe9",
        "Binary files are not",
        "1040578 more bytes",
        "Generated",
        "f499",
    ];
    let page = page_with(&anna, FIRST, &expected).await;
    for absent in ["<script>", "\u{202e}", "line_499", "locked_version"] {
        assert!(!page.contains(absent), "{absent}");
    }
    assert!(page.len() < 1 << 20, "{}", page.len());
    page_with(&anna, &format!("{FIRST}&file=504&chunk=0"), &["line_499"]).await;
    assert_eq!(anna.get(&format!("{FIRST}&file=505")).await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_are_added_from_one_line_and_filtered() {
    let shop = Shop::new().await;
    let anna = sign_in(&shop.node, "anna").await;
    for (title, project) in [("Add a <i>cart", "shop"), ("Buy a domain", "")] {
        let fields = [("do", "add"), ("title", title), ("project", project)];
        assert_eq!(post(&anna, "/tasks", &fields).await.0, 303);
    }
    assert_eq!(
        board(&shop.node, "show").await["task"]["board"]["criteria"],
        json!(["Add a <i>cart"])
    );
    assert_eq!(post(&anna, "/tasks/2", &[("do", "claim")]).await.0, 303);
    let page = page_with(&anna, "/tasks", &["No machine starts agents for shop"]).await;
    assert!(!page.contains("<i>"), "{page}");
    for (query, expected) in [
        ("", [true, true]),
        ("project=Shop", [true, false]),
        ("q=DOMAIN+buy", [false, true]),
        ("q=%231", [true, false]),
        ("assignee=person:anna", [false, true]),
        ("status=pending", [true, false]),
        ("status=review", [false, false]),
    ] {
        for view in ["", "list"] {
            let page = anna.get(&format!("/tasks?view={view}&{query}")).await.1;
            let shown = [1, 2].map(|id| page.contains(&format!("id=\"task-{id}\"")));
            assert_eq!(shown, expected, "{view} {query}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn edit_does_not_undo_that_of_another_person() {
    let node = Node::bootstrap("desk").await;
    add(&node, json!({"text": "It **sums**."})).await;
    let anna = sign_in(&node, "anna").await;
    let bob = sign_in(&node, "bob").await;
    let page = page_with(&anna, "/tasks/1", &["<strong>sums</strong>"]).await;
    let (_, after) = page.split_once("name=\"revision\" value=\"").unwrap();
    let revision = after.split('"').next().unwrap();
    let edit = |title| [("do", "edit"), ("revision", revision), ("title", title)];
    assert_eq!(post(&bob, "/tasks/1", &edit("A basket")).await.0, 303);
    assert_refused(
        post(&anna, "/tasks/1", &edit("A trolley")).await,
        409,
        "newer submission or edit",
    );
    assert_eq!(board(&node, "show").await["task"]["title"], "A basket");
}

#[tokio::test(flavor = "multi_thread")]
async fn inbox_approves_the_selected_tasks_unless_they_have_changed() {
    let (node, _anna) = in_review().await;
    let pat = sign_in(&node, "pat").await;
    assert!(!pat.get("/").await.1.contains("Approve several"));
    let owner = nexus_tests::api::codex("owner");
    for id in ["2", "3"] {
        add(&node, json!({})).await;
        for action in ["claim", "hand_in"] {
            let args = json!({"action": action, "taskId": id, "output": "12 pass", "diff": DIFF});
            nexus_tests::api::call(&node, &owner, "board", args).await;
        }
    }
    page_with(&pat, "/", &["Approve several", "approve-1-1", "approve-3-1"]).await;
    let action = ("do", "approve_tasks");
    assert_refused(post(&pat, "/", &[action]).await, 400, "at least one task");
    let stale = [action, ("approve-1-0", "on"), ("approve-2-1", "on")];
    assert_refused(post(&pat, "/", &stale).await, 409, "but not these: #1");
    let stage = async |id: &str| {
        text(&person_call(&node, "get_task", json!({"taskId": id})).await["stage"])
    };
    for (id, expected) in [("1", "review"), ("2", "done"), ("3", "review")] {
        assert_eq!(stage(id).await, expected, "task {id}");
    }
    let rest = [action, ("approve-1-1", "on"), ("approve-3-1", "on")];
    assert_eq!(post(&pat, "/", &rest).await.0, 303);
    assert_eq!([stage("1").await, stage("3").await], ["done", "done"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn merged_task_is_reverted_from_its_page() {
    let shop = Shop::new().await;
    let node = &shop.node;
    let anna = sign_in(&shop.node, "anna").await;
    add(node, json!({"project": "shop"})).await;
    claim(node).await;
    shop.push("cart.txt", "an item\n").await;
    submit(node, "").await;
    let button = "popovertarget=\"revert\"";
    let revert = [("do", "revert")];
    page_with(&anna, FIRST, &["Check passed"]).await;
    assert!(!anna.get("/tasks/1").await.1.contains(button));
    assert_refused(post(&anna, "/tasks/1", &revert).await, 409, "has not landed");

    board(node, "accept").await;
    page_with(&anna, "/tasks/1", &["Merged into main", button, "undoes this change on"]).await;
    let request = anna.request(Method::POST, "/tasks/1").body("do=revert");
    let response = request.send().await.unwrap();
    assert_eq!(response.status().as_u16(), 303);
    assert!(response.headers()["location"].to_str().unwrap().ends_with("/tasks/2"));
    page_with(&anna, "/tasks/2", &["Revert task 1: Add a cart"]).await;
    assert_eq!(post(&anna, "/tasks/1", &revert).await.0, 409);
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_is_offered_for_a_workers_agent_and_fails_if_nothing_stops() {
    let node = Node::without_jobs("alpha").await;
    let pia = sign_in(&node, "pia").await;
    let exhibits = crate::gallery::exhibits();
    let show = |name: &str| node.show(&exhibits.iter().find(|it| it.name == name).unwrap().state);
    let button = "popovertarget=\"stop-agent\"";
    let stop = |epoch| [("do", "stop"), ("epoch", epoch)];
    for name in ["to_do_in_progress", "claimed_by_the_person", "summarizing", "in_review"] {
        show(name);
        assert!(!pia.get("/tasks/1").await.1.contains(button), "{name}");
        assert_refused(post(&pia, "/tasks/1", &stop("1")).await, 409, "Nothing was stopped");
    }
    show("working");
    page_with(&pia, "/tasks/1", &[button, "its changes so far are kept"]).await;
    assert_refused(post(&pia, "/tasks/1", &stop("0")).await, 409, "the task has changed");
    // The log names an agent, but the machine does not run it.
    let (status, page) = post(&pia, "/tasks/1", &stop("1")).await;
    assert!(status >= 400, "{status} {page}");
}
