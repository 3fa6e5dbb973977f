//! nexus: starts nodes with `nexus up`, and calls their tools over HTTP.

use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, ensure};
use hyper::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::cluster::{NODE_NAMES, Node, Role, log_file};
use crate::http::Connection;
use crate::workspace::{Workspace, create_folder};

/// The number of writes after which a client takes a new name. nexus accepts 1,000 request ids from
/// one caller in a day.
const WRITES_PER_CALLER: u32 = 1_000;
/// The route of tool calls.
const TOOLS: &str = "/api/tools/call";

/// Starts the nodes. Only the rate limit and multicast DNS differ from the default settings.
pub(crate) async fn start(
    workspace: &Workspace,
    program: &Path,
    folder: &Path,
) -> anyhow::Result<Vec<Node>> {
    let mut nodes: Vec<Node> = Vec::new();
    for name in NODE_NAMES {
        let data = folder.join(name);
        create_folder(&data)?;
        std::fs::write(data.join("settings.json"), json!({"rateLimit": 0}).to_string())?;
        let mut command = workspace.command(program);
        command.args(["up", "--name", name, "--no-mdns", "--data"]).arg(&data);
        command.args(["--http", "127.0.0.1:0", "--cluster", "127.0.0.1:0"]);
        if let Some(first) = nodes.first() {
            let invite =
                request(first, Method::POST, "/api/invites", r#"{"role":"voter"}"#).await?;
            let text =
                |path| invite.pointer(path).and_then(Value::as_str).context("invalid invite");
            command.args(["--join", text("/code")?, "--seed", text("/addresses/0")?]);
        }
        let mut child = command.stdout(Stdio::piped()).stderr(log_file(folder)?).spawn()?;
        let output = child.stdout.as_mut().context("nexus up has no standard output")?;
        let line = BufReader::new(output).lines().next_line().await?.unwrap_or_default();
        let address = line.split(' ').find_map(|word| word.strip_prefix("http=http://"));
        let address = address.context("nexus up printed no ready line")?.to_owned();
        let token = std::fs::read_to_string(data.join("token"))?.trim().to_owned();
        nodes.push(Node { child, address, token });
    }
    Ok(nodes)
}

/// Returns a node's role, or `None` until the cluster can lose one of its three voters.
pub(crate) async fn role(node: &Node) -> anyhow::Result<Option<Role>> {
    let view = request(node, Method::GET, "/api/cluster", "").await?;
    let role = if view.get("leader") == view.get("node") { Role::Leader } else { Role::Follower };
    Ok((view.get("tolerance") == Some(&json!(1))).then_some(role))
}

async fn request(
    node: &Node,
    method: Method,
    path: &'static str,
    body: &str,
) -> anyhow::Result<Value> {
    let mut connection = Connection::open(&node.address, &node.token).await?;
    Ok(serde_json::from_slice(&connection.send(method, path, body.to_owned()).await?)?)
}

/// A caller of tools, with its own connection.
#[derive(Debug)]
pub(crate) struct Client {
    connection: Connection,
    caller: u64,
    writes: u32,
}

/// The checked part of a tool's response.
#[derive(Deserialize)]
struct Response<'a> {
    ok: bool,
    #[serde(borrow, default)]
    result: Output<'a>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Output<'a> {
    /// Absent if the message is only queued.
    message_id: Option<u64>,
    content: Option<&'a str>,
    stale: Option<bool>,
}

impl Client {
    /// Connects to a node.
    pub(crate) async fn connect(address: &str, token: &str) -> anyhow::Result<Self> {
        let connection = Connection::open(address, token).await?;
        Ok(Self { connection, caller: next_caller(), writes: 0 })
    }

    /// Posts a message to the global chat, under a new request id.
    pub(crate) async fn write(&mut self, value: &str) -> anyhow::Result<()> {
        if self.writes == WRITES_PER_CALLER {
            (self.caller, self.writes) = (next_caller(), 0);
        }
        self.writes += 1;
        let (caller, id) = (self.caller, self.writes);
        let call = format!(
            "{{\"tool\":\"send_message\",\"instanceId\":\"bench-{caller}\",\
             \"requestId\":\"r-{id}\",\"args\":{{\"message\":\"{value}\"}}}}"
        );
        let body = self.connection.send(Method::POST, TOOLS, call).await?;
        check(&body, |output| output.message_id.is_some())
    }

    /// Stores the document that [`Self::read`] reads.
    pub(crate) async fn store(&mut self, value: &str) -> anyhow::Result<()> {
        let args = json!({"docId": "bench", "title": "Bench", "content": value});
        let call = json!({"tool": "sync_global_doc", "instanceId": "bench", "args": args});
        let body = self.connection.send(Method::POST, TOOLS, call.to_string()).await?;
        check(&body, |_| true)
    }

    /// Reads the document, and checks its content.
    pub(crate) async fn read(&mut self, expected: &str) -> anyhow::Result<()> {
        let caller = self.caller;
        let call = format!(
            "{{\"tool\":\"get_global_doc\",\"instanceId\":\"bench-{caller}\",\
             \"args\":{{\"docId\":\"bench\"}}}}"
        );
        let body = self.connection.send(Method::POST, TOOLS, call).await?;
        check(&body, |output| output.content == Some(expected))
    }
}

fn next_caller() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Checks that a response is a success, is not stale, and has the expected output.
fn check(body: &[u8], is_expected: impl Fn(&Output<'_>) -> bool) -> anyhow::Result<()> {
    let is_valid = serde_json::from_slice(body).is_ok_and(|Response { ok, result }| {
        ok && result.stale != Some(true) && is_expected(&result)
    });
    ensure!(is_valid, "unexpected response: {}", String::from_utf8_lossy(body));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn refused_queued_and_stale_responses_are_failures() {
        let passes = |body: &str| check(body.as_bytes(), |it| it.message_id.is_some()).is_ok();
        assert!(passes(r#"{"ok":true,"result":{"messageId":1}}"#));
        assert!(!passes(r#"{"ok":false,"error":{}}"#));
        assert!(!passes(r#"{"ok":true,"result":{"queued":true}}"#));
        assert!(!passes(r#"{"ok":true,"result":{"messageId":1,"stale":true}}"#));
        assert!(!passes("not JSON"));
    }
}
