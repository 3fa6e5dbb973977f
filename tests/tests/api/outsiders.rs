//! Proves that a colleague is not you. Ann plants marked texts in her direct messages, reminders,
//! sessions, home and webhooks. Bob, Cat, a temporary machine and one of Ann's own agent tokens
//! then call every tool, route, page and command, under their own names and under hers.
//!
//! No mark may reach an outsider, except that Bob may read what he and Ann wrote to each other.
//! Nothing may be recorded under Ann's name, and her unread messages must stay unread.
//!
//! After adding a tool, route, page or command, add a row to its table in `outsiders/`.

mod answers;
mod calls;
mod inventory;
mod machine;
mod marks;
mod table;
mod victim;

use futures::future::join_all;
use nexus_tests::process::{TIMEOUT, converge};

use self::calls::Outsider;
use self::machine::Machine;
use self::table::{Kind, Mode};
use self::victim::Victim;

#[test]
fn every_tool_route_page_and_command_has_a_row() {
    let gaps: Vec<String> = Kind::ALL.into_iter().flat_map(inventory::compare).collect();
    assert!(gaps.is_empty(), "correct tests/tests/api/outsiders:\n{}", gaps.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn outsiders_neither_read_what_is_private_nor_act_as_another_person() {
    let ann = Box::pin(Machine::found("ann")).await;
    let bob = Box::pin(Machine::join("bob", &ann, "--learner")).await;
    let cat = Box::pin(Machine::join("cat", &ann, "--learner")).await;
    let temporary = Box::pin(Machine::join("temp", &ann, "--reusable")).await;
    let nodes = [&ann.node, &bob.node, &cat.node, &temporary.node];

    let mut victim = Box::pin(Victim::prepare(&ann)).await;
    let mut outsiders = vec![Box::pin(Outsider::with_token(&victim)).await];
    for machine in [&bob, &cat, &temporary] {
        outsiders.push(Box::pin(Outsider::on(machine)).await);
    }
    for outsider in &mut outsiders {
        Box::pin(outsider.receive_shared_items(&victim)).await;
    }

    // Ann's own tool calls deliver her messages, so these come last.
    Box::pin(victim.send_messages(&bob)).await;
    converge(&nodes, TIMEOUT).await;
    let unseen = Box::pin(victim.find_unseen_marks(&bob)).await;
    assert!(unseen.is_empty(), "the test would prove nothing:\n{}", unseen.join("\n"));
    let before = Box::pin(victim.snapshot()).await;
    assert_eq!(before.count_unread(), 3);

    let calls = join_all(outsiders.iter().map(|outsider| Box::pin(outsider.call_all(&victim))));
    let (found, mut violations) = tokio::join!(calls, Box::pin(call_on_spare_machines(&victim)));
    violations.extend(found.into_iter().flatten());

    // Mentions start runs in the background, whose answers reach every machine.
    victim.wait_for_runs().await;
    converge(&nodes, TIMEOUT).await;
    for outsider in &outsiders {
        violations.extend(Box::pin(outsider.search_copies()).await);
    }
    violations.extend(Box::pin(victim.snapshot()).await.changes_since(&before));
    violations.extend(Box::pin(victim.find_unseen_marks(&bob)).await);

    assert!(violations.is_empty(), "{} violations:\n{}", violations.len(), violations.join("\n"));
}

/// Makes each call that ends a node on a new machine of yet another person.
async fn call_on_spare_machines(victim: &Victim<'_>) -> Vec<String> {
    let rows = Kind::ALL.into_iter().flat_map(table::rows);
    let mut violations = Vec::new();
    for (number, row) in rows.filter(|row| row.mode == Mode::Spare).enumerate() {
        let name = format!("spare{number}");
        let machine = Box::pin(Machine::join(&name, victim.machine, "--learner")).await;
        let outsider = Box::pin(Outsider::on(&machine)).await;
        violations.extend(Box::pin(outsider.call_row(&row, &victim.variables)).await);
        violations.extend(outsider.search_files());
    }
    violations
}
