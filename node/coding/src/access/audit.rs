//! The audit log of agent use, written on both the requesting and the answering machine.
//!
//! Entries are JSON lines in a file that only the user can read. They hold the start and the hash
//! of a prompt, but no agent output. Every command is recorded. Reads and refusals are deduplicated
//! and capped per machine, so that they cannot push out other entries.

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
use nexus_contract::audit::AuditEntry;
use nexus_contract::error::coding::CodingCode;
use nexus_contract::limits::FOLDER_CHARS_MAX;
use nexus_node_core::Context;
use nexus_node_format::time;
use nexus_rt::state_file::StateFile;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::task_authors::TaskAuthors;
use crate::protocol::{Question, Step, failed};

/// The file size at which the log is rotated. One older file is kept.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// The window in which a repeated read or refusal is recorded only once.
const AGAIN_MILLIS: u64 = 600_000;
/// Maximum number of reads and of refusals recorded per machine in that window.
const LOOKS_MAX: usize = 200;
const REFUSALS_MAX: usize = 20;
/// Maximum recorded lengths of a session id, a prompt, and other names.
const SESSION_CHARS: usize = 12;
const TEXT_CHARS: usize = 100;
const NAME_CHARS: usize = 32;
/// The outcome of a successful request.
const OK: &str = "ok";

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
    pub(crate) fn note(&self, entry: AuditEntry, now: u64) {
        let mut recent = nexus_rt::lock(&self.recent);
        if entry.action != END && !(entry.outcome == OK && is_order(&entry)) {
            recent.retain(|_, at| now.abs_diff(*at) < AGAIN_MILLIS);
            let is_look = entry.outcome == OK;
            let is_alike =
                |it: &&AuditEntry| it.from == entry.from && (it.outcome == OK) == is_look;
            let most = if is_look { LOOKS_MAX } else { REFUSALS_MAX };
            if recent.contains_key(&entry) || recent.keys().filter(is_alike).count() >= most {
                return;
            }
            recent.insert(entry.clone(), now);
        }
        if let Err(error) = self.append(&AuditEntry { at: time::text(now), ..entry }) {
            tracing::warn!(%error, file = %self.file.display(), "cannot be written down");
        }
    }

    /// Returns the latest entries, newest first. Blocks on file reads.
    pub(crate) fn last(&self, limit: usize) -> Vec<AuditEntry> {
        let mut entries = Vec::new();
        for file in [self.file.clone(), self.earlier()] {
            if entries.len() < limit {
                entries.extend(self.load(file).into_iter().rev());
            }
        }
        entries.truncate(limit);
        entries
    }

    /// Reads one file. If it has invalid lines, sets it aside and writes the others to a new one.
    fn load(&self, path: PathBuf) -> Vec<AuditEntry> {
        let (file, _no_append) = (StateFile::new(path), nexus_rt::lock(&self.recent));
        let text = file.load(|bytes| Ok::<_, Infallible>(bytes.to_vec())).unwrap_or_default();
        let (mut entries, mut valid) = (Vec::new(), Vec::new());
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
        if fs::metadata(&self.file).is_ok_and(|file| file.len() >= FILE_BYTES_MAX) {
            fs::rename(&self.file, self.earlier())?;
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

    fn earlier(&self) -> PathBuf {
        self.file.with_extension("1.jsonl")
    }
}

/// The action recorded for the end of a run.
const END: &str = "end";

/// Records who used whose agents.
#[derive(Debug)]
pub struct AuditLog {
    context: Context,
    file: AuditFile,
    pub(crate) task_authors: TaskAuthors,
}

impl AuditLog {
    pub(crate) fn new(context: &Context) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            file: AuditFile::new(&context.data.join("coding")),
            task_authors: TaskAuthors::default(),
        })
    }

    /// Returns the latest entries, newest first.
    ///
    /// # Errors
    /// If the node stops.
    pub async fn last(self: &Arc<Self>, limit: usize) -> Result<Vec<AuditEntry>, ApiError> {
        let this = Arc::clone(self);
        let read = self.context.jobs.blocking("read audit", move || this.file.last(limit));
        read.await.map_err(failed)
    }

    pub(crate) fn note(&self, entry: AuditEntry, from: String, on: String) {
        let entry = if from == on { self.task_authors.attribute(entry) } else { entry };
        self.file.note(AuditEntry { from, on, ..entry }, self.context.clock.wall_millis());
    }
}

/// Returns whether an entry records a command to an agent or a change of permissions.
pub(crate) fn is_order(entry: &AuditEntry) -> bool {
    ["send", "stop", "interrupt", "answer", "admit", "leave", "arrive"]
        .contains(&entry.action.as_str())
}

/// Builds the entry for a request, without its caller and outcome.
pub(crate) fn of_question(question: &Question) -> Option<AuditEntry> {
    let of = |action: &str| AuditEntry { action: action.to_owned(), ..AuditEntry::default() };
    let about = |action, agent: &str, session: &str| AuditEntry {
        agent: cut(agent, NAME_CHARS),
        session: cut(session, SESSION_CHARS),
        ..of(action)
    };
    Some(match question {
        Question::Overview { .. } => of("agents"),
        Question::Sessions(_) => of("sessions"),
        Question::Search { .. } => of("search"),
        Question::Usage { .. } => of("usage"),
        Question::Move(step) => {
            let (action, session) = of_step(step);
            session.map_or_else(|| of(action), |(agent, id)| about(action, agent.id(), id))
        }
        Question::Approval { .. } => of("question"),
        Question::Choose { .. } => of("answer"),
        Question::Session { agent, id, .. } => about("session", agent.id(), id),
        Question::Changes { agent, id } => about("changes", agent.id(), id),
        Question::Interrupt { agent, id, .. } => about("interrupt", agent.id(), id),
        Question::Run { id, .. } => AuditEntry { run: cut(id, NAME_CHARS), ..of("run") },
        Question::Stop { run } => AuditEntry { run: cut(run, NAME_CHARS), ..of("stop") },
        Question::Admit(request) => {
            let text = format!("{}: {}", request.who, request.terms());
            AuditEntry { text: cut(&text, TEXT_CHARS), ..of("admit") }
        }
        Question::Send { order, .. } => AuditEntry {
            workspace: cut(order.workspace.as_deref().unwrap_or_default(), folder_chars()),
            text: cut(&order.text, TEXT_CHARS),
            text_sha256: HEXLOWER.encode(&Sha256::digest(order.text.as_bytes())),
            ..about("send", &order.agent, order.session_id.as_deref().unwrap_or_default())
        },
        // Nodes send this automatically before a run, which has its own entry.
        Question::AtWork { .. } => return None,
    })
}

/// Returns the audit action and the session of a transfer step.
fn of_step(step: &Step) -> (&'static str, Option<(AgentKind, &str)>) {
    match step {
        Step::Leave { agent, id, .. } => ("leave", Some((*agent, id))),
        Step::TakeCopy { agent, id, .. } => ("arrive", Some((*agent, id))),
        Step::Take { packed, .. } => {
            ("arrive", Some((packed.manifest.agent, &packed.manifest.session)))
        }
        Step::Keep { session, .. } => ("copy", Some((session.agent, &session.id))),
        Step::Copy { agent, id, .. } | Step::Drop { agent, id } => ("copy", Some((*agent, id))),
        Step::Pack { agent, id, .. }
        | Step::Stay { agent, id }
        | Step::Await { agent, id, .. }
        | Step::Awaited { agent, id } => ("move", Some((*agent, id))),
        Step::Copies | Step::Know(_) | Step::Resume { .. } | Step::Supports { .. } => {
            ("move", None)
        }
    }
}

/// Adds the outcome of a request to its entry.
pub(crate) fn answered(mut entry: AuditEntry, answer: &Result<Value, ApiError>) -> AuditEntry {
    let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_owned();
    entry.outcome = match answer {
        Ok(run) if entry.action == "send" => {
            (entry.run, entry.workspace) = (text(run.get("id")), text(run.get("workspace")));
            OK.to_owned()
        }
        Ok(answer) if answer.get("stopped") == Some(&Value::Bool(false)) => "idle".to_owned(),
        Ok(_) => OK.to_owned(),
        Err(error) => CodingCode::of(error).to_string(),
    };
    entry
}

/// Builds the entry for the end of a run, without the machine names.
pub(crate) fn of_end(run: &Run) -> AuditEntry {
    AuditEntry {
        by: run.by.clone(),
        action: END.to_owned(),
        agent: run.endpoint.as_deref().unwrap_or(run.agent.id()).to_owned(),
        session: cut(&run.session_id, SESSION_CHARS),
        workspace: run.workspace.clone(),
        run: run.id.clone(),
        outcome: run.status.word().to_owned(),
        ..AuditEntry::default()
    }
}

fn folder_chars() -> usize {
    FOLDER_CHARS_MAX.try_into().unwrap_or(usize::MAX)
}

fn cut(text: &str, characters: usize) -> String {
    text.chars().take(characters).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use nexus_contract::Reason;
    use nexus_contract::coding::SendRequest;
    use serde_json::json;

    use super::*;

    fn sent(text: &str, answer: &Result<Value, ApiError>) -> AuditEntry {
        let order = SendRequest {
            agent: "codex".into(),
            text: text.into(),
            session_id: Some("0123456789abcdef".into()),
            ..SendRequest::default()
        };
        answered(of_question(&Question::send(None, order)).unwrap(), answer)
    }

    #[test]
    fn audit_records_the_start_and_hash_of_a_prompt() {
        let run = Ok(json!({"id": "run_1", "workspace": "/srv", "output": "private"}));
        let entry = sent(&"ü".repeat(101), &run);
        assert_eq!((&entry.text, &*entry.session), (&"ü".repeat(100), "0123456789ab"));
        assert_eq!((&*entry.run, &*entry.workspace, &*entry.outcome), ("run_1", "/srv", "ok"));
        assert!(!serde_json::to_string(&entry).unwrap().contains("private"));
        assert!(sent("abc", &run).text_sha256.starts_with("ba7816bf8f01cfea"));
    }

    #[test]
    fn audit_records_every_command_and_deduplicates_refusals() {
        let folder = tempfile::tempdir().unwrap();
        let audit = AuditFile::new(&folder.path().join("coding"));
        let refused = sent("x", &Err(ApiError::because(Reason::NotAllowed, "no")));
        for now in [0, AGAIN_MILLIS - 1, AGAIN_MILLIS] {
            audit.note(sent("x", &Ok(json!({}))), now);
            audit.note(refused.clone(), now);
        }
        let outcomes: Vec<_> = audit.last(9).into_iter().map(|entry| entry.outcome).collect();
        assert_eq!(outcomes, ["not_allowed", "ok", "ok", "not_allowed", "ok"]);
        assert_eq!(fs::metadata(&audit.file).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn refusal_flood_does_not_hide_commands_or_other_machines() {
        let folder = tempfile::tempdir().unwrap();
        let (audit, no) =
            (AuditFile::new(folder.path()), Err(ApiError::because(Reason::NotAllowed, "")));
        (0..500).for_each(|number| audit.note(sent(&number.to_string(), &no), 0));
        audit.note(AuditEntry { from: "other".into(), ..sent("x", &no) }, 0);
        audit.note(sent("x", &Ok(json!({}))), 0);
        assert_eq!(audit.last(999).len(), REFUSALS_MAX + 2);
    }

    #[test]
    fn two_files_are_kept_and_read_as_one() {
        let folder = tempfile::tempdir().unwrap();
        let audit = AuditFile::new(folder.path());
        let long = "x".repeat((FILE_BYTES_MAX / 2).try_into().unwrap());
        for run in 1..=5 {
            let (run, workspace) = (run.to_string(), long.clone());
            audit.note(AuditEntry { action: END.into(), run, workspace, ..Default::default() }, 0);
        }
        let runs = |limit| audit.last(limit).into_iter().map(|it| it.run).collect::<String>();
        assert_eq!((runs(9), runs(2)), ("543".into(), "54".into()));
    }
}
