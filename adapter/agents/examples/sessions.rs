//! Benchmarks session lists: `cargo run -p nexus-agents --example sessions`.
//!
//! Writes 1,000 generated Claude Code sessions and lists them: with an empty cache, with a full
//! one, and after one session has grown. The baseline parses each line into a `serde_json::Value`.
#![expect(clippy::disallowed_methods, reason = "it measures real time")]
#![expect(clippy::print_stdout, reason = "it is a program that prints")]

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use nexus_agents::sessions::{ListFilter, Sessions};
use nexus_vendors::Homes;
use serde_json::{Value, json};

const SESSIONS: usize = 1000;
const TURNS: usize = 10;
/// Size of one tool output. Tool output is most of a session.
const OUTPUT_BYTES: usize = 4000;

fn main() -> io::Result<()> {
    let home = tempfile::tempdir()?;
    let project = home.path().join(".claude/projects/-srv-kiln");
    fs::create_dir_all(&project)?;
    let session = session();
    for number in 0..SESSIONS {
        fs::write(project.join(format!("{number}.jsonl")), &session)?;
    }
    println!("{SESSIONS} sessions of {} KB", session.len() / 1000);

    let homes = Homes::find(home.path(), |_| None);
    for limit in [40, SESSIONS] {
        let wanted = ListFilter { agent: None, workspace: None, limit };
        let list = |sessions: &Sessions| sessions.list(&wanted, SystemTime::now()).len();
        let nothing_known = best(|| list(&Sessions::new(homes.clone())));
        let sessions = Sessions::new(homes.clone());
        list(&sessions);
        let again = best(|| list(&sessions));
        let grown = best(|| {
            let file = File::options().append(true).open(project.join("7.jsonl"));
            file.and_then(|mut file| file.write_all(b"{}\n")).map_or(0, |()| list(&sessions))
        });
        println!("{limit} listed: {nothing_known:?}, again {again:?}, one grown {grown:?}");
    }
    let sessions = Sessions::new(homes);
    let search = || sessions.search("no such words", None, 40, SystemTime::now()).len();
    search();
    println!("searched again: {:?}", best(search));
    println!("each line as a value: {:?}", best(|| values(&project).unwrap_or_default()));
    Ok(())
}

fn session() -> String {
    let output = "fn heats() { \"quoted\" }\n".repeat(OUTPUT_BYTES / 24);
    let line = |kind: &str, content: Value| {
        let message = json!({"role": kind, "content": content});
        json!({"type": kind, "cwd": "/srv/kiln", "uuid": "u-1", "message": message}).to_string()
    };
    let turn = [
        line("user", json!("why does the kiln test flake")),
        line("assistant", json!([{"type": "tool_use", "name": "Read", "input": {"path": "t.rs"}}])),
        line("user", json!([{"type": "tool_result", "content": output}])),
        line("assistant", json!([{"type": "text", "text": "It reads the clock twice."}])),
    ];
    (turn.join("\n") + "\n").repeat(TURNS)
}

fn values(project: &Path) -> io::Result<usize> {
    let mut messages = 0;
    for file in fs::read_dir(project)? {
        let text = fs::read_to_string(file?.path())?;
        let lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        messages += lines.filter(|line| line.get("message").is_some()).count();
    }
    Ok(messages)
}

fn best(work: impl Fn() -> usize) -> Duration {
    let time = || {
        let start = Instant::now();
        std::hint::black_box(work());
        start.elapsed()
    };
    (0..5).map(|_| time()).min().unwrap_or_default()
}
