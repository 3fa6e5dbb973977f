//! The entry point of `nexus hook`: argument parsing and exit codes.

use std::ffi::OsString;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use nexus_contract::agents::AgentKind;
use nexus_rt::{platform, terminal};

use super::{Hook, Mode, Outcome};
use crate::endpoint::EndpointSource;
use crate::environment;

/// The exit code that makes an agent start a turn with the hook's standard error.
const WAKE_EXIT_CODE: u8 = 2;

/// A command line of `nexus hook`.
#[derive(Debug, PartialEq, Eq)]
pub struct Invocation {
    /// The agent that runs the hook.
    pub client: AgentKind,
    /// The task.
    pub mode: Mode,
    /// The node's data folder, if it is not the one of the environment.
    pub data: Option<PathBuf>,
    /// The node's address, if it is not the one of the environment or of the folder.
    pub endpoint: Option<String>,
}

impl Invocation {
    /// Parses the arguments that `nexus install` writes. This avoids the full command-line parser,
    /// which would add noticeably to the client's wait. Returns `None` for any other arguments.
    pub fn parse(mut args: impl Iterator<Item = OsString>) -> Option<Self> {
        let client = nexus_vendors::hooks_by_id(args.next()?.to_str()?)?.info().agent;
        let mut start = Self { client, mode: Mode::Event, data: None, endpoint: None };
        while let Some(word) = args.next() {
            match (word.to_str()?, start.mode) {
                ("--wait", Mode::Event) => start.mode = Mode::Wait,
                ("--monitor", Mode::Event) => start.mode = Mode::Monitor,
                ("--ask", Mode::Event) => start.mode = Mode::Ask,
                ("--data", _) => start.data = Some(args.next()?.into()),
                _ => return None,
            }
        }
        Some(start)
    }

    /// Runs the hook. A failure never blocks the client.
    #[must_use]
    pub fn run(self) -> ExitCode {
        let node = match environment::remote() {
            Ok(Some(remote)) => Some(EndpointSource::with_agent_token(remote)),
            Ok(None) => environment::node(self.data, self.endpoint),
            Err(error) => {
                // A write fails only if the client has exited.
                writeln!(std::io::stderr().lock(), "nexus: {error}").ok();
                None
            }
        };
        let Some((hooks, node)) = nexus_vendors::hooks_of(self.client).zip(node) else {
            return ExitCode::SUCCESS;
        };
        let hook = Hook { hooks, node, environment: environment::current() };
        match hook.run(self.mode, platform::standard_input(), &mut std::io::stdout().lock()) {
            Outcome::Done => ExitCode::SUCCESS,
            Outcome::Wake(text) => {
                // A write fails only if the client has exited.
                writeln!(std::io::stderr().lock(), "{}", terminal::escaped(&text)).ok();
                ExitCode::from(WAKE_EXIT_CODE)
            }
        }
    }
}

/// The entry point of the `nexus-hook` binary, with the arguments after its name.
#[must_use]
pub fn main(arguments: Vec<OsString>) -> ExitCode {
    let wants_help = arguments.iter().any(|word| word == "-h" || word == "--help");
    if let Some(start) = Invocation::parse(arguments.into_iter()) {
        return start.run();
    }
    if wants_help {
        writeln!(std::io::stdout().lock(), "{}", usage()).ok();
        return ExitCode::SUCCESS;
    }
    writeln!(std::io::stderr().lock(), "{}", usage()).ok();
    ExitCode::FAILURE
}

fn usage() -> String {
    let agents: Vec<_> = nexus_vendors::all_hooks().map(|hooks| hooks.info().agent.id()).collect();
    format!(
        "usage: nexus-hook {} [--wait | --monitor | --ask] [--data DIR]\n\n\
         Agents run this at each step of a turn. It is `nexus hook` with a faster start.",
        agents.join("|")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fast_parser_accepts_only_installed_arguments() {
        let parse = |line: &str| Invocation::parse(line.split_whitespace().map(OsString::from));
        let start = |client, mode, data: Option<&str>| {
            Some(Invocation { client, mode, data: data.map(PathBuf::from), endpoint: None })
        };
        use AgentKind::{Claude, Codex};
        for (line, read) in [
            ("claude", start(Claude, Mode::Event, None)),
            ("codex --data /x", start(Codex, Mode::Event, Some("/x"))),
            ("claude --data /x --wait", start(Claude, Mode::Wait, Some("/x"))),
            ("claude --monitor", start(Claude, Mode::Monitor, None)),
            ("claude --ask", start(Claude, Mode::Ask, None)),
            ("claude --monitor --wait", None),
            ("claude --wait --wait", None),
            ("claude --data", None),
            ("cursor", None),
            ("--help", None),
            ("", None),
        ] {
            assert_eq!(parse(line), read, "{line}");
        }
    }
}
