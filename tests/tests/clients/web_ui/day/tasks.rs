//! The day's board, with a task in every stage. The numbers of the tasks are the same in each run.

use nexus_tests::api::call;
use nexus_tests::process::text;
use nexus_tests::repos::{PROJECT, Task, Team, write_file};
use nexus_tests::scripted::Model;
use nexus_tests::wait;
use serde_json::json;

use super::content::person;
use super::{DESK, LAP, freeze_file, scripts};
use crate::agents::terminal_client::CLIENT_TIMEOUT;

/// The tasks that the pages are opened for.
pub(crate) struct Tasks {
    pub(crate) landed: String,
    pub(crate) merging: String,
    /// It was submitted twice, and has comments on lines.
    pub(crate) in_review: String,
    pub(crate) in_progress: String,
    pub(crate) high_risk: String,
    pub(crate) escalated: String,
    /// The agent of the task in review, whose transcript has edits and a failed test.
    pub(crate) reviewed_agent: String,
    /// The agent of the task in progress.
    pub(crate) working_agent: String,
}

/// Adds a task as Anna, and returns its id.
async fn add_task(team: &Team, title: &str, criterion: &str, options: &[&str]) -> String {
    let add = ["task", "add", title, "--criterion", criterion, "--json"];
    let added = team.machines[DESK].try_nexus(&[&add[..], options].concat()).await;
    let id = text(&added.success().json()["task_id"]);
    team.watch(&id);
    id
}

/// Waits until a task is in review for the `count`th time, with a passed check.
async fn wait_for_review(team: &Team, model: &Model, id: &str, count: usize) -> Task {
    let is_submitted = |task: &Task| {
        assert_eq!(model.mismatch(), None, "task {id}");
        assert_ne!(task.stage(), "escalated", "{task}");
        task.stage() == "review" && task.steps("handed in").len() >= count
    };
    let task = team.wait_within(CLIENT_TIMEOUT, id, "a submission", is_submitted).await;
    assert_eq!(task.code()["check"]["passed"], true, "{task}");
    task
}

/// Lets the workers do their tasks, and adds the others.
pub(super) async fn add(team: &Team, models: &[Model]) -> Tasks {
    let on_desk = ["--project", PROJECT, "--on", "desk"];
    let on_lap = ["--project", PROJECT, "--on", "lap"];
    let landed = add_task(team, "Round prices half up", "2.5 cents become 3", &on_desk).await;
    let merging =
        add_task(team, "Offer free shipping from €50", "€49.99 pays €4.90", &on_lap).await;
    wait_for_review(team, &models[DESK], &landed, 1).await;
    wait_for_review(team, &models[LAP], &merging, 1).await;
    team.land(&landed).await;

    let reviewed = Box::pin(add_review(team, &models[DESK], &on_desk)).await;
    let in_review = text(&reviewed.0["task"]["id"]);
    let patient = [&on_desk[..], &["--idle-timeout", "10h"]].concat();
    let in_progress =
        add_task(team, "Load-test the checkout", "95% of orders take under 300 ms", &patient).await;
    let risky = [&on_lap[..], &["--high-risk"]].concat();
    let high_risk =
        add_task(team, "Migrate the orders table to UUIDs", "no order is lost", &risky).await;
    let later = [&on_desk[..], &["--after", in_review.as_str()]].concat();
    add_task(team, "Show the discount on the invoice", "the PDF names the coupon", &later).await;
    let escalated = Box::pin(add_tasks_without_workers(team)).await;

    // The branch has moved since this task's check, so the queue checks it again, and waits.
    write_file(&freeze_file(team.folder()), "");
    team.approve(&merging).await;
    team.wait_for_stage(&merging, "merging").await;
    wait::file(&team.folder().join(scripts::WORKING), CLIENT_TIMEOUT).await;
    let has_agent = |task: &Task| owner(task).starts_with("claude:");
    let working = team.wait_for(&in_progress, "its agent", has_agent).await;
    let reviewed_agent = owner(&reviewed);
    let working_agent = owner(&working);
    Tasks {
        landed,
        merging,
        in_review,
        in_progress,
        high_risk,
        escalated,
        reviewed_agent,
        working_agent,
    }
}

fn owner(task: &Task) -> String {
    task.board()["owner"]["id"].as_str().unwrap_or_default().to_owned()
}

/// Adds the task whose first submission Anna returns, and whose second one Ben comments on.
async fn add_review(team: &Team, model: &Model, placement: &[&str]) -> Task {
    let desk = &team.machines[DESK];
    let details = "Marketing sends the newsletter on **Friday**, with the code `WELCOME10`.\n\n\
                   - One coupon per cart\n- Percentages and fixed amounts";
    let options = ["--text", details, "--criterion", "the total is never negative"];
    let options = [placement, &options[..]].concat();
    let id = add_task(team, "Add coupon codes to the cart", "expired codes fail", &options).await;
    wait_for_review(team, model, &id, 1).await;
    let request = "`SUMMER15` is still accepted. Please refuse expired coupons, and test that.";
    desk.nexus(&["task", "request-changes", &id, request]).await;
    let task = wait_for_review(team, model, &id, 2).await;

    desk.fetch(&format!("task/{id}")).await;
    let cart = desk.git(&["show", &format!("{}:shop/cart.py", task.commit())]).await;
    for (code, comment) in [
        ("date.today()", "`date.today()` is the **server's** day. Should this use the shop's?"),
        ("max(0, ", "Good. The rest of a gift coupon is lost, which the terms already say."),
    ] {
        let found = cart.lines().position(|line| line.contains(code));
        let line = found.unwrap_or_else(|| panic!("{code} is not in {cart}")) + 1;
        let input = json!({
            "action": "comment", "taskId": id, "text": comment, "file": "shop/cart.py",
            "line": line,
        });
        call(&desk.node, &person("ben"), "board", input).await;
    }
    task
}

/// Adds a ready, a cancelled, an escalated, an assigned and a failed task. Returns the escalated
/// one.
async fn add_tasks_without_workers(team: &Team) -> String {
    let desk = &team.machines[DESK];
    let app = ["--project", "mobile-app"];
    add_task(team, "Add Apple Pay to the app", "a sandbox payment succeeds", &app).await;
    let cancelled = add_task(team, "Try the new address API", "it finds our office", &app).await;
    let options = [&app[..], &["--after", cancelled.as_str()]].concat();
    let escalated = add_task(team, "Autocomplete addresses", "three letters do", &options).await;
    desk.nexus(&["task", "cancel", &cancelled, "The provider has doubled its price."]).await;
    team.wait_for_stage(&escalated, "escalated").await;

    let ben = person("ben");
    let assigned = json!({"title": "Renew the TLS certificate", "metadata": {"assignee": "anna"}});
    call(&desk.node, &ben, "create_task", assigned).await;
    let import = json!({"title": "Import the supplier's price list"});
    let id = call(&desk.node, &ben, "create_task", import).await["task_id"].take();
    call(&desk.node, &ben, "update_task", json!({"taskId": id, "status": "running"})).await;
    let failure = json!({"taskId": id, "status": "failed", "error_message": "row 212 has no SKU"});
    call(&desk.node, &ben, "update_task", failure).await;
    escalated
}
