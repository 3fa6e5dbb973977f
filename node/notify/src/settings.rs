//! The notification settings of this machine: its commands, and its desktop.

use std::path::Path;

use nexus_contract::ApiError;
use nexus_rt::{Jobs, JsonFile};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};

/// The file in the data folder.
const FILE: &str = "notifications.json";

/// The contents of the file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Settings {
    /// The commands of all people, oldest first.
    pub(crate) commands: Vec<CommandTarget>,
    /// The number of the last command that was added.
    pub(crate) last_number: u64,
    /// True if desktop notifications were turned off.
    pub(crate) desktop_off: bool,
    /// The person who turned desktop notifications on. The default is the node's user.
    pub(crate) desktop_person: Option<String>,
}

/// A command that is run for each notification.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CommandTarget {
    pub(crate) number: u64,
    pub(crate) person: String,
    /// The text for the shell, which may contain secrets.
    pub(crate) command: String,
    /// The base URL of the links.
    pub(crate) link: String,
    pub(crate) no_text: bool,
}

impl std::fmt::Debug for CommandTarget {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("CommandTarget").field("number", &self.number).finish_non_exhaustive()
    }
}

/// The settings, and their file.
#[derive(Debug)]
pub(crate) struct SettingsStore {
    /// The file, which is locked during a change.
    file: Mutex<JsonFile<Settings>>,
    current: watch::Sender<Settings>,
}

impl SettingsStore {
    /// Loads the settings from the data folder.
    pub(crate) fn open(data: &Path) -> Self {
        let file = JsonFile::<Settings>::new(data.join(FILE));
        let current = watch::Sender::new(file.load().unwrap_or_default());
        Self { file: Mutex::new(file), current }
    }

    /// Returns the current settings.
    pub(crate) fn get(&self) -> Settings {
        self.current.borrow().clone()
    }

    /// Returns a channel that signals each change.
    pub(crate) fn changes(&self) -> watch::Receiver<Settings> {
        self.current.subscribe()
    }

    /// Changes the settings. They take effect once they are saved.
    pub(crate) async fn change<T>(
        &self,
        jobs: &Jobs,
        change: impl FnOnce(&mut Settings) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let locked = self.file.lock().await;
        let mut settings = self.get();
        let result = change(&mut settings)?;
        let file = JsonFile::clone(&locked);
        let saved = settings.clone();
        let saving = jobs.blocking("save notifications", move || file.save(&saved)).await;
        let saving = saving.map_err(ApiError::internal)?;
        saving.map_err(|error| ApiError::internal(format!("cannot save {FILE}: {error}")))?;
        self.current.send_replace(settings);
        Ok(result)
    }
}
