//! The terminal of the person who watches the demo. Without one, nothing waits.

use std::io::IsTerminal as _;

use nexus_node_cli::out::Out;
use tokio::sync::mpsc;

pub(super) struct Viewer<'a> {
    out: &'a mut Out,
    opens_browser: bool,
    /// The presses of Enter; `None` without a terminal.
    enter: Option<mpsc::Receiver<()>>,
    /// The steps that have happened.
    steps: Vec<String>,
    /// The action that Enter takes.
    asked: Option<String>,
}

impl<'a> Viewer<'a> {
    pub(super) fn new(out: &'a mut Out, opens_browser: bool) -> Self {
        let has_terminal = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
        let enter = (has_terminal && !out.is_json()).then(read_lines);
        Self { out, opens_browser, enter, steps: Vec::new(), asked: None }
    }

    pub(super) fn is_present(&self) -> bool {
        self.enter.is_some()
    }

    pub(super) fn into_steps(self) -> Vec<String> {
        self.steps
    }

    pub(super) fn note(&mut self, text: &str) {
        if !self.out.is_json() {
            self.out.line(text);
        }
    }

    /// Reports a step that has happened.
    pub(super) fn step(&mut self, text: &str) {
        self.note(text);
        self.steps.push(text.trim().to_owned());
    }

    pub(super) fn open(&mut self, link: &str) {
        let may_open = self.opens_browser && nexus_node_config::has_display();
        if may_open && open::that_detached(link).is_ok() {
            self.note("Opening the web UI. If no browser appears, open this link:");
        } else {
            self.note("To watch in the web UI, open this link on this machine. It works once:");
        }
        self.note(link);
    }

    /// Names the viewer's next action, unless it is the same as before.
    pub(super) fn ask(&mut self, action: Option<String>) {
        let Some(enter) = &mut self.enter else { return };
        if action == self.asked {
            return;
        }

        // A press from before the question is no answer.
        while enter.try_recv().is_ok() {}
        if let Some(action) = &action {
            self.out.line(&format!("\n{action} in the web UI, or press Enter."));
        }
        self.asked = action;
    }

    /// Waits until the viewer answers a question with Enter.
    pub(super) async fn pressed_enter(&mut self) {
        if self.asked.is_some()
            && let Some(enter) = &mut self.enter
            && enter.recv().await.is_some()
        {
            return;
        }
        std::future::pending::<()>().await;
    }

    pub(super) fn invite_to_look_around(&mut self) {
        if self.is_present() {
            self.note(
                "\nThe nodes keep running, so that you can look around. Ctrl-C ends the demo.",
            );
        }
    }
}

/// Reads standard input on a thread of its own, which unlike tokio's does not delay the exit.
fn read_lines() -> mpsc::Receiver<()> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        for _line in std::io::stdin().lines().map_while(Result::ok) {
            // A full channel already has a press.
            sender.try_send(()).ok();
        }
    });
    receiver
}
