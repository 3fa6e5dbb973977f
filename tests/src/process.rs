//! A node as a child process: start, kill, restart, and access by HTTP and command line.
//!
//! Each node has its own data folder and ports. A node that still runs when its test ends is
//! killed. If the test fails, the node's log is printed and its folder is kept.

mod clusters;

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

pub use clusters::{converge, every_role, start_voters, three_voters, wait_upgraded};
use nexus_rt::Timings;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::api::Endpoint;
use crate::call::Http;
use crate::command::{self, Output};
use crate::{network, wait};

/// The default timeout of waits. It is generous, because the machine may be busy.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between checks for the ready line, or for the process's exit.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Lines of a log that a failing test shows.
const LOG_LINES: usize = 40;

/// The configuration of a node, which applies to all of its starts.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The content of `settings.json`; null writes no file.
    pub settings: Value,
    /// Arguments for every `nexus up`, besides the name and ports.
    pub arguments: Vec<String>,
    /// The network namespace to run in; then ports and addresses are the defaults.
    pub namespace: Option<String>,
    /// The address of the cluster's port; none lets the first start pick a free one.
    pub cluster: Option<String>,
    /// The data folder; none makes one.
    pub data: Option<PathBuf>,
    /// The log filter, for `NEXUS_LOG`.
    pub log: String,
    /// The binary to run; the default is the one under test.
    pub binary: Option<PathBuf>,
    /// True if that binary is an earlier release.
    pub is_old_release: bool,
    /// Environment variables of `nexus up`.
    pub variables: Vec<(String, String)>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            settings: json!({"timing": "wired", "rateLimit": 0}),
            arguments: vec!["--no-mdns".to_owned()],
            namespace: None,
            cluster: None,
            data: None,
            log: "info".to_owned(),
            binary: None,
            is_old_release: false,
            variables: Vec::new(),
        }
    }
}

/// One node.
#[derive(Debug)]
pub struct Node {
    endpoint: Endpoint,
    setup: Setup,
    folder: Option<tempfile::TempDir>,
    home: PathBuf,
    data: PathBuf,
    child: Option<Child>,
    starts: u32,
    ready_line: String,
    /// The address of the cluster's port, once it is known: it stays over restarts.
    cluster: Option<String>,
    /// The cluster address before [`Self::change_address`].
    old_address: Option<String>,
}

impl Node {
    /// Makes the node's folder; starts nothing.
    ///
    /// # Panics
    /// When the folder cannot be made.
    pub fn new(name: &str) -> Self {
        Self::with(name, Setup::default())
    }

    /// Makes the node with another setup; starts nothing.
    ///
    /// # Panics
    /// When the folder cannot be made.
    pub fn with(name: &str, setup: Setup) -> Self {
        let folder = tempfile::Builder::new()
            .prefix(&format!("{name}-"))
            .tempdir_in(command::scratch())
            .expect("a folder can be made");
        let data = setup.data.clone().unwrap_or_else(|| folder.path().join("data"));
        if !setup.settings.is_null() {
            std::fs::create_dir_all(&data).expect("the data folder can be made");
            let text = setup.settings.to_string();
            std::fs::write(data.join("settings.json"), text).expect("settings can be written");
        }
        Self {
            endpoint: Endpoint::new(name, Http::default()),
            cluster: setup.cluster.clone(),
            setup,
            home: folder.path().to_owned(),
            folder: Some(folder),
            data,
            child: None,
            starts: 0,
            ready_line: String::new(),
            old_address: None,
        }
    }

    /// Makes a node and starts a cluster of one with it.
    ///
    /// # Panics
    /// When it does not become ready.
    pub async fn bootstrap(name: &str) -> Self {
        let mut node = Self::new(name);
        node.start(&[]).await;
        node
    }

    /// Creates a node and joins it with an invite of `inviter`. `role` is `--voter`, `--learner` or
    /// empty.
    ///
    /// # Panics
    /// When it does not become ready.
    pub async fn join(name: &str, inviter: &Node, role: &[&str]) -> Self {
        let mut node = Self::new(name);
        node.join_via(inviter, role).await;
        node
    }

    /// Starts this node and joins it with an invite of `inviter`, as [`Self::join`] does. Both
    /// machines then have one owner, who has granted nothing.
    ///
    /// # Panics
    /// When it does not become ready.
    pub async fn join_via(&mut self, inviter: &Node, role: &[&str]) {
        // An invite for an own machine shares the owner. Only a join with `--mine` grants anything.
        let can_share = !inviter.setup.is_old_release && !role.contains(&"--mine");
        if can_share && matches!(role, ["--voter" | "--learner", ..]) {
            let invite = inviter.invite(&[role, &["--mine"]].concat()).await;
            self.start_with_invite(&invite, false).await;
        } else if can_share && role.is_empty() && inviter.setup.namespace.is_none() {
            // The command would choose the role voter.
            let invite = inviter.http().post("/api/invites", &json!({"mine": true})).await;
            self.start_with_invite(&invite.expect("an invite is created"), false).await;
        } else {
            self.join_as_colleague(inviter, role).await;
        }
        Box::pin(self.share_owner_of(inviter)).await;
    }

    /// Gives this machine the owner of another one, unless it has that owner.
    ///
    /// # Panics
    /// If the other machine cannot confirm it.
    pub async fn share_owner_of(&self, other: &Node) {
        let Some((own, wanted)) = self.owner().zip(other.owner()) else { return };
        // An earlier release needs no confirmation.
        if own == wanted || self.nexus(&["node", "owner", &wanted]).await.status.success() {
            return;
        }

        let name = text(&self.status().await["node"]);
        drop(other.nexus(&["node", "owner", &wanted, "--on", &name]).await.success());
        wait::until("the shared owner", TIMEOUT, async || {
            let owner = self.owner().unwrap_or_default();
            if owner == wanted { Ok(()) } else { Err(owner) }
        })
        .await;
    }

    /// Returns the name of the machine's owner, once its cluster records one.
    fn owner(&self) -> Option<String> {
        let file = std::fs::read(self.data.join("owner.json")).ok()?;
        Some(text(&serde_json::from_slice::<Value>(&file).ok()?["name"]))
    }

    /// Like [`Self::join_via`], but the machine keeps the owner that the invite gives it.
    ///
    /// # Panics
    /// If the node does not become ready.
    pub async fn join_as_colleague(&mut self, inviter: &Node, role: &[&str]) {
        let invite = inviter.invite(role).await;
        self.start_with_invite(&invite, invite["mine"] == true).await;
    }

    async fn start_with_invite(&mut self, invite: &Value, accepts_grants: bool) {
        let mut arguments = vec!["--join".to_owned(), text(&invite["code"])];
        if accepts_grants {
            arguments.push("--mine".to_owned());
        }
        for address in invite["addresses"].as_array().into_iter().flatten() {
            arguments.extend(["--seed".to_owned(), text(address)]);
        }
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        self.start(&arguments).await;
    }

    /// Asks for another name from the next start on.
    pub fn rename(&mut self, name: &str) {
        name.clone_into(&mut self.endpoint.name);
    }

    /// Returns the data folder.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Returns the ready line of the last start.
    pub fn ready_line(&self) -> &str {
        &self.ready_line
    }

    /// Returns the process id of the node that runs.
    ///
    /// # Panics
    /// When none runs.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("the node runs").id()
    }

    /// Returns whether the node was started, and was not seen to end.
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Returns what `nexus up` has logged since the last start.
    pub fn log(&self) -> String {
        command::read(&self.file("stderr"))
    }

    fn file(&self, kind: &str) -> PathBuf {
        self.home.join(format!("start-{}.{kind}", self.starts))
    }

    /// Starts `nexus up` and waits until it serves; returns how long that took.
    ///
    /// # Panics
    /// When it ends or does not become ready in time.
    pub async fn start(&mut self, arguments: &[&str]) -> Duration {
        self.launch(arguments);
        let took = self.ready().await;
        if self.cluster.is_none() && self.setup.namespace.is_none() {
            let what = "the node's own address in the cluster";
            self.cluster =
                Some(wait::until(what, TIMEOUT, async || self.own_address().await).await);
        }
        took
    }

    /// Starts `nexus up` and waits for nothing.
    ///
    /// # Panics
    /// When it cannot be started, or runs already.
    pub fn launch(&mut self, arguments: &[&str]) {
        assert!(self.child.is_none(), "{} runs already", self.name);
        self.starts += 1;
        let mut command = self.command(&["up", "--name", &self.name]);
        if self.setup.namespace.is_none() {
            let cluster = self.cluster.as_deref().unwrap_or("127.0.0.1:0");
            command.args(["--cluster", cluster]);
            if !arguments.contains(&"--http") {
                command.args(["--http", "127.0.0.1:0"]);
            }
        }
        command
            .args(&self.setup.arguments)
            .args(arguments)
            .env("NEXUS_LOG", &self.setup.log)
            // Keeps the developer's own agent sessions out of the tests.
            .env("NEXUS_AGENTS_HOME", self.file("home"))
            .envs(self.setup.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(command::create(&self.file("stdout")))
            .stderr(command::create(&self.file("stderr")));
        let child = command.spawn();
        self.child = Some(child.unwrap_or_else(|error| panic!("{command:?}: {error}")));
    }

    /// Waits for the ready line of a start; returns how long that took.
    ///
    /// # Panics
    /// When the node ends, or the line does not come in time.
    pub async fn ready(&mut self) -> Duration {
        let started = self.try_ready().await;
        started.unwrap_or_else(|output| panic!("{} ended before it was ready: {output}", self.name))
    }

    /// As [`Self::ready`], for a start that may fail.
    ///
    /// # Errors
    /// If the node ends, with its status and output.
    ///
    /// # Panics
    /// When it neither serves nor ends in time.
    pub async fn try_ready(&mut self) -> Result<Duration, Output> {
        let since = Instant::now();
        loop {
            let output = command::read(&self.file("stdout"));
            if let Some(line) = output.lines().find(|line| line.starts_with("nexus ready ")) {
                self.ready_line = line.to_owned();
                let url = line.split(' ').find_map(|word| word.strip_prefix("http="));
                let url = url.unwrap_or_else(|| panic!("no address in {line:?}"));
                let is_reachable = self.setup.namespace.is_none() || network::is_client_link(url);
                self.endpoint.http = Http::at(url, &self.data, is_reachable);
                return Ok(since.elapsed());
            }
            if let Some(output) = self.try_wait() {
                return Err(output);
            }
            assert!(since.elapsed() < TIMEOUT, "{} is not ready\n{}", self.name, self.log());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the node's status and output if it has exited.
    ///
    /// # Panics
    /// When it was not launched.
    pub fn try_wait(&mut self) -> Option<Output> {
        let child = self.child.as_mut().expect("the node was launched");
        let status = child.try_wait().expect("a child can be asked")?;
        self.child = None;
        Some(Output { status, stdout: command::read(&self.file("stdout")), stderr: self.log() })
    }

    /// Waits for a node that is expected to fail, and returns its status and output.
    ///
    /// # Panics
    /// When it does not end in time.
    pub async fn wait_for_failure(&mut self) -> Output {
        let status = self.exit(TIMEOUT).await;
        Output { status, stdout: command::read(&self.file("stdout")), stderr: self.log() }
    }

    async fn exit(&mut self, limit: Duration) -> std::process::ExitStatus {
        let since = Instant::now();
        loop {
            let child = self.child.as_mut().expect("the node was launched");
            if let Some(status) = child.try_wait().expect("a child can be asked") {
                self.child = None;
                return status;
            }
            assert!(since.elapsed() < limit, "{} does not end\n{}", self.name, self.log());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Kills the node as a crash does.
    ///
    /// # Panics
    /// When it does not run.
    pub fn kill(&mut self) {
        let mut child = self.child.take().expect("the node runs");
        child.kill().expect("a child can be killed");
        child.wait().expect("a child can be waited for");
    }

    /// Suspends the process with SIGSTOP, like a machine that sleeps without notice.
    ///
    /// # Panics
    /// When it does not run.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
        // The signal is asynchronous, so the process may still respond for a moment.
        let stat = format!("/proc/{}/stat", self.pid());
        let is_running = |stat: String| [") R ", ") S ", ") D "].iter().any(|it| stat.contains(it));
        let runs = || std::fs::read_to_string(&stat).is_ok_and(is_running);
        while runs() {
            std::thread::yield_now();
        }
    }

    /// Resumes a frozen node.
    ///
    /// # Panics
    /// When it does not run.
    pub fn thaw(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(self.child.as_ref().expect("the node runs"));
        kill_process(pid, signal).expect("a child can be signalled");
    }

    /// Forgets the address of the cluster's port, so that the next start takes another.
    pub fn change_address(&mut self) {
        self.old_address = self.cluster.take();
    }

    /// Asks the node to stop, as a service manager does, and waits until it has; returns how long
    /// that took.
    ///
    /// # Panics
    /// When it does not stop in time, or exits with an error.
    pub async fn terminate(&mut self) -> Duration {
        let since = Instant::now();
        self.signal_stop();
        let status = self.exit(TIMEOUT).await;
        assert!(status.success(), "{} stopped with {status}\n{}", self.name, self.log());
        since.elapsed()
    }

    /// Asks the node to stop as Ctrl-C does, and waits for nothing.
    ///
    /// # Panics
    /// When it does not run.
    pub fn interrupt(&self) {
        self.signal(Signal::INT);
    }

    /// Asks the node to stop, and waits for nothing.
    ///
    /// # Panics
    /// When it does not run.
    pub fn signal_stop(&self) {
        self.signal(Signal::TERM);
    }

    /// Waits until a node that was told to stop has ended, and returns its status.
    ///
    /// # Panics
    /// When it does not end in time.
    pub async fn wait_for_exit(&mut self) -> std::process::ExitStatus {
        self.exit(TIMEOUT).await
    }

    /// Returns a `nexus` command for this node, without running it.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let has_speed = self.setup.variables.iter().any(|it| it.0 == Timings::SPEED_VARIABLE);
        let binary = match &self.setup.binary {
            Some(binary) => binary.clone(),
            // The binary that users get ignores that variable.
            None if has_speed && std::env::var_os("NEXUS_BIN").is_none() => {
                command::conformance_binary().unwrap_or_else(|why| panic!("{why}"))
            }
            None => command::binary(),
        };
        self.command_of(&binary, arguments)
    }

    /// Finds the node's new HTTP port after `nexus restart` or `nexus upgrade`.
    ///
    /// # Panics
    /// When the node does not serve.
    pub fn follow_restart(&mut self) {
        self.endpoint.http = Http::of_folder(&self.data).expect("the node serves");
    }

    /// Returns whether the node started with an earlier release.
    pub(crate) fn is_old_release(&self) -> bool {
        self.setup.is_old_release
    }

    /// Returns a command of another binary, with this node's environment and namespace.
    pub fn command_of(&self, binary: &Path, arguments: &[&str]) -> Command {
        let mut command = network::command_in(self.setup.namespace.as_deref(), binary);
        command
            .args(arguments)
            .env("NEXUS_ROOT", &self.data)
            // Keeps notifications off the developer's desktop.
            .env("NEXUS_DESKTOP", "off")
            .env_remove("NEXUS_ENDPOINT")
            .env_remove("NEXUS_TOKEN")
            .env_remove("NEXUS_URL")
            // Keeps clients with an agent token from searching the developer's network.
            .env("NEXUS_NO_MDNS", "1")
            .env_remove("NEXUS_INSTANCE_ID")
            .env_remove("NEXUS_LOG");
        command
    }

    /// Runs a `nexus` command on this node to completion.
    ///
    /// # Panics
    /// When it does not end within a minute.
    pub async fn nexus(&self, arguments: &[&str]) -> Output {
        command::run(self.command(arguments)).await
    }

    /// Creates an invite. `role` holds arguments of `nexus invite`, such as `--voter`.
    ///
    /// # Panics
    /// When it is refused.
    pub async fn invite(&self, role: &[&str]) -> Value {
        let mut arguments = vec!["invite", "--json"];
        arguments.extend(role);
        self.nexus(&arguments).await.success().json()
    }

    /// Returns the cluster's status, as `nexus status --json` prints it.
    ///
    /// # Panics
    /// When the node does not answer.
    pub async fn status(&self) -> Value {
        self.query("/api/cluster", &["status", "--json"]).await
    }

    /// Returns this node's digests.
    ///
    /// # Panics
    /// When the node does not answer.
    pub async fn digest(&self) -> Value {
        self.query("/api/digest", &["status", "--digest", "--json"]).await
    }

    /// Asks over HTTP, because tests poll, and a process for each poll takes the nodes' processor.
    /// Falls back to the command, which also finds a node in another namespace or at a new port.
    async fn query(&self, path: &str, arguments: &[&str]) -> Value {
        if self.child.is_some()
            && self.http.is_reachable
            && let Ok(answer) = self.http.get(path).await
        {
            return answer;
        }
        self.nexus(arguments).await.success().json()
    }

    /// Returns the digest of the user content.
    ///
    /// # Panics
    /// When the node does not answer.
    pub async fn content_digest(&self) -> String {
        text(&self.digest().await["now"]["content"])
    }

    /// Returns the address under which the cluster knows this node.
    async fn own_address(&self) -> Result<String, String> {
        let view = self.http.get("/api/cluster").await.map_err(|error| error.to_string())?;
        let members = view["members"].as_array().into_iter().flatten();
        let own = members.filter(|member| member["name"] == view["node"]);
        let mut addresses = own.filter_map(|member| member["addresses"][0].as_str());
        let address = addresses.next().map(str::to_owned);
        address
            .filter(|address| self.old_address.as_ref() != Some(address))
            .ok_or_else(|| view.to_string())
    }
}

impl Deref for Node {
    type Target = Endpoint;

    fn deref(&self) -> &Endpoint {
        &self.endpoint
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // It may have ended by itself.
            child.kill().ok();
            child.wait().ok();
        }
        if std::thread::panicking() {
            self.show_log();
        }
    }
}

impl Node {
    #[expect(clippy::print_stderr, reason = "a failing test shows what its nodes said")]
    fn show_log(&mut self) {
        let Some(folder) = self.folder.take() else { return };
        let output = self.log();
        let skipped = output.lines().count().saturating_sub(LOG_LINES);
        let last: Vec<&str> = output.lines().skip(skipped).collect();
        let name = &self.name;
        let kept = folder.keep();
        eprintln!("--- log of {name}, kept whole in {}\n{}", kept.display(), last.join("\n"));
    }
}

/// Returns the string in a JSON value.
///
/// # Panics
/// When the value is not a string.
pub fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text")).to_owned()
}
