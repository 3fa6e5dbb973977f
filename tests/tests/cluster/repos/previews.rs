//! A result runs on its worker, and is served on the reviewer's loopback.

use std::process::Command;
use std::time::Duration;

use nexus_tests::command::{Output, Running};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Machine, Team, TeamSetup, write_file};
use nexus_tests::wait;
use nexus_tests::web::Session;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::{DESK, LAP, assert_has};

const SERVE: &str = "exec /usr/bin/python3 -m http.server";
const ADD_PAGE: &str = "echo turn $turn > page.txt";

/// Makes the desk the worker of a project with this file, and returns a task in review.
async fn result_on_desk(team: &Team, file: &str, options: &[&str]) -> String {
    team.create_project(&[(".nexus.toml", file), (".scripts/Page", ADD_PAGE)]).await;
    team.machines[DESK].add_repository(&[&["--sandbox"], options].concat()).await;
    let id = team.add_plain_task("Page", &[]).await;
    team.wait_for_stage(&id, "review").await;
    id
}

async fn try_preview(machine: &Machine, id: &str) -> Output {
    machine.try_nexus(&["task", "preview", id, "--print"]).await
}

/// Starts a preview, and returns its host and port.
async fn preview(machine: &Machine, id: &str) -> String {
    authority(try_preview(machine, id).await.success().stdout.trim())
}

fn authority(url: &str) -> String {
    url.trim_start_matches("http://").trim_end_matches('/').to_owned()
}

/// Returns the whole response to a request on a connection of its own.
async fn get(authority: &str, path: &str) -> String {
    let port: u16 = authority.rsplit(':').next().unwrap().parse().unwrap();
    let mut socket = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: {authority}\r\nConnection: close\r\n\r\n");
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    response
}

async fn wait_for_page(authority: &str, words: &str) {
    wait::until(words, TIMEOUT, async || {
        let page = get(authority, "/page.txt").await;
        if page.contains(words) { Ok(()) } else { Err(page) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn result_is_served_with_its_services_until_it_changes_or_its_worker_sleeps() {
    let mut team = TeamSetup::new(Link::Loopback).start().await;
    let file = format!(
        "setup = 'echo built > built.txt'\n\
         preview = 'curl -s localhost:$DATA_PORT/README.md > data.txt; {SERVE} 8000'\n\
         [env]\nDATA_PORT = '7000'\n[services.data]\nrun = '{SERVE} 7000'\nready = 7000"
    );
    let id = result_on_desk(&team, &file, &[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let started = lap.try_nexus(&["task", "preview", &id, "--json"]).await.success().json();
    assert_eq!((&started["machine"], &started["port"]), (&"desk".into(), &8000.into()));
    let address = authority(&text(&started["url"]));
    for (path, words) in [("/page.txt", "turn 1"), ("/built.txt", "built"), ("/data.txt", "Shop")] {
        assert_has(&get(&address, path).await, words);
    }
    assert_eq!(preview(lap, &id).await, address, "a second command starts nothing");
    // These hosts have the cookies of the web UI.
    let port = address.rsplit(':').next().unwrap();
    for host in ["127.0.0.1", "localhost", "task-1-0.localhost"] {
        assert_has(&get(&format!("{host}:{port}"), "/page.txt").await, "421 Misdirected");
    }

    let link = desk.try_nexus(&["open", "--json"]).await.success().json();
    let browser = Session::sign_in(&text(&link["url"])).await;
    let review = "/tasks/1/review";
    let review = format!("{review}?submission=1");
    assert_has(&browser.get(&review).await.1, "Start preview");
    assert_eq!(browser.post(&review, "do=preview").await.0, 303);
    let own = preview(desk, &id).await;
    assert_has(&browser.get(&review).await.1, &format!("href=\"http://{own}/\""));
    assert_has(&get(&own, "/page.txt").await, "turn 1");
    assert_has(&try_preview(&team.machines[2], &id).await.stderr, "2 previews of this repository");
    desk.nexus(&["task", "preview", &id, "--stop"]).await;
    assert_has(&get(&own, "/").await, "stopped on request");

    lap.nexus(&["task", "request-changes", &id, "Again"]).await;
    wait_for_page(&address, "the result of task 1 has changed").await;
    team.wait_for_stage(&id, "review").await;
    let address = preview(lap, &id).await;
    assert_has(&get(&address, "/page.txt").await, "turn 2");

    team.machines[DESK].freeze();
    wait_for_page(&address, "desk no longer answers").await;
    team.machines[DESK].thaw();
    let address = wait::until("a new preview", TIMEOUT, async || {
        let tried = try_preview(&team.machines[LAP], &id).await;
        if tried.code() == 0 { Ok(authority(tried.stdout.trim())) } else { Err(tried) }
    })
    .await;
    team.machines[LAP].nexus(&["task", "purge", &id, "--yes"]).await;
    wait_for_page(&address, "has stopped").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn preview_that_cannot_be_shown_says_why() {
    let team = TeamSetup::new(Link::Loopback).start_pair().await;
    let id = result_on_desk(&team, "", &[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let service = format!("[services.data]\nrun = '{SERVE} 7000'\nready = 7000");
    let silent = "preview = 'echo waiting; sleep 600'\npreview_timeout = 2";
    for (file, words) in [
        ("# nothing".to_owned(), "has no preview command"),
        (format!("{silent}\n{service}"), "did not listen on any port within 2 s"),
        (format!("{silent}\npreview_port = 7000\n{service}"), "did not listen on port 7000"),
        // The sandbox's proxy.
        (format!("{silent}\npreview_port = 61128"), "did not listen on port 61128"),
        ("preview = 'echo no vite; exit 3'".to_owned(), "code 3. Its output ends with:\n"),
        ("preview = 'true'\nsetup = 'test ! -e page.txt'".to_owned(), "setup command"),
    ] {
        desk.commit("Change the preview", &[(".nexus.toml", &file)]).await;
        desk.git(&["push", "nexus", "main"]).await;
        let failed = try_preview(lap, &id).await;
        assert!(failed.code() == 1 && failed.stdout.is_empty(), "{failed}");
        assert_has(&failed.stderr, words);
    }
    desk.add_repository(&["--sandbox=false"]).await;
    assert_has(&try_preview(lap, &id).await.stderr, "needs the Linux sandbox");
    desk.commit("Need a GPU", &[(".nexus.toml", "preview = 'true'\nneeds = ['gpu']")]).await;
    desk.git(&["push", "nexus", "main"]).await;
    wait::until("the refusal for the label", TIMEOUT, async || {
        let why = try_preview(lap, &id).await.stderr;
        if why.contains("on desk, a label is missing") { Ok(()) } else { Err(why) }
    })
    .await;
    lap.nexus(&["task", "add", "Only a to-do"]).await;
    assert_has(&try_preview(lap, "2").await.stderr, "has no result");
}

#[tokio::test(flavor = "multi_thread")]
async fn sandbox_with_credentials_serves_only_trusted_machines() {
    let team = TeamSetup::new(Link::Loopback).start_colleagues().await;
    let id = result_on_desk(&team, &format!("preview = '{SERVE}'"), &[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let address = preview(lap, &id).await;
    desk.add_repository(&["--sandbox", "--pass-env=SHOP_KEY"]).await;
    wait_for_page(&address, "only trusted machines").await;
    assert_has(&try_preview(lap, &id).await.stderr, "nexus access trust lap");
    drop(desk.node.nexus(&["access", "trust", "lap"]).await.success());
    assert_has(&get(&preview(lap, &id).await, "/page.txt").await, "turn 1");
}

/// Returns the median and the 99th percentile of the time of a request, in milliseconds.
fn percentiles(mut times: Vec<Duration>) -> [f64; 2] {
    times.sort();
    [times.len() / 2, times.len() * 99 / 100].map(|at| times[at].as_secs_f64() * 1e3)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark: see ops/docs/dev/benchmarks.md"]
async fn measure_requests_and_a_download() {
    let team = TeamSetup::new(Link::Loopback).start().await;
    let file = format!("preview = 'yes | head -c 100000000 > large; {SERVE}'");
    let id = result_on_desk(&team, &file, &[]).await;
    let lap = &team.machines[LAP];
    write_file(&lap.home().join("page.txt"), "turn 1\n");
    let mut python = Command::new("/usr/bin/python3");
    python.args(["-um", "http.server", "-b", "127.0.0.1", "0"]).current_dir(lap.home());
    let server = Running::start(python);
    let port = wait::until("the plain server", TIMEOUT, async || {
        server.stdout().split(' ').nth(5).map(str::to_owned).ok_or("no port")
    });
    let addresses = [format!("localhost:{}", port.await), preview(lap, &id).await];
    let mut times = [Vec::new(), Vec::new()];
    for round in 0..2_000 {
        let since = Instant::now();
        assert_has(&get(&addresses[round % 2], "/page.txt").await, "turn 1");
        times[round % 2].push(since.elapsed());
    }
    let [direct, through] = times.map(percentiles);
    println!("median and p99: {direct:.2?} ms directly, {through:.2?} ms through a preview");
    let term = |status: Value| (status["leader"].clone(), status["term"].clone());
    let before = term(lap.node.status().await);
    for _ in 0..3 {
        let since = Instant::now();
        assert!(get(&addresses[1], "/large").await.len() > 100_000_000);
        println!("100 MB took {:.2?}", since.elapsed());
    }
    assert_eq!(term(lap.node.status().await), before, "there was an election");
}
