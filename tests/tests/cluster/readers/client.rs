//! An MCP client whose own calls go wrong: it ignores results, cancels late, and is killed.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nexus_tests::call::Http;
use nexus_tests::random::Rng;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::timeout;

const PROTOCOL: &str = "2026-07-28";
/// The time after which any call is given up. A frozen node answers none.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);
/// The number of reads of which one gets each kind of fault.
const READS_PER_FAULT: u64 = 20;

/// The way to a node.
pub(super) enum Route {
    /// `nexus mcp`, with or without an agent token.
    Stdio(Box<Command>),
    /// `/mcp`, on the node with this data folder.
    Http(std::path::PathBuf),
}

/// A running `nexus mcp`, and the lines that it writes.
struct Server {
    child: Child,
    lines: mpsc::UnboundedReceiver<Value>,
}

impl Server {
    fn start(command: &mut Command) -> Self {
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            let mut answers = output.lines().map_while(|it| serde_json::from_str(&it.ok()?).ok());
            answers.try_for_each(|answer| sender.send(answer))
        });
        Self { child, lines }
    }

    fn write(&mut self, message: &Value) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{message}").unwrap();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

pub(super) struct Client {
    name: String,
    route: Route,
    server: Option<Server>,
    last_id: u64,
    pub(super) rng: Rng,
    /// The number of reads whose result was lost on purpose.
    pub(super) faults: u64,
}

impl Client {
    pub(super) fn new(name: &str, route: Route, rng: Rng) -> Self {
        Self { name: name.to_owned(), route, server: None, last_id: 0, rng, faults: 0 }
    }

    /// Calls a tool. Returns its result or the text of its error; `None` if no answer comes.
    pub(super) async fn call(
        &mut self,
        tool: &str,
        input: &Value,
        key: Option<&str>,
    ) -> Option<Result<Value, String>> {
        let mut result = timeout(CALL_TIMEOUT, self.request(tool, input, key)).await.ok()??;
        let content = result["structuredContent"].take();
        Some(if content.is_null() { Err(result.to_string()) } else { Ok(content) })
    }

    /// Calls a tool that reads, and sometimes loses its result.
    pub(super) async fn read(&mut self, tool: &str, input: &Value) -> Option<Value> {
        let fault = self.rng.below(READS_PER_FAULT);
        if fault > 3 {
            return self.call(tool, input, None).await?.ok();
        }

        self.faults += 1;
        let patience =
            if fault < 2 { Duration::from_millis(self.rng.below(30)) } else { CALL_TIMEOUT };
        drop(timeout(patience, self.request(tool, input, None)).await);
        match (fault, &mut self.server) {
            (1, server) => *server = None,
            (3, Some(server)) => {
                let params = json!({"requestId": self.last_id});
                let method = "notifications/cancelled";
                server.write(&json!({"jsonrpc": "2.0", "method": method, "params": params}));
            }
            (_, Some(_) | None) => {}
        }
        None
    }

    async fn request(&mut self, tool: &str, input: &Value, key: Option<&str>) -> Option<Value> {
        self.last_id += 1;
        let mut meta = json!({
            "io.modelcontextprotocol/protocolVersion": PROTOCOL,
            "io.modelcontextprotocol/clientInfo": {"name": "bot", "version": "1"},
            "io.modelcontextprotocol/clientCapabilities": {},
        });
        if let Some(key) = key {
            meta["idempotencyKey"] = key.into();
        }
        let params = json!({"name": tool, "arguments": input, "_meta": meta});
        let request =
            json!({"jsonrpc": "2.0", "id": self.last_id, "method": "tools/call", "params": params});

        let mut answer = match &mut self.route {
            Route::Stdio(command) => {
                let server = self.server.get_or_insert_with(|| Server::start(command));
                server.write(&request);
                loop {
                    let answer = server.lines.recv().await?;
                    if answer["id"] == self.last_id {
                        break answer;
                    }
                }
            }
            Route::Http(data) => {
                let http = Http::of_folder(data)?;
                let post = http.client().post(format!("{}/mcp?instance={}", http.url(), self.name));
                let post = post.header("mcp-protocol-version", PROTOCOL).header("mcp-name", tool);
                let post = post.header("mcp-method", "tools/call").bearer_auth(http.token());
                post.json(&request).send().await.ok()?.json::<Value>().await.ok()?
            }
        };
        Some(answer["result"].take())
    }
}
