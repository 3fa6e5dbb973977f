//! Fine-grained permissions for a machine's agents: their valid combinations, and their
//! descriptions.

use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use super::check_name;
use crate::protocol::command::agents::{Level, Right, Terms};
use crate::protocol::rejection::Rejection;
use crate::protocol::{limits, texts};

impl From<Level> for Terms {
    fn from(level: Level) -> Self {
        let right = match level {
            Level::Read => Right::Read,
            Level::Steer => Right::Steer,
        };
        Self { rights: vec![right], agents: Vec::new(), folders: Vec::new() }
    }
}

impl Terms {
    /// Returns the highest level that these permissions fully include.
    pub(super) fn level(&self) -> Option<Level> {
        let has = |right| self.rights.contains(&right) && !self.is_limited();
        [(Right::Steer, Level::Steer), (Right::Read, Level::Read)]
            .into_iter()
            .find_map(|(right, level)| has(right).then_some(level))
    }

    /// Checks the size limits, and rejects a scope that `steer` or `approve` would bypass.
    pub(crate) fn check(&self) -> Result<(), Rejection> {
        if self.rights.is_empty() {
            return Err(Rejection::invalid("rights", "must name at least one permission"));
        }
        let counts = [self.rights.len(), self.agents.len(), self.folders.len()];
        for (field, count) in ["rights", "agents", "folders"].into_iter().zip(counts) {
            if count > limits::GRANT_ITEMS_MAX {
                return Err(Rejection::invalid(field, "must have at most 8 entries"));
            }
        }
        self.agents.iter().try_for_each(|agent| check_name("agents", agent))?;
        for folder in &self.folders {
            texts::check_line("folders", folder, limits::GRANT_FOLDER_CHARS_MAX)?;
        }
        let opens_all = |right: &Right| matches!(right, Right::Steer | Right::Approve);
        if self.is_limited() && self.rights.iter().any(opens_all) {
            let rule = "must not have steer or approve beside agents or folders, since those \
                        open all of them; give read, send and stop";
            return Err(Rejection::invalid("rights", rule));
        }
        Ok(())
    }

    /// Returns a description of the permissions, as a list of allowed actions.
    pub(super) fn describe(&self) -> String {
        let rights: Vec<_> = self.rights.iter().map(|right| label(*right)).collect();
        let part = |before: &str, items: &[String]| match items {
            [] => String::new(),
            _ => format!(" {before} {}", items.join(", ")),
        };
        format!("{}{}{}", rights.join(", "), part("with", &self.agents), part("in", &self.folders))
    }

    fn is_limited(&self) -> bool {
        !self.agents.is_empty() || !self.folders.is_empty()
    }
}

fn label(right: Right) -> &'static str {
    match right {
        Right::Read => "read",
        Right::Send => "send",
        Right::Stop => "stop",
        Right::Full => "full",
        Right::Approve => "approve",
        Right::Steer => "steer",
    }
}
