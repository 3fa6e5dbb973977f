//! A private session bus with a fake notification service, and GNOME's session manager.
#![expect(clippy::disallowed_types, reason = "zbus makes a map of interfaces")]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Child;
use std::sync::{Arc, Mutex};

use zbus::OwnedVariant;
use zbus::object_server::SignalEmitter;

use crate::logind::start_daemon;
use crate::process::TIMEOUT;
use crate::wait;

const PATH: &str = "/org/freedesktop/Notifications";
const INHIBIT_SUSPEND: u32 = 4;

/// The titles and bodies of the notifications. The id of each is its position, from 1.
type Shown = Arc<Mutex<Vec<(String, String)>>>;

struct Service(Shown);

#[expect(clippy::too_many_arguments, reason = "the specification of Notify has eight")]
#[zbus::interface(name = "org.freedesktop.Notifications")]
impl Service {
    fn get_capabilities(&self) -> Vec<String> {
        vec!["actions".to_owned(), "body-markup".to_owned()]
    }

    fn notify(
        &self,
        _program: &str,
        _replaces: u32,
        _icon: &str,
        title: &str,
        body: &str,
        _actions: Vec<String>,
        _hints: BTreeMap<String, OwnedVariant>,
        _expiry: i32,
    ) -> u32 {
        let mut shown = self.0.lock().unwrap();
        shown.push((title.to_owned(), body.to_owned()));
        u32::try_from(shown.len()).unwrap()
    }

    #[zbus(signal)]
    async fn action_invoked(emitter: &SignalEmitter<'_>, id: u32, action: &str)
    -> zbus::Result<()>;
}

/// The bus names of the programs that have inhibited a suspend.
type Inhibitors = Arc<Mutex<Vec<String>>>;

struct SessionManager(Inhibitors);

#[zbus::interface(name = "org.gnome.SessionManager")]
impl SessionManager {
    fn inhibit(
        &self,
        #[zbus(header)] header: zbus::message::Header<'_>,
        _program: &str,
        _window: u32,
        _reason: &str,
        flags: u32,
    ) -> u32 {
        let sender = if flags & INHIBIT_SUSPEND != 0 { header.sender() } else { None };
        self.0.lock().unwrap().extend(sender.map(ToString::to_string));
        1
    }
}

/// A desktop that records its notifications and inhibitors.
#[derive(Debug)]
pub struct Desktop {
    daemon: Child,
    address: String,
    connection: zbus::Connection,
    shown: Shown,
    inhibitors: Inhibitors,
}

impl Drop for Desktop {
    fn drop(&mut self) {
        self.daemon.kill().ok();
        self.daemon.wait().ok();
    }
}

impl Desktop {
    /// Starts one in a folder; `None` without `dbus-daemon`.
    pub async fn start(folder: &Path) -> Option<Self> {
        let (daemon, address) = start_daemon(folder).await?;
        let shown = Shown::default();
        let builder = zbus::connection::Builder::address(address.as_str());
        let builder = builder.name("org.freedesktop.Notifications");
        let builder = builder.serve_at(PATH, Service(Arc::clone(&shown)));
        let inhibitors = Inhibitors::default();
        let manager = SessionManager(Arc::clone(&inhibitors));
        let builder = builder.name("org.gnome.SessionManager");
        let builder = builder.serve_at("/org/gnome/SessionManager", manager);
        let connection = builder.build().await.unwrap();
        Some(Self { daemon, address, connection, shown, inhibitors })
    }

    /// Returns the environment variables that make a node use this desktop.
    pub fn variables(&self) -> Vec<(String, String)> {
        let variables =
            [("DBUS_SESSION_BUS_ADDRESS", self.address.as_str()), ("NEXUS_DESKTOP", "on")];
        variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }

    /// Waits for at least `count` notifications, and returns the titles and bodies of all.
    pub async fn wait_for(&self, count: usize) -> Vec<(String, String)> {
        wait::until("desktop notifications", TIMEOUT, async || {
            let shown = self.shown.lock().unwrap().clone();
            if shown.len() >= count { Ok(shown) } else { Err(format!("{shown:?}")) }
        })
        .await
    }

    /// Returns whether a suspend is inhibited. As in GNOME, that ends with the caller's connection.
    pub async fn stays_awake(&self) -> bool {
        let bus = Some("org.freedesktop.DBus");
        let names = self.inhibitors.lock().unwrap().clone();
        for name in names {
            let asked = self.connection.call_method(
                bus,
                "/org/freedesktop/DBus",
                bus,
                "NameHasOwner",
                &name,
            );
            if asked.await.unwrap().body().deserialize::<bool>().unwrap() {
                return true;
            }
        }
        false
    }

    /// Clicks a notification, by its position from 1.
    pub async fn click(&self, id: u32) {
        let emitter = SignalEmitter::new(&self.connection, PATH).unwrap();
        Service::action_invoked(&emitter, id, "default").await.unwrap();
    }
}
