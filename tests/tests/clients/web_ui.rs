//! The web UI, with and without a real browser: content, actions and access control.

use std::collections::BTreeSet;
use std::path::PathBuf;

use nexus_tests::agent;
use nexus_tests::browser::Browser;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text, three_voters, wait_upgraded};
use nexus_tests::wait;
use nexus_tests::web::Session;
use nexus_tests::{command, skip};
use serde_json::{Value, json};

/// A text with HTML, quotes and a bidirectional override, which every page must escape.
const MARKUP: &str = "<script>alert(1)</script><img src=x onerror=alert(1)> \u{202e}drow & \"q\" '";

fn codex(name: &str) -> Caller {
    Caller::Codex(name.to_owned())
}

async fn call(node: &Node, by: &Caller, tool: &str, args: Value) -> Value {
    let answer = node.http().call_as(by, tool, args.clone(), None).await;
    answer.unwrap_or_else(|failed| panic!("{tool} {args} on {}: {failed}", node.name()))
}

/// Makes a link that lets a browser in, as `nexus open` does.
async fn link(node: &Node, name: &str) -> String {
    let ended = node.nexus(&["open", "--as", name, "--json"]).await;
    text(&ended.json()["url"])
}

/// Fills a cluster with something of everything; returns the meeting.
async fn fill(node: &Node) -> String {
    let (one, two) = (codex("one"), codex("two"));
    let anna = Caller::Other("person:anna".to_owned());
    call(node, &one, "set_profile", json!({"name": "codex@shop", "note": MARKUP})).await;
    call(node, &two, "set_profile", json!({"title": "Rate limits"})).await;
    call(node, &anna, "set_profile", json!({"note": "here"})).await;
    let long = format!("{MARKUP}\n\n{}", "x".repeat(31_000));
    for text in ["Shall I change the test? See https://example.com/a.", &long] {
        call(node, &one, "send", json!({"to": "Anna", "text": text})).await;
    }
    call(node, &one, "send_message", json!({"message": MARKUP, "meetingId": "global"})).await;
    let meeting = call(node, &one, "start_meeting", json!({"topic": MARKUP})).await;
    let meeting = text(&meeting["meetingId"]);
    for other in [&two, &anna] {
        call(node, other, "join_meeting", json!({"meetingId": meeting})).await;
    }
    let draft = json!({"message": MARKUP, "meetingId": meeting, "draft": true});
    call(node, &one, "send_message", draft).await;
    let task = json!({"title": MARKUP, "text": MARKUP, "metadata": {"assignee": "anna"}});
    call(node, &one, "create_task", task).await;
    let document = format!("# Title\n\n{MARKUP}\n\n- [x] done\n\n| a |\n| - |\n| b |\n");
    call(node, &one, "update_global_strategy", json!({"content": document})).await;
    let document = json!({"docId": "doc", "title": MARKUP, "content": document});
    call(node, &one, "sync_global_doc", document).await;
    for (id, needs) in [("lib_money", json!([])), ("web_shop", json!(["lib_money"]))] {
        let needs = needs.as_array().unwrap().iter();
        let relations: Vec<Value> =
            needs.map(|id| json!({"targetId": id, "type": "dependency"})).collect();
        let manifest = json!({
            "id": id, "name": MARKUP, "description": MARKUP, "techStack": ["Rust"],
            "relations": relations, "repositoryUrl": "javascript:alert(1)", "localPath": "",
            "endpoints": [], "apiSpec": [{"method": "GET", "path": "/", "summary": MARKUP}],
        });
        let project = json!({"manifest": manifest, "internalDocs": MARKUP});
        call(node, &one, "sync_project_assets", project).await;
    }
    let file = json!({"projectId": "web_shop", "fileName": "a b#ü.txt", "base64Content": "TWFu"});
    call(node, &one, "upload_project_asset", file).await;
    meeting
}

/// Adds a room with a held message, a decision, and tasks with evidence and a lesson.
async fn fill_team(node: &Node) {
    let (one, two) = (codex("one"), codex("two"));
    call(node, &one, "room", json!({"action": "join", "name": "dev"})).await;
    let said = json!({"message": MARKUP, "meetingId": "dev"});
    call(node, &one, "send_message", said.clone()).await;
    node.http().call_as(&one, "send_message", said, None).await.unwrap_err();
    let asked =
        json!({"action": "open", "room": "dev", "question": MARKUP, "options": [MARKUP, "b"]});
    call(node, &one, "decide", asked).await;
    for id in ["2", "3"] {
        let task = json!({"title": MARKUP, "criteria": [MARKUP], "owner": two.id()});
        call(node, &one, "create_task", task).await;
        let done = json!({"action": "hand_in", "taskId": id, "diff": MARKUP, "files": [MARKUP]});
        call(node, &two, "board", done).await;
    }
    call(node, &one, "board", json!({"action": "accept", "taskId": "3", "text": MARKUP})).await;
    let lesson = json!({"action": "learn", "taskId": "3", "text": MARKUP});
    call(node, &two, "principles", lesson).await;
}

/// Returns the source of axe-core, the accessibility checker.
fn axe() -> Result<String, String> {
    let folder: PathBuf = command::installed("NEXUS_TEST_SDKS", "sdks")?;
    let file = folder.join("node_modules/axe-core/axe.min.js");
    std::fs::read_to_string(&file).map_err(|error| format!("{}: {error}", file.display()))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_is_accessible_in_every_size_and_theme() {
    let (mut browser, axe) = match (Browser::start().await, axe()) {
        (Ok(browser), Ok(axe)) => (browser, axe),
        (Err(why), _) | (_, Err(why)) => return skip("the look of the pages", why),
    };
    let node = Node::bootstrap("desk").await;
    let meeting = fill(&node).await;
    fill_team(&node).await;
    browser.open(&link(&node, "anna").await);
    let one = |path: &str, id: &str| format!("/{path}/{id}");
    let pages = [
        "/".to_owned(),
        "/conversations?show=all".to_owned(),
        one("conversations", "codex:one"),
        "/chat".to_owned(),
        "/meetings".to_owned(),
        one("meetings", &meeting),
        "/tasks".to_owned(),
        "/tasks?status=pending".to_owned(),
        one("tasks", "1"),
        one("tasks", "2"),
        one("chat", "dev"),
        "/decisions".to_owned(),
        "/documents".to_owned(),
        one("documents", "doc"),
        "/projects?q=shop".to_owned(),
        one("projects", "web_shop"),
        "/machines".to_owned(),
        "/agents".to_owned(),
        "/events".to_owned(),
        "/nowhere".to_owned(),
    ];
    let mut found = Vec::new();
    for size in [(1280, 900), (390, 800)] {
        for is_dark in [false, true] {
            browser.set_viewport(size, is_dark);
            for page in pages.iter().filter(|page| *page != "/nowhere") {
                browser.open(&format!("{}{page}", node.http().url()));
                browser.wait_for("document.querySelector('main h1')");
                let is_wide = "document.documentElement.scrollWidth > innerWidth";
                let serious = browser.run(&format!(
                    "{axe}; axe.run().then((found) => found.violations.filter((one) => \
                     ['serious', 'critical'].includes(one.impact)).map((one) => one.id + ' ' + \
                     one.nodes.map((node) => node.html).join(' ')).join('; '))"
                ));
                let errors = browser.errors();
                let is_wide = browser.run(is_wide);
                if serious != "" || !errors.is_empty() || is_wide != json!(false) {
                    found.push(format!(
                        "{page} {size:?} dark {is_dark}: {serious}, {errors:?}, wide {is_wide}"
                    ));
                }
                // Set NEXUS_TEST_PICTURES=FOLDER to save screenshots.
                if let Some(folder) = std::env::var_os("NEXUS_TEST_PICTURES") {
                    let name = page.replace(['/', '?', '='], "_");
                    let name = format!("{name}-{}-{is_dark}.png", size.0);
                    browser.screenshot(&PathBuf::from(folder).join(name));
                }
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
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
    browser.wait_for("document.querySelector('.letter')?.innerText.includes('Rounding, or')");
    browser.run(
        "document.querySelector('.letter textarea').value = 'The test.'; \
         document.querySelector('.letter form').requestSubmit(\
         document.querySelector('.letter button.main'))",
    );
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
    browser.run(
        "document.querySelector('#say textarea').value = 'and so am I'; \
         document.querySelector('#say').requestSubmit(document.querySelector('#say button.main'))",
    );
    browser.wait_for("document.querySelector('[role=log]').innerText.includes('and so am I')");
    // The stream may show the message before the form has its answer.
    browser.wait_for("document.querySelector('#say textarea').value === ''");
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
    // The first message of each page, and the first one from a conversation.
    for (page, tool, args) in [
        ("/chat", "send_message", json!({"message": "first", "meetingId": "global"})),
        ("/conversations/codex:other", "send", json!({"to": "anna", "text": "first"})),
        ("/meetings", "start_meeting", json!({"topic": "first"})),
    ] {
        browser.open(&format!("{}{page}", node.http().url()));
        browser.wait_for("document.querySelector('form.say textarea, form.say input')");
        browser.run(
            "window.field = document.querySelector('form.say textarea, form.say input'); \
             field.focus(); field.value = 'half a sent'",
        );
        call(&node, &other, tool, args).await;
        browser.wait_for("document.querySelector('main').innerText.includes('first')");
        let kept = browser.run("document.activeElement === field && field.value");
        assert_eq!(kept, json!("half a sent"), "{page}");
    }
    // When a form disappears, its text is kept in the notice.
    let anna = Caller::Other("person:anna".to_owned());
    call(&node, &anna, "join_meeting", json!({"meetingId": meeting})).await;
    browser.open(&format!("{}/meetings/{meeting}", node.http().url()));
    browser.wait_for("document.querySelector('#say textarea')");
    // An online agent can be invited.
    call(&node, &codex("guest"), "set_profile", json!({"name": "guest"})).await;
    browser.wait_for("document.querySelector('#guests option')?.value === 'guest'");
    browser.run(
        "guests.querySelector('input').value = 'guest'; \
         guests.querySelector('form').requestSubmit(guests.querySelector('.main'))",
    );
    let asked = wait::until("the question", TIMEOUT, async || {
        let read = call(&node, &codex("guest"), "read", json!({})).await;
        if read["messages"][0].is_null() { Err(read) } else { Ok(read["messages"][0].clone()) }
    });
    assert!(text(&asked.await["text"]).contains(&format!("{meeting:?}")));
    // The response to that form replaces the notice.
    browser.wait_for("guests.querySelector('input').value === ''");
    browser.run("document.querySelector('#say textarea').value = 'half a thought'");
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
    assert!(status == 200 && page.contains("You are <b><bdi>anna"), "{status} {page}");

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
    assert!(status == 400 && page.contains("message"), "{status} {page}");
    let said = node.http().history().await.unwrap();
    assert_eq!(said.iter().map(|one| text(&one["text"])).collect::<Vec<_>>(), ["mine"]);

    // Unknown objects get an error page.
    for path in ["/tasks/99", "/tasks/zz", "/meetings/x", "/projects/none", "/documents/a/edit"] {
        let (status, page) = get(path, cookie).await;
        assert!(status == 404 && page.contains("That did not work"), "{path}: {status} {page}");
    }
    let list = node.nexus(&["open", "list", "--json"]).await.json();
    let id = text(&list["browsers"][0]["id"]);
    assert_eq!(node.nexus(&["open", "shut", &id]).await.status.code(), Some(0));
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
    browser.wait_for("document.querySelector('#say textarea')");
    browser.run(
        "document.querySelector('#say textarea').value = 'from the train'; \
         document.querySelector('#say').requestSubmit(document.querySelector('#say button.main'))",
    );
    browser.wait_for("document.querySelector('[role=log]').innerText.includes('from the train')");
    let closed = browser.run("fetch('/api/peers').then((answer) => answer.status)");
    assert_eq!(closed, json!(404));

    // A phone gives nobody else access.
    for (path, form) in [
        ("/machines", "do=invite"),
        ("/machines", "do=phone"),
        ("/agents", "do=steer&who=all"),
        ("/agents", "do=always&stays=yes&machine=desk&access=steer"),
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
    assert_eq!(node.nexus(&["open", "shut", &id]).await.code(), 0);
    let address = format!("{}:{port}", at.trim_start_matches("https://"));
    wait::until("a closed port", TIMEOUT, async || {
        let open = tokio::net::TcpStream::connect(&address).await;
        if open.is_err() { Ok(()) } else { Err("it is open") }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_document_edits_lose_nothing() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("writing on the pages", why),
    };
    let node = Node::bootstrap("desk").await;
    browser.open(&link(&node, "anna").await);
    let press = |browser: &mut Browser, form: &str| {
        let form = format!("document.querySelector({})", json!(form));
        browser.run(&format!("{form}.requestSubmit({form}.querySelector('button.main'))"));
    };
    browser.open(&format!("{}/documents", node.http().url()));
    browser.wait_for("document.querySelector('#new')");
    browser.run(
        "document.querySelector('#new').open = true; \
         document.querySelector('#new [name=title]').value = 'Rounding'; \
         document.querySelector('#new [name=name]').value = 'rounding'; \
         document.querySelector('#new textarea').value = 'Half up.'",
    );
    press(&mut browser, "#new form");
    browser.wait_for("location.pathname === '/documents/rounding'");
    browser.wait_for("document.querySelector('main').innerText.includes('Half up.')");

    browser.run("[...document.querySelectorAll('main a')].find((a) => a.text === 'Edit').click()");
    browser.wait_for("document.querySelector('main textarea')?.value === 'Half up.'");
    browser.run("document.querySelector('main textarea').value = 'Half up.\\nAlways.'");
    let theirs = json!({"docId": "rounding", "title": "Rounding", "content": "Half even."});
    call(&node, &codex("other"), "sync_global_doc", theirs).await;
    press(&mut browser, "main form");
    browser.wait_for("document.querySelector('main').innerText.includes('nothing was saved')");
    browser.wait_for("document.querySelector('main pre').innerText === 'Half even.'");
    // It happens once more before the second attempt.
    let again = json!({"docId": "rounding", "title": "Rounding", "content": "Half odd."});
    call(&node, &codex("other"), "sync_global_doc", again).await;
    press(&mut browser, "main form");
    browser.wait_for("document.querySelector('main pre').innerText === 'Half odd.'");
    let mine = browser.run("document.querySelector('main textarea').value");
    assert_eq!(mine, json!("Half up.\nAlways."));
    press(&mut browser, "main form");
    browser.wait_for("document.querySelector('main').innerText.includes('Always.')");
    let read = call(&node, &codex("other"), "get_global_doc", json!({"docId": "rounding"})).await;
    assert_eq!(text(&read["content"]), "Half up.\nAlways.");

    // Two write the first strategy.
    browser.open(&format!("{}/documents?edit=strategy", node.http().url()));
    browser.wait_for("document.querySelector('main textarea')");
    browser.run("document.querySelector('main textarea').value = 'Mine.'");
    call(&node, &codex("other"), "update_global_strategy", json!({"content": "Theirs."})).await;
    press(&mut browser, "main form");
    browser.wait_for("document.querySelector('main pre').innerText === 'Theirs.'");
    press(&mut browser, "main form");
    browser
        .wait_for("document.querySelector('#strategy')?.parentElement.innerText.includes('Mine.')");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

/// Returns the links of a page that stay on the node, without their fragments.
fn local_links(page: &str) -> Vec<String> {
    let values = page.split(" href=\"").skip(1).filter_map(|rest| rest.split(['"', '#']).next());
    values.filter(|link| link.starts_with('/')).map(|link| link.replace("&amp;", "&")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_link_of_a_filled_cluster_leads_to_a_page() {
    let home = agent::Home::new();
    let shop = home.path().join("shop");
    agent::repository(&shop).await;
    std::fs::write(shop.join("cart.rs"), "fn total() {}\n").unwrap();
    home.write_session(&shop, "add a cart", "Done.");
    let mut node = Node::with("desk", home.setup());
    node.start(&[]).await;
    wait_upgraded(&node).await;
    fill(&node).await;
    fill_team(&node).await;
    let run = ["runs", "start", "claude", "hello", "--folder", shop.to_str().unwrap()];
    let _ran = node.nexus(&run).await.success();
    let session = Session::sign_in(&link(&node, "anna").await).await;

    let mut seen = BTreeSet::from(["/".to_owned()]);
    let (mut next, mut broken) = (vec![("/".to_owned(), String::new())], Vec::new());
    while let Some((path, from)) = next.pop() {
        let (status, page) = session.get(&path).await;
        if status != 200 {
            broken.push(format!("{status} {path}, linked from {from}"));
        }
        assert!(!path.ends_with("/changes") || page.contains("cart.rs"), "{path}: {page}");
        let new = local_links(&page).into_iter().filter(|link| seen.insert(link.clone()));
        next.extend(new.map(|link| (link, path.clone())));
        assert!(seen.len() < 1_000, "the links have no end: {seen:?}");
    }
    assert!(broken.is_empty(), "{broken:#?}");
    for part in ["/changes", "/files/", "/tasks/2", "/meetings/", "/chat/dev", "/documents/doc"] {
        assert!(seen.iter().any(|link| link.contains(part)), "{part} is not among {seen:#?}");
    }
}
