//! Failed starts: invalid invite codes, data folders, ports and settings.

use std::net::{TcpListener, UdpSocket};

use nexus_tests::command::Output;
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{CheckedNode, refused, say};

/// Asserts that a join is refused and leaves no pending join behind.
async fn assert_join_refused(joiner: &mut Node, code: &str, seed: &str, words: &[&str]) {
    joiner.launch(&["--join", code, "--seed", seed]);
    let ended = joiner.wait_for_failure().await;
    refused(&ended, 1, words);
    assert!(!joiner.data().join("joining").exists(), "a begun join was left: {ended}");
}

/// As [`assert_join_refused`], for a malformed code, which is a usage error.
async fn assert_invalid_code(joiner: &mut Node, code: &str, seed: &str, words: &[&str]) {
    joiner.launch(&["--join", code, "--seed", seed]);
    let ended = joiner.wait_for_failure().await;
    refused(&ended, 2, words);
    assert!(!joiner.data().join("node.key").exists(), "something was made");
}

async fn invite(node: &Node, more: &[&str]) -> (String, String, String) {
    let made = node.invite(more).await;
    (text(&made["code"]), text(&made["id"]), text(&made["addresses"][0]))
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_invite_codes_are_rejected() {
    let mut intact = CheckedNode::new().await;
    let other = Node::bootstrap("other").await;
    let (foreign, _, _) = invite(&other, &["--voter"]).await;
    let (used, _, seed) = invite(&intact.node, &["--voter"]).await;
    let mut second = Node::new("second");
    second.start(&["--join", &used, "--seed", &seed]).await;
    intact.check_serving("a good join").await;

    let mut joiner = Node::new("joiner");
    assert_join_refused(&mut joiner, &used, &seed, &["used", "nexus invite"]).await;
    intact.check_serving("a used code").await;

    let (withdrawn, id, _) = invite(&intact.node, &[]).await;
    let withdrawal = intact.node.nexus(&["invite", "revoke", &id]).await.success();
    assert!(withdrawal.stdout.contains(&id), "{withdrawal}");
    assert_join_refused(&mut joiner, &withdrawn, &seed, &["revoked", "nexus invite"]).await;
    intact.check_serving("a withdrawn code").await;

    let (expired, id, _) = invite(&intact.node, &["--ttl", "1s"]).await;
    wait::until("the code's end", TIMEOUT, async || {
        let list = intact.node.nexus(&["invite", "list", "--json"]).await.success().json();
        let open = list["invites"].as_array().unwrap().iter();
        let open = open.filter(|invite| invite["state"] == "open").any(|it| it["id"] == *id);
        if open { Err(list) } else { Ok(()) }
    })
    .await;
    assert_join_refused(&mut joiner, &expired, &seed, &["expired", "nexus invite"]).await;
    intact.check_serving("an expired code").await;

    let (good, _, _) = invite(&intact.node, &["--voter"]).await;
    let cut = &good[..good.len() - 5];
    let mut blank = Node::new("blank");
    assert_invalid_code(
        &mut blank,
        cut,
        &seed,
        &["invite code", "truncated", "copy the whole code"],
    )
    .await;
    assert_invalid_code(
        &mut blank,
        &format!("{good}abc"),
        &seed,
        &["invite code", "extra characters"],
    )
    .await;
    assert_invalid_code(&mut blank, "nonsense", &seed, &["invite code", "not a nexus invite code"])
        .await;
    let mut wrong = good.clone();
    let last = if wrong.pop() == Some('a') { 'b' } else { 'a' };
    wrong.push(last);
    assert_join_refused(&mut joiner, &wrong, &seed, &["nexus invite"]).await;
    assert_join_refused(
        &mut joiner,
        &foreign,
        &seed,
        &[&seed, "does not belong to the cluster that the invite code names"],
    )
    .await;
    intact.check_serving("codes that are none").await;

    // After all that the same folder joins with the good one.
    joiner.start(&["--join", &good, "--seed", &seed]).await;
    let status = intact.node.status().await;
    let names: Vec<&Value> =
        status["members"].as_array().unwrap().iter().map(|member| &member["name"]).collect();
    assert_eq!(names, ["intact", "second", "joiner"], "{status:#}");
    intact.check_serving("a good join").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invite_is_closed_after_too_many_wrong_secrets() {
    let mut intact = CheckedNode::new().await;
    let (code, id, seed) = invite(&intact.node, &["--voter"]).await;
    let (other, other_id, _) = invite(&intact.node, &[]).await;
    let withdrawal = intact.node.nexus(&["invite", "revoke", &other_id]).await.success();
    assert!(withdrawal.stdout.contains(&other_id), "{withdrawal}");
    let mut wrong = code.clone();
    let last = if wrong.pop() == Some('a') { 'b' } else { 'a' };
    wrong.push(last);
    let mut joiner = Node::new("joiner");
    for _ in 0..5 {
        assert_join_refused(&mut joiner, &wrong, &seed, &["its secret is wrong", "nexus invite"])
            .await;
    }
    assert_join_refused(&mut joiner, &code, &seed, &["disabled after too many wrong codes"]).await;
    assert_join_refused(&mut joiner, &other, &seed, &["was revoked"]).await;
    let list = intact.node.nexus(&["invite", "list", "--json"]).await.success().json();
    let state = |id: &str| {
        let all = list["invites"].as_array().unwrap().iter();
        all.filter(|invite| invite["id"] == *id).map(|invite| text(&invite["state"])).collect()
    };
    let burned: Vec<String> = state(&id);
    let withdrawn: Vec<String> = state(&other_id);
    assert_eq!((burned, withdrawn), (vec!["burned".into()], vec!["withdrawn".into()]), "{list:#}");
    let table = intact.node.nexus(&["invite", "list"]).await.success();
    let line = table.stdout.lines().find(|line| line.contains(&id));
    assert!(line.is_some_and(|line| line.contains("closed: wrong secrets")), "{table}");
    intact.check_serving("wrong secrets").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn join_reports_missing_and_unresolvable_seeds() {
    let mut intact = CheckedNode::new().await;
    let (code, _, seed) = invite(&intact.node, &["--voter"]).await;
    // The tests' nodes have --no-mdns: without a seed there is nowhere to look.
    let mut joiner = Node::new("joiner");
    joiner.launch(&["--join", &code]);
    let ended = joiner.wait_for_failure().await;
    let nowhere = ["--join cannot search", "--no-mdns", "--seed ADDRESS:PORT"];
    refused(&ended, 2, &nowhere);
    // A folder of another cluster is not set aside for nothing.
    let mut other = Node::bootstrap("other").await;
    other.terminate().await;
    other.launch(&["--join", &code]);
    refused(&other.wait_for_failure().await, 2, &nowhere);
    other.start(&[]).await;
    // An unresolvable seed is named in the log.
    joiner.launch(&["--join", &code, "--seed", "nobody.invalid"]);
    let log = wait::until("words about the seed", TIMEOUT, async || {
        let log = joiner.log();
        if log.contains("still trying") { Ok(log) } else { Err(log) }
    })
    .await;
    assert!(log.contains("seed nobody.invalid:5689 cannot be resolved"), "{log}");
    joiner.kill();
    joiner.start(&["--join", &code, "--seed", &seed]).await;
    intact.check_serving("a join after all").await;
    // A member that restarts with its code needs no seed.
    joiner.terminate().await;
    joiner.start(&["--join", &code]).await;
    assert!(joiner.log().contains("the invite code is ignored"), "{}", joiner.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn seeds_are_checked_at_startup() {
    let setup = Setup {
        settings: json!({"timing": "wired", "seeds": ["nobody.invalid:7"]}),
        ..Setup::default()
    };
    let mut node = Node::with("careful", setup);
    node.start(&["--seed", "nowhere.invalid"]).await;
    assert!(node.log().contains("--seed was given without --join"), "{}", node.log());
    wait::until("both seeds named by their fields", TIMEOUT, async || {
        let log = node.log();
        let named =
            ["--seed: seed nowhere.invalid", "seeds[0] of the settings: seed nobody.invalid"];
        if named.iter().all(|name| log.contains(name)) { Ok(()) } else { Err(log) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_is_renamed_and_gets_a_suffix_on_conflict() {
    let mut first = Node::bootstrap("desk").await;
    let second = Node::join("box", &first, &[]).await;
    let named = async |names: [&str; 2]| {
        wait::until("the members' names", TIMEOUT, async || {
            let status = second.status().await;
            let members = status["members"].as_array().unwrap().iter();
            let found: Vec<&Value> = members.map(|member| &member["name"]).collect();
            if found == names { Ok(()) } else { Err(status) }
        })
        .await;
    };
    named(["desk", "box"]).await;
    first.terminate().await;
    first.rename("tower");
    first.start(&[]).await;
    assert!(first.ready_line().contains(" node=tower "), "{}", first.ready_line());
    named(["tower", "box"]).await;
    first.terminate().await;
    first.rename("box");
    first.start(&[]).await;
    assert!(first.ready_line().contains(" node=box-2 "), "{}", first.ready_line());
    assert!(first.log().contains("name \"box\" is taken in this cluster"), "{}", first.log());
    named(["box-2", "box"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_of_another_cluster_is_left_as_it_is() {
    let mut intact = CheckedNode::new().await;
    let (code, _, seed) = invite(&intact.node, &["--voter"]).await;
    let mut other = Node::bootstrap("other").await;
    say(&other, "of another cluster").await;
    other.terminate().await;
    assert_join_refused(&mut other, &code, &seed, &["another cluster", "--discard"]).await;
    intact.check_serving("a folder of another cluster").await;
    // The folder is intact, and its cluster still starts.
    other.start(&[]).await;
    assert_eq!(other.http().history().await.unwrap().len(), 1);
    other.terminate().await;

    // `--discard` moves the old folder aside, and keeps it.
    other.start(&["--join", &code, "--seed", &seed, "--discard"]).await;
    let parent = other.data().parent().unwrap();
    let kept = std::fs::read_dir(parent).unwrap().flatten();
    let kept = kept.filter(|entry| entry.file_name().to_string_lossy().contains("before-join"));
    assert_eq!(kept.count(), 1);
    assert!(other.ready_line().ends_with(&text(&intact.node.status().await["cluster"])));
    intact.check_serving("a folder set aside").await;

    // Settings that expect a cluster find none.
    let mut lost = Node::with(
        "lost",
        Setup { settings: json!({"clusterId": "elsewhere"}), ..Setup::default() },
    );
    lost.launch(&[]);
    let ended = lost.wait_for_failure().await;
    refused(&ended, 1, &["is empty", "elsewhere", "--join", "--data", "--new"]);
    assert!(!lost.data().join("log").exists(), "a log was made");
}

/// Returns the names of the sibling folders that start with the data folder's name.
fn sibling_folders(node: &Node) -> Vec<String> {
    let parent = node.data().parent().unwrap().to_owned();
    let name = node.data().file_name().unwrap().to_string_lossy().into_owned();
    let entries = std::fs::read_dir(parent).unwrap().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.filter(|it| it.starts_with(&format!("{name}."))).collect()
}

/// Starts a join, and interrupts it once the log contains `words`, or once it has begun if `words`
/// is empty.
async fn stopped_join(joiner: &mut Node, code: &str, seed: &str, words: &str) -> Output {
    joiner.launch(&["--join", code, "--seed", seed]);
    let begun = joiner.data().join("joining");
    wait::until("a join that waits", TIMEOUT, async || {
        let log = joiner.log();
        let waits = if words.is_empty() { begun.exists() } else { log.contains(words) };
        if waits { Ok(()) } else { Err(log) }
    })
    .await;
    joiner.interrupt();
    let ended = joiner.wait_for_failure().await;
    refused(&ended, 1, &["cancelled before it was complete"]);
    ended
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_join_restores_the_data_folder() {
    let mut intact = CheckedNode::new().await;
    let (code, _, seed) = invite(&intact.node, &["--voter"]).await;
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let nobody = silent.local_addr().unwrap().to_string();
    let mut alone = Node::bootstrap("alone").await;
    let cluster = text(&alone.status().await["cluster"]);
    for (nowhere, words) in [(nobody.as_str(), ""), ("nobody.invalid", "still trying")] {
        alone.terminate().await;
        let ended = stopped_join(&mut alone, &code, nowhere, words).await;
        for words in ["Restored the old cluster's data", "this attempt was undone"] {
            assert!(ended.stderr.contains(words), "{words}: {ended}");
        }
        assert_eq!(sibling_folders(&alone), [""; 0], "{nowhere}");
        alone.start(&[]).await;
        assert_eq!(text(&alone.status().await["cluster"]), cluster);
    }
    let mut fresh = Node::new("fresh");
    let ended = stopped_join(&mut fresh, &code, &nobody, "still trying").await;
    assert!(ended.stderr.contains("this attempt was undone"), "{ended}");
    for file in ["joining", "node.key"] {
        assert!(!fresh.data().join(file).exists(), "{file} was left");
    }
    fresh.start(&["--join", &code, "--seed", &seed]).await;
    intact.check_serving("joins that were told to stop").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_join_stays_pending_once_a_member_saw_it() {
    let mut first = Node::bootstrap("first").await;
    let second = Node::join("second", &first, &["--learner"]).await;
    let (code, _, _) = invite(&first, &["--learner"]).await;
    let seed = text(&second.invite(&["--learner"]).await["addresses"][0]);
    // The seed responds, but has no leader.
    first.kill();
    let mut alone = Node::bootstrap("alone").await;
    alone.terminate().await;
    let ended =
        stopped_join(&mut alone, &code, &seed, "not joined yet: join: temporarily unavailable")
            .await;
    for words in ["may already have admitted this machine", "run the same command again"] {
        assert!(ended.stderr.contains(words), "{words}: {ended}");
    }
    for file in ["member", "pending-join/joining"] {
        assert!(alone.data().join(file).exists(), "{file}: {ended}");
    }
    assert_eq!(sibling_folders(&alone), [""; 0], "the former data is back: {ended}");
    first.start(&[]).await;
    alone.start(&["--join", &code, "--seed", &seed]).await;
    let status = first.status().await;
    assert_eq!(status["members"].as_array().unwrap().len(), 3, "{status:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_code_takes_no_node_out_of_service() {
    let mut intact = CheckedNode::new().await;
    let (code, id, seed) = invite(&intact.node, &["--voter"]).await;
    let withdrawal = intact.node.nexus(&["invite", "revoke", &id]).await.success();
    assert!(withdrawal.stdout.contains(&id), "{withdrawal}");
    // A node that is alone: its folder is set aside for the join, and is back after it.
    let mut alone = Node::bootstrap("alone").await;
    let cluster = text(&alone.status().await["cluster"]);
    alone.terminate().await;
    let words = ["revoked", "Restored the old cluster's data", "this attempt was undone"];
    assert_join_refused(&mut alone, &code, &seed, &words).await;
    assert_eq!(sibling_folders(&alone), [""; 0]);
    alone.start(&[]).await;
    assert_eq!(text(&alone.status().await["cluster"]), cluster);
    // An empty folder is as empty as before.
    let mut fresh = Node::new("fresh");
    assert_join_refused(&mut fresh, &code, &seed, &["revoked", "this attempt was undone"]).await;
    assert!(!fresh.data().join("node.key").exists(), "the key of the join was left");
    fresh.start(&[]).await;
    // An unanswered join stays pending, and the next start explains how to undo it.
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let nobody = silent.local_addr().unwrap().to_string();
    let mut open = Node::new("open");
    open.launch(&["--join", &code, "--seed", &nobody]);
    wait::until("words about nobody", TIMEOUT, async || {
        let log = open.log();
        if log.contains("still trying") { Ok(()) } else { Err(log) }
    })
    .await;
    open.kill();
    open.launch(&[]);
    let back = ["not finished", "--join CODE", "joining and node.key"];
    refused(&open.wait_for_failure().await, 1, &back);
    for file in ["joining", "node.key"] {
        std::fs::remove_file(open.data().join(file)).unwrap();
    }
    open.start(&[]).await;
    intact.check_serving("refused codes").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_node_may_be_removed_once_others_can_let_machines_join() {
    let first = Node::bootstrap("first").await;
    let second = Node::join("second", &first, &["--learner"]).await;
    let kept = second.nexus(&["node", "remove", "first"]).await;
    refused(&kept, 1, &["authority.key", "authority.crt", "--force", "nothing was done"]);
    assert!(!kept.stderr.contains("hint: "), "{kept}");
    let warnings = second.status().await["warnings"].to_string();
    assert!(warnings.contains("only first has the key"), "{warnings}");
    let third = Node::join("third", &first, &["--voter"]).await;
    let fourth = Node::join("fourth", &first, &["--voter"]).await;
    wait::until("three voters and signers", TIMEOUT, async || {
        let status = third.status().await;
        let signers = status["signers"].as_array().map(Vec::len);
        if status["tolerance"] == 1 && signers == Some(3) { Ok(()) } else { Err(status) }
    })
    .await;
    first.trust_all().await;
    // The new voters are recorded shortly after their promotion.
    wait::until("the removal", TIMEOUT, async || {
        let removed = second.nexus(&["node", "remove", "first"]).await;
        if removed.code() == 0 { Ok(()) } else { Err(removed) }
    })
    .await;
    drop(first);
    let fifth = Node::join("fifth", &fourth, &["--learner"]).await;
    let warnings = fifth.status().await["warnings"].to_string();
    assert!(!warnings.contains("the key that lets"), "{warnings}");
}

#[tokio::test(flavor = "multi_thread")]
async fn second_start_names_the_process_that_uses_the_folder() {
    let mut intact = CheckedNode::new().await;
    let arguments = ["up", "--http", "127.0.0.1:0", "--cluster", "127.0.0.1:0"];
    let ended = intact.node.nexus(&arguments).await;
    let pid = format!("process id {}", intact.node.pid());
    refused(&ended, 1, &["in use by", &pid, intact.node.http().url(), "nexus down"]);
    assert!(ended.stderr.contains("`nexus restart"), "{ended}");
    intact.check("a second start").await;
    assert!(intact.node.data().join("endpoint.json").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn ports_that_are_taken_are_named() {
    let mut intact = CheckedNode::new().await;
    let mut late = Node::new("late");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let up = |http: &str, cluster: &str| {
        late.command(&["up", "--no-mdns", "--http", http, "--cluster", cluster])
    };
    let ended = nexus_tests::command::run(up(&address, "127.0.0.1:0")).await;
    refused(&ended, 1, &[&address, "--http", "another program", "127.0.0.1:0"]);
    drop(taken);
    let nodes = intact.node.http().url().strip_prefix("http://").unwrap().to_owned();
    let ended = nexus_tests::command::run(up(&nodes, "127.0.0.1:0")).await;
    refused(&ended, 1, &[&nodes, "another nexus node", "nexus status"]);
    let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let ended = nexus_tests::command::run(up("127.0.0.1:0", &address)).await;
    let find = format!("ss -lunp 'sport = :{}'", taken.local_addr().unwrap().port());
    refused(&ended, 1, &[&address, "in use", "hint: find out what uses it", &find, "--cluster"]);
    // An address of another machine is no busy port.
    let foreign = "hint: 203.0.113.1 is not an address of this machine, which has ";
    for (http, cluster, flag) in [
        ("127.0.0.1:0", "203.0.113.1:5689", "with --cluster ADDRESS:PORT, or [::]:5689"),
        ("203.0.113.1:5688", "127.0.0.1:0", "use 127.0.0.1:5688"),
    ] {
        let ended = nexus_tests::command::run(up(http, cluster)).await;
        refused(&ended, 1, &["203.0.113.1:56", foreign, "127.0.0.1 (lo)", flag]);
        assert!(!ended.stderr.contains("ss -l"), "{ended}");
    }
    let ended = nexus_tests::command::run(up("127.0.0.1", "127.0.0.1:0")).await;
    assert_eq!(ended.code(), 2, "{ended}");
    assert!(ended.stderr.contains("--http"), "{ended}");
    intact.check("taken ports").await;
    // The failed starts left nothing behind that breaks a valid one.
    late.start(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_settings_are_reported_by_key() {
    for (settings, words) in [
        ("{", &["settings.json", "not JSON"][..]),
        ("[]", &["settings.json", "not a JSON object"]),
        ("{\"htttp\": \"127.0.0.1:0\"}", &["\"htttp\" is not a setting", "did you mean \"http\""]),
        ("{\"http\": 5688}", &["http is 5688", "ADDRESS:PORT"]),
        ("{\"timing\": \"fast\"}", &["timing is \"fast\"", "wired"]),
        ("{\"port\": 70000}", &["port is 70000", "0 to 65535", "http"]),
        ("{\"rateLimit\": -1}", &["rateLimit is -1", "whole number"]),
        ("{\"seeds\": [\"a:b:c\"]}", &["seeds[0] is \"a:b:c\"", "HOST:PORT"]),
        ("{\"allowedHosts\": [\"*\"]}", &["allowedHosts[0] is \"*\"", "DNS rebinding", "desk.lan"]),
    ] {
        let mut node = Node::new("wrong");
        std::fs::write(node.data().join("settings.json"), settings).unwrap();
        node.launch(&[]);
        let ended = node.wait_for_failure().await;
        refused(&ended, 1, words);
        assert!(!node.data().join("log").exists(), "{settings}: a log was made");
    }
}
