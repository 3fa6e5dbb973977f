//! Tests of an index on real files, with sessions as its content.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::sessions::Sessions;
use nexus_contract::agents::AgentKind;
use nexus_contract::search::Hit;
use nexus_rt::Jobs;
use nexus_rt::secrets::Store;
use nexus_vendors::Homes;
use serde_json::{Value, json};

use crate::{Matches, Scope, SessionIndex};

const WAIT: Duration = Duration::from_secs(60);

/// A home folder that is also a data folder.
struct Machine {
    home: tempfile::TempDir,
    index: SessionIndex,
    jobs: Jobs,
}

impl Machine {
    fn new() -> Self {
        Self::start(tempfile::tempdir().unwrap())
    }

    fn start(home: tempfile::TempDir) -> Self {
        let sessions = Arc::new(Sessions::new(Homes::find(home.path(), |_| None)));
        let jobs = Jobs::new();
        Self { index: SessionIndex::new(&sessions, home.path(), &jobs), home, jobs }
    }

    async fn restart(self) -> Self {
        assert!(self.jobs.shutdown(WAIT).await.is_empty());
        Self::start(self.home)
    }

    fn path(&self, id: &str) -> PathBuf {
        self.home.path().join(format!(".claude/projects/-nowhere/{id}.jsonl"))
    }

    fn index_folder(&self) -> PathBuf {
        self.home.path().join("search/sessions")
    }

    fn write(&self, id: &str, lines: &[Value]) {
        fs::create_dir_all(self.path(id).parent().unwrap()).unwrap();
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        fs::write(self.path(id), text).unwrap();
    }

    async fn search(&self, words: &str, limit: usize, scope: Option<Scope>) -> Vec<Hit> {
        self.matches(words, limit, scope).await.hits
    }

    async fn matches(&self, words: &str, limit: usize, scope: Option<Scope>) -> Matches {
        loop {
            // On a slow machine, even a small update reports its progress.
            let matches = self.index.search(words, limit, scope.clone(), 0, WAIT).await.unwrap();
            if matches.progress.is_none() {
                return matches;
            }
        }
    }

    async fn ids(&self, words: &str) -> Vec<String> {
        let hits = self.search(words, 9, None).await;
        hits.iter().map(|hit| hit.id.replace("claude:", "")).collect()
    }
}

fn user(text: &str) -> Value {
    json!({"type": "user", "cwd": "/nowhere", "message": {"content": text}})
}

fn answer(id: &str, text: &str) -> Value {
    let content = json!([{"type": "text", "text": text}]);
    json!({"type": "assistant", "message": {"id": id, "content": content}})
}

#[tokio::test]
async fn words_phrases_paths_commands_and_chinese_are_found() {
    let machine = Machine::new();
    let input = json!({"command": "python -m unittest tests.test_missing"});
    let call = json!([{"type": "tool_use", "name": "Bash", "input": input}]);
    let call = json!({"type": "assistant", "message": {"content": call}});
    let text = "The Käse in src/cart.py needs parseConfig. 请删除订单表。";
    machine.write("a", &[user("hello"), answer("1", text), call]);
    for words in [
        "unittest test_missing",
        "KA\u{308}SE",
        "ｃａｒｔ",
        "src/cart.py",
        "src/ca",
        "\"kase in src\"",
        "config needs",
        "parseconf",
        "订单",
        "删除订单",
        "订",
        "表",
        "hel",
    ] {
        assert_eq!(machine.ids(words).await, ["a"], "{words}");
    }
    for words in ["\"src in\"", "cart/src", "unit python", "单订", "kase moon", "(\"*", ""] {
        assert!(machine.ids(words).await.is_empty(), "{words}");
    }
    let hit = machine.search("unittest", 9, None).await.remove(0);
    assert_eq!((hit.place, hit.title.text.as_str()), (Some(2), "hello"));
    assert!(hit.snippet.parts().contains(&("unittest", true)), "{hit:?}");
}

#[tokio::test]
async fn prompt_of_a_task_is_found_only_by_its_title() {
    let machine = Machine::new();
    let prompt = "Task 13: Add a cart\nAttempt 1\n\nAcceptance criteria:\n- it sums";
    machine.write("task", &[user(prompt), answer("1", "The walrus is done.")]);
    machine.write("typed", &[user("Task 4: what are the\nacceptance criteria?")]);
    assert_eq!(machine.ids("acceptance criteria").await, ["typed"]);
    assert!(machine.ids("attempt").await.is_empty());
    for words in ["cart", "walrus"] {
        assert_eq!(machine.search(words, 9, None).await[0].title.text, "Task 13: Add a cart");
    }
}

#[tokio::test]
async fn stored_secrets_are_neither_indexed_nor_shown() {
    let machine = Machine::new();
    let value = "zqxjkvbw";
    let later = "wbvkjxqz";
    let store = || Store::of(machine.home.path());
    store().set("NPM_TOKEN", value).unwrap();
    store().activate();
    let reply = answer("1", &format!("walrus {value} {later}"));
    machine.write("a", &[user(&format!("use {value}")), reply]);
    assert!(machine.ids(value).await.is_empty());
    store().set("LATER", later).unwrap();
    let hit = machine.search("walrus", 9, None).await.remove(0);
    assert_eq!(hit.title.text, "use [secret]");
    assert_eq!(hit.snippet.text, "walrus [secret] [secret]");
    let cursors = fs::read_to_string(machine.index_folder().join("meta.json")).unwrap();
    assert!(!cursors.contains(value));
}

#[tokio::test]
async fn titles_rank_before_whole_words_and_those_before_prefixes() {
    let machine = Machine::new();
    machine.write("prefix", &[user("hello"), answer("1", "a cartoon")]);
    machine.write("title", &[user("a cart")]);
    machine.write("word", &[user("hello"), answer("1", "a cart"), answer("2", "the cart")]);
    assert_eq!(machine.ids("cart").await, ["title", "word", "prefix"]);
}

#[tokio::test]
async fn other_forms_of_a_word_match_and_rank_after_the_exact_form() {
    let machine = Machine::new();
    machine.write("a", &[user("hello"), answer("1", "we optimized the roundingFunctions")]);
    machine.write("b", &[user("hello"), answer("1", "optimize")]);
    assert_eq!(machine.ids("function optimizing rounds").await, ["a"]);
    assert_eq!(machine.ids("optimized").await, ["a", "b"]);
    assert_eq!(machine.ids("\"optimize\"").await, ["b"]);
    assert!(machine.ids("\"round\"").await.is_empty());
}

#[tokio::test]
async fn grown_rewritten_and_deleted_sessions_are_followed() {
    let mut machine = Machine::new();
    let mut lines = vec![user("hello"), answer("1", "walrus"), answer("2", "feed")];
    machine.write("a", &lines);
    assert_eq!(machine.ids("walrus").await, ["a"]);
    machine = machine.restart().await;
    lines.push(answer("2", "the seal"));
    machine.write("a", &lines);
    for words in ["walrus", "feed seal", "hello"] {
        assert_eq!(machine.ids(words).await, ["a"], "{words}");
    }
    machine.write("a", &[user("hello"), answer("1", "otter")]);
    assert!(machine.ids("walrus").await.is_empty() && machine.ids("seal").await.is_empty());
    assert_eq!(machine.ids("otter").await, ["a"]);
    fs::remove_file(machine.path("a")).unwrap();
    assert!(machine.ids("otter").await.is_empty());
}

#[tokio::test]
async fn scope_applies_before_the_limit_and_scores_reveal_nothing_outside_it() {
    let machine = Machine::new();
    let shared = json!({"type": "user", "cwd": "/shared", "message": {"content": "hello"}});
    machine.write("shared", &[shared, answer("1", "feed the walrus")]);
    let scope: Scope = Arc::new(|_: AgentKind, folder: &str| folder == "/shared");
    let alone = machine.search("feed walrus", 1, Some(Arc::clone(&scope))).await;
    for number in 0..20 {
        machine.write(&number.to_string(), &[user("feed walrus"), answer("1", "walrus")]);
    }
    assert_ne!(machine.search("feed walrus", 1, None).await[0].id, "claude:shared");
    assert_eq!(machine.search("feed walrus", 1, Some(scope)).await, alone);
    assert_eq!(alone[0].id, "claude:shared");
}

#[tokio::test]
async fn partial_matches_reveal_nothing_outside_the_scope() {
    let machine = Machine::new();
    let shared = json!({"type": "user", "cwd": "/shared", "message": {"content": "walrus"}});
    machine.write("shared", &[shared]);
    machine.write("private", &[user("feed the walrus")]);
    let scope: Scope = Arc::new(|_: AgentKind, folder: &str| folder == "/shared");
    let scoped = machine.matches("feed walrus", 9, Some(scope)).await;
    assert_eq!((scoped.hits.len(), scoped.partial_hits.len()), (0, 1));
    assert_eq!(scoped.partial_hits[0].id, "claude:shared");
    assert!(machine.matches("feed walrus", 9, None).await.partial_hits.is_empty());
}

#[tokio::test]
async fn deleted_damaged_and_outdated_indexes_are_built_again() {
    let mut machine = Machine::new();
    machine.write("a", &[user("feed the walrus")]);
    assert!(!machine.index_folder().exists());
    assert_eq!(machine.ids("walrus").await, ["a"]);
    let mode = fs::metadata(machine.index_folder()).unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0);
    let damages: [fn(Vec<u8>) -> Vec<u8>; 3] = [
        |_| Vec::new(),
        |bytes| bytes.iter().enumerate().map(|(at, it)| if at == 2 { !it } else { *it }).collect(),
        |bytes| String::from_utf8_lossy(&bytes).replace(r#"format\":"#, r#"format\":9"#).into(),
    ];
    for damage in damages {
        for suffix in [".store", ".idx", ".term", "meta.json"] {
            machine = machine.restart().await;
            for entry in fs::read_dir(machine.index_folder()).unwrap() {
                let path = entry.unwrap().path();
                if path.to_string_lossy().ends_with(suffix) {
                    fs::write(&path, damage(fs::read(&path).unwrap())).unwrap();
                }
            }
            assert_eq!(machine.ids("walrus").await, ["a"], "{suffix}");
        }
    }
    // This search waits until the previous one's writer has ended.
    assert_eq!(machine.ids("walrus").await, ["a"]);
    fs::remove_dir_all(machine.home.path().join("search")).unwrap();
    machine.write("b", &[user("an otter")]);
    assert_eq!(machine.ids("otter").await, ["b"]);
    assert_eq!(machine.ids("walrus").await, ["a"]);
}

#[tokio::test]
async fn search_that_cannot_wait_says_that_it_is_incomplete() {
    let machine = Machine::new();
    machine.write("a", &[user("hello"), answer("1", &"walrus ".repeat(70_000))]);
    let matches = machine.index.search("walrus", 9, None, 0, Duration::ZERO).await.unwrap();
    assert!(matches.progress.is_some() || matches.hits.len() == 1, "{matches:?}");
    assert_eq!(machine.ids("walrus").await, ["a"]);
}
