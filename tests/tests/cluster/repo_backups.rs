//! Backups and recoveries keep the commits that only nexus has.

use std::fs;

use nexus_tests::agent::git;
use nexus_tests::command::Output;
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::json;

use crate::merge_queue::{Shop, add, tip};

/// Lands one task, and leaves a second in review. Returns their results.
async fn land_and_submit(shop: &Shop) -> [String; 2] {
    let landed = shop.submit("1", "a", "landed").await;
    shop.approve("1", "done").await;
    [landed, shop.submit("2", "b", "in review").await]
}

/// Adds a new clone of origin, which has none of the results, and fetches them from the node.
async fn assert_has_results(node: &Node, shop: &Shop, [head, result]: &[String; 2]) {
    fs::remove_dir_all(&shop.clone).unwrap();
    git(shop.home.path(), &["clone", "origin.git", "shop"]).await;
    add(node, &shop.clone, &[]).await;
    git(&shop.clone, &["fetch", "nexus"]).await;
    assert_eq!(tip(&shop.clone, "nexus/main").await, *head);
    assert_eq!(tip(&shop.clone, "nexus/task/2").await, *result);
    let diff = node.nexus(&["task", "show", "2", "--diff"]).await.success();
    assert!(diff.stdout.contains("+in review"), "{diff:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_brings_back_the_head_and_task_results() {
    let mut shop = Shop::new(&[]).await;
    let results = land_and_submit(&shop).await;
    let mut other = Node::new("lap");
    other.join_as_colleague(&shop.node, &[]).await;
    let files = ["whole.tar", "partial.tar"].map(|name| shop.home.path().join(name));
    let [whole, partial] = files.each_ref().map(|file| file.to_str().unwrap());
    let made = shop.node.nexus(&["backup", whole, "--json"]).await.success().json();
    assert_eq!(made.get("warnings"), None, "{made}");
    assert_eq!(made["bytes"].as_u64(), Some(files[0].metadata().unwrap().len()), "{made}");
    let made = other.nexus(&["backup", partial]).await.success();
    assert!(
        made.stderr.contains("lacks the commits of shop: this machine has no copy"),
        "{made:?}"
    );
    shop.node.kill();
    other.kill();

    let lacking = Node::new("lacking").nexus(&["restore", partial]).await.success();
    assert!(lacking.stderr.contains("lacks the commits of repository shop"), "{lacking:?}");
    assert!(lacking.stderr.contains("which another backup may have"), "{lacking:?}");
    let mut new = Node::new("new");
    let restored = new.nexus(&["restore", whole, "--json"]).await.success().json();
    assert_eq!(restored["repositories"], json!([{"name": "shop", "hasCommits": true}]));
    new.start(&[]).await;
    assert_has_results(&new, &shop, &results).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_repository_is_left_out_only_on_request() {
    let mut shop = Shop::new(&[]).await;
    shop.submit("1", "a", "in review").await;
    let path = shop.home.path().join("backup.tar");
    let file = path.to_str().unwrap();
    drop(shop.node.nexus(&["backup", file]).await.success());
    shop.node.kill();
    let whole = fs::read(file).unwrap();
    let list = whole.chunks(512).position(|block| block.starts_with(b"attachments\0")).unwrap();
    let start = list * 512;

    let mut new = Node::new("new");
    for zeroed in [start..start + 1_024, start..whole.len(), start + 1_536..start + 2_048] {
        let mut damaged = whole.clone();
        damaged[zeroed].fill(0);
        fs::write(file, damaged).unwrap();
        let refused = new.nexus(&["restore", file]).await;
        assert_eq!(refused.code(), 1, "{refused:?}");
        assert!(refused.stderr.contains("everything except the commits of shop"), "{refused:?}");
    }
    let restored = new.nexus(&["restore", file, "--skip-damaged", "--json"]).await.success();
    assert_eq!(restored.json()["repositories"], json!([{"name": "shop", "hasCommits": false}]));
    new.start(&[]).await;
    drop(new.nexus(&["task", "cancel", "1"]).await.success());
    let made = new.nexus(&["backup", file, "--force"]).await.success();
    assert!(made.stderr.contains("no machine has added it"), "{made:?}");
    let removed = new.nexus(&["repo", "remove", "shop"]).await.success();
    assert!(!removed.stdout.contains("are kept in"), "{removed:?}");
}

/// Restores a backup without its commits. The clone `old` lacks the head, `recent` lacks only the
/// result of task 2, and `shop` has both. Returns that result too.
async fn restore_without_commits() -> (Shop, String) {
    let mut shop = Shop::new(&[]).await;
    let landed = shop.submit("1", "a", "landed").await;
    shop.approve("1", "done").await;
    git(&shop.clone, &["fetch", "nexus"]).await;
    git(&shop.clone, &["branch", "--force", "main", &landed]).await;
    for (source, folder) in [("origin.git", "old"), ("shop", "recent")] {
        git(shop.home.path(), &["clone", "--no-local", source, folder]).await;
    }
    let result = shop.submit("2", "b", "in review").await;
    let path = shop.home.path().join("backup.tar");
    let file = path.to_str().unwrap();
    drop(shop.node.nexus(&["backup", file]).await.success());
    shop.node.kill();
    let whole = fs::read(file).unwrap();
    fs::write(file, &whole[..whole.len() - 2_048]).unwrap();
    shop.node = Node::with("new", shop.home.setup());
    drop(shop.node.nexus(&["restore", file, "--skip-damaged"]).await.success());
    shop.node.start(&[]).await;
    (shop, result)
}

async fn try_add(node: &Node, shop: &Shop, folder: &str) -> Output {
    let folder = shop.home.path().join(folder);
    let flags = ["--max-agents=0", "--sandbox=false", "--as=anna"];
    node.nexus(&[&["repo", "add", folder.to_str().unwrap()], &flags[..]].concat()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_commit_is_named_with_its_cause() {
    let (shop, result) = Box::pin(restore_without_commits()).await;
    let missing = format!("the work of task 2 needs the missing commit {result:.7}");
    // The clone gets the commit without its files.
    let (folder, name) = result.split_at(2);
    let objects = shop.home.path().join("recent/.git/objects").join(folder);
    fs::create_dir_all(&objects).unwrap();
    fs::copy(shop.clone.join(".git/objects").join(folder).join(name), objects.join(name)).unwrap();
    let damaged = try_add(&shop.node, &shop, "recent").await.success().to_string();
    assert!(damaged.contains(&format!("{missing}: it cannot be imported from")), "{damaged}");

    let lap = Node::join("lap", &shop.node, &[]).await;
    let second = try_add(&lap, &shop, "old").await.success().to_string();
    assert!(second.contains(&format!("{missing}: no other machine has sent it")), "{second}");
}

#[tokio::test(flavor = "multi_thread")]
async fn clone_brings_back_the_task_results_that_a_backup_lacks() {
    let (shop, result) = Box::pin(restore_without_commits()).await;
    let add = async |folder: &str| try_add(&shop.node, &shop, folder).await;
    let refused = add("old").await;
    assert_eq!(refused.code(), 1, "{refused}");
    assert!(refused.stderr.contains("in a clone that has the commit"), "{refused}");
    let warning = format!("the work of task 2 needs the missing commit {result:.7}");
    let partial = add("recent").await.success();
    assert!(partial.to_string().contains(&warning), "{partial}");
    let complete = add("shop").await.success();
    assert!(!complete.to_string().contains("missing commit"), "{complete}");
    git(&shop.home.path().join("recent"), &["fetch", "nexus"]).await;
    assert_eq!(tip(&shop.home.path().join("recent"), "nexus/task/2").await, result);
    shop.approve("2", "done").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_into_a_chosen_folder_names_it_in_every_hint() {
    let shop = Shop::new(&[]).await;
    let [file, data, missing] = ["backup.tar", "new data", "missing/"]
        .map(|name| shop.home.path().join(name).to_str().unwrap().to_owned());
    let refused = shop.node.nexus(&["backup", &missing]).await;
    assert!(refused.stderr.contains("is not a folder: create it first"), "{refused}");
    fs::write(&file, "no backup").unwrap();
    fs::create_dir(&data).unwrap();
    assert_eq!(shop.node.nexus(&["restore", &file, "--data", &data]).await.code(), 1);
    assert_eq!(fs::read_dir(&data).unwrap().count(), 0);

    drop(shop.node.nexus(&["backup", &file, "--force"]).await.success());
    let hints = shop.node.nexus(&["restore", &file, "--data", &data]).await.success().to_string();
    for command in ["up", "repo add", "repo clone shop"] {
        assert!(hints.contains(&format!("`nexus {command} --data '{data}'`")), "{hints}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn padded_backup_of_a_cluster_without_repositories_is_restored() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let backup = include_bytes!("../../golden/backup-1.tar");
    fs::write(&file, [backup.as_slice(), &[0; 10_240]].concat()).unwrap();
    let restored = Node::new("new").nexus(&["restore", file.path().to_str().unwrap()]).await;
    assert!(restored.stdout.contains("Restored the backup"), "{restored}");
    assert!(!restored.to_string().contains("other machines"), "{restored}");
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_that_rejoins_a_restored_cluster_brings_its_commits() {
    let mut shop = Shop::new(&[]).await;
    let results = land_and_submit(&shop).await;
    let mut other = Node::join("lap", &shop.node, &[]).await;
    let file = shop.home.path().join("partial.tar");
    drop(other.nexus(&["backup", file.to_str().unwrap()]).await.success());
    shop.node.kill();
    other.kill();
    let mut new = Node::new("new");
    drop(new.nexus(&["restore", file.to_str().unwrap()]).await.success());
    new.start(&[]).await;
    // With another owner, the machine could no longer act as anna.
    let invite = new.invite(&["--mine"]).await;
    let code = text(&invite["code"]);
    let seed = text(&invite["addresses"][0]);
    shop.node.start(&["--join", &code, "--seed", &seed, "--discard"]).await;
    wait::file(&shop.node.data().join("repos/nexus-git"), TIMEOUT).await;
    git(&shop.clone, &["fetch", "nexus"]).await;
    assert_eq!(tip(&shop.clone, "nexus/main").await, results[0]);
    assert_has_results(&shop.node, &shop, &results).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_keeps_the_machines_repositories() {
    let mut shop = Shop::new(&[]).await;
    let mut two = Node::join("two", &shop.node, &["--voter"]).await;
    let folder = shop.home.path().join("second");
    git(shop.home.path(), &["clone", "origin.git", "second"]).await;
    add(&two, &folder, &[]).await;
    wait::until("a second copy", TIMEOUT, async || {
        let warnings = shop.node.status().await["warnings"].to_string();
        if warnings.contains("are stored only on") { Err(warnings) } else { Ok(()) }
    })
    .await;
    let results = land_and_submit(&shop).await;
    shop.node.kill();
    two.terminate().await;
    drop(two.nexus(&["recover", "--yes"]).await.success());
    two.start(&[]).await;
    assert_has_results(&two, &shop, &results).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejoin_does_not_warn_about_the_old_clusters_certificates() {
    let mut desk = Node::bootstrap("desk").await;
    let mut lap = Node::join("lap", &desk, &[]).await;
    let address = text(&desk.invite(&[]).await["addresses"][0]);
    lap.kill();
    desk.kill();
    // The lap calls its old leader's address, where another cluster answers.
    let mut new = Node::with("new", Setup { cluster: Some(address.clone()), ..Setup::default() });
    new.start(&[]).await;
    let code = text(&new.invite(&[]).await["code"]);
    lap.start(&["--join", &code, "--seed", &address, "--discard"]).await;
    assert!(!lap.log().contains("certificate of cluster"), "{}", lap.log());
}
