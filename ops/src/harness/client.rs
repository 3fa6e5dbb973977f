//! The client of a load: posts messages and reads a document, with little work of its own.
#![expect(clippy::missing_errors_doc, reason = "each call fails without the expected answer")]

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use anyhow::{Context as _, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::MESSAGE_BYTES;
use super::driver::Call;
use super::full_node::Caller;
use super::http::Connection;

/// The size of the random text from which values are cut.
const TEXT_BYTES: usize = 1 << 20;
/// The number of writes after which a client takes a new name. nexus accepts 1,000 request ids from
/// one caller in a day.
const WRITES_PER_CALLER: u32 = 1_000;
/// The maximum number of connections to a node, which accepts 512.
const CONNECTIONS_MAX: usize = 500;

/// A caller of tools, with its own connection.
#[derive(Debug)]
pub struct Client {
    connection: Connection,
    caller: String,
    /// The number of request ids used under this name, if writes have them.
    writes: Option<u32>,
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
    pub async fn connect(address: &str, token: &str) -> anyhow::Result<Self> {
        let connection = Connection::open(address, token).await?;
        Ok(Self { connection, caller: next_caller(), writes: None })
    }

    /// Gives each write a new request id, or none. Ids are only for a new cluster, because another
    /// run repeats them.
    #[must_use]
    pub fn with_request_ids(self, has_ids: bool) -> Self {
        Self { writes: has_ids.then_some(0), ..self }
    }

    /// Posts a message to the global chat.
    pub async fn write(&mut self, value: &str) -> anyhow::Result<()> {
        if self.writes == Some(WRITES_PER_CALLER) {
            self.caller = next_caller();
            self.writes = Some(0);
        }
        self.writes = self.writes.map(|count| count + 1);
        let id = self.writes.map(|id| format!("\"requestId\":\"r-{id}\",")).unwrap_or_default();
        let call = format!(
            "{{\"tool\":\"send_message\",\"instanceId\":\"{}\",{id}\
             \"args\":{{\"message\":\"{value}\"}}}}",
            self.caller
        );
        let body = self.connection.send(call).await?;
        check(&body, |output| output.message_id.is_some())
    }

    /// Calls any tool as a session of Codex, and returns the result.
    pub async fn call_as(
        &mut self,
        session: &str,
        tool: &str,
        args: &Value,
    ) -> anyhow::Result<Value> {
        self.writes = self.writes.map(|count| count + 1);
        let id = self.writes.map(|id| format!("r-{id}"));
        let caller = json!({"client": "codex", "sessionId": session});
        // An agent is named after its folder.
        let cwd = format!("/src/{session}");
        let call =
            json!({"tool": tool, "caller": caller, "cwd": cwd, "requestId": id, "args": args});
        let body = self.connection.send(call.to_string()).await?;
        let mut response: Value = serde_json::from_slice(&body)?;
        response.get_mut("result").map(Value::take).context("the response has no result")
    }

    /// Stores the document that [`Self::read`] reads.
    pub async fn store(&mut self, value: &str) -> anyhow::Result<()> {
        let args = json!({"docId": "bench", "title": "Bench", "content": value});
        let call = json!({"tool": "sync_global_doc", "instanceId": "bench", "args": args});
        let body = self.connection.send(call.to_string()).await?;
        check(&body, |_| true)
    }

    /// Reads the document, and checks its content.
    pub async fn read(&mut self, expected: &str) -> anyhow::Result<()> {
        let caller = &self.caller;
        let call = format!(
            "{{\"tool\":\"get_global_doc\",\"instanceId\":\"{caller}\",\
             \"args\":{{\"docId\":\"bench\"}}}}"
        );
        let body = self.connection.send(call).await?;
        check(&body, |output| output.content == Some(expected))
    }
}

/// A client that only writes. Beyond the limit of connections, several take turns on one.
#[derive(Clone, Debug)]
pub(crate) struct Writer(Arc<Mutex<Client>>);

impl Writer {
    /// Connects the writers with these numbers. Each run reuses their names, which a cluster keeps.
    pub(crate) async fn connect(node: &Caller, numbers: Range<usize>) -> anyhow::Result<Vec<Self>> {
        let mut writers = Vec::new();
        for number in numbers.clone().take(CONNECTIONS_MAX) {
            let client = Client::connect(&node.address, &node.token).await;
            let client = client.with_context(|| format!("cannot connect to {}", node.address))?;
            let client = Client { caller: format!("bench-http-{number}"), ..client };
            writers.push(Self(Arc::new(Mutex::new(client))));
        }
        Ok(writers.into_iter().cycle().take(numbers.len()).collect())
    }
}

impl Call for Writer {
    async fn call(&mut self) -> anyhow::Result<()> {
        self.0.lock().await.write(next_value()).await
    }
}

/// Returns a value of random letters, so that compression favours neither system.
pub fn value(number: usize) -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let bytes =
            (0..TEXT_BYTES / MESSAGE_BYTES).flat_map(|_| nexus_rt::unique_bytes::<MESSAGE_BYTES>());
        bytes.map(|byte| char::from(b'a' + byte % 26)).collect()
    });
    let start = number % (TEXT_BYTES / MESSAGE_BYTES) * MESSAGE_BYTES;
    TEXT.get(start..start + MESSAGE_BYTES).unwrap_or_default()
}

/// Returns the value of the next write.
pub fn next_value() -> &'static str {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    value(NEXT.fetch_add(1, Ordering::Relaxed))
}

fn next_caller() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("bench-{}", NEXT.fetch_add(1, Ordering::Relaxed))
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
