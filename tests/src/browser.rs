//! Headless Chromium, driven over the Chrome developer tools protocol.

mod input;

use std::fs::File;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::Instant;
use tungstenite::{Message, WebSocket};

use crate::process::Node;
use crate::random::env_number;
use crate::{command, wait};

/// The timeout for the browser's start, for each command, and for each wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Flags that turn off everything except rendering pages.
const ARGUMENTS: [&str; 13] = [
    "--headless=new",
    // Chromium otherwise drops keys and clicks between the load of a page and its first frame.
    "--allow-pre-commit-input",
    // With a lower priority, a hidden tab hardly runs on a busy machine.
    "--disable-renderer-backgrounding",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--disable-sync",
    "--disable-extensions",
    "--disable-component-update",
    "--disable-background-networking",
    "--no-first-run",
    "--remote-debugging-port=0",
    "about:blank",
];

/// Reports each notification to the test, and keeps it as `lastNotification` for a click. The
/// protocol has no event for notifications.
const NOTIFICATION_REPORTER: &str = "window.Notification &&= class extends Notification { \
    constructor(...all) { super(...all); window.lastNotification = this; \
    reportNotification(JSON.stringify({title: this.title, body: this.body, tag: this.tag})); } }";

/// Keeps the event streams of a page in `streams`.
const STREAM_RECORDER: &str = "window.streams = []; EventSource = class extends EventSource { \
    constructor(...all) { super(...all); streams.push(this); } }";

/// The browser's process, killed on drop.
#[derive(Debug)]
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// A tab of a [`Browser`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tab {
    target: String,
    session: String,
}

/// A browser with one window. Its methods act on the current tab.
#[derive(Debug)]
pub struct Browser {
    _child: Running,
    _relay: Option<Running>,
    _folder: TempDir,
    socket: WebSocket<File>,
    current: Tab,
    /// The commands that configure each new tab.
    settings: Vec<(&'static str, Value)>,
    sent: u64,
    errors: Vec<String>,
    notifications: Vec<Value>,
}

impl Browser {
    /// Starts Chromium.
    ///
    /// # Errors
    /// If it is not installed.
    ///
    /// # Panics
    /// When it does not start.
    pub async fn start() -> Result<Self, String> {
        Self::start_beside(None).await
    }

    /// Starts Chromium in the network namespace of a node, or else in the test's.
    ///
    /// # Errors
    /// If Chromium is missing.
    pub async fn start_beside(node: Option<&Node>) -> Result<Self, String> {
        let command_of = |program: &str| {
            node.map_or_else(|| Command::new(program), |it| it.command_of(program.as_ref(), &[]))
        };
        let folder = tempfile::tempdir_in(command::scratch()).expect("a folder can be made");
        let start = |program| {
            let mut command = command_of(program);
            command.args(ARGUMENTS).arg(format!("--user-data-dir={}", folder.path().display()));
            command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok()
        };
        let child = ["chromium", "chromium-browser", "google-chrome"].into_iter().find_map(start);
        let child = Running(child.ok_or("Chromium is missing (package chromium)")?);
        let (port, path) = debugger_address(&folder.path().join("DevToolsActivePort")).await;
        // A socket in the file system crosses the border of a network namespace.
        let file = folder.path().join("debugger");
        let mut relay = command_of("python3");
        relay.arg(command::clients().join("forward.py")).arg(format!("debugger={port}"));
        let relay = node.map(|_| {
            let relay = relay.current_dir(folder.path()).stdout(Stdio::null()).spawn();
            Running(relay.expect("Python starts"))
        });
        let socket = connect(&port, &path, relay.as_ref().map(|_| file.as_path())).await;
        let domains = ["Page.enable", "Runtime.enable", "Log.enable"];
        let mut browser = Self {
            _child: child,
            _relay: relay,
            _folder: folder,
            socket,
            current: Tab::default(),
            settings: Vec::from(domains.map(|domain| (domain, json!({})))),
            sent: 0,
            errors: Vec::new(),
            notifications: Vec::new(),
        };
        browser.new_tab();
        if let Some(millis) = env_number("NEXUS_TEST_BROWSER_DELAY") {
            browser.slow_down(millis);
        }
        Ok(browser)
    }

    /// Delays every request, which exposes tests that do not wait.
    fn slow_down(&mut self, millis: u64) {
        self.configure("Network.enable", json!({}));
        let conditions = json!({
            "offline": false, "latency": millis, "downloadThroughput": -1, "uploadThroughput": -1,
        });
        self.configure("Network.emulateNetworkConditions", conditions);
    }

    /// Opens an empty tab in front, which hides all others, and makes it the current one.
    ///
    /// # Panics
    /// When Chromium refuses.
    pub fn new_tab(&mut self) -> Tab {
        let made = self.send_to("", "Target.createTarget", json!({"url": "about:blank"}));
        let target = made["targetId"].as_str().expect("a target").to_owned();
        let attach = json!({"targetId": target, "flatten": true});
        let attached = self.send_to("", "Target.attachToTarget", attach);
        let session = attached["sessionId"].as_str().expect("a session").to_owned();
        self.current = Tab { target, session };
        for (method, params) in self.settings.clone() {
            self.send_command(method, params);
        }
        self.current_tab()
    }

    /// Returns the current tab.
    pub fn current_tab(&self) -> Tab {
        self.current.clone()
    }

    /// Makes a tab the current one, and leaves it hidden if it is.
    pub fn use_tab(&mut self, tab: &Tab) {
        self.current.clone_from(tab);
    }

    /// Brings a tab to the front, which hides all others, and makes it the current one.
    pub fn show_tab(&mut self, tab: &Tab) {
        self.use_tab(tab);
        self.send_command("Page.bringToFront", json!({}));
        self.wait_for("!document.hidden && document.hasFocus()");
    }

    /// Closes a tab. If it is the current one, another must be chosen next.
    pub fn close_tab(&mut self, tab: &Tab) {
        self.send_to("", "Target.closeTarget", json!({"targetId": tab.target}));
    }

    /// Runs a script before the scripts of each page that this tab or a new one loads.
    pub fn run_on_load(&mut self, script: &str) {
        self.configure("Page.addScriptToEvaluateOnNewDocument", json!({"source": script}));
    }

    /// Gives the pages that this tab or a new one loads later the array `streams`, with each event
    /// stream that they have opened.
    pub fn record_streams(&mut self) {
        self.run_on_load(STREAM_RECORDER);
    }

    /// Sets the `Accept-Language` of this tab and new ones.
    pub fn set_language(&mut self, languages: &str) {
        self.configure("Network.enable", json!({}));
        let headers = json!({"headers": {"Accept-Language": languages}});
        self.configure("Network.setExtraHTTPHeaders", headers);
    }

    /// Permits notifications, and records those of pages that this tab or a new one loads later.
    pub fn allow_notifications(&mut self) {
        self.send_to("", "Browser.grantPermissions", json!({"permissions": ["notifications"]}));
        self.configure("Runtime.addBinding", json!({"name": "reportNotification"}));
        self.run_on_load(NOTIFICATION_REPORTER);
    }

    /// Returns the notifications of all tabs so far, each with `title`, `body` and `tag`.
    pub fn notifications(&mut self) -> Vec<Value> {
        self.run("0");
        self.notifications.clone()
    }

    /// Clicks the last notification of the current tab.
    pub fn click_notification(&mut self) {
        self.run("lastNotification.dispatchEvent(new Event('click'))");
    }

    /// Opens an address, and waits until the page is loaded.
    ///
    /// # Panics
    /// When it does not load.
    pub fn open(&mut self, url: &str) {
        let answer = self.send_command("Page.navigate", json!({"url": url}));
        assert!(answer["errorText"].is_null(), "{url}: {answer}");
        // A signed-in browser goes on from a plain URL to the same one under its session's prefix.
        self.wait_for(
            "document.readyState === 'complete' && location.href !== 'about:blank' && \
             !(document.querySelector('[data-state=unknown]') && localStorage.length > 0)",
        );
    }

    /// Accepts self-signed certificates, as a user who clicks through the warning does.
    pub fn ignore_certificate_errors(&mut self) {
        self.configure("Security.setIgnoreCertificateErrors", json!({"ignore": true}));
    }

    /// Sets the viewport size in pixels and the preferred colour scheme, for this tab and new ones.
    pub fn set_viewport(&mut self, (width, height): (u32, u32), is_dark: bool) {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.configure("Emulation.setDeviceMetricsOverride", size);
        let scheme = if is_dark { "dark" } else { "light" };
        let features = json!([{"name": "prefers-color-scheme", "value": scheme}]);
        self.configure("Emulation.setEmulatedMedia", json!({"features": features}));
    }

    /// Emulates a touch screen, whose scroll bars take no space, in this tab and new ones.
    pub fn set_touch(&mut self, is_on: bool) {
        self.configure("Emulation.setTouchEmulationEnabled", json!({"enabled": is_on}));
        self.configure("Emulation.setScrollbarsHidden", json!({"hidden": is_on}));
    }

    /// Evaluates a script on the page. Returns null if the page navigates meanwhile.
    ///
    /// # Panics
    /// When it throws.
    pub fn run(&mut self, script: &str) -> Value {
        let params = json!({"expression": script, "awaitPromise": true, "returnByValue": true});
        let answer = self.send_command("Runtime.evaluate", params);
        assert!(answer["exceptionDetails"].is_null(), "{script:.200}: {answer}");
        answer["result"]["value"].clone()
    }

    /// Waits until a condition is true on the page.
    ///
    /// # Panics
    /// On timeout, with the text of the page.
    pub fn wait_for(&mut self, condition: &str) {
        let since = Instant::now();
        let script = format!(
            "new Promise((done) => {{ const since = Date.now(); const look = () => {{ \
             let is; try {{ is = ({condition}); }} catch {{ is = false; }} \
             if (is) done(true); else if (Date.now() - since > 5000) done(false); \
             else setTimeout(look, 10); }}; look(); }})"
        );
        let mut is_true = self.run(&script);
        // A navigation may interrupt an evaluation, and each one ends before its command times out.
        while is_true != json!(true) && since.elapsed() < TIMEOUT {
            is_true = self.run(&script);
        }
        if is_true != json!(true) {
            let shown = self.run("document.body.innerText");
            panic!("never true: {condition}; the page shows {shown}");
        }
    }

    /// Waits until the first element that matches a selector shows these words.
    ///
    /// # Panics
    /// On timeout, with the text of the page.
    pub fn wait_for_text(&mut self, selector: &str, words: &str) {
        let selector = json!(selector);
        let words = json!(words);
        self.wait_for(&format!("document.querySelector({selector}).innerText.includes({words})"));
    }

    /// Waits until a click or a key has led to a page, and its scripts have started.
    ///
    /// # Panics
    /// On timeout, with the text of the page.
    pub fn wait_for_page(&mut self, path: &str) {
        let is_there = format!("location.pathname === {}", json!(path));
        self.wait_for(&format!("{is_there} && document.readyState === 'complete'"));
    }

    /// Waits until the browser has received the Inbox once, after which new items are notified.
    ///
    /// # Panics
    /// On timeout, with the text of the page.
    pub fn wait_until_live(&mut self) {
        self.wait_for("Object.keys(localStorage).some((it) => it.startsWith('nexus-known-items'))");
    }

    /// Saves a screenshot of the page.
    ///
    /// # Panics
    /// When the file cannot be written.
    pub fn screenshot(&mut self, path: &Path) {
        self.capture(path, true);
    }

    /// As [`Self::screenshot`], of only the part of the page that is on the screen.
    pub fn screenshot_viewport(&mut self, path: &Path) {
        self.capture(path, false);
    }

    fn capture(&mut self, path: &Path, is_whole_page: bool) {
        let params = json!({"format": "png", "captureBeyondViewport": is_whole_page});
        let answer = self.send_command("Page.captureScreenshot", params);
        let data = answer["data"].as_str().expect("a picture").as_bytes();
        let picture = data_encoding::BASE64.decode(data).expect("base64");
        std::fs::write(path, picture).expect("the picture can be written");
    }

    /// Returns the script errors and content security policy violations since the last call.
    pub fn errors(&mut self) -> Vec<String> {
        // A round trip flushes all earlier events.
        self.run("0");
        std::mem::take(&mut self.errors)
    }

    /// Sends a command to the current tab, and repeats it for each new one.
    fn configure(&mut self, method: &'static str, params: Value) {
        self.settings.push((method, params.clone()));
        self.send_command(method, params);
    }

    /// Sends a command to the current tab, and returns its answer.
    fn send_command(&mut self, method: &str, params: Value) -> Value {
        let session = self.current.session.clone();
        self.send_to(&session, method, params)
    }

    /// Sends a command to a tab's session, or to the browser if that is empty. Returns its id.
    fn post(&mut self, session: &str, method: &str, params: Value) -> u64 {
        self.sent += 1;
        let mut command = json!({"id": self.sent, "method": method, "params": params});
        if !session.is_empty() {
            command["sessionId"] = session.into();
        }
        self.socket.send(Message::text(command.to_string())).expect("Chromium listens");
        self.sent
    }

    /// As [`Self::post`], and returns the answer.
    fn send_to(&mut self, session: &str, method: &str, params: Value) -> Value {
        let id = self.post(session, method, params);
        loop {
            let message = self.socket.read().unwrap_or_else(|error| panic!("{method}: {error}"));
            let Message::Text(text) = message else { continue };
            let message: Value = serde_json::from_str(&text).expect("JSON");
            if message["id"] == id {
                let error = message["error"]["message"].as_str().unwrap_or_default();
                let is_gone = ["navigated", "context"].iter().any(|word| error.contains(word));
                assert!(error.is_empty() || is_gone, "{method}: {message}");
                return message["result"].clone();
            }
            self.on_event(&message);
        }
    }

    fn on_event(&mut self, event: &Value) {
        match event["method"].as_str().unwrap_or_default() {
            "Runtime.bindingCalled" => {
                let payload = event["params"]["payload"].as_str().unwrap_or_default();
                self.notifications.push(serde_json::from_str(payload).expect("JSON"));
            }
            // A question such as `confirm()` blocks its page until it is answered.
            "Page.javascriptDialogOpening" => {
                if event["params"]["type"] == "alert" {
                    self.errors.push(event["params"].to_string());
                }
                let session = event["sessionId"].as_str().unwrap_or_default();
                self.post(session, "Page.handleJavaScriptDialog", json!({"accept": true}));
            }
            _ => self.record_error(event),
        }
    }

    /// Records an event if it reports an error.
    fn record_error(&mut self, event: &Value) {
        let params = &event["params"];
        let error = match event["method"].as_str().unwrap_or_default() {
            "Runtime.exceptionThrown" => Some(&params["exceptionDetails"]),
            "Log.entryAdded" if is_refused_link(&params["entry"]) => None,
            "Log.entryAdded" if params["entry"]["level"] == "error" => Some(&params["entry"]),
            "Runtime.consoleAPICalled" if params["type"] == "error" => Some(&params["args"]),
            _ => None,
        };
        self.errors.extend(error.map(Value::to_string));
    }
}

/// Returns whether a log entry is the 401 for a login link that has expired or was used.
fn is_refused_link(entry: &Value) -> bool {
    let has = |field: &str, part: &str| entry[field].as_str().is_some_and(|it| it.contains(part));
    has("source", "network") && has("text", "status of 401") && has("url", "/enter/")
}

/// Connects to the browser once it has written its debugging port to `file`.
async fn debugger_address(file: &Path) -> (String, String) {
    wait::until("Chromium", TIMEOUT, async || {
        let text = std::fs::read_to_string(file).map_err(|error| error.to_string())?;
        let (port, path) = text.trim().split_once('\n').ok_or("half a file")?;
        Ok::<_, String>((port.to_owned(), path.to_owned()))
    })
    .await
}

/// Connects to the debugger, directly or through a relay's socket.
async fn connect(port: &str, path: &str, relay: Option<&Path>) -> WebSocket<File> {
    let stream = match relay {
        Some(file) => {
            let stream =
                wait::until("the relay", TIMEOUT, async || UnixStream::connect(file)).await;
            stream.set_read_timeout(Some(TIMEOUT)).map(|()| OwnedFd::from(stream))
        }
        None => TcpStream::connect(format!("127.0.0.1:{port}"))
            .and_then(|stream| stream.set_read_timeout(Some(TIMEOUT)).map(|()| stream.into())),
    };
    let stream = File::from(stream.expect("Chromium listens"));
    let url = format!("ws://127.0.0.1:{port}{path}");
    tungstenite::client(url, stream).expect("Chromium answers").0
}
