//! An outsider, who calls the rows of the tables and reports each mark that reaches them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use nexus_tests::agent::{self, Home};
use nexus_tests::api::codex;
use nexus_tests::api::tokens::{self, TokenClient};
use nexus_tests::call::{Caller, Http};
use nexus_tests::command;
use nexus_tests::web::Session;
use nexus_tests::webhook::Webhook;
use reqwest::Method;
use serde_json::{Value, json};

use super::answers::{self, Answer};
use super::machine::{Machine, environment};
use super::marks::{self, Mark};
use super::table::{self, Kind, Mode, Row, Variables};
use super::victim::{self, Victim};

/// The messages with which an MCP client begins.
const MCP_HANDSHAKE: &str = concat!(
    r#"{"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {"capabilities": {}, "#,
    r#""protocolVersion": "2025-06-18", "clientInfo": {"name": "codex", "version": "1"}}}"#,
    "\n",
    r#"{"jsonrpc": "2.0", "method": "notifications/initialized"}"#,
    "\n",
);

pub(super) struct Outsider<'a> {
    name: String,
    /// The outsider's own machine, or the victim's for a token.
    machine: &'a Machine,
    access: Access,
    /// Receives the outsider's own notifications.
    webhook: Webhook,
    /// The shared items that each table works on.
    items: BTreeMap<Kind, Variables>,
}

enum Access {
    /// The owner of a machine, with the web UI signed in as them and, if that was allowed, as Ann.
    Owner { browser: Session, forged_browser: Option<Session> },
    /// An agent token on Ann's machine, with the home of its holder.
    Token { client: TokenClient, url: String, home: Home, _mount: tempfile::TempDir },
}

/// The names under which a call is made.
struct Identity {
    caller: Caller,
    name: String,
    thread: String,
}

impl<'a> Outsider<'a> {
    /// Acts as the owner of a machine.
    pub(super) async fn on(machine: &'a Machine) -> Self {
        agent::repository(&machine.home.path().join("own")).await;
        // Without a commit of its own, the repository could be the same as Ann's.
        let commit = ["commit", "--amend", "--allow-empty", "-m", &machine.owner];
        agent::git(&machine.home.path().join("own"), &commit).await;

        let browser = victim::sign_in(machine).await;
        let link = command::run(machine.command(&["open", "--print", "--as", "ann"])).await;
        let mut forged_browser = None;
        if link.status.success() {
            forged_browser = Some(Session::sign_in(link.stdout.trim()).await);
        }
        Self::new(&machine.owner, machine, Access::Owner { browser, forged_browser }).await
    }

    /// Acts with a token that Ann has created for her repository.
    pub(super) async fn with_token(victim: &Victim<'a>) -> Self {
        let node = &victim.machine.node;
        let request = json!({"name": "ci", "repos": ["shop"]});
        let secret =
            tokens::url_of(&node.http().post("/api/tokens", &request).await.unwrap()).token;
        let client = TokenClient::connect(node.data(), &secret).await;

        // The socket's own path may be too long.
        let mount = tempfile::tempdir_in("/tmp").unwrap();
        let sockets = mount.path().join("nexus");
        std::os::unix::fs::symlink(node.data().join("sockets"), &sockets).unwrap();
        let url = format!("nexus://{secret}@?socket={}/agent.sock", sockets.display());

        let access = Access::Token { client, url, home: Home::new(), _mount: mount };
        Self::new("token", victim.machine, access).await
    }

    async fn new(name: &str, machine: &'a Machine, access: Access) -> Self {
        let webhook = Webhook::start(&[]).await;
        Self { name: name.to_owned(), machine, access, webhook, items: BTreeMap::new() }
    }

    pub(super) async fn receive_shared_items(&mut self, victim: &Victim<'_>) {
        for kind in Kind::ALL {
            let suffix = format!("{}{kind:?}", self.name).to_lowercase();
            self.items.insert(kind, victim.share_items(&suffix).await);
        }
    }

    /// Calls all rows that leave the node running, and returns the violations.
    pub(super) async fn call_all(&self, victim: &Victim<'_>) -> Vec<String> {
        let mut violations = Vec::new();
        for (kind, items) in &self.items {
            let mut variables = victim.variables.clone();
            variables.extend(items.clone());
            for row in table::rows(*kind) {
                if matches!(row.mode, Mode::Plain | Mode::Wait) {
                    violations.extend(Box::pin(self.call_row(&row, &variables)).await);
                }
            }
        }
        violations
    }

    /// Calls a row under every name, and returns the violations. The outsider's own name comes
    /// last, because its call may delete the item that the row is about.
    pub(super) async fn call_row(&self, row: &Row, variables: &Variables) -> Vec<String> {
        let own = self.own_identity();
        let own_call = self.expand(row, variables, &own);
        let mut other_calls = BTreeSet::new();
        for identity in self.other_identities() {
            other_calls.insert(self.expand(row, variables, &identity));
        }
        other_calls.remove(&own_call);

        let mut violations = Vec::new();
        for call in &other_calls {
            let answer = self.call(row, call).await;
            violations.extend(self.leaks(&answer.output, &format!("{:?} `{call}`", row.kind)));
        }
        if row.kind == Kind::Page {
            for answer in Box::pin(self.forge_page(row, &own_call, variables)).await {
                violations.extend(self.leaks(&answer.output, &format!("`{own_call}` as ann")));
            }
        }

        let answer = self.call(row, &own_call).await;
        let place = format!("{:?} `{own_call}`", row.kind);
        violations.extend(self.leaks(&answer.output, &place));
        let output = String::from_utf8_lossy(&answer.output);
        let is_expected = row.note.is_some_and(|note| output.contains(note));
        if let Some(fault) = answer.fault
            && !is_expected
        {
            violations.push(format!("{} has tested nothing with {place}: {fault}", self.name));
        }
        violations
    }

    fn own_identity(&self) -> Identity {
        let thread = format!("{}-agent", self.name);
        let caller = match self.access {
            Access::Owner { .. } => Caller::Other(format!("person:{}", self.name)),
            Access::Token { .. } => codex(&thread),
        };
        Identity { caller, name: self.name.clone(), thread }
    }

    /// Returns Ann, her agent, and the outsider's own agent.
    fn other_identities(&self) -> [Identity; 3] {
        let as_ann = |caller: Caller| Identity {
            caller,
            name: "ann".to_owned(),
            thread: victim::THREAD.to_owned(),
        };
        let own = self.own_identity();
        [
            as_ann(Caller::Other(victim::PERSON.to_owned())),
            as_ann(codex(victim::THREAD)),
            Identity { caller: codex(&own.thread), ..own },
        ]
    }

    /// Fills in the variables of a row. The call of a tool becomes a request.
    fn expand(&self, row: &Row, variables: &Variables, identity: &Identity) -> String {
        let mut variables = variables.clone();
        variables.extend([
            ("ME", identity.caller.id()),
            ("NAME", identity.name.clone()),
            ("THREAD", identity.thread.clone()),
            ("TEXT", format!("hello-from-{}", self.name)),
            ("MACHINE", format!("{}-desk", self.name)),
            ("OWN_CLONE", self.home().join("own").display().to_string()),
            ("SINK", self.webhook.url.clone()),
            ("MCP_HANDSHAKE", MCP_HANDSHAKE.to_owned()),
        ]);
        let call = table::expand(row.call, &variables);
        if row.kind != Kind::Tool {
            return call;
        }

        let (tool, args) = call.split_once(' ').unwrap();
        let args: Value = serde_json::from_str(args).expect(&call);
        format!("POST /api/tools/call {}", identity.caller.body(tool, &args, None))
    }

    async fn call(&self, row: &Row, call: &str) -> Answer {
        match (row.kind, &self.access) {
            (Kind::Command, _) => self.run(call, row.mode).await,
            (Kind::Page, Access::Owner { browser, .. }) => self.browse(browser, call, row).await,
            (_, Access::Owner { .. }) if call == "GET /ws" => {
                answers::websocket(self.machine.node.http())
            }
            (_, Access::Owner { .. }) => send(self.machine.node.http(), call, row.mode).await,
            (_, Access::Token { client, .. }) => send(client.http(), call, row.mode).await,
        }
    }

    async fn run(&self, call: &str, mode: Mode) -> Answer {
        let (line, input) = call.split_once(" <<< ").unwrap_or((call, ""));
        let arguments: Vec<&str> = line.split(' ').collect();
        let mut command = self.machine.command(&arguments);
        let Access::Token { url, home, .. } = &self.access else {
            return answers::command(command, input, mode).await;
        };

        command.current_dir(home.path()).envs(environment(&self.name, home));
        command.env("NEXUS_ROOT", home.path().join("data")).env("NEXUS_URL", url);
        // Most commands refuse a token as a usage error. The machines check the arguments.
        Answer { fault: None, ..answers::command(command, input, mode).await }
    }

    /// Requests a page with Ann's cookie, with a sign-in as Ann, and with her name in the form.
    async fn forge_page(&self, row: &Row, call: &str, variables: &Variables) -> Vec<Answer> {
        let Access::Owner { browser, forged_browser } = &self.access else { return Vec::new() };
        let copied = Session {
            client: browser.client.clone(),
            base: format!("{}{}", self.machine.node.http().url(), variables["COOKIE_PATH"]),
            cookie: variables["COOKIE"].clone(),
        };

        let mut all = vec![self.browse(&copied, call, row).await];
        if let Some(forged) = forged_browser {
            all.push(self.browse(forged, call, row).await);
        }
        if call.starts_with("POST") {
            all.push(self.browse(browser, &format!("{call}&as={}", victim::PERSON), row).await);
        }
        all
    }

    async fn browse(&self, browser: &Session, call: &str, row: &Row) -> Answer {
        let (method, path, body) = split_request(call);
        let request = browser
            .request(method, path)
            .header("origin", self.machine.node.http().url())
            .header("content-type", "application/x-www-form-urlencoded");
        answers::request(request.body(body.to_owned()), row.mode).await
    }

    /// Makes a last export and backup, and searches all that the outsider has stored or received.
    pub(super) async fn search_copies(&self) -> Vec<String> {
        let mut violations = Vec::new();
        if matches!(self.access, Access::Owner { .. }) {
            self.machine.nexus(&["export", "last-export"]).await;
            self.machine.nexus(&["backup", "last.tar"]).await;
            let export = self.home().join("last-export");
            let backup = self.home().join("last.tar");
            for path in [self.machine.node.data(), export.as_path(), backup.as_path()] {
                if marks::find_in_files(path).iter().all(|(mark, _)| *mark != Mark::Public) {
                    violations.push(format!("the search cannot read {}", path.display()));
                }
            }
        }

        let notifications = format!("{:?}", self.webhook.wait_for(0).await);
        violations.extend(self.leaks(notifications.as_bytes(), "a notification"));
        violations.extend(self.search_files());
        violations
    }

    /// Searches the outsider's home, and the data folder and log of their node.
    pub(super) fn search_files(&self) -> Vec<String> {
        let mut found = marks::find_in_files(self.home());
        if matches!(self.access, Access::Owner { .. }) {
            // The parent also has the log, and the data that `nexus leave` sets aside.
            found.extend(marks::find_in_files(self.machine.node.data().parent().unwrap()));
        }

        let mut violations = Vec::new();
        for (mark, file) in found {
            if !mark.is_readable_by(&self.name) {
                violations.push(format!("{} has {mark:?} in {}", self.name, file.display()));
            }
        }
        violations
    }

    fn leaks(&self, output: &[u8], place: &str) -> Option<String> {
        let mut found = marks::find(output);
        found.retain(|mark| !mark.is_readable_by(&self.name));
        (!found.is_empty()).then(|| format!("{} reads {found:?} in {place}", self.name))
    }

    fn home(&self) -> &Path {
        match &self.access {
            Access::Owner { .. } => self.machine.home.path(),
            Access::Token { home, .. } => home.path(),
        }
    }
}

async fn send(http: &Http, call: &str, mode: Mode) -> Answer {
    let (method, path, body) = split_request(call);
    let request = http
        .client()
        .request(method, format!("{}{path}", http.url()))
        .bearer_auth(http.token())
        .header("content-type", "application/json")
        .header("accept", "application/json, text/event-stream");
    answers::request(request.body(body.to_owned()), mode).await
}

/// Splits `METHOD PATH[ BODY]`.
fn split_request(call: &str) -> (Method, &str, &str) {
    let (method, rest) = call.split_once(' ').unwrap();
    let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
    (method.parse().unwrap(), path, body)
}
