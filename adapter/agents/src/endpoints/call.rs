//! One request to an endpoint, and the events of its answer.
//!
//! `curl` makes it, which knows this machine's certificates and proxies. It reads the key from a
//! pipe, and follows no redirection.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use nexus_contract::endpoints::{Api, Key};
use serde_json::Value;
use tempfile::NamedTempFile;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Take};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{Instant, timeout_at};

use super::{Endpoint, chat};

/// How long an answer is at most: each token comes in some hundred bytes.
const ANSWER_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// How much is read between two events: more is no stream of a model.
const OTHER_BYTES_MAX: usize = 64 * 1024;
/// What is reached without a proxy.
const LOOPBACK: &str = "127.0.0.1,localhost,::1";

/// What an endpoint does instead of answering. [`Endpoint::cause`] makes it fit to be shown.
#[derive(Debug, thiserror::Error)]
pub(super) enum Trouble {
    #[error("cannot be asked, which takes the program curl: {0}")]
    Start(#[from] io::Error),
    #[error("cannot be reached: {0}")]
    Unreachable(String),
    #[error("answers with status {0}{hint}: {1}", hint = hint(*.0))]
    Status(u16, String),
    #[error("reports an error: {0}")]
    Reported(String),
    #[error("sends what is no answer of a model: {0}")]
    Nonsense(String),
    #[error("stopped the answer at its token limit: raise the server's output limit or context")]
    TokenLimit,
    #[error("stopped the answer with its content filter")]
    Filtered,
    #[error("has broken off its answer")]
    BrokenOff,
    #[error("has said nothing for {} s", .0.as_secs())]
    Silent(Duration),
    #[error("is too slow: its answer was not whole after {} s", .0.as_secs())]
    Slow(Duration),
}

impl Trouble {
    /// Returns the failure that a finish reason of either API stands for, if any.
    pub(super) fn of_finish(reason: &str) -> Option<Self> {
        match reason {
            "length" | "max_tokens" | "max_output_tokens" | "model_length" => {
                Some(Self::TokenLimit)
            }
            "content_filter" => Some(Self::Filtered),
            _ => None,
        }
    }

    /// Returns whether the same request may do better in a moment.
    pub(super) fn may_pass(&self) -> bool {
        match self {
            Self::Status(status, _) => matches!(status, 408 | 429 | 500..),
            Self::Unreachable(_) | Self::Reported(_) | Self::Nonsense(_) | Self::BrokenOff => true,
            Self::Start(_)
            | Self::Silent(_)
            | Self::Slow(_)
            | Self::TokenLimit
            | Self::Filtered => false,
        }
    }
}

/// A request that was sent; it ends when this is dropped.
pub(super) struct Call<'a> {
    endpoint: &'a Endpoint,
    curl: Child,
    output: Take<BufReader<ChildStdout>>,
    /// The status of the answer, once its head is read.
    status: Option<u16>,
    until: Instant,
    _body: NamedTempFile,
}

impl<'a> Call<'a> {
    /// Sends a request of the Responses API, in the form that the endpoint knows.
    pub(super) async fn begin(endpoint: &'a Endpoint, request: &Value) -> Result<Self, Trouble> {
        let body = NamedTempFile::new()?;
        let text = match endpoint.view.api {
            Api::Chat => chat::request(request).to_string(),
            Api::Responses => request.to_string(),
        };
        tokio::fs::write(body.path(), text).await?;
        let mut curl = Command::new("curl");
        curl.args(["--disable", "--silent", "--show-error", "--no-buffer", "--globoff"])
            .args(["--include", "--suppress-connect-headers", "--header", "@-", "--data-binary"])
            .arg(format!("@{}", body.path().display()))
            // It also ends if the node is killed.
            .args(["--max-time", &(endpoint.answer_limit() * 2).as_secs().to_string()])
            .args(["--url", &endpoint.address()])
            .envs(without_proxy());
        curl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut curl = curl.kill_on_drop(true).spawn()?;
        let pipes = curl.stdin.take().zip(curl.stdout.take());
        let (mut input, output) = pipes.ok_or_else(|| io::Error::other("it has no pipes"))?;
        let mut headers = "Content-Type: application/json\nExpect:\n".to_owned();
        headers
            .extend(endpoint.key.iter().map(|Key(key)| format!("Authorization: Bearer {key}\n")));
        input.write_all(headers.as_bytes()).await?;
        let output = BufReader::new(output).take(ANSWER_BYTES_MAX);
        let until = Instant::now() + endpoint.answer_limit();
        Ok(Self { endpoint, curl, output, status: None, until, _body: body })
    }

    /// Returns the next event of the endpoint's API; `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Value>, Trouble> {
        let patience = self.endpoint.patience();
        let (until, late) = match Instant::now() + patience {
            silent if silent < self.until => (silent, Trouble::Silent(patience)),
            _ => (self.until, Trouble::Slow(self.endpoint.answer_limit())),
        };
        timeout_at(until, self.event()).await.unwrap_or(Err(late))
    }

    async fn event(&mut self) -> Result<Option<Value>, Trouble> {
        let (status, mut other) = (self.head().await?, String::new());
        while other.len() < OTHER_BYTES_MAX
            && let Some(line) = self.line().await?
        {
            let (field, value) = line.split_once(':').unwrap_or((&line, ""));
            match (field, value.trim()) {
                ("data", "[DONE]") => break,
                ("data", data) if status == 200 => match serde_json::from_str(data) {
                    Ok(event) if self.is_event(&event)? => return Ok(Some(event)),
                    // Gateways have signs of life of their own.
                    Ok(_) | Err(_) => other.push_str(data),
                },
                ("" | "event" | "id" | "retry", _) => {}
                _ => other.push_str(&line),
            }
        }
        let whole = serde_json::from_str::<Value>(&other).ok();
        let said = whole.map_or(other, |whole| error(&whole).unwrap_or_else(|| whole.to_string()));
        match status {
            200 if said.is_empty() => Ok(None),
            200 => Err(Trouble::Nonsense(said)),
            status => Err(Trouble::Status(status, said)),
        }
    }

    fn is_event(&self, event: &Value) -> Result<bool, Trouble> {
        if let Some(said) = error(event) {
            return Err(Trouble::Reported(said));
        }
        Ok(match self.endpoint.view.api {
            Api::Chat => event.get("choices").or(event.get("usage")).is_some(),
            Api::Responses => chat::text(event, "/type").starts_with("response."),
        })
    }

    /// Returns the status, and reads up to the body if that was not done yet.
    async fn head(&mut self) -> Result<u16, Trouble> {
        loop {
            // Those below only announce another head.
            if let Some(status @ 200..) = self.status {
                return Ok(status);
            }
            let Some(first) = self.line().await? else {
                let mut said = String::new();
                if let Some(errors) = &mut self.curl.stderr {
                    errors.take(OTHER_BYTES_MAX as u64).read_to_string(&mut said).await?;
                }
                return Err(Trouble::Unreachable(
                    said.lines().next().unwrap_or_default().to_owned(),
                ));
            };
            self.status = first.split(' ').nth(1).and_then(|status| status.parse().ok());
            while self.line().await?.is_some_and(|line| !line.is_empty()) {}
        }
    }

    async fn line(&mut self) -> Result<Option<String>, Trouble> {
        let mut line = Vec::new();
        let bytes = self.output.read_until(b'\n', &mut line).await?;
        if self.output.limit() == 0 {
            return Err(Trouble::Nonsense(format!("more than {ANSWER_BYTES_MAX} bytes")));
        }
        Ok((bytes > 0).then(|| String::from_utf8_lossy(line.trim_ascii()).into_owned()))
    }
}

/// Returns the variables with which a program reaches this machine itself without a proxy.
pub(super) fn without_proxy() -> [(&'static str, String); 2] {
    let names = ["no_proxy", "NO_PROXY"];
    let hosts = match names.into_iter().find_map(std::env::var_os) {
        // It means all hosts only if it stands alone.
        Some(own) if own == "*" => "*".to_owned(),
        Some(own) => format!("{LOOPBACK},{}", own.display()),
        None => LOOPBACK.to_owned(),
    };
    names.map(|name| (name, hosts.clone()))
}

/// Returns what an event or a body says, if it is an error.
fn error(said: &Value) -> Option<String> {
    let places = ["/error", "/response/error"].into_iter();
    let named = places.filter_map(|place| said.pointer(place)).find(|error| !error.is_null());
    let error = named.or((chat::text(said, "/type") == "error").then_some(said))?;
    let text = error.get("message").unwrap_or(error);
    Some(text.as_str().map_or_else(|| text.to_string(), str::to_owned))
}

fn hint(status: u16) -> &'static str {
    match status {
        401 | 403 => " (is the key right?)",
        300..=399 | 404 | 405 => " (are the URL and the model right?)",
        _ => "",
    }
}
