//! Sends one request to a forge: through `gh api`, through `glab api`, or over HTTP.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nexus_git::{GitOutput, capture};
use nexus_rt::error_chain;
use nexus_text::shorten;
use reqwest::Method;
use serde_json::Value;
use tokio::runtime::Handle;

use super::{ForgeError, ForgeResult};

/// The timeout for one request.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The limit for one response. A page has up to 100 comments of 64 KiB.
const RESPONSE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The part of a log that is kept, and the time for reading all of it.
const DOWNLOAD_BYTES_MAX: usize = 16 * 1024 * 1024;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(120);
/// The limit for the words of a forge or a program in an error.
const CAUSE_CHARS_MAX: usize = 300;
/// The exit code of `gh` without a login.
const GH_NEEDS_LOGIN: i32 = 4;

/// The flag with which `gh` prints a text as it is.
const RAW_FLAG: &str = "--allow-escape-sequences";

/// A forge's response.
#[derive(Debug, Default)]
pub(super) struct Response {
    pub(super) status: u16,
    /// The headers, by their lower-case names.
    pub(super) headers: BTreeMap<String, String>,
    /// The body, if it is JSON.
    pub(super) body: Option<Value>,
}

impl Response {
    /// Parses the output of `api --include`.
    pub(super) fn parse(output: &str) -> Option<Self> {
        let (head, body) = output.split_once("\n\r\n")?;
        let mut lines = head.lines();
        let status = lines.next()?.split_whitespace().nth(1)?.parse().ok()?;
        let headers = lines.filter_map(|line| line.split_once(':'));
        let headers = headers.map(|(name, value)| (name.to_lowercase(), value.trim().to_owned()));
        Some(Self { status, headers: headers.collect(), body: serde_json::from_str(body).ok() })
    }

    /// Returns the number in a header.
    pub(super) fn number(&self, header: &str) -> Option<u64> {
        self.headers.get(header)?.parse().ok()
    }
}

/// The end of a long text.
#[derive(Debug, Default)]
pub(crate) struct Download {
    pub(crate) end: VecDeque<u8>,
    /// The number of bytes before that end.
    pub(crate) bytes_omitted: usize,
}

impl io::Write for Download {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.end.extend(bytes);
        let excess = self.end.len().saturating_sub(DOWNLOAD_BYTES_MAX);
        self.end.drain(..excess);
        self.bytes_omitted = self.bytes_omitted.saturating_add(excess);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A way to reach a forge's API.
pub(super) trait Transport: fmt::Debug + Send + Sync {
    /// Sends a request. The path is relative to the API's base URL.
    fn send(&self, method: Method, path: &str, body: Option<&Value>) -> ForgeResult<Response>;

    /// Reads a plain text of any size; `None` if the forge does not have it.
    fn download(&self, path: &str) -> ForgeResult<Option<Download>>;

    /// Returns the advice for a missing or expired login.
    fn login_advice(&self) -> String;
}

/// `gh` or `glab`, which keep the token themselves.
#[derive(Debug)]
pub(super) struct Program {
    pub(super) name: &'static str,
    /// The variable that selects the host. Unlike `--hostname`, it accepts a port.
    pub(super) host_variable: &'static str,
    pub(super) host: String,
    /// The arguments of every request.
    pub(super) arguments: &'static [&'static str],
}

impl Program {
    fn command(&self) -> Command {
        let mut command = Command::new(self.name);
        command.env(self.host_variable, &self.host).arg("api").args(self.arguments);
        command
    }

    /// Runs the program, and keeps the end of its output.
    fn read_text(&self, arguments: &[&str]) -> io::Result<(Download, GitOutput)> {
        let mut child = start(self.command().args(arguments))?;
        let pipe = child.stdout.take();
        let mut text = Download::default();
        let ended = std::thread::scope(|scope| {
            scope.spawn(|| pipe.map(|mut pipe| io::copy(&mut pipe, &mut text)));
            capture(child, &[], 0, DOWNLOAD_TIMEOUT)
        });
        Ok((text, ended?.ok_or(ErrorKind::TimedOut)?))
    }
}

impl Transport for Program {
    fn send(&self, method: Method, path: &str, body: Option<&Value>) -> ForgeResult<Response> {
        let Self { name, host, .. } = self;
        let mut command = self.command();
        command.args(["--include", "--method", method.as_str(), path]);
        if body.is_some() {
            command.args(["--header", "Content-Type: application/json", "--input", "-"]);
        }
        let advice = self.login_advice();
        let result = match run(&mut command, &body.map(Value::to_string).unwrap_or_default()) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let text = format!("`{name}` is not in the node's PATH: install it, and {advice}");
                return Err(ForgeError::Login(text));
            }
            result => result.map_err(|error| no_response(host, &format!("{name}: {error}")))?,
        };
        if result.code == Some(GH_NEEDS_LOGIN) {
            return Err(ForgeError::Login(format!("`{name}` is not logged in: {advice}")));
        }
        Response::parse(&String::from_utf8_lossy(&result.output))
            .ok_or_else(|| no_response(host, &format!("{name}: {}", result.errors)))
    }

    fn download(&self, path: &str) -> ForgeResult<Option<Download>> {
        let failed = |cause: &str| no_response(&self.host, &format!("{}: {cause}", self.name));
        let mut read = self.read_text(&[path]);
        // Newer versions refuse colour codes without this flag, and older ones do not know it.
        if read.as_ref().is_ok_and(|(_, ended)| ended.errors.contains(RAW_FLAG)) {
            read = self.read_text(&[RAW_FLAG, path]);
        }
        let (text, ended) = read.map_err(|error| failed(&error.to_string()))?;
        match ended.code {
            Some(0) => Ok(Some(text)),
            _ if ["HTTP 404", "HTTP 410"].iter().any(|it| ended.errors.contains(it)) => Ok(None),
            _ => Err(failed(&ended.errors)),
        }
    }

    fn login_advice(&self) -> String {
        format!("run `{} auth login --hostname {}`", self.name, self.host)
    }
}

/// Runs a program without prompts or colours. It runs outside the clone, whose other remotes could
/// select another host.
pub(super) fn run(command: &mut Command, input: &str) -> io::Result<GitOutput> {
    capture(start(command)?, input.as_bytes(), RESPONSE_BYTES_MAX, TIMEOUT)?
        .ok_or_else(|| ErrorKind::TimedOut.into())
}

fn start(command: &mut Command) -> io::Result<Child> {
    let mut secrets = nexus_rt::secrets::for_forges();
    secrets.retain(|(name, _)| command.get_envs().all(|(set, _)| set != name.as_os_str()));
    command.envs(secrets);
    for name in ["GH_PROMPT_DISABLED", "GH_NO_UPDATE_NOTIFIER", "NO_COLOR"] {
        command.env(name, "1");
    }
    command.env("GLAB_CHECK_UPDATE", "false").env_remove("CLICOLOR_FORCE");
    command.env_remove("GH_FORCE_TTY").current_dir("/").process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
}

/// HTTP to Gitea. The client follows no redirects, so the login goes only to the base URL.
pub(super) struct Http {
    pub(super) client: reqwest::Client,
    pub(super) runtime: Handle,
    pub(super) base_url: String,
    pub(super) host: String,
    /// The user's name, and a token or password.
    pub(super) login: Option<(String, String)>,
}

impl fmt::Debug for Http {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Http").field("base_url", &self.base_url).finish_non_exhaustive()
    }
}

impl Http {
    fn request(&self, method: Method, path: &str) -> reqwest::RequestBuilder {
        let request = self.client.request(method, format!("{}/{path}", self.base_url));
        match &self.login {
            Some((user, token)) => request.basic_auth(user, Some(token)),
            None => request,
        }
    }

    fn failed(&self, error: reqwest::Error) -> ForgeError {
        no_response(&self.host, &error_chain(&error.without_url()))
    }
}

impl Transport for Http {
    fn send(&self, method: Method, path: &str, body: Option<&Value>) -> ForgeResult<Response> {
        let mut request = self.request(method, path);
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = self.runtime.block_on(receive(request.timeout(TIMEOUT)));
        response.map_err(|error| self.failed(error))
    }

    fn download(&self, path: &str) -> ForgeResult<Option<Download>> {
        let read = async {
            let response = self.request(Method::GET, path).timeout(DOWNLOAD_TIMEOUT).send().await?;
            if matches!(response.status().as_u16(), 404 | 410) {
                return Ok(None);
            }
            let mut response = response.error_for_status()?;
            let mut text = Download::default();
            while let Some(chunk) = response.chunk().await? {
                io::Write::write_all(&mut text, &chunk).ok();
            }
            Ok(Some(text))
        };
        self.runtime.block_on(read).map_err(|error| self.failed(error))
    }

    fn login_advice(&self) -> String {
        format!(
            "store an access token for {0} in git's credential helper, or set GITEA_TOKEN and \
             GITEA_HOST={0} for the node; the token needs the scopes write:repository and \
             write:issue, and in an organization also read:organization",
            self.host
        )
    }
}

async fn receive(request: reqwest::RequestBuilder) -> reqwest::Result<Response> {
    let mut response = request.send().await?;
    let mut bytes = Vec::new();
    while bytes.len() as u64 <= RESPONSE_BYTES_MAX
        && let Some(chunk) = response.chunk().await?
    {
        bytes.extend_from_slice(&chunk);
    }
    let headers = response.headers().iter();
    let headers = headers
        .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())))
        .collect();
    let body = serde_json::from_slice(&bytes).ok();
    Ok(Response { status: response.status().as_u16(), headers, body })
}

/// Returns the error for a forge that gives no usable response.
pub(super) fn no_response(host: &str, cause: &str) -> ForgeError {
    ForgeError::Unavailable(format!(
        "cannot use the API of {host} ({}): check the network, the login and the forge's status",
        one_line(cause)
    ))
}

/// Returns the words of a forge or a program as one short line.
pub(super) fn one_line(text: &str) -> String {
    let text = text.replace(char::is_control, " ");
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    shorten(&line, CAUSE_CHARS_MAX, "").replace('\n', " ")
}
