//! The audit log of agent use, written on both the requesting and the answering machine.
//!
//! Entries are JSON lines in a file that only the user can read. They hold the start and the hash
//! of a prompt, but no agent output. Every command is recorded. Reads and refusals are deduplicated
//! and capped per machine, so that they cannot push out other entries.
//!
//! These entries stay out of the replicated log, because every member can read that. The log has
//! the changes that affect all machines, and a listing merges both.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use data_encoding::HEXLOWER;
use nexus_contract::ApiError;
use nexus_contract::agents::{AgentKind, Run};
use nexus_contract::audit::{ALL_MACHINES, AuditEntry};
use nexus_contract::error::coding::CodingCode;
use nexus_contract::limits::{AUDIT_FILE_BYTES_MAX, FOLDER_CHARS_MAX};
use nexus_domain::audit::{self, AuditRecord};
use nexus_node_core::Context;
use nexus_node_format::time;
use nexus_rt::state_file::StateFile;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::authors::Author;
use crate::protocol::{AgentRequest, TransferStep, internal_error};

/// The window in which a repeated read or refusal is recorded only once.
const DEDUP_WINDOW_MILLIS: u64 = 600_000;
/// Maximum number of reads and of refusals recorded per machine in that window.
const READS_MAX: usize = 200;
const REFUSALS_MAX: usize = 20;
/// Maximum recorded lengths of a session id, a prompt, and other names.
const SESSION_CHARS_MAX: usize = 12;
const TEXT_CHARS_MAX: usize = 100;
const NAME_CHARS_MAX: usize = 32;
/// The outcome of a successful request.
const OUTCOME_OK: &str = "ok";

/// This machine's audit file.
#[derive(Debug)]
pub(crate) struct AuditFile {
    file: PathBuf,
    /// The times of recently recorded reads and refusals. Locked while the file is written.
    recent: Mutex<BTreeMap<AuditEntry, u64>>,
}

impl AuditFile {
    /// Sets the path; the first entry creates the file.
    pub(crate) fn new(folder: &Path) -> Self {
        Self { file: folder.join("audit.jsonl"), recent: Mutex::default() }
    }

    /// Records an entry. A failed write is logged and does not fail the request.
    pub(crate) fn record(&self, entry: AuditEntry, now: u64) {
        let mut recent = nexus_rt::lock(&self.recent);
        if entry.action != ACTION_END && !(entry.outcome == OUTCOME_OK && is_command(&entry)) {
            recent.retain(|_, at| now.abs_diff(*at) < DEDUP_WINDOW_MILLIS);
            let is_read = entry.outcome == OUTCOME_OK;
            let is_alike =
                |it: &&AuditEntry| it.from == entry.from && (it.outcome == OUTCOME_OK) == is_read;
            let limit = if is_read { READS_MAX } else { REFUSALS_MAX };
            if recent.contains_key(&entry) || recent.keys().filter(is_alike).count() >= limit {
                return;
            }
            recent.insert(entry.clone(), now);
        }
        if let Err(error) = self.append(&AuditEntry { at: time::text(now), ..entry }) {
            tracing::warn!(%error, file = %self.file.display(), "cannot be written down");
        }
    }

    /// Returns the latest entries, newest first. Blocks on file reads.
    pub(crate) fn latest(&self, limit: usize) -> Vec<AuditEntry> {
        let mut entries = Vec::new();
        for file in [self.file.clone(), self.rotated_path()] {
            if entries.len() < limit {
                entries.extend(self.load(file).into_iter().rev());
            }
        }
        entries.truncate(limit);
        entries
    }

    /// Reads one file. If it has invalid lines, sets it aside and writes the others to a new one.
    fn load(&self, path: PathBuf) -> Vec<AuditEntry> {
        let file = StateFile::new(path);
        let _no_append = nexus_rt::lock(&self.recent);
        let text = file.load(|bytes| Ok::<_, Infallible>(bytes.to_vec())).unwrap_or_default();
        let mut entries = Vec::new();
        let mut valid = Vec::new();
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            if let Ok(entry) = serde_json::from_slice(line) {
                entries.push(entry);
                valid.extend_from_slice(line);
            }
        }
        if valid.len() < text.len() {
            file.set_aside("some lines are not audit entries");
            if let Err(error) = file.save(&valid) {
                tracing::warn!("cannot write {}: {error}", file.path().display());
            }
        }
        entries
    }

    fn append(&self, entry: &AuditEntry) -> io::Result<()> {
        self.file.parent().map_or(Ok(()), fs::create_dir_all)?;
        if fs::metadata(&self.file).is_ok_and(|file| file.len() >= AUDIT_FILE_BYTES_MAX) {
            fs::rename(&self.file, self.rotated_path())?;
        }
        let line = format!("{}\n", serde_json::to_string(entry)?);
        let mut file =
            OpenOptions::new().create(true).read(true).append(true).mode(0o600).open(&self.file)?;
        // A crash may have cut the last line, which must not swallow this one.
        let mut last = [b'\n'];
        if let Some(end) = file.metadata()?.len().checked_sub(1) {
            file.read_exact_at(&mut last, end)?;
        }
        if last != [b'\n'] {
            file.write_all(b"\n")?;
        }
        file.write_all(line.as_bytes())
    }

    fn rotated_path(&self) -> PathBuf {
        self.file.with_extension("1.jsonl")
    }
}

/// The action recorded for the end of a run.
const ACTION_END: &str = "end";

/// Records every use of this machine's agents, and this machine's use of others.
#[derive(Debug)]
pub struct AuditLog {
    context: Context,
    file: AuditFile,
}

impl AuditLog {
    pub(crate) fn new(context: &Context) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            file: AuditFile::new(&context.data.join("coding")),
        })
    }

    /// Returns the latest entries, newest first.
    ///
    /// # Errors
    /// If the node stops, or the local state cannot be read.
    pub async fn latest(self: &Arc<Self>, limit: usize) -> Result<Vec<AuditEntry>, ApiError> {
        let this = Arc::clone(self);
        let read = self.context.jobs.blocking("read audit", move || this.file.latest(limit));
        let mut entries = read.await.map_err(internal_error)?;
        let shared = self.context.read(move |view| audit::latest(view, limit)).await?.value;
        entries.extend(shared.into_iter().rev().map(cluster_entry));
        entries.sort_by(|one, other| other.at.cmp(&one.at));
        entries.truncate(limit);
        Ok(entries)
    }

    pub(crate) fn record(&self, entry: AuditEntry, from: String, on: String) {
        self.record_as(None, AuditEntry { from, on, ..entry });
    }

    /// Records an entry, in the name of a task's author if there is one.
    pub(crate) fn record_as(&self, author: Option<&Author>, mut entry: AuditEntry) {
        if let Some(author) = author {
            author.attribute(&mut entry);
        }
        self.file.record(entry, self.context.clock.wall_millis());
    }
}

/// Converts a change of the cluster, or a refused attempt at one.
fn cluster_entry(record: AuditRecord) -> AuditEntry {
    let mut parts = vec![record.subject, record.detail];
    parts.retain(|part| !part.is_empty());
    AuditEntry {
        at: time::text(record.at),
        by: record.by,
        from: record.machine,
        on: ALL_MACHINES.to_owned(),
        action: record.action,
        text: parts.join(": "),
        outcome: if record.is_refused { "refused" } else { OUTCOME_OK }.to_owned(),
        ..AuditEntry::default()
    }
}

/// Returns whether an entry records a command to an agent or a change of permissions.
pub(crate) fn is_command(entry: &AuditEntry) -> bool {
    ["send", "stop", "interrupt", "answer", "admit", "leave", "arrive"]
        .contains(&entry.action.as_str())
}

/// Builds the entry for a request, without its caller and outcome.
pub(crate) fn request_entry(request: &AgentRequest) -> Option<AuditEntry> {
    let entry = |action: &str| AuditEntry { action: action.to_owned(), ..AuditEntry::default() };
    let session_entry = |action, agent: &str, session: &str| AuditEntry {
        agent: truncated(agent, NAME_CHARS_MAX),
        session: short_id(session),
        ..entry(action)
    };
    Some(match request {
        AgentRequest::Overview { .. } => entry("agents"),
        AgentRequest::Sessions(_) => entry("sessions"),
        AgentRequest::Search { .. } | AgentRequest::RankedSearch { .. } => entry("search"),
        AgentRequest::Usage { .. } => entry("usage"),
        AgentRequest::Transfer(step) => {
            let (action, session) = step_action(step);
            session
                .map_or_else(|| entry(action), |(agent, id)| session_entry(action, agent.id(), id))
        }
        AgentRequest::Approval { .. } => entry("question"),
        AgentRequest::StoreAnswers { .. } => entry("answer"),
        AgentRequest::Session { agent, id, .. } | AgentRequest::Timeline { agent, id, .. } => {
            session_entry("session", agent.id(), id)
        }
        AgentRequest::Changes { agent, id } => session_entry("changes", agent.id(), id),
        AgentRequest::Interrupt { agent, id, .. } => session_entry("interrupt", agent.id(), id),
        AgentRequest::Run { id, .. } => {
            AuditEntry { run: truncated(id, NAME_CHARS_MAX), ..entry("run") }
        }
        AgentRequest::Stop { run } => {
            AuditEntry { run: truncated(run, NAME_CHARS_MAX), ..entry("stop") }
        }
        AgentRequest::DecideAccess(request) => {
            let text = format!("{}: {}", request.who, request.terms());
            AuditEntry { text: truncated(&text, TEXT_CHARS_MAX), ..entry("admit") }
        }
        AgentRequest::Send { prompt, .. } | AgentRequest::Fork { prompt, .. } => AuditEntry {
            workspace: truncated(
                prompt.workspace.as_deref().unwrap_or_default(),
                folder_chars_max(),
            ),
            text: truncated(&prompt.text, TEXT_CHARS_MAX),
            text_sha256: HEXLOWER.encode(&Sha256::digest(prompt.text.as_bytes())),
            ..session_entry("send", &prompt.agent, prompt.session_id.as_deref().unwrap_or_default())
        },
        // Nodes send this automatically before a run, which has its own entry.
        AgentRequest::HasActiveRun { .. } => return None,
    })
}

/// Returns the audit action and the session of a transfer step.
fn step_action(step: &TransferStep) -> (&'static str, Option<(AgentKind, &str)>) {
    match step {
        TransferStep::Suspend { agent, id, .. } => ("leave", Some((*agent, id))),
        TransferStep::InstallCopy { agent, id, .. } => ("arrive", Some((*agent, id))),
        TransferStep::Install { archive, .. } => {
            ("arrive", Some((archive.manifest.agent, &archive.manifest.session)))
        }
        TransferStep::StoreCopy { session, .. } => ("copy", Some((session.agent, &session.id))),
        TransferStep::SetCopy { agent, id, .. } | TransferStep::DeleteCopy { agent, id } => {
            ("copy", Some((*agent, id)))
        }
        TransferStep::Pack { agent, id, .. }
        | TransferStep::Reopen { agent, id }
        | TransferStep::Expect { agent, id, .. }
        | TransferStep::ExpectedFrom { agent, id } => ("move", Some((*agent, id))),
        TransferStep::ListCopies | TransferStep::KnownCommits(_) | TransferStep::Resume { .. } => {
            ("move", None)
        }
    }
}

/// Adds the outcome of a request to its entry.
pub(crate) fn with_outcome(mut entry: AuditEntry, answer: &Result<Value, ApiError>) -> AuditEntry {
    let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_owned();
    entry.outcome = match answer {
        Ok(run) if entry.action == "send" => {
            entry.run = text(run.get("id"));
            entry.workspace = text(run.get("workspace"));
            OUTCOME_OK.to_owned()
        }
        Ok(answer) if answer.get("stopped") == Some(&Value::Bool(false)) => "idle".to_owned(),
        Ok(_) => OUTCOME_OK.to_owned(),
        Err(error) => CodingCode::of(error).to_string(),
    };
    entry
}

/// Builds the entry for the end of a run, without the machine names.
pub(crate) fn run_end_entry(run: &Run) -> AuditEntry {
    AuditEntry {
        by: run.by.clone(),
        action: ACTION_END.to_owned(),
        agent: run.endpoint.as_deref().unwrap_or(run.agent.id()).to_owned(),
        session: short_id(&run.session_id),
        workspace: run.workspace.clone(),
        run: run.id.clone(),
        outcome: run.status.as_str().to_owned(),
        ..AuditEntry::default()
    }
}

fn folder_chars_max() -> usize {
    FOLDER_CHARS_MAX.try_into().unwrap_or(usize::MAX)
}

/// Returns the start of a session's id, which commands accept in its place.
fn short_id(session: &str) -> String {
    session.chars().take(SESSION_CHARS_MAX).collect()
}

fn truncated(text: &str, characters: usize) -> String {
    let fits = text.chars().nth(characters).is_none();
    nexus_text::truncate(text, if fits { characters } else { characters - 1 })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use nexus_contract::Reason;
    use nexus_contract::coding::SendRequest;
    use serde_json::json;

    use super::*;

    fn send_entry(text: &str, answer: &Result<Value, ApiError>) -> AuditEntry {
        let prompt = SendRequest {
            agent: "codex".into(),
            text: text.into(),
            session_id: Some("0123456789abcdef".into()),
            ..SendRequest::default()
        };
        with_outcome(request_entry(&AgentRequest::send(None, prompt)).unwrap(), answer)
    }

    #[test]
    fn audit_records_the_start_and_hash_of_a_prompt() {
        let run = Ok(json!({"id": "run_1", "workspace": "/srv", "output": "private"}));
        let entry = send_entry(&"ü".repeat(101), &run);
        assert_eq!(entry.text, format!("{}…", "ü".repeat(99)));
        assert_eq!(entry.session, "0123456789ab");
        assert_eq!((&*entry.run, &*entry.workspace, &*entry.outcome), ("run_1", "/srv", "ok"));
        assert!(!serde_json::to_string(&entry).unwrap().contains("private"));
        assert!(send_entry("abc", &run).text_sha256.starts_with("ba7816bf8f01cfea"));
    }

    #[test]
    fn audit_records_every_command_and_deduplicates_refusals() {
        let folder = tempfile::tempdir().unwrap();
        let audit = AuditFile::new(&folder.path().join("coding"));
        let refused = send_entry("x", &Err(ApiError::because(Reason::NotAllowed, "no")));
        for now in [0, DEDUP_WINDOW_MILLIS - 1, DEDUP_WINDOW_MILLIS] {
            audit.record(send_entry("x", &Ok(json!({}))), now);
            audit.record(refused.clone(), now);
        }
        let outcomes: Vec<_> = audit.latest(9).into_iter().map(|entry| entry.outcome).collect();
        assert_eq!(outcomes, ["not_allowed", "ok", "ok", "not_allowed", "ok"]);
        assert_eq!(fs::metadata(&audit.file).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn refusal_flood_does_not_hide_commands_or_other_machines() {
        let folder = tempfile::tempdir().unwrap();
        let audit = AuditFile::new(folder.path());
        let no = Err(ApiError::because(Reason::NotAllowed, ""));
        (0..500).for_each(|number| audit.record(send_entry(&number.to_string(), &no), 0));
        audit.record(AuditEntry { from: "other".into(), ..send_entry("x", &no) }, 0);
        audit.record(send_entry("x", &Ok(json!({}))), 0);
        assert_eq!(audit.latest(999).len(), REFUSALS_MAX + 2);
    }

    #[test]
    fn two_files_are_kept_and_read_as_one() {
        let folder = tempfile::tempdir().unwrap();
        let audit = AuditFile::new(folder.path());
        let long = "x".repeat((AUDIT_FILE_BYTES_MAX / 2).try_into().unwrap());
        for run in 1..=5 {
            let run = run.to_string();
            let workspace = long.clone();
            audit.record(
                AuditEntry { action: ACTION_END.into(), run, workspace, ..Default::default() },
                0,
            );
        }
        let runs = |limit| audit.latest(limit).into_iter().map(|it| it.run).collect::<String>();
        assert_eq!((runs(9), runs(2)), ("543".into(), "54".into()));
    }
}
