//! Runs a command in the sandbox of commands, with this process's standard streams.

use std::io::{self, IoSlice, Read as _, Write as _};
use std::mem::MaybeUninit;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use serde::{Deserialize, Serialize};

use super::read_confined;
use crate::sandbox::plan::SERVER_SOCKET;

/// A command for the server.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Request {
    /// The program and its arguments.
    pub(super) program: Vec<String>,
    pub(super) folder: PathBuf,
    /// The additions to the sandbox's variables.
    pub(super) variables: Vec<(String, String)>,
}

impl Request {
    /// Runs the command, and returns its exit code.
    pub(super) fn run(&self, socket: &str) -> io::Result<u8> {
        let mut server = UnixStream::connect(socket)?;
        let input = io::stdin();
        let output = io::stdout();
        let errors = io::stderr();
        let streams = [input.as_fd(), output.as_fd(), errors.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&streams));
        sendmsg(&server, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
        server.write_all((serde_json::to_string(self)? + "\n").as_bytes())?;
        let mut code = [0];
        server.read_exact(&mut code).map(|()| u8::from_le_bytes(code))
    }
}

/// Runs a program for the agent.
pub(super) fn enter(program: &[String]) -> io::Result<u8> {
    let value = |name: String| Some((name.clone(), std::env::var_os(name)?.into_string().ok()?));
    let variables = read_confined()?.inherited.into_iter().filter_map(value).collect();
    let request = Request { program: program.into(), folder: std::env::current_dir()?, variables };
    request.run(SERVER_SOCKET).map_err(|why| io::Error::other(format!("no sandbox answers: {why}")))
}

/// Returns the arguments if a line has the form of a hook of nexus. Nothing else of it is used, so
/// a line that only imitates one gains nothing.
pub(super) fn hook_arguments(line: &str) -> Option<Vec<String>> {
    let mut words = shlex::split(line)?.into_iter().skip_while(|word| word.contains('='));
    let is_hook = match words.next()?.rsplit('/').next()? {
        "nexus" => words.next()? == "hook",
        name => name == "nexus-hook",
    };
    let arguments: Vec<_> = words.collect();
    let is_plain = |word: &String| word.bytes().all(|it| it.is_ascii_alphabetic() || it == b'-');
    let names_node = |word: &String| word == "--endpoint" || word == "--data";
    (is_hook && arguments.iter().all(|it| is_plain(it) && !names_node(it))).then_some(arguments)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_hooks_of_nexus_stay_outside() {
        let hook = hook_arguments("NEXUS_ROOT='/my data' '/my bin/nexus-hook' claude --wait");
        assert_eq!(hook.unwrap(), ["claude", "--wait"]);
        assert_eq!(hook_arguments("/bin/nexus hook claude").unwrap(), ["claude"]);
        for line in ["nexus-hook claude; id", "nexus status", "eval nexus-hook", "nexus-hook $(id)"]
        {
            assert_eq!(hook_arguments(line), None, "{line}");
        }
    }
}
