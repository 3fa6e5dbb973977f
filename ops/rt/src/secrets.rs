//! The variables that `nexus secret set` has stored on this machine, and their redaction.
//!
//! Like the environment, they belong to the whole process. Unlike it, they are read at each use,
//! except that redaction reuses them for a second. No child process inherits them.

mod credentials;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, OnceLock};
use std::time::{Duration, SystemTime};
use std::{fmt, fs, io};

use credentials::Credentials;
use serde_json::Value;

/// The folder with one file for each secret, relative to the data folder.
pub const FOLDER: &str = "secrets";
/// The length below which a value is not redacted, because it would match ordinary output.
pub const REDACTED_BYTES_MIN: usize = 6;
/// The variables of proxies, whose URLs may contain a password.
pub const PROXIES: [&str; 4] = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY"];
/// The prefixes of the variables with which git, `gh` and `glab` log in.
const FORGES: [&str; 5] = ["GH_", "GITHUB_", "GITLAB_", "GITEA_", "SSH_AUTH_SOCK"];
/// Settings that are stored beside secrets. They are not redacted, because ordinary URLs have them.
const PUBLIC: [&str; 4] = ["NO_PROXY", "GH_HOST", "GITLAB_HOST", "GITEA_HOST"];
const REPLACEMENT: &[u8] = b"[secret]";
/// The coarsest step of modification times on a disk. A folder that changed within this time can
/// change again and keep its time.
const MODIFICATION_TIME_STEP: Duration = Duration::from_secs(2);
/// The time for which redaction reuses the values. A file that was edited in place does not change
/// the time of its folder.
const CACHE_TTL: Duration = Duration::from_secs(1);

static ACTIVE: OnceLock<Store> = OnceLock::new();
static CREDENTIALS: LazyLock<Mutex<Credentials>> =
    LazyLock::new(|| Mutex::new(Credentials::of_environment()));

/// The secrets of one data folder.
pub struct Store {
    folder: PathBuf,
    /// Every tool call is redacted, and reading the folder would be a twentieth of a write's cost.
    cache: Mutex<Option<CachedValues>>,
}

/// The values to redact, as they were at one time.
struct CachedValues {
    values: Vec<String>,
    changed_at: SystemTime,
    /// The time since `changed_at` at which they were read.
    age: Duration,
}

impl fmt::Debug for Store {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Store").field("folder", &self.folder).finish_non_exhaustive()
    }
}

impl Store {
    /// Returns the store of a data folder.
    pub fn of(data: &Path) -> Self {
        Self { folder: data.join(FOLDER), cache: Mutex::default() }
    }

    /// Makes these the secrets of this process. Only the first call has an effect.
    pub fn activate(self) {
        ACTIVE.set(self).ok();
    }

    /// Creates the private folder, unless it exists.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn create(&self) -> io::Result<()> {
        crate::platform::create_private_folder(&self.folder)
    }

    /// Returns the sorted names.
    ///
    /// # Errors
    /// If the folder exists and cannot be read.
    pub fn names(&self) -> io::Result<Vec<String>> {
        let entries = match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
        let mut names: Vec<_> = names.filter(|name| self.file(name).is_ok()).collect();
        names.sort();
        Ok(names)
    }

    /// Stores or replaces a secret.
    ///
    /// # Errors
    /// If the name is invalid, or the disk refuses.
    pub fn set(&self, name: &str, value: &str) -> io::Result<()> {
        self.create()?;
        crate::write_atomic(&self.file(name)?, value.as_bytes(), 0o600)
    }

    /// Deletes a secret.
    ///
    /// # Errors
    /// If it does not exist, or the disk refuses.
    pub fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.file(name)?)
    }

    fn file(&self, name: &str) -> io::Result<PathBuf> {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if name.is_empty() || !is_plain {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        Ok(self.folder.join(name))
    }

    fn read(&self) -> BTreeMap<String, String> {
        let read = |name| fs::read_to_string(self.folder.join(&name)).ok().map(|it| (name, it));
        self.names().unwrap_or_default().into_iter().filter_map(read).collect()
    }

    fn changed_at(&self) -> Option<SystemTime> {
        self.folder.metadata().ok()?.modified().ok()
    }

    /// Returns the values to redact. A secret counts as soon as it is set, by whichever process.
    fn redacted_values(&self) -> Vec<String> {
        let changed_at = self.changed_at();
        self.redacted_values_at(changed_at.and_then(|at| Some((at, at.elapsed().ok()?))))
    }

    /// `changed` has the folder's modification time, and the time since then.
    fn redacted_values_at(&self, changed: Option<(SystemTime, Duration)>) -> Vec<String> {
        let settled = changed.filter(|(_, age)| *age > MODIFICATION_TIME_STEP);
        if let Some((changed_at, age)) = settled
            && let Some(cached) = &*crate::lock(&self.cache)
            && cached.changed_at == changed_at
            && age.abs_diff(cached.age) < CACHE_TTL
        {
            return cached.values.clone();
        }
        let mut stored = self.read();
        stored.retain(|name, _| !PUBLIC.contains(&name.to_uppercase().as_str()));
        let values: Vec<String> = stored.into_values().collect();
        *crate::lock(&self.cache) = settled.map(|(changed_at, age)| CachedValues {
            values: values.clone(),
            changed_at,
            age,
        });
        values
    }
}

fn stored() -> BTreeMap<String, String> {
    ACTIVE.get().map(Store::read).unwrap_or_default()
}

/// Returns the time at which a secret was last set or removed.
pub fn changed_at() -> Option<SystemTime> {
    ACTIVE.get()?.changed_at()
}

/// Returns a secret, or else the variable of this process.
pub fn variable(name: &str) -> Option<OsString> {
    stored().remove(name).map(OsString::from).or_else(|| std::env::var_os(name))
}

/// Returns [`variable`] for each of these names that has a value.
pub fn named(names: &[String]) -> Vec<(OsString, OsString)> {
    names.iter().filter_map(|name| Some((name.into(), variable(name)?))).collect()
}

/// Returns the variables of this process and all secrets, which take precedence.
pub fn environment() -> impl Iterator<Item = (OsString, OsString)> {
    std::env::vars_os().chain(with_prefixes(&[""])).collect::<BTreeMap<_, _>>().into_iter()
}

/// Returns the secrets whose names, in upper case, start with one of these prefixes.
pub fn with_prefixes(prefixes: &[&str]) -> Vec<(OsString, OsString)> {
    let mut all = stored();
    all.retain(|name, _| prefixes.iter().any(|prefix| name.to_uppercase().starts_with(prefix)));
    all.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
}

/// Returns the secrets for a program that connects to origin or its forge.
pub fn for_forges() -> Vec<(OsString, OsString)> {
    with_prefixes(&[FORGES.as_slice(), PROXIES.as_slice()].concat())
}

/// Redacts a credential from now on. Call it before a run gets the value.
pub fn protect(value: &str) {
    let value = value.trim();
    // A stored secret stays redacted only until it is removed.
    if !stored().values().any(|secret| secret.trim() == value) {
        crate::lock(&CREDENTIALS).add(value);
    }
}

/// Calls [`protect`] if a variable's name marks it as a credential.
pub fn protect_variable(name: &OsStr, value: &OsStr) {
    credentials::in_variable(name, value).into_iter().for_each(protect);
}

/// Replaces the secrets in a text.
pub fn redact(text: &str) -> String {
    Redactor::new(Vec::new()).text(text)
}

/// Replaces the secrets in all strings of a JSON value.
pub fn redact_json(value: &mut Value) {
    let mut redactor = Redactor::new(Vec::new());
    let mut pending = vec![value];
    while let Some(value) = pending.pop()
        && !redactor.patterns.is_empty()
    {
        match value {
            Value::String(text) => *text = redactor.text(text),
            Value::Array(items) => pending.extend(items.iter_mut()),
            Value::Object(fields) => pending.extend(fields.values_mut()),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

/// Replaces secrets in a stream, also those that span several chunks.
pub struct Redactor {
    /// The lines of the values, also with JSON escapes, longest first.
    patterns: Vec<String>,
    /// The end of the input so far, if a secret starts like it.
    pending: Vec<u8>,
}

impl fmt::Debug for Redactor {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Redactor").finish_non_exhaustive()
    }
}

impl Redactor {
    /// Creates a redactor for the stored secrets, the credentials of runs, and these values.
    pub fn new(mut values: Vec<String>) -> Self {
        if let Some(store) = ACTIVE.get() {
            values.extend(store.redacted_values());
            values.extend(crate::lock(&CREDENTIALS).values());
        }
        let lines = values.iter().flat_map(|value| value.lines()).map(str::trim);
        let escape = |it: &str| it.replace('\\', r"\\").replace('"', "\\\"").replace('\t', r"\t");
        // A transcript has JSON inside the strings of JSON.
        let forms = |line: &str| [line.to_owned(), escape(line), escape(&escape(line))];
        let mut patterns: Vec<_> =
            lines.filter(|line| line.len() >= REDACTED_BYTES_MIN).flat_map(forms).collect();
        patterns.dedup();
        patterns.sort_by_key(|pattern| Reverse(pattern.len()));
        Self { patterns, pending: Vec::new() }
    }

    /// Returns the texts that count as secrets.
    pub fn patterns(&self) -> &[String] {
        &self.patterns
    }

    /// Returns the length of the longest pattern, in bytes.
    pub fn longest(&self) -> usize {
        self.patterns.first().map_or(0, String::len)
    }

    /// Overwrites secrets in place, so that all offsets stay valid.
    pub fn mask(&self, bytes: &mut [u8]) {
        for pattern in self.patterns.iter().map(String::as_bytes) {
            // Digits can match inside a JSON number, which has to stay a number.
            let filler = if pattern.iter().all(u8::is_ascii_digit) { b'1' } else { b'*' };
            for start in 0..bytes.len() {
                if bytes.get(start) == pattern.first()
                    && let Some(window) = bytes.get_mut(start..start + pattern.len())
                    && *window == *pattern
                {
                    window.fill(filler);
                }
            }
        }
    }

    fn text(&mut self, text: &str) -> String {
        String::from_utf8_lossy(&self.push(text.as_bytes(), true)).into_owned()
    }

    /// Takes the next chunk, and returns the output that is certain by now.
    pub fn push(&mut self, chunk: &[u8], is_last: bool) -> Vec<u8> {
        let mut input = std::mem::take(&mut self.pending);
        input.extend_from_slice(chunk);
        if self.patterns.is_empty() {
            return input;
        }
        let mut rest = input.as_slice();
        let mut output = Vec::new();
        while let Some((first, others)) = rest.split_first() {
            let mut patterns = self.patterns.iter().map(String::as_bytes);
            if !is_last && patterns.clone().any(|pattern| pattern.starts_with(rest)) {
                break;
            }
            if let Some(after) = patterns.find_map(|pattern| rest.strip_prefix(pattern)) {
                output.extend_from_slice(REPLACEMENT);
                rest = after;
            } else {
                output.push(*first);
                rest = others;
            }
        }
        self.pending = rest.to_vec();
        output
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_redacted_as_soon_as_another_process_sets_it() {
        let data = tempfile::tempdir().unwrap();
        let node = Store::of(data.path());
        let command = Store::of(data.path());
        command.set("FIRST", "first-value").unwrap();
        fs::File::open(&node.folder).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(node.redacted_values(), ["first-value"]);
        command.set("SECOND", "second-value").unwrap();
        assert_eq!(node.redacted_values(), ["first-value", "second-value"]);
    }

    #[test]
    fn values_are_reused_only_briefly_and_not_after_a_recent_change() {
        let data = tempfile::tempdir().unwrap();
        let store = Store::of(data.path());
        // The folder keeps its time, as on a coarse disk, or after an edit in place.
        let after_setting = |value: &str, age_millis| {
            store.set("KEY", value).unwrap();
            let age = Duration::from_millis(age_millis);
            store.redacted_values_at(Some((SystemTime::UNIX_EPOCH, age)))
        };
        assert_eq!(after_setting("one", 0), ["one"]);
        assert_eq!(after_setting("two", 1_900), ["two"]);
        assert_eq!(after_setting("three", 2_100), ["three"]);
        assert_eq!(after_setting("four", 3_000), ["three"]);
        assert_eq!(after_setting("five", 3_100), ["five"]);
    }

    #[test]
    fn masked_transcript_stays_valid_json() {
        let secret = "pa\"ss\\";
        let pin = 987_654;
        let line = serde_json::json!([secret, Value::from(secret).to_string(), pin]);
        let mut line = line.to_string().into_bytes();
        Redactor::new(vec![secret.to_owned(), pin.to_string()]).mask(&mut line);
        assert_eq!(line, br#"["********","\"************\"",111111]"#);
    }

    #[test]
    fn secrets_are_redacted_wherever_a_chunk_ends() {
        let text = b"1 hunter2-long hunter2 line-one\r\nline-two hunt";
        for size in 1..=text.len() {
            let values = ["1", "hunter2", "hunter2-long", "line-one\nline-two"];
            let mut redactor = Redactor::new(values.map(str::to_owned).into());
            let mut output: Vec<u8> =
                text.chunks(size).flat_map(|chunk| redactor.push(chunk, false)).collect();
            output.extend(redactor.push(&[], true));
            assert_eq!(output, b"1 [secret] [secret] [secret]\r\n[secret] hunt");
        }
    }
}
