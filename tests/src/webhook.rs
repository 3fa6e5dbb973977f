//! A webhook on a loopback port, which records its requests.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use nexus_rt::Jobs;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::process::TIMEOUT;
use crate::wait;

/// The path of the webhook, which nexus must never show.
pub const SECRET: &str = "s3cret-topic";
/// In place of a status: the request gets no response.
pub const HANG: u16 = 0;

/// A request that has arrived.
#[derive(Debug, Clone)]
pub struct Request {
    /// The request line, with the method and the path.
    pub line: String,
    /// The headers, by their lower-case names.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: String,
}

impl Request {
    /// Returns the body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }
}

#[derive(Debug, Default)]
struct State {
    requests: Vec<Request>,
    statuses: VecDeque<u16>,
}

/// A running webhook.
#[derive(Debug)]
pub struct Webhook {
    /// Its URL.
    pub url: String,
    state: Arc<Mutex<State>>,
    jobs: Jobs,
}

impl Drop for Webhook {
    fn drop(&mut self) {
        self.jobs.token().cancel();
    }
}

impl Webhook {
    /// Starts one that answers with these statuses in turn, and afterwards with 200.
    pub async fn start(statuses: &[u16]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/{SECRET}", listener.local_addr().unwrap());
        let statuses = statuses.iter().copied().collect();
        let state = Arc::new(Mutex::new(State { requests: Vec::new(), statuses }));
        let jobs = Jobs::new();
        let shared = Arc::clone(&state);
        let token = jobs.token();
        jobs.spawn("webhook", async move {
            // Connections stay open, so that one without a response hangs.
            let mut connections = Vec::new();
            while let Some(Ok((stream, _))) = token.run_until_cancelled(listener.accept()).await {
                connections.extend(serve(BufReader::new(stream), &shared).await);
            }
            drop(connections);
        });
        Self { url, state, jobs }
    }

    /// Waits for at least `count` requests, and returns all.
    pub async fn wait_for(&self, count: usize) -> Vec<Request> {
        wait::until("requests to the webhook", TIMEOUT, async || {
            let requests = self.state.lock().unwrap().requests.clone();
            if requests.len() >= count { Ok(requests) } else { Err(format!("{requests:?}")) }
        })
        .await
    }

    /// Like [`Self::wait_for`], but returns the `text` of each request's JSON.
    pub async fn texts(&self, count: usize) -> Vec<Value> {
        self.wait_for(count).await.iter().map(|request| request.json()["text"].take()).collect()
    }
}

/// Serves one request, and returns its connection.
async fn serve(mut stream: BufReader<TcpStream>, state: &Mutex<State>) -> Option<TcpStream> {
    let mut first = String::new();
    stream.read_line(&mut first).await.ok()?;
    let mut line = String::new();
    let mut headers = BTreeMap::new();
    while stream.read_line(&mut line).await.ok()? > "\r\n".len() {
        if let Some((name, value)) = line.split_once(": ") {
            headers.insert(name.to_ascii_lowercase(), value.trim_end().to_owned());
        }
        line.clear();
    }
    let mut body = vec![0; headers.get("content-length")?.parse().ok()?];
    stream.read_exact(&mut body).await.ok()?;
    let status = {
        let mut state = state.lock().unwrap();
        let body = String::from_utf8(body).unwrap();
        state.requests.push(Request { line: first, headers, body });
        state.statuses.pop_front().unwrap_or(200)
    };
    if status != HANG {
        let length = SECRET.len();
        let head = format!("HTTP/1.1 {status} X\r\nlocation: /moved\r\ncontent-length: {length}");
        stream.write_all(format!("{head}\r\n\r\n{SECRET}").as_bytes()).await.ok()?;
    }
    Some(stream.into_inner())
}
