//! Repositories in the web UI.

use nexus_tests::process::text;
use nexus_tests::web::Session;
use reqwest::Method;
use serde_json::Value;

use super::{Machine, git, path};

/// Signs in. A phone's link makes a phone's session on any listener.
async fn sign_in(desk: &Machine, flags: &[&str]) -> Session {
    let words = [&["open", "--as", "anna", "--json"][..], flags].concat();
    let url = text(&desk.node.nexus(&words).await.success().json()["url"]);
    let key = url.split_once("/enter/").unwrap().1;
    Session::sign_in(&format!("{}/enter/{key}", desk.node.http().url())).await
}

async fn post(session: &Session, form: String) -> (u16, String) {
    let answer = session.request(Method::POST, "/repositories").body(form).send().await.unwrap();
    (answer.status().as_u16(), answer.text().await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn repository_is_added_changed_and_removed_in_the_web_ui() {
    let desk = Machine::desk().await;
    let session = sign_in(&desk, &[]).await;
    let (status, page) = post(&session, "do=add&folder=shop".to_owned()).await;
    assert!(status == 400 && page.contains("Folder: must be an absolute path"), "{page}");
    let (status, page) = post(&session, format!("do=add&folder={}-typo", path(&desk.shop))).await;
    assert!(status == 400 && page.contains("does not exist: enter the path"), "{page}");

    let add = format!("do=add&folder={}", path(&desk.shop));
    let (status, page) = post(&session, format!("{add}&max_agents=0&check=true+%3Cb%3E")).await;
    assert!(status == 200 && page.contains("shop is ready for tasks"), "{page}");
    assert!(page.contains("true &lt;b&gt;") && page.contains("keeps a copy"), "{page}");
    assert_eq!(git(&desk.shop, &["remote"]).await, "nexus");
    assert!(session.get("/projects/SHOP").await.1.contains("Merge queue"));

    assert_eq!(post(&session, format!("{add}&land=branch&before_land=merge")).await.0, 200);
    let listed = desk.listed().await;
    assert!(listed["land"] == "branch" && listed["check"] == "true <b>", "{listed}");

    let (_, page) = post(&session, "do=remove&name=shop".to_owned()).await;
    assert!(page.contains("Removed shop from the cluster"), "{page}");
    assert_eq!(desk.listed().await, Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn phone_cannot_add_a_repository_and_is_offered_no_grants() {
    let desk = Machine::desk().await;
    let phone = sign_in(&desk, &["--phone", "--host", "127.0.0.1"]).await;
    let (_, page) = post(&phone, format!("do=add&folder={}", path(&desk.shop))).await;
    assert!(page.contains("A phone cannot"), "{page}");
    assert_eq!(desk.listed().await, Value::Null);
    for (page, action) in
        [("/repositories", "add"), ("/machines", "invite"), ("/permissions", "steer")]
    {
        let (status, shown) = phone.get(page).await;
        assert!(status == 200 && !shown.contains(&format!("value=\"{action}\"")), "{shown}");
    }
    let (_, page) = phone.post("/", "do=consent_always&consent=task-1-1").await;
    assert!(page.contains("A phone cannot"), "{page}");
    let (_, page) = phone.post("/", "do=consent_once&consent=task-1-1").await;
    assert!(page.contains("task-1-1 is not open"), "{page}");
    for form in ["do=steer&who=all", "do=always&machine=desk&access=steer"] {
        let answer = phone.request(Method::POST, "/permissions").body(form).send().await.unwrap();
        assert!(answer.text().await.unwrap().contains("A phone cannot"), "{form}");
    }
}
