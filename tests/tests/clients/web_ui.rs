//! The web UI, with and without a real browser: content, actions and access control.
//!
//! `tour` visits all pages with the data of `day`, and `hostile` with dangerous text. Both use
//! `inspector` and `crawl`. `demo` keeps the day running. `scenario` takes one task from its first
//! approval to its merge, and `plan` one sentence to five merged subtasks. `tabs`, `keys`, `drafts`
//! and `line_comments` cover the scripts.

mod chat;
mod choices;
mod crawl;
mod day;
mod demo;
mod documents;
mod drafts;
mod figures;
mod guided_demo;
mod health;
mod hostile;
mod inspector;
mod keys;
mod line_comments;
mod machines;
mod message_box;
mod pause;
mod plan;
mod scenario;
mod tabs;
mod tour;

use nexus_tests::api::{call, codex};
use nexus_tests::browser::Browser;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text, three_voters};
use nexus_tests::{skip, wait};
use serde_json::json;

/// Makes a link that lets a browser in, as `nexus open` does.
async fn link(node: &Node, name: &str) -> String {
    let ended = node.nexus(&["open", "--as", name, "--json"]).await;
    text(&ended.json()["url"])
}

/// Puts a text into the field that matches a selector, once there is one.
fn fill(browser: &mut Browser, selector: &str, words: &str) {
    let field = format!("document.querySelector({})", json!(selector));
    browser.wait_for(&field);
    browser.run(&format!("{field}.value = {}", json!(words)));
}

/// Submits the form that matches a selector with its main button.
fn submit(browser: &mut Browser, selector: &str) {
    let form = format!("document.querySelector({})", json!(selector));
    browser.run(&format!("{form}.requestSubmit({form}.querySelector('button.primary'))"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_takes_part_while_the_leader_is_killed() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("a person on the pages", why),
    };
    let mut nodes = three_voters(["one", "two", "three"]).await;
    let leader = text(&nodes[0].status().await["leader"]);
    let here = nodes.iter().position(|node| node.name() != leader).unwrap();
    let there = nodes.iter().rposition(|node| node.name() != leader).unwrap();
    let writer = codex("writer");
    call(&nodes[there], &writer, "set_profile", json!({"name": "codex@shop"})).await;
    browser.open(&link(&nodes[here], "anna").await);
    browser.wait_for("document.querySelector('main h1')");

    // A message appears without a reload, and the answer gets back.
    browser.run("window.isSame = true");
    let question = json!({"to": "anna", "text": "Rounding, or the test?"});
    wait::until("anna", TIMEOUT, async || {
        let sent = nodes[there].http().call_as(&writer, "send", question.clone(), None).await;
        sent.map_err(|failed| failed.to_string())
    })
    .await;
    browser.wait_for_text(".inbox-item", "Rounding, or");
    fill(&mut browser, ".chat-quick-reply textarea", "The test.");
    submit(&mut browser, ".chat-quick-reply");
    let answer = wait::until("the answer", TIMEOUT, async || {
        let read = call(&nodes[there], &writer, "read", json!({})).await;
        let answer = read["messages"][0].clone();
        if answer.is_null() { Err(read) } else { Ok(answer) }
    })
    .await;
    assert_eq!((&answer["text"], &answer["from"]["name"]), (&json!("The test."), &json!("anna")));

    // The leader dies, and the page goes on.
    let killed = nodes.iter().position(|node| node.name() == leader).unwrap();
    nodes[killed].kill();
    let there = (0..3).find(|at| *at != killed && *at != here).unwrap();
    let news = json!({"message": "still here", "meetingId": "global"});
    wait::until("a new leader", TIMEOUT, async || {
        let sent = nodes[there].http().call_as(&writer, "send_message", news.clone(), None).await;
        sent.map_err(|failed| failed.to_string())
    })
    .await;
    assert_eq!(browser.run("window.isSame"), json!(true), "the page was loaded again");
    browser.open(&format!("{}/chat", nodes[here].http().url()));
    browser.wait_for("document.querySelector('[role=log]')?.innerText.includes('still here')");
    fill(&mut browser, "#composer textarea", "and so am I");
    submit(&mut browser, "#composer");
    browser.wait_for("document.querySelector('[role=log]').innerText.includes('and so am I')");
    // The stream may show the message before the form has its answer.
    browser.wait_for("document.querySelector('#composer textarea').value === ''");
    let said = nodes[there].http().history().await.unwrap();
    let mine = said.iter().filter(|message| message["text"] == "and so am I").count();
    assert_eq!(mine, 1, "{said:?}");

    // Open pages reconnect after the node restarts.
    browser.run("window.isSame = true");
    nodes[here].terminate().await;
    browser.wait_for("document.body.classList.contains('lost')");
    let address = nodes[here].http().url().trim_start_matches("http://").to_owned();
    nodes[here].start(&["--http", &address]).await;
    browser.wait_for("!document.body.classList.contains('lost')");
    let news = json!({"message": "after the restart", "meetingId": "global"});
    call(&nodes[there], &writer, "send_message", news).await;
    browser
        .wait_for("document.querySelector('[role=log]').innerText.includes('after the restart')");
    assert_eq!(browser.run("window.isSame"), json!(true), "the page was loaded again");
}

#[tokio::test(flavor = "multi_thread")]
async fn form_input_survives_live_updates() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("typing on the pages", why),
    };
    let node = Node::bootstrap("desk").await;
    browser.open(&link(&node, "anna").await);
    let other = codex("other");
    let meeting = call(&node, &other, "start_meeting", json!({"topic": "Rounding"})).await;
    let meeting = text(&meeting["meetingId"]);
    // The first entry of each page, and one more on the agent's own page.
    let composer = "#composer textarea";
    let topic = "#new-meeting [name=topic]";
    let post = json!({"message": "news 0", "meetingId": "global"});
    let changes = [
        ("/chat", composer, "send_message", post),
        ("/chat/with/codex:other", composer, "send", json!({"to": "anna", "text": "news 1"})),
        ("/agents/codex:other", composer, "send", json!({"to": "anna", "text": "news 2"})),
        ("/chat?view=meetings#new-meeting", topic, "start_meeting", json!({"topic": "news 3"})),
    ];
    for (number, (page, field, tool, args)) in changes.into_iter().enumerate() {
        browser.open(&format!("{}{page}", node.http().url()));
        browser.wait_for(&format!("document.querySelector('{field}').checkVisibility()"));
        browser.run(&format!(
            "window.field = document.querySelector('{field}'); \
             field.focus(); field.value = 'half a sent'"
        ));
        call(&node, &other, tool, args).await;
        browser.wait_for_text("main", &format!("news {number}"));
        let kept = browser.run("document.activeElement === field && field.value");
        assert_eq!(kept, json!("half a sent"), "{page}");
    }
    // When a form disappears, its text is kept in the notice.
    let anna = Caller::Other("person:anna".to_owned());
    call(&node, &anna, "join_meeting", json!({"meetingId": meeting})).await;
    browser.open(&format!("{}/chat/meetings/{meeting}", node.http().url()));
    browser.wait_for("document.querySelector('#composer textarea')");
    // An online agent can be invited.
    call(&node, &codex("guest"), "set_profile", json!({"name": "guest"})).await;
    browser.wait_for("document.querySelector('#guests option')?.value === 'codex:guest'");
    browser.click("#page-actions [popovertarget=members]");
    submit(&mut browser, "#guests");
    browser.wait_for_text("#waiting", "to state a position");
    // The response to that form replaces the notice.
    browser.wait_for("!document.querySelector('#members:popover-open')");
    fill(&mut browser, "#composer textarea", "half a thought");
    call(&node, &other, "end_meeting", json!({"meetingId": meeting, "summary": "over"})).await;
    browser.wait_for("document.querySelector('#notice').innerText.includes('half a thought')");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_require_a_signed_in_browser() {
    let node = Node::bootstrap("desk").await;
    let client =
        nexus_rt::http::plain_client().redirect(reqwest::redirect::Policy::none()).build().unwrap();
    let link = link(&node, "anna").await;
    let entered = client.get(&link).send().await.unwrap();
    let prefix = entered.headers()["location"].to_str().unwrap().trim_end_matches('/');
    let url = |path: &str| format!("{}{prefix}{path}", node.http().url());
    let get = async |path: &str, cookie: &str| {
        let answer = client.get(url(path)).header("cookie", cookie).send().await.unwrap();
        (answer.status().as_u16(), answer.text().await.unwrap())
    };
    let (status, page) = get("/", "").await;
    assert!(status == 401 && page.contains("nexus open"), "{status} {page}");
    let cookie = entered.headers()["set-cookie"].to_str().unwrap().to_owned();
    assert!(cookie.contains("HttpOnly") && cookie.contains("SameSite=Lax"), "{cookie}");
    assert_eq!(client.get(&link).send().await.unwrap().status(), 401, "a link works once");
    let cookie = cookie.split(';').next().unwrap();
    let (status, page) = get("/", cookie).await;
    assert!(status == 200 && page.contains("data-person=\"person:anna\""), "{status} {page}");

    // Cross-origin posts are rejected.
    let post = async |origin: &str, host: &str, text: &str| {
        let body = format!("do=say&text={text}");
        let post = client.post(url("/chat")).header("cookie", cookie).header("host", host);
        let post = post.header("content-type", "application/x-www-form-urlencoded");
        let answer = post.header("origin", origin).body(body).send().await.unwrap();
        (answer.status().as_u16(), answer.text().await.unwrap())
    };
    let own = node.http().url().to_owned();
    let host = own.trim_start_matches("http://").to_owned();
    for (origin, host, status) in
        [("http://evil.example", &*host, 403), ("null", &host, 403), (&own, "evil.example", 421)]
    {
        assert_eq!(post(origin, host, "evil").await.0, status, "{origin} {host}");
    }
    assert_eq!(post(&own, &host, "mine").await.0, 303);
    let (status, page) = post(&own, &host, "").await;
    assert!(status == 400 && page.contains("class=\"error\">Message"), "{status} {page}");
    let said = node.http().history().await.unwrap();
    assert_eq!(said.iter().map(|one| text(&one["text"])).collect::<Vec<_>>(), ["mine"]);

    // Unknown objects get an error page.
    let unknown = ["/tasks/99", "/tasks/zz", "/chat/meetings/x", "/projects/none"];
    for path in unknown.into_iter().chain(["/documents/a/edit"]) {
        let (status, page) = get(path, cookie).await;
        assert!(status == 404 && page.contains("Not found"), "{path}: {status} {page}");
    }
    let list = node.nexus(&["open", "list", "--json"]).await.json();
    let id = text(&list["browsers"][0]["id"]);
    assert_eq!(node.nexus(&["open", "revoke", &id]).await.status.code(), Some(0));
    assert_eq!(get("/", cookie).await.0, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn phone_is_served_over_tls_until_revoked() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("a phone", why),
    };
    let mut node = Node::bootstrap("desk").await;
    let made = node.nexus(&["open", "--phone", "--as", "anna", "--json"]).await;
    if made.stdout.contains("is not connected to a network") {
        return skip("a phone", "this machine has no network");
    }
    let made = made.success().json();
    let link = text(&made["url"]);
    let (origin, _) = link.split_once("/enter/").unwrap();
    assert!(origin.starts_with("https://") && text(&made["certificate"]).len() == 95, "{made}");
    browser.ignore_certificate_errors();
    browser.set_viewport((390, 800), false);
    browser.open(&link);
    browser.wait_for("document.querySelector('main h1')");
    // A phone can post, but cannot reach the API.
    browser.open(&format!("{origin}/chat"));
    fill(&mut browser, "#composer textarea", "from the train");
    submit(&mut browser, "#composer");
    browser.wait_for("document.querySelector('[role=log]').innerText.includes('from the train')");
    let closed = browser.run("fetch('/api/peers').then((answer) => answer.status)");
    assert_eq!(closed, json!(404));

    // A phone gives nobody else access.
    for (path, form) in [
        ("/machines", "do=invite"),
        ("/machines", "do=phone"),
        ("/permissions", "do=steer&who=all"),
        ("/permissions", "do=always&back=/&machine=desk&access=steer"),
    ] {
        let post = format!("fetch(session.url('{path}'), {{method: 'POST', body: '{form}'}})");
        let page = text(&browser.run(&format!("{post}.then((answer) => answer.text())")));
        assert!(page.contains("A phone cannot invite"), "{form}: {page}");
    }

    // The phone stays signed in across a restart, until it is revoked. The port changes here, and
    // the browser keeps the session's prefix for each port.
    let chat = text(&browser.run("session.url('/chat')"));
    node.terminate().await;
    node.start(&[]).await;
    let port = async || {
        let log = node.log();
        let served = log.lines().rev().find(|line| line.contains("web UI to phones"))?;
        served.split_once("port=")?.1.split(' ').next()?.parse::<u16>().ok()
    };
    let port = wait::until("the port", TIMEOUT, async || port().await.ok_or("none")).await;
    let at = origin.rsplit_once(':').unwrap().0;
    browser.open(&format!("{at}:{port}{chat}"));
    browser.wait_for("document.querySelector('[role=log]').innerText.includes('from the train')");
    let list = node.nexus(&["open", "list", "--json"]).await.json();
    let id = text(&list["browsers"][0]["id"]);
    assert_eq!(node.nexus(&["open", "revoke", &id]).await.code(), 0);
    let address = format!("{}:{port}", at.trim_start_matches("https://"));
    wait::until("a closed port", TIMEOUT, async || {
        let open = tokio::net::TcpStream::connect(&address).await;
        if open.is_err() { Ok(()) } else { Err("it is open") }
    })
    .await;
}
