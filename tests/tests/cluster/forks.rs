//! Data folders that are copied or rolled back: no acknowledged write is lost, and no machine calls
//! such a cluster healthy.

use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, converge, text, three_voters};
use nexus_tests::wait;
use serde_json::{Value, json};

const OUTDATED: &str = "runs from an old or copied data folder";
const FORKED: &str = "have different histories";

/// Writes a document, and returns whether that was acknowledged.
async fn write(node: &Node, id: &str) -> bool {
    let document = json!({"docId": id, "title": id, "content": format!("text of {id}")});
    let caller = Caller::Codex(id.to_owned());
    node.http().call_as(&caller, "sync_global_doc", document, None).await.is_ok()
}

async fn documents(node: &Node) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    drop(node.nexus(&["export", folder.path().to_str().unwrap()]).await.success());
    documents_in(folder.path())
}

fn documents_in(export: &Path) -> Vec<String> {
    let files = std::fs::read_dir(export.join("documents")).into_iter().flatten();
    let name = |path: PathBuf| path.file_stem().unwrap().to_str().unwrap().to_owned();
    let mut names: Vec<_> = files.map(|file| name(file.unwrap().path())).collect();
    names.sort();
    names
}

fn replace_folder(from: &Path, to: &Path) {
    std::fs::remove_dir_all(to).unwrap();
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// Returns a stopped node with a copy of a running node's folder, on a machine with the same id.
fn copy_of(node: &Node) -> Node {
    let copy = Node::new(node.name());
    node.freeze();
    replace_folder(node.data(), copy.data());
    node.thaw();
    copy
}

fn set_machine(node: &Node, id: &str) {
    let file = node.data().join("settings.json");
    let mut settings: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    settings["hostId"] = id.into();
    std::fs::write(file, settings.to_string()).unwrap();
}

/// Starts a cluster in which only the first machine votes, with the document `shared`.
async fn with_one_voter<const N: usize>() -> [Node; N] {
    let mut nodes = vec![Node::bootstrap("desk").await];
    for name in ["lap", "mini", "sofa", "box"].into_iter().take(N - 1) {
        nodes.push(Node::join(name, &nodes[0], &["--learner"]).await);
    }
    write_everywhere(&nodes, "shared").await;
    nodes.try_into().unwrap()
}

async fn write_everywhere(nodes: &[Node], id: &str) {
    assert!(write(&nodes[0], id).await, "{}", nodes[0].log());
    converge(&nodes.iter().collect::<Vec<_>>(), TIMEOUT).await;
}

async fn wait_for_status(node: &Node, words: &str) -> String {
    wait::until(words, TIMEOUT, async || {
        let status = node.nexus(&["status"]).await;
        let shown = format!("{}{}", status.stdout, status.stderr);
        if shown.contains(words) { Ok(shown) } else { Err(shown) }
    })
    .await
}

async fn wait_for_problem(node: &Node, words: &str) {
    let shown = wait_for_status(node, words).await;
    assert!(!shown.contains("Healthy") && !shown.contains("can go offline"), "{shown}");
}

/// Gives up a stopped node's data, and returns the documents that were exported from it.
async fn rejoin(node: &mut Node, to: &Node) -> Vec<String> {
    let invite = to.invite(&[]).await;
    let code = text(&invite["code"]);
    let seed = text(&invite["addresses"][0]);
    node.start(&["--join", &code, "--seed", &seed, "--discard"]).await;
    converge(&[to, node], TIMEOUT).await;
    exported_documents(&node.log())
}

/// Keeps one running node's data, and runs the printed command on the other. Returns the documents
/// that were exported there.
async fn keep(kept: &Node, other: &Node) -> Vec<String> {
    let printed = kept.nexus(&["recover", "--yes"]).await.success().stdout;
    let command = printed.lines().find_map(|line| line.strip_prefix("  nexus "));
    let words: Vec<_> = command.unwrap_or_else(|| panic!("{printed}")).split(' ').collect();
    exported_documents(&other.nexus(&words).await.success().stderr)
}

fn exported_documents(log: &str) -> Vec<String> {
    let Some((_, rest)) = log.split_once("is exported to ") else {
        assert!(log.contains("The cluster has every write"), "{log}");
        return Vec::new();
    };
    documents_in(Path::new(rest.lines().next().unwrap()))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_on_another_machine_starts_only_as_a_new_machine() {
    let [desk, lap] = with_one_voter().await;
    let mut copy = copy_of(&desk);
    set_machine(&copy, "new");
    for _ in 0..2 {
        copy.launch(&[]);
        let refused = copy.wait_for_failure().await;
        for words in ["was copied from another machine", "--moved`", "--join CODE --discard`"] {
            assert!(refused.stderr.contains(words) && refused.stdout.is_empty(), "{refused}");
        }
    }
    copy.rename("new");
    assert!(rejoin(&mut copy, &desk).await.is_empty());
    for node in [&desk, &lap, &copy] {
        assert!(write(node, node.name()).await);
    }
    assert_eq!(documents(&lap).await, ["desk", "lap", "new", "shared"]);
    wait_for_status(&lap, "Healthy: 3 machines online").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_folder_and_a_volume_in_a_new_container_start() {
    let [mut desk] = with_one_voter().await;
    let mut moved = copy_of(&desk);
    desk.kill();
    set_machine(&desk, "recreated container");
    desk.start(&[]).await;
    desk.terminate().await;

    set_machine(&moved, "new");
    moved.start(&["--moved"]).await;
    moved.kill();
    moved.start(&[]).await;
    moved.kill();

    replace_folder(desk.data(), moved.data());
    set_machine(&moved, "after a clean stop");
    moved.start(&[]).await;
    assert_eq!(documents(&moved).await, ["shared"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_and_its_clone_never_both_write() {
    let [desk, lap] = with_one_voter().await;
    let mut clone = copy_of(&desk);
    clone.start(&[]).await;
    // Unless desk has written since, the clone cannot be told from a restart.
    let is_clone_accepted = write(&clone, "clone").await;
    assert_ne!(write(&desk, "desk").await, is_clone_accepted);
    let (kept, refused) = if is_clone_accepted { (clone, desk) } else { (desk, clone) };
    wait_for_problem(&refused, "Writes are blocked").await;
    for node in [&lap, &kept] {
        wait_for_problem(node, OUTDATED).await;
    }
    keep(&kept, &refused).await;
    wait_for_status(&lap, "Healthy: 3 machines online").await;
    assert_eq!(documents(&lap).await, [if is_clone_accepted { "clone" } else { "desk" }, "shared"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_clone_does_not_displace_the_voter() {
    let nodes = with_one_voter::<5>().await;
    let mut clone = copy_of(&nodes[0]);
    write_everywhere(&nodes, "later").await;
    clone.start(&[]).await;
    assert!(!write(&clone, "clone").await);
    wait_for_problem(&clone, "Writes are blocked").await;
    write_everywhere(&nodes, "meanwhile").await;
    clone.kill();
    wait_for_status(&nodes[4], "Healthy: 5 machines online").await;
    assert_eq!(documents(&nodes[4]).await, ["later", "meanwhile", "shared"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_voter_writes_nothing_and_gets_its_writes_back() {
    let nodes = with_one_voter().await;
    let backup = copy_of(&nodes[0]);
    write_everywhere(&nodes, "later").await;
    let [mut desk, mut lap] = nodes;
    desk.kill();
    replace_folder(backup.data(), desk.data());
    desk.start(&[]).await;
    assert!(!write(&desk, "lost").await);
    wait_for_problem(&lap, "do not have the same data").await;

    // A restart away from the other machine changes nothing.
    lap.kill();
    desk.terminate().await;
    desk.start(&[]).await;
    assert!(!write(&desk, "lost").await);
    desk.kill();

    drop(lap.nexus(&["recover", "--yes"]).await.success());
    lap.start(&[]).await;
    assert!(rejoin(&mut desk, &lap).await.is_empty());
    assert_eq!(documents(&desk).await, ["later", "shared"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fork_ends_with_the_side_of_the_voter() {
    both_sides_of_a_fork_are_kept_until_one_is_exported(true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fork_ends_with_the_side_that_has_no_vote() {
    both_sides_of_a_fork_are_kept_until_one_is_exported(false).await;
}

async fn both_sides_of_a_fork_are_kept_until_one_is_exported(keeps_voter: bool) {
    let mut nodes = with_one_voter().await;
    let backup = copy_of(&nodes[0]);
    write_everywhere(&nodes, "on-lap").await;
    nodes.iter_mut().for_each(Node::kill);
    let [mut desk, mut lap] = nodes;
    replace_folder(backup.data(), desk.data());
    desk.start(&[]).await;
    assert!(write(&desk, "on-desk").await);
    lap.start(&[]).await;
    let is_reported = async |node: &Node| {
        wait_for_problem(node, FORKED).await;
        let (doctor, inbox) = tokio::join!(node.nexus(&["doctor"]), node.nexus(&["inbox"]));
        assert!(doctor.code() != 0 && doctor.stdout.contains("histories"), "{doctor}");
        assert!(inbox.stdout.contains(FORKED), "{inbox}");
        assert!(!write(node, "refused").await);
        assert_eq!(documents(node).await, [&format!("on-{}", node.name()), "shared"]);
    };
    tokio::join!(is_reported(&desk), is_reported(&lap));

    let without_key = lap.nexus(&["node", "remove", "desk"]).await;
    assert!(without_key.stderr.contains("`nexus recover` here"), "{without_key}");
    for (node, step) in [(&desk, "removes lap"), (&lap, "as a new cluster")] {
        let preview = node.nexus(&["recover"]).await.success().stdout;
        assert!(preview.starts_with("Nothing was done yet") && preview.contains(step), "{preview}");
    }
    let (kept, other) = if keeps_voter { (&desk, &lap) } else { (&lap, &desk) };
    // Its command is lost, and the other side is not allowed to choose again.
    drop(kept.nexus(&["recover", "--yes"]).await.success());
    wait_for_status(kept, &format!("{} has not joined again", other.name())).await;
    wait_for_problem(other, &format!("{} has kept its own data", kept.name())).await;
    let second = other.nexus(&["recover", "--yes"]).await;
    assert!(second.code() == 2 && second.stderr.contains("two separate clusters"), "{second}");

    assert_eq!(keep(kept, other).await, [format!("on-{}", other.name())]);
    let needless = kept.nexus(&["recover", "--yes"]).await;
    assert!(needless.code() == 2 && needless.stderr.contains("nothing to recover"), "{needless}");
    assert_eq!(documents(other).await, [&format!("on-{}", kept.name()), "shared"]);
    wait_for_status(other, "Healthy: 2 machines online").await;
    assert!(desk.try_wait().is_none() && lap.try_wait().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_node_keeps_its_data_if_its_join_fails() {
    let ([mut desk], other) = tokio::join!(with_one_voter(), Node::bootstrap("other"));
    let invite = other.invite(&[]).await;
    drop(other.nexus(&["invite", "revoke", &text(&invite["id"])]).await.success());
    let code = text(&invite["code"]);
    let seed = text(&invite["addresses"][0]);
    let failed = desk.nexus(&["up", "--join", &code, "--seed", &seed, "--discard"]).await;
    assert!(failed.code() == 1 && failed.stderr.contains("Restored the old"), "{failed}");
    assert_eq!(documents(&desk).await, ["shared"]);
    assert!(desk.try_wait().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_from_before_a_join_stops_writing_when_that_machine_calls() {
    for writes in [0, 20] {
        let [mut desk] = with_one_voter().await;
        let backup = copy_of(&desk);
        let mut lap = Node::join("lap", &desk, &["--learner"]).await;
        assert!(write(&desk, "on-lap").await);
        converge(&[&desk, &lap], TIMEOUT).await;
        lap.kill();
        desk.kill();
        replace_folder(backup.data(), desk.data());
        desk.start(&[]).await;
        let mut only_on_desk: Vec<_> = (0..writes).map(|it| format!("on-desk-{it}")).collect();
        only_on_desk.sort();
        for id in &only_on_desk {
            assert!(write(&desk, id).await);
        }
        lap.start(&[]).await;
        wait_for_problem(&desk, "desk has no record that node").await;
        wait_for_problem(&lap, "do not have the same data").await;
        lap.kill();
        assert!(!write(&desk, "refused").await);
        desk.terminate().await;

        drop(lap.nexus(&["recover", "--yes"]).await.success());
        lap.start(&[]).await;
        assert_eq!(rejoin(&mut desk, &lap).await, only_on_desk);
        assert_eq!(documents(&desk).await, ["on-lap", "shared"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cloned_follower_is_reported_while_the_others_write() {
    let nodes = three_voters(["desk", "lap", "mini"]).await;
    write_everywhere(&nodes, "shared").await;
    let mut clone = copy_of(&nodes[2]);
    clone.start(&[]).await;
    for node in &nodes[..2] {
        wait_for_problem(node, &format!("mini {OUTDATED}")).await;
        assert!(write(node, node.name()).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_follower_returns_under_its_name() {
    let mut nodes = three_voters(["desk", "lap", "mini"]).await;
    write_everywhere(&nodes, "shared").await;
    let backup = copy_of(&nodes[2]);
    write_everywhere(&nodes, "later").await;
    nodes[2].kill();
    replace_folder(backup.data(), nodes[2].data());
    nodes[2].start(&[]).await;
    let [desk, _lap, mini] = &nodes;
    for (node, words) in [(desk, "removes mini"), (mini, "This data folder is outdated")] {
        wait::until(words, TIMEOUT, async || {
            let preview = node.nexus(&["recover"]).await;
            if preview.stdout.contains(words) { Ok(()) } else { Err(preview) }
        })
        .await;
    }
    assert!(keep(desk, mini).await.is_empty());
    let shown = wait_for_status(mini, "Healthy: 3 machines online").await;
    assert!(shown.contains("mini (this machine)"), "{shown}");
    assert_eq!(documents(mini).await, ["later", "shared"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_majority_overwrites_nothing() {
    let mut nodes = Vec::from(three_voters(["desk", "lap", "mini"]).await);
    nodes.push(Node::join("sofa", &nodes[0], &["--learner"]).await);
    write_everywhere(&nodes, "shared").await;
    let backups: Vec<_> = nodes[..3].iter().map(copy_of).collect();
    write_everywhere(&nodes, "later").await;
    nodes[..3].iter_mut().for_each(Node::kill);
    for (node, backup) in nodes.iter_mut().zip(&backups) {
        replace_folder(backup.data(), node.data());
        node.start(&[]).await;
    }
    assert!(!write(&nodes[0], "lost").await);
    wait_for_problem(&nodes[0], "do not have the same data").await;
    assert_eq!(documents(&nodes[3]).await, ["later", "shared"]);
}
