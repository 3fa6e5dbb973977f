//! The pages under "More", the web manifest, and `nexus open` for a stopped node.

use nexus_tests::api::projects::{create_project, manifest};
use nexus_tests::command;
use nexus_tests::process::{Node, Setup, text};
use nexus_tests::web::Session;
use serde_json::{Value, json};

use crate::team::{anna, assert_has, desk};

async fn sign_in(node: &Node) -> Session {
    let link: Value = anna(node, &["open", "--json"]).await.parse().unwrap();
    Session::sign_in(&text(&link["url"])).await
}

#[tokio::test(flavor = "multi_thread")]
async fn overview_leads_to_every_page() {
    let node = desk().await;
    let session = sign_in(&node).await;
    let overview = session.get("/more").await.1;
    assert_has(&session.get("/machines").await.1, "1 machine online");
    // Without a manifest, Projects is not listed, but its address works.
    assert!(!overview.contains("id=\"more-projects\""), "{overview}");
    assert_eq!(session.get("/projects").await.0, 200);
    for page in ["activity", "repositories", "permissions", "usage"] {
        assert_has(&overview, &format!("id=\"more-{page}\""));
        assert_eq!(session.get(&format!("/{page}")).await.0, 200, "{page}");
    }
    assert_eq!(session.get("/machines/desk").await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn activity_of_a_new_cluster_has_no_upgrades_or_internals() {
    let node = desk().await;
    anna(&node, &["room", "join", "dev"]).await;
    let session = sign_in(&node).await;
    let page = session.get("/activity").await.1;
    assert_has(&page, "The cluster was created");
    for hidden in ["voters", "async"] {
        assert!(!page.contains(hidden), "{hidden}: {page}");
    }
    assert_has(&session.get("/activity?show=all").await.1, "A member joined “dev”");
}

#[tokio::test(flavor = "multi_thread")]
async fn activity_tells_what_happened_to_tasks_in_pages() {
    let node = desk().await;
    anna(&node, &["task", "add", "<b>Cart", "-c", "it sums"]).await;
    anna(&node, &["task", "cancel", "1", "nobody needs it"]).await;
    let session = sign_in(&node).await;
    let page = session.get("/activity?show=tasks").await.1;
    assert_has(&page, "Task 1 “&lt;b&gt;Cart” was created");
    assert_has(&page, "Task 1 “&lt;b&gt;Cart” was cancelled");
    assert_has(&page, "href=\"/tasks/1\"");
    assert!(!page.contains("The cluster was created") && !page.contains("Older events"), "{page}");

    for number in 0..100 {
        create_project(&node, &manifest(&format!("web_p{number}"))).await;
    }
    let first = session.get("/activity").await.1;
    assert!(!first.contains("was cancelled"), "{first}");
    let before = first.split_once("/activity?before=").unwrap().1.split('"').next().unwrap();
    assert_has(&session.get(&format!("/activity?before={before}")).await.1, "was cancelled");
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_project_and_its_tasks_share_a_page_under_any_name() {
    let node = desk().await;
    let mut shop = manifest("web_shop");
    shop["name"] = "Shop".into();
    create_project(&node, &shop).await;
    anna(&node, &["task", "add", "Add a cart", "-c", "it sums", "--project", "shop"]).await;
    anna(&node, &["task", "add", "Write a post", "-c", "it reads", "--project", "blog"]).await;
    let session = sign_in(&node).await;
    assert_has(&session.get("/more").await.1, "id=\"more-projects\"");
    let list = session.get("/projects").await.1;
    assert_eq!(list.matches("id=\"project-").count(), 2, "{list}");
    for name in ["web_shop", "shop", "SHOP"] {
        let page = session.get(&format!("/projects/{name}")).await.1;
        assert!(page.contains("Add a cart") && page.contains("id=\"notes\""), "{name}: {page}");
        assert!(!page.contains("Write a post"), "{name}: {page}");
    }
    assert_has(&session.get("/projects/Blog").await.1, "Write a post");
    let (status, page) = session.get("/projects/%3Cscript%3Ex").await;
    assert!(status == 404 && !page.contains("<script>x"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn installed_app_starts_under_the_session_prefix() {
    let node = desk().await;
    let session = sign_in(&node).await;
    let page = session.get("/more").await.1;
    let path = page.split_once("rel=\"manifest\" href=\"").unwrap().1.split('"').next().unwrap();
    let url = reqwest::Url::parse(&session.base).unwrap().join(path).unwrap();
    // Browsers request a manifest and its icons without cookies.
    let get = async |url: reqwest::Url| session.client.get(url).send().await.unwrap();
    let manifest: Value = get(url.clone()).await.json().await.unwrap();
    let start = url.join(&text(&manifest["start_url"])).unwrap();
    assert_eq!(start.as_str(), format!("{}/", session.base));
    for icon in manifest["icons"].as_array().unwrap() {
        let png = get(url.join(&text(&icon["src"])).unwrap()).await.bytes().await.unwrap();
        let width = u32::from_be_bytes(png[16..20].try_into().unwrap());
        assert_eq!(icon["sizes"], format!("{width}x{width}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn open_starts_a_stopped_node() {
    let settings = json!({"http": "127.0.0.1:0", "cluster": "127.0.0.1:0", "mdns": false});
    let mut node = Node::with("desk", Setup { settings, ..Setup::default() });
    node.start(&[]).await;
    node.terminate().await;
    let home = tempfile::tempdir().unwrap();
    let mut open = node.command(&["open", "--print", "--as", "anna"]);
    open.env("NEXUS_AGENTS_HOME", home.path()).env("HOME", home.path());
    let opened = command::run(open).await;
    let stopped = node.nexus(&["down"]).await;
    assert!(opened.code() == 0 && opened.stdout.starts_with("http://127.0.0.1:"), "{opened}");
    assert_eq!(stopped.code(), 0, "{stopped}");
}
