//! The sandbox of setup and check, as `nexus repo check` shows it.

mod clone_path;
mod configure;
mod memory;
mod open;
mod services;
mod trial;
mod watcher;

use std::os::unix::fs::symlink;
use std::process::Command;

use nexus_tests::command::{self, Running};
use nexus_tests::network::Network;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Machine, PROJECT, TeamSetup, write_file, write_script};
use nexus_tests::{skip, wait};
use serde_json::Value;

use super::{ADD_CART, DESK, assert_has, assert_no_failure, team_with_clones};

/// Sets the check and further options, and returns the result of `nexus repo check`.
async fn try_check(machine: &Machine, check: &str, options: &[&str]) -> Value {
    let add = ["--sandbox", "--max-agents", "0", "--check", check];
    machine.add_repository(&[&add[..], options].concat()).await;
    machine.try_nexus(&["repo", "check", PROJECT, "--json"]).await.json()
}

/// As [`try_check`], for a check that must pass in the sandbox. Returns its output.
async fn output_of(machine: &Machine, check: &str, options: &[&str]) -> String {
    let found = try_check(machine, check, options).await;
    assert!(found["result"]["passed"] == true && found["failedInSandbox"].is_null(), "{found}");
    text(&found["result"]["output"])
}

async fn wait_for_inbox(machine: &Machine, words: &str, count: usize) {
    wait::until(&format!("{count} items with {words:?}"), TIMEOUT * 2, async || {
        tokio::time::sleep(std::time::Duration::from_millis(300)).await;
        let inbox = machine.nexus(&["inbox"]).await;
        if inbox.matches(words).count() == count { Ok(()) } else { Err(inbox) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_see_toolchains_and_tags_but_only_allowed_secrets() {
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.nodes[DESK].variables.push(("SHOP_KEY".into(), "secret-variable".into()));
    let team = setup.start().await;
    team.create_project(&[]).await;
    let desk = &team.machines[DESK];
    desk.git(&["tag", "-am", "First", "v1.0"]).await;
    write_script(&desk.home().join(".nvm/tool"), "#!/bin/sh\necho toolchain");
    // A program in the PATH may lie behind several links.
    write_script(&desk.home().join("tools/v2/linked"), "#!/bin/sh\necho linked");
    symlink("v2", desk.home().join("tools/current")).unwrap();
    symlink("../tools/current/linked", desk.home().join("bin/linked")).unwrap();
    write_file(&desk.home().join(".ssh/id"), "secret-file");
    write_file(&desk.home().join(".npmrc"), "fund=false\n//a.test/:_authToken=secret-token");
    write_file(&desk.home().join(".config/mise/config.toml"), "[env]\nA_TOKEN = 'secret-of-mise'");
    let check = format!(
        "linked; ~/.nvm/tool; git describe; cat ~/.ssh/id ~/.npmrc {}/token; echo $SHOP_KEY; \
         cat ~/.config/mise/*; touch ~/new ~/.nvm/new ~/.ssh/new; touch new /tmp/new",
        desk.node.data().display()
    );
    let output = output_of(desk, &check, &[]).await;
    assert_has(&output, "linked\ntoolchain\nv1.0\n");
    assert_has(&output, "fund=false");
    assert_has(&output, "[env]");
    assert!(!output.contains("secret-"), "{output}");

    let output = output_of(desk, &check, &["--allow-path=.ssh", "--pass-env=SHOP_KEY"]).await;
    assert!(output.contains("secret-file") && output.contains("[secret]"), "{output}");
    assert!(!output.contains("secret-variable"), "{output}");
    assert_has(&desk.try_nexus(&["repo", "list"]).await.stderr, "your keys or logins");
    assert!(!output.contains(&desk.node.http().token()));
    assert!(!["new", ".nvm/new", ".ssh/new"].iter().any(|it| desk.home().join(it).exists()));
}

#[tokio::test(flavor = "multi_thread")]
async fn trial_tells_a_red_check_from_a_damaged_cache_and_from_the_sandbox() {
    let team = team_with_clones(&[("package.json", r#"{"scripts": {"test": "jest"}}"#)]).await;
    let desk = &team.machines[DESK];
    let added = desk.try_nexus(&["repo", "add", PROJECT, "--max-agents=0"]).await.success();
    assert_has(&added.to_string(), "npm test");
    assert_eq!(try_check(desk, "exit 3", &[]).await["result"]["exit_code"], 3);

    output_of(desk, "touch ~/.npm/damaged", &[]).await;
    assert_has(&output_of(desk, "ls ~/.npm", &[]).await, "damaged");
    output_of(desk, "test ! -e ~/.npm/damaged", &[]).await;

    write_file(&desk.home().join("fixture"), "");
    let found = try_check(desk, "cat ~/fixture", &["--host-checks"]).await;
    assert!(found["result"]["passed"] == true && found["failedInSandbox"].is_object(), "{found}");
    assert_has(&desk.try_nexus(&["repo", "list"]).await.to_string(), "outside the sandbox");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_that_needs_more_stays_in_the_sandbox_and_reaches_the_inbox() {
    let team = team_with_clones(&[("check", "")]).await;
    let desk = &team.machines[DESK];
    let fixture = desk.home().join("fixture").display().to_string();
    write_file(fixture.as_ref(), "");
    desk.add_repository(&["--sandbox", "--check", "touch ~/ran; sh check"]).await;
    assert_has(&desk.nexus(&["repo", "check", PROJECT]).await, "passed");
    let push = async |check: &str| {
        desk.commit("Change the check", &[("check", check)]).await;
        desk.git(&["push", "nexus", "main"]).await;
    };
    let flag = format!("nexus repo add {} --allow-path {fixture}", desk.clone_folder().display());
    let break_check = async || {
        push("cat ~/fixture").await;
        let failed = desk.try_nexus(&["repo", "check", PROJECT]).await;
        assert!(failed.code() == 1 && failed.stderr.contains("--host-checks"), "{failed}");
        wait_for_inbox(desk, &flag, 1).await;
    };
    break_check().await;
    push("true").await;
    wait_for_inbox(desk, &flag, 0).await;
    break_check().await;
    desk.nexus(&["repo", "add", PROJECT, "--allow-path", &fixture]).await;
    wait_for_inbox(desk, &flag, 0).await;
    assert_has(&desk.nexus(&["repo", "check", PROJECT]).await, "passed");
    assert!(!desk.home().join("ran").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_without_a_sandbox_runs_no_command_until_its_owner_chooses_the_host() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    write_script(&desk.home().join("bin/bwrap"), "#!/bin/sh\nexit 1");
    desk.nexus(&["repo", "add", PROJECT, "--setup=touch ~/ran", "--check=touch ~/ran"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.wait_for(&id, "the reason", |task| task.waiting().contains("--host-checks")).await;
    wait_for_inbox(desk, "cannot start tasks", 1).await;
    assert_has(&desk.try_nexus(&["repo", "check", PROJECT]).await.stderr, "--host-checks");
    assert!(!desk.home().join("ran").exists());

    desk.nexus(&["repo", "add", PROJECT, "--host-checks"]).await;
    assert_no_failure(&team.wait_for_stage(&id, "review").await);
    assert!(desk.home().join("ran").exists());

    std::fs::remove_file(desk.home().join("ran")).unwrap();
    desk.nexus(&["repo", "add", PROJECT, "--host-checks=false"]).await;
    assert_has(&desk.try_nexus(&["repo", "check", PROJECT]).await.stderr, "--host-checks");
    assert!(!desk.home().join("ran").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn temporary_fault_does_not_keep_checks_on_the_host() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let full = try_check(desk, "touch ~/ran; cat README.md > /dev/full", &["--host-checks"]).await;
    assert_has(&full.to_string(), "the disk is full");
    assert!(!desk.home().join("ran").exists());

    let found = try_check(desk, "touch ~/ran; ls ~/bin/fixed || ls ~/shop/.git/hooks", &[]).await;
    assert!(found["failedInSandbox"].is_object(), "{found}");
    std::fs::rename(desk.home().join("ran"), desk.home().join("bin/fixed")).unwrap();
    let id = team.add_plain_task("By hand", &[]).await;
    desk.nexus(&["task", "claim", &id]).await;
    desk.commit("Add a cart", &[("cart.txt", "")]).await;
    desk.git(&["push", "nexus", &format!("HEAD:refs/heads/task/{id}")]).await;
    desk.nexus(&["task", "submit", &id, "--output", "It has a cart."]).await;
    team.wait_for(&id, "its check", |task| task.code()["check"]["passed"] == true).await;
    assert!(!desk.home().join("ran").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_tool_pauses_the_worker_until_it_is_installed() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--sandbox", "--check", "shoplint"]).await;
    wait_for_inbox(desk, "needs shoplint", 1).await;
    assert_has(
        &desk.nexus(&["machine", "workers"]).await,
        "desk has paused shop: `shoplint` needs",
    );
    write_script(&desk.home().join("bin/shoplint"), "#!/bin/sh\n");
    wait_for_inbox(desk, "needs shoplint", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shell_with_a_shorter_path_keeps_the_saved_one() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    write_script(&desk.home().join("tools/shoplint"), "#!/bin/sh\n");
    for path in [format!("{}/tools:/usr/bin", desk.home().display()), "/usr/bin".to_owned()] {
        let mut add = desk.command(&["repo", "add", PROJECT, "--max-agents=0", "--check=shoplint"]);
        add.env("PATH", path);
        let _added = command::run(add).await.success();
    }
    assert_has(&desk.nexus(&["repo", "check", PROJECT]).await, "passed");
}

/// Adds the repository with the default mode, on a machine whose bubblewrap does not work.
async fn add_without_bubblewrap(machine: &Machine, options: &[&str]) {
    write_script(&machine.home().join("bin/bwrap"), "#!/bin/sh\necho no namespaces >&2; exit 1");
    let added = machine
        .try_nexus(&[&["repo", "add", PROJECT, "--host-checks"], options].concat())
        .await
        .success();
    assert_has(&added.stderr, "no namespaces");
}

#[tokio::test(flavor = "multi_thread")]
async fn tool_that_goes_missing_during_a_task_is_not_blamed_on_its_agent() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let script = format!("{ADD_CART}; rm ~/bin/shoplint");
    write_script(&desk.home().join("bin/shoplint"), "#!/bin/sh\n");
    add_without_bubblewrap(desk, &["--check", "shoplint"]).await;
    let id = team.add_task("Add a cart", &script, &[]).await;
    team.wait_for(&id, "the reason", |task| task.waiting().contains("needs shoplint")).await;
    write_script(&desk.home().join("bin/shoplint"), "#!/bin/sh\n");
    assert_no_failure(&team.wait_for_stage(&id, "review").await);
    assert_eq!(team.agent.turns(&id).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn task_can_fix_a_setup_that_fails_on_the_target_branch() {
    let team = team_with_clones(&[]).await;
    add_without_bubblewrap(&team.machines[DESK], &["--setup=cat cart.txt", "--check=true"]).await;
    let other = team.add_task("Other", "touch other.txt", &[]).await;
    let stopped = team.wait_for(&other, "its check", |it| it.code()["check"].is_object()).await;
    assert!(stopped.code()["check"]["red_base"].is_string(), "{stopped}");
    team.available().nexus(&["task", "cancel", &other, "the setup comes first"]).await;

    let desk = &team.machines[DESK];
    wait_for_inbox(desk, "cannot start tasks", 1).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    assert!(!desk.try_nexus(&["repo", "check", PROJECT]).await.status.success());
    assert_has(&team.agent.wait_for_turn(&id, 1).await.prompt, "`cat cart.txt` failed");
    assert_no_failure(&team.land(&id).await);
    assert_has(&team.machines[DESK].node.nexus(&["doctor"]).await.to_string(), "no namespaces");
}

#[tokio::test(flavor = "multi_thread")]
async fn mistyped_setup_costs_one_turn_and_no_approval() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    add_without_bubblewrap(desk, &["--check=true"]).await;
    let approved = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.wait_for_stage(&approved, "review").await;

    desk.nexus(&["repo", "add", PROJECT, "--setup=cat REDAME.md"]).await;
    let first = team.add_task("First", r"answer='Bad setup.\nOutcome: gave up'", &[]).await;
    team.wait_for_stage(&first, "review").await;
    wait_for_inbox(desk, "cannot start tasks", 1).await;
    assert_has(&desk.node.nexus(&["status"]).await.stderr, "REDAME.md");
    let second = team.add_task("Second", "touch second.txt", &[]).await;
    desk.nexus(&["task", "approve", &approved]).await;
    team.wait_for(&second, "the reason", |task| task.waiting().contains("REDAME.md")).await;
    team.wait_for(&approved, "the reason", |task| task.to_string().contains("REDAME.md")).await;
    assert!(team.agent.turns(&second).is_empty());

    desk.nexus(&["repo", "add", PROJECT, "--setup=cat README.md"]).await;
    assert_no_failure(&team.wait_for_stage(&approved, "done").await);
    assert_no_failure(&team.wait_for_stage(&second, "review").await);
    assert_has(&desk.try_nexus(&["task", "approve", &first]).await.stderr, "gave up");
    assert_eq!(team.task(&first).await.stage(), "review");
    assert_has(&desk.try_nexus(&["task", "reopen", &approved]).await.stderr, "REASON");
}

#[tokio::test(flavor = "multi_thread")]
async fn unreachable_registry_pauses_the_worker_until_it_answers() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let registry = tokio::net::TcpSocket::new_v4().unwrap();
    registry.bind(([127, 0, 0, 7], 0).into()).unwrap();
    let host = registry.local_addr().unwrap().to_string();
    let setup = format!("curl -sSm 5 --proxytunnel http://{host}/");
    desk.add_repository(&["--sandbox", "--allow-host", &host, "--setup", &setup]).await;
    wait_for_inbox(desk, "cannot reach 127.0.0.7", 1).await;
    let _listener = registry.listen(64).unwrap();
    wait_for_inbox(desk, "cannot reach", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_runs_if_the_sandbox_cannot_start() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    output_of(desk, "touch ~/ran", &[]).await;
    write_script(&desk.home().join("bin/bwrap"), "#!/bin/sh\necho no namespaces >&2; exit 1");
    let refused = desk.try_nexus(&["repo", "check", PROJECT]).await;
    assert!(!refused.status.success() && !desk.home().join("ran").exists(), "{refused}");
    assert_has(&refused.stderr, "no namespaces");
}

/// All these addresses belong to the test's own server, in the test's own network namespace.
const HOSTS: [(&str, &str); 4] = [
    ("203.0.113.7", "public.shop.test"),
    ("127.0.0.7", "loopback.shop.test"),
    ("169.254.7.7", "link.shop.test"),
    ("192.168.7.7", "private.shop.test"),
];

#[tokio::test(flavor = "multi_thread")]
async fn proxy_reaches_a_private_address_only_by_its_exact_name() {
    let mut setup = match Network::new('y') {
        Ok(network) => TeamSetup::new(Link::Namespaces(network)),
        Err(why) => return skip("network namespaces, which need root and ip", why),
    };
    let hosts = setup.folder().join("hosts");
    let wrapper = setup.folder().join("nexus");
    write_file(&hosts, &HOSTS.map(|(address, name)| format!("{address} {name}\n")).concat());
    let hosts = hosts.display();
    let binary = command::binary();
    let start = format!("mount --bind {hosts} /etc/hosts && exec {} \"$@\"", binary.display());
    write_script(&wrapper, &format!("#!/bin/sh\nexec unshare --mount sh -c '{start}' - \"$@\""));
    setup.nodes[DESK].binary = Some(wrapper);
    let addresses = HOSTS.map(|(it, _)| format!("ip address add {it}/32 dev lo; ")).concat();
    let mut serve = Command::new("ip");
    serve.args(["netns", "exec", setup.nodes[DESK].namespace.as_deref().unwrap(), "sh"]);
    serve
        .current_dir(setup.folder())
        .args(["-c", &(addresses + "exec python3 -um http.server 80")]);
    let server = Running::start(serve);
    let team = setup.start().await;
    team.create_project(&[]).await;
    let is_up = async || server.stdout().contains("Serving").then_some(()).ok_or(server.stderr());
    wait::until("the server", TIMEOUT, is_up).await;

    let desk = &team.machines[DESK];
    let targets = HOSTS.map(|(address, name)| format!("{address} {name}")).join(" ");
    let check = format!(
        "for host in {targets}; do for way in --http1.1 --proxytunnel \"--noproxy $host\"; do \
         curl -sfo /dev/null $way http://$host/ && echo $host; done; done; true"
    );
    let reached = async |options: &[&str]| {
        let output = output_of(desk, &check, options).await;
        output.lines().filter(|line| !line.contains(' ')).collect::<Vec<_>>().join(" ")
    };
    let public = "public.shop.test public.shop.test";
    assert_eq!(reached(&[]).await, "");
    assert_eq!(reached(&["--allow-host", "*.shop.test"]).await, public);
    let both = format!("{public} private.shop.test private.shop.test");
    assert_eq!(reached(&["--allow-host", "Private.Shop.Test"]).await, both);
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_reaches_commands_only_when_passed_and_is_stored_nowhere_else() {
    const VALUE: &str = "pw-4f9c1e77";
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let set = |name: &str, input: &str| {
        let command = desk.node.command(&["secret", "set", name]);
        Running::with_stdin(command, input.as_bytes()).wait(TIMEOUT)
    };
    for (name, input) in [(format!("A={VALUE}").as_str(), "x"), ("../a", "x"), ("A", "\n")] {
        let refused = set(name, input).await;
        assert!(refused.code() == 2 && !refused.stderr.contains(VALUE), "{refused}");
    }
    for name in ["NPM_TOKEN", "DATABASE_URL"] {
        let _stored = set(name, &format!("{VALUE}\r\n")).await.success();
    }
    assert_eq!(desk.node.nexus(&["secret", "list"]).await.stdout, "DATABASE_URL\nNPM_TOKEN\n");
    let check = "echo $NPM_TOKEN:${#NPM_TOKEN}:$DATABASE_URL.";
    let expected = "[secret]:11:.";
    assert_has(&output_of(desk, check, &["--pass-env=NPM_TOKEN"]).await, expected);

    desk.add_repository(&["--sandbox=false", "--agent=claude", "--max-agents=1"]).await;
    let id = team.add_task("Add a cart", "echo ${#NPM_TOKEN} > cart.txt", &[]).await;
    assert_has(&team.wait_for_stage(&id, "review").await.0.to_string(), expected);
    team.land(&id).await;
    desk.pull().await;
    assert_eq!(desk.read("cart.txt").unwrap(), "11\n");

    for name in ["NPM_TOKEN", "DATABASE_URL"] {
        let _removed = desk.node.nexus(&["secret", "remove", name]).await.success();
    }
    assert_has(&desk.try_nexus(&["repo", "list"]).await.stderr, "nexus secret set NPM_TOKEN");
    let mut search = Command::new("grep");
    search.args(["-rl", VALUE]).arg(desk.node.data());
    assert_eq!(command::run(search).await.stdout, "");
    assert!(!desk.node.log().contains(VALUE));
}
