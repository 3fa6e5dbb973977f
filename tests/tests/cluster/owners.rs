//! People own machines: an invite decides who a machine belongs to, and who may remove it.

use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::wait;

/// A machine whose commands and node run under one login name.
struct Account {
    node: Node,
    login: &'static str,
}

impl Account {
    async fn start(machine: &str, login: &'static str, invite: Option<(&Self, &[&str])>) -> Self {
        let variables = vec![("USER".to_owned(), login.to_owned())];
        let mut node = Node::with(machine, Setup { variables, ..Setup::default() });
        if let Some((inviter, arguments)) = invite {
            node.join_as_colleague(&inviter.node, arguments).await;
        } else {
            node.start(&[]).await;
        }
        Self { node, login }
    }

    async fn nexus(&self, arguments: &[&str]) -> nexus_tests::command::Output {
        let mut command = self.node.command(arguments);
        command.env("USER", self.login).env_remove("SUDO_USER");
        nexus_tests::command::run(command).await
    }

    async fn inbox(&self, arguments: &[&str]) -> String {
        self.nexus(&[&["inbox"], arguments].concat()).await.success().stdout
    }

    async fn owners(&self) -> Vec<String> {
        let list = self.nexus(&["node", "owner", "--json"]).await.success().json();
        list["machines"].as_array().unwrap().iter().map(|it| text(&it["owner"])).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mine_carries_the_person_and_any_other_invite_makes_another() {
    let desk = Account::start("desk", "ann", None).await;
    let mut work = Account::start("work", "a.smith", Some((&desk, &["--learner", "--mine"]))).await;
    let lap = Account::start("lap", "ann", Some((&desk, &["--learner"]))).await;
    assert_eq!(lap.owners().await, ["ann", "ann", "ann-lap"]);
    assert!(lap.node.log().contains("You are ann-lap in this cluster"), "{}", lap.node.log());

    desk.inbox(&[]).await;
    let peers = desk.nexus(&["peers", "--all"]).await.success();
    assert!(!peers.stdout.contains("a.smith"), "{peers}");
    drop(lap.nexus(&["send", "ann", "for the first ann"]).await.success());
    assert!(lap.inbox(&[]).await.contains("No new messages for ann-lap"));
    assert!(work.inbox(&[]).await.contains("for the first ann"));
    assert!(work.inbox(&["--as", "bob"]).await.contains("No new messages for bob"));

    // One command corrects an owner, and the former one keeps their messages.
    drop(desk.nexus(&["send", "ann-lap", "for the second ann"]).await.success());
    let refused = desk.nexus(&["node", "owner", "ann", "--on", "lap"]).await;
    assert!(refused.stderr.contains("lap is not yours, and has not agreed"), "{refused}");
    let refused = lap.nexus(&["inbox", "--as", "ann"]).await;
    assert!(refused.stderr.contains("ann does not own this machine"), "{refused}");
    drop(lap.nexus(&["node", "owner", "Annika"]).await.success());
    assert!(lap.inbox(&[]).await.contains("No new messages for annika"));
    assert!(lap.inbox(&["--as", "ann-lap"]).await.contains("for the second ann"));

    // A taken name needs both machines.
    let asked = lap.nexus(&["node", "owner", "ann"]).await;
    assert!(asked.code() == 1 && asked.stderr.contains("the name ann is taken"), "{asked}");
    assert_eq!(desk.owners().await, ["ann", "ann", "annika"]);
    assert!(desk.inbox(&[]).await.contains("lap asks to act as ann"));
    drop(desk.nexus(&["node", "owner", "ann", "--on", "lap"]).await.success());
    assert_eq!(desk.owners().await, ["ann", "ann", "ann"]);

    work.node.terminate().await;
    work.node.start(&[]).await;
    assert!(work.inbox(&[]).await.contains("No new messages for ann."));
}

#[tokio::test(flavor = "multi_thread")]
async fn grant_to_a_persons_name_is_refused_with_their_machines() {
    let desk = Account::start("desk", "ann", None).await;
    let _lap = Account::start("lap", "ben", Some((&desk, &["--learner"]))).await;
    assert_eq!(desk.owners().await, ["ann", "ben"]);
    let advice = "ben is a person: name a machine that they own (lap)";
    for (line, said) in [
        ("access allow Ben read", advice),
        ("access allow ben read --for 1h", advice),
        // Her only machine is this one, which needs no grant.
        ("access allow ann read", "unknown machine \"ann\""),
    ] {
        let refused = desk.nexus(&line.split(' ').collect::<Vec<_>>()).await;
        assert!(refused.code() == 1 && refused.stderr.contains(said), "{refused}");
    }

    let trusted = desk.nexus(&["access", "trust", "Ben", "--json"]).await.success().json();
    assert_eq!([&trusted["trustedPeople"][0], &trusted["trusted"][0]], ["ben", "lap"]);
    drop(desk.nexus(&["access", "deny", "ben"]).await.success());
    let denied = desk.nexus(&["access", "consent", "--json"]).await.success().json();
    assert!(denied["denied"][0] == "lap" && denied["trustedPeople"][0].is_null(), "{denied}");
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_machine_is_removed_only_as_lost_and_owners_are_told() {
    let desk = Account::start("desk", "ann", None).await;
    let mut lap = Account::start("lap", "ben", Some((&desk, &["--learner"]))).await;
    let mini = Account::start("mini", "eve", Some((&desk, &["--learner"]))).await;
    desk.inbox(&[]).await;
    drop(lap.nexus(&["access", "deny", "mini"]).await.success());
    let plain = ["node", "remove", "lap"];
    let lost = ["node", "remove", "lap", "--lost"];
    assert!(mini.nexus(&plain).await.stderr.contains("lap does not trust this machine"));
    assert!(mini.nexus(&lost).await.stderr.contains("lap is online, so it is not lost"));
    lap.node.kill();
    assert!(mini.nexus(&plain).await.stderr.contains("`nexus machine remove lap --lost`"));
    assert_eq!(desk.owners().await, ["ann", "ben", "eve"]);

    drop(mini.nexus(&lost).await.success());
    assert!(desk.inbox(&[]).await.contains("mini removed lap from the cluster"));

    // The remover does not get the name, and Ben gets it back once everybody has confirmed.
    assert_eq!(mini.nexus(&["node", "owner", "ben"]).await.code(), 1);
    let new = Account::start("new", "ben", Some((&desk, &["--learner"]))).await;
    assert_eq!(new.nexus(&["node", "owner", "ben"]).await.code(), 1);
    for (confirmer, owner) in [(&mini, "ben-new"), (&desk, "ben")] {
        drop(confirmer.nexus(&["node", "owner", "ben", "--on", "new"]).await.success());
        assert_eq!(confirmer.owners().await, ["ann", "eve", owner]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stolen_machine_is_removed_while_online_once_most_machines_deny_it() {
    let desk = Account::start("desk", "ann", None).await;
    let lap = Account::start("lap", "ben", Some((&desk, &["--learner"]))).await;
    let _stolen = Account::start("mini", "eve", Some((&desk, &["--learner"]))).await;
    for (machine, is_removed) in [(&desk, false), (&lap, true)] {
        let denied = machine.nexus(&["access", "deny", "mini"]).await.success();
        for said in ["add, change and cancel tasks", "`nexus machine remove mini --lost`"] {
            assert!(denied.stderr.contains(said), "{denied}");
        }
        let removal = machine.nexus(&["node", "remove", "mini", "--lost"]).await;
        assert_eq!(removal.status.success(), is_removed, "{removal}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_that_joins_through_an_invite_file_has_the_same_owner() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("code");
    let file = file.to_str().unwrap();
    let account = |machine: &str, login: &'static str| {
        let variables = vec![("USER".to_owned(), login.to_owned())];
        Account { node: Node::with(machine, Setup { variables, ..Setup::default() }), login }
    };
    let mut first = account("first", "ann");
    let mut second = account("second", "nexus");

    first.node.start(&["--invite-file", file]).await;
    let seed = text(&first.node.invite(&[]).await["addresses"][0]);
    second.node.start(&["--join-file", file, "--seed", &seed]).await;

    assert_eq!(second.owners().await, ["ann", "ann"]);
    let peers = second.nexus(&["peers", "--all"]).await.success();
    assert!(!peers.stdout.contains("nexus"), "{peers}");
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_can_be_messaged_before_their_first_command() {
    let mut desk = Account::start("desk", "ann", None).await;
    let lap = Account::start("lap", "ben", Some((&desk, &["--learner"]))).await;
    let mini = Account::start("mini", "eve", Some((&desk, &["--learner"]))).await;
    assert_eq!(lap.owners().await, ["ann", "ben", "eve"]);

    drop(desk.nexus(&["send", "Ben", "Welcome, Ben."]).await.success());
    let refused = desk.nexus(&["send", "bert", "Welcome."]).await;
    assert!(refused.code() == 1 && refused.stderr.contains("named bert"), "{refused}");
    assert!(lap.inbox(&[]).await.contains("Welcome, Ben."));

    let pad = Account::start("pad", "kim", Some((&desk, &["--learner"]))).await;
    let meeting = ["meeting", "start", "Which fee?", "--with", "Kim"];
    drop(desk.nexus(&meeting).await.success());
    assert!(pad.inbox(&[]).await.contains("ann invited you to meeting"));

    // Without a majority, such a message waits like any other.
    desk.node.kill();
    let queued = lap.nexus(&["send", "eve", "Welcome, Eve.", "--json"]).await.success().json();
    assert_eq!(queued["state"], "queued-local");
    desk.node.start(&[]).await;
    wait::until("the queued message", TIMEOUT, async || {
        let unsent = lap.node.http().get("/api/outbox").await.unwrap().to_string();
        if unsent.contains("Welcome") { Err(unsent) } else { Ok(()) }
    })
    .await;
    assert!(mini.inbox(&[]).await.contains("Welcome, Eve."));
}

#[tokio::test(flavor = "multi_thread")]
async fn invite_states_the_rules_for_a_colleague_but_not_for_an_own_machine() {
    let desk = Node::bootstrap("desk").await;

    let plain = desk.nexus(&["invite"]).await.success();
    let mine = desk.nexus(&["invite", "--mine"]).await.success();

    for rule in [
        "You act only from your own machines.",
        "can be read only on the machines of the people concerned",
        "needs your yes before it spends your tokens",
        "A grant reaches only what it names.",
    ] {
        assert!(plain.stderr.contains(rule), "{rule}: {plain}");
        assert!(!mine.stderr.contains(rule), "{rule}: {mine}");
    }
    assert!(mine.stderr.contains("acts as you, and can read your direct messages"), "{mine}");
}
