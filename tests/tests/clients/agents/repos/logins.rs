//! Subscriptions, API keys and gateways of the real agents, in rootless Podman and an image without
//! an agent. Only the agents' own settings name the scripted models.

use std::fs;
use std::path::Path;

use nexus_tests::command::Running;
use nexus_tests::containers::{BASE_IMAGE, Engine};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Machine, NAMES, PROJECT, Task, TeamSetup, write_file};
use nexus_tests::token_server::TokenServer;
use nexus_tests::wait;
use serde_json::{Value, json};

use super::night::PROGRAMS;
use super::{DESK, LAP, RealTeam, required};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program};

/// The workers, and the login files of their agents.
const LOGINS: [(usize, &str); 2] = [(DESK, ".claude/.credentials.json"), (LAP, ".codex/auth.json")];

/// The subscriptions of a team's workers.
pub(super) struct Subscriptions(TokenServer);

impl Subscriptions {
    /// Starts a team whose agents are not logged in.
    pub(super) async fn start(
        scripts: impl FnOnce(&Path) -> [Value; 3],
    ) -> Option<(RealTeam, Self)> {
        let engine = required("containers", Engine::find())?;
        let server = TokenServer::start().await;
        let adjust = |setup: &mut TeamSetup| {
            for node in &mut setup.nodes {
                node.variables.retain(|(name, _)| !name.starts_with("ANTHROPIC_"));
                node.variables.extend([engine.environment(), server.variables()].concat());
                node.settings["containerEngine"] = json!("podman");
                node.settings["containerNetwork"] = json!("host");
                node.settings["containerEnv"] = json!(["HTTPS_PROXY", "NO_PROXY"]);
            }
        };
        let real = Box::pin(RealTeam::adjusted(PROGRAMS, scripts, adjust)).await?;
        let gateway = json!({"env": {"ANTHROPIC_BASE_URL": real.models[DESK].url()}}).to_string();
        write_file(&real.team.machines[DESK].home().join(".claude/settings.json"), &gateway);
        let file = real.team.machines[LAP].home().join(".codex/config.toml");
        let settings = fs::read_to_string(&file).unwrap();
        let settings = settings.replace("wire_api", "requires_openai_auth = true\nwire_api");
        write_file(&file, &format!("chatgpt_base_url = {:?}\n{settings}", server.url));
        Some((real, Self(server)))
    }

    pub(super) fn log_in(&self, real: &RealTeam) {
        for (at, file) in LOGINS {
            let target = real.team.machines[at].home().join(file);
            fs::copy(self.0.first_login(PROGRAMS[at].name()), target).unwrap();
        }
    }

    /// Checks that each host has the valid refresh token, and its model got only renewed tokens.
    pub(super) async fn assert_logged_in(&self, real: &RealTeam) {
        for (at, file) in LOGINS {
            wait::until("the valid refresh token on the host", TIMEOUT, async || {
                let valid = self.0.valid_token(PROGRAMS[at].name()).unwrap();
                let login = fs::read_to_string(real.team.machines[at].home().join(file)).unwrap();
                if login.contains(&format!("{valid:?}")) { Ok(()) } else { Err(login) }
            })
            .await;
            let requests = real.models[at].requests();
            assert!(requests.iter().all(|request| text(&request["key"]).ends_with(".renewed")));
        }
    }
}

/// Adds the repository on a machine that passes its login, and returns the command's output.
pub(super) async fn add_worker(real: &RealTeam, at: usize, options: &[&str]) -> String {
    let name = PROGRAMS[at].name();
    let add = ["repo", "add", PROJECT, "--agent", name, "--pass-login", name, "--full", "--json"];
    real.team.machines[at].nexus(&[&add[..], &["--max-agents=2"], options].concat()).await
}

async fn set_secret(machine: &Machine, name: &str, value: &str) {
    let command = machine.node.command(&["secret", "set", name]);
    let _stored = Running::with_stdin(command, value.as_bytes()).wait(TIMEOUT).await.success();
}

/// Returns jobs that print all logins that they can read.
fn scripts(_folder: &Path) -> [Value; 3] {
    PROGRAMS.map(|program: Program| {
        let job = |job: usize| {
            let look = format!("cat ~/.c*/auth.json ~/.claude/.cred*; echo x > job{job}.txt");
            (format!("Job {job}."), json!([program.shell(&look), {"text": "Finished."}]))
        };
        (1..=6).map(job).collect::<Value>()
    })
}

async fn add_job(real: &RealTeam, job: usize, at: usize) -> String {
    real.team.add_plain_task(&format!("Job {job}."), &["--on", NAMES[at]]).await
}

async fn wait_for_result(real: &RealTeam, id: &str) -> Task {
    real.team.wait_within(CLIENT_TIMEOUT * 2, id, "review", |it| it.stage() == "review").await;
    real.wait_for_review(id, "Finished.").await
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_use_subscriptions_keys_and_gateways_and_the_hosts_stay_logged_in() {
    let Some((real, logins)) = Box::pin(Subscriptions::start(scripts)).await else { return };
    let desk = &real.team.machines[DESK];
    let lap = &real.team.machines[LAP];
    let moved = json!({"CLAUDE_CONFIG_DIR": "/tmp/claude", "CODEX_HOME": "/tmp"});
    let file = json!({"image": BASE_IMAGE, "containerEnv": moved}).to_string();
    real.team.create_project(&[(".devcontainer/devcontainer.json", file.as_str())]).await;
    let check = "--check=echo token=${NPM_TOKEN:?}";
    let options = ["--devcontainer", "--pass-env=NPM_TOKEN", "--setup=: ${NPM_TOKEN:?}", check];
    for at in [DESK, LAP] {
        set_secret(&real.team.machines[at], "NPM_TOKEN", "npm-4f9c1e77").await;
        let added = add_worker(&real, at, &options).await;
        assert!(added.contains("found no login") && added.contains("uses the gateway"), "{added}");
    }

    // Without a login, tasks wait behind one Inbox item.
    let mut ids = vec![add_job(&real, 1, DESK).await, add_job(&real, 2, DESK).await];
    wait::until("the item about the login", CLIENT_TIMEOUT, async || {
        let inbox = desk.nexus(&["inbox"]).await;
        if inbox.matches("was refused").count() == 1 { Ok(()) } else { Err(inbox) }
    })
    .await;
    logins.log_in(&real);
    ids.extend([add_job(&real, 3, LAP).await, add_job(&real, 4, LAP).await]);
    for (id, machine) in ids.iter().zip([desk, desk, lap, lap]) {
        let task = wait_for_result(&real, id).await;
        assert!(task.0.to_string().contains("token=[secret]"), "{task}");
        let agent = text(&task.board()["owner"]["id"]);
        let show = ["sessions", agent.split_once(':').unwrap().1, "--json"];
        assert!(machine.node.nexus(&show).await.success().stdout.contains("Finished."));
    }
    logins.assert_logged_in(&real).await;
    for at in [DESK, LAP] {
        assert!(!real.first_input(at, ".renewed").contains("refresh-c"));
    }
    // The agents have printed their access tokens, and the checkpoints have reached other workers.
    for machine in [desk, lap] {
        let dump = "for repo in repos/*.git; do git -C $repo cat-file --batch-all-objects --batch; \
                    done | tr -cd '[:print:]'";
        let mut command = std::process::Command::new("sh");
        command.args(["-c", dump]).current_dir(machine.node.data());
        let objects = nexus_tests::command::run(command).await.success().stdout;
        assert!(objects.contains("accessToken") && objects.contains("access_token"));
        assert!(!objects.contains(".renewed"), "{} has an access token", machine.name());
    }

    // Codex's app server ignores this variable, in a container and on the host.
    let login = lap.home().join(".codex/auth.json");
    fs::remove_file(&login).unwrap();
    for (job, place) in [(5, "--devcontainer"), (6, "--no-container")] {
        set_secret(lap, "OPENAI_API_KEY", &format!("sk-key-{job}")).await;
        add_worker(&real, LAP, &[place]).await;
        wait_for_result(&real, &add_job(&real, job, LAP).await).await;
        let last = real.models[LAP].requests().pop().unwrap();
        assert_eq!(last["key"], format!("Bearer sk-key-{job}"));
    }
    assert!(!login.exists());
}
