//! What a client tells its hook: read from standard input, and completed with what the client says
//! elsewhere.

use std::fs::File;
use std::io::{Read, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use nexus_contract::conversations::ClientKind;
use nexus_contract::hook::{
    HookInput, INTERRUPT, POST_TOOL_USE, POST_TOOL_USE_FAILURE, SESSION_START, STOP,
    USER_PROMPT_SUBMIT,
};
use serde::Deserialize;
use serde::de::{Deserializer, Error, IgnoredAny, SeqAccess, Visitor};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{NOTICE, Surroundings};
use crate::{claude_status, process};

/// How many bytes of an event are read: results of tools come along, and may be long.
const EVENT_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Bytes of a prompt that are read: enough to recognise one that a program wrote.
const PROMPT_BYTES_MAX: usize = 1024;
/// How many bytes at the end of a file are searched for a title.
const TAIL_BYTES: u64 = 64 * 1024;
/// How many bytes at the beginning of Codex's record say how the program was started.
const HEAD_BYTES: u64 = 2 * 1024;
/// How the prompt of a turn begins that Claude Code opens for a program in the background.
const TASK_NOTIFICATION: &str = "<task-notification>";
/// The source of a start with a copy of what was said in another session.
const FORK: &str = "fork";
/// Claude Code names a branch of a session after its first prompt, followed by this.
const BRANCH_SUFFIX: &str = " (Branch";
/// The file in a Claude Code session's folder that records who set its title.
const TITLE_FILE: &str = "custom-title.json";
/// Authors in [`TITLE_FILE`] that stand for a title which the user chose.
const USER_AUTHORS: [&str; 5] = ["user", "command", "hook", "collision", "carried"];
/// What Codex's record says of a program that runs without a terminal.
const CODEX_EXEC: &str = "\"source\":\"exec\"";

/// An event as the client writes it. Fields that do not count here are skipped.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Event {
    hook_event_name: String,
    session_id: String,
    cwd: Option<String>,
    stop_hook_active: Option<bool>,
    tool_use_id: Option<String>,
    tool_name: Option<String>,
    tool_input: Option<Value>,
    source: Option<String>,
    reason: Option<String>,
    agent_id: Option<Value>,
    transcript_path: Option<PathBuf>,
    prompt: Option<Beginning>,
    /// What this program itself adds when it passes an event on to the one that waits.
    process: Option<String>,
}

/// Reads the event, and adds what the node wants to know of the client; `None` if this is no event.
pub(super) fn read(
    input: impl Read,
    client: ClientKind,
    surroundings: &Surroundings,
) -> Option<HookInput> {
    let mut text = Vec::new();
    input.take(EVENT_BYTES_MAX).read_to_end(&mut text).ok()?;
    let event: Event = serde_json::from_slice(&text).ok()?;
    if event.session_id.is_empty() || event.hook_event_name.is_empty() {
        return None;
    }
    let name = event.hook_event_name.as_str();
    let is_prompt = name == USER_PROMPT_SUBMIT;
    let prompt = event.prompt.unwrap_or_default().0;
    let automatic = is_prompt.then(|| is_automatic(client, &prompt));
    let process = surroundings.claude_process.filter(|_| client == ClientKind::Claude);
    let mut about = About { process, ..About::default() };
    // The other events come with every use of a tool, and none of this has changed by then.
    if [SESSION_START, USER_PROMPT_SUBMIT, STOP, INTERRUPT].contains(&name) {
        let transcript = event.transcript_path.as_deref();
        about = match client {
            ClientKind::Claude => About::claude(surroundings, transcript),
            ClientKind::Codex => About::codex(surroundings, transcript),
        };
    }
    let has_run = [POST_TOOL_USE, POST_TOOL_USE_FAILURE].contains(&name);
    let is_copy = client == ClientKind::Claude && event.source.as_deref() == Some(FORK);
    Some(HookInput {
        continued_session: is_copy
            .then(|| claude_status::sent_to_background(surroundings, &event.session_id))
            .flatten(),
        automatic,
        unattended: about.unattended.then_some(true),
        process: event.process.or_else(|| Some(process::find(about.process?)?.to_string())),
        status_file: about.status_file,
        title: about.title,
        hook_event_name: event.hook_event_name,
        session_id: event.session_id,
        cwd: event.cwd,
        stop_hook_active: event.stop_hook_active,
        tool_use_id: event.tool_use_id,
        tool_name: event.tool_name,
        tool_input_hash: event.tool_input.as_ref().filter(|_| has_run).map(fingerprint),
        source: event.source,
        reason: event.reason,
        agent_id: event.agent_id,
    })
}

/// What a client says about itself and a conversation, besides the event.
#[derive(Debug, Default)]
struct About {
    title: Option<String>,
    unattended: bool,
    process: Option<u32>,
    status_file: Option<String>,
}

impl About {
    fn claude(surroundings: &Surroundings, transcript: Option<&Path>) -> Self {
        let process = surroundings.claude_process;
        // After the user has interrupted a turn, no hook tells so, but this file does.
        let status_file = || {
            let name = format!("{}.json", process?);
            let file = surroundings.claude_folder()?.join("sessions").join(name);
            file.into_os_string().into_string().ok()
        };
        Self {
            title: claude_title(transcript),
            unattended: surroundings.claude_unattended,
            process,
            status_file: status_file(),
        }
    }

    fn codex(surroundings: &Surroundings, transcript: Option<&Path>) -> Self {
        Self {
            // Codex generates thread names from the first prompt, and its index does not tell
            // those from names that the user chose.
            title: None,
            unattended: is_codex_exec(transcript),
            // Codex starts its hooks itself.
            process: surroundings.parent,
            // After an error of the model's API, no hook tells that the turn has ended, but this
            // file does.
            status_file: transcript.and_then(Path::to_str).map(str::to_owned),
        }
    }
}

/// Returns what tells one use of a tool from another.
pub(super) fn fingerprint(input: &Value) -> String {
    let hash = Sha256::digest(input.to_string());
    data_encoding::HEXLOWER.encode(hash.get(..8).unwrap_or_default())
}

/// Returns whether a program wrote a prompt, and not the user.
fn is_automatic(client: ClientKind, prompt: &str) -> bool {
    let prompt = prompt.trim_start();
    let is_task = client == ClientKind::Claude && prompt.starts_with(TASK_NOTIFICATION);
    is_task || prompt.starts_with(NOTICE)
}

/// Returns the title that the user gave a Claude Code session.
///
/// Every machine in the cluster sees a title, so one that was generated from the prompts is never
/// returned. Claude Code repeats the title near the end of its transcript.
fn claude_title(transcript: Option<&Path>) -> Option<String> {
    let transcript = transcript?;
    let lines = tail(transcript)?;
    let title = lines.lines().rev().filter(|line| line.contains("\"custom-title\""));
    let title = title
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .find_map(|line| line.get("customTitle")?.as_str().map(str::to_owned))?;
    // Older versions write no such file.
    let record = tail(&transcript.with_extension("").join(TITLE_FILE));
    let record = record.and_then(|text| serde_json::from_str::<Value>(&text).ok());
    let author = record.as_ref().and_then(|record| record.get("by")?.as_str());
    let is_chosen = author.is_none_or(|author| USER_AUTHORS.contains(&author));
    (is_chosen && !title.contains(BRANCH_SUFFIX)).then_some(title)
}

fn is_codex_exec(transcript: Option<&Path>) -> bool {
    let Some(mut file) = transcript.and_then(|path| File::open(path).ok()) else { return false };
    let mut head = Vec::new();
    file.by_ref().take(HEAD_BYTES).read_to_end(&mut head).is_ok()
        && String::from_utf8_lossy(&head).contains(CODEX_EXEC)
}

/// Returns the last lines of a file, which may be very long.
fn tail(path: &Path) -> Option<String> {
    let mut file = File::open(path).ok()?;
    let length = file.metadata().ok()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES))).ok()?;
    let mut text = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut text).ok()?;
    Some(String::from_utf8_lossy(&text).into_owned())
}

/// The beginning of a text, however broken: people paste half an emoji, and JSON can carry it.
#[derive(Debug, Default)]
struct Beginning(String);

impl<'de> Deserialize<'de> for Beginning {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(BeginningVisitor)
    }
}

struct BeginningVisitor;

impl<'de> Visitor<'de> for BeginningVisitor {
    type Value = Beginning;

    fn expecting(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("a text")
    }

    fn visit_bytes<E: Error>(self, text: &[u8]) -> Result<Beginning, E> {
        let beginning = text.get(..PROMPT_BYTES_MAX).unwrap_or(text);
        Ok(Beginning(String::from_utf8_lossy(beginning).into_owned()))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Beginning, E> {
        self.visit_bytes(text.as_bytes())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Beginning, A::Error> {
        while parts.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Beginning::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(client: ClientKind, text: &str) -> Option<HookInput> {
        read(text.as_bytes(), client, &Surroundings::default())
    }

    #[test]
    fn what_is_no_event_is_none() {
        for text in ["", "{", "[]", "7", "{}", r#"{"session_id": "s"}"#, r#"{"session_id": 7}"#] {
            assert_eq!(read_text(ClientKind::Claude, text), None, "{text}");
        }
        assert_eq!(read(&b"\xff\xfe"[..], ClientKind::Codex, &Surroundings::default()), None);
    }

    #[test]
    fn prompts_tell_who_wrote_them_and_stay_here() {
        let told = |client, prompt: &str| {
            let event = r#""hook_event_name": "UserPromptSubmit", "session_id": "s""#;
            let text = format!("{{{event}, \"prompt\": {prompt}}}");
            let input = read_text(client, &text).unwrap_or_else(|| panic!("{prompt}"));
            (input.automatic, input.title)
        };
        use ClientKind::{Claude, Codex};
        let notice = format!("\"{NOTICE} 1 new message\"");
        for (client, prompt, automatic) in [
            (Claude, "\"mend it\"", false),
            (Claude, "\"<task-notification>\\n<event>x</event>\"", true),
            (Claude, "\"half an emoji \\ud83d\"", false),
            (Claude, "null", false),
            (Claude, "[{\"type\": \"text\"}]", false),
            (Claude, &notice, true),
            (Codex, &notice, true),
            (Codex, "\"fix it\"", false),
        ] {
            assert_eq!(told(client, prompt), (Some(automatic), None), "{prompt}");
        }
    }

    #[test]
    fn only_titles_that_the_user_chose_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        let transcript = folder.path().join("s.jsonl");
        let title = |lines: &[&str]| {
            std::fs::write(&transcript, lines.join("\n")).unwrap();
            claude_title(Some(&transcript))
        };
        let generated = r#"{"type":"ai-title","aiTitle":"Migrate with password hunter2"}"#;
        let branch = r#"{"type":"custom-title","customTitle":"use password hunter2 (Branch 2)"}"#;
        let given = r#"{"type":"custom-title","customTitle":"given","sessionId":"s"}"#;
        assert_eq!(title(&[generated]), None);
        assert_eq!(title(&[given, branch]), None);
        assert_eq!(title(&[given, generated, "{\"half\": "]).as_deref(), Some("given"));
        std::fs::create_dir(folder.path().join("s")).unwrap();
        for (author, expected) in [("user", Some("given")), ("auto", None), ("host", None)] {
            let record = serde_json::json!({"customTitle": "given", "by": author});
            std::fs::write(folder.path().join("s").join(TITLE_FILE), record.to_string()).unwrap();
            assert_eq!(title(&[given]).as_deref(), expected, "{author}");
        }

        let index = r#"{"id":"s","thread_name":"Migrate with password hunter2"}"#;
        std::fs::write(folder.path().join("session_index.jsonl"), index).unwrap();
        let surroundings =
            Surroundings { codex_home: Some(folder.path().into()), ..Surroundings::default() };
        let stop = br#"{"hook_event_name": "Stop", "session_id": "s"}"#;
        assert_eq!(read(&stop[..], ClientKind::Codex, &surroundings).unwrap().title, None);
    }

    #[test]
    fn a_program_without_a_terminal_is_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let record = folder.path().join("rollout.jsonl");
        let told = |source: &str| {
            std::fs::write(&record, format!("{{\"payload\":{{\"source\":\"{source}\"}}}}"))
                .unwrap();
            let text = serde_json::json!({
                "hook_event_name": "Stop", "session_id": "s", "transcript_path": record,
            });
            read_text(ClientKind::Codex, &text.to_string()).unwrap().unattended
        };
        assert_eq!((told("exec"), told("cli")), (Some(true), None));
    }
}
