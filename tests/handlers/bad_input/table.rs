//! Tables of calls that a tool must refuse, checked on nodes of every role.
//!
//! # How to use it
//!
//! A family of tools is a file beside this one, such as `tasks.rs`, with
//!
//! 1. `TOOLS`: the names of its tools. `bad_input.rs` has a test that every served tool is in the
//!    list of some family; add the new list there;
//! 2. one test, which starts a [`Fixture`], creates what its rows need (a finished task, an ended
//!    meeting) with [`Fixture::call`], and gives [`Fixture::check`] a [`Table`] for each tool.
//!
//! ```ignore
//! let mut fixture = Fixture::new().await;
//! let created = fixture.call("create_task", json!({})).await;
//! let own = [
//!     Table::of("get_task").row("an unknown task", json!({"taskId": "99"}), NotFound,
//!         &["taskId: task 99", "list_tasks"]),
//! ];
//! fixture.check(TOOLS, own).await;
//! ```
//!
//! Schema rules need no rows. Each table starts with the invalid calls that
//! `nexus_contract::testing` derives from the valid ones in its `testing/calls.rs`: each field
//! missing, null, of every other type, too long, out of range, not in its enum, not ASCII, with
//! control characters, and with `/ \ & ? %` in an id. A messaging tool that writes is also called
//! anonymously. A family adds the remaining rules: fields that exclude each other, unknown ids
//! (including `..` and `#`), and wrong states.
//!
//! # Checks
//!
//! Every call is made on the leader, the followers and a learner, each with its own caller. All
//! must return the same status, code and text. The text must contain the row's words, and no local
//! path or Rust term. Afterwards, each node's content digest must be unchanged.
//!
//! `coverage.rs` lists the kinds of bad input that a table needs for each field, whether from the
//! schema or from a row. An incomplete table fails before any call is made.

use std::collections::BTreeSet;

use nexus_contract::testing::{self, InvalidCall};
use nexus_contract::{ErrorCode, ToolSpec, catalog, limits};
use nexus_tests::api::call;
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::TIMEOUT;
use serde_json::{Value, json};

use super::coverage;
use crate::log;
use crate::node::{Node, converge, every_role};

/// Rust terms and local paths, which must not leak into error messages.
const FORBIDDEN_WORDS: [&str; 9] =
    ["struct ", "enum ", "variant", "u64", "expected a ", "Some(", "/root", "/home", "/tmp"];

/// The calls that one tool must refuse.
#[derive(Debug)]
pub(crate) struct Table {
    pub(super) spec: &'static ToolSpec,
    is_conversation: bool,
    needs_caller: bool,
    pub(super) rows: Vec<Row>,
}

/// One call that must be refused.
#[derive(Debug)]
pub(super) struct Row {
    what: String,
    pub(super) args: Value,
    /// Made without a caller, instead of by the node's own.
    is_anonymous: bool,
    pub(super) code: ErrorCode,
    pub(super) words: Vec<String>,
}

impl Table {
    /// Begins the table of a tool.
    pub(crate) fn of(tool: &str) -> Self {
        let spec = catalog::find(tool).unwrap_or_else(|| panic!("{tool} is not served"));
        let needs_caller = catalog::depends_on_caller(tool) && !spec.hints.read_only;
        Self { spec, is_conversation: false, needs_caller, rows: Vec::new() }
    }

    /// Calls the tool as a conversation, because it does not accept instances.
    pub(crate) fn by_conversation(self) -> Self {
        Self { is_conversation: true, needs_caller: true, ..self }
    }

    /// Marks a tool that accepts anonymous calls although it writes.
    pub(crate) fn allow_anonymous(self) -> Self {
        Self { needs_caller: false, ..self }
    }

    /// Adds a call that must be refused with this code, and all of these words.
    pub(crate) fn row(self, what: &str, args: Value, code: ErrorCode, words: &[&str]) -> Self {
        self.add(what, args, false, code, words)
    }

    /// As [`Self::row`], for many values of one field that are wrong alike. `field[0]` is
    /// a list of one.
    pub(crate) fn rows<const N: usize>(
        mut self,
        field: &str,
        values: [&str; N],
        others: &Value,
        code: ErrorCode,
        words: &[&str],
    ) -> Self {
        for value in values {
            let mut args = others.clone();
            match field.strip_suffix("[0]") {
                Some(list) => args[list] = json!([value]),
                None => args[field] = value.into(),
            }
            self = self.row(&format!("{field} {value:?}"), args, code, words);
        }
        self
    }

    /// As [`Self::row`], for an anonymous call.
    pub(crate) fn anonymous_row(self, what: &str, args: Value, words: &[&str]) -> Self {
        self.add(what, args, true, ErrorCode::Unidentified, words)
    }

    fn add(
        mut self,
        what: &str,
        args: Value,
        is_anonymous: bool,
        code: ErrorCode,
        words: &[&str],
    ) -> Self {
        let words = words.iter().map(|word| (*word).to_owned()).collect();
        self.rows.push(Row { what: what.to_owned(), args, is_anonymous, code, words });
        self
    }

    /// Prepends the rows that are derived from the schema.
    pub(super) fn with_schema_rows(mut self) -> Self {
        let own = std::mem::take(&mut self.rows);
        let valid_args =
            testing::valid_calls().into_iter().filter(|(tool, _)| *tool == self.spec.name);
        let valid_args: Vec<Value> = valid_args.map(|(_, arguments)| arguments).collect();
        assert!(!valid_args.is_empty(), "{} has no right call", self.spec.name);
        let begin = format!("Invalid arguments for {}: ", self.spec.name);
        for valid in &valid_args {
            for InvalidCall { path, arguments, error_start: begins } in
                testing::invalid_calls(self.spec, valid)
            {
                let what = format!("{path}, so that it {begins}");
                let words = [format!("{begin}{begins}"), "; give ".to_owned()];
                let words = [words[0].as_str(), words[1].as_str()];
                self = self.add(&what, arguments, false, ErrorCode::InvalidArguments, &words);
            }
        }
        if self.needs_caller {
            let words: &[&str] = if self.is_conversation { &["session"] } else { &["instanceId"] };
            let code = ErrorCode::Unidentified;
            self = self.add("nobody", valid_args[0].clone(), true, code, words);
        }
        self.rows.extend(own);
        self
    }
}

/// Nodes of every role, and their expected content digest.
#[derive(Debug)]
pub(crate) struct Fixture {
    nodes: [Node; 4],
    content: String,
}

impl Fixture {
    /// Starts the nodes, and registers an instance and a conversation on each.
    pub(crate) async fn new() -> Self {
        let nodes = every_role(["leader", "follower", "other", "learner"]).await;
        let fixture = Self { nodes, content: String::new() };
        fixture.nodes.iter().for_each(Node::ignore_activity);
        for place in 0..fixture.nodes.len() {
            let message = json!({"message": "here"});
            let note = json!({"note": "here"});
            fixture.call_at(place, &node_caller(place, false), "send_message", message).await;
            fixture.call_at(place, &node_caller(place, true), "set_profile", note).await;
        }
        fixture
    }

    /// Calls a tool on the leader, as the instance `maker`, to make what rows need.
    pub(crate) async fn call(&self, tool: &str, args: Value) -> Value {
        self.call_at(0, &Caller::Instance("maker".to_owned()), tool, args).await
    }

    /// Calls a tool on the node with this index: the leader, two followers, the learner.
    pub(crate) async fn call_at(
        &self,
        place: usize,
        caller: &Caller,
        tool: &str,
        args: Value,
    ) -> Value {
        let answer = self.nodes[place].http().call_as(caller, tool, args.clone(), None).await;
        answer.unwrap_or_else(|failed| panic!("{tool} {args}: {failed}"))
    }

    /// Checks a family's tables. There must be one for each tool.
    pub(crate) async fn check(&mut self, tools: &[&str], tables: impl IntoIterator<Item = Table>) {
        let tables: Vec<Table> = tables.into_iter().map(Table::with_schema_rows).collect();
        let held: BTreeSet<&str> = tables.iter().map(|table| table.spec.name).collect();
        assert_eq!(held, tools.iter().copied().collect(), "tables and tools are not the same");
        let missing: Vec<String> = tables.iter().flat_map(coverage::missing).collect();
        assert!(missing.is_empty(), "kinds of bad input that no row has: {missing:#?}");
        let all: Vec<&Node> = self.nodes.iter().collect();
        self.content = converge(&all, TIMEOUT).await;
        for table in &tables {
            for row in &table.rows {
                self.assert_refused(table, row).await;
            }
            self.assert_unchanged(table.spec.name, "all rows").await;
            eprintln!("{}: {} calls refused, on each node", table.spec.name, table.rows.len());
        }
    }

    /// Makes one call everywhere, and compares the refusals.
    async fn assert_refused(&self, table: &Table, row: &Row) {
        let tool = table.spec.name;
        let mut first: Option<String> = None;
        for (place, node) in self.nodes.iter().enumerate() {
            let own = node_caller(place, table.is_conversation);
            let by = if row.is_anonymous { &Caller::Anonymous } else { &own };
            let context = format!("{tool} with {} on {}", row.what, node.name());
            let text = refusal(node, by, tool, row, &context).await.replace(&own.id(), "CALLER");
            let same = first.get_or_insert_with(|| text.clone());
            assert_eq!(*same, text, "{context} is refused in other words than before");
        }
        // A call that may have reached the log is checked at once, so that a failure names its row.
        if row.code != ErrorCode::InvalidArguments {
            self.assert_unchanged(tool, &row.what).await;
        }
    }

    async fn assert_unchanged(&self, tool: &str, what: &str) {
        for node in &self.nodes {
            let digest = node.http().get("/api/digest").await;
            let digest = digest.unwrap_or_else(|failed| panic!("{tool}, {what}: {failed}"));
            assert_eq!(
                digest["now"]["content"],
                self.content.as_str(),
                "{tool} with {what} changed something on {}: {}",
                node.name(),
                call(node, &Caller::Anonymous, "list_events", json!({})).await
            );
        }
        assert!(!log::text().contains("panicked"), "{tool}, {what}");
    }
}

/// Returns a caller for one node. A shared caller would move between nodes, which is a write.
pub(crate) fn node_caller(place: usize, is_conversation: bool) -> Caller {
    if is_conversation {
        Caller::Codex(format!("keeper-{place}"))
    } else {
        Caller::Instance(format!("keeper-{place}"))
    }
}

/// Makes one call, checks its error against the row, and returns the error's text.
async fn refusal(node: &Node, by: &Caller, tool: &str, row: &Row, context: &str) -> String {
    let body = by.body(tool, &row.args, None).to_string();
    // An oversized body is rejected before its arguments are validated.
    let is_too_large = body.len() > limits::CALL_BYTES_MAX;
    let code = if is_too_large { ErrorCode::TooLarge } else { row.code };
    let http = node.http();
    let request = http.client().post(format!("{}/api/tools/call", http.url()));
    let request = request.bearer_auth(http.token()).header("content-type", "application/json");
    let answer = http.send(request.body(body)).await;
    let Err(CallError::Refused { status, body }) = &answer else {
        panic!("{context} is not refused: {:.2000}", format!("{answer:?}"));
    };
    let expected = (code.status(), Some(code.as_str()), &json!(false));
    assert_eq!((*status, body["code"].as_str(), &body["ok"]), expected, "{context}: {body}");
    let text = body["error"].as_str().unwrap_or_default();
    if !is_too_large {
        for word in &row.words {
            assert!(text.contains(word), "{context}: {word:?} is not in {text:?}");
        }
    }
    let data = node.data().display().to_string();
    for word in FORBIDDEN_WORDS.into_iter().chain([data.as_str(), http.token().as_str()]) {
        assert!(!text.contains(word), "{context}: {word:?} is in {text:?}");
    }
    assert!(text.len() < 1_000, "{context}: {text:?}");
    text.to_owned()
}
