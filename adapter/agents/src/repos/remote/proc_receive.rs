//! The protocol of git's `proc-receive` hook, which replaces git's own update of pushed refs.
//!
//! git has checked and stored the pushed objects before it starts the hook. See `githooks(5)`.

use std::io::{self, Read, Write};

use nexus_ids::CommitId;
use nexus_rt::terminal::plain;

use super::pkt_line::{invalid, read_section, write_section};

/// The only version of the protocol.
const VERSION: &[u8] = b"version=1";
/// The maximum length of the reason for a refusal, which git prints on one line.
const REASON_CHARS_MAX: usize = 1_000;

/// One ref of a push.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefUpdate {
    /// The ref's full name. git allows names that are not UTF-8.
    pub name: Vec<u8>,
    /// The object that the pusher saw; `None` for a new ref.
    pub from: Option<CommitId>,
    /// The pushed object; `None` for a deletion.
    pub to: Option<CommitId>,
}

/// The refs of one `git push`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Push {
    /// The refs.
    pub updates: Vec<RefUpdate>,
    /// True if either all refs or none must move.
    pub is_atomic: bool,
}

impl Push {
    /// Agrees on the version with git, and reads the push.
    ///
    /// # Errors
    /// If git does not follow the protocol, or has exited.
    pub fn read(input: &mut impl Read, output: &mut impl Write) -> io::Result<Self> {
        let greeting = read_section(input)?.into_iter().next().unwrap_or_default();
        let mut words = greeting.split(|byte| matches!(byte, 0 | b' '));
        if words.next() != Some(VERSION) {
            return Err(invalid(format!("unknown protocol \"{}\"", greeting.escape_ascii())));
        }
        let is_atomic = words.any(|word| word == b"atomic");
        // Without the capability `push-options` in this answer, git sends no options.
        write_section(output, &[VERSION.to_vec()])?;
        let parse = |line: &Vec<u8>| {
            parse_update(line)
                .ok_or_else(|| invalid(format!("invalid command \"{}\"", line.escape_ascii())))
        };
        let updates = read_section(input)?.iter().map(parse).collect::<io::Result<_>>()?;
        Ok(Self { updates, is_atomic })
    }

    /// Tells git the outcome of each update, in order. An error is the reason for a refusal.
    ///
    /// # Errors
    /// If git has exited.
    pub fn report(
        &self,
        outcomes: &[Result<(), String>],
        output: &mut impl Write,
    ) -> io::Result<()> {
        let line = |(update, outcome): (&RefUpdate, &Result<(), String>)| match outcome {
            Ok(()) => [b"ok ".as_slice(), update.name.as_slice()].concat(),
            Err(reason) => {
                let reason: String = plain(reason).chars().take(REASON_CHARS_MAX).collect();
                [b"ng ".as_slice(), update.name.as_slice(), b" ", reason.as_bytes()].concat()
            }
        };
        let lines: Vec<Vec<u8>> = self.updates.iter().zip(outcomes).map(line).collect();
        write_section(output, &lines)
    }
}

/// Parses `OLD NEW REF`.
fn parse_update(line: &[u8]) -> Option<RefUpdate> {
    let mut fields = line.splitn(3, |byte| *byte == b' ');
    let mut object = || {
        let id = str::from_utf8(fields.next()?).ok()?;
        let is_id = matches!(id.len(), 40 | 64) && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_id.then(|| id.bytes().any(|digit| digit != b'0').then(|| id.to_ascii_lowercase()))
    };
    let from = object()?;
    let to = object()?;
    let name = fields.next().filter(|name| !name.is_empty())?.to_vec();
    Some(RefUpdate { name, from: from.map(CommitId), to: to.map(CommitId) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(greeting: &str, commands: &[Vec<u8>]) -> (io::Result<Push>, Vec<u8>) {
        let mut input = Vec::new();
        let mut output = Vec::new();
        write_section(&mut input, &[greeting.as_bytes().to_vec()]).unwrap();
        write_section(&mut input, commands).unwrap();
        (Push::read(&mut input.as_slice(), &mut output), output)
    }

    #[test]
    fn push_is_parsed_and_answered_under_its_exact_names() {
        let zero = "0".repeat(40);
        let one = "1".repeat(40);
        let create = format!("{zero} {one} refs/heads/main").into_bytes();
        let delete = [format!("{one} {zero} refs/heads/").into_bytes(), vec![0xff]].concat();
        let (push, greeting) = read("version=1\0atomic push-options", &[create, delete]);
        let push = push.unwrap();
        assert_eq!(greeting, b"000eversion=1\n0000");
        assert!(push.is_atomic);
        assert_eq!(
            (&push.updates[0].from, &push.updates[0].to),
            (&None, &Some(CommitId(one.clone())))
        );
        assert_eq!((&push.updates[1].from, &push.updates[1].to), (&Some(CommitId(one)), &None));

        let mut report = Vec::new();
        push.report(&[Ok(()), Err("two\nlines".to_owned())], &mut report).unwrap();
        assert_eq!(report, b"0017ok refs/heads/main\n001eng refs/heads/\xff two lines\n0000");
    }

    #[test]
    fn other_versions_and_malformed_commands_are_refused() {
        let one = "1".repeat(40);
        assert!(!read("version=1", &[]).0.unwrap().is_atomic);
        read("version=2", &[]).0.unwrap_err();
        for command in [format!("{one} {one}"), format!("{one} main refs/heads/x"), String::new()] {
            read("version=1", &[command.into_bytes()]).0.unwrap_err();
        }
    }
}
