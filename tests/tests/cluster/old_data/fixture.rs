//! Unpacks the fixtures in `tests/fixtures`, and starts today's binary on their data folders.

use std::fmt;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nexus_rt::Timings;
use nexus_tests::command;
use nexus_tests::process::{Node, Setup, TIMEOUT};
use nexus_tests::udp_proxy::claim_ports;
use nexus_tests::wait;
use serde_json::Value;

/// The login name on the machines of the fixtures.
pub(super) const OWNER: &str = "anna";
/// The most nodes in one fixture.
const NODES_MAX: usize = 3;
/// The release that had neither an outbox nor backups.
const FIRST_RELEASE: &str = "0.1.0";

/// The fixtures that each release has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// `desk`, after a clean stop.
    Single,
    /// Three killed voters with unequal logs: `desk` led, and `mini` is furthest behind.
    Cluster,
    /// The voter `desk`, and the learner `lap` with queued writes.
    Outbox,
    /// The file `backup.tar`.
    Backup,
}

impl Kind {
    fn file_name(self) -> &'static str {
        match self {
            Self::Single => "single.tar.gz",
            Self::Cluster => "cluster.tar.gz",
            Self::Outbox => "outbox.tar.gz",
            Self::Backup => "backup.tar.gz",
        }
    }
}

/// An unpacked fixture.
#[derive(Debug)]
pub(super) struct Fixture {
    /// The content of `expected.json`: what the release said about this data.
    pub(super) expected: Value,
    name: String,
    folder: tempfile::TempDir,
    clock_ahead: Option<Duration>,
    has_test_timers: bool,
    addresses: Vec<SocketAddr>,
    _claims: Vec<TcpListener>,
}

impl fmt::Display for Fixture {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.name)
    }
}

fn fixtures_folder() -> PathBuf {
    command::clients().with_file_name("fixtures")
}

/// Returns the versions of all releases, oldest first.
pub(crate) fn releases() -> Vec<String> {
    let folders = std::fs::read_dir(fixtures_folder()).unwrap();
    let mut versions: Vec<String> =
        folders.map(|folder| folder.unwrap().file_name().into_string().unwrap()).collect();
    versions.sort_by_key(|version| {
        version.split('.').map(|number| number.parse().unwrap()).collect::<Vec<u32>>()
    });
    assert_eq!(versions[0], FIRST_RELEASE, "fixtures are never removed");
    versions
}

impl Fixture {
    /// Unpacks the fixture of each release in turn. A missing file fails the test.
    pub(super) fn all(kind: Kind) -> impl Iterator<Item = Self> {
        let mut versions = releases();
        if matches!(kind, Kind::Outbox | Kind::Backup) {
            versions.retain(|version| version != FIRST_RELEASE);
        }
        versions.into_iter().map(move |version| Self::unpack(&version, kind, &command::scratch()))
    }

    /// Unpacks one fixture into a new folder in `parent`.
    #[expect(clippy::print_stderr, reason = "a failing test shows which fixture it had reached")]
    pub(super) fn unpack(version: &str, kind: Kind, parent: &Path) -> Self {
        let name = format!("{version}/{}", kind.file_name());
        eprintln!("opening {name}");
        let folder = tempfile::Builder::new().prefix("fixture-").tempdir_in(parent).unwrap();
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(fixtures_folder().join(&name)).arg("-C").arg(folder.path());
        assert!(tar.status().unwrap().success(), "{tar:?}");

        let expected = std::fs::read(folder.path().join("expected.json")).unwrap();
        let expected = serde_json::from_slice(&expected).unwrap();
        let (addresses, _claims) = claim_ports(NODES_MAX);
        Self {
            expected,
            name,
            folder,
            clock_ahead: None,
            has_test_timers: false,
            addresses,
            _claims,
        }
    }

    /// Sets the clocks of the nodes forward.
    pub(super) fn opened_after(mut self, time: Duration) -> Self {
        self.clock_ahead = Some(time);
        self
    }

    /// Gives the nodes the timers of tests.
    pub(super) fn with_test_timers(mut self) -> Self {
        self.has_test_timers = true;
        self
    }

    /// Returns the folder that has a data folder under the name of each node.
    pub(super) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Returns nodes on these data folders, which have not started.
    pub(super) fn nodes<const COUNT: usize>(&self, names: [&str; COUNT]) -> [Node; COUNT] {
        std::array::from_fn(|at| {
            let data = self.path().join(names[at]);
            shorten_elections(&data);
            let mut setup = Setup {
                settings: Value::Null,
                cluster: Some(self.addresses[at].to_string()),
                variables: self.variables(),
                ..Setup::default()
            };

            // Nothing listens on the stored addresses.
            for seed in self.addresses[..COUNT].iter().filter(|it| **it != self.addresses[at]) {
                setup.arguments.extend(["--seed".to_owned(), seed.to_string()]);
            }
            if self.has_test_timers {
                setup.variables.push((Timings::SPEED_VARIABLE.into(), "1".into()));
            }
            if let Some(time) = self.clock_ahead {
                // The folder for a backup does not exist yet.
                std::fs::create_dir_all(&data).unwrap();
                std::fs::write(data.join("clock-ahead"), time.as_millis().to_string()).unwrap();
                setup.binary = Some(command::conformance_binary().unwrap());
            }
            Node::with(names[at], Setup { data: Some(data), ..setup })
        })
    }

    /// Returns an environment in which a stored worker finds none of the developer's agents.
    fn variables(&self) -> Vec<(String, String)> {
        let home = self.path().display().to_string();
        let variables = [("HOME", home.as_str()), ("USER", OWNER), ("PATH", "/usr/bin:/bin")];
        variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }
}

impl Drop for Fixture {
    #[expect(clippy::print_stderr, reason = "a failing test shows where its data is")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.folder.disable_cleanup(true);
            eprintln!("--- the data of {self} is kept in {}", self.path().display());
        }
    }
}

/// Replaces the slow timing that the fixtures were made with.
fn shorten_elections(data: &Path) {
    let path = data.join("settings.json");
    if let Ok(settings) = std::fs::read_to_string(&path) {
        std::fs::write(path, settings.replace("relaxed", "wired")).unwrap();
    }
}

/// Starts a node. A folder that was killed on another machine needs `--moved`.
pub(super) async fn start(node: &mut Node) {
    node.start(&["--moved"]).await;
}

/// Waits until a node can read and write.
pub(super) async fn wait_until_writable(node: &Node) {
    let what = format!("{} that can write", node.name());
    wait::until(&what, TIMEOUT, async || node.http().get("/ready").await).await;
}
