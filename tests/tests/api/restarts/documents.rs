//! The upload of a long text continues on another node when its own is killed.

use std::time::Duration;

use nexus_rt::Jobs;
use nexus_tests::api::documents::{LONGEST, content, document, long_text, writes};
use nexus_tests::api::instance;
use nexus_tests::process::{LIMIT, agree, text, three_voters};
use nexus_tests::wait;
use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::Instant;

#[tokio::test(flavor = "multi_thread")]
async fn a_long_text_goes_on_where_its_node_died() {
    let mut nodes = three_voters(["one", "two", "three"]).await;
    let by = instance("writer");
    let written = long_text(LONGEST);
    let mut cut = 0;
    for round in 0..4 {
        let args = document("a", &format!("{round}{}", &written[1..]));
        let request = format!("r-{round}");
        // The node beside the client dies at some moment of the upload, another one each time.
        let http = nodes[2].http().clone();
        let (speaker, sent, id) = (by.clone(), args.clone(), request.clone());
        let (end, ended) = oneshot::channel();
        let jobs = Jobs::new();
        jobs.spawn("a call to a node that dies", async move {
            let answer = http.call_as(&speaker, "sync_global_doc", sent, Some(&id)).await;
            end.send(answer).unwrap();
        });
        let before = nodes[0].content().await;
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
        let answer = wait::until("the call, repeated elsewhere", LIMIT, async || {
            let asked =
                nodes[1].http().call_as(&by, "sync_global_doc", args.clone(), Some(&request));
            match asked.await {
                Ok(answer) => Ok(answer),
                Err(failed) if failed.may_pass() => Err(failed),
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
    agree(&nodes.iter().collect::<Vec<_>>(), LIMIT).await;
}
