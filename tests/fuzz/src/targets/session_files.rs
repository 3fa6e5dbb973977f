//! The session files of all agents.
//!
//! The first part is the agent's id. The others are appended to the file one after another, and the
//! session is read in between, as while an agent is writing.

use std::fs::File;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nexus_agents::sessions::{ListFilter, Page, Sessions};
use nexus_contract::agents::{AgentKind, Transcript};
use nexus_contract::timeline::Anchor;
use nexus_vendors::Homes;

use crate::input::join;
use crate::sandbox::Sandbox;

/// The path of a session for each agent.
const FILES: [(&str, &str); 9] = [
    ("claude", ".claude/projects/-shop/a.jsonl"),
    ("codex", ".codex/sessions/2026/03/02/rollout-a.jsonl"),
    ("copilot", ".copilot/session-state/a/events.jsonl"),
    ("cursor", ".cursor/projects/nexus-fuzz/agent-transcripts/a.jsonl"),
    ("gemini", ".gemini/tmp/shop/chats/session-a.jsonl"),
    ("pi", ".pi/agent/sessions/shop/2026-03-02T10-00-00-000Z_a.jsonl"),
    ("qwen", ".qwen/projects/-shop/chats/a.jsonl"),
    ("opencode", "transcripts/opencode/a.jsonl"),
    ("acp", "transcripts/acp/a.jsonl"),
];
/// Sessions that real agents wrote.
const RECORDINGS: [(&str, &str); 4] = [
    ("copilot", "adapter/agents/src/sessions/tests/recorded/copilot.jsonl"),
    ("gemini", "adapter/agents/src/sessions/tests/recorded/gemini.jsonl"),
    ("qwen", "adapter/agents/src/sessions/tests/recorded/qwen.jsonl"),
    ("pi", "adapter/vendors/src/pi/session.jsonl"),
];
const APPENDS_MAX: usize = 4;
/// The number of timeline entries that are expanded.
const EXPANDED_MAX: usize = 4;
const ALL: Page = Page { before: None, limit: 400 };

pub(crate) fn run(parts: &[&[u8]]) -> bool {
    let [agent, pieces @ ..] = parts else { return false };
    let Some((_, name)) = FILES.iter().find(|(id, _)| id.as_bytes() == *agent) else {
        return false;
    };
    let sandbox = Sandbox::new();
    let homes = Homes::for_user(sandbox.root()).with_transcripts(sandbox.path("transcripts"));
    let vendor = homes.session_vendors().find(|vendor| vendor.id().as_bytes() == *agent);
    let agent = vendor.expect("the agent is registered").kind();
    let cached = Sessions::new(homes.clone());
    let mut content = Vec::new();
    let mut resumed = None;
    for (piece, second) in pieces.iter().take(APPENDS_MAX).zip(1..) {
        content.extend_from_slice(piece);
        let file = File::options().write(true).open(sandbox.write(name, &content));
        file.and_then(|file| file.set_modified(time(second))).expect("the sandbox is writable");
        resumed = read(&cached, agent);
    }
    homes.vendor(agent).sessions().is_working(&content, "a");
    let fresh = Sessions::new(homes);
    let listed = fresh.list(&ListFilter { agent: Some(agent), workspace: None, limit: 2 }, now());
    let whole = read(&fresh, agent);
    assert_eq!(resumed, whole, "a scan that resumes differs from a scan of the whole file");
    let Some(whole) = whole else { return false };
    assert!(listed.iter().all(|session| session.title == whole.session.title));
    check_views(&fresh, agent, &whole);
    sandbox.assert_only(&[name]);
    !whole.transcript.is_empty()
}

fn read(sessions: &Sessions, agent: AgentKind) -> Option<Transcript> {
    sessions.read(agent, &sessions.files(Some(agent)).first()?.id, ALL, now())
}

/// Asserts that a page, a search and the timeline agree with the whole transcript.
fn check_views(sessions: &Sessions, agent: AgentKind, whole: &Transcript) {
    let id = &whole.session.id;
    let page = sessions.read(agent, id, Page { before: None, limit: 1 }, now());
    assert_eq!(page.expect("the session has pages").transcript.last(), whole.transcript.last());
    for hit in sessions.search("lid", Some(agent), 2, now()) {
        assert!(hit.place as usize <= whole.first as usize + whole.transcript.len());
    }
    drop(sessions.answers(agent, id));
    let timeline = |anchor| sessions.timeline(agent, id, anchor, now());
    let entries = timeline(Anchor::Latest).expect("the session has a timeline").entries;
    for entry in entries.iter().rev().take(EXPANDED_MAX) {
        let expanded = timeline(Anchor::Entry { position: entry.position, index: entry.index });
        assert!(expanded.is_some_and(|it| it.entries.len() == 1), "cannot expand {entry:?}");
    }
}

fn time(second: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_800_000_000 + second)
}

fn now() -> SystemTime {
    time(60)
}

pub(crate) fn seeds(root: &Path) -> Vec<Vec<u8>> {
    let seed = |(agent, path): (&str, &str)| {
        let session = std::fs::read(root.join(path)).expect("the recording exists");
        let (first, second) = session.split_at(session.len() / 2);
        join(&[agent.as_bytes(), first, second])
    };
    RECORDINGS.map(seed).into()
}
