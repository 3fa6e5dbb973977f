//! OpenCode's sessions are not listed. They are rows of a database, which nexus does not
//! read, and OpenCode's export starts its service and takes one process for each session.

use std::path::Path;

use crate::sessions::files::SessionFile;
use crate::sessions::{Metadata, Record, SessionReader};

pub(super) struct OpencodeSessions;

impl SessionReader for OpencodeSessions {
    fn list(&self, _home: &Path) -> Vec<SessionFile> {
        Vec::new()
    }

    fn parse(&self, _metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>> {
        serde_json::from_slice(line).map(|serde::de::IgnoredAny| None)
    }
}
