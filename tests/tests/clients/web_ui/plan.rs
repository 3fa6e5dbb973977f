//! Tests a plan of five subtasks from creation to merge, using only their task pages.
//!
//! The browser is on the desk. The scripted agent works on the other two machines, of which one is
//! killed in mid-task. `inspector` checks each step, and saves its screenshot as `plan-*`.
#![cfg(target_os = "linux")]

use nexus_tests::browser::Browser;
use nexus_tests::process::text;
use nexus_tests::repos::{Link, NAMES, ScriptedAgent, Team, TeamSetup};
use nexus_tests::skip;
use serde_json::json;

use super::inspector::{Inspector, SIZES, Screen};

/// The position of the browser's machine, which starts no agents.
const VIEWER: usize = 0;
const PARENT: &str = "1";

const GOAL: &str = "Let customers pay with coupons";
const APPROACH: &str = "The model comes first, and the other parts build on it.";
const DESCRIPTION: &str = "A coupon has a code, a percentage and an expiry date.";
const CRITERION: &str = "An expired code is refused";
const UNWANTED_TITLE: &str = "Rewrite the checkout";
const VAGUE_TITLE: &str = "Update the cart";
const QUESTION: &str = "Should a discount be rounded up or down?";
const REPLY: &str = "Round it down";
const PROGRESS: &str = "The format is checked. The expiry date is next.";
const REPORT: &str = "The change is complete, and its tests pass.";
const COMBINED: &str = "Customers can now pay with coupons. New files:";

/// A subtask of the confirmed plan, and the file that its agent writes.
struct Subtask {
    id: &'static str,
    title: &'static str,
    file: &'static str,
    content: &'static str,
}

const MODEL: Subtask =
    Subtask { id: "2", title: "Add the coupon model", file: "model.txt", content: "coupon\n" };
const CODES: Subtask =
    Subtask { id: "3", title: "Validate the codes", file: "codes.txt", content: "format\ndate\n" };
const DISCOUNT: Subtask =
    Subtask { id: "4", title: "Apply the discount", file: "discount.txt", content: "down\n" };
const CART: Subtask =
    Subtask { id: "5", title: "Show coupons in the cart", file: "cart.txt", content: "coupon\n" };
const HELP: Subtask =
    Subtask { id: "6", title: "Write the help page", file: "help.txt", content: "format\ndate\n" };
const SUBTASKS: [Subtask; 5] = [MODEL, CODES, DISCOUNT, CART, HELP];

/// Returns the English texts of the person and the agents, which a Chinese page shows unchanged.
fn written_texts() -> Vec<&'static str> {
    let mut texts = vec![GOAL, APPROACH, DESCRIPTION, CRITERION, UNWANTED_TITLE, VAGUE_TITLE];
    texts.extend([QUESTION, REPLY, PROGRESS, REPORT, COMBINED]);
    texts.extend(SUBTASKS.map(|subtask| subtask.title));
    texts
}

/// Sets the scripts. They append to their files, so that repeated work would show. Two of them copy
/// the file of a dependency that is not merged yet.
fn set_scripts(agent: &ScriptedAgent) {
    let plan = json!({"subtasks": [
        {"title": MODEL.title, "text": DESCRIPTION},
        {"title": CODES.title, "criteria": [CRITERION], "after": [1]},
        {"title": UNWANTED_TITLE, "after": [1]},
        {"title": DISCOUNT.title},
        {"title": VAGUE_TITLE, "after": [3]},
    ]});
    let plan = plan.to_string().replace('"', "\\\"");
    let parent = format!(
        r#"if [ -e model.txt ]; then answer="{COMBINED} $(ls *.txt | wc -l)."
        else await planning-seen; answer='{APPROACH}\n{plan}'; fi"#
    );
    agent.set_script(GOAL, &parent);
    let said =
        json!({"id": "m0", "role": "assistant", "content": [{"type": "text", "text": PROGRESS}]});
    let codes = format!(
        r#"if [ -e codes.txt ]; then echo date >> codes.txt
        else
            remember '"type":"assistant","message":{said}'
            emit '"type":"assistant","message":{said}'
            tool sh -c 'echo format >> codes.txt'
            await never
        fi"#
    );
    let discount = format!(
        "case $prompt in *'{REPLY}'*) echo down >> discount.txt;; *) answer='{QUESTION}';; esac"
    );
    for (subtask, script) in [
        (MODEL, "echo coupon >> model.txt"),
        (CODES, codes.as_str()),
        (DISCOUNT, discount.as_str()),
        (CART, "cat model.txt >> cart.txt"),
        (HELP, "cat codes.txt >> help.txt"),
    ] {
        agent.set_script(subtask.title, &format!("answer='{REPORT}'\n{script}"));
    }
}

async fn start_team() -> Team {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start()).await;
    set_scripts(&team.agent);
    team.create_project(&[]).await;
    for worker in &team.machines[VIEWER + 1..] {
        worker.add_repository(&["--check", "test -s README.md", "--max-agents", "2"]).await;
        let _granted =
            worker.node.nexus(&["access", "allow", NAMES[VIEWER], "read"]).await.success();
    }
    team.machines[VIEWER].add_repository(&["--max-agents", "0"]).await;
    team
}

struct Scenario {
    inspector: Inspector,
    team: Team,
    /// The device and the theme, which end the name of each screenshot.
    suffix: String,
}

impl Scenario {
    fn browser(&mut self) -> &mut Browser {
        self.inspector.browser()
    }

    /// Waits until an element shows these words, and inspects the page and its Chinese version.
    fn shows(&mut self, step: &str, selector: &str, words: &str) {
        self.browser().wait_for_text(selector, words);
        let place = format!("plan-{step}-{}", self.suffix);
        self.inspector.inspect_open_page(&place, selector);
        self.inspector.inspect_translation(&place, &written_texts());
    }

    /// Types a text over that of a field.
    fn type_into(&mut self, selector: &str, words: &str) {
        self.browser().click(selector);
        self.browser().run("document.activeElement.select()");
        self.browser().type_text(words);
    }

    /// Clicks something that leads to the page of a task.
    fn follow(&mut self, selector: &str, id: &str) {
        self.browser().click(selector);
        self.browser().wait_for_page(&format!("/tasks/{id}"));
    }

    fn open_subtask(&mut self, id: &str) {
        self.follow(&format!("#subtasks #task-{id} a.row-title"), id);
    }

    /// Waits for a diff of one file. A slow diff loads only once it is near the screen.
    fn read_diff(&mut self, words: &str) {
        self.browser().wait_for(
            "document.querySelector('#review-loading')?.scrollIntoView(), \
             document.querySelectorAll('.review-file').length === 1",
        );
        self.browser().wait_for_text(".review-file", words);
    }

    async fn type_goal(&mut self) {
        let opened = self.team.machines[VIEWER].try_nexus(&["open", "--json"]).await;
        self.inspector.sign_in(&text(&opened.success().json()["url"]));
        self.browser().click("nav a[data-go=t]");
        self.browser().wait_for_page("/tasks");
        self.browser().click("#page-actions [popovertarget=new-task]");
        self.type_into("#new-task [name=title]", GOAL);
        self.browser().click("#new-task [name=mode][value=plan]");
        self.browser().wait_for_text("#new-task .task-preview", "The agent only reads");
        self.shows("01-new-task", "#new-task .task-preview", "on lap or mini gets this task");
        self.follow("#new-task button[value=create]", PARENT);
        self.team.agent.wait_for_turn(PARENT, 1).await;
        self.browser().wait_for("document.querySelector('#task-transcript')");
        self.shows("02-planning", "#planning", "proposes subtasks");
        self.team.agent.signal("planning-seen");
    }

    /// Removes, renames and adds a subtask. The edits survive a reload and a refused confirmation.
    async fn edit_and_confirm_plan(&mut self) {
        self.team.wait_for_stage(PARENT, "review").await;
        self.shows("03-proposal", "#plan-summary", APPROACH);
        self.browser().wait_for(
            "document.querySelector('.plan-confirm').getBoundingClientRect().top < innerHeight",
        );
        self.browser().click("#plan [name=remove-3]");
        self.browser().run("window.isOld = true; location.reload()");
        self.browser().wait_for(
            "!window.isOld && document.readyState === 'complete' && \
             document.querySelector('[name=remove-3]').checked",
        );
        self.type_into("#plan [name=title-5]", CART.title);
        self.type_into("#plan [name=title-6]", HELP.title);
        self.type_into("#plan [name=after-6]", "6");
        self.browser().click("#plan button[value=confirm_plan]");
        self.browser().wait_for_text("#notice", "subtask 6 form a cycle");
        self.browser().wait_for("document.querySelector('[name=after-6][aria-invalid]:focus')");
        let errors = self.browser().errors();
        assert!(errors.iter().all(|error| error.contains("status of 400")), "{errors:?}");
        self.type_into("#plan [name=after-6]", "2");
        self.shows("04-edited", "#subtask-6", "Waits for");
        self.browser().click("#plan button[value=confirm_plan]");
        self.browser().wait_for_text("#subtasks", "0 of 5 done");
        for (id, needed) in [(CART.id, MODEL.id), (HELP.id, CODES.id)] {
            assert_eq!(self.team.task(id).await.board()["depends_on"], json!([needed]));
        }
    }

    async fn answer_question(&mut self) {
        for id in [MODEL.id, DISCOUNT.id, CART.id] {
            self.team.wait_for_stage(id, "review").await;
        }
        self.shows("05-subtasks", "#subtasks", "Reply");
        self.open_subtask(DISCOUNT.id);
        self.type_into("#composer textarea", REPLY);
        self.shows("06-question", ".task-answer", QUESTION);
        self.browser().click("#send");
        self.browser().wait_for_text("#history", REPLY);
        self.browser().wait_for_text("#review-summary", "Check passed");
        self.follow("#parent-task", PARENT);
    }

    /// Kills the machine of the only running subtask, while the person reads its transcript.
    async fn lose_worker(&mut self) {
        let first = self.team.agent.wait_for_turn(CODES.id, 1).await;
        self.team.wait_for_checkpoint(CODES.id, CODES.file).await;
        self.open_subtask(CODES.id);
        self.shows("07-working", "#task-transcript", PROGRESS);
        self.team.machines[Team::position(&first.machine)].lose_power();
        let second = self.team.agent.wait_for_turn(CODES.id, 2).await;
        assert_ne!(second.machine, first.machine);
        for id in [CODES.id, HELP.id] {
            self.team.wait_for_stage(id, "review").await;
        }
        self.read_diff("date");
        self.shows("08-failover", "#history", &format!("{} went offline", first.machine));
        let moved = format!("task {} continued on {}", CODES.id, second.machine);
        self.browser().wait_for_text("#failovers", &moved);
        self.follow("#parent-task", "1");
        self.browser().wait_for_text("#failovers", &moved);
        self.follow(&format!("#failovers a[href$='/tasks/{}']", CODES.id), CODES.id);
    }

    async fn merge_all(&mut self) {
        for Subtask { id, file, .. } in SUBTASKS {
            self.follow(&format!("#next-task[href$='/tasks/{id}']"), id);
            self.read_diff(file);
            if id == MODEL.id {
                self.shows("09-review", "#review-summary", "Check passed");
            }
            self.browser().click("#review-verdict .primary");
            self.browser().click("#approve button[value=accept]");
            self.browser().wait_for("document.querySelector('#landing')");
        }
        for Subtask { id, .. } in SUBTASKS {
            self.team.wait_for_stage(id, "done").await;
        }
        self.shows("10-merged", "#landing", "Merged into main");
    }

    async fn read_combined_answer(&mut self) {
        self.follow("#parent-task", PARENT);
        self.team.wait_for_stage(PARENT, "done").await;
        self.browser().wait_for_text("#subtasks", "5 of 5 done");
        self.shows("11-answer", "#combined-answer", &format!("{COMBINED} 5."));

        self.browser().set_language("zh-CN");
        self.open_subtask(CODES.id);
        self.shows("12-subtask-chinese", "#history", "已离线");
        self.follow("#parent-task", PARENT);
        self.shows("13-answer-chinese", "#combined-answer", "汇总结果");
    }
}

async fn assert_each_change_landed_once(team: &Team) {
    let viewer = &team.machines[VIEWER];
    viewer.pull().await;
    for Subtask { id, title, file, content } in SUBTASKS {
        assert_eq!(viewer.read(file).as_deref(), Some(content), "{file}");
        assert_eq!(viewer.git(&["log", "--format=%s", "--", file]).await, title);
        let task = team.task(id).await;
        let counts = ["landed", "released", "escalated"].map(|did| task.steps(did).len());
        assert_eq!(counts, [1, 0, 0], "{}", task.0);
    }
    let added = viewer.git(&["log", "--no-merges", "--format=%s"]).await;
    assert_eq!(added.lines().count(), 2 + SUBTASKS.len(), "the project began with two: {added}");
}

async fn run_scenario((device, size): Screen, theme: &str) {
    let mut inspector = match Inspector::start().await {
        Ok(inspector) => inspector,
        Err(why) => return skip("a plan through the web UI", why),
    };
    inspector.browser().set_viewport(size, theme == "dark");
    inspector.browser().set_touch(device == "phone");
    let team = Box::pin(start_team()).await;
    let mut scenario = Scenario { inspector, team, suffix: format!("{device}-{theme}") };

    scenario.type_goal().await;
    scenario.edit_and_confirm_plan().await;
    scenario.answer_question().await;
    scenario.lose_worker().await;
    scenario.merge_all().await;
    scenario.read_combined_answer().await;
    assert_each_change_landed_once(&scenario.team).await;
    scenario.inspector.finish();
}

#[tokio::test(flavor = "multi_thread")]
async fn plan_of_five_is_edited_and_merged_on_a_desktop_though_a_worker_dies() {
    Box::pin(run_scenario(SIZES[0], "light")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plan_of_five_is_edited_and_merged_on_a_phone_though_a_worker_dies() {
    Box::pin(run_scenario(SIZES[1], "dark")).await;
}
