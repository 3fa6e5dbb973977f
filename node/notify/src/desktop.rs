//! Desktop notifications: `org.freedesktop.Notifications` on Linux, and the Notification Center on
//! macOS.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::process::Stdio;
use std::sync::Mutex;

use futures::StreamExt as _;
use nexus_node_config::Desktop;
use nexus_rt::Jobs;
use tokio::process::Command;
use zbus::{Proxy, Variant};

use crate::attempt::{Failure, TIMEOUT};
use crate::notice::Notice;
use crate::webhook::escape_markup;

/// The name of the service on the session bus, and of its interface.
const SERVICE: &str = "org.freedesktop.Notifications";
const SERVICE_PATH: &str = "/org/freedesktop/Notifications";
/// The action of a click on a notification.
const CLICK: &str = "default";
/// The number of notifications whose links are kept for a click.
const LINKS_MAX: usize = 256;
/// The `AppleScript` that shows its two arguments.
const SCRIPT: &str =
    "on run argv\ndisplay notification (item 2 of argv) with title (item 1 of argv)\nend run";

/// A desktop that can show notifications.
#[derive(Debug)]
pub(crate) enum Connection {
    /// A notification service on the session bus.
    SessionBus(Box<Service>),
    /// The Notification Center.
    NotificationCenter,
}

/// A notification service on the session bus.
#[derive(Debug)]
pub(crate) struct Service {
    proxy: Proxy<'static>,
    /// True if the service interprets markup in a notification's body.
    has_markup: bool,
    /// The links of the last notifications, by their ids.
    links: Mutex<BTreeMap<u32, String>>,
}

impl Connection {
    /// Connects to a desktop. Fails if its session bus has no notification service.
    pub(crate) async fn open(desktop: &Desktop) -> Result<Self, Failure> {
        match desktop {
            Desktop::SessionBus(address) => {
                let service = on_bus(Box::pin(Service::connect(address))).await?;
                Ok(Self::SessionBus(Box::new(service)))
            }
            Desktop::NotificationCenter => Ok(Self::NotificationCenter),
        }
    }

    /// Shows a notification.
    pub(crate) async fn send(&self, notice: &Notice) -> Result<(), Failure> {
        match self {
            Self::SessionBus(service) => on_bus(Box::pin(service.notify(notice))).await,
            Self::NotificationCenter => {
                let shown = tokio::time::timeout(TIMEOUT, Box::pin(show_on_macos(notice))).await;
                shown.unwrap_or_else(|_elapsed| Err(Failure::timed_out()))
            }
        }
    }

    /// Opens the link of each notification that is clicked. Returns when the connection is lost.
    pub(crate) async fn follow_clicks(&self, jobs: &Jobs) {
        let Self::SessionBus(service) = self else { return std::future::pending().await };
        let Ok(mut clicks) = service.proxy.receive_signal("ActionInvoked").await else { return };
        while let Some(click) = clicks.next().await {
            let Ok((id, _action)) = click.body().deserialize::<(u32, String)>() else { continue };
            let Some(link) = nexus_rt::lock(&service.links).remove(&id) else { continue };
            let opened = jobs.blocking("open a link", move || open::that_detached(link)).await;
            if let Ok(Err(error)) = opened {
                tracing::warn!(%error, "cannot open the link of a notification");
            }
        }
    }
}

impl Service {
    async fn connect(address: &str) -> zbus::Result<Self> {
        let bus = zbus::connection::Builder::address(address).build().await?;
        let proxy = Proxy::new(&bus, SERVICE, SERVICE_PATH, SERVICE).await?;
        let capabilities: Vec<String> = proxy.call("GetCapabilities", &()).await?;
        let has_markup = capabilities.iter().any(|name| name == "body-markup");
        Ok(Self { proxy, has_markup, links: Mutex::default() })
    }

    async fn notify(&self, notice: &Notice) -> zbus::Result<()> {
        // The title is never markup.
        let title = notice.title.as_str();
        let body = if self.has_markup { escape_markup(&notice.text) } else { notice.text.clone() };
        let actions = vec![CLICK, "Open"];
        let hints = BTreeMap::<&str, Variant<'_>>::new();
        let replaces = 0_u32;
        let icon = "";
        let expiry = -1_i32;
        let arguments = ("nexus", replaces, icon, title, body, actions, hints, expiry);
        let id: u32 = self.proxy.call("Notify", &arguments).await?;
        let mut links = nexus_rt::lock(&self.links);
        if links.len() >= LINKS_MAX {
            links.pop_first();
        }
        links.insert(id, notice.link.clone());
        Ok(())
    }
}

/// Makes a call on the session bus, with a timeout.
async fn on_bus<T>(call: impl Future<Output = zbus::Result<T>>) -> Result<T, Failure> {
    match tokio::time::timeout(TIMEOUT, call).await {
        Ok(result) => result.map_err(|error| Failure::transient(&format!("D-Bus: {error}"))),
        Err(_elapsed) => Err(Failure::timed_out()),
    }
}

/// Runs the first of [`macos_programs`] that is installed.
async fn show_on_macos(notice: &Notice) -> Result<(), Failure> {
    for (program, arguments) in macos_programs(notice) {
        let mut command = Command::new(program);
        command.args(arguments).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        return match command.status().await {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(Failure::transient(&format!("{program} failed: {status}"))),
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => Err(Failure::transient(&format!("cannot run {program}: {error}"))),
        };
    }
    Err(Failure::permanent("cannot find terminal-notifier or osascript"))
}

/// Returns the programs that show a notification, with their arguments. Only the first one can open
/// a link.
fn macos_programs(notice: &Notice) -> [(&'static str, Vec<String>); 2] {
    let title = notice.title.as_str();
    let body = notice.body();
    // terminal-notifier removes this backslash, and then takes no value as an option or a list.
    let quoted_title = format!("\\{title}");
    let quoted_body = format!("\\{body}");
    let link = notice.link.as_str();
    let notifier = ["-title", &quoted_title, "-message", &quoted_body, "-open", link];
    [
        ("terminal-notifier", notifier.map(str::to_owned).into()),
        ("osascript", ["-e", SCRIPT, "--", title, body].map(str::to_owned).into()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notice::tests::{STYLE, item};

    #[test]
    fn text_is_an_argument_and_never_part_of_the_script() {
        let text = "-e \" & beep & \"";
        let notice = Notice::of(&[item("a", text)], STYLE);
        let [(_, notifier), (_, osascript)] = macos_programs(&notice);
        assert_eq!(osascript, ["-e", SCRIPT, "--", &notice.title, text]);
        assert_eq!(notifier[3], format!("\\{text}"));
    }
}
