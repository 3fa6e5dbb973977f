//! A viewer plays `nexus demo` in a browser. `ops/screenshot` makes the README's recording from it.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use nexus_tests::browser::Browser;
use nexus_tests::process::TIMEOUT;
use nexus_tests::terminal::Terminal;
use nexus_tests::{command, skip};
use tokio::time::Instant;

/// The time for which the recording stays on a state, so that a reader can take it in.
const READING_TIME: Duration = Duration::from_millis(1_500);

struct Viewer {
    browser: Browser,
    terminal: Terminal,
    recording: Option<Recording>,
}

/// Frames, whose names have their time in milliseconds.
struct Recording {
    folder: PathBuf,
    start: Instant,
}

impl Viewer {
    /// Starts the demo, and opens its link. Returns `None` if the test has to be skipped.
    async fn start() -> Option<Self> {
        if let Some(why) = Terminal::missing() {
            skip("the demo in a terminal", why);
            return None;
        }
        let started = Browser::start().await;
        let mut browser = started.map_err(|why| skip("the demo in a browser", why)).ok()?;

        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", "trap : INT; \"$0\" demo --no-open; echo ended $?; read -r line"]);
        shell.env("PATH", std::env::var_os("PATH").unwrap());
        let terminal = Terminal::start(shell.arg(command::binary()));
        terminal.shows("Turn laptop off").await;

        let screen = terminal.screen();
        browser.set_viewport((1100, 760), false);
        browser.open(screen.lines().find(|line| line.starts_with("http")).unwrap().trim());
        browser.wait_until_live();
        Some(Self { browser, terminal, recording: None })
    }

    fn record(&mut self) {
        let folder = std::env::var_os("NEXUS_TEST_SCREENSHOTS").map(PathBuf::from);
        self.recording = folder.map(|folder| Recording { folder, start: Instant::now() });
    }

    /// Waits until an element has these words. A recording runs meanwhile, and a little longer.
    fn sees(&mut self, selector: &str, words: &str) {
        if let Some(Recording { folder, start }) = &self.recording {
            let condition =
                format!("!!document.querySelector({selector:?})?.textContent.includes({words:?})");
            let mut end = Instant::now() + TIMEOUT;
            while Instant::now() < end {
                let name = format!("demo-{:06}.png", start.elapsed().as_millis());
                self.browser.screenshot_viewport(&folder.join(name));
                if self.browser.run(&condition) == true {
                    end = end.min(Instant::now() + READING_TIME);
                }
            }
        }
        self.browser.wait_for_text(selector, words);
    }

    fn switch(&mut self, machine: &str, to: &str) {
        let button = format!("#switch-{machine}");
        self.browser.wait_for_text(&button, &format!("Turn {machine} {to}"));
        self.browser.click(&button);
    }

    fn approve_the_task(&mut self) {
        self.browser.click("#demo-next");
        self.sees("#main", "tests/cart.sh");
        self.browser.click("#page-actions [popovertarget=approve]");
        self.browser.click("#approve button[value=accept]");
    }

    async fn end(self) {
        self.terminal.press(&["C-c"]);
        self.terminal.shows("ended 0").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn viewer_turns_a_machine_off_and_merges_the_work_of_both() {
    let Some(mut viewer) = Viewer::start().await else { return };
    viewer.record();
    viewer.sees("#demo-conversation", "cart on desk asks");

    let place = "JSON.stringify(document.querySelector('#switch-desk').getBoundingClientRect())";
    let first_place = viewer.browser.run(place);
    viewer.switch("laptop", "off");
    viewer.sees("#health", "Not responding");
    viewer.sees("#demo", "Approve the task");
    assert_eq!(viewer.browser.run(place), first_place);
    assert_eq!(viewer.browser.run("!document.querySelector('[popovertarget^=remove-]')"), true);
    viewer.approve_the_task();
    viewer.browser.wait_for_text("#demo", "Merged.");

    viewer.switch("laptop", "on");
    viewer.sees("#demo-proof", "each exactly once");
    assert_eq!(viewer.browser.errors(), [""; 0]);
    viewer.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_machine_can_be_turned_off_and_two_block_the_third() {
    let Some(mut viewer) = Viewer::start().await else { return };
    viewer.switch("desk", "off");
    viewer.sees("#sidebar-machine-desk", "Not responding");
    viewer.sees("#demo", "messages for its agent wait");

    viewer.switch("laptop", "off");
    viewer.sees("#demo", "Two of three machines are off");
    viewer.sees("#health", "blocked");
    assert_eq!(viewer.browser.run("document.querySelector('#switch-server').disabled"), true);

    viewer.switch("desk", "on");
    viewer.sees("#demo", "Approve the task");
    viewer.approve_the_task();
    viewer.sees("#demo", "Merged.");
    viewer.switch("laptop", "on");
    viewer.sees("#demo-proof", "each exactly once");
    viewer.end().await;
}
