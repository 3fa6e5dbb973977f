//! The sentences and the counts of the Activity page.

use crate::gallery::exhibits;
use crate::node::Node;
use crate::task_code::Shop;
use crate::task_pages::sign_in;

#[tokio::test(flavor = "multi_thread")]
async fn activity_uses_the_words_of_a_tasks_history() {
    let node = Node::without_jobs("alpha").await;
    let pia = sign_in(&node, "pia").await;
    let exhibits = exhibits();
    for (name, expected) in [
        ("question", "the agent asked a question"),
        ("answer", "the agent answered"),
        ("gave_up", "the agent gave up"),
        ("plan_proposed", "the agent proposed a plan"),
        ("subtasks_running", "the plan was confirmed"),
        ("in_review", "was submitted for review"),
    ] {
        node.show(&exhibits.iter().find(|it| it.name == name).unwrap().state);
        let page = pia.get("/activity?period=all").await.1;
        assert!(page.contains(expected), "{name}: {page}");
        assert_eq!(page.contains("submitted for review"), name == "in_review", "{name}: {page}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_that_starts_no_agents_has_a_clone() {
    let Shop { node, .. } = &Shop::new().await;
    let page = sign_in(node, "anna").await.get("/activity").await.1;
    assert!(page.contains("The repository shop has a clone on desk"), "{page}");
    assert!(!page.contains("at a time") && !page.contains("was set up"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_with_a_pull_request_counts_as_done_only_after_its_merge() {
    let node = Node::without_jobs("alpha").await;
    let pia = sign_in(&node, "pia").await;
    let exhibits = exhibits();
    for (name, count) in [("landed", 1), ("pull_request_open", 0), ("pull_request_merged", 1)] {
        node.show(&exhibits.iter().find(|it| it.name == name).unwrap().state);
        let page = pia.get("/activity?period=all").await.1;
        // The first tile counts the tasks that are done.
        let tiles = page.split_once("id=\"summary\"").unwrap().1;
        let first = tiles.split_once("<b>").unwrap().1.split_once("</b>").unwrap().0;
        assert_eq!(first, count.to_string(), "{name}");
    }
}
