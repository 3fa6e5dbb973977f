//! Captures what the nodes log, and their panics.
//!
//! `cargo test` runs all tests in one process, which has only one subscriber. Each test has a
//! runtime of its own, so lines are told apart by the runtime that wrote them.

use std::io::Write;
use std::sync::{Mutex, Once};

use nexus_rt::lock;
use tokio::runtime::{Handle, Id};

/// The log filter of `nexus up`.
const FILTER: &str = "info,openraft=error,openraft::raft::raft_inner=off,rmcp=off";

/// All lines of this process. Lines from threads outside a runtime count for every test.
static LINES: Mutex<Vec<(Option<Id>, String)>> = Mutex::new(Vec::new());

/// Starts capturing, unless another test already has.
pub(crate) fn capture() {
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        tracing_subscriber::fmt()
            .with_env_filter(FILTER)
            .with_ansi(false)
            .with_writer(|| Recorder)
            .init();
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            record(format!("{panic}\n"));
            report(panic);
        }));
    });
}

/// Returns what all nodes of the running test have logged.
pub(crate) fn text() -> String {
    let own = Handle::current().id();
    let lines = lock(&LINES);
    let lines = lines.iter().filter(|(runtime, _)| runtime.is_none_or(|id| id == own));
    lines.map(|(_, line)| line.as_str()).collect()
}

fn record(line: String) {
    let runtime = Handle::try_current().ok().map(|handle| handle.id());
    lock(&LINES).push((runtime, line));
}

struct Recorder;

impl Write for Recorder {
    #[expect(clippy::print_stderr, reason = "the test runner shows the log of a failing test")]
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let line = String::from_utf8_lossy(bytes).into_owned();
        eprint!("{line}");
        record(line);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
