//! The session files of Gemini CLI.

use std::path::Path;

use crate::sessions::files::SessionFile;
use crate::sessions::{Metadata, Record, SessionReader};

pub(super) struct GeminiSessions;

impl SessionReader for GeminiSessions {
    fn list(&self, _home: &Path) -> Vec<SessionFile> {
        Vec::new()
    }

    fn parse(&self, _metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>> {
        serde_json::from_slice(line).map(|serde::de::IgnoredAny| None)
    }
}
