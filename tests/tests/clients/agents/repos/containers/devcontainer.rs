//! The forms of `devcontainer.json` that public projects use, on the local base image.

use std::os::unix::fs::symlink;

use nexus_tests::command;
use nexus_tests::containers::{BASE_IMAGE, Engine};
use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Link, Machine, PROJECT, Team, TeamSetup, write_file, write_script};
use serde_json::{Value, json};

use super::super::{DESK, required};

const FILE: &str = ".devcontainer/dev/devcontainer.json";
/// A stand-in for Claude Code, which writes down what it sees.
const AGENT: &str = r#"#!/bin/sh
case "$*" in *stream-json*) ;; *) echo "2.1.0 (Claude Code)"; exit ;; esac
read -r _
echo '{"type":"control_response","response":{"subtype":"success","request_id":"policy"}}'
read -r _
session=$(cat /proc/sys/kernel/random/uuid)
echo "{\"type\":\"system\",\"subtype\":\"init\",\"session_id\":\"$session\"}"
report > seen.txt 2>&1
echo '{"type":"result","subtype":"success","is_error":false,"result":"Done. Outcome: done"}'
"#;
const REPORT: &str = r#"#!/bin/sh
echo "$(id -un) $VARIANT $MODE $FEATURE.$KEY"
cat /opt/feature /opt/by-sudo /usr/local/bin/installed steps.txt
test ! -e /host || echo "the mount exists"
grep -q '^CapBnd:.0*$' /proc/self/status || echo "the container has privileges"
"#;
/// The base image has no sudo. Like sudo, this one works only where setuid does.
const DOCKERFILE: &str = "ARG VARIANT\nENV VARIANT=$VARIANT\nCOPY bin/claude /usr/local/bin/\n\
    RUN useradd -m dev && install -m 4755 /usr/bin/env /usr/bin/sudo \
    && chmod 755 /root && chown -R dev /usr/local/bin\nFROM dev\nRUN false\n";

/// Writes a project with a feature. Its file asks for much of the host, and must get nothing.
fn write_project(desk: &Machine) -> Value {
    let clone = desk.clone_folder();
    let home = desk.home().display();
    let mounts = [format!("source={home},target=/host,type=bind")];
    write_file(&clone.join("Dockerfile"), &format!("FROM {BASE_IMAGE} AS dev\n{DOCKERFILE}"));
    write_script(&clone.join("bin/claude"), AGENT);
    write_script(&clone.join("bin/report"), REPORT);
    write_file(&clone.join("root.txt"), "by root\n");
    let tools = "#!/bin/bash -e\nset -o pipefail\nsudo install root.txt /opt/by-sudo\n\
                 seq 99999 | sudo tee /opt/numbers > /dev/null\n";
    write_script(&clone.join("scripts/tools"), tools);
    let prepare = "#!/bin/sh -e\n\"$(dirname \"$0\")/scripts/tools\"\necho script >> steps.txt\n";
    write_script(&clone.join("prepare.sh"), prepare);

    let folder = clone.join(".devcontainer/dev/tool");
    let option = json!({"type": "string", "default": ""});
    let feature = json!({
        "id": "tool", "version": "1.0.0", "options": {"word": option, "key": option},
        "containerEnv": {"FEATURE": "on"}, "privileged": true, "mounts": mounts,
        "onCreateCommand": "echo feature > ${containerWorkspaceFolder}/steps.txt",
    });
    write_file(&folder.join("devcontainer-feature.json"), &feature.to_string());
    let install = "#!/bin/sh\necho \"$WORD $_REMOTE_USER.$KEY\" > /opt/feature\n";
    write_script(&folder.join("install.sh"), install);
    // The CLI writes a file of this name.
    symlink(desk.home().join("touched"), folder.join("devcontainer-features.env")).unwrap();
    json!({
        "build": {
            "dockerfile": "../../Dockerfile", "context": "../..", "target": "dev",
            "args": {"VARIANT": "${localEnv:HOST_KEY:slim}"},
        },
        "features": {"./tool": {"word": "hello", "key": "${localEnv:HOST_KEY}"}},
        "remoteUser": "dev",
        "workspaceMount": format!("source={home},target=/src/shop,type=bind"),
        "workspaceFolder": "/src/${localWorkspaceFolderBasename}",
        "containerEnv": {"MODE": "test", "KEY": "${localEnv:HOST_KEY}"},
        "remoteEnv": {"PATH": "${containerEnv:PATH}:${containerWorkspaceFolder}/bin"},
        "initializeCommand": format!("touch {home}/touched"),
        "mounts": mounts,
        "onCreateCommand": ["sudo", "true"],
        "updateContentCommand": "${containerWorkspaceFolder}/prepare.sh",
        "postCreateCommand": {
            "system": "echo installed > /usr/local/bin/installed",
            "workspace": "echo last >> steps.txt",
        },
    })
}

async fn assert_refused(desk: &Machine, reason: &str) {
    let output = desk.try_nexus(&["repo", "add", PROJECT, "--devcontainer"]).await;
    assert!(!output.status.success() && output.stderr.contains(reason), "{output:?}");
    assert_eq!(desk.repository().await["container"]["image"], "localhost/nexus-missing");
}

async fn publish(desk: &Machine, file: &Value) {
    desk.commit("Change the dev container", &[(FILE, &file.to_string())]).await;
    desk.git(&["push", "nexus", "HEAD"]).await;
}

async fn start(engine: &Engine) -> Team {
    let mut setup = TeamSetup::new(Link::Loopback);
    let desk = &mut setup.nodes[DESK];
    desk.settings["containerEngine"] = json!("podman");
    desk.settings["containerNetwork"] = json!("none");
    desk.variables.extend(engine.environment());
    desk.variables.extend([("HOST_KEY".to_owned(), "private".to_owned())]);
    Box::pin(setup.start()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn devcontainer_gets_features_variables_and_root_steps_but_nothing_of_the_host() {
    let Some(engine) = required("containers", Engine::find()) else { return };
    let cli = command::installed("NEXUS_TEST_CLIENTS", "clients").and_then(|folder| {
        let cli = folder.join("node_modules/.bin/devcontainer").canonicalize();
        cli.map_err(|error| format!("{error}; `ops/test --install` installs it"))
    });
    let Some(cli) = required("the devcontainer CLI", cli) else { return };
    let team = Box::pin(start(&engine)).await;
    team.create_project(&[]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--image", "localhost/nexus-missing", "--agent", "claude", "--full"])
        .await;
    assert_refused(desk, "devcontainer.json").await;
    publish(desk, &json!({"dockerComposeFile": "compose.yaml"})).await;
    assert_refused(desk, "dockerComposeFile").await;

    publish(desk, &write_project(desk)).await;
    let added = desk.nexus(&["repo", "add", PROJECT, "--devcontainer", "--json"]).await;
    assert!(added.contains("to install the features"), "{added}");
    symlink(cli, desk.home().join("bin/devcontainer")).unwrap();
    // The trial of the setup waits for the builds.
    let allow = desk.command(&["repo", "add", PROJECT, "--allow-builds"]);
    drop(command::Running::start(allow).wait(TIMEOUT * 4).await.success());
    let ignored = json!(["containerEnv.KEY", "features.tool.key", "initializeCommand", "mounts"]);
    assert_eq!(desk.repository().await["container"]["ignored"], ignored);

    let id = team.add_plain_task("Look around", &[]).await;
    team.wait_within(TIMEOUT * 4, &id, "review", |task| task.stage() == "review").await;
    desk.fetch(&format!("task/{id}")).await;
    let expected = "dev slim test on.\nhello dev.\nby root\ninstalled\nfeature\nscript\nlast";
    assert_eq!(desk.git(&["show", "FETCH_HEAD:seen.txt"]).await, expected);
    assert!(!desk.home().join("touched").exists());
}
