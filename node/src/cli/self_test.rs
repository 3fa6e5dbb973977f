//! `nexus doctor --self-test`: tests temporary nodes and this machine, and prints a report that is
//! safe to share.

mod probes;

use std::env::consts::{ARCH, OS};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nexus_adapter::doctor::{Finding, Severity};
use nexus_node_cli::doctor::{DoctorArgs, show};
use nexus_node_cli::out::Out;
use nexus_node_cli::{Exit, Failure};
use nexus_node_config::VERSION;
use nexus_ops::self_test::{self, Options, Step};
use nexus_rt::QUICK_BUILD_NOTICE;

/// The length from which a word may be a token or an invite code.
const SECRET_BYTES_MIN: usize = 24;
const FAILURE_ADVICE: &str = "check that TMPDIR has free space and that no firewall blocks \
                              127.0.0.1. If the test fails again, report a bug with this output";

/// Runs the self-test. Warnings do not change the exit code.
pub(crate) async fn run(args: DoctorArgs, out: &mut Out) -> Result<Exit, Failure> {
    let options = options(args.peer.as_deref())?;
    let data = std::path::absolute(args.local.folder()?.path()).context("invalid data folder")?;
    let private = private_paths(&options);
    if !out.is_json() {
        out.note("Testing with three temporary nodes. This takes about half a minute.");
    }
    let mut found = Vec::new();
    let mut report = |mut finding: Finding| {
        if finding.severity == Severity::Bad {
            finding.text = redact(&finding.text, &private);
        }
        if !out.is_json() {
            show(std::slice::from_ref(&finding), out);
        }
        found.push(finding);
    };
    report(Finding::good(format!("nexus {VERSION} runs on {OS} {ARCH}")));
    QUICK_BUILD_NOTICE.inspect(|notice| report(Finding::good(format!("this is the {notice}"))));
    report(probes::disk(data).await);
    report(probes::sandbox().await);
    if !args.no_mdns {
        report(probes::multicast().await);
    }
    report(probes::sleep().await);
    let mut report_step = |step: Step| match step {
        Step::Passed(text) => report(Finding::good(text)),
        Step::Warning { text, fix } => report(Finding::warning(text, fix)),
    };
    let result = self_test::run(&options, &mut report_step).await;
    if let Err(error) = result {
        report(Finding::bad(format!("{error:#}"), FAILURE_ADVICE));
    }
    let works = found.iter().all(|finding| finding.severity != Severity::Bad);
    if out.is_json() {
        show(&found, out);
    } else {
        out.line(if works { "Self-test passed." } else { "Self-test failed." });
    }
    Ok(if works { Exit::Done } else { Exit::Failed })
}

pub(super) fn options(peer: Option<&Path>) -> Result<Options, Failure> {
    if let Some(peer) = peer.filter(|peer| !peer.is_file()) {
        let peer = peer.display();
        return Err(Failure::Usage(format!("--peer: {peer} is not a file: name a nexus binary")));
    }
    let mut agent_binaries = Vec::new();
    for vendor in nexus_vendors::all() {
        agent_binaries.push(vendor.info().binary);
        agent_binaries.extend(vendor.info().shared_name.as_ref().map(|shared| shared.name));
    }
    Ok(Options {
        program: nexus_rt::platform::own_executable().context("cannot find the nexus binary")?,
        peer: peer.map(std::path::absolute).transpose().context("invalid --peer")?,
        agent_binaries,
    })
}

/// Returns the folders whose paths may name the user, longest first, with their placeholders.
fn private_paths(options: &Options) -> Vec<(String, &'static str)> {
    let folders = [
        (options.program.parent().map(PathBuf::from), "$BIN/"),
        (options.peer.as_deref().and_then(Path::parent).map(PathBuf::from), "$PEER/"),
        (std::env::temp_dir().canonicalize().ok(), "$TMPDIR/"),
        (nexus_node_config::home().ok(), "$HOME/"),
    ];
    let mut paths = vec![(format!("/{}/", nexus_node_config::account()), "/$USER/")];
    for (folder, placeholder) in folders {
        let folder = folder.filter(|folder| folder.parent().is_some());
        paths.extend(folder.map(|folder| (folder.join("").display().to_string(), placeholder)));
    }
    paths.sort_by_key(|(path, _)| std::cmp::Reverse(path.len()));
    paths
}

/// Removes private paths and possible secrets from an error, which quotes commands and logs.
fn redact(text: &str, paths: &[(String, &str)]) -> String {
    let text = paths.iter().fold(text.to_owned(), |text, (path, name)| text.replace(path, name));
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && !"-_".contains(it);
    let secrets = text.split(is_separator).filter(|word| word.len() >= SECRET_BYTES_MIN);
    secrets.fold(text.clone(), |text, secret| text.replace(secret, "[redacted]"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_lose_private_paths_and_tokens() {
        let paths = [("/home/anna/".to_owned(), "$HOME/")];
        let text = format!("cannot reach nexus://{}@?socket=/home/anna/a.sock", "a1_".repeat(9));
        assert_eq!(redact(&text, &paths), "cannot reach nexus://[redacted]@?socket=$HOME/a.sock");
    }
}
