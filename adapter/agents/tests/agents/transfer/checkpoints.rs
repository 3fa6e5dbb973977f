//! Tests of session snapshots in a replica.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use nexus_agents::repos::Replica;
use nexus_agents::repos::session::{restore, snapshot, summarize_snapshot};
use nexus_agents::sessions::Sessions;
use nexus_agents::transfer::{MoveError, Placed};
use nexus_contract::agents::AgentKind;
use nexus_ids::{CommitId, RepoId};
use serde_json::json;

use super::support::{ID, Machines, git, line, write};

/// Two machines that share a replica. The first has a session of Claude Code.
struct Fixture {
    machines: Machines,
    replica: Replica,
    file: PathBuf,
}

impl Fixture {
    fn new() -> Self {
        let machines = Machines::new();
        let replica =
            Replica::open(&machines.here.user.join("r.git"), &RepoId("a".repeat(40))).unwrap();
        let file = machines.write_session(&machines.here.user.join("task"));
        Self { machines, replica, file }
    }

    fn snapshot(&self, agent: AgentKind, previous: Option<&CommitId>) -> CommitId {
        let sessions = Sessions::new(self.machines.here.clone());
        snapshot(&self.replica, &sessions, (agent, ID), previous).unwrap()
    }

    fn restore(&self, commit: &CommitId) -> Result<Placed, MoveError> {
        let sessions = Sessions::new(self.machines.there.clone());
        let home = &self.machines.there.user;
        restore(&self.replica, &sessions, commit, &home.join("other task"), &home.join("aside"))
    }

    /// Returns the size of the objects that `new` adds to `old`.
    fn added_bytes(&self, old: &str, new: &str) -> u64 {
        let git = |arguments: &[&str]| git(self.replica.folder(), arguments);
        let objects = git(&["rev-list", "--objects", "--no-object-names", new, "--not", old]);
        objects.lines().map(|id| git(&["cat-file", "-s", id]).trim().parse::<u64>().unwrap()).sum()
    }
}

fn append(file: &Path, text: &str) {
    File::options().append(true).open(file).unwrap().write_all(text.as_bytes()).unwrap();
}

fn prompt(text: &str) -> String {
    line(Path::new("/task"), text)
}

#[test]
fn session_is_restored_for_another_folder_without_its_unfinished_line() {
    let fixture = Fixture::new();
    let whole = fs::read(&fixture.file).unwrap();
    append(&fixture.file, "{\"half");
    write(&fixture.file.with_extension("").join("tool-results/odd \"name\"\n.txt"), "result");
    write(&fixture.file.with_extension("").join("empty"), "");
    let placed = fixture.restore(&fixture.snapshot(AgentKind::Claude, None)).unwrap();
    assert_eq!(fs::read(&placed.file).unwrap(), whole);
    assert_eq!(placed.file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(placed.file.parent().unwrap().to_str().unwrap().ends_with("-bo-other-task"));
    let beside = placed.file.with_extension("");
    assert_eq!(fs::read(beside.join("tool-results/odd \"name\"\n.txt")).unwrap(), b"result");
    assert_eq!(fs::read(beside.join("empty")).unwrap(), b"");
}

#[test]
fn snapshot_of_a_long_transcript_adds_only_the_new_lines() {
    let fixture = Fixture::new();
    append(&fixture.file, &prompt(&"x".repeat(100_000)).repeat(90));
    let mut commit = fixture.snapshot(AgentKind::Claude, None);
    assert_eq!(fixture.snapshot(AgentKind::Claude, Some(&commit)), commit, "nothing has changed");
    for text in ["one", "two"] {
        append(&fixture.file, &prompt(text));
        let next = fixture.snapshot(AgentKind::Claude, Some(&commit));
        assert!(fixture.added_bytes(&commit, &next) < 2_000);
        commit = next;
    }
    let restored = fs::read(fixture.restore(&commit).unwrap().file).unwrap();
    assert!(restored == fs::read(&fixture.file).unwrap());
}

#[test]
fn restored_session_continues_its_snapshot() {
    let fixture = Fixture::new();
    let first = fixture.snapshot(AgentKind::Claude, None);
    fixture.restore(&first).unwrap();
    let sessions = Sessions::new(fixture.machines.there.clone());
    let again = snapshot(&fixture.replica, &sessions, (AgentKind::Claude, ID), Some(&first));
    assert_eq!(again.unwrap(), first);
}

#[test]
fn rewritten_transcript_and_deleted_files_are_not_kept() {
    let fixture = Fixture::new();
    let beside = fixture.file.with_extension("").join("old.txt");
    write(&beside, "old");
    let first = fixture.snapshot(AgentKind::Claude, None);
    fs::remove_file(beside).unwrap();
    let text = prompt(&"another history ".repeat(100));
    write(&fixture.file, &text);
    let placed = fixture.restore(&fixture.snapshot(AgentKind::Claude, Some(&first))).unwrap();
    assert_eq!(fs::read_to_string(&placed.file).unwrap(), text);
    assert!(!placed.file.with_extension("").exists());
}

#[test]
fn older_copy_is_replaced_and_diverged_copy_is_set_aside() {
    let fixture = Fixture::new();
    let first = fixture.snapshot(AgentKind::Claude, None);
    fixture.restore(&first).unwrap();
    append(&fixture.file, &prompt("more"));
    let second = fixture.snapshot(AgentKind::Claude, Some(&first));
    let placed = fixture.restore(&second).unwrap();
    assert_eq!(placed.set_aside, None);

    append(&placed.file, &prompt("never saved"));
    let placed = fixture.restore(&second).unwrap();
    assert_eq!(fs::read(&placed.file).unwrap(), fs::read(&fixture.file).unwrap());
    let kept = placed.set_aside.unwrap().join(format!("1-{ID}.jsonl"));
    assert!(fs::read_to_string(kept).unwrap().contains("never saved"));
}

#[test]
fn codex_session_replaces_the_snapshot_of_another_agent() {
    let fixture = Fixture::new();
    let claude = fixture.snapshot(AgentKind::Claude, None);
    let name = format!("sessions/2026/03/02/rollout-2026-03-02T10-00-00-{ID}.jsonl");
    let text = format!("{}\n", json!({"type": "session_meta", "payload": {"id": ID, "cwd": "/t"}}));
    write(&fixture.machines.here.of(AgentKind::Codex).join(&name), &text);
    let placed = fixture.restore(&fixture.snapshot(AgentKind::Codex, Some(&claude))).unwrap();
    assert_eq!(placed.file, fixture.machines.there.of(AgentKind::Codex).join(name));
    assert_eq!(fs::read_to_string(placed.file).unwrap(), text);
}

#[test]
fn missing_snapshot_is_not_built_on_or_restored() {
    let fixture = Fixture::new();
    let missing = CommitId("b".repeat(40));
    fixture.restore(&missing).unwrap_err();
    assert!(!fixture.machines.there.of(AgentKind::Claude).exists());
    fixture.restore(&fixture.snapshot(AgentKind::Claude, Some(&missing))).unwrap();
}

#[test]
fn summary_quotes_the_messages_and_tool_calls_of_a_snapshot() {
    let fixture = Fixture::new();
    let summary = || {
        summarize_snapshot(&fixture.replica, &fixture.snapshot(AgentKind::Claude, None)).unwrap()
    };
    assert_eq!(summary(), None);
    let call = json!({"type": "tool_use", "name": "Bash", "input": {"command": "make"}});
    let content = json!([{"type": "text", "text": "The lid is loose."}, call]);
    let message = json!({"role": "assistant", "content": content});
    append(&fixture.file, &format!("{}\n", json!({"type": "assistant", "message": message})));
    let expected = "Prompt: mend the kettle\nAgent: The lid is loose.\nTool call: Bash: make";
    assert_eq!(summary().as_deref(), Some(expected));
}

#[test]
fn snapshot_of_a_session_that_cannot_move_has_its_summary() {
    let fixture = Fixture::new();
    let folder = fixture.machines.here.user.join("transcripts");
    let sessions = Sessions::new(fixture.machines.here.clone().with_transcripts(folder.clone()));
    let save = |previous: Option<&CommitId>| {
        snapshot(&fixture.replica, &sessions, (AgentKind::Opencode, ID), previous)
    };
    let file = folder.join(format!("opencode/{ID}.jsonl"));
    let first = json!({"type": "prompt", "cwd": "/task", "agent_session": ID, "text": "fix it"});
    write(&file, format!("{first}\n"));
    assert!(matches!(save(None), Err(MoveError::Agent(_))), "the agent has done nothing");
    append(&file, &format!("{}\n", json!({"type": "message", "text": "The lid is loose."})));
    let commit = save(None).unwrap();
    assert_eq!(save(Some(&commit)).unwrap(), commit);
    let summary = summarize_snapshot(&fixture.replica, &commit).unwrap();
    assert_eq!(summary.as_deref(), Some("Prompt: fix it\nAgent: The lid is loose."));
}
