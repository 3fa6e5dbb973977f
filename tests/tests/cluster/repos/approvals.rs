//! The steps of a reviewer: approving several tasks, reading a resolution, and seeing why work does
//! not land.

use nexus_tests::command::{self, Running};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Machine, Team, write_script};
use nexus_tests::wait;
use nexus_tests::web::Session;
use reqwest::Method;

use super::{ADD_CART, DESK, assert_has, team_with_clones};

async fn sign_in(machine: &Machine) -> Session {
    let opened = machine.try_nexus(&["open", "--json"]).await.success().json();
    Session::sign_in(&text(&opened["url"])).await
}

async fn page_with(session: &Session, path: &str, words: &str) -> String {
    wait::until(&format!("{path} with {words:?}"), TIMEOUT, async || {
        let page = session.get(path).await.1;
        if page.contains(words) { Ok(page) } else { Err(page) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn reviewer_approves_several_tasks_and_then_sees_only_the_resolution() {
    let team = Team::with_project(&[("list.txt", "start\n")], &[]).await;
    let desk = &team.machines[DESK];
    let first = team.add_task("List apples", "echo apples >> list.txt", &[]).await;
    let script = r"if [ $turn = 1 ]; then echo pears >> list.txt; echo quinces > other.txt
                   else sed -i '/^[<=>]\{7\}/d' list.txt; echo plums >> list.txt; fi";
    let second = team.add_task("List pears", script, &[]).await;
    team.wait_for_stage(&first, "review").await;
    team.wait_for_stage(&second, "review").await;
    let only_resolution = ["task", "show", &second, "--resolution"];
    assert_has(&desk.try_nexus(&only_resolution).await.stderr, "has no resolution");

    let refused = desk.try_nexus(&["task", "approve", &first, "99", &second, "--wait"]).await;
    assert_has(&refused.stderr, "task 99 does not exist");
    assert_has(&refused.stderr, "no task was changed");
    team.wait_for_stage(&first, "review").await;

    let approved = desk.try_nexus(&["task", "approve", &first, &second, "--wait"]).await;
    assert!(!approved.status.success(), "{approved}");
    assert_has(&approved.stdout, "Task 1 is done.");
    assert_has(&approved.stderr, "task 2 did not land");

    team.wait_for_stage(&second, "review").await;
    for arguments in [&only_resolution[..], &only_resolution[..3]] {
        let shown = desk.nexus(arguments).await;
        assert!(shown.contains("+plums") && !shown.contains("quinces"), "{shown}");
    }
    assert_has(&desk.nexus(&["task", "show", &second, "--diff"]).await, "+quinces");

    let session = sign_in(desk).await;
    let path = "/tasks/2/review";
    let redirect = session.request(Method::GET, path).send().await.unwrap();
    assert_has(redirect.headers()["location"].to_str().unwrap(), "since=review");
    let page = page_with(&session, &format!("{path}?submission=2&since=review"), "plums").await;
    assert!(page.contains("Since approval") && !page.contains("quinces"), "{page}");
    page_with(&session, &format!("{path}?submission=2"), "quinces").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hold_refusal_and_stuck_repository_are_reported() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--land", "push"]).await;
    let first = team.add_task("Add a cart", ADD_CART, &[]).await;
    let second = team.add_task("Copy it", "cp cart.txt b", &["--after", &first, "--stack"]).await;
    team.wait_for_stage(&second, "review").await;
    desk.nexus(&["task", "approve", &second]).await;
    // A second approval with --wait resumes waiting.
    let held = Running::start(desk.command(&["task", "approve", &second, "--wait"]));
    wait::until("the reason for the hold", TIMEOUT, async || {
        let stderr = held.stderr();
        if stderr.contains("It lands after task 1") { Ok(()) } else { Err(stderr) }
    })
    .await;

    let hook = team.origin().join("hooks/pre-receive");
    write_script(&hook, "#!/bin/sh\necho frozen\nexit 1\n");
    let refused = desk.try_nexus(&["task", "approve", &first, "--wait"]).await;
    for part in ["frozen", "run `nexus task approve 1`", "--land pr"] {
        assert_eq!(refused.stderr.matches(part).count(), 1, "{part}: {refused}");
    }
    let session = sign_in(desk).await;
    page_with(&session, "/", "Approve again").await;
    std::fs::remove_file(&hook).unwrap();

    let away = team.folder().join("away.git");
    std::fs::rename(team.origin(), &away).unwrap();
    desk.nexus(&["task", "approve", &first]).await;
    let headline = "Repository shop needs attention";
    let inbox = wait::until("an alert", TIMEOUT * 2, async || {
        let inbox = desk.nexus(&["inbox"]).await;
        if inbox.contains(headline) { Ok(inbox) } else { Err(inbox) }
    })
    .await;
    assert_eq!(inbox.matches(headline).count(), 1, "{inbox}");
    let status = command::run(desk.node.command(&["status"])).await.success();
    assert_has(&status.stdout, "Needs attention: repository shop is stuck.");
    page_with(&session, "/", "Open the repositories").await;
    std::fs::rename(&away, team.origin()).unwrap();
    assert_has(&held.wait(TIMEOUT * 2).await.success().stdout, "Task 2 is done.");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_add_on_another_branch_names_the_target() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--max-agents", "0"]).await;
    let add = async |flags: &[&str]| {
        let mut add = desk.command(&[&["task", "add", "Fix", "-c", "works"][..], flags].concat());
        add.current_dir(desk.clone_folder());
        command::run(add).await.success().stderr
    };
    assert!(!add(&[]).await.contains("--branch"));
    desk.git(&["checkout", "-b", "release/1"]).await;
    assert_has(&add(&[]).await, "is on release/1, but the task starts from main");
    assert!(!add(&["--branch", "release/1"]).await.contains("--branch"));
    assert_eq!(team.task("3").await.board()["branch"], "release/1");

    let refused = desk.try_nexus(&["task", "add", "--issue", "7", "--project", "blog"]).await;
    assert_has(&refused.stderr, "needs a repository");
}

#[tokio::test(flavor = "multi_thread")]
async fn protected_branch_or_full_quota_gives_one_item_that_retries_all_tasks() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let hook = team.origin().join("hooks/pre-receive");
    desk.add_repository(&["--land", "push"]).await;
    let ids = ["1", "2"];
    for id in ids {
        team.add_task("Add a file", "echo new > $task.txt", &[]).await;
        team.wait_for_stage(id, "review").await;
    }
    for words in ["pull requests only", "Disk quota exceeded"] {
        write_script(&hook, &format!("#!/bin/sh\necho \"{words} (request $$)\"\nexit 1\n"));
        let refused = desk.try_nexus(&["task", "approve", "1", "2", "--wait"]).await;
        assert!(!refused.status.success(), "{refused}");
        for id in ids {
            let task = team.wait_for_stage(id, "escalated").await;
            assert_has(&task.steps("escalated").concat(), words);
        }
        let inbox = desk.nexus(&["inbox"]).await;
        assert_eq!(inbox.matches(words).count(), 1, "{inbox}");
        assert_has(&inbox, "`nexus task approve 1 2`");
    }
    std::fs::remove_file(&hook).unwrap();
    let session = sign_in(desk).await;
    let page = page_with(&session, "/", "Retry all").await;
    assert!(!page.contains("Approve again"), "{page}");
    let fields: Vec<_> = page.split('"').filter(|it| it.starts_with("approve-")).collect();
    session.post("/", &format!("{}=on&do=approve_tasks", fields.join("=on&"))).await;
    for id in ids {
        team.wait_for_stage(id, "done").await;
    }
}
