//! Compares everyday calls, commands and pages on ten years of data and on a hundredth of it:
//!
//! ```text
//! cargo test --no-default-features --tests -- --ignored --nocapture measure_ten_years
//! ```
//!
//! The nodes are processes. The benchmark is in this binary because only it links the store, which
//! it fills directly. `ops/docs/dev/benchmarks.md` lists the variables that change its sizes. Every
//! answer is checked, but the times are only printed.

mod data;

use std::time::Duration;

use nexus_tests::api::mail::register;
use nexus_tests::api::{call, codex};
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, text};
use nexus_tests::wait;
use nexus_tests::web::Session;
use serde_json::{Value, json};
use tokio::time::Instant;

use self::data::{MACHINE, Size};

/// The highest ratio of two medians that meets the target.
const RATIO_MAX: f64 = 2.0;
/// The timeout for building the search indexes.
const INDEX_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The interval between the searches that wait for them.
const INDEX_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between the checks for the end of the encryption.
const SCRUB_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The line that a node logs once its files have only encrypted direct messages.
const SCRUBBED: &str = "removed the plain direct messages from the files";

/// A measured request. `{task}` stands for a finished task in the middle of the history.
#[derive(Clone, Copy, Debug)]
enum Request {
    /// An agent's call of a tool, with its arguments.
    Tool(&'static str, &'static str),
    /// The arguments of `nexus`.
    Command(&'static str),
    /// The path of a page of the web UI.
    Page(&'static str),
}

/// A request, and a text that its answer must have.
type Row = (Request, &'static str);

const EVERYDAY: &[Row] = &[
    (Request::Tool("peers", "{}"), "bob"),
    (Request::Tool("send", r#"{"to":"bob","text":"done","expectsReply":false}"#), "bob"),
    (Request::Tool("read", "{}"), "news"),
    (Request::Tool("send_message", r#"{"meetingId":"dev","message":"done"}"#), "dev"),
    (Request::Tool("read_messages", r#"{"meetingId":"dev","latest":true}"#), "news"),
    (Request::Tool("list_meetings", "{}"), "Firing"),
    (Request::Tool("list_tasks", "{}"), "Glaze"),
    (Request::Tool("get_task", r#"{"taskId":"{task}"}"#), "Glaze"),
    (Request::Tool("create_task", r#"{"title":"Sweep"}"#), "task_id"),
    (Request::Command("status"), MACHINE),
    (Request::Command("peers"), "ada"),
    (Request::Command("inbox --list --as pia"), "Glaze"),
    (Request::Command("task list --as pia"), "Glaze"),
    (Request::Command("task show {task} --as pia"), "Glaze"),
    (Request::Command("usage --by task --as pia"), "Glaze"),
    (Request::Command("chat --room dev --as pia"), "news"),
    (Request::Command("chat --with ada --as pia"), "news"),
    (Request::Page("/"), "Glaze"),
    (Request::Page("/tasks"), "Glaze"),
    (Request::Page("/tasks?view=list"), "Glaze"),
    (Request::Page("/tasks/{task}"), "kiln"),
    (Request::Page("/activity"), "/tasks/"),
    (Request::Page("/chat"), "kiln"),
    (Request::Page("/chat/dev"), "news"),
    (Request::Page("/chat/with/codex:ada"), "news"),
    (Request::Page("/chat?view=meetings"), "Firing"),
    (Request::Page("/agents"), "ada"),
    (Request::Page("/machines"), MACHINE),
    (Request::Page("/usage?per=task"), "Glaze"),
];

/// Ten posts have the first word at every size, and every task has the second.
const SEARCHES: &[Row] = &[
    (Request::Command("search walrus --as pia"), "walrus"),
    (Request::Command("search glaze --as pia"), "Glaze"),
];

/// A running node with a history.
struct Cluster {
    node: Node,
    session: Session,
    size: Size,
}

impl Cluster {
    async fn start(size: Size) -> Self {
        let mut node = Node::new(MACHINE);
        data::fill(node.data(), size).await;
        node.start(&[]).await;
        for name in ["ada", "bob"] {
            register(&node, &codex(name), name).await;
        }
        let link = node.nexus(&["open", "--as", "pia", "--json"]).await.success().json();
        let session = Session::sign_in(&text(&link["url"])).await;
        Self { node, session, size }
    }

    async fn call_as_person(&self, tool: &str, args: Value) -> Value {
        call(&self.node, &Caller::Other("person:pia".to_owned()), tool, args).await
    }

    /// Writes a post and a direct message, so that no answer can come from a cache.
    async fn write_messages(&self) {
        self.call_as_person("send_message", json!({"meetingId": "dev", "message": "news"})).await;
        let message = json!({"to": "ada", "text": "news", "expectsReply": false});
        self.call_as_person("send", message).await;
    }

    async fn finish_a_task(&self) {
        let task = json!({"title": "Glaze a jug", "criteria": ["it shines"], "owner": "codex:bob"});
        let id = self.call_as_person("create_task", task).await["task_id"].clone();
        let submission = json!({"action": "hand_in", "taskId": id, "output": "It shines."});
        call(&self.node, &codex("bob"), "board", submission).await;
        self.call_as_person("board", json!({"action": "accept", "taskId": id})).await;
    }

    /// Waits until the node has encrypted the history's direct messages, which are plain text.
    async fn wait_for_encryption(&self) {
        wait::until("the end of the encryption", INDEX_TIMEOUT, async || {
            if self.node.log().contains(SCRUBBED) {
                return Ok(());
            }
            // The node rewrites its files only if an entry follows its newest snapshot.
            let post = json!({"meetingId": "dev", "message": "news"});
            self.call_as_person("send_message", post).await;
            tokio::time::sleep(SCRUB_POLL_INTERVAL).await;
            Err("the node has not rewritten its files")
        })
        .await;
    }

    async fn wait_for_indexes(&self) {
        wait::until("complete search indexes", INDEX_TIMEOUT, async || {
            let output = self.node.nexus(&["search", "walrus", "--as", "pia", "--json"]).await;
            let results: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
            let path = "/api/messages?by=person:pia&words=kiln";
            let own = self.node.http().get(path).await.unwrap();
            let has_gaps = !results["gaps"][0].is_null() || own["indexing"] == true;
            if results["hits"][0].is_object() && !has_gaps {
                return Ok(());
            }
            tokio::time::sleep(INDEX_POLL_INTERVAL).await;
            Err(output)
        })
        .await;
    }

    /// Returns the text of a successful answer, or else a description of the failure.
    async fn ask(&self, request: Request) -> Result<String, String> {
        let expand = |text: &str| text.replace("{task}", &(self.size.tasks / 2).to_string());
        match request {
            Request::Tool(tool, args) => {
                let args: Value = serde_json::from_str(&expand(args)).unwrap();
                // `call_as` would add the time for checking the result's schema.
                let body = codex("ada").body(tool, &args, None);
                let answer = self.node.http().post("/api/tools/call", &body).await;
                answer.map(|it| it["result"].to_string()).map_err(|error| error.to_string())
            }
            Request::Command(line) => {
                let line = expand(line);
                let words: Vec<&str> = line.split(' ').collect();
                // `Node::nexus` polls for the exit, which would round the time up.
                let output = self.node.command(&words).output().unwrap();
                let read = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
                if output.status.success() {
                    Ok(read(&output.stdout))
                } else {
                    Err(format!("{}: {}", output.status, read(&output.stderr)))
                }
            }
            Request::Page(path) => match self.session.get(&expand(path)).await {
                (200, page) => Ok(page),
                (status, page) => Err(format!("{status}: {page}")),
            },
        }
    }

    /// Returns the time of a request whose answer is a success, and has the expected text.
    async fn time(&self, (request, expected): Row) -> Result<Duration, String> {
        self.write_messages().await;
        let since = Instant::now();
        let answer = self.ask(request).await?;
        let took = since.elapsed();
        if answer.contains(expected) { Ok(took) } else { Err(format!("no {expected}: {answer}")) }
    }
}

/// The times of one row on the small and the large cluster, or its last failure.
#[derive(Clone, Default)]
struct Samples {
    times: [Vec<Duration>; 2],
    failure: Option<String>,
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times[times.len() / 2]
}

/// Measures the rows on both clusters in turn, prints them, and returns the number that failed.
#[expect(clippy::print_stderr, reason = "the table is the benchmark's result")]
async fn compare(clusters: &[Cluster; 2], rows: &[Row], rounds: u64) -> usize {
    let mut all = vec![Samples::default(); rows.len()];
    // The first round meets cold caches, and is not counted.
    for round in 0..=rounds.max(1) {
        for cluster in clusters {
            cluster.finish_a_task().await;
        }
        for (row, samples) in rows.iter().zip(&mut all) {
            for side in if round.is_multiple_of(2) { [0, 1] } else { [1, 0] } {
                match clusters[side].time(*row).await {
                    Ok(took) if round > 0 => samples.times[side].push(took),
                    Ok(_) => {}
                    Err(failure) => samples.failure = Some(failure),
                }
            }
        }
    }

    let mut failed = 0;
    eprintln!("\n{:>9} {:>9}  ratio (target: {RATIO_MAX})", "small", "large");
    for ((request, _), Samples { times, failure }) in rows.iter().zip(all) {
        let name = match request {
            Request::Tool(tool, _) => format!("tool {tool}"),
            Request::Command(line) => format!("nexus {line}"),
            Request::Page(path) => format!("page {path}"),
        };
        if let Some(failure) = failure {
            failed += 1;
            eprintln!("{name} failed: {failure:.1000}");
            continue;
        }
        let [small, large] = times.map(median);
        let ratio = large.div_duration_f64(small);
        let verdict = if ratio > RATIO_MAX { "missed" } else { "met" };
        eprintln!("{small:>9.1?} {large:>9.1?} {ratio:>6.2} {verdict:<6} {name}");
    }
    failed
}

fn option(name: &str, default: u64) -> u64 {
    let Some(value) = std::env::var_os(name) else { return default };
    let number = value.to_str().and_then(|value| value.parse().ok());
    number.unwrap_or_else(|| panic!("invalid {name} {}: use a whole number", value.display()))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_ten_years() {
    let messages = option("NEXUS_TEST_MESSAGES", 1_000_000);
    let tasks = option("NEXUS_TEST_TASKS", 50_000);
    let rounds = option("NEXUS_TEST_ROUNDS", 15);
    let search_rounds = option("NEXUS_TEST_SEARCH_ROUNDS", rounds);
    assert!(tasks >= 2_000 && messages >= 40_000, "use at least 2,000 tasks and 40,000 messages");

    let since = Instant::now();
    let small = Size { messages: messages / 100, tasks: tasks / 100 };
    let small = Box::pin(Cluster::start(small)).await;
    let large = Box::pin(Cluster::start(Size { messages, tasks })).await;
    eprintln!("\nfilled and started in {:.0?}: {:?}", since.elapsed(), large.size);
    let clusters = [small, large];

    // This background work would distort the times.
    for cluster in &clusters {
        cluster.wait_for_encryption().await;
    }

    let mut failed = Box::pin(compare(&clusters, EVERYDAY, rounds)).await;

    if search_rounds > 0 {
        let since = Instant::now();
        for cluster in &clusters {
            cluster.wait_for_indexes().await;
        }
        eprintln!("\nindexed in {:.0?}", since.elapsed());
        failed += Box::pin(compare(&clusters, SEARCHES, search_rounds)).await;
    }
    assert_eq!(failed, 0, "some requests failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_measured_request_succeeds_on_a_short_history() {
    let cluster = Box::pin(Cluster::start(Size { messages: 2_000, tasks: 100 })).await;
    cluster.finish_a_task().await;
    cluster.wait_for_indexes().await;
    let mut failures = Vec::new();
    for row in EVERYDAY.iter().chain(SEARCHES) {
        if let Err(failure) = cluster.time(*row).await {
            failures.push(format!("{row:?}: {failure:.1000}"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");

    // Neither a refusal nor an answer without the expected text gets a time.
    assert!(cluster.time((Request::Command("task show 999"), "")).await.is_err());
    assert!(cluster.time((Request::Page("/tasks"), "walrus")).await.is_err());
}
