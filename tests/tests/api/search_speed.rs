//! Measures the search of 1 GB of generated sessions, beside `grep -r` on the same files:
//!
//! ```text
//! cargo build && cargo test -p nexus-tests --test api -- --ignored --nocapture search_speed
//! ```
//!
//! A sample is the wall time of a request, or of `grep`, with all files in the page cache. The
//! figures are printed with their target, and never checked.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nexus_tests::agent::Home;
use nexus_tests::command::Running;
use nexus_tests::process::Node;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

const SESSIONS: u64 = 1_000;
const SESSION_BYTES: usize = 1_000_000;
/// The number of samples of each query.
const ROUNDS: usize = 7;
/// The timeout of the first build, and of `grep`.
const LONG_TIMEOUT: Duration = Duration::from_secs(900);
/// The interval between the searches that follow the first build.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Generates the same text on every run, from 65,536 words of which a few are very frequent.
struct Words(u64);

impl Words {
    fn text(&mut self, count: usize) -> String {
        let mut text = String::with_capacity(count * 8);
        for _ in 0..count {
            self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let rank = (self.0 >> 48) >> ((self.0 >> 40) % 16);
            text.push_str(&format!("word{rank:x} "));
        }
        text
    }
}

/// Returns the lines of one turn. As in real sessions, most of its bytes are tool output.
fn turn(words: &mut Words, prompt: &str, output: &str) -> String {
    let line = |kind: &str, content: Value| {
        format!("{}\n", json!({"type": kind, "cwd": "/srv", "message": {"content": content}}))
    };
    let input = json!({"command": format!("pytest tests/{}", words.text(4))});
    [
        line("user", json!(format!("{prompt} {}", words.text(30)))),
        line("assistant", json!([{"type": "tool_use", "name": "Bash", "input": input}])),
        line("user", json!([{"type": "tool_result", "content": output}])),
        line("assistant", json!([{"type": "text", "text": words.text(120)}])),
    ]
    .concat()
}

fn write_sessions(folder: &Path) {
    fs::create_dir_all(folder).unwrap();
    for number in 0..SESSIONS {
        let mut words = Words(number);
        let output = words.text(1_000);
        let mut text = turn(&mut words, if number == 500 { "walrus" } else { "hello" }, &output);
        while text.len() < SESSION_BYTES {
            text.push_str(&turn(&mut words, "then", &output));
        }
        fs::write(folder.join(format!("{number}.jsonl")), text).unwrap();
    }
    rustix::fs::sync();
}

/// Searches once, and returns the duration with the results.
async fn search(node: &Node, words: &str) -> (Duration, Value) {
    let since = Instant::now();
    let results = node.http().get(&format!("/api/search?words={words}")).await.unwrap();
    (since.elapsed(), results)
}

async fn grep(folder: &Path, word: &str) -> Duration {
    let mut command = Command::new("grep");
    command.args(["-r", "-i", "-l", "-F", word]).arg(folder).env("LC_ALL", "C");
    let since = Instant::now();
    let _ended = Running::start(command).wait(LONG_TIMEOUT).await.success();
    since.elapsed()
}

fn median(mut samples: Vec<Duration>) -> Duration {
    samples.sort();
    samples[samples.len() / 2]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn first_and_repeated_search_of_a_gigabyte() {
    let home = Home::new();
    let folder = home.path().join(".claude/projects/-srv");
    write_sessions(&folder);
    let mut node = Node::with("desk", home.setup());
    node.start(&[]).await;

    let since = Instant::now();
    let (first, mut results) = search(&node, "walrus").await;
    eprintln!("first search: {first:.2?}, with the gaps {}", results["gaps"]);
    while results["gaps"] != json!([]) {
        assert!(since.elapsed() < LONG_TIMEOUT, "{results}");
        sleep(POLL_INTERVAL).await;
        results = search(&node, "walrus").await.1;
    }
    assert_eq!(results["hits"][0]["id"], "claude:500");
    let files = fs::read_dir(node.data().join("search/sessions")).unwrap();
    let bytes: u64 = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum();
    eprintln!("complete after {:.2?}; the index has {} MB", since.elapsed(), bytes / 1_000_000);

    for (name, words) in [
        ("a rare word", "walrus"),
        ("a word in every turn", "pytest"),
        ("two frequent words", "word1+word2f"),
        ("a phrase", "%22word1+word0%22"),
        ("a prefix of 4,000 words", "worda"),
    ] {
        let mut samples = Vec::new();
        for _ in 0..ROUNDS {
            samples.push(search(&node, words).await.0);
        }
        eprintln!("repeated search, {name}: {:.2?} (target: 100 ms)", median(samples));
    }

    let mut appended = Vec::new();
    let mut greps = Vec::new();
    for round in 0..ROUNDS {
        let word = format!("otter{round}");
        let mut file = File::options().append(true).open(folder.join("7.jsonl")).unwrap();
        file.write_all(turn(&mut Words(0), &word, "").as_bytes()).unwrap();
        let (took, results) = search(&node, &word).await;
        assert_eq!(results["hits"][0]["id"], "claude:7");
        appended.push(took);
        greps.push(grep(&folder, "walrus").await);
    }
    eprintln!("search after a new turn: {:.2?}", median(appended));
    eprintln!("grep -r, a rare word: {:.2?}", median(greps));
}
