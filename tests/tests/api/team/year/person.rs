//! A person who does everything through one interface, and may act on a view that is out of date.

use std::collections::BTreeMap;

use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::{Node, text};
use nexus_tests::web::Session;
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interface {
    Pages,
    Commands,
    Tools,
}

/// Each action returns whether nexus has reported success.
pub(super) struct Person<'a> {
    node: &'a Node,
    pub(super) name: &'static str,
    pub(super) interface: Interface,
    session: Session,
    /// The hidden field of each open page that names its revision, by the page's path.
    open_pages: BTreeMap<String, String>,
}

async fn sign_in(node: &Node, name: &str) -> Session {
    let link = node.nexus(&["open", "--json", "--as", name]).await.success().json();
    Session::sign_in(&text(&link["url"])).await
}

impl<'a> Person<'a> {
    pub(super) async fn new(node: &'a Node, name: &'static str, interface: Interface) -> Self {
        let session = sign_in(node, name).await;
        Self { node, name, interface, session, open_pages: BTreeMap::new() }
    }

    /// Replaces the browser's session, which does not last a year.
    pub(super) async fn sign_in_again(&mut self) {
        self.session = sign_in(self.node, self.name).await;
    }

    pub(super) async fn page(&self, path: &str) -> String {
        let (status, page) = self.session.get(path).await;
        assert_eq!(status, 200, "{path}: {page}");
        page
    }

    async fn submit(&self, path: &str, form: &str) -> bool {
        let (status, page) = self.session.post(path, &form.replace(' ', "+")).await;
        assert!(status < 500, "{path}: {page}");
        status == 303
    }

    pub(super) async fn json(&self, words: &[&str]) -> Value {
        self.node.nexus(&[words, &["--json", "--as", self.name]].concat()).await.success().json()
    }

    /// Returns the text that a command prints.
    pub(super) async fn output(&self, words: &[&str]) -> String {
        self.node.nexus(&[words, &["--as", self.name]].concat()).await.success().stdout
    }

    async fn run(&self, words: &[&str]) -> bool {
        self.node.nexus(&[words, &["--as", self.name]].concat()).await.code() == 0
    }

    pub(super) async fn call(&self, tool: &str, args: Value) -> Option<Value> {
        let caller = Caller::Other(format!("person:{}", self.name));
        match self.node.http().call_as(&caller, tool, args, None).await {
            Err(CallError::Refused { status: 400..500, .. }) => None,
            other => Some(other.unwrap()),
        }
    }

    /// Does one thing in the way of this person's interface.
    async fn act(&self, form: (&str, &str), command: &[&str], call: (&str, Value)) -> bool {
        match self.interface {
            Interface::Pages => self.submit(form.0, form.1).await,
            Interface::Commands => self.run(command).await,
            Interface::Tools => self.call(call.0, call.1).await.is_some(),
        }
    }

    pub(super) async fn send(&self, to: &str, words: &str) -> bool {
        let call = ("send", json!({"to": to, "text": words}));
        let form = format!("do=send&text={words}");
        self.act((&format!("/chat/with/{to}"), &form), &["send", to, words], call).await
    }

    pub(super) async fn post(&self, words: &str) -> bool {
        let call = ("send_message", json!({"meetingId": "dev", "message": words}));
        let form = format!("do=say&text={words}");
        self.act(("/chat/dev", &form), &["chat", "--room", "dev", words], call).await
    }

    /// Adds a task, which is a to-do if it comes from a page, and otherwise needs a review.
    pub(super) async fn add_task(&self, title: &str, words: &str) -> bool {
        let call = ("create_task", json!({"title": title, "text": words, "criteria": ["done"]}));
        let form = format!("do=create&mode=todo&title={title}&text={words}");
        let command = ["task", "add", title, "--text", words, "-c", "done"];
        self.act(("/tasks", &form), &command, call).await
    }

    pub(super) async fn comment(&self, id: &str, words: &str) -> bool {
        let call = ("board", json!({"action": "comment", "taskId": id, "text": words}));
        let form = format!("do=say&effect=comment&text={words}");
        self.act((&format!("/tasks/{id}"), &form), &["task", "comment", id, words], call).await
    }

    /// Opens a page with a form, or else reads the same thing through a command or a tool.
    async fn view(&mut self, page: (&str, &str), command: &[&str], call: (&str, Value)) {
        if self.interface != Interface::Pages {
            return assert!(self.act(("", ""), command, call).await, "{command:?}");
        }
        let (path, field) = page;
        let html = self.page(path).await;
        let (_, rest) = html.split_once(&format!("name=\"{field}\" value=\"")).unwrap();
        let value = rest.split('"').next().unwrap();
        self.open_pages.insert(path.to_owned(), format!("{field}={value}"));
    }

    pub(super) async fn view_task(&mut self, id: &str) {
        let call = ("board", json!({"action": "show", "taskId": id}));
        self.view((&format!("/tasks/{id}"), "revision"), &["task", "show", id], call).await;
    }

    /// Approves the submission that this person has last viewed, or requests changes to it.
    pub(super) async fn review(&self, id: &str, approves: bool, words: &str) -> bool {
        let (action, verb) =
            if approves { ("accept", "approve") } else { ("return", "request-changes") };
        self.change_task(id, (action, verb), words).await
    }

    /// Applies an action to a task. `verb` is the action's name on the command line.
    pub(super) async fn change_task(
        &self,
        id: &str,
        (action, verb): (&str, &str),
        words: &str,
    ) -> bool {
        let path = format!("/tasks/{id}");
        let shown = self.open_pages.get(&path).cloned().unwrap_or_default();
        let call = ("board", json!({"action": action, "taskId": id, "text": words}));
        let form = format!("do={action}&{shown}&text={words}");
        self.act((&path, &form), &["task", verb, id, words], call).await
    }

    pub(super) async fn view_document(&mut self, id: &str) {
        let path = format!("/documents/{id}?edit=save");
        let call = ("get_global_doc", json!({"docId": id}));
        self.view((&path, "read_at"), &["doc", "show", id], call).await;
    }

    /// Replaces the text that this person has last viewed.
    pub(super) async fn write_document(&self, id: &str, words: &str) -> bool {
        let path = format!("/documents/{id}");
        let shown = self.open_pages.get(&format!("{path}?edit=save")).cloned().unwrap_or_default();
        let file = self.node.data().with_file_name("document.md");
        std::fs::write(&file, words).unwrap();

        let call = ("sync_global_doc", json!({"docId": id, "title": id, "content": words}));
        let form = format!("do=save&title={id}&before_title={id}&{shown}&text={words}");
        self.act((&path, &form), &["doc", "write", id, file.to_str().unwrap()], call).await
    }
}
