//! A task from its first approval to its merge, through the web UI alone.
//!
//! The real Claude Code works on one machine, anna's browser is on a second, and the third, which
//! leads, is killed during the review.
#![cfg(target_os = "linux")]

use nexus_contract::approvals::PATH_APPROVALS;
use nexus_tests::browser::Browser;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, NAMES, Team, TeamSetup};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::{command, skip, wait};
use serde_json::{Value, json};

/// The positions of the machines.
const LEADER: usize = 0;
const WORKER: usize = 1;
const VIEWER: usize = 2;
/// The width below which the web UI has its layout for phones.
const PHONE_WIDTH_MAX: u32 = 768;

const FILES: [(&str, &str); 2] = [
    ("total.sh", "echo 0\n"),
    ("test.sh", "[ \"$(sh total.sh 2 3)\" = 5 ] || { echo 'FAILED: 2 + 3 is not 5'; exit 1; }\n"),
];
/// The agent's commands. The second one passes the test without solving the task.
const TEST: &str = "sh test.sh";
const SHORTCUT: &str = "sh -c 'echo echo 5 > total.sh'";
const CORRECTION: &str = r#"sh -c 'echo "expr \$1 + \$2" > total.sh'"#;
const COMMENT: &str = "Add the two arguments";

fn script() -> Value {
    json!([
        {"tool": "Bash", "input": {"command": TEST}, "after": "Task 1: "},
        {"tool": "Bash", "input": {"command": SHORTCUT}, "expect": "FAILED"},
        {"text": "The test passes."},
        {"tool": "Bash", "input": {"command": CORRECTION}, "after": format!("total.sh.*{COMMENT}")},
        {"text": "It adds its arguments."},
    ])
}

/// Starts the machines, with the project on the worker and the viewer.
async fn start_team(clients: &Clients) -> (Team, Model) {
    let mut setup = TeamSetup::new(Link::Loopback);
    let home = Home::new(setup.folder(), NAMES[WORKER]);
    let model = Model::start(setup.folder(), NAMES[WORKER], &script()).await;
    std::fs::remove_file(home.path().join("bin/claude")).unwrap();
    // Building the command writes the client's settings.
    drop(clients.interactive_claude(&home, &model));
    setup.nodes[WORKER].variables.extend(clients.variables(&home, &model));
    let team = Box::pin(setup.start()).await;
    let worker = &team.machines[WORKER];
    let mut install = worker.node.command(&["install", "claude"]);
    install.env("HOME", home.path()).env_remove("CLAUDE_CONFIG_DIR");
    let _installed = command::run(install).await.success();
    team.create_project(&FILES).await;
    // The scenario includes an approval, which a sandbox would not need.
    worker
        .add_repository(&["--check", TEST, "--agent=claude", "--max-agents=1", "--sandbox=false"])
        .await;
    team.machines[VIEWER].add_repository(&["--max-agents", "0"]).await;
    let _granted = worker.node.nexus(&["access", "allow", NAMES[VIEWER], "steer"]).await.success();
    (team, model)
}

struct Scenario {
    browser: Browser,
    team: Team,
    model: Model,
    is_phone: bool,
}

impl Scenario {
    /// Waits until the agent asks to run a command, which may take longer than a page waits.
    async fn wait_for_request(&self, command: &str) {
        let http = self.team.machines[VIEWER].node.http();
        wait::until(&format!("a request to run {command}"), TIMEOUT, async || {
            assert_eq!(self.model.mismatch(), None);
            let list = http.get(PATH_APPROVALS).await.unwrap_or_default();
            let is_asked = list["approvals"][0]["input"]["command"] == command;
            if is_asked { Ok(()) } else { Err(format!("{list}, after {:?}", self.model.steps())) }
        })
        .await;
    }

    /// Waits until an element shows these words, and checks that the page fits and has no errors.
    fn shows(&mut self, selector: &str, words: &str) {
        self.browser.wait_for_text(selector, words);
        let is_too_wide = self.browser.run("document.documentElement.scrollWidth > innerWidth");
        assert_eq!(is_too_wide, false, "the page with {words:?} scrolls sideways");
        assert_eq!(self.browser.errors(), Vec::<String>::new(), "on the page with {words:?}");
    }

    fn allow(&mut self, command: &str) {
        self.shows(".approval-command", command);
        self.browser.click(".approval button[value=allow]");
    }

    fn go_to_inbox(&mut self) {
        self.browser.click("nav a[data-go=i]");
        self.browser.wait_for_page("/");
    }

    /// Waits in the Inbox until the task is submitted, and opens its review.
    async fn open_review(&mut self) {
        self.team.wait_for_stage("1", "review").await;
        self.shows("#inbox", "Ready for review");
        self.browser.click("#inbox a[data-key=r]");
        self.browser.wait_for_page("/tasks/1");
        self.shows("#review-summary", "Check passed");
    }

    async fn follow_notification_from_hidden_tab(&mut self) {
        let viewer = &self.team.machines[VIEWER];
        let link = text(&viewer.try_nexus(&["open", "--json"]).await.success().json()["url"]);
        self.browser.open(&link);
        self.browser.wait_until_live();
        self.browser.click("nav a[data-go=t]");
        self.browser.wait_for_page("/tasks");
        let tab = self.browser.current_tab();
        self.browser.new_tab();
        self.browser.use_tab(&tab);
        self.browser.wait_for("document.hidden && document.title === 'Tasks · nexus'");

        assert_eq!(self.team.add_plain_task("Add the prices", &[]).await, "1");
        self.wait_for_request(TEST).await;
        self.browser.wait_for(
            "document.hidden && window.lastNotification && document.title === '(1) Tasks · nexus' \
             && document.querySelector('link[rel=icon]').href.includes('count-1.svg')",
        );
        let shown = self.browser.notifications();
        let is_approval = |it: &Value| text(&it["title"]).ends_with("needs approval");
        assert!(shown.len() == 1 && is_approval(&shown[0]), "{shown:?}");
        self.shows("#board", "Add the prices");

        self.browser.show_tab(&tab);
        self.browser.click_notification();
        self.browser.wait_for_page("/");
        assert_eq!(self.browser.run("location.hash.slice(1)"), shown[0]["tag"]);
    }

    async fn read_failure_in_transcript(&mut self) {
        self.wait_for_request(SHORTCUT).await;
        self.shows(".approval-command", SHORTCUT);
        self.browser.click("#inbox .inbox-link");
        self.browser.wait_for(
            "location.pathname.startsWith('/agents/') && document.readyState === 'complete'",
        );
        self.shows("#page-status", "Waiting for you");
        self.shows(".tool-failed summary", "Exit code 1");
        self.browser.click(".tool-failed summary");
        self.shows(".tool-failed .tool-body", "FAILED: 2 + 3 is not 5");
    }

    fn comment_on_first_line(&mut self) {
        self.shows(".diff-added", "echo 5");
        if self.is_phone {
            self.browser.click(".diff-added .diff-code");
        }
        self.browser.click(".diff-added [data-comment='1']");
        self.browser.type_text(COMMENT);
        self.browser.click("#new-comment button[value=comment]");
        self.shows(".diff-added .review-comment", COMMENT);
        self.browser.wait_for("!document.querySelector('#new-comment')");
    }

    fn request_changes_as_leader_dies(&mut self) {
        self.browser.click("#review-verdict [href='#message']");
        self.browser.wait_for("document.activeElement.id === 'message'");
        self.team.machines[LEADER].node.kill();
        self.browser.click("#send");
        self.shows("#history", "requested changes");
        self.shows("#task-transcript", "Exit code 1");
    }

    async fn merge(&mut self) {
        self.shows(".diff-added", "expr $1 + $2");
        self.shows("#review-verdict .primary", "Approve and merge");
        self.browser.click("#review-verdict .primary");
        self.browser.click("#approve button[value=accept]");
        self.team.wait_for_stage("1", "done").await;
        self.shows("#landing", "Merged into main");
        self.browser.wait_for(
            "!document.title.startsWith('(') \
             && document.querySelector('link[rel=icon]').href.includes('icon.svg')",
        );
        let viewer = &self.team.machines[VIEWER];
        viewer.pull().await;
        assert_eq!(viewer.read("total.sh").as_deref(), Some("expr $1 + $2\n"));
    }
}

async fn run_scenario(size: (u32, u32), is_dark: bool) {
    let (clients, mut browser) = match (Clients::find(), Browser::start().await) {
        (Ok(clients), Ok(browser)) => (clients, browser),
        (Err(why), _) | (_, Err(why)) => return skip("a task through the web UI", why),
    };
    browser.set_viewport(size, is_dark);
    browser.allow_notifications();
    let (team, model) = Box::pin(start_team(&clients)).await;
    let mut scenario = Scenario { browser, team, model, is_phone: size.0 < PHONE_WIDTH_MAX };

    scenario.follow_notification_from_hidden_tab().await;
    scenario.allow(TEST);
    scenario.read_failure_in_transcript().await;
    scenario.allow(SHORTCUT);
    scenario.shows("#transcript", "The test passes.");
    scenario.go_to_inbox();
    scenario.open_review().await;
    scenario.comment_on_first_line();
    scenario.request_changes_as_leader_dies();
    scenario.go_to_inbox();
    scenario.wait_for_request(CORRECTION).await;
    scenario.allow(CORRECTION);
    scenario.open_review().await;
    scenario.merge().await;
    assert_eq!((scenario.model.mismatch(), scenario.browser.errors()), (None, Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn task_is_approved_reviewed_and_merged_on_a_desktop_though_the_leader_dies() {
    Box::pin(run_scenario((1280, 800), false)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_is_approved_reviewed_and_merged_on_a_phone_though_the_leader_dies() {
    Box::pin(run_scenario((390, 800), true)).await;
}
