//! The upload of a long text continues on another node when its own is killed.

use std::time::Duration;

use nexus_rt::Jobs;
use nexus_tests::api::documents::{TEXT_BYTES_MAX, content, document, long_text, writes};
use nexus_tests::api::instance;
use nexus_tests::process::{TIMEOUT, converge, text, three_voters};
use nexus_tests::wait;
use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::Instant;

#[tokio::test(flavor = "multi_thread")]
async fn long_document_upload_is_retried_after_its_node_dies() {
    let mut nodes = three_voters(["one", "two", "three"]).await;
    let by = instance("writer");
    let written = long_text(TEXT_BYTES_MAX);
    let mut cut = 0;
    for round in 0..4 {
        let args = document("a", &format!("{round}{}", &written[1..]));
        let request = format!("r-{round}");
        // The node beside the client dies at some moment of the upload, another one each time.
        let http = nodes[2].http().clone();
        let caller = by.clone();
        let sent = args.clone();
        let id = request.clone();
        let (end, ended) = oneshot::channel();
        let jobs = Jobs::new();
        jobs.spawn("a call to a node that dies", async move {
            let answer = http.call_as(&caller, "sync_global_doc", sent, Some(&id)).await;
            end.send(answer).unwrap();
        });
        let before = nodes[0].content_digest().await;
        let moved = Instant::now();
        let mut seen = before.clone();
        let mut changes = 0;
        while changes < 1 + 4 * round && moved.elapsed() < Duration::from_secs(5) {
            let now = text(&nodes[0].http().get("/api/digest").await.unwrap()["now"]["content"]);
            if now != seen {
                changes += 1;
                seen = now;
            }
        }
        nodes[2].kill();
        cut += usize::from(ended.await.unwrap().is_err());
        let answer = wait::until("the call, repeated elsewhere", TIMEOUT, async || {
            let asked =
                nodes[1].http().call_as(&by, "sync_global_doc", args.clone(), Some(&request));
            match asked.await {
                Ok(answer) => Ok(answer),
                Err(failed) if failed.is_retryable() => Err(failed),
                Err(failed) => panic!("round {round}: {failed}"),
            }
        })
        .await;
        assert_eq!(answer, json!({"ok": true, "docId": "a"}));
        assert!(content(&nodes[0], "a").await == text(&args["content"]), "round {round}");
        assert_eq!(writes(&nodes[0], "doc.sync").await, round + 1);
        nodes[2].start(&[]).await;
    }
    eprintln!("{cut} of 4 calls lost their node on the way");
    assert!(cut > 0, "no node died while a text was on its way");
    converge(&nodes.iter().collect::<Vec<_>>(), TIMEOUT).await;
}
