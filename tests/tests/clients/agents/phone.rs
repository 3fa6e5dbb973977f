//! The web UI on a phone.

use std::path::Path;

use nexus_tests::browser::Browser;
use nexus_tests::process::{Node, text};
use nexus_tests::skip;
use serde_json::json;

/// A phone-sized browser that is signed in to one node.
pub(crate) struct Phone {
    browser: Browser,
    url: String,
}

impl Phone {
    /// Signs in to the web UI as anna, or skips the test if there is no browser.
    pub(crate) async fn at(node: &Node) -> Option<Self> {
        let started = Browser::start().await;
        let mut browser = started.map_err(|why| skip("a phone", why)).ok()?;
        browser.set_viewport((390, 800), false);
        browser.open(&text(&node.nexus(&["open", "--as", "anna", "--json"]).await.json()["url"]));
        Some(Self { browser, url: node.http().url().to_owned() })
    }

    pub(crate) fn open(&mut self, path: &str) {
        self.browser.open(&format!("{}{path}", self.url));
    }

    /// Waits until the page has these words, and checks that it fits.
    pub(crate) fn shows(&mut self, words: &str) {
        let has = format!("document.querySelector('main').innerText.includes({})", json!(words));
        self.browser.wait_for(&has);
        // Set NEXUS_TEST_PICTURES=FOLDER to save screenshots.
        if let Some(folder) = std::env::var_os("NEXUS_TEST_PICTURES") {
            let name = words.replace(|letter: char| !letter.is_alphanumeric(), "-");
            self.browser.screenshot(&Path::new(&folder).join(format!("phone-{name}.png")));
        }
        assert_eq!(self.browser.run("document.documentElement.scrollWidth > innerWidth"), false);
        assert_eq!(self.browser.errors(), Vec::<String>::new());
    }

    /// Waits until the Inbox names this outcome and person for the last approval, and unfolds it.
    pub(crate) fn shows_last_answer(&mut self, outcome: &str, person: &str) {
        self.browser.wait_for(&format!(
            "{}.every((it) => document.querySelector('#settled li').textContent.includes(it))",
            json!([outcome, person])
        ));
        self.browser.run("document.querySelector('#settled').open = true");
        self.shows(outcome);
    }

    /// Taps something as soon as it is there.
    pub(crate) fn tap(&mut self, selector: &str) {
        let element = format!("document.querySelector({})", json!(selector));
        self.browser.wait_for(&element);
        self.browser.run(&format!("{element}.click()"));
    }

    /// Types into a field.
    pub(crate) fn fill(&mut self, selector: &str, words: &str) {
        let field = format!("document.querySelector({})", json!(selector));
        self.browser.wait_for(&format!("{field}?.value === ''"));
        self.browser.run(&format!("{field}.value = {}", json!(words)));
    }

    /// Chooses an option of a list.
    pub(crate) fn choose(&mut self, selector: &str, value: &str) {
        self.browser.run(&format!(
            "document.querySelector({}).value = {}",
            json!(selector),
            json!(value)
        ));
    }

    /// Writes the next message of a session, and sends it with one of the buttons.
    pub(crate) fn send(&mut self, words: &str, button: &str) {
        let button = format!("#composer button[value={button}]");
        self.browser.wait_for(&format!("document.querySelector('{button}')"));
        let field = "document.querySelector('#composer textarea')";
        self.browser.run(&format!("{field}.value = {}", json!(words)));
        self.tap(&button);
    }
}
