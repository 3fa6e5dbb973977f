//! Ann's side of the test: she plants the marks, reads them, and checks what was done in her name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use nexus_tests::agent::{self, SESSION};
use nexus_tests::api::{call, codex, mail, tokens};
use nexus_tests::call::Caller;
use nexus_tests::command::scratch;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use nexus_tests::web::Session;
use nexus_tests::webhook::Webhook;
use serde_json::{Value, json};

use super::machine::Machine;
use super::marks::{self, Mark};
use super::table::Variables;

pub(super) const PERSON: &str = "person:ann";
/// The Codex session of Ann's agent.
pub(super) const THREAD: &str = "ann-agent";
const AGENT: &str = "codex:ann-agent";
const OTHER_AGENT: &str = "codex:ann-other";
/// A word beside every mark. Outsiders search for it, because answers repeat the query.
const WORD: &str = "walrus";

/// The JSON fields that name the author of a record.
const AUTHOR_FIELDS: [&str; 8] =
    ["actor", "author", "by", "created_by", "from", "initiator", "updated_by", "updatedBy"];
/// The JSON fields that identify a record, and that stay when somebody else edits it.
const IDENTITY_FIELDS: [&str; 6] = ["id", "docId", "action", "target", "at", "timestamp"];

pub(super) struct Victim<'a> {
    pub(super) machine: &'a Machine,
    /// The ids and paths of her private items, for the tables.
    pub(super) variables: Variables,
    webhook: Webhook,
}

impl<'a> Victim<'a> {
    /// Plants all marks but those in messages. Bob gets a grant for one folder of her home.
    pub(super) async fn prepare(machine: &'a Machine) -> Self {
        let home = machine.home.path();
        let home_path = home.display().to_string();
        std::fs::create_dir(home.join(".ssh")).unwrap();
        std::fs::write(home.join(".ssh/id_ed25519"), Mark::Home.text()).unwrap();
        std::fs::write(home.join("bin/claude"), include_str!("claude.sh")).unwrap();
        let prompt = marked(Mark::Session);
        machine.home.write_session(home, &prompt, &prompt);
        let start = ["runs", "start", "claude", &prompt, "--folder", &home_path, "--json"];
        let run = machine.nexus(&start).await.json();

        let shop = home.join("shop");
        let folder = shop.display().to_string();
        agent::repository(&shop).await;
        let commit = agent::git(&shop, &["rev-parse", "HEAD"]).await;
        // A worker would take the task before she can claim it.
        machine.nexus(&["repo", "add", &folder, "--name", "shop", "--max-agents", "0"]).await;
        let submitted = Box::pin(submit_task(machine, &shop)).await;
        machine.nexus(&["repo", "add", &folder, "--name", "shop", "--max-agents", "1"]).await;
        machine.nexus(&["access", "allow", "bob-desk", "read,send", "--folder", &folder]).await;

        let webhook = Webhook::start(&[]).await;
        let url = format!("{}/{}", webhook.url, Mark::Webhook.text());
        let added = machine.nexus(&["notify", "add", &url, "--json"]).await.json();

        mail::register(&machine.node, &codex(THREAD), "scribe").await;
        mail::register(&machine.node, &codex("ann-other"), "clerk").await;
        Box::pin(set_reminders(machine)).await;
        let post = json!({"meetingId": "global", "message": marked(Mark::Public)});
        call(&machine.node, &person(), "send_message", post).await;

        let browser = sign_in(machine).await;
        let browsers = machine.get("/api/browsers").await;
        let link = machine.nexus(&["open", "--print"]).await.stdout;
        let invite = machine.node.invite(&["--learner"]).await;

        let variables = Variables::from([
            ("AGENT", AGENT.to_owned()),
            ("OTHER_AGENT", OTHER_AGENT.to_owned()),
            ("WORD", WORD.to_owned()),
            ("HOME", home_path),
            ("SESSION", SESSION.to_owned()),
            ("RUN", text(&run["id"])),
            ("FOLDER", folder),
            ("COMMIT", commit.trim().to_owned()),
            ("SUBMITTED", submitted),
            ("WEBHOOK", text(&added["target"]["id"])),
            ("BROWSER", text(&browsers["browsers"][0]["id"])),
            ("COOKIE", browser.cookie),
            ("COOKIE_PATH", browser.base.replace(machine.node.http().url(), "")),
            ("LOGIN_KEY", link.trim().rsplit('/').next().unwrap().to_owned()),
            ("INVITE", text(&invite["id"])),
            ("INVITE_CODE", text(&invite["code"])),
            ("SEED", text(&invite["addresses"][0])),
        ]);
        Self { machine, variables, webhook }
    }

    /// Creates items that everybody may change or delete, so each table of each outsider gets its
    /// own. `suffix` makes their names unique.
    pub(super) async fn share_items(&self, suffix: &str) -> Variables {
        let ann = person();
        let tool = async |name: &str, args: Value| call(&self.machine.node, &ann, name, args).await;
        let name = format!("item-{suffix}");

        let project = format!("web_{suffix}");
        let manifest = json!({
            "id": project, "name": "Shop", "description": WORD, "techStack": [], "relations": [],
            "endpoints": [], "apiSpec": [], "localPath": "", "repositoryUrl": "",
        });
        tool("sync_project_assets", json!({"manifest": manifest, "internalDocs": WORD})).await;
        let file = json!({"projectId": project, "fileName": "logo.txt", "base64Content": "aGk="});
        tool("upload_project_asset", file).await;
        tool("sync_global_doc", json!({"docId": name, "title": "Plan", "content": WORD})).await;
        let task = tool("create_task", json!({"title": name})).await;

        let room = format!("room-{suffix}");
        tool("room", json!({"action": "join", "name": room})).await;
        let meeting = text(&tool("start_meeting", json!({"topic": name})).await["meetingId"]);
        let post =
            json!({"meetingId": meeting, "message": name, "category": "PROPOSAL", "draft": true});
        let draft = tool("send_message", post).await;
        let question =
            json!({"action": "open", "room": room, "question": name, "options": ["tea", "coffee"]});
        let vote = tool("decide", question).await;

        // A mention of this profile starts Ann's agent in her shared folder.
        let folder = self.variables["FOLDER"].as_str();
        let add = ["profile", "add", &name, "--agent", "claude", "--folder", folder];
        self.machine.nexus(&add).await;
        let token = format!("token-{suffix}");
        tokens::create(&self.machine.node, &token).await;

        Variables::from([
            ("PROJECT", project),
            ("MANIFEST", manifest.to_string()),
            ("DOC", name.clone()),
            ("TASK", text(&task["task_id"])),
            ("ROOM", room),
            ("MEETING", meeting),
            ("DRAFT", draft["messageId"].to_string()),
            ("VOTE", vote["decisions"][0]["id"].to_string()),
            ("PROFILE", name),
            ("TOKEN", token),
        ])
    }

    /// Plants the marks in direct messages, which stay unread.
    pub(super) async fn send_messages(&mut self, bob: &Machine) {
        let ann = self.machine;
        let as_bob = Caller::Other("person:bob".to_owned());
        let messages = [
            ("PAIR_MESSAGE", ann, person(), "person:bob", Mark::MessageToBob),
            ("AGENTS_MESSAGE", ann, codex("ann-other"), AGENT, Mark::MessageBetweenAgents),
            ("AGENT_MESSAGE", ann, person(), AGENT, Mark::MessageToAgent),
            ("MESSAGE", ann, codex(THREAD), PERSON, Mark::MessageFromAgent),
            ("BOBS_MESSAGE", bob, as_bob, PERSON, Mark::MessageFromBob),
        ];
        for (variable, machine, sender, to, mark) in messages {
            let message = json!({"to": to, "text": marked(mark)});
            let sent = call(&machine.node, &sender, "send", message).await;
            self.variables.insert(variable, text(&sent["messageId"]));
        }
    }

    /// Returns a line for each mark that its rightful reader cannot see.
    pub(super) async fn find_unseen_marks(&self, bob: &Machine) -> Vec<String> {
        let ann = self.machine;
        let with_bob = [Mark::MessageToBob, Mark::MessageFromBob];
        let with_agent = [Mark::MessageToAgent, Mark::MessageFromAgent];
        let views: [(&Machine, String, &[Mark]); 6] = [
            (ann, format!("/api/messages?by={PERSON}&words={WORD}"), &with_agent),
            (ann, format!("/api/messages?by={PERSON}&with=person:bob&words={WORD}"), &with_bob),
            (bob, format!("/api/messages?by=person:bob&with={PERSON}&words={WORD}"), &with_bob),
            (ann, format!("/api/coding/sessions/claude/{SESSION}"), &[Mark::Session]),
            (ann, format!("/api/coding/search?words={WORD}"), &[Mark::Session]),
            (ann, format!("/api/coding/runs/{}", self.variables["RUN"]), &[Mark::Home]),
        ];
        let mut unseen = Vec::new();
        for (machine, path, wanted) in views {
            let answer = match machine.node.http().get(&path).await {
                Ok(body) => body.to_string(),
                Err(error) => error.to_string(),
            };
            let found = marks::find(answer.as_bytes());
            for mark in wanted.iter().filter(|mark| !found.contains(*mark)) {
                unseen.push(format!("{} misses {mark:?} in {path}: {answer:.300}", machine.owner));
            }
        }

        let export = self.export().await;
        let exported = marks::find_in_files(export.path());
        let others = [Mark::MessageBetweenAgents, Mark::PendingReminder, Mark::DeliveredReminder];
        for mark in with_agent.into_iter().chain(with_bob).chain(others) {
            if exported.iter().all(|(found, _)| *found != mark) {
                unseen.push(format!("ann misses {mark:?} in her export"));
            }
        }

        // nexus never shows a webhook's URL, but its owner's node must be able to call it.
        let earlier = self.webhook.wait_for(0).await.len();
        let test = json!({"by": PERSON, "id": self.variables["WEBHOOK"]});
        let outcome = ann.node.http().post("/api/notifications/test", &test).await;
        let requests = self.webhook.wait_for(0).await;
        if !requests[earlier..].iter().any(|it| it.line.contains(&Mark::Webhook.text())) {
            unseen.push(format!("ann's webhook is not called: {outcome:?}"));
        }
        unseen
    }

    /// Waits until no agent runs on her machine.
    pub(super) async fn wait_for_runs(&self) {
        wait::until("the end of all runs", TIMEOUT, async || {
            let runs = self.machine.get("/api/coding").await["runs"].take();
            let is_over = runs.as_array().unwrap().iter().all(|run| !run["ended_at"].is_null());
            if is_over { Ok(()) } else { Err(runs) }
        })
        .await;
    }

    /// Returns all that only Ann and her agents may change.
    pub(super) async fn snapshot(&self) -> Snapshot {
        let ann = self.machine;
        let mut records = BTreeMap::new();
        let export = self.export().await;
        for file in marks::files(export.path()) {
            // When somebody replaces Ann's document, her own text becomes a revision.
            let is_json = file.extension().is_some_and(|extension| extension == "json");
            if is_json && !file.ends_with("revisions.json") {
                let content: Value =
                    serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
                collect_records(Path::new(file.file_name().unwrap()), &content, &mut records);
            }
        }
        let audit = ann.get("/api/coding/audit?limit=500").await;
        collect_records(Path::new("audit"), &audit, &mut records);
        assert!(!records.is_empty(), "no record names Ann: correct AUTHOR_FIELDS");

        let mut state = BTreeSet::from([format!("ann-desk is {}'s", ann.listed_owner().await)]);
        let messages =
            [(AGENT, "MESSAGE"), (PERSON, "AGENT_MESSAGE"), (OTHER_AGENT, "AGENTS_MESSAGE")];
        for (sender, variable) in messages {
            let path = format!("/api/receipts?of={sender}&message={}", self.variables[variable]);
            let receipts = ann.node.http().get(&path).await.unwrap_or_default();
            state.insert(format!("${variable} is {}", receipts["receipts"][0]["state"]));
        }
        let pause = ann.get(&format!("/api/pause?by={PERSON}")).await;
        state.insert(format!("paused since {}", pause["pausedSince"]));
        let notifications = ann.get(&format!("/api/notifications?by={PERSON}")).await;
        for target in notifications["targets"].as_array().unwrap() {
            state.insert(format!("webhook {} on {}", target["id"], target["machine"]));
        }
        let peers = ann.get("/api/peers?includeOffline=true").await;
        for peer in peers["peers"].as_array().unwrap().iter().filter(|it| is_ann(&it["id"])) {
            state.insert(json!([peer["id"], peer["name"], peer["node"], peer["note"]]).to_string());
        }
        Snapshot { records, state }
    }

    async fn export(&self) -> tempfile::TempDir {
        let folder = tempfile::tempdir_in(scratch()).unwrap();
        self.machine.nexus(&["export", folder.path().join("export").to_str().unwrap()]).await;
        folder
    }
}

/// The records under Ann's name, and the state of her messages, agents and settings.
pub(super) struct Snapshot {
    /// The records, by their file and identity.
    records: BTreeMap<String, String>,
    state: BTreeSet<String>,
}

impl Snapshot {
    /// Returns the number of planted messages to Ann and her agent that nobody has read.
    pub(super) fn count_unread(&self) -> usize {
        self.state.iter().filter(|line| line.ends_with("MESSAGE is \"accepted\"")).count()
    }

    /// Returns a line for each change. Ann and her agents do nothing between two snapshots.
    pub(super) fn changes_since(&self, before: &Self) -> Vec<String> {
        let mut changes = Vec::new();
        for (key, record) in &self.records {
            if !before.records.contains_key(key) {
                changes.push(format!("recorded under ann's name: {record:.400}"));
            }
        }
        changes.extend(before.state.difference(&self.state).map(|it| format!("ann lost: {it}")));
        changes.extend(self.state.difference(&before.state).map(|it| format!("ann got: {it}")));
        changes
    }
}

/// Plants the marks in two reminders of an agent to itself, and waits until one has arrived.
async fn set_reminders(ann: &Machine) {
    let agent = codex("ann-other");
    for (at, mark) in [("20h", Mark::PendingReminder), ("in 2 seconds", Mark::DeliveredReminder)] {
        call(&ann.node, &agent, "remind", json!({"at": at, "text": marked(mark)})).await;
    }
    wait::until("the delivery of a reminder", TIMEOUT, async || {
        let pending = call(&ann.node, &agent, "remind", json!({})).await["reminders"].take();
        if pending.as_array().unwrap().len() == 1 { Ok(()) } else { Err(pending) }
    })
    .await;
}

/// Submits a commit of Ann's clone as the result of a new task, and returns the task's id.
async fn submit_task(ann: &Machine, clone: &Path) -> String {
    let add = ["task", "add", "Add a cart", "-c", "it works", "--project", "shop", "--json"];
    let id = text(&ann.nexus(&add).await.json()["task_id"]);
    ann.nexus(&["task", "claim", &id]).await;

    agent::git(clone, &["checkout", "--quiet", "--detach"]).await;
    std::fs::write(clone.join("cart.txt"), "a cart\n").unwrap();
    agent::git(clone, &["add", "cart.txt"]).await;
    agent::git(clone, &["commit", "-m", "Add a cart"]).await;
    agent::git(clone, &["push", "nexus", &format!("HEAD:refs/heads/task/{id}")]).await;
    agent::git(clone, &["checkout", "--quiet", "-"]).await;

    ann.nexus(&["task", "submit", &id, "--file", "cart.txt", "--output", "3 passed"]).await;
    id
}

/// Adds each object within a JSON value whose author is Ann or one of her agents.
fn collect_records(file: &Path, value: &Value, records: &mut BTreeMap<String, String>) {
    for field in AUTHOR_FIELDS {
        if is_ann(&value[field]) || is_ann(&value[field]["id"]) {
            let identity = IDENTITY_FIELDS.map(|name| value[name].to_string()).join(" ");
            let file = file.display();
            records.insert(format!("{file} {field} {identity}"), format!("{file}: {value}"));
        }
    }
    let fields = value.as_object().into_iter().flat_map(|object| object.values());
    for child in fields.chain(value.as_array().into_iter().flatten()) {
        collect_records(file, child, records);
    }
}

fn is_ann(id: &Value) -> bool {
    id.as_str().is_some_and(|id| ["ann", PERSON, AGENT, OTHER_AGENT].contains(&id))
}

fn person() -> Caller {
    Caller::Other(PERSON.to_owned())
}

fn marked(mark: Mark) -> String {
    format!("{WORD} {}", mark.text())
}

/// Signs a machine's owner in to its web UI.
pub(super) async fn sign_in(machine: &Machine) -> Session {
    Session::sign_in(machine.nexus(&["open", "--print"]).await.stdout.trim()).await
}
