//! The signals that stop the process: Ctrl-C, SIGTERM and SIGHUP.
//!
//! One listener lives for the whole process, because a signal without a listener is lost.

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Listens for stop signals, and buffers one that arrives between waits.
#[derive(Debug)]
pub(crate) struct Signals {
    kinds: [Option<Signal>; 3],
}

impl Signals {
    /// Installs the handlers. From now on, a signal no longer ends the process by itself.
    pub(crate) fn listen() -> Self {
        let kinds = [("SIGINT", SignalKind::interrupt()), ("SIGTERM", SignalKind::terminate())];
        let listen = |(name, kind)| {
            let listened = signal(kind);
            listened.inspect_err(|error| tracing::warn!("{name} cannot be awaited: {error}"))
        };
        let [interrupt, terminate] = kinds.map(|kind| listen(kind).ok());
        let hangup = (!ignores_hangup()).then(|| listen(("SIGHUP", SignalKind::hangup())).ok());
        Self { kinds: [interrupt, terminate, hangup.flatten()] }
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) {
        let [interrupt, terminate, hangup] = &mut self.kinds;
        tokio::select! {
            () = received(interrupt) => {}
            () = received(terminate) => {}
            () = received(hangup) => {}
        }
    }
}

/// Returns whether the node was started to outlive its terminal, as with `nohup`. A handler would
/// undo that, so none is installed if the answer is unknown.
fn ignores_hangup() -> bool {
    nexus_rt::platform::ignores_hangup().unwrap_or(true)
}

async fn received(kind: &mut Option<Signal>) {
    let next = match kind {
        Some(kind) => kind.recv().await,
        None => None,
    };
    if next.is_none() {
        // This signal has no handler, but the others may.
        std::future::pending::<()>().await;
    }
}

/// Ends the process at once, without an orderly stop.
#[expect(clippy::exit, reason = "the user asked a second time, and does not want to wait")]
pub(crate) fn exit_immediately() -> ! {
    tracing::warn!("second signal: stopping at once");
    nexus_rt::console::stderr().finish();
    std::process::exit(130);
}
