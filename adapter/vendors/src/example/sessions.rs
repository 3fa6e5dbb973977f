//! Session files: `chats/ID.jsonl`, with one `{"from", "text", "cwd"}` object per line.

use std::path::Path;

use nexus_contract::agents::Role;
use serde::Deserialize;

use super::{Example, INFO};
use crate::sessions::files::{Entry, SessionFile, entries};
use crate::sessions::{Metadata, Record, SessionReader};

pub(super) struct ExampleSessions;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Line {
    from: String,
    text: String,
    cwd: String,
}

impl SessionReader for ExampleSessions {
    fn list(&self, home: &Path) -> Vec<SessionFile> {
        let root = home.join(INFO.sessions_folder);
        let session = |file: Entry| {
            SessionFile::new(&Example, &root, file.name.strip_suffix(".jsonl")?, "", &file)
        };
        entries(&root, &root).filter_map(session).collect()
    }

    fn parse(&self, metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>> {
        let line: Line = serde_json::from_slice(line)?;
        metadata.init_folder(&line.cwd);
        Ok(match line.from.as_str() {
            "user" => Record::new(Role::User, line.text),
            "model" => Record::new(Role::Assistant, line.text),
            _ => None,
        })
    }
}
