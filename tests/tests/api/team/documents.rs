//! `nexus doc`.

use nexus_tests::command::{Output, Running};
use nexus_tests::process::{Node, TIMEOUT};
use serde_json::Value;

use crate::team::{anna, assert_has, desk};

/// Writes the document `style` from standard input.
async fn write(node: &Node, text: &str, flags: &[&str]) -> Output {
    let command = node.command(&[&["doc", "write", "style"][..], flags].concat());
    Running::with_stdin(command, text.as_bytes()).wait(TIMEOUT).await
}

#[tokio::test(flavor = "multi_thread")]
async fn document_is_written_from_a_file_and_shown_unchanged() {
    let node = desk().await;
    assert_eq!(anna(&node, &["doc"]).await, "No documents yet.\n");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("style.md");
    let text = "# House rules\n\nTabs.\n\n";
    std::fs::write(&file, text).unwrap();
    let created = anna(&node, &["doc", "write", "style", file.to_str().unwrap()]).await;
    assert_eq!(created, "Created document style.\n");
    assert_eq!(anna(&node, &["doc", "show", "style"]).await, text);
    let list = anna(&node, &["doc", "list"]).await;
    assert!(list.contains("House rules") && list.ends_with(" anna\n"), "{list}");
    let list: Value = anna(&node, &["doc", "--json"]).await.parse().unwrap();
    assert_eq!(list["docs"][0]["docId"], "style");
    assert_has(&node.nexus(&["doc", "show", "styel"]).await.stderr, "did you mean style?");
}

#[tokio::test(flavor = "multi_thread")]
async fn write_does_not_replace_unread_changes_unless_forced() {
    let node = desk().await;
    assert_has(&write(&node, "", &[]).await.stderr, "standard input is empty");
    let _created = write(&node, "one", &["--as", "anna"]).await.success();
    let shown = node.nexus(&["doc", "show", "style"]).await.success();
    let revision = shown.stderr.split_whitespace().next_back().unwrap();
    let _updated = write(&node, "two", &["--revision", revision, "--as", "ben"]).await.success();
    for (flags, says) in
        [(&[][..], "have not read"), (&["--revision", revision][..], "ben wrote it")]
    {
        let refused = write(&node, "three", flags).await;
        assert!(refused.code() == 1 && refused.stderr.contains(says), "{refused}");
    }
    assert_eq!(anna(&node, &["doc", "show", "style"]).await, "two");
    let forced = write(&node, "three", &["--force", "--as", "anna"]).await.success();
    assert_has(&forced.stderr, "replaced the text that ben wrote");
    assert_eq!(anna(&node, &["doc", "show", "style"]).await, "three");

    // Having read it is enough, until someone else writes.
    let _updated = write(&node, "four", &["--as", "anna"]).await.success();
    assert_eq!(anna(&node, &["doc", "show", "style"]).await, "four");
    let _updated = write(&node, "five", &["--force", "--as", "ben"]).await.success();
    assert_eq!(node.nexus(&["doc", "delete", "style", "--as", "anna"]).await.code(), 1);
    assert_eq!(anna(&node, &["doc", "show", "style"]).await, "five");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_person_with_the_token_deletes_a_document() {
    let node = desk().await;
    let _created = write(&node, "one", &[]).await.success();
    let http = node.http();
    let token = http.token();
    for (query, token, status) in
        [("", &*token, 400), ("?by=codex:one", &*token, 400), ("?by=person:anna", "wrong", 401)]
    {
        let request = http.client().delete(format!("{}/api/documents/style{query}", http.url()));
        assert_eq!(request.bearer_auth(token).send().await.unwrap().status(), status, "{query}");
    }
    assert_has(&node.nexus(&["doc", "delete", "styel"]).await.stderr, "did you mean style?");
    assert_eq!(anna(&node, &["doc", "delete", "style"]).await, "Deleted document style.\n");
    assert_eq!(anna(&node, &["doc"]).await, "No documents yet.\n");
}
