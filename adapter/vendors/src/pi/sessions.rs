//! The session files of pi.

use std::path::Path;

use crate::sessions::files::SessionFile;
use crate::sessions::{Metadata, Record, SessionReader};

pub(super) struct PiSessions;

impl SessionReader for PiSessions {
    fn list(&self, _home: &Path) -> Vec<SessionFile> {
        Vec::new()
    }

    fn parse(&self, _metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>> {
        serde_json::from_slice(line).map(|serde::de::IgnoredAny| None)
    }
}
