//! A full node in its own process: `nexus up`, called over HTTP.

use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

/// The timeout for a node's ready line.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for one call. A slower call is a failure of the node, not a measurement.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// A command of the nexus binary, such as `nexus up`.
#[derive(Clone, Debug)]
pub struct Program {
    /// The binary.
    pub path: PathBuf,
    /// The subcommand and its first arguments.
    pub arguments: Vec<String>,
    /// The process group to run in, instead of that of this process.
    pub group: Option<i32>,
    /// Additional environment variables.
    pub environment: Vec<(&'static str, OsString)>,
    /// The timing profile of the nodes that it creates, instead of the default.
    pub timing: Option<&'static str>,
}

impl Program {
    /// Returns the command without the user's settings and agent sessions, which would change the
    /// results. Dropping its child kills the process.
    pub(crate) fn isolated(&self, home: &Path) -> Command {
        let mut command = Command::new(&self.path);
        if let Some(group) = self.group {
            command.process_group(group);
        }
        command
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .env("HOME", home)
            .env("NEXUS_DESKTOP", "off")
            .envs(self.environment.iter().cloned())
            .args(&self.arguments)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }
}

/// A running node.
#[derive(Debug)]
pub struct FullNode {
    /// The process.
    pub child: Child,
    /// The node's HTTP address, such as `http://127.0.0.1:40123`.
    url: String,
}

impl FullNode {
    /// Starts `nexus up` on a folder with extra arguments, and waits for its ready line. Dropping
    /// the value kills the node.
    ///
    /// # Errors
    /// If it does not become ready.
    pub(crate) async fn start(
        up: &Program,
        data: &Path,
        arguments: &[String],
    ) -> anyhow::Result<Self> {
        let root = data.parent().context("the data folder has no parent")?;
        let mut child = up
            .isolated(&std::path::absolute(root)?)
            .arg("--data")
            .arg(data)
            .args(["--http", "127.0.0.1:0"])
            .args(arguments)
            .stdout(Stdio::piped())
            .stderr(log_file(root)?)
            .spawn()
            .with_context(|| format!("{}: cannot be started", up.path.display()))?;
        let out = child.stdout.take().context("nexus up: has no standard output")?;
        let mut lines = BufReader::new(out).lines();
        let ready = async {
            while let Some(line) = lines.next_line().await? {
                if line.starts_with("nexus ready") {
                    let url = line.split(' ').find_map(|word| word.strip_prefix("http="));
                    return anyhow::Ok(url.context("nexus up: names no address")?.to_owned());
                }
            }
            bail!("nexus up: ended without a ready line; see {}", root.join("log").display())
        };
        let url = tokio::time::timeout(READY_TIMEOUT, ready).await;
        let url = url.context("nexus up: no ready line in time")??;
        Ok(Self { child, url })
    }

    /// Starts a node in a new folder, without a rate limit or multicast DNS.
    ///
    /// # Errors
    /// If the folder cannot be made, or the node does not become ready.
    pub(crate) async fn new(
        up: &Program,
        data: &Path,
        arguments: &[String],
    ) -> anyhow::Result<Self> {
        std::fs::create_dir_all(data).with_context(|| data.display().to_string())?;
        let timing = up.timing.unwrap_or("auto");
        let settings = json!({"rateLimit": 0, "mdns": false, "timing": timing}).to_string();
        std::fs::write(data.join("settings.json"), settings)?;
        Self::start(up, data, arguments).await
    }

    /// Returns its process id, while it runs.
    ///
    /// # Errors
    /// If it has ended.
    pub(crate) fn id(&self) -> anyhow::Result<u32> {
        self.child.id().context("node: has ended; run it by hand to see why")
    }

    /// Suspends the process, which simulates a sleep of its machine.
    ///
    /// # Errors
    /// If it has ended.
    pub(crate) fn suspend(&self) -> anyhow::Result<()> {
        self.signal(Signal::STOP)
    }

    /// Resumes the process.
    ///
    /// # Errors
    /// If it has ended.
    pub(crate) fn resume(&self) -> anyhow::Result<()> {
        self.signal(Signal::CONT)
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let id = Pid::from_raw(i32::try_from(self.id()?)?).context("node: has no process id")?;
        kill_process(id, signal).context("node: cannot be stopped or continued")
    }

    /// Returns whether it still runs.
    ///
    /// # Errors
    /// If the operating system does not report it.
    pub(crate) fn is_running(&mut self) -> anyhow::Result<bool> {
        Ok(self.child.try_wait()?.is_none())
    }

    /// Kills the process.
    ///
    /// # Errors
    /// If the process cannot be killed.
    pub(crate) async fn kill(&mut self) -> anyhow::Result<()> {
        Ok(self.child.kill().await?)
    }

    /// Returns an HTTP client for the node.
    ///
    /// # Errors
    /// If its folder has no token.
    pub(crate) fn caller(&self, data: &Path) -> anyhow::Result<Caller> {
        let path = data.join("token");
        let token = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        Caller::new(&self.url, &token)
    }
}

/// Opens the log that the nodes in a folder share.
///
/// # Errors
/// If the folder cannot be written.
pub fn log_file(folder: &Path) -> std::io::Result<File> {
    File::options().create(true).append(true).open(folder.join("log"))
}

/// Calls a node by HTTP, over connections that stay open.
#[derive(Clone, Debug)]
pub struct Caller {
    http: reqwest::Client,
    /// The node's `HOST:PORT`.
    pub address: String,
    /// The node's API token.
    pub token: String,
}

/// A session of the web UI.
pub(crate) struct WebSession {
    pub(crate) prefix: String,
    cookie: String,
    /// The values of the `Set-Cookie` headers that have begun it.
    pub(crate) set_cookies: Vec<String>,
}

impl Caller {
    /// Returns a client of the node at this URL.
    ///
    /// # Errors
    /// If the URL is not one of plain HTTP.
    pub fn new(url: &str, token: &str) -> anyhow::Result<Self> {
        let parsed = reqwest::Url::parse(url).ok().filter(|url| url.scheme() == "http");
        let address = parsed
            .and_then(|url| Some(format!("{}:{}", url.host()?, url.port_or_known_default()?)));
        Ok(Self {
            // No connection is kept longer than the node keeps it.
            http: nexus_rt::http::plain_client().timeout(CALL_TIMEOUT).build()?,
            address: address.with_context(|| format!("invalid URL {url}: use http://HOST:PORT"))?,
            token: token.trim().to_owned(),
        })
    }

    /// Returns the node's view of the cluster.
    ///
    /// # Errors
    /// If the node does not answer.
    pub async fn cluster(&self) -> anyhow::Result<Value> {
        Ok(self.get("/api/cluster").await?.json().await?)
    }

    /// Returns the successful response to a `GET`.
    pub(crate) async fn get(&self, path: &str) -> anyhow::Result<reqwest::Response> {
        Ok(self.request(reqwest::Method::GET, path).send().await?.error_for_status()?)
    }

    /// Begins a request to a path.
    pub(crate) fn request(&self, method: reqwest::Method, path: &str) -> reqwest::RequestBuilder {
        self.http.request(method, format!("http://{}{path}", self.address)).bearer_auth(&self.token)
    }

    /// Signs a person in to the web UI, as `nexus open` does for a browser, and returns the
    /// session.
    ///
    /// # Errors
    /// If the login fails.
    pub(crate) async fn sign_in_as(&self, name: &str) -> anyhow::Result<WebSession> {
        let asked = self.request(reqwest::Method::POST, "/api/browsers");
        let link = asked.json(&json!({"person": format!("person:{name}")})).send().await?;
        let link: Value = link.error_for_status()?.json().await?;
        let link = link.get("url").and_then(Value::as_str).context("a link")?;
        let policy = reqwest::redirect::Policy::none();
        let browser = nexus_rt::http::plain_client().redirect(policy).build()?;
        let entered = browser.get(link).send().await?;
        let cookie = entered.headers().get("set-cookie").context("a cookie")?.to_str()?;
        let home = entered.headers().get("location").context("a redirect")?.to_str()?;
        let all = entered.headers().get_all("set-cookie").iter();
        Ok(WebSession {
            set_cookies: all.filter_map(|it| it.to_str().ok()).map(str::to_owned).collect(),
            prefix: home.trim_end_matches('/').to_owned(),
            cookie: cookie.split(';').next().unwrap_or_default().to_owned(),
        })
    }

    /// Returns a page.
    ///
    /// # Errors
    /// If it is refused or not answered.
    pub(crate) async fn page(&self, path: &str, session: &WebSession) -> anyhow::Result<Bytes> {
        let WebSession { prefix, cookie, .. } = session;
        let asked = self
            .http
            .get(format!("http://{}{prefix}{path}", self.address))
            .header("cookie", cookie);
        Ok(asked.send().await?.error_for_status()?.bytes().await?)
    }

    /// Sends a prepared tool call, and returns the response body.
    ///
    /// # Errors
    /// If the call is refused or not answered.
    pub(crate) async fn send(&self, body: &Bytes) -> anyhow::Result<Bytes> {
        let request = self
            .request(reqwest::Method::POST, "/api/tools/call")
            .header("content-type", "application/json")
            .body(body.clone());
        let answer = request.send().await?;
        let is_success = answer.status().is_success();
        let bytes = answer.bytes().await?;
        if !is_success {
            let called: String = String::from_utf8_lossy(body).chars().take(300).collect();
            bail!("{called}: refused: {}", String::from_utf8_lossy(&bytes));
        }
        Ok(bytes)
    }

    /// Calls a tool as an instance; returns its result.
    ///
    /// # Errors
    /// If the call is refused or not answered.
    pub(crate) async fn tool(
        &self,
        instance: &str,
        tool: &str,
        args: &Value,
    ) -> anyhow::Result<Value> {
        self.tool_as(Identity::Instance(instance), tool, args).await
    }

    /// As [`Self::tool`], for any caller.
    pub(crate) async fn tool_as(
        &self,
        identity: Identity<'_>,
        tool: &str,
        args: &Value,
    ) -> anyhow::Result<Value> {
        self.result_of(&body(identity, tool, args)).await
    }

    /// Calls a tool as a conversation. A repeated call with this request id has no effect.
    pub(crate) async fn tool_once(
        &self,
        conversation: &str,
        tool: &str,
        args: &Value,
        request_id: &str,
    ) -> anyhow::Result<Value> {
        let call = json!({
            "tool": tool,
            "args": args,
            "conversation": conversation,
            "requestId": request_id,
        });
        self.result_of(&Bytes::from(call.to_string())).await
    }

    async fn result_of(&self, body: &Bytes) -> anyhow::Result<Value> {
        let bytes = self.send(body).await?;
        let mut answer: Value = serde_json::from_slice(&bytes)?;
        Ok(answer.get_mut("result").map(Value::take).unwrap_or_default())
    }
}

/// The caller's identity.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Identity<'a> {
    /// An instance.
    Instance(&'a str),
    /// A conversation of Codex.
    Codex(&'a str),
    /// A person, or an agent of another kind, by its full id.
    Other(&'a str),
}

/// Returns the body of a call of a tool.
pub(crate) fn body(identity: Identity<'_>, tool: &str, args: &Value) -> Bytes {
    let call = match identity {
        Identity::Instance(id) => json!({"tool": tool, "args": args, "instanceId": id}),
        Identity::Other(id) => json!({"tool": tool, "args": args, "conversation": id}),
        Identity::Codex(id) => {
            let caller = json!({"client": "codex", "sessionId": id});
            json!({"tool": tool, "args": args, "caller": caller})
        }
    };
    Bytes::from(call.to_string())
}
