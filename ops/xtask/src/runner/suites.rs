//! Builds the test binaries, and lists their tests.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use serde_json::Value;

/// One test.
#[derive(Debug)]
pub(super) struct Test {
    /// The name of its binary's target, `::`, and its name in that binary.
    pub(super) id: String,
    pub(super) binary: PathBuf,
    /// The folder of its package.
    pub(super) package: PathBuf,
}

impl Test {
    /// Returns the command that runs it, with the runner and variables of `.cargo/config.toml`.
    pub(super) fn command(&self, root: &Path) -> Command {
        let name = self.id.split_once("::").map_or("", |(_, name)| name);
        let mut command = Command::new(root.join("ops/test-runner"));
        command
            .arg(&self.binary)
            .args([name, "--exact", "--nocapture"])
            .current_dir(&self.package)
            .env("CARGO_MANIFEST_DIR", &self.package)
            .env("INSTA_WORKSPACE_ROOT", root)
            .env("NEXUS_DESKTOP", "off")
            .stdin(Stdio::null());
        command
    }
}

/// Returns all tests of the default members, including the ignored ones.
pub(super) fn list(root: &Path) -> anyhow::Result<Vec<Test>> {
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--quiet", "--locked", "--no-default-features", "--bins", "--tests"]);
    cargo.arg("--message-format=json-render-diagnostics").current_dir(root);
    let mut tests = Vec::new();
    for line in output(&mut cargo)?.lines() {
        let message: Value = serde_json::from_str(line)?;
        if message.pointer("/profile/test") != Some(&Value::Bool(true)) {
            continue;
        }
        let text = |pointer| message.pointer(pointer).and_then(Value::as_str).context(pointer);
        let suite = text("/target/name")?;
        let binary = Path::new(text("/executable")?);
        let package = Path::new(text("/manifest_path")?).parent().context("no package folder")?;
        let names = output(Command::new(binary).args(["--list", "--format=terse"]))?;
        for name in names.lines().filter_map(|line| line.strip_suffix(": test")) {
            let id = format!("{suite}::{name}");
            tests.push(Test { id, binary: binary.to_owned(), package: package.to_owned() });
        }
    }
    tests.sort_by(|one, other| one.id.cmp(&other.id));
    Ok(tests)
}

fn output(command: &mut Command) -> anyhow::Result<String> {
    let ended = command.stderr(Stdio::inherit()).output();
    let ended = ended.with_context(|| format!("cannot run {command:?}"))?;
    ensure!(ended.status.success(), "{command:?} failed");
    Ok(String::from_utf8(ended.stdout)?)
}
