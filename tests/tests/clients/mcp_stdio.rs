//! `nexus mcp` as clients start it: raw lines of JSON-RPC on its standard input and output, a real
//! node behind it.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Stdio};
use std::time::Duration;

use nexus_tests::api::{call, codex, texts, wait_for_status};
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::{command, wait};
use serde_json::{Value, json};

/// A text that must be in no log, whatever is asked of it.
const SECRET: &str = "nobody-logs-this";

/// A running `nexus mcp`, and everything that it has written.
struct Mcp {
    child: Child,
    input: Option<ChildStdin>,
    folder: tempfile::TempDir,
    stateless: bool,
    asked: u64,
    noises: usize,
}

impl Mcp {
    /// Starts `nexus mcp` on a node's data folder with trace logging, without a handshake.
    fn start(node: &Node, stateless: bool, arguments: &[&str]) -> Self {
        let folder = tempfile::tempdir_in(command::scratch()).unwrap();
        Self::start_in(folder, node, stateless, arguments)
    }

    /// Like [`Self::start`], with `folder` as the working directory.
    fn start_in(
        folder: tempfile::TempDir,
        node: &Node,
        stateless: bool,
        arguments: &[&str],
    ) -> Self {
        let file = |name: &str| std::fs::File::create(folder.path().join(name)).unwrap();
        let mut command = node.command(&["mcp"]);
        command.args(arguments).current_dir(folder.path()).env("NEXUS_LOG", "trace");
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(file("stdout"))
            .stderr(file("stderr"))
            .spawn()
            .unwrap();
        let input = child.stdin.take();
        Self { child, input, folder, stateless, asked: 0, noises: 0 }
    }

    /// Starts `nexus mcp`, and performs the handshake, which only 2025-11-25 needs.
    async fn ready(node: &Node, stateless: bool) -> Self {
        let mut mcp = Self::start(node, stateless, &[]);
        if stateless {
            let found = mcp.ask("server/discover", json!({})).await;
            let versions = found["result"]["supportedVersions"].to_string();
            assert!(versions.contains("2026-07-28"), "{found}");
        } else {
            let hello = json!({
                "protocolVersion": "2025-11-25", "capabilities": {},
                "clientInfo": {"name": "raw", "version": "1"},
            });
            let answer = mcp.ask("initialize", hello).await;
            assert_eq!(answer["result"]["protocolVersion"], "2025-11-25", "{answer}");
            mcp.line(&json!({"jsonrpc": "2.0", "method": "notifications/initialized"}).to_string());
        }
        mcp
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn line(&mut self, line: &str) {
        writeln!(self.input.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Writes a line that is no JSON, and waits for the answer, which can name no id.
    async fn noise(&mut self, line: &str) {
        self.asked += 1;
        self.noises += 1;
        self.line(line);
        wait::until("the answer to a line that is no JSON", TIMEOUT, async || {
            let of_noise =
                |answer: &Value| answer["id"].is_null() && answer["error"]["code"] == -32700;
            let written = self.written();
            let answers = written.iter().filter(|answer| of_noise(answer)).count();
            if answers == self.noises { Ok(()) } else { Err(format!("{written:?}")) }
        })
        .await;
    }

    /// Sends a request and waits for its answer.
    async fn ask(&mut self, method: &str, params: Value) -> Value {
        let id = self.send(method, params);
        self.answer(id).await
    }

    fn send(&mut self, method: &str, mut params: Value) -> u64 {
        self.asked += 1;
        if self.stateless {
            let given = params["_meta"].as_object().cloned().unwrap_or_default();
            params["_meta"] = json!({
                "io.modelcontextprotocol/protocolVersion": "2026-07-28",
                "io.modelcontextprotocol/clientInfo": {"name": "raw", "version": "1"},
                "io.modelcontextprotocol/clientCapabilities": {},
            });
            params["_meta"].as_object_mut().unwrap().extend(given);
        }
        let id = self.asked;
        let request = json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params});
        self.line(&request.to_string());
        id
    }

    async fn answer(&self, id: u64) -> Value {
        wait::until("an answer of nexus mcp", TIMEOUT, async || {
            let found = self.written().into_iter().find(|answer| answer["id"] == id);
            found.ok_or_else(|| {
                let said = std::fs::read_to_string(self.path("stderr")).unwrap();
                format!("{:?}; standard error: {said}", self.written())
            })
        })
        .await
    }

    /// Calls a tool and returns its result.
    async fn call(&mut self, tool: &str, arguments: Value) -> Value {
        self.call_with(tool, arguments, json!({})).await
    }

    /// Calls a tool with `_meta`, and returns its result.
    async fn call_with(&mut self, tool: &str, arguments: Value, meta: Value) -> Value {
        let params = json!({"name": tool, "arguments": arguments, "_meta": meta});
        let answer = self.ask("tools/call", params).await;
        assert!(answer.get("error").is_none(), "{answer}");
        answer["result"].clone()
    }

    /// Returns every whole line of standard output; each must be JSON-RPC.
    fn written(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(self.path("stdout")).unwrap();
        let whole = text.rfind('\n').map_or("", |end| &text[..end]);
        let parse = |line: &str| -> Value {
            let value: Value = serde_json::from_str(line)
                .unwrap_or_else(|error| panic!("{error} on standard output: {line:?}"));
            assert_eq!(value["jsonrpc"], "2.0", "{line}");
            value
        };
        whole.lines().map(parse).collect()
    }

    /// Closes the input, and waits for a successful exit.
    async fn close(mut self) {
        self.input = None;
        let status = wait::until("the end of nexus mcp", TIMEOUT, async || {
            self.child.try_wait().unwrap().ok_or("it still runs")
        });
        assert!(status.await.success());
        let log = std::fs::read_to_string(self.path("stderr")).unwrap();
        assert!(!log.contains(SECRET), "a text of a message is in the log: {log}");
        let answered = self.written().len();
        assert_eq!(u64::try_from(answered).unwrap(), self.asked, "{:?}", self.written());
    }
}

impl Drop for Mcp {
    fn drop(&mut self) {
        // After a good end there is nothing left to kill.
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

fn text(result: &Value) -> &str {
    result["content"][0]["text"].as_str().unwrap_or_else(|| panic!("{result}"))
}

async fn for_both_protocols(situation: impl AsyncFn(bool)) {
    for stateless in [false, true] {
        situation(stateless).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tools_are_listed_before_any_node_was_started() {
    for_both_protocols(async |stateless| {
        let mut node = Node::new("late");
        let mut mcp = Mcp::ready(&node, stateless).await;
        let list = mcp.ask("tools/list", json!({})).await;
        let tools = list["result"]["tools"].as_array().unwrap();
        let names: Vec<&str> = tools.iter().map(|tool| tool["name"].as_str().unwrap()).collect();
        for name in ["peers", "set_profile", "send_message", "read_messages", "list_events"] {
            assert!(names.contains(&name), "{names:?}");
        }
        // The call waits for its node, which comes.
        let id = mcp.send("tools/call", json!({"name": "list_events", "arguments": {}}));
        node.start(&[]).await;
        let answer = mcp.answer(id).await;
        assert_eq!(answer["result"]["isError"], false, "{answer}");
        mcp.close().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn call_without_a_node_fails_as_unreachable() {
    let node = Node::new("never");
    let mut mcp = Mcp::ready(&node, false).await;
    let result = mcp.call("send_message", json!({"message": "x"})).await;
    assert_eq!(result["isError"], true);
    let said = text(&result);
    assert!(said.starts_with("node_unreachable: ") && said.contains("nexus up"), "{said}");
    assert!(said.contains("is not running") && said.contains("nothing was done"), "{said}");
    mcp.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mcp_session_survives_a_node_restart() {
    for_both_protocols(async |stateless| {
        let mut node = Node::bootstrap("beside").await;
        let mut mcp = Mcp::ready(&node, stateless).await;
        let mut other = Mcp::start(&node, true, &["--id", "other"]);
        let first = mcp.call("read_messages", json!({})).await;
        assert_eq!(first["structuredContent"]["count"], 0, "{first}");
        let sent = other.call("send_message", json!({"message": SECRET})).await;
        assert_eq!(sent["structuredContent"]["messageId"], 1, "{sent}");
        let same: Value = serde_json::from_str(text(&sent)).unwrap();
        assert_eq!(same, sent["structuredContent"]);

        node.kill();
        let id = mcp.send("tools/call", json!({"name": "read_messages", "arguments": {}}));
        node.start(&[]).await;
        let read = mcp.answer(id).await;
        let read = &read["result"]["structuredContent"];
        assert_eq!((&read["count"], &read["messages"][0]["text"]), (&json!(1), &json!(SECRET)));
        assert_eq!(read["messages"][0]["from"], "other");
        let sent = other.call("send_message", json!({"message": "after"})).await;
        assert_eq!(sent["structuredContent"]["messageId"], 2, "{sent}");
        let read = mcp.call("read_messages", json!({"confirm": 1})).await;
        let messages = read["structuredContent"]["messages"].as_array().unwrap();
        let texts: Vec<&Value> = messages.iter().map(|message| &message["text"]).collect();
        assert_eq!(texts, ["after"], "what was read before comes once");
        mcp.close().await;
        other.close().await;
    })
    .await;
}

/// Starts a waiting read as the conversation `vscode:bot`, and returns its id once the node has it.
async fn begin_wait(mcp: &mut Mcp, node: &Node) -> u64 {
    let meta = json!({"vscode.conversationId": "bot"});
    let params = json!({"name": "read", "arguments": {"waitSeconds": 50}, "_meta": meta});
    let id = mcp.send("tools/call", params);
    wait_for_status(node, "vscode:bot", "listening").await;
    id
}

async fn write_to_bot(node: &Node, words: &str) {
    call(node, &codex("writer"), "send", json!({"to": "vscode:bot", "text": words})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_read_resumes_after_its_node_is_killed_or_stopped() {
    let mut node = Node::bootstrap("beside").await;
    let mut mcp = Mcp::ready(&node, false).await;
    for is_killed in [true, false] {
        let id = begin_wait(&mut mcp, &node).await;
        if is_killed {
            node.kill();
        } else {
            node.terminate().await;
        }
        node.start(&[]).await;

        let words = format!("killed: {is_killed}");
        write_to_bot(&node, &words).await;
        let read = &mcp.answer(id).await["result"]["structuredContent"];
        assert_eq!(texts(read), [words]);
        let confirm = json!({"confirm": read["messages"][0]["messageId"]});
        mcp.call_with("read", confirm, json!({"vscode.conversationId": "bot"})).await;
        wait_for_status(&node, "vscode:bot", "idle").await;
    }
    mcp.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_or_killed_wait_consumes_nothing() {
    let node = Node::bootstrap("beside").await;
    for is_killed in [false, true] {
        let mut mcp = Mcp::ready(&node, false).await;
        let id = begin_wait(&mut mcp, &node).await;
        if is_killed {
            mcp = Mcp::ready(&node, false).await;
        } else {
            let method = "notifications/cancelled";
            let params = json!({"requestId": id});
            mcp.line(&json!({"jsonrpc": "2.0", "method": method, "params": params}).to_string());
        }
        wait_for_status(&node, "vscode:bot", "idle").await;

        write_to_bot(&node, "Kept.").await;
        let meta = json!({"vscode.conversationId": "bot"});
        let read = mcp.call_with("read", json!({}), meta.clone()).await;
        assert_eq!(texts(&read["structuredContent"]), ["Kept."]);
        let id = &read["structuredContent"]["messages"][0]["messageId"];
        mcp.call_with("read", json!({"confirm": id}), meta).await;
    }
}

/// Some frameworks start a process for each call, and several for parallel calls.
#[tokio::test(flavor = "multi_thread")]
async fn processes_with_one_name_share_an_inbox_and_outlast_their_exits() {
    let node = Node::bootstrap("desk").await;
    let start = || Mcp::start(&node, true, &["--id", "twin"]);
    let peers = async || node.http().get("/api/peers").await.unwrap()["peers"].take();

    let mut first = start();
    first.ask("tools/list", json!({})).await;
    first.ask("resources/list", json!({})).await;
    first.ask("resources/read", json!({"uri": "nexus://strategy"})).await;
    assert_eq!(peers().await, json!([]));

    let mut all: Vec<Mcp> = (0..100).map(|_| start()).collect();
    futures::future::join_all(all.iter_mut().map(|mcp| mcp.call("list_tasks", json!({})))).await;
    drop(all);
    first.close().await;
    assert_eq!(peers().await.as_array().unwrap().len(), 1);

    let sent: Vec<String> = (0..12).map(|number| format!("Note {number}.")).collect();
    for words in &sent {
        call(&node, &codex("writer"), "send", json!({"to": "twin", "text": words})).await;
    }
    let mut got = Vec::new();
    for _ in 0..5 {
        let mut mcp = start();
        got.push(texts(&mcp.call("read", json!({})).await["structuredContent"]));
        mcp.close().await;
    }
    assert_eq!(got, [&sent[..10], &sent[..10], &sent[10..], &sent[10..], &[]]);
}

/// Some SDKs give up a call in silence, and then ignore its result.
#[tokio::test(flavor = "multi_thread")]
async fn reads_that_time_out_during_a_stall_use_up_no_offer() {
    let node = Node::bootstrap("desk").await;
    let mut mcp = Mcp::start(&node, true, &["--id", "bot"]);
    mcp.call("read", json!({})).await;
    for ignored in 1..4 {
        let words = format!("Round {ignored}.");
        call(&node, &codex("writer"), "send", json!({"to": "bot", "text": words})).await;
        mcp.call("read", json!({})).await;

        node.freeze();
        let read = json!({"name": "read", "arguments": {}});
        let ids = Vec::from_iter((0..ignored).map(|_| mcp.send("tools/call", read.clone())));
        tokio::time::sleep(Duration::from_secs(3)).await;
        node.thaw();
        for id in ids {
            mcp.answer(id).await;
        }

        let read = mcp.call("read", json!({})).await["structuredContent"].take();
        assert_eq!(texts(&read), [words]);
        mcp.call("read", json!({"confirm": read["messages"][0]["messageId"]})).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_that_its_client_has_left_behind_shortens_the_next_ones() {
    let node = Node::bootstrap("desk").await;
    let mut mcp = Mcp::ready(&node, false).await;
    begin_wait(&mut mcp, &node).await;
    tokio::time::sleep(Duration::from_secs(3)).await;

    let meta = json!({"vscode.conversationId": "bot"});
    let result = mcp.call_with("read", json!({"waitSeconds": 50}), meta).await;
    assert!(text(&result).contains("Your client has ended a call after"), "{result}");
}

#[tokio::test(flavor = "multi_thread")]
async fn cancellation_that_crosses_the_result_loses_no_message() {
    let node = Node::bootstrap("desk").await;
    let mut mcp = Mcp::ready(&node, false).await;
    let meta = json!({"sessionId": "shop"});
    mcp.call_with("peers", json!({}), meta.clone()).await;
    mcp.call_with("set_profile", json!({"name": "shop"}), meta.clone()).await;
    call(&node, &codex("writer"), "send", json!({"to": "shop", "text": "Kept."})).await;

    let id = mcp.send("tools/call", json!({"name": "read", "arguments": {}, "_meta": meta}));
    assert_eq!(texts(&mcp.answer(id).await["result"]["structuredContent"]), ["Kept."]);
    let params = json!({"requestId": id});
    mcp.line(
        &json!({"jsonrpc": "2.0", "method": "notifications/cancelled", "params": params})
            .to_string(),
    );
    mcp.ask("ping", json!({})).await;
    let read = mcp.call_with("read", json!({}), meta).await;
    assert_eq!(texts(&read["structuredContent"]), ["Kept."]);
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_dies_in_a_wait_gets_its_name_and_its_mail_back() {
    let node = Node::bootstrap("desk").await;
    let mut first = Mcp::start(&node, true, &[]);
    let own = first.call("peers", json!({})).await["structuredContent"]["self"].take();
    let id = own["id"].as_str().unwrap();
    let name = own["name"].as_str().unwrap();

    let wait = first.send("tools/call", json!({"name": "read", "arguments": {"waitSeconds": 45}}));
    wait_for_status(&node, id, "listening").await;
    first.input = None;
    let answer = first.answer(wait).await;
    assert_eq!(answer["error"]["message"], "cancelled by the client", "{answer}");
    wait_for_status(&node, id, "idle").await;

    call(&node, &codex("writer"), "send", json!({"to": name, "text": "Later."})).await;
    let folder = std::mem::replace(&mut first.folder, tempfile::tempdir().unwrap());
    let mut second = Mcp::start_in(folder, &node, true, &[]);
    assert_eq!(texts(&second.call("read", json!({})).await["structuredContent"]), ["Later."]);
}

#[tokio::test(flavor = "multi_thread")]
async fn hook_bound_tool_use_is_attributed_to_its_conversation() {
    for_both_protocols(async |stateless| {
        let node = Node::bootstrap("beside").await;
        let mut mcp = Mcp::ready(&node, stateless).await;
        let meta = |tool_use: &str| json!({"claudecode/toolUseId": tool_use});
        // No hook has bound this or any earlier call, so the caller is the instance.
        let said = mcp.call_with("send_message", json!({"message": "i"}), meta("toolu_0")).await;
        assert_eq!(said["structuredContent"]["identity"], "instance", "{said}");
        for tool_use in ["toolu_1", "toolu_2"] {
            let input = json!({
                "hook_event_name": "PreToolUse", "session_id": "c", "tool_use_id": tool_use,
                "tool_name": "mcp__n2n-nexus__send_message",
            });
            node.http().hook("claude", &input).await.unwrap();
        }
        let said = mcp.call_with("send_message", json!({"message": "c"}), meta("toolu_1")).await;
        assert_eq!(said["structuredContent"]["identity"], "session", "{said}");
        let peers = mcp.call_with("peers", json!({}), meta("toolu_2")).await;
        assert_eq!(peers["structuredContent"]["self"]["id"], "claude:c", "{peers}");
        // Sent twice it is the same call: the id of the use is the id of the request.
        let again = mcp.call_with("send_message", json!({"message": "c"}), meta("toolu_1")).await;
        assert_eq!(again["structuredContent"]["messageId"], 2, "{again}");
        // From now on, an unbound call is treated as one whose hook was late.
        let late = mcp.call_with("read_messages", json!({}), meta("toolu_3")).await;
        assert!(text(&late).starts_with("unidentified: This call carries no agent"), "{late}");
        let history = node.http().history().await.unwrap();
        let from: Vec<&Value> = history.iter().map(|message| &message["from"]).collect();
        assert_eq!((from.len(), from[1]), (2, &json!("claude:c")), "{history:?}");
        mcp.close().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_is_listed_from_its_first_call_and_opencode_by_its_session() {
    for_both_protocols(async |stateless| {
        let node = Node::bootstrap("desk").await;
        let mut opencode = Mcp::ready(&node, stateless).await;
        let mut plain = Mcp::ready(&node, stateless).await;
        let listed = plain.call("peers", json!({})).await["structuredContent"].clone();
        assert!(listed["self"]["name"].as_str().unwrap().starts_with("raw@"), "{listed}");
        assert_eq!(listed["peers"], json!([]), "a client that has called nothing is no peer");
        let meta = json!({"ai.opencode/sessionID": "ses_1"});
        let own = opencode.call_with("peers", json!({}), meta).await;
        assert_eq!(own["structuredContent"]["self"]["id"], "opencode:ses_1", "{own}");
        let typed = node.nexus(&["call", "peers"]).await.success();
        assert!(typed.stdout.contains("opencode:ses_1"), "{typed}");
        opencode.close().await;
        plain.close().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_are_results_and_never_retried() {
    for_both_protocols(async |stateless| {
        let node = Node::bootstrap("strict").await;
        let mut mcp = Mcp::ready(&node, stateless).await;
        let result = mcp.call("send_message", json!({"message": [7]})).await;
        assert_eq!(result["isError"], true);
        let said = text(&result);
        let right = "Invalid arguments for send_message: message: ";
        assert!(said.starts_with(right), "{said}");
        let result = mcp.call("send", json!({"to": "nobody", "text": "Hi."})).await;
        assert!(text(&result).starts_with("not_found: "), "{result}");
        // The command line is no peer.
        let typed = node.nexus(&["call", "read"]).await;
        assert_eq!(typed.code(), 1, "{typed}");
        assert!(typed.stderr.contains("This call names no agent session"), "{typed}");
        let shown = node.nexus(&["peers"]).await.success();
        assert!(!shown.stdout.contains("cli-"), "{shown}");
        let unknown = json!({"name": "send_mesage", "arguments": {}});
        let answer = mcp.ask("tools/call", unknown).await;
        assert_eq!(answer["error"]["code"], -32602, "{answer}");
        let answer = mcp.ask("tools/nothing", json!({})).await;
        assert_eq!(answer["error"]["code"], -32601, "{answer}");
        assert!(answer["error"]["message"].as_str().unwrap().contains("this server has"));
        // Lines that are no request are answered so, change nothing and end nothing.
        mcp.line("");
        for line in ["not json", "[1, 2", "\u{1b}[31m"] {
            mcp.noise(line).await;
        }
        // A wrong token is rejected by the running node.
        let token = node.data().join("token");
        let right = std::fs::read(&token).unwrap();
        std::fs::write(&token, "wrong").unwrap();
        let result = mcp.call("send_message", json!({"message": "x"})).await;
        assert_eq!(result["isError"], true);
        assert!(text(&result).starts_with("unauthorized: "), "{result}");
        std::fs::write(&token, right).unwrap();
        let result = mcp.call("send_message", json!({"message": "x"})).await;
        assert_eq!(result["structuredContent"]["messageId"], 1, "{result}");
        mcp.close().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_in_task_worktrees_get_the_core_tools_by_default() {
    let node = Node::bootstrap("desk").await;
    let worktrees = node.data().join("task-worktrees");
    let other = node.data().join("other");
    for (parent, arguments, has_all) in [
        (&worktrees, vec![], false),
        (&worktrees, vec!["--tools", "all"], true),
        (&other, vec![], true),
    ] {
        std::fs::create_dir_all(parent).unwrap();
        let folder = tempfile::tempdir_in(parent).unwrap();
        let mut mcp = Mcp::start_in(folder, &node, true, &arguments);
        let listed = mcp.ask("tools/list", json!({})).await;
        let tools = listed["result"]["tools"].as_array().unwrap();
        let has = |name: &str| tools.iter().any(|tool| tool["name"] == name);
        assert_eq!((has("peers"), has("host_maintenance")), (true, has_all), "{listed}");
    }
}
