//! The guide that `nexus demo` shows above every page.
//!
//! The demo's process tells the story and owns the nodes. It exchanges two files with the node
//! whose web UI is open: the current scene, and the scene whose button was pressed. So the web UI
//! itself can neither start nor stop a machine.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use maud::{Markup, html};
use nexus_contract::ApiError;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::address::Form;
use crate::pages::{self, Outcome};
use crate::strings::demo as strings;
use crate::ui::{self, Tone};
use crate::visit::Visit;

/// The value of `do` in the guide's form.
pub(crate) const ACTION: &str = "demo";
const SCENE_FILE: &str = "demo-scene.json";
const PRESSED_FILE: &str = "demo-pressed";
/// The longest wait for the next scene after a press. Afterwards, the page updates by itself.
const SCENE_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A part of the demo's story.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scene {
    /// The viewer can start the meeting.
    Ready,
    /// The agents hold it.
    Meeting,
    /// The laptop works on the task, and the viewer can turn it off.
    Working,
    /// The other machines have yet to finish the task.
    Offline,
    /// The viewer can merge it.
    Review,
    /// The laptop is back, and has the merge.
    Merged,
}

impl Scene {
    fn id(self) -> String {
        format!("{self:?}")
    }

    /// Returns the text, and the label of the button.
    fn words(self) -> (&'static str, Option<&'static str>) {
        match self {
            Self::Ready => (strings::ready(), Some(strings::start_meeting())),
            Self::Meeting => (strings::meeting(), None),
            Self::Working => (strings::working(), Some(strings::turn_off())),
            Self::Offline => (strings::offline(), None),
            Self::Review => (strings::review(), None),
            Self::Merged => (strings::merged(), None),
        }
    }
}

/// A scene, and the path of the page that shows it.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shown {
    scene: Scene,
    page: String,
}

/// The guide's files in a node's data folder.
#[derive(Debug)]
pub struct Guide {
    data: PathBuf,
}

impl Guide {
    /// Returns the guide of a data folder. It is hidden until it has a scene.
    pub fn of(data: &Path) -> Self {
        Self { data: data.to_owned() }
    }

    /// Shows a scene.
    ///
    /// # Errors
    /// If its file cannot be written.
    pub fn show(&self, scene: Scene, page: &str) -> io::Result<()> {
        let shown = serde_json::to_vec(&Shown { scene, page: page.to_owned() })?;
        nexus_rt::write_atomic(&self.data.join(SCENE_FILE), &shown, 0o600)
    }

    /// Waits until the viewer has pressed a scene's button.
    pub async fn pressed(&self, scene: Scene) {
        while !fs::read_to_string(self.data.join(PRESSED_FILE)).is_ok_and(|id| id == scene.id()) {
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) fn shown(&self) -> Option<Shown> {
        serde_json::from_slice(&fs::read(self.data.join(SCENE_FILE)).ok()?).ok()
    }
}

/// Renders the guide, if this node belongs to a demo.
pub(crate) fn render(visit: &Visit<'_>) -> Markup {
    let guide = Guide::of(&visit.node().context.data);
    let Some(Shown { scene, page }) = guide.shown() else { return html! {} };
    let (text, button) = scene.words();
    html! {
        form #demo.(Tone::Active.class()) method="post" action="/" data-scene=(scene.id()) {
            p role="status" { b { (strings::title()) } " " (text) }
            @if scene != Scene::Ready && page != visit.address.path() {
                a.button href=(page) {
                    @if scene == Scene::Meeting { (strings::open_meeting()) }
                    @else { (strings::open_task()) }
                }
            }
            @if let Some(label) = button {
                (ui::hidden("scene", &scene.id()))
                button.primary name="do" value=(ACTION) { (label) }
            }
        }
    }
}

/// Records a press of the button, and leads to the page of the next scene.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let guide = Guide::of(&visit.node().context.data);
    let current = || guide.shown().ok_or_else(|| pages::unknown_action(ACTION));
    let scene = current()?.scene;
    // An outdated tab must not press the button of a later scene.
    if scene.id() == form.get("scene") {
        fs::write(guide.data.join(PRESSED_FILE), scene.id())
            .map_err(|error| ApiError::internal(error.to_string()))?;
        let deadline = Instant::now() + SCENE_TIMEOUT;
        while current()?.scene == scene && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(Outcome::Redirect(current()?.page))
}
