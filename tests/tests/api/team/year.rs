//! A year of random work with default settings, through pages, commands and tools.
//!
//! A model says which actions must succeed: those whose view is current. In the end, the export has
//! every accepted text and no refused one, and all interfaces agree with the model.
//! `NEXUS_TEST_SEED` repeats a run.

mod person;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::random::Rng;
use nexus_tests::{command, skip, wait};
use serde_json::json;

use self::person::{Interface, Person};
use super::Agent;

const WEEKS: u64 = 53;
const WEEK_MILLIS: u64 = 7 * 24 * 3_600 * 1_000;
const ACTIONS_PER_WEEK: usize = 10;
const DOCUMENTS: [&str; 2] = ["rules", "plan"];
/// The number of cards in the board's column of done tasks, and in each other column.
const DONE_CARDS_MAX: usize = 10;
const OPEN_CARDS_MAX: usize = 50;

/// The expected state of a task.
struct Task {
    stage: &'static str,
    /// The number of submissions, which is 0 for a to-do.
    submissions: u64,
}

impl Task {
    /// Returns the task's situation in JSON, and its label on pages.
    fn names(&self) -> (&'static str, &'static str) {
        match self.stage {
            "ready" => ("to_do", "To-do"),
            "review" => ("in_review", "In review"),
            "done" => ("done", "Done"),
            "cancelled" => ("cancelled", "Cancelled"),
            other => panic!("the model has no stage {other}"),
        }
    }
}

/// The team, and the model of what nexus must have.
struct Year<'a> {
    rng: Rng,
    agent: Agent<'a>,
    people: Vec<Person<'a>>,
    tasks: Vec<Task>,
    /// The number of writes of each document.
    documents: [u64; 2],
    /// The submission or write that each person has last seen of a task or a document.
    seen_tasks: BTreeMap<(usize, usize), u64>,
    seen_documents: BTreeMap<(usize, usize), u64>,
    /// The agent's messages to each person. Nobody reads them before the end.
    unread: [Vec<String>; 3],
    accepted: Vec<String>,
    refused: Vec<String>,
    texts: u64,
    week: u64,
}

impl Year<'_> {
    fn pick(&mut self, count: usize) -> usize {
        usize::try_from(self.rng.below(count as u64)).unwrap()
    }

    /// Returns a new text, which is sometimes near a length. Its ends show any cut.
    fn words(&mut self, chars_max: usize) -> String {
        self.texts += 1;
        let filler = if self.pick(4) == 0 { self.pick(chars_max / 6 - 5) } else { 1 };
        format!("start{0}x {1}end{0}x", self.texts, "grüße ".repeat(filler))
    }

    #[track_caller]
    fn record(&mut self, what: &str, words: String, (is_accepted, must): (bool, bool)) {
        assert_eq!(is_accepted, must, "{what}: {words:.20}");
        if is_accepted { self.accepted.push(words) } else { self.refused.push(words) }
    }

    async fn act(&mut self) {
        let who = self.pick(self.people.len());
        match self.pick(14) {
            0 | 1 => self.talk(who).await,
            2 => self.add_task(who).await,
            3 => self.comment(who).await,
            4..=6 => self.view_task(who).await,
            7..=9 => self.review(who).await,
            10 => self.cancel(who).await,
            11 => self.reopen(who).await,
            _ => self.edit_document(who).await,
        }
    }

    async fn talk(&mut self, who: usize) {
        let words = self.words(8_000);
        let kind = self.pick(4);
        let person = &self.people[who];
        let is_accepted = match kind {
            0 => person.post(&words).await,
            // An agent is removed after a month without activity, and then takes no more mail.
            1 if self.week < 4 => person.send("codex:away", &words).await,
            1 | 2 => {
                person.send(&format!("person:{}", self.people[(who + 1) % 3].name), &words).await
            }
            _ => {
                let message = json!({"to": person.name, "text": words, "expectsReply": false});
                self.unread[who].push(words.clone());
                self.agent.try_call("send", message).await.is_ok()
            }
        };
        self.record("a message", words, (is_accepted, true));
    }

    async fn add_task(&mut self, who: usize) {
        let words = self.words(2_000);
        let id = (self.tasks.len() + 1).to_string();
        let is_accepted = self.people[who].add_task(&format!("Task {id}"), &words).await;
        self.record("a task", words, (is_accepted, true));

        if self.people[who].interface == Interface::Pages {
            return self.tasks.push(Task { stage: "ready", submissions: 0 });
        }
        self.tasks.push(Task { stage: "review", submissions: 0 });
        self.agent.call("board", json!({"action": "claim", "taskId": id})).await;
        self.submit(self.tasks.len() - 1).await;
    }

    async fn submit(&mut self, task: usize) {
        let words = self.words(8_000);
        let result =
            json!({"action": "hand_in", "taskId": (task + 1).to_string(), "output": words});
        self.agent.call("board", result).await;
        self.tasks[task].submissions += 1;
        self.accepted.push(words);
    }

    /// Chooses one of the oldest tasks in review, so that several people look at the same ones.
    fn pick_in_review(&mut self) -> Option<usize> {
        let all = (0..self.tasks.len()).filter(|task| self.tasks[*task].stage == "review");
        let oldest: Vec<usize> = all.take(2).collect();
        oldest.get(self.pick(oldest.len().max(1))).copied()
    }

    async fn comment(&mut self, who: usize) {
        let Some(task) = self.pick_in_review() else { return };
        let words = self.words(2_000);
        let is_accepted = self.people[who].comment(&(task + 1).to_string(), &words).await;
        self.record("a comment", words, (is_accepted, true));
    }

    async fn view_task(&mut self, who: usize) {
        let Some(task) = self.pick_in_review() else { return };
        self.people[who].view_task(&(task + 1).to_string()).await;
        self.seen_tasks.insert((who, task), self.tasks[task].submissions);
    }

    async fn review(&mut self, who: usize) {
        let Some((&(_, task), &seen)) = self.seen_tasks.range((who, 0)..(who + 1, 0)).next() else {
            return;
        };
        self.seen_tasks.remove(&(who, task));
        let is_current = self.tasks[task].stage == "review" && self.tasks[task].submissions == seen;

        let words = self.words(2_000);
        let approves = self.pick(3) == 0;
        let is_accepted = self.people[who].review(&(task + 1).to_string(), approves, &words).await;
        let what = format!("{}'s review of task {}", self.people[who].name, task + 1);
        self.record(&what, words, (is_accepted, is_current));

        if is_accepted && approves {
            self.tasks[task].stage = "done";
        } else if is_accepted {
            self.submit(task).await;
        }
    }

    fn pick_task(&mut self, stages: &[&str]) -> Option<usize> {
        let all = (0..self.tasks.len()).filter(|task| stages.contains(&self.tasks[*task].stage));
        let all: Vec<usize> = all.collect();
        all.get(self.pick(all.len().max(1))).copied()
    }

    /// Cancels a task, or tries to cancel one that is done or has a result that was not viewed.
    async fn cancel(&mut self, who: usize) {
        let Some(task) = self.pick_task(&["ready", "review", "done"]) else { return };
        let id = (task + 1).to_string();
        let seen = self.seen_tasks.remove(&(who, task));
        if seen.is_none() {
            self.people[who].view_task(&id).await;
        }
        let is_current = seen.is_none_or(|seen| seen == self.tasks[task].submissions);

        let words = self.words(2_000);
        let is_accepted = self.people[who].change_task(&id, ("cancel", "cancel"), &words).await;
        let what = format!("{}'s cancellation of task {id}", self.people[who].name);
        let is_open = self.tasks[task].stage != "done";
        self.record(&what, words, (is_accepted, is_open && is_current));

        if is_accepted {
            self.tasks[task].stage = "cancelled";
        }
    }

    /// Reopens a task. Of the cancelled ones, only a to-do can be reopened.
    async fn reopen(&mut self, who: usize) {
        let Some(task) = self.pick_task(&["done", "cancelled"]) else { return };
        let id = (task + 1).to_string();
        let is_to_do = self.tasks[task].submissions == 0;
        let is_possible = is_to_do || self.tasks[task].stage == "done";
        if is_possible {
            self.people[who].view_task(&id).await;
            self.seen_tasks.remove(&(who, task));
        }

        let words = self.words(2_000);
        let is_accepted = self.people[who].change_task(&id, ("reopen", "reopen"), &words).await;
        let what = format!("{}'s reopening of task {id}", self.people[who].name);
        self.record(&what, words, (is_accepted, is_possible));

        if is_to_do {
            self.tasks[task].stage = "ready";
        } else if is_accepted {
            self.tasks[task].stage = "review";
            self.submit(task).await;
        }
    }

    /// Opens a document, or saves the one that is open.
    async fn edit_document(&mut self, who: usize) {
        let document = self.pick(DOCUMENTS.len());
        let Some(seen) = self.seen_documents.remove(&(who, document)) else {
            self.people[who].view_document(DOCUMENTS[document]).await;
            self.seen_documents.insert((who, document), self.documents[document]);
            return;
        };

        let words = self.words(8_000);
        let is_accepted = self.people[who].write_document(DOCUMENTS[document], &words).await;
        let what = format!("{}'s edit of {}", self.people[who].name, DOCUMENTS[document]);
        self.record(&what, words, (is_accepted, seen == self.documents[document]));
        self.documents[document] += u64::from(is_accepted);
    }

    /// Compares each task's stage and label in each interface with the model.
    async fn assert_tasks_agree(&self) {
        let person = &self.people[0];
        let newest_first = || self.tasks.iter().rev();
        let stages: Vec<&str> = newest_first().map(|task| task.stage).collect();
        let situations: Vec<&str> = newest_first().map(|task| task.names().0).collect();
        let from_tool = person.call("list_tasks", json!({"limit": 500})).await.unwrap();
        for list in [from_tool, person.json(&["task", "list", "--all"]).await] {
            let all = |field: &str| -> Vec<String> {
                list["tasks"].as_array().unwrap().iter().map(|task| text(&task[field])).collect()
            };
            assert_eq!(all("stage"), stages);
            assert_eq!(all("situation"), situations);
        }

        let table = person.output(&["task", "list", "--all"]).await;
        let rows: Vec<String> = table.lines().map(single_spaced).collect();
        let list = person.page("/tasks?view=list").await;
        for (task, id) in self.tasks.iter().zip(1..=self.tasks.len()) {
            let label = task.names().1;
            let start = format!("{id} {} Task {id}", label.to_lowercase());
            assert!(rows.iter().any(|row| row.starts_with(&start)), "{start}: {table}");

            let row = between(&list, &format!("id=\"task-{id}\""), "</li>");
            let badge = between(row, "class=\"task-stage\">", "</span>");
            assert!(badge.ends_with(&format!(">{label}")), "task {id} is not {label}: {badge}");
        }

        let board = person.page("/tasks").await;
        for (status, stage) in [
            ("pending", "ready"),
            ("review", "review"),
            ("completed", "done"),
            ("cancelled", "cancelled"),
        ] {
            let expected = self.ids_in(stage);
            let list = person.page(&format!("/tasks?view=list&status={status}")).await;
            assert_eq!(self.ids_on(&list), expected, "the list of {status}");
            if stage == "cancelled" {
                assert!(self.ids_on(&board).is_disjoint(&expected), "{board}");
                continue;
            }

            let column = between(&board, &format!("id=\"column-{status}\""), "</section>");
            let cards = self.ids_on(column);
            let cards_max = if stage == "done" { DONE_CARDS_MAX } else { OPEN_CARDS_MAX };
            assert!(cards.is_subset(&expected), "the column {status}: {cards:?}");
            assert_eq!(cards.len(), expected.len().min(cards_max), "the column {status}");
        }
    }

    fn ids_in(&self, stage: &str) -> BTreeSet<usize> {
        (1..=self.tasks.len()).filter(|id| self.tasks[id - 1].stage == stage).collect()
    }

    /// Returns the tasks that have a row or a card in some HTML.
    fn ids_on(&self, html: &str) -> BTreeSet<usize> {
        (1..=self.tasks.len()).filter(|id| html.contains(&format!("id=\"task-{id}\""))).collect()
    }

    /// Compares the counts of the Inbox and Activity with the model.
    async fn assert_counts_agree(&self) {
        let done = self.ids_in("done").len();
        let newcomer = Person::new(self.agent.0, "dora", Interface::Pages).await;
        let inbox = newcomer.json(&["inbox"]).await;
        assert_eq!(inbox["pending"]["summary"]["finished"], done, "{inbox}");
        assert!(newcomer.page("/").await.contains(&format!("<dd>{done}</dd>")));

        let activity = newcomer.page("/activity?period=all").await;
        let tiles = between(&activity, "id=\"summary\"", "</nav>");
        let finished = if done == 1 { "Task done" } else { "Tasks done" };
        let in_review = self.ids_in("review").len().min(OPEN_CARDS_MAX);
        for (count, title) in [(done, finished), (in_review, "In review")] {
            let tile = format!("<b>{count}</b> <span>{title}</span>");
            assert!(tiles.contains(&tile), "{tile}: {tiles}");
        }
    }

    /// Compares the health in `status` with that on the Machines page.
    async fn assert_health_agrees(&self) {
        let status = self.agent.0.nexus(&["status"]).await.success().stdout;
        let is_healthy = status.starts_with("Healthy: 1 machine online.");
        // The disk is the only cause that the test does not control.
        assert!(is_healthy || status.contains("is nearly full"), "{status}");

        let page = self.people[0].page("/machines").await;
        let headline = between(&page, "id=\"health\"", "</b>");
        let tone = if is_healthy { "success" } else { "attention" };
        assert!(headline.contains(&format!("class=\"callout {tone}\"")), "{status}: {headline}");
        assert!(headline.ends_with("<b>1 machine online"), "{headline}");
    }

    /// Checks that each person still gets the agent's messages, as many as the Chat page counts.
    async fn assert_messages_are_unread(&self) {
        for (person, expected) in self.people.iter().zip(&self.unread) {
            let count = format!(">{} unread<", expected.len());
            assert!(expected.is_empty() || person.page("/chat").await.contains(&count), "{count}");

            let mut got = Vec::new();
            loop {
                let inbox = person.json(&["inbox"]).await;
                let all = inbox["messages"].as_array().unwrap().iter();
                let own = all.filter(|it| it["from"]["id"] == "codex:one");
                got.extend(own.map(|it| text(&it["text"])).filter(|it| it.starts_with("start")));
                if inbox["remaining"] == 0 {
                    break;
                }
            }
            assert_eq!(&got, expected, "{}", person.name);
        }
    }
}

/// Returns the text from the first `start` to the next `end`.
#[track_caller]
fn between<'a>(html: &'a str, start: &str, end: &str) -> &'a str {
    let found = html.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    found.unwrap_or_else(|| panic!("no {start} before {end}: {html}")).0
}

fn single_spaced(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Sets the clock to the start of a week.
fn begin_week(node: &Node, week: u64) {
    std::fs::write(node.data().join("clock-ahead"), (week * WEEK_MILLIS).to_string()).unwrap();
}

/// Lets a last week pass, until the log has forgotten a request id. Older timers fire before that.
async fn wait_for_timers(node: &Node) {
    let caller = nexus_tests::api::codex("one");
    let probe = async || {
        let post = json!({"message": "probe"});
        let sent = node.http().call_as(&caller, "send_message", post, Some("probe")).await;
        sent.unwrap()["messageId"].take()
    };
    let first = probe().await;
    begin_week(node, WEEKS);
    wait::until("the end of the request id", TIMEOUT, async || {
        if probe().await == first { Err("the id is remembered") } else { Ok(()) }
    })
    .await;
}

fn read_all_files(folder: &Path, all: &mut String) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read_all_files(&path, all);
        } else {
            all.push_str(&std::fs::read_to_string(path).unwrap());
        }
    }
}

async fn start_year(node: &Node, rng: Rng) -> Year<'_> {
    let agent = Agent::start(node, "one").await;
    // This agent never returns to read its messages.
    Agent::start(node, "away").await;
    for id in DOCUMENTS {
        agent.call("sync_global_doc", json!({"docId": id, "title": id, "content": "New"})).await;
    }

    let mut people = Vec::new();
    for (name, interface) in
        [("anna", Interface::Pages), ("ben", Interface::Commands), ("cleo", Interface::Tools)]
    {
        let person = Person::new(node, name, interface).await;
        person.json(&["room", "join", "dev"]).await;
        people.push(person);
    }
    Year {
        rng,
        agent,
        people,
        tasks: Vec::new(),
        documents: [0; 2],
        seen_tasks: BTreeMap::new(),
        seen_documents: BTreeMap::new(),
        unread: Default::default(),
        accepted: Vec::new(),
        refused: Vec::new(),
        texts: 0,
        week: 0,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn year_of_work_keeps_every_accepted_text_and_all_interfaces_agree() {
    let binary = match command::conformance_binary() {
        Ok(binary) => binary,
        Err(why) => return skip("a clock that can be set forward", why),
    };
    let mut node = Node::with("desk", Setup { binary: Some(binary), ..Setup::default() });
    node.start(&[]).await;
    let (rng, seed) = Rng::seeded();
    eprintln!("NEXUS_TEST_SEED={seed}");

    let mut year = start_year(&node, rng).await;
    for week in 0..WEEKS {
        begin_week(&node, week);
        year.week = week;
        Agent::start(&node, "one").await;
        year.people[0].sign_in_again().await;
        for _ in 0..ACTIONS_PER_WEEK {
            Box::pin(year.act()).await;
        }
    }
    wait_for_timers(&node).await;

    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let export = folder.path().join("export");
    drop(node.nexus(&["export", export.to_str().unwrap()]).await.success());
    let mut exported = String::new();
    read_all_files(&export, &mut exported);
    let lost: BTreeSet<_> = year.accepted.iter().filter(|it| !exported.contains(*it)).collect();
    assert!(lost.is_empty(), "{} texts are not whole, such as {:.40?}", lost.len(), lost.first());
    assert!(!year.refused.is_empty() && year.refused.iter().all(|it| !exported.contains(it)));

    for person in &mut year.people {
        person.sign_in_again().await;
    }
    Box::pin(year.assert_tasks_agree()).await;
    Box::pin(year.assert_counts_agree()).await;
    year.assert_health_agrees().await;
    year.assert_messages_are_unread().await;
}
