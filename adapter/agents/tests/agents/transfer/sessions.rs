//! Tests of where session files are placed, and which local copies are kept.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use nexus_agents::sessions::Sessions;
use nexus_agents::transfer::{Manifest, Placed, pack};
use nexus_contract::agents::AgentKind;
use serde_json::json;

use super::support::{ID, Machines, line, write};

fn codex(machines: &Machines, name: &str, text: &str) {
    let deleted = machines.here.user.join("deleted");
    let meta = json!({"type": "session_meta", "payload": {"id": ID, "cwd": deleted}});
    write(&machines.here.of(AgentKind::Codex).join(name), format!("{meta}\n{text}"));
}

fn pack_codex(machines: &Machines) -> Manifest {
    let sessions = Sessions::new(machines.here.clone());
    pack(&sessions, AgentKind::Codex, ID, &[], &machines.archive()).unwrap()
}

#[test]
fn claude_code_session_is_placed_in_the_new_project() {
    let machines = Machines::new();
    let folder = machines.here.user.join("notes");
    write(&folder.join("a"), "a");
    let file = machines.write_session(&folder);
    let beside = file.with_extension("");
    write(&beside.join("tool-results/1.txt"), "no end of line");
    write(&beside.join("others/agent-1.jsonl"), "{}\n{\"half");
    symlink("/etc/hostname", beside.join("link")).unwrap();
    let manifest = machines.pack(&folder, &[]);
    assert_eq!((manifest.session.as_str(), manifest.title.as_str()), (ID, "mend the kettle"));
    assert_eq!(machines.archive().metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(Manifest::read(&machines.archive()).unwrap(), manifest);

    let new = machines.there.user.join("other folder");
    let placed = machines.place(Some(&new)).unwrap();
    assert_eq!(placed.folder, new);
    let project = new.to_str().unwrap().replace(['/', ' ', '.'], "-");
    let project = machines.there.of(AgentKind::Claude).join("projects").join(project);
    assert_eq!(placed.file, project.join(format!("{ID}.jsonl")));
    assert_eq!(fs::read(&placed.file).unwrap(), fs::read(&file).unwrap());
    let mode = placed.file.metadata().unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "as its program writes them");
    let origin = Sessions::new(machines.there.clone()).origin(AgentKind::Claude, ID).unwrap();
    assert_eq!(origin.folder, Some(new), "though its lines name another one");
    let beside = project.join(ID);
    assert_eq!(fs::read(beside.join("tool-results/1.txt")).unwrap(), b"no end of line");
    assert_eq!(fs::read(beside.join("others/agent-1.jsonl")).unwrap(), b"{}\n");
    assert!(!beside.join("link").exists());
    let all = fs::read_dir(machines.there.of(AgentKind::Claude).join("projects")).unwrap().count();
    assert_eq!(all, 1, "nothing is left over");
}

#[test]
fn incomplete_last_line_is_not_packed() {
    let machines = Machines::new();
    let folder = machines.here.user.join("notes");
    let file = machines.write_session(&folder);
    let whole = fs::read(&file).unwrap();
    let half = "x".repeat(200_000);
    File::options().append(true).open(&file).unwrap().write_all(half.as_bytes()).unwrap();
    let sessions = Sessions::new(machines.here.clone());
    pack(&sessions, AgentKind::Claude, ID, &[], &machines.archive()).unwrap();
    assert_eq!(fs::read(machines.place(None).unwrap().file).unwrap(), whole);
}

#[test]
fn codex_session_keeps_its_relative_path() {
    let archived = format!("archived_sessions/rollout-2026-03-02T10-00-00-{ID}.jsonl");
    let dated = format!("sessions/2026/03/02/rollout-2026-03-02T10-00-00-{ID}.jsonl");
    for name in [archived, dated] {
        let machines = Machines::new();
        codex(&machines, &name, "{}\n");
        pack_codex(&machines);
        let placed = machines.place(None).unwrap();
        assert_eq!(placed.file, machines.there.of(AgentKind::Codex).join(&name));
        assert_eq!(
            fs::read(placed.file).unwrap(),
            fs::read(machines.here.of(AgentKind::Codex).join(&name)).unwrap()
        );
    }
}

#[test]
fn compressed_rollout_replaces_the_uncompressed_one() {
    let machines = Machines::new();
    let name = format!("sessions/2026/03/02/rollout-2026-03-02T10-00-00-{ID}.jsonl");
    let packed = format!("{name}.zst");
    codex(&machines, &name, "{}\n");
    pack_codex(&machines);
    machines.place(None).unwrap();
    // The session continued, and was then compressed.
    codex(&machines, &name, "{}\n{\"more\": 1}\n");
    let text = fs::read(machines.here.of(AgentKind::Codex).join(&name)).unwrap();
    let level = ruzstd::encoding::CompressionLevel::Fastest;
    let text = ruzstd::encoding::compress_to_vec(&*text, level);
    write(&machines.here.of(AgentKind::Codex).join(&packed), text);
    fs::remove_file(machines.here.of(AgentKind::Codex).join(&name)).unwrap();
    pack_codex(&machines);
    let placed = machines.place(None).unwrap();
    assert_eq!(placed.file, machines.there.of(AgentKind::Codex).join(&packed));
    assert!(!machines.there.of(AgentKind::Codex).join(&name).exists(), "it would hide the new one");
}

#[test]
fn diverged_session_is_set_aside() {
    let machines = Machines::new();
    let folder = machines.here.user.join("notes");
    let file = machines.write_session(&folder);
    let first = fs::read_to_string(&file).unwrap();
    let more = |text: &str| format!("{first}{}", line(&folder, text));
    let sessions = Sessions::new(machines.here.clone());
    let again = |text: &str| {
        write(&file, text);
        pack(&sessions, AgentKind::Claude, ID, &[], &machines.archive()).unwrap();
        machines.place(None)
    };
    let there = again(&first).unwrap().file;
    let kept = |placed: Placed| {
        fs::read_to_string(placed.set_aside.unwrap().join(format!("1-{ID}.jsonl"))).unwrap()
    };
    for other in [&first, &more("no")] {
        assert_eq!(again(&more("yes")).unwrap().set_aside, None);
        assert_eq!(kept(again(other).unwrap()), more("yes"));
        assert_eq!(&fs::read_to_string(&there).unwrap(), other);
    }
    write(&there, more("perhaps"));
    let elsewhere = machines.place(Some(&machines.there.user.join("elsewhere"))).unwrap();
    assert_eq!(kept(elsewhere), more("perhaps"), "the folder does not matter");
}

#[test]
fn unsupported_missing_or_symlinked_sessions_are_refused() {
    let machines = Machines::new();
    let sessions = Sessions::new(machines.here.clone());
    let refused = |agent, id: &str| {
        let error = pack(&sessions, agent, id, &[], &machines.archive()).unwrap_err();
        assert!(!machines.archive().exists());
        error.to_string()
    };
    assert!(refused(AgentKind::Cursor, ID).contains("only those of Claude Code and Codex"));
    assert!(refused(AgentKind::Claude, ID).contains("`nexus sessions`"));
    assert!(refused(AgentKind::Codex, "../x").contains("`nexus sessions`"));

    let outside = machines.here.user.join("outside.jsonl");
    write(&outside, line(Path::new("/srv"), "mend"));
    let link = machines.here.of(AgentKind::Claude).join(format!("projects/-srv/{ID}.jsonl"));
    fs::create_dir_all(link.parent().unwrap()).unwrap();
    symlink(&outside, link).unwrap();
    assert!(refused(AgentKind::Claude, ID).contains("points outside"));
}

#[test]
fn a_session_that_is_open_there_is_not_replaced() {
    let machines = Machines::new();
    machines.pack(&machines.here.user.join("notes"), &[]);
    let process = json!({"pid": std::process::id(), "sessionId": ID}).to_string();
    write(&machines.there.of(AgentKind::Claude).join("sessions/1.json"), process);
    assert!(machines.place(None).unwrap_err().to_string().contains("close it"));

    let machines = Machines::new();
    let name = format!("sessions/2026/03/02/rollout-2026-03-02T10-00-00-{ID}.jsonl");
    codex(&machines, &name, "{}\n");
    pack_codex(&machines);
    let lock = machines.there.of(AgentKind::Codex).join(format!("thread-writer-locks/{ID}.lock"));
    write(&lock, "");
    let lock = File::open(lock).unwrap();
    lock.lock().unwrap();
    assert!(machines.place(None).unwrap_err().to_string().contains("close it"));
    // A child of another test may hold a copy of the descriptor for a moment.
    lock.unlock().unwrap();
    machines.place(None).unwrap();
}
