//! A tour of every page, with a day's data and with none. `inspector` has the checks and options.

use nexus_tests::process::Node;
use nexus_tests::skip;
use nexus_tests::web::Session;

use super::crawl::{crawl, local_links};
use super::day::Day;
use super::inspector::{Inspector, Stop, is_selected};
use super::link;

const DOCUMENT: &str = "/documents/checkout-design";

fn inbox() -> Vec<Stop> {
    let row = |name: &str, content: &'static str| {
        let fold = format!(".inbox-item:has({content}) > details");
        Stop::page(name, "/").opens(&fold).shows(".inbox-item > details[open]")
    };
    let command = ".approval-command";
    let deny = ".inbox-item > details[open] [popovertarget^=deny-]";
    let palette = |name: &str| Stop::page(name, "/").opens("[data-palette]");
    vec![
        Stop::page("inbox", "/"),
        row("inbox-command", command),
        row("inbox-edit", ".approval .diff-line"),
        row("inbox-deny", command).opens(deny).shows(".dialog:popover-open"),
        row("inbox-review", "a[href$='#changes']"),
        row("inbox-vote", "[data-key='1']"),
        row("inbox-draft", "[value=endorse]"),
        row("inbox-access", "[value=always]"),
        row("inbox-message", ".chat-quick-reply"),
        Stop::page("search", "/search?q=coupon"),
        Stop::page("search-nothing", "/search?q=zeppelin"),
        palette("palette").shows("#palette"),
        palette("palette-results").types("coupon").shows("#palette-results .palette-item"),
        Stop::dialog("shortcuts", "/", "shortcuts"),
    ]
}

fn agents(day: &Day) -> Vec<Stop> {
    let path = |id: &str| format!("/agents/{id}");
    let reviewed = path(&day.tasks.reviewed_agent);
    let ended = path(&day.agents.ended);
    vec![
        Stop::page("agents", "/agents"),
        Stop::dialog("agents-start", "/agents", "start"),
        Stop::page("agent-task", &reviewed),
        Stop::page("agent-failed-test", &reviewed)
            .opens("details.tool-failed")
            .shows(".tool-failed"),
        Stop::page("agent-edits", &reviewed).opens("details.tool").shows(".tool .diff"),
        Stop::page("agent-working", &path(&day.tasks.working_agent)),
        Stop::page("agent-command", &path(&day.agents.deleting)).shows(".approval"),
        Stop::page("agent-edit", &path(&day.agents.editing)).shows(".approval"),
        Stop::page("agent-idle", &path(&day.agents.idle)),
        Stop::page("agent-ended", &ended),
        Stop::page("agent-menu", &ended).opens("#page-actions details.menu").shows(".menu-items"),
        Stop::dialog("agent-fork", &ended, "fork"),
        Stop::dialog("agent-move", &ended, "move"),
        Stop::page("agent-changes", &format!("{reviewed}@desk/changes")),
        Stop::page("agent-without-session", &path("codex:help-pages")),
    ]
}

fn tasks(day: &Day) -> Vec<Stop> {
    let tasks = &day.tasks;
    let path = |id: &str| format!("/tasks/{id}");
    let review = format!("/tasks/{}/review", tasks.in_review);
    vec![
        Stop::page("board", "/tasks"),
        Stop::page("tasks", "/tasks?view=list"),
        Stop::page("tasks-filtered", "/tasks?status=pending"),
        Stop::dialog("task-new", "/tasks", "new-task"),
        Stop::page("task-in-review", &path(&tasks.in_review)),
        Stop::page("task-in-progress", &path(&tasks.in_progress)),
        Stop::page("task-merging", &path(&tasks.merging)),
        Stop::page("task-landed", &path(&tasks.landed)),
        Stop::page("task-high-risk", &path(&tasks.high_risk)),
        Stop::page("task-escalated", &path(&tasks.escalated)),
        Stop::dialog("task-edit", &path(&tasks.high_risk), "edit"),
        Stop::page("review", &review),
        Stop::page("task-comments", &path(&tasks.in_review)).shows(".diff-line .review-comment"),
        Stop::page("review-split", &format!("{review}?layout=split")).shows(".diff-line"),
        Stop::page("review-since", &format!("{review}?since=review")),
        Stop::page("review-earlier", &format!("{review}?submission=1")),
        Stop::page("review-new-comment", &review).opens("a.diff-number").shows(".review-editor"),
        Stop::dialog("review-approve", &review, "approve"),
        Stop::dialog("review-request-changes", &review, "request-changes"),
        Stop::page("review-merging", &format!("/tasks/{}/review", tasks.merging)),
    ]
}

/// Returns the stops in Chat and Docs. `revision` is the path of a document's revision.
fn chat_and_documents(day: &Day, revision: &str) -> Vec<Stop> {
    let meeting = format!("/chat/meetings/{}", day.meeting);
    vec![
        Stop::page("chat-list", "/chat?view=list"),
        Stop::dialog("chat-new-room", "/chat?view=list", "new-room"),
        Stop::page("chat", "/chat"),
        Stop::page("room", "/chat/checkout"),
        Stop::dialog("room-members", "/chat/checkout", "members"),
        Stop::dialog("room-new-vote", "/chat/checkout", "new-vote"),
        Stop::dialog("room-settings", "/chat/checkout", "room-settings"),
        Stop::page("direct", "/chat/with/person:ben"),
        Stop::page("threads", "/chat?view=threads"),
        Stop::page("thread", "/chat/threads/codex:help-pages?with=codex:newsletter")
            .shows("#thread-log .chat-message"),
        Stop::page("meetings", "/chat?view=meetings"),
        Stop::page("meeting", &meeting),
        Stop::page("votes", "/chat?view=votes"),
        Stop::page("documents", "/documents"),
        Stop::dialog("document-new", "/documents", "new-document"),
        Stop::page("document", DOCUMENT),
        Stop::page("document-revision", revision),
        Stop::page("document-editor", &format!("{DOCUMENT}?edit=save")),
        Stop::page("strategy", "/documents?view=strategy"),
        Stop::page("principles", "/documents?view=principles"),
    ]
}

fn more() -> Vec<Stop> {
    vec![
        Stop::page("more", "/more"),
        Stop::page("activity", "/activity"),
        Stop::page("projects", "/projects"),
        Stop::page("project", "/projects/web_shop"),
        Stop::page("repositories", "/repositories"),
        Stop::dialog("repository-add", "/repositories", "add"),
        Stop::dialog("repository-settings", "/repositories", "edit-"),
        Stop::page("machines", "/machines"),
        Stop::dialog("machine-details", "/machines", "details-"),
        Stop::dialog("machine-invite", "/machines", "invite"),
        Stop::dialog("machine-phone", "/machines", "phone"),
        Stop::page("permissions", "/permissions"),
        Stop::dialog("permission-grant", "/permissions", "grant"),
        Stop::page("usage", "/usage"),
        Stop::page("notifications", "/notifications"),
        Stop::dialog("notification-add", "/notifications", "add"),
        Stop::page("not-found", "/nowhere").missing(),
    ]
}

fn chinese(day: &Day) -> Vec<Stop> {
    let stops = [
        Stop::page("zh-inbox", "/"),
        Stop::page("zh-agent", &format!("/agents/{}", day.agents.deleting)),
        Stop::page("zh-board", "/tasks"),
        Stop::page("zh-review", &format!("/tasks/{}/review", day.tasks.in_review)),
        Stop::page("zh-activity", "/activity"),
        Stop::page("zh-machines", "/machines"),
    ];
    stops.map(Stop::in_chinese).into()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_is_accessible_in_every_size_and_theme() {
    let mut inspector = match Inspector::start().await {
        Ok(inspector) => inspector,
        Err(why) => return skip("the tour of the pages", why),
    };
    let day = match Box::pin(Day::start()).await {
        Ok(day) => day,
        Err(why) => return skip("the tour of the pages", why),
    };
    let session = Session::sign_in(&link(day.desk(), "anna").await).await;
    inspector.sign_in(&link(day.desk(), "anna").await);
    let links = local_links(&session.get(DOCUMENT).await.1);
    let revision = links.iter().find(|link| link.contains("revision="));
    let revision = revision.map_or(DOCUMENT, String::as_str);
    // The pages of Chat mark messages as read, which takes them out of the Inbox.
    let sections = [
        inbox(),
        chinese(&day),
        agents(&day),
        tasks(&day),
        chat_and_documents(&day, revision),
        more(),
    ];
    for stop in sections.iter().flatten() {
        inspector.visit(stop);
    }
    if is_selected("crawl") {
        let mut found = crawl(&session).await;
        found.require(&[
            "/changes",
            "/files/",
            "/review",
            "layout=split",
            "revision=",
            "/meetings/",
        ]);
        inspector.inspect_forms(&found.pages);
        inspector.report("crawl", found.findings);
    }
    inspector.finish();
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_cluster_offers_the_next_step_on_every_page() {
    let mut inspector = match Inspector::start().await {
        Ok(inspector) => inspector,
        Err(why) => return skip("the first visit", why),
    };
    let node = Node::bootstrap("desk").await;
    inspector.visit_signed_out(node.http().url(), &Stop::page("signed-out", "/"));
    inspector.sign_in(&link(&node, "anna").await);
    inspector.visit(&Stop::page("empty-inbox", "/").shows("#content a[href='/agents#start']"));
    for section in ["agents", "tasks", "chat", "documents", "projects", "repositories", "usage"] {
        let stop = Stop::page(&format!("empty-{section}"), &format!("/{section}"));
        inspector.visit(&stop.shows("#content .empty"));
    }
    for section in ["machines", "permissions", "notifications", "search"] {
        inspector.visit(&Stop::page(&format!("empty-{section}"), &format!("/{section}")));
    }
    if is_selected("crawl") {
        let session = Session::sign_in(&link(&node, "anna").await).await;
        let found = crawl(&session).await;
        inspector.inspect_forms(&found.pages);
        inspector.report("crawl", found.findings);
    }
    inspector.finish();
}
