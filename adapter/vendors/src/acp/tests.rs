//! Tests of the driver, with fixtures for a turn.

mod permissions;
mod protocol;
mod recordings;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_contract::agents::{AgentKind, PermissionMode};
use nexus_rt::SystemClock;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::driver::{Confinement, Event, McpServer, Protocol, RunContext, Turn};

/// The settings of a run.
struct Fixture {
    /// The folder of `shop`, `data` and `transcripts`.
    root: TempDir,
    folder: PathBuf,
    context: Arc<RunContext>,
    confinement: Option<Arc<Confinement>>,
}

impl Fixture {
    fn new(agent: AgentKind) -> Self {
        let root = tempfile::tempdir_in(std::env::temp_dir().canonicalize().unwrap()).unwrap();
        let folder = root.path().join("shop");
        std::fs::create_dir(&folder).unwrap();
        let context = RunContext {
            agent,
            added_name: (agent == AgentKind::Acp).then(|| "goose".to_owned()),
            user_home: root.path().to_owned(),
            scratch: tempfile::tempdir().unwrap(),
            transcripts: Some(root.path().join("transcripts")),
            mcp_server: Some(McpServer { program: "/usr/bin/nexus".into(), variables: Vec::new() }),
            is_in_container: false,
            clock: Arc::new(SystemClock),
        };
        Self { root, folder, context: Arc::new(context), confinement: None }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Makes it a restricted run in this folder.
    fn restricted_to(self, folder: &Path) -> Self {
        let confinement = Confinement {
            folder: folder.to_owned(),
            hidden: Some(self.path("data")),
            borrowed: None,
            read_only: vec![folder.join("hooks")],
            agent_home: self.path(".agent"),
            temporary: tempfile::tempdir().unwrap(),
            shell: None,
            has_sandbox: false,
            is_in_container: false,
            built_in: None,
            instructions: crate::driver::ProjectInstructions::default(),
            is_strict: true,
        };
        Self { folder: folder.to_owned(), confinement: Some(Arc::new(confinement)), ..self }
    }

    fn restricted(self) -> Self {
        let folder = self.folder.clone();
        self.restricted_to(&folder)
    }

    fn turn(&self) -> Turn<'_> {
        Turn {
            session: None,
            is_fork: false,
            folder: &self.folder,
            permission_mode: PermissionMode::Edit,
            text: "Make a cart",
            model: None,
            is_shared: false,
            confinement: self.confinement.as_ref(),
            gate: None,
            sandbox: None,
            is_task: false,
            schema: None,
            context: Some(&self.context),
        }
    }

    fn protocol(&self, turn: &Turn<'_>) -> Box<dyn Protocol> {
        crate::driver_of(self.context.agent).unwrap().protocol(turn)
    }

    /// Completes the handshake for the session `s`. Returns the requests, the prompt last.
    fn open(&self, turn: &Turn<'_>) -> (Box<dyn Protocol>, Vec<Value>) {
        let mut protocol = self.protocol(turn);
        let mut requests = vec![serde_json::from_str::<Value>(&protocol.start().unwrap()).unwrap()];
        // One result serves for every request.
        let result = json!({
            "protocolVersion": 1, "agentInfo": {"version": "9.0.0"}, "sessionId": "s",
            "agentCapabilities": {"loadSession": true},
        });
        while protocol.is_starting() {
            let events = protocol.on_line(&json!({"id": requests.len(), "result": result}));
            requests.extend(sent(&events));
        }
        (protocol, requests)
    }
}

/// Returns the messages for the agent among events.
fn sent(events: &[Event]) -> Vec<Value> {
    let parse = |event: &Event| {
        let Event::Send(line) = event else { return None };
        Some(serde_json::from_str(line).unwrap())
    };
    events.iter().filter_map(parse).collect()
}

/// Returns the error with which events end a turn.
#[track_caller]
fn error_of(events: &[Event]) -> &str {
    let Some(Event::Finished(Err(error))) = events.last() else { panic!("{events:?}") };
    error
}

fn update(update: &Value) -> Value {
    json!({"method": "session/update", "params": {"sessionId": "s", "update": update}})
}

fn chunk(text: &str) -> Value {
    update(&json!({"sessionUpdate": "agent_message_chunk", "content": {"text": text}}))
}

/// Returns a permission request with the options `always`, `yes` and `no`.
fn request(id: usize, call: &Value) -> Value {
    let options = [("always", "allow_always"), ("yes", "allow_once"), ("no", "reject_once")];
    let options = options.map(|(id, kind)| json!({"optionId": id, "kind": kind}));
    let params = json!({"sessionId": "s", "toolCall": call, "options": options});
    json!({"id": id, "method": "session/request_permission", "params": params})
}
