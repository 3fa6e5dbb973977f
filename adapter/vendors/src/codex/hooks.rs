//! The hooks of Codex. They cannot start a turn, so waking uses its server or `codex queue`.

mod socket;

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nexus_contract::agents::AgentKind;
use nexus_contract::hook::{INTERRUPT, Process, SESSION_START};

use super::INFO;
use crate::hooks::HookProbe;
use crate::hooks::{
    CallIdentity, CallOrigin, Details, Environment, HookInfo, Hooks, IdentitySource, Wake,
};
use crate::vendor::find_program;

/// Number of bytes at the start of a rollout that tell how Codex was started.
const HEAD_BYTES: u64 = 2 * 1024;
/// Marks the rollout of `codex exec`, which has no terminal.
const CODEX_EXEC: &str = "\"source\":\"exec\"";

static HOOK_INFO: HookInfo = HookInfo {
    agent: AgentKind::Codex,
    mcp_client: "codex",
    identity: IdentitySource::Call,
    can_be_woken: true,
    needs_waiter: true,
    delays_dialog: true,
    // Codex would show its model the reason in place of the tool's output.
    can_end_turn_after_tool: false,
    tracks_processes: true,
    wake_fix: "type a prompt in its terminal; to let nexus wake Codex after Esc too, run `codex \
         app-server daemon start` before you start Codex",
};

/// Returns whether Codex would run all hooks of nexus, if a line is its answer to `hooks/list`.
fn lists_active_hooks(line: &str) -> Option<bool> {
    let answer: serde_json::Value = serde_json::from_str(line).ok()?;
    let hooks = answer.pointer("/result/data/0/hooks")?.as_array()?;
    let text = |hook: &serde_json::Value, key: &str| hook[key].as_str().map(str::to_owned);
    let is_own = |hook: &&_| text(hook, "command").is_some_and(|it| it.contains("nexus"));
    let mut own = hooks.iter().filter(is_own).peekable();
    let is_active = |hook: &serde_json::Value| {
        hook["enabled"] == true
            && !matches!(text(hook, "trustStatus").as_deref(), Some("untrusted" | "modified"))
    };
    Some(own.peek().is_some() && own.all(is_active))
}

#[derive(Debug)]
pub(super) struct CodexHooks;

impl Hooks for CodexHooks {
    fn info(&self) -> &'static HookInfo {
        &HOOK_INFO
    }

    /// Codex runs its first hook only together with a request to its model.
    fn probe(&self) -> Option<HookProbe> {
        let input = concat!(
            r#"{"id":1,"method":"initialize","#,
            r#""params":{"clientInfo":{"name":"nexus","version":""}}}"#,
            "\n",
            r#"{"id":"hooks","method":"hooks/list","params":{}}"#,
            "\n"
        );
        let fix = "turn on features.hooks in its config.toml, and enable and trust the hooks with \
                   /hooks; an administrator's requirements.toml may forbid them";
        let arguments = &["--disable", "plugins", "app-server"];
        Some(HookProbe { arguments, input, read: lists_active_hooks, fix })
    }

    fn keeps_left_session_open(&self) -> bool {
        true
    }

    fn details(&self, environment: &Environment, transcript: Option<&Path>) -> Details {
        Details {
            // Codex generates thread names from the first prompt, and its index does not tell
            // those from names that the user chose.
            title: None,
            is_unattended: is_exec(transcript),
            // Codex starts its hooks without a shell in between.
            process: environment.parent,
            // No hook reports a turn that ends with an API error, but the rollout does.
            status_file: transcript.and_then(Path::to_str).map(str::to_owned),
        }
    }

    fn wake(
        &self,
        environment: &Environment,
        process: Option<&Process>,
        session: &str,
        text: &str,
    ) -> Wake {
        if environment.home(&INFO).is_some_and(|home| socket::start_turn(&home, session, text)) {
            return Wake::Delivered;
        }
        let mut queue = command(environment, process);
        queue.args(["queue", "--thread", session, "--message", text]);
        queue.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let is_queued = queue.status().is_ok_and(|status| status.success());
        if is_queued { Wake::Delivered } else { Wake::Failed }
    }

    fn wants_waiter_after(&self, environment: &Environment, event: &str, session: &str) -> bool {
        match event {
            // The start is reported together with the first prompt.
            SESSION_START => false,
            // Only the server starts a turn before the next prompt.
            INTERRUPT => {
                environment.home(&INFO).is_some_and(|home| socket::has_open(&home, session))
            }
            _ => true,
        }
    }

    fn identify_call(&self, meta: &dyn Fn(&str) -> Option<String>) -> Option<CallIdentity> {
        let session_id = meta("sessionId")?;
        let call_id = meta("callId").map(|call_id| format!("{session_id}/{call_id}"));
        // A subagent is another thread of its parent's session.
        let subagent = meta("threadId").filter(|thread| *thread != session_id);
        Some(CallIdentity { origin: CallOrigin::Session(session_id), call_id, subagent })
    }
}

fn is_exec(transcript: Option<&Path>) -> bool {
    let Some(mut file) = transcript.and_then(|path| File::open(path).ok()) else { return false };
    let mut head = Vec::new();
    file.by_ref().take(HEAD_BYTES).read_to_end(&mut head).is_ok()
        && String::from_utf8_lossy(&head).contains(CODEX_EXEC)
}

/// Returns the command that runs Codex: the user's override, or else the binary of the session's
/// own process, which need not be on the `PATH`.
fn command(environment: &Environment, client: Option<&Process>) -> Command {
    if let Some(given) = (environment.variable)("NEXUS_CODEX_COMMAND").as_deref() {
        let mut words = given.split_whitespace();
        return match words.next() {
            Some(program) if !Path::new(given).is_file() => {
                let mut command = Command::new(program);
                command.args(words);
                command
            }
            _ => Command::new(given),
        };
    }
    let program = client.and_then(|client| nexus_rt::platform::process_executable(client.id));
    let on_path = || find_program(INFO.binary, (environment.variable)("PATH")?.as_ref());
    let program = program.filter(|path| path.is_file()).or_else(on_path);
    Command::new(program.unwrap_or_else(|| PathBuf::from(INFO.binary)))
}
