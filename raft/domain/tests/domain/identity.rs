//! A machine acts only as its owner's people and agents, and only they can add it to their own.

use nexus_domain::command::agents::{Grantee, Level};
use nexus_domain::command::tokens::TokenSpec;
use nexus_domain::command::{
    AgentCommand, Client, ClusterCommand, Command, ConsentCommand, ConversationCommand,
    MailCommand, NotificationCommand, TokenCommand,
};
use nexus_domain::membership::{self, NewCluster};
use nexus_domain::migrate::{self, Migration};
use nexus_domain::{
    NodeId, Overlay, audit, cluster, codec, conversations, invariants, ownership, tokens,
};

use crate::colleagues::{deny, was_told};
use crate::logs::owners::{
    ALPHA, ANNA, BEN, BETA, Owners, Sender, TEMPORARY, TOKEN, WORKER, token,
};
use crate::logs::ownership::{claim, join, set_owner, start};
use crate::logs::peers::{appear, register_instance, send};
use crate::logs::votes::join_as_own;
use crate::migration::{migrate_rows, sealed};

const SCRIPT: Sender = (ALPHA.0, "person:script");

fn owner(owners: &Owners, (node, _): Sender) -> String {
    cluster::owner_of(&owners.store, node).unwrap().unwrap()
}

fn owner_of_caller(owners: &Owners, (_, id): Sender) -> String {
    ownership::owner_of_caller(&owners.store, id).unwrap().unwrap()
}

fn register(client: Client) -> Command {
    let cwd = "/z".into();
    Command::Conversation(ConversationCommand::Register { client, cwd, incarnation: 7 })
}

fn rename(name: &str) -> Command {
    let name = Some(name.into());
    Command::Conversation(ConversationCommand::SetProfile { name, note: None, title: None })
}

fn remove_lost((node, _): Sender) -> Command {
    Command::Cluster(ClusterCommand::RemoveLost { node })
}

/// Admits the machine of another person.
fn join_as(owners: &mut Owners, machine: &str, person: &str) -> Sender {
    let machine = join(owners, machine);
    owners.run(machine, claim(person));
    machine
}

#[test]
fn colleague_cannot_act_as_a_person_a_script_or_an_agent() {
    let mut owners = start();
    owners.register(SCRIPT);
    let without_owner = join(&mut owners, "delta");

    for (node, _) in [BETA, without_owner] {
        for (id, client, words) in [
            (ANNA.1, Client::Other, "anna does not own this machine"),
            ("person:Anna", Client::Other, "anna does not own this machine"),
            (SCRIPT.1, Client::Other, "the name script belongs to anna"),
            (WORKER.1, Client::Claude, "claude:worker belongs to anna"),
            ("anna", Client::Instance, "anna belongs to anna"),
        ] {
            owners.refuse((node, id), register(client), words);
        }
    }
    // A grant needs no registration.
    owners.refuse((BETA.0, ANNA.1), deny(ALPHA), "anna does not own this machine");
    let records = audit::entries(&owners.store).unwrap();
    let last = records.last().unwrap();
    assert!(last.is_refused);
    assert_eq!([last.by.as_str(), last.detail.as_str()], ["ben", "as anna"]);
    for record in records.iter().filter(|it| it.is_refused) {
        assert_eq!(record.by, if record.node == BETA.0 { "ben" } else { "" }, "{record:?}");
    }

    let (own, _) = join_as_own(&mut owners);
    for (_, id) in [ANNA, SCRIPT, WORKER] {
        owners.register((own, id));
        assert_eq!(owner_of_caller(&owners, (own, id)), ANNA.1);
    }
}

#[test]
fn node_cannot_speak_for_a_colleague() {
    let mut owners = start();
    let seen = NotificationCommand::Seen { person: ANNA.1.into(), keys: Vec::new() };
    let trust = ConsentCommand::Trust { machine: None, by: "anna".into() };
    for command in [Command::Notification(seen), Command::Consent(trust)] {
        owners.refuse(BETA, command, "anna does not own this machine");
    }
}

#[test]
fn colleagues_machine_acts_for_a_token_only_after_it_has_proved_the_secret() {
    let mut owners = start();
    let spec = TokenSpec { chain_end: tokens::chain_end("secret"), ..token("ci", "c") };
    owners.run(ALPHA, Command::Token(TokenCommand::Create(spec.clone())));
    let agent = (BETA.0, "claude:a~token.ci");
    let conversation = agent.1.into();
    let bind = Command::Token(TokenCommand::BindProcess { process: "a1".into(), conversation });
    let add_host = |proof: &str| {
        Command::Token(TokenCommand::AddHost { name: "ci".into(), proof: proof.into() })
    };
    owners.refuse(agent, register(Client::Claude), "not shown its secret");
    owners.refuse(BETA, bind.clone(), "not shown its secret");
    for known in [&spec.hash, spec.chain_end.as_ref().unwrap()] {
        owners.refuse(BETA, add_host(known), "has not proved");
    }

    let next_proof = |owners: &Owners, secret: &str| {
        tokens::by_hash(&owners.store, &spec.hash).unwrap().unwrap().next_proof(secret)
    };
    assert_eq!(next_proof(&owners, "guess"), None);
    let proof = next_proof(&owners, "secret").unwrap();
    owners.run(BETA, add_host(&proof));
    owners.register(agent);
    owners.run(BETA, bind);
    let take = MailCommand::Take { limit: 1, confirmation: None, is_late: None };
    owners.refuse(agent, Command::Mail(take), "only through a machine of its owner");

    // The proof is in the log now, and is of no use to a third machine.
    let third = join_as(&mut owners, "delta", "person:dora");
    owners.refuse((third.0, ""), add_host(&proof), "has not proved");
    let next = next_proof(&owners, "secret").unwrap();
    owners.run((third.0, ""), add_host(&next));
}

#[test]
fn name_of_a_token_stays_with_its_owner() {
    let mut owners = start();
    assert_eq!(owner_of_caller(&owners, TOKEN), ANNA.1);

    owners.run(ALPHA, Command::Token(TokenCommand::Revoke { name: "box".into() }));
    let create = Command::Token(TokenCommand::Create(token("box", "f")));
    owners.refuse(BETA, create.clone(), "box belongs to anna");
    owners.run(ALPHA, create);
}

#[test]
fn agent_passes_to_a_colleague_only_by_a_move_from_its_machine() {
    let mut owners = start();
    let (spare, _) = join_as(&mut owners, "delta", "person:dora");
    let allow = || {
        Command::Agents(AgentCommand::Allow { who: Grantee::Member(BETA.0), level: Level::Steer })
    };
    let move_from = |from| {
        let agent = "claude".into();
        let session = "worker".into();
        let to = BETA.0;
        Command::Agents(AgentCommand::MoveSession { agent, session, from, to, is_undo: None })
    };
    owners.register((spare, "person:dora"));
    owners.run((spare, "person:dora"), allow());
    for from in [spare, NodeId(999)] {
        owners.refuse(BEN, move_from(from), "claude:worker belongs to anna");
    }

    owners.run(ANNA, allow());
    owners.run(BEN, move_from(ALPHA.0));
    owners.register((BETA.0, WORKER.1));
    assert_eq!(owner_of_caller(&owners, WORKER), BEN.1);
}

#[test]
fn name_cannot_be_taken_for_its_mail() {
    let mut owners = start();
    // Dora has not acted yet.
    join_as(&mut owners, "delta", "person:dora");
    owners.refuse(WORKER, rename("Dora"), "taken by a person");
    let bot = (BETA.0, "mcp-bot");
    register_instance(&mut owners, bot);
    owners.run(bot, appear("dora"));
    assert_eq!(conversations::by_name(&owners.store, "dora").unwrap(), None);
    send(&mut owners, ANNA, (ALPHA.0, "person:dora"), "Welcome.");
    owners.refuse((BETA.0, "person:dora"), register(Client::Other), "dora does not own");

    owners.run(WORKER, rename("reviewer"));
    owners.refuse((BETA.0, "person:reviewer"), register(Client::Other), "belongs to anna");
}

#[test]
fn taken_name_needs_the_machine_and_the_owner_of_the_name() {
    let mut owners = start();
    let delta = join_as(&mut owners, "delta", "person:anna");
    owners.run(delta, set_owner(delta, ANNA.1));
    assert_eq!(owner(&owners, delta), "person:anna-delta");
    assert!(was_told(&owners, ANNA, "`nexus machine owner anna --on delta`"));
    owners.refuse(BETA, set_owner(delta, ANNA.1), "the name anna is not yours");

    // Asking for the present owner withdraws the request.
    owners.run(delta, set_owner(delta, "person:anna-delta"));
    owners.refuse(ALPHA, set_owner(delta, ANNA.1), "has not agreed");

    owners.run(delta, set_owner(delta, ANNA.1));
    owners.run(ALPHA, set_owner(delta, ANNA.1));
    assert_eq!(owner(&owners, delta), ANNA.1);
    assert_eq!(owner_of_caller(&owners, (delta.0, "person:anna-delta")), ANNA.1);
}

#[test]
fn renamed_person_keeps_the_former_name() {
    let mut owners = start();
    owners.register(SCRIPT);
    owners.run(ALPHA, set_owner(ALPHA, "person:annika"));
    for caller in [ANNA, SCRIPT, WORKER] {
        assert_eq!(owner_of_caller(&owners, caller), "person:annika");
        owners.register(caller);
    }

    owners.run(BETA, set_owner(BETA, ANNA.1));
    assert_eq!(owner(&owners, BETA), BEN.1);
    owners.run(ALPHA, set_owner(ALPHA, ANNA.1));
    assert_eq!(owner_of_caller(&owners, (ALPHA.0, "person:annika")), ANNA.1);
}

#[test]
fn name_without_a_machine_returns_only_when_all_others_confirm() {
    let mut owners = start();
    let eve = join_as(&mut owners, "eves", "person:eve");
    let agent = (BETA.0, "claude:bens");
    owners.register(agent);
    owners.run(eve, remove_lost(BETA));
    owners.refuse((eve.0, BEN.1), register(Client::Other), "ben does not own this machine");
    owners.refuse((eve.0, agent.1), register(Client::Claude), "belongs to ben");

    // Further machines of the remover are no substitute for Anna.
    let accomplice = join_as(&mut owners, "second", "person:evelyn");
    let new = join_as(&mut owners, "new", BEN.1);
    owners.run(new, set_owner(new, BEN.1));
    for machine in [eve, eve, accomplice] {
        owners.run(machine, set_owner(new, BEN.1));
    }
    assert_eq!(owner(&owners, new), "person:ben-new");
    assert_eq!(membership::missing_confirmations(&owners.store, new.0).unwrap(), [ANNA.1]);
    assert!(was_told(&owners, ANNA, "new asks to act as ben"));

    owners.run(ALPHA, set_owner(new, BEN.1));
    owners.register((new.0, BEN.1));
    owners.register((new.0, agent.1));
    assert_eq!(invariants::check(&owners.store).unwrap(), [""; 0]);
}

#[test]
fn restored_machine_has_the_owner_of_its_name_or_the_only_one() {
    let restored_owner = |owners: &Owners, name: &str| {
        let node = NodeId(1_000);
        let new = NewCluster {
            cluster: "new",
            authority: b"authority",
            public_key: b"key",
            name,
            host: name,
            at: 0,
            action: "cluster.restore",
        };
        let mut state = Overlay::new(&owners.store);
        membership::rebuild(&mut state, node, &new).unwrap().unwrap();
        assert_eq!(ownership::owner_of_caller(&state, WORKER.1).unwrap().unwrap(), ANNA.1);
        cluster::owner_of(&state, node).unwrap()
    };

    let mut owners = start();
    assert_eq!(restored_owner(&owners, "beta").unwrap(), BEN.1);
    assert_eq!(restored_owner(&owners, "other"), None);
    owners.run(ALPHA, remove_lost(BETA));
    assert_eq!(restored_owner(&owners, "other").unwrap(), ANNA.1);
}

#[test]
fn old_entries_act_as_anyone_but_the_converted_state_does_not() {
    let mut owners = start();
    let (delta, _) = join_as(&mut owners, "delta", "person:dora");
    let mut state = owners.store.clone();
    sealed(&mut state, |store| store.put(&[0x02], codec::encode_value(&28_u32)).unwrap());
    let migration = Migration::new(&state).unwrap();
    migrate_rows(&mut state, migration);

    // Today's rules refuse the first, and need a confirmation for the second.
    let count = owners.entries.len();
    owners.refuse((BETA.0, ANNA.1), register(Client::Other), "does not own");
    owners.run((delta, ""), set_owner((delta, ""), BEN.1));
    for entry in &mut owners.entries[count..] {
        entry.proposal.version = 28;
        let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
        sealed(&mut state, |store| migrate::apply_old(store, entry.index, &bytes).unwrap());
    }
    let index = owners.entries.last().unwrap().index;
    sealed(&mut state, |store| migrate::finish(store, index).unwrap());

    owners.store = state;
    assert_eq!(conversations::caller_row(&owners.store, ANNA.1).unwrap().unwrap().home, BETA.0);
    assert_eq!(owner(&owners, (delta, "")), BEN.1);
    owners.refuse((BETA.0, ANNA.1), rename("bens"), "anna does not own this machine");
    owners.register(ANNA);
}

#[test]
fn upgrade_takes_a_shared_owner_only_from_a_temporary_machine() {
    let mut owners = start();
    for machine in [TEMPORARY, BETA] {
        owners.run(machine, set_owner(machine, ANNA.1));
        owners.run(ALPHA, set_owner(machine, ANNA.1));
    }
    let mut state = owners.store.clone();
    sealed(&mut state, |store| store.put(&[0x02], codec::encode_value(&28_u32)).unwrap());
    let migration = Migration::new(&state).unwrap();
    migrate_rows(&mut state, migration);
    let index = owners.entries.last().unwrap().index;
    sealed(&mut state, |store| migrate::finish(store, index).unwrap());
    owners.store = state;

    owners.run(TEMPORARY, claim(ANNA.1));
    assert_eq!([BETA, TEMPORARY].map(|it| owner(&owners, it)), [ANNA.1, "person:anna-runner"]);
}

#[test]
fn temporary_machine_is_yours_once_you_confirm_its_owner() {
    let mut owners = start();
    let is_annas = |owners: &Owners, (node, _): Sender| {
        ownership::have_same_owner(&owners.store, ALPHA.0, node).unwrap()
    };
    owners.run(TEMPORARY, set_owner(TEMPORARY, ANNA.1));
    assert!(!is_annas(&owners, TEMPORARY) && !is_annas(&owners, BETA));

    owners.run(ALPHA, set_owner(TEMPORARY, ANNA.1));
    assert!(is_annas(&owners, TEMPORARY));
}
