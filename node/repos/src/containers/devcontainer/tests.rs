//! Tests of reading `devcontainer.json`, and a comparison with the reference CLI.
//!
//! The comparison needs `devcontainer` in the `PATH`, and a folder with one folder per project:
//!
//! ```text
//! NEXUS_TEST_DEVCONTAINERS=FOLDER cargo test -p nexus-node-repos -- --ignored --nocapture public
//! ```

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::*;

fn parse(text: &str) -> Result<Devcontainer, String> {
    Devcontainer::parse(text, ".devcontainer/devcontainer.json", "shop")
}

/// Parses a file with an image and these further keys.
fn with_image(mut keys: Value) -> Devcontainer {
    keys["image"] = json!("dev");
    parse(&keys.to_string()).unwrap()
}

#[test]
fn devcontainer_cannot_reach_the_host() {
    let file = parse(
        r#"{
            // A comment, and trailing commas.
            "name": "Shop", "image": "shop/dev:1", "privileged": true,
            "mounts": ["source=/,target=/host,type=bind"], "runArgs": ["--pid=host"],
            "initializeCommand": "touch /tmp/ran", "remoteUser": "${localEnv:USER}",
            "containerEnv": {"MODE": "${env:PATH:test}", "KEY": "${localEnv:API_KEY}", "A B": "c",},
            "remoteEnv": {"KEY": "${localEnv:PATH}"},
            "workspaceMount": "source=/,target=/nexus/run,type=bind",
        }"#,
    )
    .unwrap();
    assert_eq!(file.source, ImageSource::Name("shop/dev:1".into()));
    assert_eq!(json!(file.environment(&Value::Null).variables), json!({"MODE": "test"}));
    let ignored = "containerEnv.A B, containerEnv.KEY, initializeCommand, mounts, privileged, \
                   remoteEnv.KEY, remoteUser, runArgs, workspaceMount";
    assert_eq!(file.ignored.join(", "), ignored);
    assert_eq!(file.before(None), None);
}

#[test]
fn features_get_no_host_variables_or_privileges() {
    let file = with_image(json!({"features": {
        "./tool": {"key": "${localEnv:PATH}", "version": "${localEnv:VERSION:2}"},
        "registry.example.com/features/docker-in-docker:2": {},
    }}));
    assert_eq!(json!(file.features), json!({"./tool": {"version": "2"}}));
    assert_eq!(file.ignored, ["features.docker-in-docker", "features.tool.key"]);
}

#[test]
fn build_paths_are_relative_to_the_file() {
    let text = r#"{"build": {"dockerfile": "./Dockerfile", "context": "..", "target": "dev",
        "args": {"NODE": "22"}, "options": ["--volume=/:/host"]}}"#;
    let file = parse(text).unwrap();
    let ImageSource::Build(build) = &file.source else { panic!("{file:?}") };
    assert_eq!((build.path.as_str(), build.context.as_str()), (".devcontainer/Dockerfile", ""));
    assert_eq!((build.arguments.len(), build.target.as_deref()), (1, Some("dev")));
    assert_eq!(file.ignored, ["build.options"]);
}

#[test]
fn commands_run_in_order_before_the_setup() {
    let text = r#"{"image": "dev", "postCreateCommand": {"a": ["npm", "ci"]},
        "onCreateCommand": "make # all"}"#;
    let expected = "/bin/sh -c 'make # all' && /bin/sh -c 'npm ci' && /bin/sh -c true";
    assert_eq!(parse(text).unwrap().before(Some("true".into())).unwrap(), expected);
}

#[test]
fn unusable_files_are_refused_with_the_reason() {
    for (text, reason) in [
        (r#"{"dockerComposeFile": "compose.yml", "image": "dev"}"#, "not supported"),
        (r#"{"name": "Shop"}"#, "give image"),
        (r#"{"build": {"dockerfile": "../../Dockerfile"}}"#, "not a path inside"),
        (r#"{"dockerFile": "Dockerfile", "context": "/home"}"#, "not a path inside"),
        (r#"{"image": "dev", "postCreateCommand": 1}"#, "must be a string"),
        (r#"{"image": "dev", "onCreateCommand": "rm -r ${localEnv:OUT}/a"}"#, "variable \"OUT\""),
        (r#"{"image": "dev:${env:TAG}"}"#, "variable \"TAG\""),
        (r#"{"image": "--help"}"#, "invalid image"),
        (r#"{"image": "dev", "features": {"../tool": {}}}"#, "below .devcontainer"),
        (r#"{"image": "dev", "features": {"/tool": {}}}"#, "not a path inside"),
    ] {
        assert!(parse(text).unwrap_err().contains(reason), "{text}");
    }
    parse("[").unwrap_err();
}

#[test]
fn file_in_a_named_folder_is_found() {
    let chosen = |folders: &[&str]| {
        let paths = folders.iter().map(|it| format!("{FOLDER}/{it}devcontainer.json"));
        choose(&paths.collect::<Vec<_>>()).map(str::to_owned)
    };
    assert_eq!(chosen(&["go/", "go/deep/"]).unwrap(), ".devcontainer/go/devcontainer.json");
    assert_eq!(chosen(&["go/", ""]).unwrap(), ".devcontainer/devcontainer.json");
    assert_eq!(chosen(&["", "nexus/"]).unwrap(), OWN_PLACE);
    assert!(chosen(&["go/", "rust/"]).unwrap_err().contains("several"));
    assert!(chosen(&[]).unwrap_err().contains("has no"));
}

#[test]
fn workspace_variables_name_the_mounted_workspace() {
    let named = "/src/${localWorkspaceFolderBasename}";
    for (mut keys, mount, expected) in [
        (json!({}), "/workspaces/shop", "rm -rf /workspaces/shop/build"),
        (json!({"workspaceFolder": "/"}), "/workspaces/shop", "rm -rf /workspaces/shop/build"),
        (json!({"workspaceFolder": "/app/"}), "/app", "rm -rf /app/build"),
        (
            json!({"workspaceMount": "src=..,dst=/src", "workspaceFolder": named}),
            "/src/shop",
            "rm -rf /src/shop/build",
        ),
        (
            json!({"workspaceMount": "source=.,target=/src", "workspaceFolder": "/src/web"}),
            "/src",
            "cd ./web || exit; rm -rf /src/web/build",
        ),
    ] {
        keys["postCreateCommand"] = json!("rm -rf ${containerWorkspaceFolder}/build");
        let file = with_image(keys);
        assert_eq!(file.workspace_mount(), mount);
        assert_eq!(file.before(None).unwrap(), expected);
    }
}

#[test]
fn commands_read_the_variables_of_the_container() {
    let file = with_image(json!({
        "onCreateCommand": ["echo", "<${containerEnv:WORD}>", "$WORD"],
        "postCreateCommand": "echo ${containerEnv:UNSET:none} ${WORD}",
    }));
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(file.before(None).unwrap()).env_clear().env("WORD", "a b");
    assert_eq!(shell.output().unwrap().stdout, b"<a b> $WORD\nnone a b\n");
}

#[test]
fn file_is_merged_with_the_label_of_its_image() {
    let label = json!([{"remoteUser": "vscode", "containerEnv": {"A": "image", "B": "image"}}]);
    let labels = json!({"devcontainer.metadata": label.to_string()});
    let config = json!({"User": "root", "Env": ["PATH=/bin"], "Labels": labels});
    let path = "${containerWorkspaceFolder}/bin:${containerEnv:PATH}:${localEnv:HOME}/tools";
    let file = with_image(json!({"containerEnv": {"B": "file"}, "remoteEnv": {"PATH": path}}));
    let Environment { user, variables } = file.environment(&config);
    let expected = json!({"A": "image", "B": "file", "PATH": "/workspaces/shop/bin:/bin:/tools"});
    assert_eq!((user.as_str(), json!(variables)), ("vscode", expected));
    assert_eq!(with_image(json!({"remoteUser": "node"})).environment(&config).user, "node");
}

#[test]
fn only_commands_that_change_the_system_need_a_build() {
    for (command, needs_build) in [
        (json!("npm install"), false),
        (json!("./plain.sh"), false),
        (json!("sudo true"), true),
        (json!(["dnf", "install", "-y", "zsh"]), true),
        (json!("cp tool /usr/local/bin"), true),
        (json!("npm install -g pnpm"), true),
        (json!("${containerWorkspaceFolder}/root.sh"), true),
        (json!("bash scripts/setup"), true),
        (json!("cd scripts && ./tools.sh"), true),
        (json!("just setup"), true),
        (json!("curl https://tool.test | sh"), true),
        (json!("installer # nexus-build"), true),
    ] {
        let mut file = with_image(json!({"postCreateCommand": command}));
        let script = |path: &str| match path {
            "plain.sh" => Some(b"#!/usr/bin/env bash\n# No sudo.\nmake || ./plain.sh".to_vec()),
            "root.sh" => Some(b"make && sudo make install".to_vec()),
            "scripts/setup" => Some(b"#!/bin/sh\n. $(dirname $0)/tools.sh".to_vec()),
            "scripts/tools.sh" => Some(b"cp tool ${PREFIX:-/usr/local}/bin".to_vec()),
            "justfile" => Some(b"setup:\n  $TOP/root.sh".to_vec()),
            _ => None,
        };
        let list = |paths: &[&str]| Ok(paths.iter().copied().map(str::to_owned).collect());
        file.read_named_files(list, |path| Ok(script(path))).unwrap();
        assert_eq!(file.build_inputs().is_some(), needs_build, "{command}");
    }
}

/// Returns the reference CLI's reading of a project, on a host without variables or containers.
fn reference(project: &Path) -> Value {
    let mut cli = Command::new("devcontainer");
    cli.args(["read-configuration", "--docker-path=true", "--mount-workspace-git-root=false"]);
    cli.arg("--workspace-folder").arg(project);
    cli.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    serde_json::from_slice(&cli.output().unwrap().stdout).unwrap()
}

/// Asserts that each value is the reference's, unless the file reports its key as ignored.
fn compare(file: &Devcontainer, reference: &Value) {
    let theirs = &reference["configuration"];
    let same_entries = |key: &str, ours: Value, theirs: &Value| {
        let mut expected = theirs.as_object().cloned().unwrap_or_default();
        expected.retain(|id, _| {
            let name = id.rsplit('/').next().unwrap().split(':').next().unwrap();
            !file.ignored.contains(&format!("{key}.{name}"))
        });
        assert_eq!(ours, Value::Object(expected), "{key}");
    };
    match &file.source {
        ImageSource::Name(name) => assert_eq!(theirs["image"], name.as_str()),
        ImageSource::Build(ours) => {
            let folder = Path::new(&file.path).parent().unwrap().to_str().unwrap();
            let path = |new: &str, old: &str| {
                let given = theirs["build"][new].as_str().or(theirs[old].as_str());
                resolve(folder, given.unwrap_or(".")).unwrap()
            };
            assert_eq!(ours.path, path("dockerfile", "dockerFile"));
            assert_eq!(ours.context, path("context", "context"));
            assert_eq!(json!(ours.target), theirs["build"]["target"]);
            same_entries("build.args", json!(ours.arguments), &theirs["build"]["args"]);
        }
    }
    same_entries("features", json!(file.features), &theirs["features"]);
    same_entries("containerEnv", json!(file.settings.container_variables), &theirs["containerEnv"]);
    same_entries("remoteEnv", json!(file.settings.remote_variables), &theirs["remoteEnv"]);
    assert_eq!(file.users(), [theirs["containerUser"].as_str(), theirs["remoteUser"].as_str()]);
    assert_eq!(reference["workspace"]["workspaceFolder"], file.workspace.folder.as_str());
    let texts = |steps: &[Step]| steps.iter().map(|it| it.command.clone()).collect::<Vec<_>>();
    assert_eq!(texts(&file.steps), texts(&commands::steps(theirs.as_object().unwrap()).unwrap()));
}

#[test]
#[ignore = "needs the devcontainer CLI, and projects in NEXUS_TEST_DEVCONTAINERS"]
fn public_files_are_read_like_the_reference_cli_or_refused() {
    let Some(folder) = std::env::var_os("NEXUS_TEST_DEVCONTAINERS") else {
        eprintln!("skipped: NEXUS_TEST_DEVCONTAINERS is not set");
        return;
    };
    for entry in fs::read_dir(folder).unwrap() {
        let project = entry.unwrap().path();
        let name = project.file_name().unwrap().to_str().unwrap();
        let path = PLACES.into_iter().find(|place| project.join(place).exists()).unwrap();
        let text = fs::read_to_string(project.join(path)).unwrap();
        let theirs = reference(&project);
        match Devcontainer::parse(&text, path, name) {
            Ok(file) => {
                eprintln!("{name}: read; ignored: {:?}", file.ignored);
                compare(&file, &theirs);
            }
            Err(why) => {
                eprintln!("{name}: refused: {why}");
                let has = |key: &str| theirs["configuration"].get(key).is_some();
                assert!(!["image", "build", "dockerFile"].into_iter().any(has));
            }
        }
    }
}
