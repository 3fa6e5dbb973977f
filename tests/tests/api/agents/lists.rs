//! Lists and searches are as long as requested, and say when there is more.

use serde_json::json;

use super::{Caller, Desk, sofa, text};

#[tokio::test(flavor = "multi_thread")]
async fn long_lists_of_another_machine_are_complete_or_say_that_there_is_more() {
    let desk = Desk::start().await;
    let project = desk.home.path().join(".claude/projects/-srv");
    std::fs::create_dir_all(&project).unwrap();
    let line = json!({"type": "user", "cwd": "/srv", "message": {"content": "feed the walrus"}});
    for number in 0..600 {
        std::fs::write(project.join(format!("{number}.jsonl")), format!("{line}\n")).unwrap();
    }
    let sofa = sofa(&desk.node).await;
    let _ended = desk.node.nexus(&["access", "allow", "sofa", "read"]).await.success();
    for (command, key, all) in
        [(&["sessions"][..], "sessions", 601), (&["agents", "search", "walrus"], "hits", 600)]
    {
        for (count, expected) in [("1000", all), ("550", 550)] {
            let list = sofa.nexus(&[command, &["-n", count, "--json"]].concat()).await.json();
            assert_eq!(list[key].as_array().unwrap().len(), expected);
            assert_eq!(list["more"] == true, expected < all);
        }
        let short = sofa.nexus(command).await.success();
        assert!(short.stderr.contains("for more"), "{short}");
    }
    let caller = Caller::Codex("a".to_owned());
    let search = json!({"action": "search", "text": "walrus"});
    let found = sofa.http().call_as(&caller, "coding_agents", search, None).await.unwrap();
    assert!(text(&found["note"]).contains("Older sessions are left out"), "{found}");
}
