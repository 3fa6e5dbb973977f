//! The sessions that nexus records itself, for agents whose own it cannot read.
//!
//! A session is one file, `ID.jsonl`, with the turns of its runs. The agent keeps the history that
//! its model sees; turns in the agent's own terminal are missing here.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_contract::agents::{Role, Usage};
use nexus_contract::timeline::{FileEdit, ToolStatus, ToolUse};
use nexus_rt::platform;
use serde::{Deserialize, Serialize};

use crate::VendorRef;
use crate::driver::RunContext;
use crate::sessions::files::{Entry, SessionFile, entries, is_id};
use crate::sessions::{
    Ledger, Metadata, Record, SessionReader, ToolEvent, ToolLine, ToolResult, UsageParser,
};

/// Maximum size of the first line, which has a prompt.
const FIRST_LINE_BYTES_MAX: u64 = 1 << 20;

/// A line of a transcript.
#[derive(Debug, Serialize, Deserialize)]
struct Line {
    /// The time, in milliseconds since 1970.
    #[serde(default)]
    at: u64,
    #[serde(flatten)]
    item: Item,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Item {
    /// The start of a turn.
    Prompt {
        cwd: String,
        /// The agent's own id of the session.
        agent_session: String,
        /// The name of an added agent.
        added_name: Option<String>,
        text: String,
    },
    Message {
        text: String,
    },
    Call {
        id: String,
        step: String,
        call: Box<ToolUse>,
    },
    Result {
        id: String,
        status: ToolStatus,
        output: String,
        edits: Vec<FileEdit>,
    },
    /// The end of a turn.
    End {
        usage: Option<Usage>,
    },
    /// A line of a later version.
    #[serde(other)]
    Unknown,
}

fn file_of(context: &RunContext, id: &str) -> Option<PathBuf> {
    if !is_id(id) {
        return None;
    }
    Some(context.transcripts.as_ref()?.join(format!("{id}.jsonl")))
}

/// Returns the agent's own id of a recorded session.
pub(super) fn agent_session(context: &RunContext, id: &str) -> Option<String> {
    let file = File::open(file_of(context, id)?).ok()?;
    let first = BufReader::new(file.take(FIRST_LINE_BYTES_MAX)).lines().next()?.ok()?;
    let Line { item: Item::Prompt { agent_session, .. }, .. } =
        serde_json::from_str(&first).ok()?
    else {
        return None;
    };
    Some(agent_session)
}

/// Appends one turn to a transcript.
#[derive(Debug)]
pub(super) struct Recorder {
    context: Arc<RunContext>,
    file: File,
    /// The first error. Nothing is written after it.
    error: Option<io::Error>,
}

impl Recorder {
    /// Records a prompt; `None` if the agent's sessions are not recorded. The ids are those of
    /// nexus and of the agent.
    pub(super) fn begin(
        context: &Arc<RunContext>,
        (id, agent_session): (&str, &str),
        folder: &str,
        text: &str,
    ) -> io::Result<Option<Self>> {
        let (Some(parent), Some(path)) = (&context.transcripts, file_of(context, id)) else {
            return Ok(None);
        };
        platform::create_private_folder(parent)?;
        let mut file =
            platform::file_options(0o600).read(true).append(true).create(true).open(path)?;
        let mut last = *b"\n";
        if let Some(position) = file.metadata()?.len().checked_sub(1) {
            file.seek(SeekFrom::Start(position))?;
            file.read_exact(&mut last)?;
        }
        if last != *b"\n" {
            // A full disk or a crash has cut off the last line.
            file.write_all(b"\n")?;
        }
        let mut recorder = Self { context: Arc::clone(context), file, error: None };
        recorder.write(Item::Prompt {
            cwd: folder.to_owned(),
            agent_session: agent_session.to_owned(),
            added_name: context.added_name.clone(),
            text: text.to_owned(),
        });
        recorder.error.take().map_or(Ok(Some(recorder)), Err)
    }

    pub(super) fn message(&mut self, text: &str) {
        self.write(Item::Message { text: text.to_owned() });
    }

    pub(super) fn call(&mut self, id: &str, step: &str, call: ToolUse) {
        self.write(Item::Call { id: id.to_owned(), step: step.to_owned(), call: Box::new(call) });
    }

    pub(super) fn result(&mut self, id: &str, is_ok: bool, output: &str, edits: Vec<FileEdit>) {
        let status = if is_ok { ToolStatus::Succeeded } else { ToolStatus::Failed };
        let output = output.to_owned();
        self.write(Item::Result { id: id.to_owned(), status, output, edits });
    }

    /// Ends the turn, and returns the first error of its writes.
    pub(super) fn end(mut self, usage: Option<Usage>) -> io::Result<()> {
        self.write(Item::End { usage });
        self.error.map_or(Ok(()), Err)
    }

    fn write(&mut self, item: Item) {
        if self.error.is_none() {
            let line = serde_json::to_string(&Line { at: self.context.clock.wall_millis(), item });
            let line = line.map(|line| line + "\n").map_err(io::Error::other);
            self.error = line.and_then(|line| self.file.write_all(line.as_bytes())).err();
        }
    }
}

/// Reads the recorded sessions of this vendor.
pub(crate) struct RecordedSessions(pub(crate) VendorRef);

impl SessionReader for RecordedSessions {
    fn is_recorded(&self) -> bool {
        true
    }

    fn list(&self, home: &Path) -> Vec<SessionFile> {
        let session = |file: Entry| {
            SessionFile::new(self.0, home, file.name.strip_suffix(".jsonl")?, "", &file)
        };
        entries(home, home).filter_map(session).collect()
    }

    fn parse(&self, metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>> {
        let Line { at, item } = serde_json::from_slice(line)?;
        Ok(match item {
            Item::Prompt { cwd, added_name, text, .. } => {
                metadata.init_folder(&cwd);
                metadata.created_at.get_or_insert(seconds(at));
                "nexus".clone_into(&mut metadata.source);
                metadata.endpoint = added_name;
                metadata.is_in_turn = true;
                Record::new(Role::User, text)
            }
            Item::Message { text } => Record::new(Role::Assistant, text),
            Item::Call { step, .. } => Some(Record::step(step)),
            Item::End { .. } => {
                metadata.is_in_turn = false;
                None
            }
            Item::Result { .. } | Item::Unknown => None,
        })
    }

    fn parse_tools(&self, line: &[u8], _folder: &str) -> serde_json::Result<ToolLine> {
        let Line { at, item } = serde_json::from_slice(line)?;
        let events = match item {
            Item::Call { id, call, .. } => vec![(id, ToolEvent::Call(*call))],
            Item::Result { id, status, output, edits } => {
                vec![(id, ToolEvent::Result(ToolResult { status, exit_code: None, output, edits }))]
            }
            Item::Prompt { .. } | Item::Message { .. } | Item::End { .. } | Item::Unknown => {
                Vec::new()
            }
        };
        Ok(ToolLine { at: Some(seconds(at)), events })
    }

    fn usage_parser(&self) -> Option<UsageParser> {
        Some(parse_usage)
    }
}

/// Counts each turn as one answer: agents report tokens only at its end.
fn parse_usage(ledger: &mut Ledger, file: &SessionFile, line: &[u8]) -> serde_json::Result<()> {
    let Line { at, item } = serde_json::from_slice(line)?;
    if let Item::End { usage } = item {
        let usage = usage.map(|usage| Usage { session_cost_usd: None, ..usage });
        ledger.record((&file.id, at), at, usage);
    } else if matches!(item, Item::Prompt { .. }) {
        ledger.begin_turn(at);
    }
    Ok(())
}

fn seconds(millis: u64) -> f64 {
    std::time::Duration::from_millis(millis).as_secs_f64()
}
