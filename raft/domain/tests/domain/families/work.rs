//! The cost of tasks, direct messages and lists of conversations in a full state.

use nexus_domain::command::mail::MailCommand;
use nexus_domain::command::projects::Content;
use nexus_domain::command::tasks::{
    Expected, GivenStatus, Metadata, TaskChange, TaskCommand, TaskStatus,
};
use nexus_domain::command::{
    Change, Client, Command, ConversationCommand, DocumentCommand, Status,
};
use nexus_domain::{Fault, TaskId, conversations, events, limits, mail, tasks};

use super::cluster::{Cluster, Cost};

fn rows_read<T>(
    cluster: &Cluster,
    ask: impl FnOnce(&dyn nexus_domain::Read) -> Result<T, Fault>,
) -> Cost {
    Cost { read: cluster.rows_read(ask), changed: 0 }
}

fn mail(cluster: &mut Cluster, from: &str, to: &str) {
    let to = to.into();
    let text = "hello".into();
    let send = MailCommand::Send {
        to,
        text,
        expects_reply: false,
        wake: false,
        notify_when_idle: false,
        is_question: None,
    };
    cluster.run(from, Command::Mail(send));
}

/// Returns the costs of everything that can be done with tasks, in a cluster with so many.
fn tasks_cost(count: u64) -> Vec<Cost> {
    let mut cluster = Cluster::new();
    cluster.register("claude:a", Client::Claude, 1);
    let create = || {
        let metadata = Some(Metadata { json: "{}".into(), target: "t".into() });
        Command::Task(TaskCommand::Create {
            source_meeting: None,
            metadata,
            ttl: Some(60_000),
            title: None,
            text: None,
        })
    };
    let update = |task, status| {
        let change = TaskChange { status, ..TaskChange::default() };
        Command::Task(TaskCommand::Update { task, expected: Expected::default(), change })
    };
    for task in 1..=count {
        cluster.run("claude:a", create());
        if task % 2 == 0 {
            cluster.run("claude:a", update(TaskId(task), GivenStatus::Running));
        }
    }
    let mut costs = vec![
        rows_read(&cluster, |state| tasks::list(state, None, None, 20)),
        rows_read(&cluster, |state| tasks::list(state, None, Some(TaskId(100)), 20)),
        rows_read(&cluster, |state| tasks::list(state, Some(TaskStatus::Running), None, 20)),
        rows_read(&cluster, |state| tasks::task(state, TaskId(7))),
    ];
    for command in [
        create(),
        update(TaskId(10), GivenStatus::Completed),
        update(TaskId(11), GivenStatus::Running),
    ] {
        costs.push(cluster.cost("claude:a", command));
    }
    costs
}

#[test]
fn task_cost_is_independent_of_task_count() {
    let few = tasks_cost(100);
    // With a full list of events, each new one also deletes the oldest.
    let many = tasks_cost(6_000);
    assert_eq!(few, many);
    assert!(few.iter().all(|cost| cost.read < 60 && cost.changed < 20), "{few:?}");
}

/// Returns the costs of everything that can be done with mail, in an inbox with so many messages.
fn mail_cost(count: u64) -> Vec<Cost> {
    let mut cluster = Cluster::new();
    cluster.register("claude:a", Client::Claude, 1);
    cluster.register("claude:b", Client::Claude, 1);
    for _ in 0..count {
        mail(&mut cluster, "claude:a", "claude:b");
    }
    let mut costs = vec![
        rows_read(&cluster, |state| mail::unread(state, "claude:b")),
        rows_read(&cluster, |state| mail::receipt(state, "claude:a", 50)),
        rows_read(&cluster, |state| mail::sent(state, "claude:a", None, 20)),
        rows_read(&cluster, |state| mail::sent(state, "claude:a", Some(50), 20)),
    ];
    let send = MailCommand::Send {
        to: "claude@claude-b".into(),
        text: "new".into(),
        expects_reply: true,
        wake: true,
        notify_when_idle: true,
        is_question: None,
    };
    costs.push(cluster.cost("claude:a", Command::Mail(send)));
    for _ in 0..2 {
        costs.push(cluster.cost(
            "claude:b",
            Command::Mail(MailCommand::Take { limit: 10, confirmation: None, is_late: None }),
        ));
    }
    let text = "yes".into();
    let message = 5;
    let reply =
        MailCommand::Reply { message, text, expects_reply: false, wake: false, is_question: None };
    costs.push(cluster.cost("claude:b", Command::Mail(reply)));
    costs
}

#[test]
fn mail_costs_the_same_in_a_full_inbox() {
    let few = mail_cost(100);
    let many = mail_cost(20_000);
    assert_eq!(few, many);
    assert!(few.iter().all(|cost| cost.read <= 100 && cost.changed < 30), "{few:?}");
}

#[test]
fn peer_list_cost_ignores_transient_callers() {
    let cost = |instances: u64| {
        let mut cluster = Cluster::new();
        cluster.step = 1;
        for number in 0..50 {
            cluster.register(&format!("claude:{number}"), Client::Claude, 1);
        }
        for number in 0..instances {
            cluster.register(&format!("mcp-{number}"), Client::Instance, 1);
        }
        let found = conversations::peers(&cluster.store, None, 20).unwrap();
        let ids: Vec<_> = found.into_iter().map(|row| row.id).collect();
        let newest: Vec<_> = (30..50).rev().map(|number| format!("claude:{number}")).collect();
        assert_eq!(ids, newest);
        cluster.rows_read(|state| conversations::peers(state, None, 20))
    };
    assert_eq!(cost(0), cost(2_000));
}

#[test]
fn offline_peer_list_cost_depends_on_recent_callers() {
    let since = 1_700_000_000_000 + 10_000;
    let cost = |days_ago: u64, instances: u64| {
        let mut cluster = Cluster::new();
        cluster.step = 1;
        let offline = |cluster: &mut Cluster, id: &str| {
            cluster.register(id, Client::Claude, 1);
            let change = Change { id: id.into(), status: Status::Offline, title: "".into() };
            let changes = vec![change];
            cluster.run("", Command::Conversation(ConversationCommand::Transition { changes }));
        };
        cluster.register("claude:here", Client::Claude, 1);
        for number in 0..days_ago {
            offline(&mut cluster, &format!("claude:old-{number}"));
        }
        cluster.tick = 10_000;
        offline(&mut cluster, "claude:a");
        for number in 0..instances {
            cluster.register(&format!("mcp-{number}"), Client::Instance, 1);
        }
        offline(&mut cluster, "claude:b");
        let found = conversations::peers(&cluster.store, Some(since), 20).unwrap();
        let ids: Vec<_> = found.into_iter().map(|row| row.id).collect();
        assert_eq!(ids, ["claude:b", "claude:a", "claude:here"]);
        cluster.rows_read(|state| conversations::peers(state, Some(since), 20))
    };
    assert_eq!(cost(1_000, 0), cost(2, 0));
    assert_eq!(cost(2, 500), cost(2, 0));
}

#[test]
fn peers_beyond_the_sort_limit_come_from_the_activity_index() {
    let mut cluster = Cluster::new();
    cluster.step = 1;
    for number in 0..=limits::PEERS_SCAN_MAX {
        cluster.register(&format!("claude:{number}"), Client::Claude, 1);
    }
    let found = conversations::peers(&cluster.store, None, 1).unwrap();
    assert_eq!(found[0].id, format!("claude:{}", limits::PEERS_SCAN_MAX));
    let rows = cluster.rows_read(|state| conversations::peers(state, None, 20));
    assert!(rows <= 2 * limits::PEERS_SCAN_MAX + 50, "{rows}");
}

#[test]
fn events_of_an_action_are_listed_from_an_index() {
    let mut cluster = Cluster::new();
    cluster.register("claude:a", Client::Claude, 1);
    let strategy = || {
        let content = Content::Inline("win".into());
        Command::Document(DocumentCommand::SetStrategy { content })
    };
    let document = |number: u64| {
        let id = format!("doc-{}", number % 7);
        let title = "A title".into();
        let content = Content::Inline("text".into());
        Command::Document(DocumentCommand::Sync { id, title, content })
    };
    let looks = |cluster: &Cluster| {
        ["strategy.update", "strategy", "doc", "nothing.such"].map(|action| {
            let found = events::list(&cluster.store, Some(action), 3).unwrap();
            let rows = cluster.rows_read(|state| events::list(state, Some(action), 3));
            (action, found.len(), rows)
        })
    };
    for number in 0..3 {
        cluster.run("claude:a", strategy());
        cluster.run("claude:a", document(number));
    }
    cluster.run("claude:a", Command::Document(DocumentCommand::Delete { id: "doc-1".into() }));
    for number in 0..3 {
        cluster.run("claude:a", document(number));
    }
    let few = looks(&cluster);
    for number in 0..5_000 {
        cluster.run("claude:a", document(number));
    }
    assert_eq!(looks(&cluster), few);
    let newest = events::list(&cluster.store, Some("doc"), 500).unwrap();
    assert!(newest.iter().all(|event| event.action == "doc.sync"));
    let all = events::list(&cluster.store, None, 500).unwrap();
    assert_eq!(newest, all);
}
