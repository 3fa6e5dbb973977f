//! Opens pages in each size and theme, and collects everything that is wrong with them.
//!
//! `NEXUS_TEST_SCREENSHOTS=DIR` saves each as `DIR/NAME-{desktop,phone}-{light,dark}.png`.
//! `NEXUS_TEST_PAGES=a,b` restricts a tour to the stops with these names; `crawl` names the crawl.

use std::collections::BTreeMap;
use std::path::PathBuf;

use nexus_tests::browser::Browser;
use nexus_tests::command;
use nexus_tests::process::text;
use serde_json::{Value, json};

const SCRIPT: &str = include_str!("inspector.js");
pub(super) const SIZES: [Screen; 2] = [("desktop", (1280, 800)), ("phone", (390, 844))];

/// The name of a device, and its size in pixels.
pub(super) type Screen = (&'static str, (u32, u32));

/// A page in one state.
pub(super) struct Stop {
    name: String,
    path: String,
    /// The selectors of the controls to click, and of the `details` elements to open.
    opens: Vec<String>,
    /// The text for the field that has the focus after that.
    typed: &'static str,
    /// The selector of an element that must be visible. It is scrolled into view.
    shows: &'static str,
    language: &'static str,
    /// True if the response has the status 404.
    is_missing: bool,
}

impl Stop {
    /// Returns the stop for a page as it loads.
    pub(super) fn page(name: &str, path: &str) -> Self {
        Self {
            name: name.to_owned(),
            path: path.to_owned(),
            opens: Vec::new(),
            typed: "",
            shows: "main h1",
            language: "en",
            is_missing: false,
        }
    }

    /// Returns the stop for the first dialog of a page whose id begins with `id`.
    pub(super) fn dialog(name: &str, path: &str, id: &str) -> Self {
        let button = format!("[popovertarget^='{id}']:not([popovertargetaction])");
        Self::page(name, path).opens(&button).shows(".dialog:popover-open")
    }

    pub(super) fn opens(mut self, selector: &str) -> Self {
        self.opens.push(selector.to_owned());
        self
    }

    pub(super) fn types(self, typed: &'static str) -> Self {
        Self { typed, ..self }
    }

    pub(super) fn shows(self, shows: &'static str) -> Self {
        Self { shows, ..self }
    }

    pub(super) fn in_chinese(self) -> Self {
        Self { language: "zh-CN", shows: "html[lang^=zh] main h1", ..self }
    }

    pub(super) fn missing(self) -> Self {
        Self { is_missing: true, ..self }
    }
}

/// Returns whether `NEXUS_TEST_PAGES` permits the stop with this name.
pub(super) fn is_selected(name: &str) -> bool {
    let names = std::env::var_os("NEXUS_TEST_PAGES").unwrap_or_default();
    names.is_empty() || names.to_string_lossy().split(',').any(|it| it.trim() == name)
}

/// A browser, and its findings so far.
pub(super) struct Inspector {
    browser: Browser,
    /// The source of axe-core, the accessibility checker.
    axe: String,
    /// The node's address; with the session's prefix once the browser is signed in.
    base: String,
    language: &'static str,
    /// The places of each finding.
    findings: BTreeMap<String, Vec<String>>,
}

impl Inspector {
    /// Starts a browser that is not signed in.
    ///
    /// # Errors
    /// If Chromium or axe-core is not installed.
    pub(super) async fn start() -> Result<Self, String> {
        let folder = command::installed("NEXUS_TEST_SDKS", "sdks")?;
        let file = folder.join("node_modules/axe-core/axe.min.js");
        let axe = std::fs::read_to_string(&file);
        let axe = axe.map_err(|error| format!("{}: {error}", file.display()))?;
        let browser = Browser::start().await?;
        Ok(Self { browser, axe, base: String::new(), language: "", findings: BTreeMap::new() })
    }

    /// Visits a page of the node at `url` without a session.
    pub(super) fn visit_signed_out(&mut self, url: &str, stop: &Stop) {
        url.clone_into(&mut self.base);
        self.visit(stop);
    }

    /// Opens a login link.
    pub(super) fn sign_in(&mut self, link: &str) {
        self.browser.open(link);
        self.browser.wait_for("document.querySelector('#live')");
        self.base = text(&self.browser.run("location.origin + session.url('/').slice(0, -1)"));
        let errors = self.browser.errors();
        self.report("sign-in", errors);
    }

    /// Inspects a stop in each size and theme.
    pub(super) fn visit(&mut self, stop: &Stop) {
        if !is_selected(&stop.name) {
            return;
        }
        if self.language != stop.language {
            self.language = stop.language;
            self.browser.set_language(stop.language);
        }
        for (device, size) in SIZES {
            self.browser.set_viewport(size, false);
            self.browser.set_touch(device == "phone");
            self.browser.open(&format!("{}{}", self.base, stop.path));
            self.browser.run(&format!("{SCRIPT}; 0"));
            let state = json!({"opens": stop.opens, "typed": stop.typed, "shows": stop.shows});
            self.run(&format!("{}-{device}", stop.name), "prepare", &state);
            self.browser.run(&format!("{}\n; 0", self.axe));
            for (theme, is_dark) in [("light", false), ("dark", true)] {
                self.browser.set_viewport(size, is_dark);
                // A theme changes only colours, and a size changes few of them.
                let rules = match (device, is_dark) {
                    (_, true) => json!({"runOnly": ["color-contrast", "link-in-text-block"]}),
                    ("phone", false) => json!({"rules": {"color-contrast": {"enabled": false}}}),
                    (_, false) => json!({}),
                };
                self.inspect(stop, &format!("{}-{device}-{theme}", stop.name), &rules);
            }
        }
    }

    /// Returns the browser, for a scenario that navigates by itself.
    #[cfg(target_os = "linux")]
    pub(super) fn browser(&mut self) -> &mut Browser {
        &mut self.browser
    }

    /// Inspects the open page in its current size and theme, with an element scrolled into view.
    #[cfg(target_os = "linux")]
    pub(super) fn inspect_open_page(&mut self, place: &str, shows: &str) {
        if self.browser.run("Boolean(window.axe)") != true {
            self.browser.run(&format!("{SCRIPT};\n{}\n; 0", self.axe));
        }
        self.run(place, "prepare", &json!({"opens": [], "shows": shows}));
        self.inspect(&Stop::page(place, ""), place, &json!({}));
    }

    /// Reports English sentences in the Chinese version of the page that was inspected last.
    /// `written` has the texts of people and agents.
    #[cfg(target_os = "linux")]
    pub(super) fn inspect_translation(&mut self, place: &str, written: &[&str]) {
        self.run(place, "untranslated", &json!(written));
    }

    /// Checks the default button of every form on these pages, which are given by their paths.
    pub(super) fn inspect_forms(&mut self, pages: &BTreeMap<String, String>) {
        self.browser.run(&format!("{SCRIPT}; 0"));
        for (path, page) in pages.iter().filter(|(_, page)| page.contains("<form")) {
            self.run(path, "defaultButtons", &json!(page));
        }
    }

    fn inspect(&mut self, stop: &Stop, place: &str, rules: &Value) {
        self.run(place, "settle", &Value::Null);
        if let Some(folder) = std::env::var_os("NEXUS_TEST_SCREENSHOTS").map(PathBuf::from) {
            std::fs::create_dir_all(&folder).unwrap();
            self.browser.screenshot_viewport(&folder.join(format!("{place}.png")));
        }
        self.run(place, "inspect", rules);
        let mut errors = self.browser.errors();
        errors.retain(|error| !(stop.is_missing && error.contains("status of 404")));
        self.report(place, errors.iter().map(String::as_str).map(console_error));
    }

    /// Calls a function of `inspector.js`, and reports its findings.
    fn run(&mut self, place: &str, function: &str, argument: &Value) {
        let script = format!(
            "(async () => inspector.{function}({argument}))()\
             .catch((error) => [`{function} failed: ${{error}}`])"
        );
        match self.browser.run(&script).as_array() {
            Some(findings) => self.report(place, findings.iter().map(text)),
            None => self.report(place, ["the page has navigated by itself".to_owned()]),
        }
    }

    /// Adds findings to the list.
    pub(super) fn report(&mut self, place: &str, findings: impl IntoIterator<Item = String>) {
        for finding in findings {
            self.findings.entry(finding).or_default().push(place.to_owned());
        }
    }

    /// Fails with all findings, if there are any.
    pub(super) fn finish(self) {
        let entries = self.findings.iter();
        let lines: Vec<_> = entries
            .map(|(finding, places)| format!("{finding}\n    {}", places.join(" ")))
            .collect();
        assert!(lines.is_empty(), "{} findings:\n{}", lines.len(), lines.join("\n"));
    }
}

/// Describes an entry of the console without its time and ids, so that equal ones are listed once.
fn console_error(entry: &str) -> String {
    let parsed: Value = serde_json::from_str(entry).unwrap_or_default();
    let words = parsed["exception"]["description"].as_str().or(parsed["text"].as_str());
    format!("console: {} {}", words.unwrap_or(entry), parsed["url"].as_str().unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_default_buttons_are_found() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return nexus_tests::skip("default buttons", why),
    };
    browser.run(&format!("{SCRIPT}; 0"));
    for (form, findings) in [
        ("<input><button class=primary></button><button></button>", 0),
        ("<textarea></textarea><button></button><button class=primary></button>", 0),
        ("<input><button></button><button class=primary></button>", 1),
        ("<input><button class=danger></button><button></button>", 1),
        ("<input><button class=primary></button><input type=checkbox><button></button>", 1),
    ] {
        let found = browser.run(&format!("inspector.defaultButtons('<form>{form}</form>').length"));
        assert_eq!(found, findings, "{form}");
    }
}
