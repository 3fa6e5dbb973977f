//! The desktop on which a node shows notifications.

use std::path::Path;

use nexus_adapter::environment::variable as environment;
use nexus_rt::platform;

/// The way in which a node reaches its user's desktop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Desktop {
    /// Through the D-Bus session bus at this address.
    SessionBus(String),
    /// Through the Notification Center of macOS.
    NotificationCenter,
}

impl Desktop {
    /// Returns the desktop that the environment names, unless `NEXUS_DESKTOP` is `off`.
    pub(crate) fn from_environment() -> Option<Self> {
        if environment("NEXUS_DESKTOP").is_some_and(|value| value == "off") {
            return None;
        }
        if platform::HAS_NOTIFICATION_CENTER {
            return Some(Self::NotificationCenter);
        }
        let user_bus = || {
            let socket = Path::new(&environment("XDG_RUNTIME_DIR")?).join("bus");
            socket.exists().then(|| format!("unix:path={}", socket.display()))
        };
        environment("DBUS_SESSION_BUS_ADDRESS").or_else(user_bus).map(Self::SessionBus)
    }
}
