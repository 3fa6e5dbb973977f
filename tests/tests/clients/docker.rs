//! nexus on a real Docker Engine, as an ordinary user who may use it.
//!
//! `ops/test-runner` gives each of these tests an engine and a network of its own, so their names
//! and ports are fixed.

mod checks;
mod images;
mod tasks;
mod token;
mod worker;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nexus_tests::command::{self, Output, Running};
use nexus_tests::skip;

/// The timeout of each step. Docker is slow on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(180);
/// The address that `ops/docker-engine` gives the machine.
const LAN_ADDRESS: &str = "192.168.77.10";

/// Returns whether the test has an engine, and reports a skip otherwise.
fn has_engine() -> bool {
    let has_engine = std::env::var_os("NEXUS_TEST_DOCKER").is_some();
    if !has_engine {
        skip("Docker", "it needs root, `ops/test --install`, and a run through `ops/test`");
    }
    has_engine
}

async fn run(program: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(program);
    command.args(arguments).env_remove("NEXUS_JOIN").env_remove("NEXUS_WEB_PORT");
    Running::start(command).wait(TIMEOUT).await
}

async fn docker(arguments: &[&str]) -> Output {
    run("docker", arguments).await
}

/// Builds an image from the text of a Dockerfile, with these files.
async fn build(tag: &str, dockerfile: &str, files: &[(&str, &str)]) {
    let context = tempfile::tempdir_in(command::scratch()).unwrap();
    for (name, content) in files.iter().chain(&[("Dockerfile", dockerfile)]) {
        nexus_tests::repos::write_script(&context.path().join(name), content);
    }
    drop(docker(&["build", "--tag", tag, &context.path().display().to_string()]).await.success());
}

/// Returns the option that mounts a folder read-only.
fn volume(from: &Path, to: &str) -> String {
    format!("--volume={}:{to}:ro", from.display())
}

/// Returns a folder with the named binaries under test, without their debug information.
async fn stripped(names: &[&str]) -> tempfile::TempDir {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    for name in names {
        let from = command::binary().with_file_name(name).display().to_string();
        let to = folder.path().join(name).display().to_string();
        drop(run("strip", &["-o", &to, &from]).await.success());
    }
    folder
}

#[track_caller]
fn assert_has(whole: &str, part: &str) {
    assert!(whole.contains(part), "{part:?} is not in {whole}");
}
