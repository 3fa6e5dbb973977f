//! Runs commands such as `nexus`, and captures their output.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

/// The interval between checks for a process's exit.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The timeout of [`run`].
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the binary under test: `NEXUS_BIN`, or else `nexus` in the target folder.
///
/// # Panics
/// When the binary is missing, with the command that builds it.
pub fn binary() -> PathBuf {
    if let Some(given) = std::env::var_os("NEXUS_BIN") {
        return given.into();
    }
    let binary = profile_folder().join("nexus");
    assert!(
        binary.exists(),
        "{} is not there: build it with `cargo build --all-targets`, or name it in NEXUS_BIN",
        binary.display()
    );
    binary
}

/// Returns the binary with the test hooks, beside the one under test.
///
/// # Errors
/// When the binary is missing, with the command that builds it.
pub fn conformance_binary() -> Result<PathBuf, String> {
    let binary = profile_folder().join("nexus-conformance");
    if binary.exists() {
        return Ok(binary);
    }
    Err(format!("{} is not there: build it with `cargo build --all-targets`", binary.display()))
}

/// Returns the folder for temporary test files. It is not under `/tmp`, where Codex refuses to
/// create its helper programs.
///
/// # Panics
/// When it cannot be made.
pub fn scratch() -> PathBuf {
    let folder = profile_folder().with_file_name("scratch");
    std::fs::create_dir_all(&folder).expect("the scratch folder can be made");
    folder
}

/// Returns `tests/clients`, the folder of the client scripts.
///
/// # Panics
/// When cargo does not run the tests.
pub fn clients() -> PathBuf {
    // Read at run time: a target folder may outlive the checkout that it was built in.
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo says where the tests are");
    Path::new(&package).join("clients")
}

/// Returns the folder in which `ops/test --install` installs third-party tools: the value of
/// `variable`, or else `name` in the cache.
///
/// # Errors
/// When there is no cache.
pub fn installed(variable: &str, name: &str) -> Result<PathBuf, String> {
    let cache = || {
        // ops/test-runner, which only Linux uses, moves the second variable to the first.
        let base = ["NEXUS_TEST_CACHE", "XDG_CACHE_HOME"].into_iter().find_map(std::env::var_os);
        let base = base.map(PathBuf::from);
        let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".cache"));
        Some(base.or_else(home)?.join("nexus").join(name))
    };
    let given = std::env::var_os(variable).map(PathBuf::from);
    given.or_else(cache).ok_or_else(|| "there is no home folder".to_owned())
}

/// Returns the profile's target folder, such as `target/debug`.
fn profile_folder() -> PathBuf {
    let own = std::env::current_exe().expect("a process knows its own program");
    // The test binary is …/debug/deps/cluster-0123456789abcdef.
    own.ancestors().nth(2).expect("tests run from the target folder").to_owned()
}

/// The exit status and output of a finished command.
#[derive(Debug, Clone)]
pub struct Output {
    /// The exit status.
    pub status: ExitStatus,
    /// The standard output.
    pub stdout: String,
    /// The standard error.
    pub stderr: String,
}

impl fmt::Display for Output {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{}\n--- standard output\n{}\n--- standard error\n{}",
            self.status, self.stdout, self.stderr
        )
    }
}

impl Output {
    /// Returns the exit code; −1 after a signal.
    pub fn code(&self) -> i32 {
        self.status.code().unwrap_or(-1)
    }

    /// Asserts that the command succeeded.
    ///
    /// # Panics
    /// When it failed, with its output.
    #[must_use]
    pub fn success(self) -> Self {
        assert!(self.status.success(), "{self}");
        self
    }

    /// Returns standard output as JSON.
    ///
    /// # Panics
    /// When the output is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self}"))
    }
}

/// A running command, killed on drop.
#[derive(Debug)]
pub struct Running {
    child: Child,
    folder: tempfile::TempDir,
    what: String,
}

impl Running {
    /// Starts a command with empty input, and captures its output in files.
    ///
    /// # Panics
    /// When it cannot be started.
    pub fn start(command: Command) -> Self {
        Self::with_stdin(command, b"")
    }

    /// Starts a command with this input, and captures its output in files.
    ///
    /// # Panics
    /// When it cannot be started.
    pub fn with_stdin(mut command: Command, input: &[u8]) -> Self {
        let folder = tempfile::tempdir_in(scratch()).expect("a folder can be made");
        let what = format!("{command:?}");
        let given = folder.path().join("stdin");
        std::fs::write(&given, input).expect("the input can be written");
        let child = command
            .stdin(std::fs::File::open(&given).expect("the input can be read"))
            .stdout(create(&folder.path().join("stdout")))
            .stderr(create(&folder.path().join("stderr")))
            .spawn()
            .unwrap_or_else(|error| panic!("{what} cannot be started: {error}"));
        Self { child, folder, what }
    }

    /// Returns its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns whether it still runs.
    ///
    /// # Panics
    /// When the process's status cannot be read.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("a child can be asked").is_none()
    }

    /// Returns what it has written to standard output.
    pub fn stdout(&self) -> String {
        read(&self.folder.path().join("stdout"))
    }

    /// Returns what it has written to standard error.
    pub fn stderr(&self) -> String {
        read(&self.folder.path().join("stderr"))
    }

    /// Waits for the command to exit.
    ///
    /// # Panics
    /// On timeout, with the output so far.
    pub async fn wait(mut self, limit: Duration) -> Output {
        let since = Instant::now();
        loop {
            let status = self.child.try_wait().expect("a child can be asked");
            if let Some(status) = status {
                return Output { status, stdout: self.stdout(), stderr: self.stderr() };
            }
            assert!(
                since.elapsed() < limit,
                "{} did not end within {} s\n--- standard output\n{}\n--- standard error\n{}",
                self.what,
                limit.as_secs(),
                self.stdout(),
                self.stderr()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Both fail harmlessly if the process has already exited.
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

/// Runs a command to completion.
///
/// # Panics
/// When it cannot be started or does not end within a minute.
pub async fn run(command: Command) -> Output {
    Running::start(command).wait(TIMEOUT).await
}

pub(crate) fn create(path: &Path) -> std::fs::File {
    std::fs::File::create(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

pub(crate) fn read(path: &Path) -> String {
    std::fs::read(path).map_or_else(
        |error| format!("({} cannot be read: {error})", path.display()),
        |bytes| String::from_utf8_lossy(&bytes).into_owned(),
    )
}
