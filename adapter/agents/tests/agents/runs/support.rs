//! Fixtures: a machine with fake agents, and functions that wait for its runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{SinkExt as _, StreamExt as _};
use nexus_agents::programs::Programs;
use nexus_agents::runs::{Limits, Place, RunRequest, Runs};
use nexus_contract::agents::{
    AgentKind, PermissionMode, Purpose, Run, RunEvent, RunEventKind, RunStatus,
};
use nexus_rt::{Jobs, SystemClock, lock};
use nexus_vendors::Homes;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::{UnixListener, UnixStream};
use tokio_tungstenite::tungstenite::Message;

/// Timeout for a condition that must become true.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const SESSION: &str = "5f0c1d2e-0000-4000-8000-0000000000a1";
/// The agents that `fake-agent` stands for.
pub(crate) const FAKED: [AgentKind; 3] = [AgentKind::Claude, AgentKind::Codex, AgentKind::Cursor];

/// A home, a folder with fake binaries, and the runs of a node.
pub(crate) struct Machine {
    pub(crate) runs: Runs,
    pub(crate) programs: Arc<Programs>,
    pub(crate) jobs: Jobs,
    folder: TempDir,
}

impl Machine {
    /// Creates a machine whose agents run this shell script.
    pub(crate) fn new(act: &str) -> Self {
        Self::with_limits(act, Limits::default())
    }

    pub(crate) fn with_limits(act: &str, limits: Limits) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let bin = folder.path().join("bin");
        fs::create_dir_all(&bin).unwrap();
        fs::create_dir_all(folder.path().join("home")).unwrap();
        fs::write(bin.join("act"), act).unwrap();
        let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
        let fake = Path::new(&package).join("tests/agents/runs/fake-agent");
        for name in ["claude", "codex", "cursor-agent"] {
            std::os::unix::fs::symlink(&fake, bin.join(name)).unwrap();
        }
        let programs = Arc::new(programs(folder.path()));
        let jobs = Jobs::new();
        let runs = open(folder.path(), &programs, &jobs, limits);
        Self { runs, programs, jobs, folder }
    }

    /// Starts a mock of Codex's shared server, with [`SESSION`] open. It rejects all requests
    /// except `initialize` and the thread list. Returns the log of requested methods.
    pub(crate) fn shared_server(&self) -> Arc<Mutex<Vec<String>>> {
        let folder = self.home(".codex/app-server-control");
        fs::create_dir_all(&folder).unwrap();
        let socket = UnixListener::bind(folder.join("app-server-control.sock")).unwrap();
        let asked = Arc::new(Mutex::default());
        let jobs = self.jobs.clone();
        let log = Arc::clone(&asked);
        self.jobs.spawn("server", async move {
            while let Ok((stream, _)) = socket.accept().await {
                jobs.spawn("connection", serve(stream, Arc::clone(&log)));
            }
        });
        asked
    }

    /// Opens the runs again, as if the node had died and restarted.
    pub(crate) fn next_node(&self) -> Runs {
        open(self.folder.path(), &self.programs, &Jobs::new(), Limits::default())
    }

    /// Returns a path in the user's home.
    pub(crate) fn home(&self, name: &str) -> PathBuf {
        self.folder.path().join("home").join(name)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Gives an agent a message, and waits until its run has ended.
    pub(crate) async fn finish(&self, request: RunRequest) -> Run {
        let run = self.runs.start(request).unwrap();
        self.ended(&run.id).await
    }

    pub(crate) async fn ended(&self, run: &str) -> Run {
        self.until(run, |run| run.ended_at.is_some()).await
    }

    /// Waits until a run meets a condition.
    pub(crate) async fn until(&self, run: &str, condition: impl Fn(&Run) -> bool) -> Run {
        let get = || self.runs.get(run).unwrap();
        until(|| Some(get()).filter(&condition), || format!("{:?}", get())).await
    }

    /// Waits until an agent has written a file, and returns its text.
    pub(crate) async fn written(&self, name: &str) -> String {
        let path = self.home(name);
        let read = || fs::read_to_string(&path).ok().filter(|text| text.ends_with('\n'));
        until(read, || format!("no whole {}", path.display())).await
    }

    /// Waits for the end of a run, and returns all its events.
    pub(crate) async fn events(&self, run: &str) -> Vec<RunEvent> {
        let mut all: Vec<RunEvent> = Vec::new();
        while !all
            .last()
            .is_some_and(|event| matches!(event.kind, RunEventKind::Done | RunEventKind::Error))
        {
            let after = all.last().map_or(0, |event| event.seq);
            let next = self.runs.follow(run, after, TIMEOUT).await.unwrap();
            assert!(!next.is_empty(), "nothing came after {all:?}");
            all.extend(next);
        }
        all
    }
}

async fn serve(stream: UnixStream, log: Arc<Mutex<Vec<String>>>) {
    let Ok(mut socket) = tokio_tungstenite::accept_async(stream).await else { return };
    while let Some(Ok(Message::Text(line))) = socket.next().await {
        let line: Value = serde_json::from_str(&line).unwrap();
        let (Some(id), Some(method)) = (line.get("id"), line.get("method")) else { continue };
        let method = method.as_str().unwrap();
        lock(&log).push(method.to_owned());
        let answer = match method {
            "initialize" | "thread/loaded/list" => json!({"id": id, "result": {"data": [SESSION]}}),
            _ => json!({"id": id, "error": {"message": "the server was asked"}}),
        };
        socket.send(Message::text(answer.to_string())).await.ok();
    }
}

fn programs(folder: &Path) -> Programs {
    let home = folder.join("home");
    // The path has only the fake agents, so that no real one is found.
    let path = std::env::join_paths([folder.join("bin")]).unwrap();
    Programs::new(Homes::find(&home, |_| None), Some(path), &home)
}

fn open(folder: &Path, programs: &Arc<Programs>, jobs: &Jobs, limits: Limits) -> Runs {
    let programs = Arc::clone(programs);
    let clock = Arc::new(SystemClock);
    Runs::with_limits(folder.join("node"), programs, jobs.clone(), clock, limits)
}

/// Polls until there is a value. Panics with the last state after the timeout.
pub(crate) async fn until<T>(look: impl Fn() -> Option<T>, state: impl Fn() -> String) -> T {
    let looking = async {
        loop {
            if let Some(found) = look() {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let found = tokio::time::timeout(TIMEOUT, looking).await;
    found.unwrap_or_else(|_| panic!("waited too long: {}", state()))
}

pub(crate) fn request(agent: AgentKind, text: &str) -> RunRequest {
    RunRequest {
        agent,
        text: text.to_owned(),
        session_id: None,
        fork_of: None,
        workspace: None,
        within: Vec::new(),
        is_restricted: false,
        protected: None,
        place: Place::default(),
        purpose: Purpose::Prompt,
        remark: None,
        schema: None,
        from_node: None,
        permission_mode: PermissionMode::Edit,
        by: "a test".to_owned(),
        prior: None,
        endpoint: None,
        acp_agent: None,
        model: None,
    }
}

/// Returns a request for Claude Code to resume [`SESSION`].
pub(crate) fn resume(text: &str) -> RunRequest {
    RunRequest { session_id: Some(SESSION.to_owned()), ..request(AgentKind::Claude, text) }
}

/// Returns whether a process has ended.
pub(crate) fn is_gone(process: &str) -> bool {
    process.trim().parse().ok().and_then(nexus_rt::platform::process_start).is_none()
}

pub(crate) async fn gone(process: &str) {
    until(|| is_gone(process).then_some(()), || format!("process {process} lives")).await;
}

/// Asserts that a run succeeded with this output.
#[track_caller]
pub(crate) fn assert_done(run: &Run, output: &str) {
    assert_eq!(
        (run.status, run.output.as_str(), run.error.as_str()),
        (RunStatus::Done, output, "")
    );
}

#[track_caller]
pub(crate) fn assert_failed(run: &Run, error: &str) {
    assert_eq!((run.status, run.error.as_str()), (RunStatus::Failed, error), "{run:?}");
}
