//! `nexus task add --wait`, in a script and in a terminal, and the person's clone around a task.

use std::process::Command;

use nexus_tests::repos::{Machine, PROJECT, Team};
use nexus_tests::terminal::Terminal;
use nexus_tests::web::Session;
use nexus_tests::{command, skip};

use super::{ADD_CART, DESK, LAP, MINI, assert_has, team_with_clones};

const PROMPT: &str = "Add a cart to the shop. It sums the prices of its products, and an empty one \
                      costs 0. Round the total to cents, and use the tax rate of tax.txt.";
const TITLE: &str = "Add a cart to the shop";

fn in_clone(machine: &Machine, arguments: &[&str]) -> Command {
    let mut nexus = machine.command(arguments);
    nexus.current_dir(machine.clone_folder());
    nexus
}

/// Runs the git commands that a text has in backticks, as they are printed.
async fn run_printed_git(machine: &Machine, text: &str) {
    let quoted = text.split('`').skip(1).step_by(2);
    let commands: Vec<_> = quoted.filter_map(|it| it.strip_prefix("git ")).collect();
    assert!(!commands.is_empty(), "{text}");
    for line in commands {
        machine.git(&line.split(' ').collect::<Vec<_>>()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn script_returns_at_the_review_with_the_code_of_the_outcome() {
    let team = Team::with_project(&[], &["--check", "test ! -e broken"]).await;
    let desk = &team.machines[DESK];
    team.agent.set_script(TITLE, ADD_CART);
    let done = command::run(in_clone(desk, &["task", "add", PROMPT, "--wait", "--json"])).await;
    let task = done.success().json()["task"].take();
    assert_eq!([&task["title"], &task["text"], &task["stage"]], [TITLE, PROMPT, "review"]);
    assert_has(&team.agent.wait_for_turn("1", 1).await.prompt, "Round the total to cents");

    for (title, script, code, said) in [
        ("Ask", r"answer='Gross or net?\n\nOutcome: question'", 5, "Gross or net?"),
        ("Quit", r"answer='No API.\nOutcome: gave up'", 1, "No API."),
        ("Break", "echo $turn > broken", 1, "needs a person"),
    ] {
        team.agent.set_script(title, script);
        let ended = command::run(in_clone(desk, &["task", "add", title, "--wait"])).await;
        assert_eq!(ended.code(), code, "{ended}");
        assert_has(&ended.stdout, said);
    }
    let failed = desk.try_nexus(&["task", "wait", "3", "--timeout", "5m", "--json"]).await;
    assert_eq!(failed.code(), 1, "{failed}");
    assert!(failed.json()["details"].is_null() && failed.json()["task"]["id"] == "3", "{failed}");

    let id = team.add_task("Slow", "await go; touch slow.txt", &[]).await;
    let early = desk.try_nexus(&["task", "approve", &id, "--wait"]).await;
    assert_eq!(early.code(), 1);
    assert_has(&early.stderr, &format!("`nexus task wait {id}`"));
    assert_eq!(team.task("1").await.stage(), "review");
}

/// Asserts that a command stops watching task 1 at its timeout.
async fn assert_times_out(machine: &Machine, arguments: &[&str]) {
    let ended = command::run(in_clone(machine, &[arguments, &["--timeout", "1s"]].concat())).await;
    assert_eq!(ended.code(), 6, "{ended}");
    assert_has(&ended.stderr, "timed out after 1s while watching task 1");
    assert_has(&ended.stderr, "`nexus task wait 1` resumes watching");
}

/// Asserts that the JSON of a command names the timeout and task 1.
async fn assert_json_names_timeout(machine: &Machine, arguments: &[&str]) {
    let ended = machine.try_nexus(&[arguments, &["--timeout", "1s", "--json"]].concat()).await;
    assert_eq!(ended.code(), 6, "{ended}");
    let details = ended.json()["details"].take();
    assert_eq!([&details["reason"], &details["taskId"]], ["timed_out", "1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn timeout_only_stops_watching() {
    let mut team = team_with_clones(&[]).await;
    // The check waits only in the merge queue, where the result meets a later commit.
    let go = team.agent.signal_file("go").display().to_string();
    let check = format!("while ls cart.txt tax.txt && test ! -e '{go}'; do sleep 0.1; done");
    team.machines[DESK].add_repository(&["--max-agents", "0", "--check", &check]).await;
    team.machines[LAP].add_repository(&[]).await;
    team.agent.set_script("Cart", ADD_CART);

    team.machines[LAP].node.terminate().await;
    assert_times_out(&team.machines[DESK], &["task", "add", "Cart", "--wait"]).await;
    assert_times_out(&team.machines[DESK], &["task", "wait", "1"]).await;
    assert_json_names_timeout(&team.machines[DESK], &["task", "wait", "1"]).await;
    team.machines[LAP].node.start(&[]).await;
    let desk = &team.machines[DESK];
    desk.nexus(&["task", "wait", "1", "--timeout", "5m"]).await;
    assert_eq!(team.task("1").await.stage(), "review");
    assert_eq!(desk.try_nexus(&["task", "approve", "1", "--timeout", "1s"]).await.code(), 2);

    desk.commit("Add the tax rate", &[("tax.txt", "19")]).await;
    desk.git(&["push", "nexus", "main"]).await;
    assert_times_out(desk, &["task", "approve", "1", "--wait"]).await;
    assert_json_names_timeout(desk, &["task", "approve", "1", "--wait"]).await;
    team.agent.signal("go");
    team.wait_for_stage("1", "done").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unshared_commits_are_named_and_the_printed_commands_work() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    team.agent.set_script("Cart", ADD_CART);
    desk.commit("Add the tax rate", &[("tax.txt", "19")]).await;
    let link = desk.try_nexus(&["open", "--json"]).await.success().json();
    let session = Session::sign_in(&nexus_tests::process::text(&link["url"])).await;
    let form_note = async || session.get("/tasks?preview=yes&mode=start&project=shop").await.1;
    assert_has(&form_note().await, "that the task will lack");
    let added = command::run(in_clone(desk, &["task", "add", "Cart", "--start"])).await.success();
    assert_has(&added.stderr, "your main has 1 commit that the task will lack");
    team.wait_for_stage("1", "review").await;
    let merged = command::run(in_clone(desk, &["task", "approve", "1", "--wait"])).await.success();

    // The clone has diverged now. A to-do names its project, so any folder will do.
    desk.nexus(&["task", "add", "Later", "--todo", "--repo", "shop"]).await;
    team.agent.set_script("Later", "touch later.txt");
    let started = desk.try_nexus(&["task", "start", "2"]).await.success();
    assert_has(&started.stderr, "`git -C ");
    run_printed_git(desk, &merged.stderr).await;
    assert!(desk.read("cart.txt").is_some() && desk.read("tax.txt").is_some());
    run_printed_git(desk, &started.stderr).await;
    team.wait_for_stage("2", "review").await;

    assert!(!form_note().await.contains("will lack"));
    // A clone that is only behind has nothing to share.
    for machine in [desk, lap] {
        let quiet = command::run(in_clone(machine, &["task", "add", "Cart", "--start"])).await;
        assert!(!quiet.stderr.contains("will lack"), "{quiet}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn terminal_goes_from_a_prompt_to_an_updated_clone() {
    if let Some(why) = Terminal::missing() {
        return skip("--wait in a terminal", why);
    }
    let team = Team::with_project(&[], &["--check", "cat tax.txt"]).await;
    let desk = &team.machines[DESK];
    desk.commit("Add the tax rate", &[("tax.txt", "19")]).await;
    let script = r"case $turn in
        1) answer='Gross or net?\n\nOutcome: question' ;;
        2) echo gross > cart.txt ;;
        *) echo net > cart.txt ;; esac";
    team.agent.set_script(TITLE, script);
    let terminal = Terminal::start_and_stay(&in_clone(desk, &["task", "add", PROMPT, "--wait"]));
    terminal.answer("Include them with `git push nexus main`?", "").await;
    terminal.shows("Gross or net?").await;
    terminal.answer("[r] reply", "r").await;
    terminal.answer("Reply:", "Gross.").await;
    terminal.shows("+gross").await;
    terminal.answer("[c] request changes", "c").await;
    terminal.answer("What should change?", "Net after all.").await;
    terminal.shows("+net").await;
    terminal.shows("`cat tax.txt` passed").await;
    terminal.answer("[y] approve", "y").await;
    terminal.answer("Update your clone with `git pull nexus main`?", "").await;
    terminal.shows("exit code 0").await;
    assert_eq!(desk.read("cart.txt").unwrap(), "net\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_enter_nor_ctrl_c_decides_and_a_newer_result_is_not_approved_unseen() {
    if let Some(why) = Terminal::missing() {
        return skip("--wait in a terminal", why);
    }
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    let id = team.add_task("Cart", "await go; echo turn$turn > cart.txt", &[]).await;
    let follow = || Terminal::start_and_stay(&desk.command(&["task", "approve", &id, "--wait"]));
    let terminal = follow();
    terminal.shows("in progress on").await;
    terminal.press(&["C-c"]);
    terminal.shows("exit code 130").await;

    let terminal = follow();
    terminal.shows("in progress on").await;
    team.agent.signal("go");
    terminal.shows("[y] approve").await;
    desk.nexus(&["task", "request-changes", &id, "again"]).await;
    team.wait_for(&id, "another result", |task| task.steps("handed in").len() == 2).await;
    terminal.answer("[y] approve", "y").await;
    terminal.shows("+turn2").await;
    terminal.answer("[y] approve", "").await;
    terminal.shows("exit code 5").await;
    assert_eq!(team.task(&id).await.stage(), "review");
}

#[tokio::test(flavor = "multi_thread")]
async fn terminal_shows_each_step_of_the_agent_once() {
    if let Some(why) = Terminal::missing() {
        return skip("--wait in a terminal", why);
    }
    let team = Team::with_project(&[], &[]).await;
    let script = r#"step() {
            use="{\"type\":\"tool_use\",\"name\":\"Bash\",\"input\":{\"command\":\"$1\"}}"
            echo "{\"type\":\"assistant\",\"message\":{\"content\":[$use]}}"
        }
        step 'make cart'; await built; step 'make test'; await tested; echo cart > cart.txt"#;
    let id = team.add_task("Cart", script, &[]).await;

    let terminal = Terminal::start_and_stay(&team.machines[DESK].command(&["task", "wait", &id]));
    terminal.shows("make cart").await;
    team.agent.signal("built");
    terminal.shows("make test").await;
    team.agent.signal("tested");
    terminal.shows("+1 -0  cart.txt").await;
    assert_eq!(terminal.screen().matches("make cart").count(), 1, "{}", terminal.screen());
}

#[tokio::test(flavor = "multi_thread")]
async fn early_approval_keeps_its_comment_and_a_stray_enter_pulls_nothing() {
    if let Some(why) = Terminal::missing() {
        return skip("--wait in a terminal", why);
    }
    let team = Team::with_project(&[], &[]).await;
    let id = team.add_task("Cart", "await go; echo cart > cart.txt", &[]).await;
    let approve = in_clone(&team.machines[DESK], &["task", "approve", &id, "Well done.", "--wait"]);
    let terminal = Terminal::start_and_stay(&approve);
    terminal.shows("in progress on").await;
    team.agent.signal("go");
    terminal.shows("[y] approve").await;
    terminal.press(&["y", "Enter", "Enter"]);
    terminal.answer("Update your clone", "n").await;
    terminal.shows("to get it, run `git pull nexus main`").await;
    terminal.shows("exit code 0").await;
    assert_has(&team.task(&id).await.0.to_string(), "Well done.");
}

#[tokio::test(flavor = "multi_thread")]
async fn git_command_is_asked_again_if_the_clone_changes_during_the_question() {
    if let Some(why) = Terminal::missing() {
        return skip("--wait in a terminal", why);
    }
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    team.agent.set_script("Cart", ADD_CART);
    desk.commit("Add the tax rate", &[("tax.txt", "19")]).await;
    let terminal = Terminal::start_and_stay(&in_clone(desk, &["task", "add", "Cart", "--wait"]));
    terminal.shows("Include them with").await;
    let before = desk.commit("Add the prices", &[("prices.txt", "1")]).await;
    terminal.answer("Include them with", "y").await;
    terminal.shows("your main has 2 commits").await;
    terminal.answer("Include them with", "y").await;

    terminal.answer("[y] approve", "y").await;
    terminal.shows("Update your clone with `git pull nexus main`?").await;
    desk.git(&["switch", "--create", "other"]).await;
    terminal.answer("Update your clone with `git pull nexus main`?", "y").await;
    terminal.answer("Update your clone with `git fetch nexus main:main`?", "y").await;
    terminal.shows("exit code 0").await;
    assert_eq!(desk.git(&["rev-parse", "other"]).await, before);
    assert_eq!(desk.git(&["show", "main:cart.txt"]).await, "cart");
}

#[tokio::test(flavor = "multi_thread")]
async fn clone_is_added_only_after_a_yes() {
    if let Some(why) = Terminal::missing() {
        return skip("--wait in a terminal", why);
    }
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let add = || in_clone(desk, &["task", "add", "Cart", "--wait"]);
    let refused = command::run(add()).await;
    assert_eq!(refused.code(), 1);
    assert_has(&refused.stderr, "run `nexus repo add` first");
    assert_has(&desk.nexus(&["repo"]).await, "No repositories yet.");
    assert_has(&desk.nexus(&["task"]).await, "No tasks.");

    let terminal = Terminal::start_and_stay(&add());
    terminal.answer("run its tasks on this machine?", "y").await;
    terminal.shows("Ctrl-C only stops watching").await;
    assert_eq!(team.task("1").await.board()["project"], "shop");
}

#[tokio::test(flavor = "multi_thread")]
async fn warning_is_dismissed_for_one_person_and_a_review_is_not() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    let id = team.add_task("Cart", ADD_CART, &[]).await;
    team.wait_for_stage(&id, "review").await;
    let first_key = async || {
        let inbox = desk.try_nexus(&["inbox", "--json"]).await.success().json();
        nexus_tests::process::text(&inbox["pending"]["items"][0]["key"])
    };
    let refused = desk.try_nexus(&["inbox", "--dismiss", &first_key().await]).await;
    assert_has(&refused.stderr, "stays until it is answered");

    team.land(&id).await;
    desk.git(&["push", "--force", "nexus", "main"]).await;
    assert_has(&desk.nexus(&["inbox"]).await, "keeps commits");
    desk.nexus(&["inbox", "--dismiss", &first_key().await]).await;
    assert!(!desk.nexus(&["inbox"]).await.contains("keeps commits"));
    assert_has(&desk.node.nexus(&["inbox", "--as", "ben"]).await.stdout, "keeps commits");
}

#[tokio::test(flavor = "multi_thread")]
async fn dismissed_warning_returns_when_its_problem_occurs_again() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let remove = ["repo", "remove", PROJECT];
    lap.nexus(&remove).await;
    team.machines[MINI].nexus(&remove).await;
    team.land(&team.add_task("Cart", ADD_CART, &[]).await).await;
    assert_has(&desk.nexus(&["inbox"]).await, "single copy");
    let inbox = desk.try_nexus(&["inbox", "--json"]).await.success().json();
    let key = nexus_tests::process::text(&inbox["pending"]["items"][0]["key"]);
    desk.nexus(&["inbox", "--dismiss", &key]).await;

    // Another landing belongs to the same occurrence.
    team.land(&team.add_task("Tax", "echo 19 > tax.txt", &[]).await).await;
    assert!(!desk.nexus(&["inbox"]).await.contains("single copy"));

    lap.add_repository(&[]).await;
    lap.nexus(&remove).await;
    assert_has(&desk.nexus(&["inbox"]).await, "single copy");
}
