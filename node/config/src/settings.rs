//! Reading and editing `settings.json`.
//!
//! Unknown keys are errors that suggest the right spelling, so a typo never silently keeps a
//! default. If the file comes from n2n-nexus, `host` and `port` become `http`, and keys without
//! meaning here are ignored with a warning. Unambiguous variants of a value are accepted: `"30"`,
//! `30.0`, `"True"`, `" CORE "`.

mod agents;
mod containers;
mod file;
mod keys;

#[cfg(test)]
mod tests;

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use nexus_contract::catalog::ToolSet;
use nexus_contract::json::JsonError;
use nexus_contract::spelling;
use nexus_domain::cluster::Availability;
use nexus_domain::command::Timing;
use nexus_domain::limits;
use serde_json::{Map, Value};

use self::keys::KEYS;
use crate::folder::{FolderError, advice as advice_for, replace_file};
use crate::{
    Advertised, AgentRules, Bus, GivenSeed, HTTP_DEFAULT, LocalTrust, check_cluster, check_name,
    predecessor,
};

/// Keys of n2n-nexus that nexus ignores.
const IGNORED_KEYS: &[&str] = &["discoveryPort", "retentionDays", "meetingRetentionDays"];
/// Keys for which n2n-nexus accepts more values than nexus does. Each has a safe default.
const LENIENT_KEYS: &[&str] =
    &[HOST, "allowedHosts", "rateLimit", "rateBurst", "maxAutoTurns", "stanceReminderMinutes"];
/// The listen address of n2n-nexus: an address without a port, or `localhost`.
const HOST: &str = "host";
/// The listen port of n2n-nexus.
const PORT: &str = "port";

/// An error in reading or writing the settings.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file cannot be read.
    #[error("settings {} cannot be read{}", path.display(), advice_for(source))]
    Unreadable {
        /// The path of the file or folder.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The file is not valid JSON.
    #[error("settings file {} {source}", path.display())]
    Malformed {
        /// The path of the file or folder.
        path: PathBuf,
        /// The cause.
        source: JsonError,
    },
    /// The file is not a JSON object.
    #[error("settings {} are not a JSON object: give {{\"key\": value, …}}", path.display())]
    NotAnObject {
        /// The path of the file or folder.
        path: PathBuf,
    },
    /// The file has unknown keys.
    #[error("settings {}: {unknown}", path.display())]
    Unknown {
        /// The path of the file or folder.
        path: PathBuf,
        /// The keys, formatted for the message.
        unknown: String,
    },
    /// A setting has an invalid value.
    #[error("settings {}: {key} is {value}: {expected}", path.display())]
    Invalid {
        /// The path of the file or folder.
        path: PathBuf,
        /// The setting.
        key: String,
        /// Its value.
        value: String,
        /// The values that it accepts.
        expected: String,
    },
    /// A file cannot be written.
    #[error("settings cannot be written")]
    Write(#[source] FolderError),
}

/// The contents of `settings.json`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The address of the HTTP listener.
    pub http: Option<SocketAddr>,
    /// The address of the cluster's port.
    pub cluster: Option<SocketAddr>,
    /// This machine's name.
    pub name: Option<String>,
    pub(crate) host_id: Option<String>,
    /// Addresses to advertise to other machines.
    pub advertise: Vec<Advertised>,
    /// Additional values of the `Host` header to accept.
    pub allowed_hosts: Vec<String>,
    /// The access of local callers without the token.
    pub local_trust: LocalTrust,
    /// Set once an invite or a join has opened the LAN.
    pub lan: bool,
    pub(crate) cluster_id: Option<String>,
    /// Enables discovery by multicast DNS.
    pub mdns: bool,
    /// The port of the TLS listener for agent tokens.
    pub agent_port: Option<u16>,
    /// The Raft timing profile.
    pub timing: Option<Timing>,
    /// The sustained rate of calls for each caller.
    pub rate_limit: Option<u32>,
    /// The burst of calls for each caller.
    pub rate_burst: Option<u32>,
    /// Minutes of silence before a draft's approvers are reminded.
    pub stance_reminder_minutes: Option<u32>,
    /// The maximum number of consecutive turns that messages may start.
    pub max_auto_turns: Option<u32>,
    /// The number of daily backups to keep.
    pub backups: Option<u32>,
    /// Queues messages on this machine while there is no quorum.
    pub outbox: bool,
    /// Marks this machine as portable.
    pub portable: Option<bool>,
    /// The rule by which one of three machines may decide alone.
    pub availability: Availability,
    /// The tool set that `/mcp` offers.
    pub tools: ToolSet,
    /// The listener for 0xAgent's registry.
    pub bus: Option<Bus>,
    /// Addresses at which to look for members.
    pub seeds: Vec<GivenSeed>,
    /// The rules for coding agents.
    pub agents: AgentRules,
    /// Further home folders with sessions of coding agents.
    pub agent_homes: Vec<String>,
    /// The rules for containers. Unlike the other settings, they are read at each use.
    pub containers: nexus_agents::containers::Rules,
    /// Warnings about the settings.
    pub warnings: Vec<String>,
}

impl Settings {
    /// Reads the file. A missing file counts as empty.
    ///
    /// # Errors
    /// If the file cannot be read, or has an unknown key or an invalid value.
    pub fn read(path: &Path) -> Result<Self, SettingsError> {
        let object = parse_object(path, &read_bytes(path)?)?;
        let is_inherited = IGNORED_KEYS.iter().any(|key| object.contains_key(*key))
            || path.with_file_name(predecessor::DATABASE).exists();
        if is_inherited { Self::inherited(path, object) } else { Self::of(path, &object) }
    }

    /// Reads a file of n2n-nexus. Keys and values that only n2n-nexus accepts become warnings.
    fn inherited(path: &Path, mut object: Map<String, Value>) -> Result<Self, SettingsError> {
        let mut warnings = Vec::new();
        object.retain(|key, _| {
            // A misspelled setting of nexus stays an error.
            let stays = is_known(key) || spelling::nearest(key, KEYS.iter().copied()).is_some();
            if !stays {
                warnings.push(format!("settings {}: ignoring unknown key {key:?}", path.display()));
            }
            stays
        });
        // Each round removes a key or returns.
        loop {
            let error = match Self::of(path, &object) {
                Ok(mut settings) => {
                    settings.warnings.append(&mut warnings);
                    return Ok(settings);
                }
                Err(error) => error,
            };
            let SettingsError::Invalid { key, .. } = &error else { return Err(error) };
            let key = key.split('[').next().unwrap_or(key);
            if !LENIENT_KEYS.contains(&key) || object.remove(key).is_none() {
                return Err(error);
            }
            warnings.push(format!("{error}; using the default for {key}"));
        }
    }

    fn of(path: &Path, object: &Map<String, Value>) -> Result<Self, SettingsError> {
        let unknown: Vec<String> =
            object.keys().filter(|key| !is_known(key)).map(|key| describe_unknown(key)).collect();
        if !unknown.is_empty() {
            let unknown = unknown.join("; ");
            return Err(SettingsError::Unknown { path: path.into(), unknown });
        }
        let keys = Keys { path, object };
        Ok(Self {
            http: keys.http()?,
            cluster: keys.cluster()?,
            name: keys.name()?,
            host_id: keys.host_id()?,
            advertise: keys.advertise()?,
            allowed_hosts: keys.allowed_hosts()?,
            local_trust: keys.local_trust()?,
            lan: keys.switch("lan")?.unwrap_or(false),
            cluster_id: keys.trimmed("clusterId")?,
            mdns: keys.switch("mdns")?.unwrap_or(true),
            agent_port: keys
                .number("agentPort", 0..=65_535, "a port from 0 (any) to 65535")?
                .and_then(|port| port.try_into().ok()),
            timing: keys.timing()?,
            rate_limit: keys.number(
                "rateLimit",
                0..=u32::MAX,
                "a whole number from 0 (no limit)",
            )?,
            rate_burst: keys.number("rateBurst", 1..=u32::MAX, "a whole number from 1")?,
            stance_reminder_minutes: keys.reminder()?,
            max_auto_turns: keys.number(
                "maxAutoTurns",
                0..=u32::MAX,
                "a whole number from 0 (no limit)",
            )?,
            backups: keys.number("backups", 0..=366, "a whole number from 0 (none) to 366")?,
            outbox: keys.switch("outbox")?.unwrap_or(true),
            portable: keys.switch("portable")?,
            availability: keys.availability()?,
            tools: keys.tools()?,
            bus: keys.bus()?,
            seeds: keys.seeds()?,
            agents: keys.agents()?,
            agent_homes: keys.agent_homes()?,
            containers: keys.containers()?,
            warnings: keys.warning().into_iter().collect(),
        })
    }

    /// Sets keys in the file, or removes those that are null. Other keys are unchanged.
    ///
    /// # Errors
    /// If the file cannot be read, parsed or written.
    pub fn change(path: &Path, changes: &[(&str, Value)]) -> Result<(), SettingsError> {
        let bytes = read_bytes(path)?;
        let before = parse_object(path, &bytes)?;
        let mut after = before.clone();
        for (key, value) in changes {
            if value.is_null() {
                after.remove(*key);
            } else {
                after.insert((*key).to_owned(), value.clone());
            }
        }
        if after == before {
            return Ok(());
        }
        let mode = if after.contains_key("busToken") { 0o600 } else { 0o644 };
        let text = file::edit(&bytes, changes);
        let text = text.unwrap_or_else(|| format!("{:#}\n", Value::Object(after)));
        replace_file(path, text.as_bytes(), mode).map_err(SettingsError::Write)
    }
}

/// Reads the file; a missing one is empty.
fn read_bytes(path: &Path) -> Result<Vec<u8>, SettingsError> {
    match std::fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|source| SettingsError::Unreadable { path: path.into(), source }),
    }
}

fn parse_object(path: &Path, bytes: &[u8]) -> Result<Map<String, Value>, SettingsError> {
    match file::parse(bytes) {
        Ok(Value::Object(object)) => Ok(object),
        Ok(_) => Err(SettingsError::NotAnObject { path: path.into() }),
        Err(source) => Err(SettingsError::Malformed { path: path.into(), source }),
    }
}

fn is_known(key: &str) -> bool {
    KEYS.contains(&key) || IGNORED_KEYS.contains(&key) || key == HOST || key == PORT
}

/// Returns a string value as a keyword: trimmed and in lower case.
fn keyword(value: &Value) -> Option<String> {
    value.as_str().map(|text| text.trim().to_ascii_lowercase())
}

/// Returns a whole number that is written as `30`, `30.0` or `"30"`.
fn whole_number(value: &Value) -> Option<u32> {
    let number = match value.as_str() {
        Some(text) => text.trim().parse::<serde_json::Number>().ok()?.as_f64()?,
        None => value.as_f64()?,
    };
    // A whole float is printed without a fraction.
    number.to_string().parse().ok()
}

fn describe_unknown(key: &str) -> String {
    let advice = match spelling::nearest(key, KEYS.iter().copied()) {
        Some(near) => format!("did you mean {near:?}?"),
        None => format!("the settings are {}", KEYS.join(", ")),
    };
    format!("{key:?} is not a setting: {advice}")
}

/// Typed access to the keys of the file.
struct Keys<'a> {
    path: &'a Path,
    object: &'a Map<String, Value>,
}

impl Keys<'_> {
    fn get(&self, key: &str) -> Option<&Value> {
        self.object.get(key).filter(|value| !value.is_null())
    }

    fn invalid(&self, key: &str, value: &Value, expected: &str) -> SettingsError {
        self.rejected(key, value, format!("give {expected}"))
    }

    /// Returns the error for an invalid value. `expected` is the complete advice.
    fn rejected(&self, key: &str, value: &Value, expected: impl Into<String>) -> SettingsError {
        let value = value.to_string().chars().take(80).collect();
        SettingsError::Invalid {
            path: self.path.into(),
            key: key.to_owned(),
            value,
            expected: expected.into(),
        }
    }

    /// Reads the HTTP address: `http`, or else `host` and `port` of n2n-nexus.
    fn http(&self) -> Result<Option<SocketAddr>, SettingsError> {
        let given = self.parsed("http", "\"ADDRESS:PORT\", such as \"127.0.0.1:5688\"")?;
        if given.is_some() || (self.get(HOST).is_none() && self.get(PORT).is_none()) {
            return Ok(given);
        }
        let instead = "as in \"http\": \"127.0.0.1:5688\"";
        let ip = match self.get(HOST) {
            None => HTTP_DEFAULT.ip(),
            Some(host) if keyword(host).as_deref() == Some("localhost") => HTTP_DEFAULT.ip(),
            Some(host) => keyword(host).and_then(|host| host.parse().ok()).ok_or_else(|| {
                self.invalid(HOST, host, &format!("an IP address, or use http instead, {instead}"))
            })?,
        };
        let port = match self.get(PORT) {
            None => HTTP_DEFAULT.port(),
            Some(port) => {
                whole_number(port).and_then(|port| port.try_into().ok()).ok_or_else(|| {
                    self.invalid(PORT, port, &format!("0 to 65535, or use http instead, {instead}"))
                })?
            }
        };
        Ok(Some(SocketAddr::new(ip, port)))
    }

    /// Returns a warning about keys that have no effect.
    fn warning(&self) -> Option<String> {
        let mut ignored: Vec<&str> =
            IGNORED_KEYS.iter().copied().filter(|key| self.get(key).is_some()).collect();
        if self.get("http").is_some() {
            ignored.extend([HOST, PORT].into_iter().filter(|key| self.get(key).is_some()));
        }
        (!ignored.is_empty()).then(|| {
            let path = self.path.display();
            let ignored = ignored.join(", ");
            let advice = predecessor::retention_advice(|key| self.get(key).and_then(whole_number));
            format!(
                "settings {path}: {ignored} of n2n-nexus has no effect here and can be \
                 removed{advice}"
            )
        })
    }

    fn cluster(&self) -> Result<Option<SocketAddr>, SettingsError> {
        let expected = "\"ADDRESS:PORT\", such as \"192.168.1.5:5689\"";
        let given: Option<SocketAddr> = self.parsed("cluster", expected)?;
        let Some(address) = given else { return Ok(None) };
        let shown = || Value::from(address.to_string());
        check_cluster(address).map_err(|expected| self.rejected("cluster", &shown(), expected))?;
        Ok(Some(address))
    }

    fn bus(&self) -> Result<Option<Bus>, SettingsError> {
        let is_plain =
            |token: &&str| !token.is_empty() && token.bytes().all(|it| it.is_ascii_graphic());
        let token = self.get("busToken").map(|given| {
            let expected = "a string of printable ASCII characters, without spaces";
            let invalid = || self.invalid("busToken", &Value::from("…"), expected);
            given.as_str().filter(is_plain).map(str::to_owned).ok_or_else(invalid)
        });
        let token = token.transpose()?;
        let expected = "\"ADDRESS:PORT\", such as \"127.0.0.1:9876\"";
        let Some(address) = self.parsed::<SocketAddr>("bus", expected)? else { return Ok(None) };
        if token.is_none() && !address.ip().is_loopback() {
            let expected = "anyone on the network could call it. Set busToken, or use 127.0.0.1";
            return Err(self.rejected("bus", &Value::from(address.to_string()), expected));
        }
        Ok(Some(Bus { address, token }))
    }

    fn name(&self) -> Result<Option<String>, SettingsError> {
        let Some(name) = self.trimmed("name")? else { return Ok(None) };
        let shown = || Value::from(name.as_str());
        check_name(&name).map_err(|expected| self.rejected("name", &shown(), expected))?;
        Ok(Some(name))
    }

    fn host_id(&self) -> Result<Option<String>, SettingsError> {
        let Some(id) = self.text("hostId")? else { return Ok(None) };
        if id.len() > limits::HOST_BYTES_MAX || id.contains(char::is_control) {
            let expected =
                format!("give one line of text, at most {} bytes", limits::HOST_BYTES_MAX);
            return Err(self.rejected("hostId", &Value::from(id), expected));
        }
        Ok(Some(id))
    }

    /// Reads the allowed host names. They are matched exactly, so wildcards and ports are refused.
    fn allowed_hosts(&self) -> Result<Vec<String>, SettingsError> {
        const EXPECTED: &str = "a list of host names without a port, such as [\"desk.lan\"]";
        let hosts = self.texts("allowedHosts", EXPECTED)?;
        for (at, host) in hosts.iter().enumerate() {
            let key = format!("allowedHosts[{at}]");
            let shown = Value::from(host.as_str());
            if host.contains('*') {
                let expected = format!(
                    "a wildcard would admit any web page that points its own name at this machine \
                     (DNS rebinding): give {EXPECTED}"
                );
                return Err(self.rejected(&key, &shown, expected));
            }
            let is_label = |label: &str| {
                (1..=63).contains(&label.len())
                    && label.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it))
            };
            if host.parse::<IpAddr>().is_err() && !host.split('.').all(is_label) {
                return Err(self.invalid(&key, &shown, EXPECTED));
            }
        }
        Ok(hosts)
    }

    fn seeds(&self) -> Result<Vec<GivenSeed>, SettingsError> {
        let texts = self.texts("seeds", "a list of \"HOST:PORT\"")?;
        let mut seeds = Vec::new();
        for (at, text) in texts.iter().enumerate() {
            let key = format!("seeds[{at}]");
            let seed = text.parse().map_err(|_what_is_wrong| {
                let expected = "\"HOST\", \"HOST:PORT\" or \"[IPV6]:PORT\"";
                self.invalid(&key, &Value::from(text.as_str()), expected)
            })?;
            seeds.push(GivenSeed { seed, field: format!("{key} of the settings") });
        }
        Ok(seeds)
    }

    fn parsed<T: std::str::FromStr>(
        &self,
        key: &str,
        expected: &str,
    ) -> Result<Option<T>, SettingsError> {
        let Some(value) = self.get(key) else { return Ok(None) };
        match value.as_str().and_then(|text| text.trim().parse().ok()) {
            Some(parsed) => Ok(Some(parsed)),
            None => Err(self.invalid(key, value, expected)),
        }
    }

    fn text(&self, key: &str) -> Result<Option<String>, SettingsError> {
        let Some(value) = self.get(key) else { return Ok(None) };
        match value.as_str().filter(|text| !text.trim().is_empty()) {
            Some(text) => Ok(Some(text.to_owned())),
            None => Err(self.invalid(key, value, "a non-empty string")),
        }
    }

    fn trimmed(&self, key: &str) -> Result<Option<String>, SettingsError> {
        Ok(self.text(key)?.map(|text| text.trim().to_owned()))
    }

    fn texts(&self, key: &str, expected: &str) -> Result<Vec<String>, SettingsError> {
        let Some(value) = self.get(key) else { return Ok(Vec::new()) };
        let texts = value.as_array().and_then(|items| {
            items
                .iter()
                .map(|item| Some(item.as_str()?.trim().to_owned()))
                .collect::<Option<Vec<_>>>()
        });
        texts.ok_or_else(|| self.invalid(key, value, expected))
    }

    fn switch(&self, key: &str) -> Result<Option<bool>, SettingsError> {
        let Some(value) = self.get(key) else { return Ok(None) };
        let switch = value.as_bool().or_else(|| keyword(value)?.parse().ok());
        switch.map(Some).ok_or_else(|| self.invalid(key, value, "true or false"))
    }

    fn reminder(&self) -> Result<Option<u32>, SettingsError> {
        const MAX: u32 = limits::REMINDER_MINUTES_MAX;
        let expected = format!("a whole number of minutes from 0 (no reminders) to {MAX}");
        self.number("stanceReminderMinutes", 0..=MAX, &expected)
    }

    fn number(
        &self,
        key: &str,
        range: RangeInclusive<u32>,
        expected: &str,
    ) -> Result<Option<u32>, SettingsError> {
        let Some(value) = self.get(key) else { return Ok(None) };
        match whole_number(value).filter(|number| range.contains(number)) {
            Some(number) => Ok(Some(number)),
            None => Err(self.invalid(key, value, expected)),
        }
    }

    fn local_trust(&self) -> Result<LocalTrust, SettingsError> {
        let Some(value) = self.get("localTrust") else { return Ok(LocalTrust::default()) };
        match keyword(value).as_deref() {
            Some("open") => Ok(LocalTrust::Open),
            Some("token") => Ok(LocalTrust::Token),
            _ => Err(self.invalid("localTrust", value, "\"open\" or \"token\"")),
        }
    }

    fn tools(&self) -> Result<ToolSet, SettingsError> {
        let Some(value) = self.get("tools") else { return Ok(ToolSet::default()) };
        let set = keyword(value).as_deref().and_then(ToolSet::from_name);
        set.ok_or_else(|| self.invalid("tools", value, "\"all\" or \"core\""))
    }

    fn availability(&self) -> Result<Availability, SettingsError> {
        let Some(value) = self.get("availability") else { return Ok(Availability::Late) };
        match keyword(value).as_deref() {
            Some("prefer") => Ok(Availability::Prefer),
            Some("keep") => Ok(Availability::Keep),
            _ => Err(self.invalid("availability", value, "\"prefer\" or \"keep\"")),
        }
    }

    fn timing(&self) -> Result<Option<Timing>, SettingsError> {
        let Some(value) = self.get("timing") else { return Ok(None) };
        match keyword(value).as_deref() {
            Some("wifi") => Ok(Some(Timing::Wifi)),
            Some("wired") => Ok(Some(Timing::Wired)),
            Some("relaxed") => Ok(Some(Timing::Relaxed)),
            Some("auto") => Ok(None),
            _ => Err(self.invalid("timing", value, "one of auto, wired, wifi, relaxed")),
        }
    }

    fn advertise(&self) -> Result<Vec<Advertised>, SettingsError> {
        const EXPECTED: &str = "\"ADDRESS\" or \"ADDRESS:PORT\"";
        let texts = self.texts("advertise", "a list of \"ADDRESS\" or \"ADDRESS:PORT\"")?;
        let parse = |text: &String| {
            if let Ok(whole) = text.parse::<SocketAddr>() {
                return Some(Advertised { ip: whole.ip(), port: Some(whole.port()) });
            }
            text.parse::<IpAddr>().ok().map(|ip| Advertised { ip, port: None })
        };
        if texts.len() > limits::ADDRESSES_MAX {
            let expected = format!("give at most {} of them", limits::ADDRESSES_MAX);
            return Err(self.rejected("advertise", &Value::from(texts), expected));
        }
        let mut advertised = Vec::new();
        for (at, text) in texts.iter().enumerate() {
            let key = format!("advertise[{at}]");
            let shown = || Value::from(text.as_str());
            let parsed = parse(text).ok_or_else(|| self.invalid(&key, &shown(), EXPECTED))?;
            if parsed.ip.is_unspecified() || parsed.ip.is_multicast() || parsed.port == Some(0) {
                let expected = "other machines cannot connect to that: give an address of this \
                                machine";
                return Err(self.rejected(&key, &shown(), expected));
            }
            advertised.push(parsed);
        }
        Ok(advertised)
    }
}
