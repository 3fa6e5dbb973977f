//! The hooks of Claude Code. A waiting hook wakes an idle session by exiting with code 2.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use nexus_contract::agents::AgentKind;
use nexus_contract::hook::Process;
use serde::Deserialize;
use serde_json::Value;

use super::{INFO, status};
use crate::hooks::HookProbe;
use crate::hooks::{
    CallIdentity, CallOrigin, Details, Environment, HookInfo, Hooks, Host, IdentitySource, Wake,
};
use crate::sessions::tail;

/// Prefix of the prompts that Claude Code writes for background tasks.
const TASK_NOTIFICATION: &str = "<task-notification>";
/// The source of a session that starts with a copy of another one's history.
const FORK: &str = "fork";
/// Claude Code names a branch of a session after its first prompt, followed by this.
const BRANCH_SUFFIX: &str = " (Branch";
/// The file in a Claude Code session's folder that records who set its title.
const TITLE_FILE: &str = "custom-title.json";
/// Authors in [`TITLE_FILE`] that stand for a title which the user chose.
const USER_AUTHORS: [&str; 5] = ["user", "command", "hook", "collision", "carried"];
/// The daemon's list of background sessions, relative to the configuration folder.
const ROSTER: &str = "daemon/roster.json";
/// The source of a session that `/background` started.
const TYPED: &str = "slash";
/// Size limit of the roster, which has a few kilobytes per session.
const ROSTER_BYTES_MAX: u64 = 4 * 1024 * 1024;

static HOOK_INFO: HookInfo = HookInfo {
    agent: AgentKind::Claude,
    mcp_client: "claude-code",
    identity: IdentitySource::ToolUse,
    can_be_woken: true,
    needs_waiter: false,
    delays_dialog: false,
    can_end_turn_after_tool: true,
    tracks_processes: false,
    wake_fix: "type a prompt in its terminal; if that does not help, exit and resume it with \
               `claude --continue`",
};

#[derive(Debug)]
pub(super) struct ClaudeHooks;

impl Hooks for ClaudeHooks {
    fn info(&self) -> &'static HookInfo {
        &HOOK_INFO
    }

    fn switches_session(&self, cause: &str) -> bool {
        ["clear", "resume"].contains(&cause)
    }

    fn probe(&self) -> Option<HookProbe> {
        let fix = "remove disableAllHooks from its settings, or have your administrator change \
                   allowManagedHooksOnly or strictKnownMarketplaces";
        Some(HookProbe { arguments: &["--init-only"], input: "", read: |_| None, fix })
    }

    fn host(&self, environment: &Environment) -> Host {
        let variable = environment.variable;
        Host {
            process: variable("CLAUDE_PID").and_then(|id| id.parse().ok()),
            session: variable("CLAUDE_CODE_SESSION_ID"),
            is_unattended: variable("CLAUDE_CODE_SESSION_ATTENDED").as_deref() == Some("0"),
        }
    }

    fn details(&self, environment: &Environment, transcript: Option<&Path>) -> Details {
        let Host { process, is_unattended, .. } = self.host(environment);
        let file = environment.home(&INFO).zip(process).map(|(home, id)| status::file(&home, id));
        let status_file = file.and_then(|file| file.into_os_string().into_string().ok());
        Details { title: user_title(transcript), is_unattended, process, status_file }
    }

    fn is_generated_prompt(&self, prompt: &str) -> bool {
        prompt.starts_with(TASK_NOTIFICATION)
    }

    /// `/background` continues a conversation in a fork of its session.
    fn continued_session(
        &self,
        environment: &Environment,
        source: &str,
        session: &str,
    ) -> Option<String> {
        if source != FORK {
            return None;
        }
        let file = File::open(environment.home(&INFO)?.join(ROSTER)).ok()?;
        let mut roster = Vec::new();
        file.take(ROSTER_BYTES_MAX).read_to_end(&mut roster).ok()?;
        origin(&roster, session)
    }

    fn wake(&self, _: &Environment, _: Option<&Process>, _session: &str, _text: &str) -> Wake {
        Wake::ByExitCode
    }

    fn identify_call(&self, meta: &dyn Fn(&str) -> Option<String>) -> Option<CallIdentity> {
        let tool_use_id = meta("claudecode/toolUseId")?;
        let call_id = Some(tool_use_id.clone());
        Some(CallIdentity { origin: CallOrigin::ToolUse(tool_use_id), call_id, subagent: None })
    }
}

/// Returns the title that the user gave a Claude Code session.
///
/// Every machine in the cluster sees a title, so one that was generated from the prompts is never
/// returned. Claude Code repeats the title near the end of its transcript.
fn user_title(transcript: Option<&Path>) -> Option<String> {
    let transcript = transcript?;
    let lines = tail::read(transcript);
    let title = tail::lines_with(&lines, "\"custom-title\"")
        .find_map(|line| line.get("customTitle")?.as_str().map(str::to_owned))?;
    // Older versions write no such file.
    let record = tail::read(&transcript.with_extension("").join(TITLE_FILE));
    let record = serde_json::from_slice::<Value>(&record).ok();
    let author = record.as_ref().and_then(|record| record.get("by")?.as_str());
    let is_chosen = author.is_none_or(|author| USER_AUTHORS.contains(&author));
    (is_chosen && !title.contains(BRANCH_SUFFIX)).then_some(title)
}

/// The daemon's list of background sessions.
#[derive(Deserialize)]
struct Roster {
    workers: BTreeMap<String, Worker>,
}

#[derive(Deserialize)]
struct Worker {
    dispatch: Dispatch,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Dispatch {
    session_id: String,
    #[serde(default)]
    source: String,
    launch: Launch,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Launch {
    /// The id of the original session, or the path of its transcript.
    #[serde(default)]
    session_id: String,
    #[serde(default)]
    fork: bool,
}

fn origin(roster: &[u8], session: &str) -> Option<String> {
    let roster: Roster = serde_json::from_slice(roster).ok()?;
    let mut all = roster.workers.into_values().map(|worker| worker.dispatch);
    let dispatch = all.find(|dispatch| dispatch.session_id == session)?;
    // Any other fork leaves the conversation with the original session.
    let is_moved = dispatch.launch.fork && dispatch.source == TYPED;
    if !is_moved {
        return None;
    }
    let record = Path::new(&dispatch.launch.session_id).file_stem()?;
    record.to_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_background_session_links_to_its_origin() {
        let roster = |launch: &str| {
            format!(
                r#"{{"proto": 1, "workers": {{"b": {{"dispatch": {{"sessionId": "b-2",
                    "source": "slash", "launch": {launch}}}}}}}}}"#
            )
        };
        let of = |launch: &str, session| origin(roster(launch).as_bytes(), session);
        let moved = r#"{"mode": "resume", "sessionId": "/h/projects/-x/a-1.jsonl", "fork": true}"#;
        assert_eq!(of(moved, "b-2").as_deref(), Some("a-1"));
        assert_eq!(of(moved, "c-3"), None);
        assert_eq!(
            of(r#"{"mode": "resume", "sessionId": "a-1"}"#, "b-2"),
            None,
            "it goes on itself"
        );
        assert_eq!(of(r#"{"mode": "prompt"}"#, "b-2"), None);
        assert_eq!(origin(b"{}", "b-2"), None);
    }

    #[test]
    fn only_titles_that_the_user_chose_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        let transcript = folder.path().join("s.jsonl");
        let title = |lines: &[&str]| {
            std::fs::write(&transcript, lines.join("\n")).unwrap();
            user_title(Some(&transcript))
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
    }
}
