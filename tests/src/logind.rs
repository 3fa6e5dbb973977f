//! A system bus with a fake systemd-logind, which announces sleep to one node.
#![expect(clippy::disallowed_types, reason = "zbus makes a map of interfaces")]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::{Arc, Mutex};

use nexus_rt::Jobs;
use zbus::OwnedFd;
use zbus::object_server::SignalEmitter;

use crate::process::TIMEOUT;
use crate::wait;

/// A fake logind that grants delay inhibitors and announces sleep.
#[derive(Default)]
struct Logind {
    /// Our ends of the inhibitors that the node holds.
    held: Arc<Mutex<Vec<UnixStream>>>,
}

#[zbus::interface(name = "org.freedesktop.login1.Manager")]
impl Logind {
    fn inhibit(&self, what: &str, _who: &str, _why: &str, mode: &str) -> OwnedFd {
        let (ours, theirs) = UnixStream::pair().unwrap();
        // A busy worker's lock on idle sleep does not delay a closed lid.
        if (what, mode) != ("idle", "block") {
            assert_eq!((what, mode), ("sleep", "delay"));
            self.held.lock().unwrap().push(ours);
        }
        std::os::fd::OwnedFd::from(theirs).into()
    }

    #[zbus(signal)]
    async fn prepare_for_sleep(emitter: &SignalEmitter<'_>, start: bool) -> zbus::Result<()>;
}

/// A machine's system bus, with its logind.
#[derive(Debug)]
pub struct SystemBus {
    daemon: Child,
    address: String,
    connection: zbus::Connection,
    held: Arc<Mutex<Vec<UnixStream>>>,
    jobs: Jobs,
}

impl Drop for SystemBus {
    fn drop(&mut self) {
        self.daemon.kill().ok();
        self.daemon.wait().ok();
    }
}

/// Starts a private bus in a folder, and returns its address; `None` without `dbus-daemon`.
pub(crate) async fn start_daemon(folder: &Path) -> Option<(Child, String)> {
    let socket = folder.join("bus");
    let config = folder.join("bus.conf");
    let address = format!("unix:path={}", socket.display());
    let text = format!(
        "<busconfig><type>session</type><listen>{address}</listen><policy context=\"default\">\
             <allow user=\"*\"/><allow own=\"*\"/><allow send_destination=\"*\"/>\
             <allow receive_sender=\"*\"/></policy></busconfig>"
    );
    std::fs::write(&config, text).unwrap();
    let option = format!("--config-file={}", config.display());
    let daemon = Command::new("dbus-daemon").args([&option, "--nofork"]).spawn().ok()?;
    // The socket exists a moment before the daemon listens on it.
    wait::until("the bus", TIMEOUT, async || tokio::net::UnixStream::connect(&socket).await).await;
    Some((daemon, address))
}

impl SystemBus {
    /// Starts one; `None` where there is no D-SystemBus.
    pub async fn start(folder: &Path) -> Option<Self> {
        let (daemon, address) = start_daemon(folder).await?;
        let logind = Logind::default();
        let held = Arc::clone(&logind.held);
        let builder = zbus::connection::Builder::address(address.as_str());
        let builder = builder.name("org.freedesktop.login1");
        let builder = builder.serve_at("/org/freedesktop/login1", logind);
        let connection = builder.build().await.unwrap();
        Some(Self { daemon, address, connection, held, jobs: Jobs::new() })
    }

    /// Returns the environment variable that makes a node use this bus.
    pub fn variable(&self) -> (String, String) {
        ("DBUS_SYSTEM_BUS_ADDRESS".to_owned(), self.address.clone())
    }

    /// Waits until the node holds an inhibitor.
    pub async fn wait_for_inhibitor(&self) {
        wait::until("a node that wants notice", TIMEOUT, async || {
            let mut held = self.held.lock().unwrap();
            // The inhibitor of a killed node is closed.
            held.retain_mut(|inhibitor| inhibitor.write(&[]).is_ok());
            if held.is_empty() { Err("nobody") } else { Ok(()) }
        })
        .await;
    }

    async fn say(&self, start: bool) {
        let emitter = SignalEmitter::new(&self.connection, "/org/freedesktop/login1").unwrap();
        Logind::prepare_for_sleep(&emitter, start).await.unwrap();
    }

    /// Announces that the machine has woken up.
    pub async fn wake_up(&self) {
        self.say(false).await;
    }

    /// Announces sleep, and waits until the node releases its inhibitor.
    pub async fn suspend(&self) {
        self.wait_for_inhibitor().await;
        let mut held = self.held.lock().unwrap().pop().unwrap();
        self.say(true).await;
        held.set_read_timeout(Some(TIMEOUT)).unwrap();
        let closed = self.jobs.blocking("sleep", move || held.read(&mut [0])).await.unwrap();
        assert_eq!(closed.unwrap(), 0, "the node never lets the machine sleep");
    }
}
