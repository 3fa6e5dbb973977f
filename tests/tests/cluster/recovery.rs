//! Disaster recovery: a backup or a surviving machine becomes a new cluster, and the old machines
//! rejoin.

use std::collections::BTreeSet;
use std::path::Path;

use nexus_tests::call::{CallOptions, Caller};
use nexus_tests::process::{Node, TIMEOUT, converge, text, three_voters};
use nexus_tests::{command, wait};
use serde_json::{Value, json};

/// Sends a message, and returns its text once it was answered.
async fn say(node: &Node, words: String) -> String {
    let who = CallOptions { instance: "writer", request: None };
    node.http().call("send_message", json!({"message": words}), who).await.unwrap();
    words
}

/// Returns the texts of all messages; none is there twice.
async fn message_texts(node: &Node) -> BTreeSet<String> {
    let history = node.http().history().await.unwrap();
    let texts: BTreeSet<String> = history.iter().map(|message| text(&message["text"])).collect();
    assert_eq!(texts.len(), history.len(), "a message is there twice");
    texts
}

/// Lets a machine leave the cluster that it was in, and join another one of the same person.
async fn rejoin(node: &mut Node, to: &Node) {
    let invite = to.invite(&["--voter", "--mine"]).await;
    let code = text(&invite["code"]);
    let seed = text(&invite["addresses"][0]);
    node.start(&["--join", &code, "--seed", &seed, "--discard"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_under_load_restores_into_a_new_cluster() {
    let mut nodes = three_voters(["one", "two", "three"]).await;
    let mut before = BTreeSet::new();
    for number in 0..50 {
        before.insert(say(&nodes[number % 3], format!("before {number}")).await);
    }
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let file = folder.path().join("all.tar");
    let path = file.to_str().unwrap();
    // A follower makes it, while others write.
    let writing = async {
        for number in 0..100 {
            say(&nodes[0], format!("meanwhile {number}")).await;
        }
    };
    let backup = ["backup", path, "--json"];
    let (made, ()) = tokio::join!(nodes[2].nexus(&backup), writing);
    let made = made.success().json();
    assert_eq!(made["bytes"].as_u64(), Some(file.metadata().unwrap().len()), "{made}");
    let again = nodes[2].nexus(&["backup", path]).await;
    assert_eq!(again.code(), 2, "{again:?}");
    assert!(again.stderr.contains("add --force"), "{again:?}");
    let token = nodes[2].data().join("token");
    let astray = nodes[2].nexus(&["backup", token.to_str().unwrap(), "--force"]).await;
    assert!(astray.stderr.contains("is inside the data folder"), "{astray:?}");
    let used = nodes[2].nexus(&["restore", path]).await;
    assert!(used.stderr.contains("is in use by the node") && used.code() == 2, "{used:?}");

    // All machines are lost, and only the backup remains. The last one had queued a message.
    nodes[0].kill();
    nodes[2].kill();
    say(&nodes[1], "waited".to_owned()).await;
    nodes[1].kill();
    let used = nodes[1].nexus(&["restore", path]).await;
    assert!(used.stderr.contains("already contains a cluster") && used.code() == 2, "{used:?}");
    let mut new = Node::new("new");
    let missing = new.nexus(&["restore", "/nowhere.tar"]).await;
    assert!(missing.stderr.contains("cannot read /nowhere.tar"), "{missing:?}");
    let restored = new.nexus(&["restore", path]).await.success();
    assert!(restored.stdout.contains("Restored the backup of"), "{restored:?}");
    for advice in ["`nexus invite --mine", "`nexus machine owner NAME`"] {
        assert!(restored.stderr.contains(advice), "{restored:?}");
    }
    new.start(&[]).await;
    let there = message_texts(&new).await;
    assert!(before.is_subset(&there), "missing: {:?}", before.difference(&there));
    assert_eq!(new.status().await["members"].as_array().unwrap().len(), 1);

    // Two old machines join the new cluster.
    for node in nodes.iter_mut().take(2) {
        rejoin(node, &new).await;
    }
    say(&nodes[1], "together".to_owned()).await;
    converge(&[&new, &nodes[0], &nodes[1]], TIMEOUT).await;
    assert!(message_texts(&nodes[0]).await.contains("together"));
    wait::until("what waited", TIMEOUT, async || {
        let there = message_texts(&new).await;
        if there.contains("waited") { Ok(()) } else { Err(there.len().to_string()) }
    })
    .await;
}

/// Restores a golden backup of the first format.
#[tokio::test(flavor = "multi_thread")]
async fn format_1_backups_can_be_restored() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let file = folder.path().join("backup.tar");
    std::fs::write(&file, include_bytes!("../../golden/backup-1.tar")).unwrap();
    let mut node = Node::new("new");
    let restored = node.nexus(&["restore", file.to_str().unwrap()]).await;
    assert_eq!(restored.code(), 0, "{restored}");
    node.start(&[]).await;
    assert_eq!(message_texts(&node).await, BTreeSet::from(["Grüße aus Format 1".to_owned()]));
    let caller = Caller::Codex("a".to_owned());
    for (tool, args, found) in [
        ("get_global_doc", json!({"docId": "plan"}), "# The plan"),
        ("get_project", json!({"projectId": "web_shop"}), "a.txt"),
        ("list_tasks", json!({}), "Mend it"),
    ] {
        let answer = node.http().call_as(&caller, tool, args, None).await.unwrap();
        assert!(answer.to_string().contains(found), "{tool}: {answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_commands_remove_only_the_folders_that_they_created() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let paths = ["cut.tar", "own", "own/new/data"].map(|name| folder.path().join(name));
    let [file, own, new] = paths.each_ref().map(|path| path.to_str().unwrap());
    let golden = include_bytes!("../../golden/backup-1.tar");
    std::fs::write(file, &golden[..golden.len() / 2]).unwrap();
    std::fs::create_dir(own).unwrap();
    let idle = Node::new("idle");
    for (args, expected) in [
        (&["restore", file, "--data", new][..], "is truncated"),
        (&["recover", "--data", new], "is not the data folder"),
        (&["export", new, "--from", file], "is truncated"),
        (&["export", own, "--from", file], "is truncated"),
    ] {
        let refused = idle.nexus(args).await;
        assert!(refused.code() != 0 && refused.stderr.contains(expected), "{refused}");
        assert_eq!(std::fs::read_dir(own).unwrap().count(), 0, "{args:?}");
    }
}

/// Reads a file of an export.
fn exported(folder: &Path, name: &str) -> String {
    std::fs::read_to_string(folder.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_everything_in_plain_files() {
    let node = Node::bootstrap("sole").await;
    let call = async |tool: &str, args: Value| {
        let caller = Caller::Codex("a".to_owned());
        let answer = node.http().call_as(&caller, tool, args, None).await;
        answer.unwrap_or_else(|failed| panic!("{tool}: {failed}"))
    };
    // More than any list of a tool returns.
    for number in 0..1_100 {
        let id = format!("d{number}");
        call("sync_global_doc", json!({"docId": id, "title": "T", "content": "c"})).await;
    }
    call("sync_global_doc", json!({"docId": "Plan", "title": "Plan", "content": "# One"})).await;
    call("sync_global_doc", json!({"docId": "plan", "title": "Plan", "content": "# Two"})).await;
    call("update_global_strategy", json!({"content": "Ship it"})).await;
    call("send_message", json!({"message": "Grüße an alle"})).await;
    let started = call("start_meeting", json!({"topic": "Was ist los?"})).await;
    call("send_message", json!({"message": "in the meeting"})).await;
    call("end_meeting", json!({"meetingId": started["meetingId"], "summary": "All is well"})).await;
    let manifest = json!({
        "id": "web_shop", "name": "Shop", "description": "", "techStack": [], "relations": [],
        "repositoryUrl": "", "localPath": "", "endpoints": [], "apiSpec": [],
    });
    call("sync_project_assets", json!({"manifest": manifest, "internalDocs": "notes"})).await;
    let file = json!({"projectId": "web_shop", "fileName": "a.txt", "base64Content": "dGhyZWU="});
    call("upload_project_asset", file).await;
    call("create_task", json!({"title": "Mend it", "text": "thoroughly"})).await;

    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let all = folder.path().join("all");
    let then = folder.path().join("then");
    let counts = node.nexus(&["export", all.to_str().unwrap(), "--json"]).await.success().json();
    let expected = json!({
        "messages": 1, "meetings": 1, "directMessages": 0, "projects": 1, "files": 1,
        "documents": 1_102, "tasks": 1,
    });
    for (what, count) in expected.as_object().unwrap() {
        assert_eq!(counts[what], *count, "{what}: {counts}");
    }
    assert!(exported(&all, "chat.md").contains("Grüße an alle"));
    assert_eq!(exported(&all, "strategy.md"), "Ship it");
    assert_eq!(exported(&all, "projects/web_shop/files/a.txt"), "three");
    assert_eq!(exported(&all, "projects/web_shop/notes.md"), "notes");
    assert!(exported(&all, "tasks.md").contains("thoroughly"));
    let documents: Value = serde_json::from_str(&exported(&all, "documents.json")).unwrap();
    let named = |id: &str| {
        let all = documents.as_array().unwrap();
        let found = all.iter().find(|entry| entry["document"]["docId"] == id).unwrap();
        text(&found["file"])
    };
    assert_eq!(exported(&all, &format!("documents/{}", named("Plan"))), "# One");
    assert_eq!(exported(&all, &format!("documents/{}", named("plan"))), "# Two");
    assert_ne!(named("Plan").to_lowercase(), named("plan").to_lowercase());
    let meeting = std::fs::read_dir(all.join("meetings")).unwrap().map(|it| it.unwrap().path());
    let meeting = meeting.filter(|path| path.extension().is_some_and(|end| end == "md"));
    let meeting = std::fs::read_to_string(meeting.last().unwrap()).unwrap();
    assert!(meeting.contains("in the meeting") && meeting.contains("All is well"), "{meeting}");

    // The same from a backup, without a node.
    let file = folder.path().join("backup.tar");
    let backup = node.nexus(&["backup", file.to_str().unwrap()]).await;
    assert_eq!(backup.code(), 0, "{backup}");
    let then = then.to_str().unwrap();
    let file = file.to_str().unwrap();
    let idle = Node::new("idle");
    let again = idle.nexus(&["export", then, "--from", file, "--json"]).await.success().json();
    assert_eq!(again["documents"], counts["documents"]);
    let taken = idle.nexus(&["export", then, "--from", file]).await;
    assert!(taken.stderr.contains("is not empty") && taken.code() == 2, "{taken:?}");
    let left = std::fs::read_dir(folder.path()).unwrap().count();
    assert_eq!(left, 3, "something was left beside the export");
}

#[tokio::test(flavor = "multi_thread")]
async fn survivor_of_two_machines_recovers_all_acknowledged_writes() {
    let mut one = Node::bootstrap("one").await;
    let mut two = Node::join("two", &one, &["--voter"]).await;
    wait::until("a second copy", TIMEOUT, async || {
        let warnings = one.status().await["warnings"].to_string();
        if warnings.contains("are stored only on") { Err(warnings) } else { Ok(()) }
    })
    .await;
    // Only the recovery of a trusted machine blocks this one's writes.
    one.trust_all().await;
    let mut answered = BTreeSet::new();
    for number in 0..200 {
        answered.insert(say(&one, format!("message {number}")).await);
    }
    // The disk of the machine with the vote is lost.
    one.kill();
    let running = two.nexus(&["recover", "--yes"]).await;
    assert!(running.stderr.contains("stop it first with `nexus down`"), "{running:?}");
    two.terminate().await;
    let asked = two.nexus(&["recover"]).await;
    assert!(asked.stdout.contains("Nothing was done yet"), "{asked:?}");
    assert_eq!(asked.code(), 0, "{asked:?}");
    let recovered = two.nexus(&["recover", "--yes", "--json"]).await.success().json();
    let kept = text(&recovered["kept"]);
    assert!(Path::new(&kept).join("member").exists(), "{recovered}");
    two.start(&[]).await;
    let status = two.status().await;
    assert_eq!((&status["node"], &status["founder"]), (&json!("two"), &json!("two")), "{status}");
    let there = message_texts(&two).await;
    assert!(answered.is_subset(&there), "missing: {:?}", answered.difference(&there));
    let needless = {
        two.terminate().await;
        two.nexus(&["recover", "--yes"]).await
    };
    assert!(needless.stderr.contains("there is nothing to recover"), "{needless:?}");
    two.start(&[]).await;
    // The other disk was not lost after all: its machine is told what it has to do.
    let seed = text(&two.invite(&[]).await["addresses"][0]);
    one.start(&["--seed", &seed]).await;
    wait::until("a hint", TIMEOUT, async || {
        let warnings = one.status().await["warnings"].to_string();
        let says = warnings.contains("two has started a separate cluster")
            && warnings.contains("run `nexus invite` on two");
        if says { Ok(()) } else { Err(warnings) }
    })
    .await;
    for command in [&["status"][..], &["inbox", "--list"]] {
        let shown = one.nexus(command).await;
        assert!(shown.stdout.contains("is a fork"), "{shown}");
    }
    let refused = one.nexus(&["invite"]).await;
    assert!(refused.stderr.contains("writes are blocked because two has founded"), "{refused}");
    one.terminate().await;
    rejoin(&mut one, &two).await;
    converge(&[&one, &two], TIMEOUT).await;
}
