//! The settings about coding agents.

use std::path::{Component, Path};
use std::time::Duration;

use nexus_contract::http::Body as _;
use nexus_contract::rights::{Access, RightsRequest, Terms};
use serde_json::Value;

use super::{Keys, SettingsError};
use crate::AgentRules;

/// The longest run limit: one week.
const MINUTES_MAX: u32 = 10_080;

impl Keys<'_> {
    pub(super) fn agent_homes(&self) -> Result<Vec<String>, SettingsError> {
        const EXPECTED: &str = "a list of folders that start with / or ~/, such as [\"~/box\"]";
        let homes = self.texts("agentHomes", EXPECTED)?;
        let is_relative = |home: &String| !home.starts_with('/') && !home.starts_with("~/");
        match homes.iter().enumerate().find(|(_, home)| is_relative(home)) {
            Some((at, home)) => {
                Err(self.invalid(&format!("agentHomes[{at}]"), &home.as_str().into(), EXPECTED))
            }
            None => Ok(homes),
        }
    }

    pub(super) fn agents(&self) -> Result<AgentRules, SettingsError> {
        let minutes = |key| {
            let expected = format!("a whole number of minutes from 1 to {MINUTES_MAX}");
            let given = self.number(key, 1..=MINUTES_MAX, &expected)?;
            Ok(given.map(|minutes| Duration::from_secs(u64::from(minutes) * 60)))
        };
        Ok(AgentRules {
            rights: self.agent_rights()?,
            confirms_runs: self.switch("confirmOrders")?.unwrap_or(false),
            run_limit: minutes("runMinutes")?,
            silence_limit: minutes("runSilenceMinutes")?,
        })
    }

    fn agent_rights(&self) -> Result<Vec<(String, Terms)>, SettingsError> {
        const KEY: &str = "agentRights";
        let Some(value) = self.get(KEY) else { return Ok(Vec::new()) };
        let expected = format!("a list of entries such as {}", RightsRequest::EXAMPLE);
        let all = value.as_array().ok_or_else(|| self.invalid(KEY, value, &expected))?;
        let read = |(at, one)| {
            rights(one).map_err(|expected| self.rejected(&format!("{KEY}[{at}]"), one, expected))
        };
        all.iter().enumerate().map(read).collect()
    }
}

/// Parses an `agentRights` entry into the grantee and the permissions.
fn rights(entry: &Value) -> Result<(String, Terms), String> {
    let request = RightsRequest::read(entry.clone())?;
    let mut terms = request.terms();
    terms.check()?;
    let is_extra = request.seconds.is_some() || request.device.is_some() || request.by.is_some();
    if is_extra || terms.rights.is_empty() {
        return Err("give who and rights, and optionally agents and folders".to_owned());
    }
    if terms.has(Access::Steer) {
        // Every node checks answers to approvals, and other nodes see only the log.
        return Err("only `nexus access allow` grants steer: give read, send, stop or full".into());
    }
    for folder in &mut terms.folders {
        let path = Path::new(folder);
        if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
            return Err(format!("give {folder:?} as an absolute path, without .."));
        }
        // A folder that does not exist yet is kept as written.
        if let Ok(real) = path.canonicalize() {
            *folder = real.display().to_string();
        }
    }
    Ok((request.who.trim().to_lowercase(), terms))
}
