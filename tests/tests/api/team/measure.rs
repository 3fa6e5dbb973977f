//! Measures the cost of gates, and the latency of a large board:
//!
//! ```text
//! cargo test -p nexus-tests --test api -- --ignored --nocapture --test-threads 1 team::measure
//! ```
//!
//! With `NEXUS_TEST_BEFORE=URL,FOLDER`, a running node of an older program is measured beside it.

use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use nexus_tests::call::{Caller, Http};
use nexus_tests::process::text;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::team::{anna, desk};

async fn timed(http: &Http, by: &Caller, tool: &str, args: Value) -> Duration {
    let request = http.client().post(format!("{}/api/tools/call", http.url()));
    let request = request.bearer_auth(http.token()).json(&by.body(tool, &args, None));
    let since = Instant::now();
    request.send().await.unwrap().error_for_status().unwrap().bytes().await.unwrap();
    since.elapsed()
}

fn median(mut all: Vec<Duration>) -> Duration {
    all.sort();
    all[all.len() / 2]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_a_message_with_and_without_gates() {
    let with = desk().await;
    let without = desk().await;
    anna(&with, &["room", "rate-limit", "on"]).await;
    let before = std::env::var_os("NEXUS_TEST_BEFORE").map(|given| {
        let (url, data) = given.to_str().unwrap().split_once(',').unwrap();
        Http::at(url, Path::new(data), true)
    });
    let sides = [("gates on", with.http()), ("gates off", without.http())];
    let sides = sides.into_iter().chain(before.iter().map(|http| ("before", http)));
    let mut sides: Vec<_> = sides.map(|(name, http)| (name, http, Vec::new())).collect();
    for round in 0..500 {
        let person = Caller::Other(format!("person:p{round}"));
        let agent = Caller::Codex(format!("a{round}"));
        for (_, http, times) in &mut sides {
            timed(http, &person, "send_message", json!({"message": "and?"})).await;
            timed(http, &agent, "read_messages", json!({})).await;
            for turn in 0..6 {
                let said = json!({"message": format!("{turn:200}")});
                times.push(timed(http, &agent, "send_message", said).await);
            }
        }
    }
    for (name, _, times) in sides {
        eprintln!("{name}: {:?} in the median", median(times));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_a_board_of_ten_thousand() {
    let node = desk().await;
    for batch in 0..200 {
        let by = Caller::Codex(format!("a{batch}"));
        let task = |number: u32| {
            let risk = if number == 0 { "high" } else { "low" };
            let owner = (number == 1).then(|| by.id());
            json!({"title": "Mend it", "criteria": ["it shuts"], "risk": risk, "owner": owner})
        };
        join_all((0..50).map(|number| timed(node.http(), &by, "create_task", task(number)))).await;
    }
    let link: Value = anna(&node, &["open", "--json"]).await.parse().unwrap();
    let session = nexus_tests::web::Session::sign_in(&text(&link["url"])).await;
    let mut lists = Vec::new();
    let mut pages = Vec::new();
    for _ in 0..50 {
        lists
            .push(timed(node.http(), &Caller::Anonymous, "board", json!({"action": "list"})).await);
        let page = session.request(reqwest::Method::GET, "/tasks");
        let since = Instant::now();
        page.send().await.unwrap().error_for_status().unwrap().bytes().await.unwrap();
        pages.push(since.elapsed());
    }
    eprintln!("the tool: {:?}, the page: {:?} in the median", median(lists), median(pages));
    tokio::time::sleep(Duration::from_secs(5)).await;
    let index = async || node.digest().await["now"]["index"].as_u64().unwrap();
    let before = index().await;
    tokio::time::sleep(Duration::from_secs(65)).await;
    eprintln!("idle for 65 s: {} entries", index().await - before);
}
