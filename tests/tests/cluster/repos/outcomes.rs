//! A turn ends in a result, an answer, a question or a reason for giving up, and can be continued.

use nexus_tests::api::hooks::{get_peer, hook, wait_for_field};
use nexus_tests::command::Running;
use nexus_tests::process::{self, TIMEOUT};
use nexus_tests::repos::{Link, PROJECT, Task, Team, TeamSetup, write_file, write_script};
use nexus_tests::web::Session;
use nexus_tests::{skip, wait};
use serde_json::json;

use super::{ADD_CART, assert_has, assert_no_failure};

async fn wait_for_submission(team: &Team, id: &str, count: usize) -> Task {
    team.wait_for(id, "a submission", |task| task.steps("handed in").len() == count).await
}

#[tokio::test(flavor = "multi_thread")]
async fn question_frees_its_slot_and_survives_its_machine() {
    let mut team = Team::with_project(&[], &["--check", "true", "--max-agents", "1"]).await;
    let script = r"if [ $turn = 1 ]; then
        echo draft > price.txt; answer='Gross or net?\n\n**Outcome:** question'
        else echo net >> price.txt; fi";
    let id = team.add_task("Show prices", script, &[]).await;
    let asked = team.wait_for_stage(&id, "review").await;
    assert_eq!(asked.code()["outcome"], "question");
    assert!(asked.code()["check"].is_null(), "{asked}");
    assert_has(&team.available().nexus(&["inbox"]).await, "Gross or net?");
    assert!(!asked.0["task"]["actions"].to_string().contains("accept"));
    assert!(!team.available().try_nexus(&["task", "approve", &id]).await.status.success());

    assert_eq!(asked.code()["warnings"], json!(["Unfinished changes: price.txt."]));
    let diff = team.available().try_nexus(&["task", "show", &id, "--diff"]).await;
    assert_has(&diff.stderr, "git fetch nexus task/");
    let draft = team.available().fetch(&format!("task/{id}")).await;
    assert_eq!(team.available().git(&["show", &format!("{draft}:price.txt")]).await, "draft");

    let first = team.agent.wait_for_turn(&id, 1).await;
    assert_has(&first.prompt, "Nobody is watching");
    for (outcome, answer) in [("answer", "It is 7."), ("gave_up", r"No API.\nOutcome: gave up")] {
        let script = format!("answer='{answer}'");
        let other = team.add_task(outcome, &script, &["--on", &first.machine]).await;
        let ended = team.wait_for_stage(&other, "review").await;
        assert!(ended.code()["outcome"] == outcome && ended.code()["check"].is_null(), "{ended}");
    }

    team.machines[Team::position(&first.machine)].lose_power();
    team.available().nexus(&["task", "reply", &id, "Net, please."]).await;
    assert_has(&team.agent.wait_for_turn(&id, 2).await.prompt, "Reply: Net, please.");
    assert_no_failure(&team.land(&id).await);
    let shown = team.available().nexus(&["task", "show", &id]).await;
    assert_has(&shown, " asked: Gross or net?");
    assert_has(&shown, " replied: Net, please.");
    let link = team.available().try_nexus(&["open", "--json"]).await.success().json();
    let session = Session::sign_in(&process::text(&link["url"])).await;
    for (submission, label) in [(1, "Reply from"), (2, "Reply to the agent")] {
        let page = session.get(&format!("/tasks/{id}/review?submission={submission}")).await.1;
        assert_has(&page, label);
        assert!(!page.contains("Last review") && !page.contains("Changes requested"), "{page}");
    }
    team.available().pull().await;
    assert_eq!(team.available().read("price.txt").unwrap(), "draft\nnet\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_in_an_opened_workspace_are_checked_and_submitted() {
    let team = Team::with_project(&[], &["--check", "cat cart.txt"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "desk"]).await;
    team.wait_for_stage(&id, "review").await;
    let desk = &team.machines[0];
    let open = ["task", "open", &id, "--as", "dana", "--", "sh", "-c", "echo by hand >> cart.txt"];
    desk.nexus(&open).await;
    let second = wait_for_submission(&team, &id, 2).await;
    assert_has(&second.code()["check"]["output"].to_string(), "by hand");
    assert_has(&second.0["steps"].to_string(), "dana@desk changed files in the task's workspace");
    assert_has(&second.0["evidence"]["output"].to_string(), "All tests pass.");
    assert_eq!(team.agent.turns(&id).len(), 1);
    assert_has(&team.machines[1].try_nexus(&open).await.stderr, "is on desk");

    desk.nexus(&["task", "open", &id, "--", "sh", "-c", "echo idea >> cart.txt; git stash"]).await;
    assert_has(&wait_for_submission(&team, &id, 3).await.code()["warnings"].to_string(), "stash");
    assert_no_failure(&team.land(&id).await);
    desk.wait_for_cleanup(&id).await;
    assert_has(&desk.try_nexus(&["task", "set-aside"]).await.stderr, "git stash list");
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_task_says_how_to_get_its_unfinished_work() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[0];
    let script = "echo draft > price.txt; tool true; await never";
    let id = team.add_task("Show prices", script, &["--on", "desk"]).await;
    let fetch = format!("`git fetch nexus task/{id}`");
    wait::until("a checkpoint", TIMEOUT, async || {
        let error = desk.try_nexus(&["task", "show", &id, "--diff"]).await.stderr;
        if error.contains(&fetch) { Ok(()) } else { Err(error) }
    })
    .await;
    assert_has(&desk.try_nexus(&["task", "cancel", &id]).await.success().stderr, &fetch);
    assert_has(&desk.try_nexus(&["task", "show", &id, "--diff"]).await.stderr, &fetch);
    let draft = desk.fetch(&format!("task/{id}")).await;
    assert_eq!(desk.git(&["show", &format!("{draft}:price.txt")]).await, "draft");

    let unstarted = team.add_task("Wait", "true", &["--needs", "absent"]).await;
    let cancelled = desk.try_nexus(&["task", "cancel", &unstarted]).await.success();
    assert!(!cancelled.stderr.contains("git fetch"), "{}", cancelled.stderr);
}

/// Starts a task whose agent is listed as working, but reports neither its process nor its end.
/// Returns the ids of the task and the session.
async fn start_unseen_agent(team: &Team, title: &str) -> (String, String) {
    let node = &team.machines[0].node;
    let id = team.add_task(title, "await never", &["--on", "desk"]).await;
    let turn = team.agent.wait_for_turn(&id, 1).await;
    team.wait_for(&id, "its session", |task| task.0.to_string().contains(&turn.session)).await;
    hook(node, &turn.session, "UserPromptSubmit", json!({"cwd": turn.folder})).await;
    wait_for_field(&[node], &turn.session, "status", "working").await;
    (id, turn.session)
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_of_a_task_is_offline_once_its_run_is_stopped() {
    let mut team = Team::with_project(&[], &["--max-agents", "2"]).await;
    let (first_task, first) = start_unseen_agent(&team, "Show prices").await;
    let (second_task, second) = start_unseen_agent(&team, "Add tax").await;

    let desk = &team.machines[0];
    desk.nexus(&["task", "cancel", &first_task]).await;
    wait_for_field(&[&desk.node], &first, "status", "offline").await;
    assert_eq!(get_peer(&desk.node, &second).await["status"], "working");

    team.machines[0].node.kill();
    team.available().nexus(&["task", "cancel", &second_task]).await;
    team.machines[0].node.start(&[]).await;
    let third = start_unseen_agent(&team, "Add a cart").await.1;
    wait_for_field(&[&team.machines[0].node], &second, "status", "offline").await;
    assert_eq!(get_peer(&team.machines[0].node, &third).await["status"], "working");
}

#[tokio::test(flavor = "multi_thread")]
async fn folder_of_a_finished_task_stays_while_another_agent_runs() {
    let team = Team::with_project(&[], &["--max-agents", "2"]).await;
    let desk = &team.machines[0];
    let on_desk = ["--on", "desk"];
    let first = team.add_task("Add a cart", ADD_CART, &on_desk).await;
    team.wait_for_stage(&first, "review").await;
    let folder = desk.workspace(&first).unwrap().parent().unwrap().to_owned();
    let script = "until test -e ~/done; do sleep 0.1; done; touch tax.txt";
    let second = team.add_task("Add tax", script, &on_desk).await;
    team.agent.wait_for_turn(&second, 1).await;
    team.land(&first).await;
    let entries = || std::fs::read_dir(&folder).map(Iterator::count).ok();
    for expected in [Some(0), None] {
        let is_reached =
            async || (entries() == expected).then_some(()).ok_or(format!("{:?}", entries()));
        wait::until("the next state of the folder", TIMEOUT, is_reached).await;
        write_file(&desk.home().join("done"), "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_approval_names_the_open_shell_and_its_person() {
    let team = Team::with_project(&[], &[]).await;
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "desk"]).await;
    team.wait_for_stage(&id, "review").await;
    let desk = &team.machines[0];
    let script = "touch by-hand.txt; until test -e ~/done; do sleep 0.1; done";
    let open = ["task", "open", &id, "--as", "dana", "--", "sh", "-c", script];
    let _shell = Running::start(desk.command(&open));
    team.wait_for(&id, "the open shell", |task| task.waiting().contains("dana@desk")).await;
    let refused = team.machines[1].try_nexus(&["task", "approve", &id]).await;
    assert_has(&refused.stderr, "dana@desk has changed its files in a shell of `nexus task open`");

    write_file(&desk.home().join("done"), "");
    let second = wait_for_submission(&team, &id, 2).await;
    assert_has(&second.steps("handed in")[1], "dana made the last changes by hand");
    assert_no_failure(&team.land(&id).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn edit_after_the_shell_has_ended_withdraws_an_approval() {
    let team = Team::with_project(&[], &[]).await;
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "desk"]).await;
    team.wait_for_stage(&id, "review").await;
    let desk = &team.machines[0];
    // The check of the merge never ends without the edit.
    desk.add_repository(&["--check", "until test -e late.txt; do sleep 0.1; done"]).await;
    desk.nexus(&["task", "open", &id, "--json"]).await;
    let workspace = desk.workspace(&id).unwrap();
    wait::file(&workspace.with_file_name(".shop.nexus/opened"), TIMEOUT).await;
    write_file(&workspace.join("late.txt"), "from an editor");
    team.approve(&id).await;
    let second = wait_for_submission(&team, &id, 2).await;
    assert_eq!(second.0["evidence"]["files"], json!(["cart.txt", "late.txt"]));
    assert_eq!(team.agent.turns(&id).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn turn_in_a_terminal_is_submitted_when_it_ends() {
    let team = Team::with_project(&[], &[]).await;
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "desk"]).await;
    team.wait_for_stage(&id, "review").await;
    let node = &team.machines[0].node;
    let workspace = team.machines[0].workspace(&id).unwrap();
    hook(node, "mine", "UserPromptSubmit", json!({"cwd": workspace, "prompt": "More."})).await;
    team.wait_for_stage(&id, "in_progress").await;
    write_file(&workspace.join("more.txt"), "");
    hook(node, "mine", "Stop", json!({"cwd": workspace})).await;
    let second = wait_for_submission(&team, &id, 2).await;
    assert_eq!(second.0["evidence"]["files"], json!(["cart.txt", "more.txt"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn follow_up_that_a_restart_cuts_off_is_resumed_beside_an_open_shell() {
    let mut team = Team::with_project(&[], &[]).await;
    let script = "tool touch $turn.txt; if [ $turn = 2 ]; then await never; fi";
    let id = team.add_task("Count", script, &["--on", "desk"]).await;
    team.wait_for_stage(&id, "review").await;
    let desk = &team.machines[0];
    // The shell ends when the test deletes the home.
    let stay = "touch ~/open; while test -e ~/open; do sleep 0.1; done";
    let mut shell = Running::start(desk.command(&["task", "open", &id, "--", "sh", "-c", stay]));
    wait::file(&desk.home().join("open"), TIMEOUT).await;

    let prompt = format!("Task {id}: Count\n");
    let _session =
        Running::with_stdin(desk.command(&["task", "open", &id, "--session"]), prompt.as_bytes());
    team.wait_for_checkpoint(&id, "2.txt").await;
    team.machines[0].lose_power();
    team.machines[0].node.start(&[]).await;
    let second = wait_for_submission(&team, &id, 2).await;
    assert_eq!(second.0["evidence"]["files"], json!(["1.txt", "2.txt", "3.txt"]));
    assert!(shell.is_running(), "{}", shell.stderr());
}

#[tokio::test(flavor = "multi_thread")]
async fn scheduled_runs_need_no_review_and_only_a_finding_reaches_the_inbox() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[0];
    let script = r"answer='Nothing to do: all 12 packages are current.\nOutcome: done'";
    let plain = ["--on", "desk", "--every", "7d"].as_slice();
    let planned = ["--on", "desk", "--every", "7d", "--plan"].as_slice();
    for (title, flags, run) in [("Tidy", plain, "2"), ("Update", planned, "4")] {
        let schedule = team.add_task(title, script, flags).await;
        desk.nexus(&["task", "start", &schedule]).await;
        let done = team.wait_for_stage(run, "done").await;
        assert_has(&done.0.to_string(), "Nobody has reviewed its answer");
    }
    assert_has(&team.agent.turns("2")[0].prompt, "Nothing to report.");

    let finding = "answer='CRITICAL: the admin page needs no login.'";
    let schedule = team.add_task("Audit", finding, plain).await;
    desk.nexus(&["task", "start", &schedule]).await;
    team.wait_for_stage("6", "done").await;
    let inbox = desk.nexus(&["inbox"]).await;
    assert_has(&inbox, "Task 6 (Audit) reports: CRITICAL: the admin page needs no login.");
    assert_eq!(inbox.matches(" reports: ").count(), 1, "{inbox}");
}

#[tokio::test(flavor = "multi_thread")]
async fn prompt_waits_for_the_other_task_of_its_schedule() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[0];
    let script = r"answer='No API.\nOutcome: gave up'";
    let schedule = team.add_task("Tidy", script, &["--on", "desk", "--every", "7d"]).await;
    desk.nexus(&["task", "start", &schedule]).await;
    team.wait_for_stage("2", "review").await;
    team.agent.set_script("Tidy", "await finish; touch tidy.txt");
    desk.nexus(&["task", "start", &schedule]).await;
    team.agent.wait_for_turn("3", 1).await;

    let prompt = || {
        let open = desk.command(&["task", "open", "2", "--session"]);
        Running::with_stdin(open, b"Task 2: Tidy\n")
    };
    let refused = prompt().wait(TIMEOUT).await;
    assert_has(&refused.stderr, "task 3 of the same schedule is in progress");
    team.agent.signal("finish");
    team.wait_for_stage("3", "review").await;
    let _session = prompt();
    let second = wait_for_submission(&team, "2", 2).await;
    assert_has(&second.0["steps"].to_string(), "@desk sent a prompt: Task 2: Tidy");
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_have_no_space_in_their_path_and_are_approved_together() {
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.nodes[0].data = Some(setup.folder().join("Application Support"));
    let team = setup.start().await;
    team.create_project(&[]).await;
    let desk = &team.machines[0];
    desk.add_repository(&["--check", "cd $(pwd -P)"]).await;
    let ids =
        [team.add_task("A", "pwd -P > a", &[]).await, team.add_task("B", "touch b", &[]).await];
    team.wait_for_stage(&ids[0], "review").await;
    team.wait_for_stage(&ids[1], "review").await;
    desk.nexus(&["task", "approve", &ids[0], &ids[1], "--wait"]).await;
    desk.pull().await;
    assert!(!desk.read("a").unwrap().contains(' ') && desk.read("b").is_some());
    let exposed = desk.node.data().join("task-worktrees").canonicalize().unwrap();
    let allow = ["repo", "add", PROJECT, "--allow-path", exposed.to_str().unwrap()];
    assert_has(&desk.try_nexus(&allow).await.stderr, "exposes the node");
}

#[tokio::test(flavor = "multi_thread")]
async fn stash_and_branch_survive_a_failover_and_are_named() {
    let mut team = Team::with_project(&[], &[]).await;
    let script = "if [ $turn = 1 ]; then
        git switch -qc idea; echo idea > idea.txt; git add .; git commit -qm Idea; git switch -q -
        git switch -qd; echo try > try.txt; git add .; git commit -qm Try; git switch -q -
        echo stashed > README.md; git stash -qm draft
        tool touch saved.txt; await never
        else git show stash:README.md idea:idea.txt > saved.txt; fi";
    let id = team.add_task("Try things", script, &[]).await;
    let first = team.agent.wait_for_turn(&id, 1).await;
    team.wait_for_checkpoint(&id, "saved.txt").await;
    team.machines[Team::position(&first.machine)].lose_power();

    team.wait_for_stage(&id, "review").await;
    let second = &team.machines[Team::position(&team.agent.turns(&id)[1].machine)];
    assert_has(&second.node.log(), "resuming after an interruption: ");
    let warnings = team.available().try_nexus(&["task", "approve", &id]).await.success().stderr;
    for name in ["idea", "stash", "left-behind-"] {
        assert_has(&warnings, name);
    }
    team.wait_for_stage(&id, "done").await;
    team.available().pull().await;
    assert_eq!(team.available().read("saved.txt").unwrap(), "stashed\nidea\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn images_from_the_page_reach_an_agent_on_another_machine() {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start_without_grants()).await;
    team.create_project(&[]).await;
    team.add_repository(&[]).await;
    let script = r"if [ $turn = 1 ]; then await sent
        elif [ $turn = 2 ]; then cp .git/attachments/*.gif first.gif
            answer='Which colour?\nOutcome: question'
        else cat .git/attachments/*.gif > both.txt; fi";
    let id = team.add_task("Match the design", script, &["--on", "desk"]).await;
    team.agent.wait_for_turn(&id, 1).await;
    let viewer = &team.machines[1];
    let opened = viewer.try_nexus(&["open", "--json"]).await.success().json();
    let session = Session::sign_in(&process::text(&opened["url"])).await;
    let line = session.upload_image(&id, b"GIF89a layout").await.1;
    assert_eq!(session.message_agent(&id, &format!("Like this.%0A{line}")).await.0, 303);
    // This read also waits until the worker has applied the comment.
    assert_has(&team.machines[0].nexus(&["task", "show", &id, "--json"]).await, "Like this.");
    team.agent.signal("sent");
    assert_has(&team.agent.wait_for_turn(&id, 2).await.prompt, "Like this.");

    team.wait_for_stage(&id, "review").await;
    let page = session.get(&format!("/tasks/{id}")).await.1;
    for part in ["The agent has a question", "Which colour?", "continues with your reply"] {
        assert_has(&page, part);
    }
    let transcript = session.get(&format!("/tasks/{id}/transcript")).await.1;
    assert_has(&transcript, "You need permission to read the sessions on");
    let line = session.upload_image(&id, b"GIF89a colour").await.1;
    assert_eq!(session.message_agent(&id, &line).await.0, 303);
    team.wait_for_stage(&id, "review").await;
    // An approval applies to the result that was last shown.
    team.machines[0].nexus(&["task", "show", &id]).await;
    assert_no_failure(&team.land(&id).await);
    viewer.pull().await;
    assert_eq!(viewer.read("first.gif").unwrap(), "GIF89a layout");
    assert_has(&viewer.read("both.txt").unwrap(), "GIF89a colour");
    assert_has(&session.get(&format!("/tasks/{id}")).await.1, "git pull --no-rebase nexus main");
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_gets_the_whole_description_with_attachments_and_answers() {
    let team = Team::with_project(&[], &[]).await;
    let desk = team.available();
    let earlier = team.add_task("Find the rate", "answer='The rate is 19.'", &[]).await;
    team.land(&earlier).await;
    let image: Vec<u8> = (0..=255).cycle().take(700_000).collect();
    std::fs::write(desk.home().join("Screen shot.png"), &image).unwrap();
    let text = format!("{} The last words.", "A long description. ".repeat(1_500));
    let options = ["--text", &text, "--attach", "Screen shot.png", "--after", &earlier];
    let id = team.add_task("Use it", "cp .git/attachments/*.png copy.png", &options).await;
    let prompt = team.agent.wait_for_turn(&id, 1).await.prompt;
    for part in [&text, "The rate is 19.", ".git/attachments"] {
        assert_has(&prompt, part);
    }
    team.land(&id).await;
    desk.pull().await;
    assert!(std::fs::read(desk.clone_folder().join("copy.png")).unwrap() == image);

    write_file(&desk.home().join("large.log"), &"x".repeat(4 << 20));
    let add = ["task", "add", "Too much", "-c", "x", "--project", PROJECT, "--attach", "large.log"];
    assert_has(&desk.try_nexus(&add).await.stderr, "MiB");
    assert!(!desk.nexus(&["task", "list"]).await.contains("Too much"));
}

#[tokio::test(flavor = "multi_thread")]
async fn review_flags_a_weakened_check_and_cleanup_keeps_only_what_is_no_cache() {
    let files = [
        ("check.sh", "ls tests"),
        ("tests/cart.py", "def test_sum(): pass\n"),
        ("package.json", "{}"),
        (".gitignore", "node_modules\n*.db\n"),
    ];
    let team = Team::with_project(&files, &["--check", "sh check.sh"]).await;
    let script = "mkdir node_modules; echo x | tee node_modules/a.js > orders.db
        rm -r tests; echo true > check.sh; git commit -qam 'tests: drop them' -m 'They are slow.'";
    let id = team.add_task("Make it green", script, &["--on", "desk"]).await;
    team.wait_for_stage(&id, "review").await;
    let link = team.available().try_nexus(&["open", "--json"]).await.success().json();
    let board = Session::sign_in(&process::text(&link["url"])).await.get("/tasks").await.1;
    let warnings = team.approve(&id).await.code()["warnings"].clone();
    assert_has(&board, &format!("{} warnings", warnings.as_array().unwrap().len()));
    let warnings = warnings.to_string();
    assert_has(&warnings, "Deleted test files: tests/cart.py");
    assert_has(&warnings, "settings of the check: check.sh");

    let desk = team.available();
    desk.wait_for_cleanup(&id).await;
    desk.pull().await;
    assert_has(
        &desk.git(&["log", "-1", "--format=%B"]).await,
        "tests: drop them\n\nThey are slow.",
    );
    let listed = desk.try_nexus(&["task", "set-aside", "--json"]).await.success().json();
    assert_eq!(listed["folders"][0]["bytes"], 2, "{listed}");
    assert_has(&desk.node.nexus(&["status"]).await.stdout, "Set aside on this machine: 2 B");
    desk.nexus(&["task", "set-aside", "--delete", "all"]).await;
    assert_has(&desk.nexus(&["task", "set-aside"]).await, "Nothing is set aside");
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_on_mains_power_prevents_idle_sleep_only_during_a_task() {
    if nexus_rt::platform::is_on_battery() {
        return skip("idle sleep", "this machine runs on its battery");
    }
    let team = Team::with_project(&[], &[]).await;
    let home = team.machines[0].home();
    let inhibit = "#!/bin/sh\necho $1 > ~/held; shift 3; \"$@\"; touch ~/released";
    write_script(&home.join("bin/systemd-inhibit"), inhibit);
    let id = team.add_task("Add", &format!("{ADD_CART}; await seen"), &["--on", "desk"]).await;
    team.agent.wait_for_turn(&id, 1).await;
    wait::file(&home.join("held"), TIMEOUT).await;
    assert!(!home.join("released").exists());
    team.agent.signal("seen");
    wait::file(&home.join("released"), TIMEOUT).await;
    assert_eq!(std::fs::read_to_string(home.join("held")).unwrap(), "--what=idle\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn logs_of_a_task_have_its_run_check_and_merge() {
    let team = Team::with_project(&[], &["--check", "true"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.land(&id).await;
    let node = &team.available().node;
    let log = wait::until("the task's last line", TIMEOUT, async || {
        let log: String = team.machines.iter().map(|machine| machine.node.log()).collect();
        if log.contains("merged and cleaned up") { Ok(log) } else { Err(log) }
    })
    .await;
    std::fs::write(format!("{}.log", node.data().display()), log).unwrap();
    let shown = node.nexus(&["logs", "--task", &id]).await.success().stdout;
    for words in ["workspace prepared", "run ended", "check ended", "result submitted", "merged"] {
        assert_has(&shown, words);
    }
    let other = node.nexus(&["logs", "--task", "11"]).await.success();
    assert!(other.stdout.is_empty() && other.stderr.contains("no line about task 11"), "{other}");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_that_is_stopped_on_its_page_keeps_its_work() {
    let team = Team::with_project(&[], &["--check", "true"]).await;
    let script = "if [ ! -e late.txt ]; then
        tool touch saved.txt; await checkpointed; echo first > late.txt; signal written; await never
        else echo second >> late.txt; fi";
    let id = team.add_task("Stop me", script, &["--on", "desk"]).await;
    team.wait_for_checkpoint(&id, "saved.txt").await;
    team.agent.signal("checkpointed");
    team.agent.wait_for_signal("written").await;
    let running = team.wait_for(&id, "an agent", |task| !task.board()["owner"].is_null()).await;

    let desk = &team.machines[Team::position("desk")];
    let link = desk.try_nexus(&["open", "--json"]).await.success().json();
    let session = Session::sign_in(&process::text(&link["url"])).await;
    let path = format!("/tasks/{id}");
    let stop = format!("do=stop&epoch={}", running.board()["epoch"]);
    let (status, page) = session.post(&path, &stop).await;
    assert_eq!(status, 303, "{page}");
    team.wait_for_stage(&id, "escalated").await;
    assert_has(&session.get(&path).await.1, "agent was stopped");

    assert_eq!(session.post(&path, "do=assign").await.0, 303);
    team.land(&id).await;
    desk.pull().await;
    assert_eq!(desk.read("late.txt").unwrap(), "first\nsecond\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_author_stops_a_task_on_a_colleagues_worker_without_permission() {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start_colleagues()).await;
    let desk = &team.machines[Team::position("desk")];
    let lap = &team.machines[Team::position("lap")];
    team.create_project(&[]).await;
    lap.add_repository(&[]).await;
    lap.nexus(&["access", "trust", "desk"]).await;
    let id =
        team.add_task("Stop me", "echo first > late.txt; signal written; await never", &[]).await;
    team.agent.wait_for_signal("written").await;
    let running = team.wait_for(&id, "an agent", |task| !task.board()["owner"].is_null()).await;
    let path = format!("/tasks/{id}");
    let stop = format!("do=stop&epoch={}", running.board()["epoch"]);
    let press = async |person: &str| {
        let link = desk.node.nexus(&["open", "--json", "--as", person]).await.success().json();
        Session::sign_in(&process::text(&link["url"])).await.post(&path, &stop).await
    };

    let (status, page) = press("mallory").await;
    assert!(status >= 400 && page.contains("need permission"), "{status} {page}");
    let (status, page) = press("anna").await;
    assert_eq!(status, 303, "{page}");
    team.wait_for_stage(&id, "escalated").await;
}
