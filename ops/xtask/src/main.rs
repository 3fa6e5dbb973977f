//! `cargo run -p nexus-xtask -- verify|fix|test`: checks the style rules, fixes, or runs tests.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "its output is what it is for")]

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context as _, bail};
use nexus_xtask::{Tree, runner, tidy, wrap};

/// The test binaries that keep goldens, and rewrite them.
const GOLDEN_TESTS: [&str; 3] = ["contract", "domain", "tidy"];

/// The variable that makes golden tests write instead of compare.
const UPDATE: &str = "UPDATE_GOLDENFILES";

const USAGE: &str = "\
usage: cargo run -p nexus-xtask -- VERB
  verify   check the style rules, the format and the goldens; writes nothing
  fix      break wide comments, format the code, rewrite the goldens; review the diff like code
  test     build and run tests; ops/test gives the arguments";

fn main() -> ExitCode {
    let verb = std::env::args().nth(1).unwrap_or_default();
    let result = match verb.as_str() {
        "verify" => verify(),
        "fix" => fix(),
        "test" => runner::main(&root(), std::env::args().skip(2)),
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn verify() -> anyhow::Result<()> {
    let findings = tidy::check(&Tree::read(&root())?);
    for finding in &findings {
        println!("{finding}");
    }
    if !findings.is_empty() {
        bail!("{} findings", findings.len());
    }
    cargo(&["fmt", "--all", "--check"], false)?;
    golden_tests(false)
}

fn fix() -> anyhow::Result<()> {
    let root = root();
    for (path, text) in Tree::read(&root)?.rust() {
        let wrapped = wrap::comments(text);
        if wrapped != text {
            std::fs::write(root.join(path), wrapped)
                .with_context(|| format!("cannot write {path}"))?;
            println!("comments broken in {path}");
        }
    }
    cargo(&["fmt", "--all"], false)?;
    golden_tests(true)?;
    println!("done; `git diff` shows what moved");
    Ok(())
}

fn golden_tests(update: bool) -> anyhow::Result<()> {
    // Naming the package would build its dependencies a second time, with fewer features.
    cargo(&["test", "--locked", "--no-default-features", "--lib", "reference::"], update)?;
    let mut args = vec!["test", "--locked", "--no-default-features"];
    args.extend(GOLDEN_TESTS.iter().flat_map(|name| ["--test", name]));
    cargo(&args, update)
}

fn cargo(args: &[&str], update: bool) -> anyhow::Result<()> {
    let mut command = Command::new("cargo");
    command.args(args).current_dir(root());
    if update {
        command.env(UPDATE, "1");
    } else {
        command.env_remove(UPDATE);
    }
    let line = format!("cargo {}", args.join(" "));
    println!("{line}");
    let status = command.status().with_context(|| format!("cannot run `{line}`"))?;
    if !status.success() {
        bail!("`{line}` failed: {status}");
    }
    Ok(())
}

/// Returns the root of the checkout when run by cargo, or else the working directory.
fn root() -> PathBuf {
    let package = std::env::var_os("CARGO_MANIFEST_DIR");
    package.map_or_else(|| PathBuf::from("."), |package| Path::new(&package).join("../.."))
}
