//! Real agents plan in a dev container, where they read the project without approvals.

use nexus_tests::containers::{BASE_IMAGE, Engine};
use nexus_tests::repos::{Link, NAMES, TeamSetup};
use nexus_tests::scripted::{Clients, Home, Model};
use serde_json::json;

use super::super::{DESK, LAP, required};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program};

const WORKERS: [(usize, Program); 2] = [(DESK, Program::Claude), (LAP, Program::CodexWithServer)];

#[tokio::test(flavor = "multi_thread")]
async fn planner_in_a_dev_container_only_reads_and_needs_no_approval() {
    let Some(clients) = required("the real clients", Clients::find()) else { return };
    let Some(engine) = required("containers", Engine::find()) else { return };
    let mut setup = TeamSetup::new(Link::Loopback);
    let folder = setup.folder().to_owned();
    let mut models = Vec::new();
    for (at, program) in WORKERS {
        let steps = json!([
            program.shell(r"grep -rh '^seven\b' /src/shop/prices.txt | head -n 1"),
            program.shell("git log --format=subject:%s"),
            program.shell("touch ~/written.txt"),
            program.shell("ls /nexus/home/written.txt"),
            {"text": r#"{"subtasks": [{"title": "Add coupons"}]}"#},
        ]);
        let home = Home::new(&folder, NAMES[at]);
        let model = Model::start(&folder, NAMES[at], &steps).await;
        // Building the command writes the client's settings.
        drop(program.command(&clients, &home, &model));
        let node = &mut setup.nodes[at];
        node.variables.extend(clients.variables(&home, &model));
        node.variables.extend(engine.environment());
        node.settings["containerEngine"] = json!("podman");
        node.settings["containerNetwork"] = json!("host");
        node.settings["containerFiles"] = json!([".codex/config.toml"]);
        models.push(model);
    }
    let team = Box::pin(setup.start_pair()).await;
    let file = json!({"image": BASE_IMAGE, "workspaceFolder": "/src/shop"}).to_string();
    team.create_project(&[(".devcontainer.json", &file), ("prices.txt", "seven euros\n")]).await;

    for ((at, program), model) in WORKERS.into_iter().zip(&models) {
        let name = program.name();
        let options = ["--devcontainer", "--agent", name, "--pass-login", name];
        team.machines[at].add_repository(&options).await;
        let id = team.add_plain_task("Support coupons", &["--plan", "--on", NAMES[at]]).await;
        let parent =
            team.wait_within(CLIENT_TIMEOUT * 2, &id, "a plan", |it| it.stage() == "review");
        let parent = parent.await;
        assert_eq!(parent.0["task"]["plan"]["proposed"][0]["title"], "Add coupons", "{parent}");
        let inputs: String = model.requests().iter().map(|it| it["input"].to_string()).collect();
        let refusal = "can only read and search";
        for words in ["seven euros", "subject:Start", refusal, "written.txt': No such file"] {
            // The quotes of `ls` depend on the locale.
            let has_words = inputs.replace('’', "'").contains(words);
            assert!(has_words, "{name} never got {words:?}: {inputs}");
        }
    }
}
