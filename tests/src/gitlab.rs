//! A local imitation of the REST API of GitLab, for the real `glab`.
//!
//! A test sets the response of each route. The server adds the login, pages of two items, and rate
//! limits. Its host has no address, so `glab` is configured for loopback.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use nexus_rt::{Jobs, lock};
use serde_json::{Value, json};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};
use tokio::net::TcpListener;
use tokio::time::Instant;

use crate::gitea::installed;
use crate::repos::{Machine, write_file, write_script};

/// The address of the repository's page.
pub const PAGE: &str = "https://forge.invalid/acme/shop";
const HOST: &str = "forge.invalid";
const TOKEN: &str = "only-for-tests";
const PAGE_ITEMS: usize = 2;

#[derive(Debug, Default)]
struct State {
    routes: BTreeMap<String, (u16, Value)>,
    requests: Vec<(String, Value)>,
    is_login_expired: bool,
    /// The seconds of a rate limit that starts with the next request.
    next_limit: Option<u64>,
    limited_until: Option<Instant>,
    limited_requests: usize,
}

/// A running server. Routes look like `GET /issues/1`, and are relative to the repository.
#[derive(Debug)]
pub struct GitLab {
    binary: PathBuf,
    port: u16,
    state: Arc<Mutex<State>>,
    jobs: Jobs,
}

impl Drop for GitLab {
    fn drop(&mut self) {
        self.jobs.token().cancel();
    }
}

impl GitLab {
    /// Starts a server; `None` if the test is skipped.
    pub async fn start() -> Option<Self> {
        let binary = installed("glab")?;
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = tcp.local_addr().unwrap().port();
        let state = Arc::new(Mutex::new(State::default()));
        let jobs = Jobs::new();
        let shared = Arc::clone(&state);
        let token = jobs.token();
        jobs.spawn("forge", async move {
            loop {
                tokio::select! {
                    Ok((stream, _)) = tcp.accept() => serve(stream, &shared).await,
                    () = token.cancelled() => break,
                };
            }
        });
        let server = Self { binary, port, state, jobs };
        server.set("GET ", json!({"id": 1, "web_url": PAGE, "path_with_namespace": "acme/shop"}));
        server.set("GET /members/all/1", json!({"access_level": 30}));
        server.set("GET /api/v4/user", json!({"id": 1, "username": "anna"}));
        Some(server)
    }

    /// Installs `glab` on a machine, logs it in, and names the forge in the machine's clone.
    pub async fn install(&self, machine: &Machine) {
        let port = self.port;
        let glab = format!(
            "check_update: false\ntelemetry: false\nhost: {HOST}\nhosts:\n  {HOST}:\n    token: \
             {TOKEN}\n    api_protocol: http\n    api_host: 127.0.0.1:{port}\n"
        );
        let path = machine.home().join(".config/glab-cli/config.yml");
        write_file(&path, &glab);
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).unwrap();
        // The developer's tokens and proxies stay out.
        let script = format!(
            "#!/bin/sh\nexec env -i HOME=\"$HOME\" PATH=\"$PATH\" GITLAB_HOST=\"$GITLAB_HOST\" \
             DO_NOT_TRACK=1 '{}' \"$@\"\n",
            self.binary.display()
        );
        write_script(&machine.home().join("bin").join("glab"), &script);
        machine.git(&["config", "nexus.forgeUrl", PAGE]).await;
    }

    /// Sets the response of a route.
    pub fn set(&self, route: &str, body: Value) {
        self.set_with_status(route, if route.starts_with("POST") { 201 } else { 200 }, body);
    }

    /// As [`Self::set`], with another status.
    pub fn set_with_status(&self, route: &str, status: u16, body: Value) {
        lock(&self.state).routes.insert(route.to_owned(), (status, body));
    }

    /// Returns the bodies of the requests that a route has answered.
    pub fn requests(&self, route: &str) -> Vec<Value> {
        let state = lock(&self.state);
        state.requests.iter().filter(|it| it.0 == route).map(|it| it.1.clone()).collect()
    }

    /// Makes the server refuse the token, or accept it again.
    pub fn set_login_expired(&self, is_expired: bool) {
        lock(&self.state).is_login_expired = is_expired;
    }

    /// Starts a rate limit with the next request.
    pub fn limit_rate(&self, seconds: u64) {
        lock(&self.state).next_limit = Some(seconds);
    }

    /// Returns the number of requests that a rate limit has refused.
    pub fn limited_requests(&self) -> usize {
        lock(&self.state).limited_requests
    }
}

impl State {
    /// Returns the status, further headers and the body for a request.
    fn respond(&mut self, head: &str, body: Value) -> (u16, String, Value) {
        if self.is_login_expired || !head.contains(TOKEN) {
            return (401, String::new(), json!({"message": "Bad credentials"}));
        }
        let now = Instant::now();
        if let Some(seconds) = self.next_limit.take() {
            self.limited_until = Some(now + Duration::from_secs(seconds));
        }
        if let Some(left) = self.limited_until.and_then(|it| it.checked_duration_since(now)) {
            self.limited_requests += 1;
            // glab retries by itself, at this time.
            let reset = (UNIX_EPOCH.elapsed().unwrap() + left).as_secs() + 1;
            let header = format!("retry-after: {}\r\nratelimit-reset: {reset}\r\n", left.as_secs());
            return (429, header, json!({"message": "API rate limit exceeded"}));
        }
        let words: Vec<_> = head.split(' ').collect();
        let (path, query) = words[1].split_once('?').unwrap_or((words[1], ""));
        let roots = ["/api/v4/projects/acme%2Fshop", "/api/v4/projects/1"];
        let relative = roots.iter().find_map(|root| path.strip_prefix(root));
        let route = format!("{} {}", words[0], relative.unwrap_or(path));
        let found = self.routes.get(&route).cloned();
        self.requests.push((route, body));
        let (status, mut body) = found.unwrap_or((404, json!({"message": "Not Found"})));
        let mut link = String::new();
        if let Some(items) = body.as_array_mut() {
            let page = query.split('&').find_map(|pair| pair.strip_prefix("page="));
            let page: usize = page.map_or(1, |page| page.parse().unwrap());
            if items.len() > page * PAGE_ITEMS {
                link = format!("link: <https://{HOST}{path}?page={}>; rel=\"next\"\r\n", page + 1);
            }
            *items = items.chunks(PAGE_ITEMS).nth(page - 1).unwrap_or_default().to_vec();
        }
        (status, link, body)
    }
}

/// Serves one request. `glab` sends a body from their standard input in chunks.
async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin, state: &Mutex<State>) -> Option<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    let mut body = Vec::new();
    while stream.read_line(&mut head).await.ok()? > "\r\n".len() {}
    let mut has_more = head.contains("chunked");
    while has_more {
        let mut size = String::new();
        stream.read_line(&mut size).await.ok()?;
        let size = usize::from_str_radix(size.trim(), 16).ok()?;
        let mut chunk = vec![0; size + "\r\n".len()];
        stream.read_exact(&mut chunk).await.ok()?;
        body.extend_from_slice(&chunk[..size]);
        has_more = size > 0;
    }
    let body = serde_json::from_slice(&body).unwrap_or_default();
    let (status, headers, body) = lock(state).respond(&head, body);
    let kind = if body.is_string() { "text/plain" } else { "application/json" };
    let body = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
    let response = format!(
        "HTTP/1.1 {status} X\r\n{headers}content-type: {kind}\r\nconnection: \
         close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(response.as_bytes()).await.ok()
}
