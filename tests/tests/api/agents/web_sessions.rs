//! Sessions of the web UI: who receives the cookie, and what revoking a browser ends.

use nexus_tests::browser::Browser;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::web::Session;
use reqwest::Method;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::agents::get;

async fn login_link(node: &Node) -> String {
    text(&node.nexus(&["open", "--as", "anna", "--json"]).await.json()["url"])
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cookie_alone_opens_nothing() {
    let node = Node::bootstrap("desk").await;
    let session = Session::sign_in(&login_link(&node).await).await;
    let url = node.http().url();
    for path in ["/", "/tasks", "/projects/a/files/b", "/session/00/tasks", "/enter/00"] {
        let replay = session.client.get(format!("{url}{path}")).header("cookie", &session.cookie);
        let replay = replay.header("origin", url).header("referer", format!("{url}/"));
        assert_eq!(replay.send().await.unwrap().status(), 401, "{path}");
    }
    let without_cookie = session.client.get(format!("{}/tasks", session.base));
    assert_eq!(without_cookie.send().await.unwrap().status(), 401);

    // Without scripts, a link leads on through its Referer.
    let click = session.client.get(format!("{url}/tasks?status=pending"));
    let answer = click.header("referer", format!("{}/", session.base)).send().await.unwrap();
    let to = format!("{url}{}", answer.headers()["location"].to_str().unwrap());
    assert_eq!(to, format!("{}/tasks?status=pending", session.base));
}

#[tokio::test(flavor = "multi_thread")]
async fn another_local_server_gets_no_cookie_and_plain_urls_work() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return nexus_tests::skip("the cookie in a browser", why),
    };
    let node = Node::bootstrap("desk").await;
    for _ in 0..2 {
        // A page of the first session would be refused once the second one has replaced it.
        let previous = browser.current_tab();
        browser.new_tab();
        browser.close_tab(&previous);
        browser.open(&login_link(&node).await);
    }
    assert_eq!(get(&node, "/api/browsers").await["browsers"].as_array().unwrap().len(), 1);

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    browser.run(&format!("location.href = 'http://{}/'", listener.local_addr().unwrap()));
    let receive = async {
        let mut stream = listener.accept().await.unwrap().0;
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap());
        }
        stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
        String::from_utf8(request).unwrap().to_lowercase()
    };
    let request = tokio::time::timeout(TIMEOUT, receive).await.unwrap();
    assert!(!request.contains("cookie:") && !request.contains("/session/"), "{request}");

    let plain = format!("{}/tasks?status=pending", node.http().url());
    browser.open(&plain);
    browser.wait_for("document.querySelector('main h1').innerText === 'Tasks'");
    assert_eq!(browser.run("location.href"), json!(plain));
    browser.record_streams();
    browser.click("nav a[href='/more']");
    browser.wait_for("location.pathname === '/more' && streams.at(-1).readyState === 1");
    assert_eq!(browser.errors(), Vec::<String>::new());

    let id = text(&get(&node, "/api/browsers").await["browsers"][0]["id"]);
    let _revoked = node.nexus(&["open", "revoke", &id]).await.success();
    browser.wait_for("document.querySelector('main.signed-out')");
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_a_browser_withdraws_its_invites_and_ends_its_streams() {
    let mut node = Node::bootstrap("desk").await;
    let session = Session::sign_in(&login_link(&node).await).await;
    let invite = session.request(Method::POST, "/machines").body("do=invite");
    assert_eq!(invite.send().await.unwrap().status(), 200);
    let made = text(&get(&node, "/api/invites").await["invites"][0]["id"]);
    let other = text(&node.invite(&[]).await["id"]);
    let address = node.http().url().trim_start_matches("http://").to_owned();
    node.terminate().await;
    node.start(&["--http", &address]).await;

    let stream = session.request(Method::GET, "/").header("accept", "text/event-stream");
    let stream = stream.timeout(TIMEOUT).send().await.unwrap();
    let id = text(&get(&node, "/api/browsers").await["browsers"][0]["id"]);
    let revoked = node.nexus(&["open", "revoke", &id]).await.success();
    assert!(revoked.stdout.contains(&made), "{revoked}");
    assert!(stream.text().await.unwrap().contains("signed-out"));
    assert_eq!(session.get("/").await.0, 401);
    let invites = get(&node, "/api/invites").await["invites"].take();
    for (id, state) in [(made, "withdrawn"), (other, "open")] {
        let invite = invites.as_array().unwrap().iter().find(|it| it["id"] == *id);
        assert_eq!(invite.unwrap()["state"], state);
    }
}
