//! A check gets the project's services and variables, and fails with a service that fails.

use nexus_tests::process::text;

use super::trial::pair_with;
use super::{output_of, try_check};
use crate::repos::{DESK, assert_has};

#[tokio::test(flavor = "multi_thread")]
async fn check_waits_for_its_services_and_fails_if_one_does() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    // The setup installs the service, so that cannot run beside it.
    let setup = "echo 'exec /usr/bin/python3 -m http.server 8000' > ~/serve";
    desk.add_repository(&["--sandbox", "--max-agents=0", "--setup", setup]).await;
    let push = async |service: &str| {
        let file = format!("[env]\nSHOP_URL = 'localhost:8000'\n[services.web]\n{service}");
        desk.commit("Change the service", &[(".nexus.toml", &file)]).await;
        desk.git(&["push", "nexus", "main"]).await;
    };
    for ready in ["8000", "'curl -sf $SHOP_URL > /dev/null'"] {
        push(&format!("run = 'sleep 1; sh ~/serve'\nready = {ready}")).await;
        assert_has(&output_of(desk, "curl -sf $SHOP_URL/", &[]).await, "README.md");
    }
    // A client that ignores `no_proxy` reaches the sandbox's own servers too.
    let through_proxy = "for url in localhost 127.0.0.1; do for way in --http1.1 --proxytunnel; do \
                         curl -sfo /dev/null -w '%{http_code} ' --noproxy '' $way $url:8000; \
                         done; done";
    assert_has(&output_of(desk, through_proxy, &[]).await, "200 200 200 200");
    let stop = "touch /tmp/stop; until grep -q dying /tmp/nexus-services/web.log; do sleep 0.1; \
                done; while kill -0 $(cat /tmp/pid) && ! grep -q Z /proc/$(cat /tmp/pid)/stat; do \
                sleep 0.1; done; true";
    let dies = "run = 'echo $$ > /tmp/pid; until test -e /tmp/stop; do sleep 0.1; done; \
                echo dying; exit 3'\nready = 'true'";
    for (service, check, words) in [
        ("run = 'echo slow; sleep 600'\nready = 1\ntimeout = 1", "true", "not ready after 1 s"),
        ("run = 'sleep 600'\nready = 'sleep 600'\ntimeout = 1", "true", "not ready after 1 s"),
        ("run = 'shopdb'\nready = 8000", "true", "shopdb: not found"),
        (dies, stop, "web of .nexus.toml has exited with code 3"),
    ] {
        push(service).await;
        let found = try_check(desk, check, &[]).await;
        assert_eq!(found["result"]["passed"], false, "{found}");
        assert_has(&text(&found["result"]["output"]), words);
    }
}
