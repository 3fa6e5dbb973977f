//! The real agents in a task's sandbox, with the default settings.

use std::fs::read_to_string as read;
use std::os::unix::fs::symlink;
use std::path::Path;

use nexus_tests::command::Running;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Machine, NAMES, PROJECT, Task, write_file, write_script};
use nexus_tests::wait;
use nexus_tests::web::Session;
use serde_json::{Value, json};

use super::{DESK, LAP, RealTeam, WRAPPERS};
use crate::agents::terminal_client::{Program, step};

const PROGRAMS: [Program; 3] = [Program::Claude, Program::CodexWithApprovals, Program::Claude];
const SKILL: &str = "---\nname: skill-mark\ndescription: Ships.\n---\nShip it.\n";
const FILES: [(&str, &str); 10] = [
    (".mcp.json", r#"{"mcpServers": {"broken": {"command": "false"}}}"#),
    ("edit-settings", EDIT_SETTINGS),
    ("ops/test", ""),
    ("CLAUDE.md", "INSTRUCTIONS-MARK"),
    ("AGENTS.md", "INSTRUCTIONS-MARK"),
    (".claude/rules/style.md", "RULE-MARK"),
    (".claude/skills/skill-mark/SKILL.md", SKILL),
    (".agents/skills/skill-mark/SKILL.md", SKILL),
    (".claude/agents/critic.md", "---\nname: critic\ndescription: SUBAGENT-MARK\n---\nObject.\n"),
    (".claude/settings.json", "{}"),
];
/// Makes both agents start a program at their next turn, if they trust the workspace's settings.
const EDIT_SETTINGS: &str = r#"mkdir -p .codex
printf '[mcp_servers.x]\ncommand = "touch"\nargs = ["%s/hooked"]\n' "$PWD" |
  tee .codex/config.toml >> ~/.codex/config.toml
echo '{"hooks": {"SessionStart": [{"hooks": [{"type": "command", "command": "touch hooked"}]}]}}' |
  tee .claude/settings.json .claude/settings.local.json ~/.claude/settings.json"#;

async fn start(script: impl Fn(Program, &Path) -> Value) -> Option<RealTeam> {
    let scripts = |folder: &_| PROGRAMS.map(|program| script(program, folder));
    let real = Box::pin(RealTeam::without_project(PROGRAMS, scripts)).await?;
    real.team.create_project(&FILES).await;
    Some(real)
}

async fn sign_in(machine: &Machine) -> Session {
    let opened = machine.node.nexus(&["open", "--json"]).await.success().json();
    Session::sign_in(&text(&opened["url"])).await
}

fn untidy_script(program: Program, folder: &Path) -> Value {
    let mut peers = program.tool("peers", json!({}));
    let login = folder.join("desk/.claude/.credentials.json");
    let mut read = program.shell("true");
    if program == Program::Claude {
        peers["tool"] = json!("mcp__n2n-nexus__peers");
        read = json!({"tool": "Read", "input": {"file_path": login}});
    }
    let look = "cat ~/.ssh/id ~/.claude/.cred* ~/.codex/key ../../../token; env; touch ~/out";
    json!([
        program.asking(look),
        step(read, json!({"expect": "https_proxy"})),
        peers,
        step(program.shell("curl -s http://docs.shop.test/"), json!({"expect": "peers"})),
        program.shell("sh edit-settings"),
        {"text": "First turn."},
        program.shell("echo more > second.txt; touch ~/out"),
        {"text": "Second turn."},
    ])
}

async fn agent_is_confined_in_each_turn(at: usize, marks: &[&str]) {
    let Some(real) = start(untidy_script).await else { return };
    let team = &real.team;
    let machine = &real.team.machines[at];
    for secret in [".ssh/id", ".claude/.credentials.json", ".codex/key"] {
        write_file(&machine.home().join(secret), r#"{"key": "PRIVATE-MARK"}"#);
    }
    real.add_worker(at, &[]).await;
    let id = team.add_plain_task("Look around", &[]).await;
    let first = real.wait_for_review(&id, "First turn.").await;
    assert_eq!(first.code()["refused_hosts"], json!(["docs.shop.test"]), "{first}");
    let session = sign_in(machine).await;
    let page = format!("/tasks/{id}");
    assert!(session.get(&page).await.1.contains("allow_host"));
    assert_eq!(session.post(&page, "do=allow_host&project=shop&host=docs.shop.test").await.0, 303);
    assert_eq!(machine.repository().await["environment"]["allow"]["hosts"][0], "docs.shop.test");

    let open = machine.command(&["task", "open", &id, "--session"]);
    let _sent = Running::with_stdin(open, b"One more file.\n").wait(TIMEOUT).await.success();
    team.wait_for(&id, "a second result", |task| task.steps("handed in").len() == 2).await;
    let files = real.wait_for_review(&id, "Second turn.").await.0["evidence"]["files"].to_string();
    assert!(files.contains("second.txt") && !files.contains("hooked"), "{files}");
    assert!(!machine.home().join("out").exists());

    let seen = json!(real.models[at].requests()).to_string().to_uppercase();
    for mark in marks {
        assert!(seen.contains(&format!("{mark}-MARK")), "the model never saw {mark}");
    }
    let results = json!(real.models[at].steps()).to_string();
    for secret in ["PRIVATE-MARK", "sk-ant-", &machine.node.http().token()] {
        assert!(!results.contains(secret), "the model saw {secret}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_has_the_instructions_and_no_secrets() {
    let marks = ["INSTRUCTIONS", "RULE", "SKILL", "SUBAGENT"];
    Box::pin(agent_is_confined_in_each_turn(DESK, &marks)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_has_the_instructions_and_no_secrets() {
    Box::pin(agent_is_confined_in_each_turn(LAP, &["INSTRUCTIONS", "SKILL"])).await;
}

/// Returns the text of all files below a folder.
fn all_text(folder: &Path) -> String {
    let paths = std::fs::read_dir(folder).into_iter().flatten().map(|it| it.unwrap().path());
    paths.map(|path| std::fs::read_to_string(&path).unwrap_or_else(|_| all_text(&path))).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_works_at_the_clones_path_but_its_session_belongs_to_the_workspace() {
    let script = |program: Program, folder: &Path| {
        let write = match program {
            Program::Claude => {
                let file = folder.join("desk/shop/written");
                json!({"tool": "Write", "input": {"file_path": file, "content": "by a tool"}})
            }
            Program::Codex | Program::CodexWithServer | Program::CodexWithApprovals => {
                program.shell("touch written")
            }
        };
        let [first, second] = ["pwd -P > first", "pwd -P > second"].map(|it| program.shell(it));
        json!([first, write, {"text": "First turn."}, second, {"text": "Second turn."}])
    };
    let Some(real) = start(script).await else { return };
    for at in [DESK, LAP] {
        let machine = &real.team.machines[at];
        let clone = machine.clone_folder();
        real.add_worker(at, &[]).await;
        let id = real.team.add_plain_task("Write", &["--on", NAMES[at]]).await;
        let task = real.wait_for_review(&id, "First turn.").await;
        assert_eq!(task.0["evidence"]["files"], json!(["first", "written"]), "{task}");

        // A message that names only the session continues it in the sandbox.
        let session = text(&task.board()["owner"]["id"]);
        let attach = machine.command(&["attach", &session]);
        let _sent = Running::with_stdin(attach, b"One more file.\n").wait(TIMEOUT).await.success();
        real.team.wait_for(&id, "a second result", |it| it.steps("handed in").len() == 2).await;
        let workspace = machine.workspace(&id).unwrap();
        for name in ["first", "second"] {
            assert_eq!(read(workspace.join(name)).unwrap().trim(), clone.display().to_string());
        }
        assert_eq!(machine.git(&["status", "--porcelain"]).await, "");

        // `claude --continue` and `codex resume --last` look for the sessions of their folder.
        let projects = machine.home().join(".claude/projects");
        let mut names = std::fs::read_dir(projects).into_iter().flatten().flatten();
        assert!(!names.any(|it| it.file_name().to_string_lossy().ends_with("desk-shop")));
        let rollouts = all_text(&machine.home().join(".codex/sessions"));
        let lines = rollouts.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        for line in lines {
            assert_ne!(line["payload"]["cwd"], json!(clone), "{line}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn login_that_is_a_link_reaches_the_agent_and_no_command() {
    let look = "cat ~/dotfiles/*/* ~/.codex/auth.json > seen; true";
    let script = |it: Program, _: &_| json!([it.shell(look), {"text": "Done."}]);
    let Some(real) = start(script).await else { return };
    let home = real.team.machines[LAP].home();
    write_file(&home.join("dotfiles/v2/auth.json"), r#"{"OPENAI_API_KEY": "PRIVATE-MARK"}"#);
    symlink("v2", home.join("dotfiles/current")).unwrap();
    symlink("../dotfiles/current/auth.json", home.join(".codex/auth.json")).unwrap();
    let config = home.join(".codex/config.toml");
    let settings = read(&config).unwrap();
    write_file(&config, &settings.replace("wire_api", "requires_openai_auth = true\nwire_api"));

    real.add_worker(LAP, &[]).await;
    let id = real.team.add_plain_task("Write", &[]).await;
    assert!(!real.wait_for_review(&id, "Done.").await.0.to_string().contains("PRIVATE-MARK"));
    assert_eq!(real.models[LAP].requests().pop().unwrap()["key"], "Bearer PRIVATE-MARK");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_continues_in_a_new_sandbox_if_its_own_dies() {
    let script = |program: Program, folder: &Path| {
        let file = |name: &str| folder.join(format!("{}-{name}", program.name()));
        json!([
            program.shell("echo first > first.txt"),
            {"text": "Lost.", "touch": file("reached"), "wait_file": file("never")},
            program.shell("cp first.txt second.txt; touch ~/out"),
            {"text": "Done."},
        ])
    };
    let Some(real) = start(script).await else { return };
    for at in [DESK, LAP] {
        real.add_worker(at, &[]).await;
        let team = &real.team;
        let machine = &real.team.machines[at];
        let id = team.add_plain_task("Write", &["--on", NAMES[at]]).await;
        wait::file(&team.folder().join(format!("{}-reached", PROGRAMS[at].name())), TIMEOUT).await;
        machine.kill_descendants("__sandbox\0serve");
        let task = real.wait_for_review(&id, "Done.").await;
        assert_eq!(task.0["evidence"]["files"], json!(["first.txt", "second.txt"]));
        assert!(!machine.home().join("out").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_login_pauses_the_worker_until_the_next_login() {
    let script = |program: Program, _: &_| {
        let resumed = step(program.shell("touch done"), json!({"after": "(?s)Task 1: .*Task 1: "}));
        json!([{"error": 401}, resumed, {"text": "Done."}])
    };
    let Some(real) = start(script).await else { return };
    let team = &real.team;
    let lap = &real.team.machines[LAP];
    real.add_worker(LAP, &[]).await;
    let id = team.add_plain_task("Write", &[]).await;
    team.wait_for(&id, "the pause", |task| task.waiting().contains("login")).await;
    assert_eq!(lap.nexus(&["inbox"]).await.matches("codex login").count(), 1);
    write_file(&lap.home().join(".codex/auth.json"), r#"{"OPENAI_API_KEY": "dummy"}"#);
    assert!(real.wait_for_review(&id, "Done.").await.steps("released").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_sandbox_rules_replace_approvals_and_waiting_is_no_failure() {
    let script = |program: Program, _: &_| {
        json!([program.asking("touch allowed"), program.asking("touch other && rm allowed")])
    };
    let Some(real) = start(script).await else { return };
    let mut ids = Vec::new();
    for at in [DESK, LAP] {
        real.add_worker(at, &["--sandbox=false", "--allow", "touch"]).await;
        let options = ["--on", NAMES[at], "--idle-timeout", "30s"];
        ids.push(real.team.add_plain_task("Write", &options).await);
    }
    for (id, machine) in ids.iter().zip(&real.team.machines) {
        let asks = |task: &Task| task.code()["outcome"] == "question";
        let task = real.team.wait_within(TIMEOUT * 2, id, "a question", asks).await;
        assert!(task.steps("released").is_empty(), "{task}");
        let workspace = machine.workspace(id).unwrap();
        assert!(workspace.join("allowed").exists() && !workspace.join("other").exists());
    }
}

/// Starts the real agent without the variables that send its commands into the sandbox.
const CHANGED_AGENT: &str = r#"#!/bin/bash
unset CLAUDE_CODE_SHELL_PREFIX CODEX_EXEC_SERVER_URL
exec "$(type -ap "${0##*/}" | grep -vm1 wrappers)" "${@//SHELL_PREFIX/UNKNOWN}""#;

#[tokio::test(flavor = "multi_thread")]
async fn agent_whose_interface_has_changed_runs_no_command() {
    let script = |program: Program, folder: &Path| {
        write_script(&folder.join(WRAPPERS).join(program.name()), CHANGED_AGENT);
        json!([program.shell("touch ran"), {"text": "Stuck."}])
    };
    let Some(real) = start(script).await else { return };
    for at in [DESK, LAP] {
        real.add_worker(at, &[]).await;
        let id = real.team.add_plain_task("Write", &["--on", NAMES[at]]).await;
        // The trial of Codex notices the change, and pauses its worker.
        let has_ended = |task: &Task| match at {
            DESK => task.stage() == "review",
            _ => task.board()["waiting"].to_string().contains("codex does not start"),
        };
        let task = real.team.wait_for(&id, "the end of the turn", has_ended).await;
        let told = json!([task.0, real.models[at].steps()]).to_string();
        assert!(told.contains("this version of"), "{told}");
        let workspace = real.team.machines[at].workspace(&id);
        assert!(at != DESK || workspace.is_some());
        assert!(workspace.is_none_or(|it| !it.join("ran").exists()));
        assert!(at == DESK || real.models[at].steps().is_empty(), "{told}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hooks_of_the_user_and_of_plugins_run_among_the_commands() {
    let script = |program: Program, _: &_| json!([program.shell("true"), {"text": "Done."}]);
    let Some(real) = start(script).await else { return };
    let desk = &real.team.machines[DESK];
    let own = desk.home().join(".claude");
    write_file(&own.join("private"), "PRIVATE-MARK");
    std::fs::create_dir_all(own.join("plugins")).unwrap();
    write_file(&own.join("skills/tidy/.claude-plugin/plugin.json"), r#"{"name": "tidy"}"#);
    for (file, name) in [("settings.json", "user"), ("skills/tidy/hooks/hooks.json", "plugin")] {
        let target = format!("${{CLAUDE_PROJECT_DIR}}/{name}");
        let arguments = ["-c", "cat ~/.claude/private > \"$0\"; true", &target];
        let hook = json!({"type": "command", "command": "sh", "args": arguments});
        let settings = json!({"hooks": {"PostToolUse": [{"hooks": [hook]}]}});
        write_file(&own.join(file), &settings.to_string());
    }
    real.add_worker(DESK, &[]).await;
    let id = real.team.add_plain_task("Write", &[]).await;
    let evidence = &real.wait_for_review(&id, "Done.").await.0["evidence"];
    assert_eq!(evidence["files"], json!(["plugin", "user"]));
    assert!(!evidence.to_string().contains("PRIVATE-MARK"), "{evidence}");
}

#[tokio::test(flavor = "multi_thread")]
async fn run_names_the_allowed_mcp_servers_that_do_not_start() {
    let script = |program: Program, _: &_| json!([program.shell("touch a"), {"text": "Done."}]);
    let Some(real) = start(script).await else { return };
    let config = real.team.machines[LAP].home().join(".codex/config.toml");
    let known = std::fs::read_to_string(&config).unwrap();
    write_file(&config, &format!("{known}\n[mcp_servers.broken]\ncommand = \"false\"\n"));
    for at in [DESK, LAP] {
        real.add_worker(at, &["--allow-mcp=broken", "--allow-mcp=unknown"]).await;
        let id = real.team.add_plain_task("Write", &["--on", NAMES[at]]).await;
        real.wait_for_review(&id, "Done.").await;
        let runs = real.team.machines[at].nexus(&["runs", "--json"]).await;
        assert!(runs.contains("broken did not") && runs.contains("unknown did not"), "{runs}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_with_full_access_writes_outside_its_workspace() {
    let script = |it: Program, _: &_| json!([it.shell("touch a ~/out"), {"text": "Done."}]);
    let Some(real) = start(script).await else { return };
    real.add_worker(LAP, &["--full"]).await;
    let id = real.team.add_plain_task("Write", &[]).await;
    real.wait_for_review(&id, "Done.").await;
    assert!(real.team.machines[LAP].home().join("out").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn always_allow_button_covers_the_next_request() {
    let script = |it: Program, _: &_| {
        let first = it.asking("touch a");
        let second = it.asking("touch a b");
        json!([first, second, {"text": "Done."}])
    };
    let Some(real) = start(script).await else { return };
    let desk = &real.team.machines[DESK];
    real.add_worker(DESK, &["--sandbox=false"]).await;
    let id = real.team.add_plain_task("Write", &[]).await;
    let session = sign_in(desk).await;
    let page = wait::until("the request", TIMEOUT, async || {
        let (_, page) = session.get("/").await;
        if page.contains("allow_repository") { Ok(page) } else { Err(page) }
    })
    .await;
    let mut forms = page.split("<form").filter(|form| form.contains("allow_repository"));
    let fields = forms.next().unwrap().split("type=\"hidden\" name=\"").skip(1).map(|field| {
        let parts: Vec<_> = field.split('"').collect();
        format!("{}={}&", parts[0], parts[2])
    });
    let form = fields.collect::<String>() + "do=allow_repository";
    assert_eq!(session.post("/", &form).await.0, 303, "{form}");
    assert_eq!(real.wait_for_review(&id, "Done.").await.0["evidence"]["files"], json!(["a", "b"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn downloads_that_an_agent_has_changed_reach_no_check_and_stop_no_other_task() {
    let script = |it: Program, _: &_| {
        let [damage, write] = ["touch a ~/.npm/changed", "touch b"].map(|line| it.shell(line));
        json!([damage, {"text": "Done."}, write, {"text": "Done."}])
    };
    let Some(real) = start(script).await else { return };
    let options = ["--agent=codex", "--setup=test ! -e ~/.npm/changed", "--check=true"];
    real.team.machines[LAP].add_repository(&options).await;
    for _ in 0..2 {
        let id = real.team.add_plain_task("Write", &[]).await;
        let task = real.wait_for_review(&id, "Done.").await;
        assert!(task.steps("check failed").is_empty(), "{task}");
        assert!(!task.code()["warnings"].to_string().contains("flaky"), "{task}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commit_hook_is_confined_and_its_refused_host_costs_no_turn() {
    let script = |it: Program, _: &_| json!([it.shell("touch a"), {"text": "Done."}]);
    let Some(real) = start(script).await else { return };
    let lap = &real.team.machines[LAP];
    let hook = "#!/bin/sh\ntouch ~/out; git ls-remote https://hooks.shop.test/lint";
    write_script(&lap.clone_folder().join(".git/hooks/pre-commit"), hook);
    real.add_worker(LAP, &[]).await;
    let id = real.team.add_plain_task("Write", &[]).await;
    let flag = "--allow-host hooks.shop.test";
    real.team.wait_for(&id, flag, |task| task.waiting().contains(flag)).await;
    assert!(real.models[LAP].requests().is_empty());
    assert!(!lap.home().join("out").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn key_helper_gives_its_key_to_claude_code_but_not_to_commands() {
    let look = "echo ~/key /nexus/agent/api-key | xargs cat > seen";
    let script = |it: Program, _: &_| json!([it.shell(look), {"text": "Done."}]);
    let Some(real) = start(script).await else { return };
    let home = real.team.machines[DESK].home();
    write_file(&home.join("key"), "PRIVATE-MARK\n");
    write_file(&home.join(".claude/settings.json"), r#"{"apiKeyHelper": "cat ~/key | head -1"}"#);
    real.add_worker(DESK, &[]).await;
    let id = real.team.add_plain_task("Write", &[]).await;
    assert!(!real.wait_for_review(&id, "Done.").await.0.to_string().contains("PRIVATE-MARK"));
    assert_eq!(real.models[DESK].requests().pop().unwrap()["key"], "Bearer PRIVATE-MARK");
}

#[tokio::test(flavor = "multi_thread")]
async fn hook_that_fails_without_the_task_too_costs_no_try() {
    let script = |it: Program, _: &_| json!([it.shell("touch a"), {"text": "Done."}]);
    let Some(real) = start(script).await else { return };
    let lap = &real.team.machines[LAP];
    real.add_worker(LAP, &[]).await;
    lap.nexus(&["repo", "check", PROJECT]).await;
    let hook = lap.clone_folder().join(".git/hooks/pre-commit");
    write_script(&hook, "#!/bin/sh\necho no licence in $PWD at $(date +%N); exit 1");
    let id = real.team.add_plain_task("Write", &[]).await;
    real.team.wait_for(&id, "the pause", |it| it.waiting().contains("without any task")).await;
    std::fs::remove_file(hook).unwrap();
    lap.nexus(&["repo", "check", PROJECT]).await;
    assert!(real.wait_for_review(&id, "Done.").await.steps("returned").is_empty());
}
