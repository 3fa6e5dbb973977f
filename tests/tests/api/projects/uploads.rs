//! Large uploads: aborted requests, slow members and a leader crash.

use nexus_rt::Jobs;
use nexus_tests::api::projects::{bytes, create_project, fetch, get, manifest, put, sha256};
use nexus_tests::process::{Node, TIMEOUT, converge, text, three_voters};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

/// Large enough that an upload takes a while.
const LONG: usize = 24 * 1024 * 1024;

async fn applied(node: &Node) -> u64 {
    let view = node.http().get("/api/digest").await;
    view.unwrap_or_else(|failed| panic!("{failed}"))["now"]["index"].as_u64().unwrap()
}

/// Sends a whole file and hangs up as soon as so many entries of it are in the log.
async fn hang_up(node: &Node, name: &str, file: &[u8], entries: u64) {
    let before = applied(node).await;
    let address = node.http().url().strip_prefix("http://").unwrap().to_owned();
    let mut stream = TcpStream::connect(&address).await.unwrap();
    let head = format!(
        "PUT /api/projects/web_shop/assets/{name} HTTP/1.1\r\nHost: {address}\r\n\
         Authorization: Bearer {}\r\nContent-Length: {}\r\n\r\n",
        node.http().token(),
        file.len()
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(file).await.unwrap();
    wait::until("chunks in the log", TIMEOUT, async || {
        let now = applied(node).await;
        if now >= before + entries { Ok(()) } else { Err(format!("{now}, {before} before")) }
    })
    .await;
    drop(stream);
}

#[tokio::test(flavor = "multi_thread")]
async fn aborted_upload_frees_its_slot_and_quota() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    create_project(&one, &manifest("web_shop")).await;
    let long = bytes(LONG, 5);
    let a = "a?instanceId=first";
    let b = "b?instanceId=second&requestId=r-1";
    tokio::join!(hang_up(&two, a, &long, 20), hang_up(&three, b, &long, 20));
    // An upload that is not abandoned keeps its share of the quota for an hour.
    wait::until("the end of both uploads", TIMEOUT, async || {
        let quota = one.http().get("/api/quota").await.unwrap();
        if quota["coming"] == 0 { Ok(()) } else { Err(quota) }
    })
    .await;
    put(&one, ("web_shop", "c"), bytes(200_000, 6), None).await.unwrap();
    let assets = get(&one, "web_shop").await["assets"].clone();
    assert_eq!((&assets[0]["fileName"], assets.get(1)), (&json!("c"), None), "{assets}");
    // A partial body writes nothing.
    let address = two.http().url().strip_prefix("http://").unwrap().to_owned();
    let index = applied(&two).await;
    let mut half = TcpStream::connect(&address).await.unwrap();
    let head = format!(
        "PUT /api/projects/web_shop/assets/d?instanceId=first HTTP/1.1\r\nHost: {address}\r\n\
         Authorization: Bearer {}\r\nContent-Length: {LONG}\r\n\r\n",
        two.http().token()
    );
    half.write_all(head.as_bytes()).await.unwrap();
    half.write_all(&long[..LONG / 2]).await.unwrap();
    drop(half);
    // A retry with the aborted upload's request id succeeds.
    let stored = put(&three, ("web_shop", "b"), long.clone(), Some("r-1")).await.unwrap();
    assert_eq!(stored["sha256"], sha256(&long).as_str());
    assert!(fetch(&one, "web_shop", "b").await.1 == long);
    let entries = applied(&two).await - index;
    let most = u64::try_from(LONG / 65_536).unwrap() + 40;
    assert!(entries < most, "{entries} entries for one file of {}", LONG / 65_536);
    converge(&[&one, &two, &three], TIMEOUT).await;
}

/// Returns a member's state and lag from a status.
fn member(status: &Value, name: &str) -> (String, u64) {
    let members = status["members"].as_array().into_iter().flatten();
    let member = members.into_iter().find(|member| member["name"] == name);
    let member = member.unwrap_or_else(|| panic!("{name} is not in {status:#}"));
    (text(&member["state"]), member["lag"].as_u64().unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread")]
async fn upload_waits_for_a_slow_member() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    create_project(&one, &manifest("web_shop")).await;
    let file = bytes(LONG, 11);
    // A frozen member counts as up until the leader notices.
    three.freeze();
    let sent = Jobs::new();
    let http = two.http().clone();
    let body = file.clone();
    let (done, mut stored) = tokio::sync::watch::channel(None);
    sent.spawn("put", async move {
        let url = format!("{}/api/projects/web_shop/assets/a?instanceId=me", http.url());
        let request = http.client().put(url).bearer_auth(http.token()).timeout(TIMEOUT);
        done.send_replace(Some(http.send(request.body(body)).await));
    });
    let mut most = 0;
    let mut looks = 0;
    while stored.borrow_and_update().is_none() {
        let (state, lag) = member(&one.http().get("/api/cluster").await.unwrap(), "three");
        if state == "up" {
            most = most.max(lag);
            looks += 1;
        }
    }
    eprintln!("while it was up, in {looks} looks, three lacked {most} entries at most");
    // 1 MiB of chunks, the one that is under way, and what else a cluster writes.
    assert!(looks > 0 && most <= 16 + 8, "three was up and lacked {most} entries");
    let stored = stored.borrow().clone().unwrap();
    assert_eq!(stored.unwrap()["sha256"], sha256(&file).as_str());
    three.thaw();
    converge(&[&one, &two, &three], TIMEOUT).await;
    assert!(fetch(&three, "web_shop", "a").await.1 == file);
    assert!(sent.shutdown(TIMEOUT).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn upload_survives_a_leader_crash() {
    let [mut one, two, three] = three_voters(["one", "two", "three"]).await;
    create_project(&one, &manifest("web_shop")).await;
    let file = bytes(LONG, 12);
    let before = applied(&two).await;
    let sending = put(&two, ("web_shop", "a"), file.clone(), None);
    let killing = async {
        wait::until("chunks in the log", TIMEOUT, async || {
            let now = applied(&two).await;
            if now >= before + 30 { Ok(()) } else { Err(now) }
        })
        .await;
        one.kill();
    };
    let (stored, ()) = tokio::join!(sending, killing);
    assert_eq!(stored.unwrap()["sha256"], sha256(&file).as_str());
    assert!(fetch(&three, "web_shop", "a").await.1 == file);
    one.start(&[]).await;
    converge(&[&one, &two, &three], TIMEOUT).await;
    assert!(fetch(&one, "web_shop", "a").await.1 == file);
}
