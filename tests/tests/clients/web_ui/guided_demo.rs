//! A viewer plays `nexus demo` in a browser. `ops/screenshot` makes the README's recording from it.

use std::path::PathBuf;
use std::process::Command;

use nexus_tests::browser::Browser;
use nexus_tests::terminal::Terminal;
use nexus_tests::{command, skip};

const FAILOVER: &str = "laptop went offline; task 1 continued on server";

struct Viewer {
    browser: Browser,
    frames: usize,
}

impl Viewer {
    /// Waits until an element has these words, and saves a frame of the recording.
    fn sees(&mut self, selector: &str, words: &str) {
        self.browser.wait_for_text(selector, words);
        self.frames += 1;
        if let Some(folder) = std::env::var_os("NEXUS_TEST_SCREENSHOTS") {
            let file = PathBuf::from(folder).join(format!("demo-{:02}.png", self.frames));
            self.browser.screenshot_viewport(&file);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn viewer_turns_a_machine_off_and_merges_the_work_of_both() {
    if let Some(why) = Terminal::missing() {
        return skip("the demo in a terminal", why);
    }
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("the demo in a browser", why),
    };
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", "trap : INT; \"$0\" demo --no-open; echo ended $?; read -r line"]);
    shell.env("PATH", std::env::var_os("PATH").unwrap());
    let terminal = Terminal::start(shell.arg(command::binary()));
    terminal.shows("Start the meeting").await;
    browser.set_viewport((1100, 720), false);
    browser.open(terminal.screen().lines().find(|line| line.starts_with("http")).unwrap().trim());
    browser.wait_until_live();
    let mut viewer = Viewer { browser, frames: 0 };

    viewer.browser.wait_for_text("#demo", "scripted agents");
    viewer.browser.click("#demo button");
    viewer.browser.wait_for_text("#toolbar", "server");
    viewer.sees("#chat-log", "Cents are fine");
    viewer.sees("#chat-log", "what an empty cart costs");
    viewer.sees("#demo", "Turn laptop off");
    viewer.browser.click("#sidebar-machine-laptop .machine-task");
    viewer.sees("#task-main", "I am a script");
    assert_eq!(viewer.browser.run("!document.querySelector('#failovers')"), true);

    viewer.browser.click("#demo button");
    viewer.sees("#demo", "killed without warning");
    viewer.browser.wait_for_text("#sidebar-machine-laptop", "Offline");
    viewer.sees("#failovers", FAILOVER);
    viewer.sees("#demo", "Approve it");
    viewer.browser.click("#page-actions [popovertarget=approve]");
    viewer.browser.click("#approve button[value=accept]");
    viewer.browser.wait_for_text("#sidebar-machine-laptop", "Online");
    viewer.sees("#demo", "Merged.");
    viewer.browser.click(".brand");
    viewer.browser.wait_for_text("#inbox-summary", FAILOVER);
    assert_eq!(viewer.browser.errors(), [""; 0]);

    terminal.press(&["C-c"]);
    terminal.shows("ended 0").await;
}
