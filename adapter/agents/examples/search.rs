//! Compares the search of sessions with ripgrep on the same files, in one run:
//! `cargo run -p nexus-agents --example search [HOME]`.
//!
//! Without a home, it generates 200 MB of Claude Code sessions. Every search starts with an empty
//! index, and both sides use all processors. The times are the best of five alternating runs.
#![expect(clippy::disallowed_methods, reason = "it measures real time")]
#![expect(clippy::print_stdout, reason = "it is a program that prints")]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};
use std::{fs, io};

use nexus_agents::sessions::Sessions;
use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;
use serde_json::{Value, json};

const SESSIONS: usize = 200;
const TURNS: usize = 100;
const OUTPUT_BYTES: usize = 9_000;
/// No hit, a hit in one session of fifty, a non-ASCII word, and a frequent word of tool output.
const WORDS: [&str; 4] = ["pelican", "walrus", "Käsebrot", "saturating_add"];

fn main() -> io::Result<()> {
    let generated = tempfile::tempdir()?;
    let home = match std::env::args_os().nth(1) {
        Some(home) => PathBuf::from(home),
        None => generate(generated.path()).map(|()| generated.path().to_owned())?,
    };
    let homes = Homes::find(&home, |_| None);
    let folders =
        [homes.of(AgentKind::Claude).join("projects"), homes.of(AgentKind::Codex).join("sessions")];
    for word in WORDS {
        let mut rg = Command::new("rg");
        rg.args(["--no-config", "--no-ignore", "--count", "-iF", "-g", "*.jsonl", word]);
        rg.args(folders.iter().filter(|folder| folder.exists()));
        let mut ours = Duration::MAX;
        let mut theirs = Duration::MAX;
        let mut hits = 0;
        for _ in 0..5 {
            let start = Instant::now();
            hits = Sessions::new(homes.clone()).search(word, None, 30, SystemTime::now()).len();
            ours = ours.min(start.elapsed());
            let start = Instant::now();
            rg.output()?;
            theirs = theirs.min(start.elapsed());
        }
        let ratio = ours.as_secs_f64() / theirs.as_secs_f64();
        println!("{word}: {hits} hits, nexus {ours:.0?}, rg {theirs:.0?}, ratio {ratio:.2}");
    }
    Ok(())
}

/// Writes sessions whose tool output is source code.
fn generate(home: &Path) -> io::Result<()> {
    let code = concat!(include_str!("../src/sessions.rs"), include_str!("../src/sessions/scan.rs"));
    let code: Vec<char> = code.chars().collect();
    let line = |kind: &str, content: Value| {
        let message = json!({"role": kind, "content": content});
        format!("{}\n", json!({"type": kind, "cwd": "/srv/kiln", "message": message}))
    };
    let turn = |output: &[char]| {
        let output: String = output.iter().collect();
        line("user", json!("why does the kiln test flake"))
            + &line("user", json!([{"type": "tool_result", "content": output}]))
            + &line("assistant", json!([{"type": "text", "text": "It reads the clock twice."}]))
    };
    let turns: Vec<_> = code.chunks_exact(OUTPUT_BYTES).map(turn).collect();
    let session: String = turns.iter().cycle().take(TURNS).map(String::as_str).collect();
    let project = home.join(".claude/projects/-srv-kiln");
    fs::create_dir_all(&project)?;
    for number in 0..SESSIONS {
        let last = line("user", json!(if number % 50 == 0 { "feed the Walrus" } else { "thanks" }));
        fs::write(project.join(format!("{number}.jsonl")), format!("{session}{last}"))?;
    }
    Ok(())
}
