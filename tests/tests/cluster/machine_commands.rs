//! `nexus machine` and `nexus access`, and the older spellings of their commands.

use nexus_tests::process::{Node, TIMEOUT, three_voters};
use nexus_tests::terminal::Terminal;
use nexus_tests::{skip, wait};

async fn printed(node: &Node, arguments: &[&str]) -> String {
    node.nexus(arguments).await.success().stdout
}

#[tokio::test(flavor = "multi_thread")]
async fn renamed_machine_keeps_its_permissions() {
    let [desk, lap, _mini] = three_voters(["desk", "lap", "mini"]).await;
    printed(&desk, &["access", "allow", "lap", "read"]).await;

    let taken = lap.nexus(&["machine", "rename", "DESK"]).await;
    assert!(taken.code() != 0 && taken.stderr.to_lowercase().contains("desk"), "{taken}");
    let other = desk.nexus(&["machine", "rename", "lap", "travel"]).await;
    assert!(other.code() == 2 && other.stderr.contains("rename travel` on lap"), "{other}");
    printed(&lap, &["machine", "rename", "travel"]).await;

    let list = wait::until("the new name", TIMEOUT, async || {
        let list = printed(&desk, &["machine", "list"]).await;
        if list.contains("travel") { Ok(list) } else { Err(list) }
    })
    .await;
    assert!(list.contains("desk (this machine)") && list.contains("leader"), "{list}");
    assert!(!list.contains("lap "), "{list}");
    let access = printed(&desk, &["access"]).await;
    assert!(access.contains("travel") && access.contains("read"), "{access}");
}

#[tokio::test(flavor = "multi_thread")]
async fn leave_asks_first_in_a_terminal() {
    if let Some(why) = Terminal::missing() {
        return skip("a question in a terminal", why);
    }
    let [desk, _lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    for (answer, outcome, is_member) in
        [("", "Nothing was changed", true), ("y", "has left", false)]
    {
        let terminal = Terminal::start_and_stay(&mini.command(&["leave"]));
        terminal.answer("[y/N]", answer).await;
        terminal.shows(outcome).await;
        assert_eq!(printed(&desk, &["machine", "list"]).await.contains("mini"), is_member);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn other_spellings_print_the_same() {
    let [desk, _lap, _mini] = three_voters(["desk", "lap", "mini"]).await;
    printed(&desk, &["access", "allow", "lap", "read"]).await;
    for (older, current) in
        [(["access", "audit"], ["access", "audit"]), (["node", "ls"], ["machine", "list"])]
    {
        assert_eq!(printed(&desk, &older).await, printed(&desk, &current).await, "{older:?}");
    }
}
