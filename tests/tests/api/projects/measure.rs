//! Measures the latency and memory cost of a large file. Run by hand; it checks only the file's
//! content.
//!
//! ```text
//! cargo test -p nexus-tests --test api -- --ignored --nocapture projects::measure
//! ```

use std::time::Duration;

use nexus_tests::api::projects::{bytes, create_project, manifest, request, sha256};
use nexus_tests::process::{TIMEOUT, converge, three_voters};
use reqwest::Method;
use tokio::time::Instant;

use crate::load::{beside_a_chat, memories};

/// The maximum size of an asset.
const LENGTH: usize = 256 * 1024 * 1024;
/// The duration of the baseline measurement.
const QUIET_PERIOD: Duration = Duration::from_secs(5);
/// The timeout of a transfer.
const TRANSFER: Duration = Duration::from_secs(600);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_the_longest_file() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    let nodes = [&one, &two, &three];
    create_project(&one, &manifest("web_shop")).await;
    let file = bytes(LENGTH, 1);
    eprintln!("idle: {}", memories(nodes));
    let (_, quiet) = beside_a_chat(&three, tokio::time::sleep(QUIET_PERIOD)).await;
    eprintln!("chat alone: {quiet}; {}", memories(nodes));

    let name = "long.bin?instanceId=sender";
    let put = request(&two, Method::PUT, "web_shop", name).timeout(TRANSFER).body(file.clone());
    let sent = async {
        let since = Instant::now();
        let stored = two.http().send(put).await.unwrap();
        assert_eq!(stored["sha256"], sha256(&file).as_str());
        since.elapsed()
    };
    let (took, talked) = beside_a_chat(&three, sent).await;
    eprintln!("PUT to a follower: {took:.1?}; {talked}; {}", memories(nodes));

    let get = request(&three, Method::GET, "web_shop", "long.bin").timeout(TRANSFER);
    let fetched = async {
        let since = Instant::now();
        let back = get.send().await.unwrap().bytes().await.unwrap();
        assert!(*back == *file);
        since.elapsed()
    };
    let (took, talked) = beside_a_chat(&one, fetched).await;
    eprintln!("GET from another: {took:.1?}; {talked}; {}", memories(nodes));
    converge(&nodes, TIMEOUT).await;
}
