//! Session archives.
//!
//! The parts are `tar` and an archive, or `manifest`, a manifest, and the contents of its files in
//! the order of their names. An archive with a folder is only read, not placed: git parses that.

use std::path::Path;

use nexus_agents::transfer::{Manifest, place};
use nexus_vendors::Homes;
use serde_json::{Value, json};

use crate::archive;
use crate::input::join;
use crate::sandbox::{Sandbox, is_confined};

const THREAD: &str = "019aaaaa-0000-7000-8000-0000000000a1";
const FORK: &str = "019aaaaa-0000-7000-8000-0000000000b2";
/// The contents of the sessions that are on the machine already.
const LOCAL_CLAUDE: &[u8] = b"{\"type\":\"user\"}\n";
const LOCAL_CODEX: &[u8] = b"{\"type\":\"session_meta\",\"payload\":{}}\n";

pub(crate) fn run(parts: &[&[u8]]) -> bool {
    match parts {
        [b"tar", archive] => check(&archive::seal(archive)),
        [b"manifest", manifest, contents @ ..] => {
            build(manifest, contents).is_some_and(|archive| check(&archive))
        }
        _ => false,
    }
}

fn check(archive: &[u8]) -> bool {
    let sandbox = Sandbox::new();
    let archive = sandbox.write("archive.tar", archive);
    let Ok(manifest) = Manifest::read(&archive) else { return false };
    let value = serde_json::to_value(&manifest).expect("a manifest can be written");
    assert_eq!(serde_json::from_value(value.clone()).ok().as_ref(), Some(&manifest));
    assert!(!manifest.parents().contains(&manifest.session));
    if manifest.has_files() {
        return true;
    }
    let names = value.get("files").and_then(Value::as_object).into_iter().flat_map(|it| it.keys());
    let folder = manifest.folder.to_string_lossy().trim_start_matches('/').to_owned();
    if !names.chain([&manifest.session, &folder]).all(|name| is_confined(name)) {
        return false;
    }
    sandbox.write(".claude/projects/-shop/a.jsonl", LOCAL_CLAUDE);
    sandbox.write(format!(".codex/{}", rollout(THREAD)), LOCAL_CODEX);
    let homes = Homes::for_user(sandbox.root());
    let before = sandbox.files();
    let placed = place(&archive, &homes, Some(&sandbox.path("shop")), &sandbox.path("aside"));
    let stores = [".claude/projects", ".codex/sessions", ".codex/archived_sessions"];
    sandbox.assert_only(&[&stores[..], &["archive.tar", "shop", "aside"]].concat());
    let after = sandbox.files();
    let placed = match placed {
        Ok(placed) => placed,
        Err(error) => {
            assert!(before == after, "a failed move changes files: {error:?}");
            return false;
        }
    };
    assert!(after.contains_key(&placed.file) && placed.file.starts_with(homes.of(placed.agent)));
    for local in [LOCAL_CLAUDE, LOCAL_CODEX] {
        assert!(after.values().any(|file| file.starts_with(local)), "a local session is lost");
    }
    true
}

/// Returns an archive whose manifest has the true sizes of the first files.
fn build(manifest: &[u8], contents: &[&[u8]]) -> Option<Vec<u8>> {
    let mut manifest: Value = serde_json::from_slice(manifest).ok()?;
    let mut files = Vec::new();
    for ((name, size), content) in
        manifest.get_mut("files")?.as_object_mut()?.iter_mut().zip(contents)
    {
        *size = content.len().into();
        files.push((name.clone(), *content));
    }
    let manifest = manifest.to_string();
    files.insert(0, ("manifest.json".to_owned(), manifest.as_bytes()));
    Some(archive::write(&files))
}

fn rollout(thread: &str) -> String {
    format!("sessions/2026/03/02/rollout-2026-03-02T10-00-00-{thread}.jsonl")
}

pub(crate) fn seeds(_root: &Path) -> Vec<Vec<u8>> {
    let manifest = |agent: &str, session: &str, names: &[&str], state: &Value| {
        let files: Value = names.iter().map(|name| (format!("session/{name}"), 0)).collect();
        let manifest = json!({
            "format": 2, "agent": agent, "session": session, "title": "Fix the lid",
            "folder": "/home/ann/shop/web", "root": "/home/ann/shop", "home": "/home/ann",
            "branch": "main", "commit": null, "left_out": [], "state": state, "files": files,
        });
        manifest.to_string().into_bytes()
    };
    let id = "ab".repeat(20);
    let state = json!({
        "id": id, "work": id, "index": id, "is_repository": true, "is_sha256": false,
        "is_whole": true, "shallow": [], "remotes": {}, "settings": {}, "earlier": [],
    });
    let base = json!({"thread_id": THREAD, "end_byte_offset": LOCAL_CODEX.len()});
    let fork = format!("{}\n", json!({"type": "session_meta", "payload": {"history_base": base}}));
    let thread = rollout(THREAD);
    let forked = rollout(FORK);
    let none = &Value::Null;
    let archives: [(Vec<u8>, &[&[u8]]); 4] = [
        (manifest("claude", "a", &["a.jsonl", "a/b/c", "a/d"], none), &[b"{}\n", b"c", b"d"]),
        (manifest("claude", "a", &["a.jsonl"], &state), &[LOCAL_CLAUDE]),
        (manifest("codex", THREAD, &[&thread], none), &[b"{}\n"]),
        (manifest("codex", FORK, &[&thread, &forked], none), &[LOCAL_CODEX, fork.as_bytes()]),
    ];
    let both_forms = |(manifest, contents): &(Vec<u8>, &[&[u8]])| {
        let archive = build(manifest, contents).expect("the manifest lists files");
        [join(&[b"manifest", manifest, &join(contents)]), join(&[b"tar", &archive])]
    };
    archives.iter().flat_map(both_forms).collect()
}
