//! Sealed direct messages: who may take them, and who seals them again.

use nexus_domain::command::agents::{Grantee, Level};
use nexus_domain::command::board::TimeSpec;
use nexus_domain::command::keys::{KeyCopy, KeyUpdate};
use nexus_domain::command::mail::{Destination, SealedMail};
use nexus_domain::command::repos::{Approver, RepoSettings};
use nexus_domain::command::{AgentCommand, ClusterCommand, Command, MailCommand, ReminderCommand};
use nexus_domain::limits::keys::COPY_BYTES;
use nexus_domain::mail::resealing::{self, REMINDER_IDS};
use nexus_domain::sealed::{OVERHEAD_BYTES, PublicKey, Sealed};
use nexus_domain::{
    Direction, Fault, KeyRange, Read, Reply, Rows, agents, invariants, mail, reminders, repos,
};

use crate::colleagues::was_told;
use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, Owners, Sender, WORKER, configure};
use crate::logs::ownership;
use crate::logs::peers::{PEER, reseal, sealed, sealed_message, send, start};
use crate::logs::plans::fire_timers;

const ANNAS_KEY: PublicKey = PublicKey([1; 32]);
const BENS_KEY: PublicKey = PublicKey([2; 32]);
const CARLS_KEY: PublicKey = PublicKey([3; 32]);
const IN_A_MINUTE: TimeSpec = TimeSpec { millis: 60_000, is_from_now: true };

/// The state as a node with one secret key reads it.
struct WithKey<'a>(&'a Owners, PublicKey);

impl Read for WithKey<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        Read::get(&self.0.store, key)
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> Rows<'_> {
        Read::scan(&self.0.store, range, direction)
    }

    fn unseal(&self, sealed: &Sealed) -> Option<String> {
        let text = String::from_utf8(sealed.bytes.get(OVERHEAD_BYTES..)?.to_vec()).unwrap();
        (self.has_secret(&sealed.from) || self.has_secret(&sealed.to)).then_some(text)
    }

    fn has_secret(&self, key: &PublicKey) -> bool {
        *key == self.1
    }
}

fn publish(owners: &mut Owners, node: Sender, key: PublicKey) {
    let machine = PublicKey(key.0.map(|byte| byte + 100));
    let copies = vec![KeyCopy { key, to: machine, bytes: vec![0; COPY_BYTES] }];
    let update = KeyUpdate { machine, new_key: Some(key), copies };
    owners.run(node, Command::Cluster(ClusterCommand::UpdateKeys(update)));
}

/// Returns what a person's node has to seal: the text, and the key for which.
fn work(owners: &Owners, person: &str, key: PublicKey) -> Vec<(String, PublicKey)> {
    let batch = resealing::next_batch(&WithKey(owners, key), person, 0).unwrap();
    batch.messages.into_iter().map(|(_, text, key)| (text, key)).collect()
}

/// Returns the number of messages that a `Take` gets.
fn take(owners: &mut Owners, reader: Sender) -> u64 {
    let take = MailCommand::Take { limit: 50, confirmation: None, is_late: None };
    let Reply::Taken { fresh, .. } = owners.run(reader, Command::Mail(take)) else { panic!() };
    fresh.upto - fresh.after
}

fn assert_all_sealed(owners: &Owners) {
    assert_eq!(resealing::conditions(&owners.store).unwrap(), None);
    assert_eq!(invariants::check(&owners.store).unwrap(), Vec::<String>::new());
}

/// Removes Ben's machine as lost, and returns the new machine that gets his name.
fn take_over_bens_name(owners: &mut Owners) -> Sender {
    owners.run(ALPHA, Command::Cluster(ClusterCommand::RemoveLost { node: BETA.0 }));
    let gamma = ownership::join(owners, "gamma");
    owners.run(gamma, ownership::claim("person:carl"));
    owners.run(gamma, ownership::set_owner(gamma, BEN.1));
    owners.run(ALPHA, ownership::set_owner(gamma, BEN.1));
    gamma
}

#[test]
fn message_to_a_person_without_a_key_waits_until_its_sender_seals_it_again() {
    let mut owners = start();
    publish(&mut owners, ALPHA, ANNAS_KEY);
    owners.run(WORKER, sealed_message(PEER, sealed("Which fee?", [ANNAS_KEY; 2])));
    let id = mail::last_id(&owners.store).unwrap();
    assert_eq!(work(&owners, ANNA.1, ANNAS_KEY), []);

    publish(&mut owners, BETA, BENS_KEY);
    let waiting = mail::waiting(&WithKey(&owners, BENS_KEY), PEER.1, 0, 5).unwrap();
    assert_eq!((waiting.fresh, waiting.wake), (0, false));
    assert!(mail::is_next_locked(&WithKey(&owners, BENS_KEY), PEER.1).unwrap());
    assert_eq!(take(&mut owners, PEER), 0);

    // Only a machine that can open the message may replace it.
    assert_eq!(work(&owners, BEN.1, BENS_KEY), []);
    owners.run(BETA, reseal(id, sealed("Any fee.", [BENS_KEY, ANNAS_KEY])));
    assert_eq!(work(&owners, ANNA.1, ANNAS_KEY), [("Which fee?".into(), BENS_KEY)]);

    owners.run(ALPHA, reseal(id, sealed("Which fee?", [ANNAS_KEY, BENS_KEY])));
    let waiting = mail::waiting(&WithKey(&owners, BENS_KEY), PEER.1, 0, 5).unwrap();
    assert_eq!((waiting.headings[0].first_line.as_str(), waiting.wake), ("Which fee?", true));
    assert_eq!(take(&mut owners, PEER), 1);
    assert_all_sealed(&owners);
}

#[test]
fn plain_message_is_sealed_by_one_of_its_sides_once_both_have_a_key() {
    let mut owners = start();
    let gamma = ownership::join(&mut owners, "gamma");
    owners.run(gamma, ownership::claim("person:carl"));
    publish(&mut owners, gamma, CARLS_KEY);
    publish(&mut owners, ALPHA, ANNAS_KEY);
    let id = send(&mut owners, WORKER, PEER, "The fee is 2%.");
    assert_eq!(work(&owners, ANNA.1, ANNAS_KEY), [], "Ben would lose the message");

    publish(&mut owners, BETA, BENS_KEY);
    let (to, envelope) = mail::envelope(&owners.store, id).unwrap().unwrap();
    assert!(!mail::is_own(&WithKey(&owners, CARLS_KEY), &to, &envelope).unwrap());
    assert_eq!(work(&owners, "person:carl", CARLS_KEY), []);
    owners.run(gamma, reseal(id, sealed("The fee is 2%.", [CARLS_KEY, BENS_KEY])));
    owners.run(BETA, reseal(id, sealed("The fee is 2%.", [BENS_KEY, CARLS_KEY])));
    assert_eq!(work(&owners, BEN.1, BENS_KEY), [("The fee is 2%.".into(), ANNAS_KEY)]);

    owners.run(BETA, reseal(id, sealed("The fee is 2%.", [BENS_KEY, ANNAS_KEY])));
    let text = |key| mail::message(&WithKey(&owners, key), PEER.1, id).unwrap().unwrap().text;
    assert_eq!([ANNAS_KEY, BENS_KEY].map(text), ["The fee is 2%."; 2]);
    assert_eq!(text(CARLS_KEY), mail::LOCKED);
    assert_all_sealed(&owners);
}

#[test]
fn taken_over_name_gets_no_earlier_message_and_is_announced() {
    let mut owners = start();
    publish(&mut owners, ALPHA, ANNAS_KEY);
    owners.run(WORKER, sealed_message(PEER, sealed("Which fee?", [ANNAS_KEY; 2])));
    let id = mail::last_id(&owners.store).unwrap();

    let gamma = take_over_bens_name(&mut owners);
    assert!(was_told(&owners, BEN, "now belongs to the owner of gamma"));
    publish(&mut owners, gamma, CARLS_KEY);

    assert_eq!(work(&owners, ANNA.1, ANNAS_KEY), [("Which fee?".into(), ANNAS_KEY)]);
    owners.run(ALPHA, reseal(id, sealed("Which fee?", [ANNAS_KEY, CARLS_KEY])));
    owners.run(ALPHA, reseal(id, sealed("Which fee?", [ANNAS_KEY; 2])));
    let text = |key| mail::message(&WithKey(&owners, key), PEER.1, id).unwrap().unwrap().text;
    assert_eq!(text(ANNAS_KEY), "Which fee?");
    assert_ne!(text(CARLS_KEY), "Which fee?");
    assert_all_sealed(&owners);
}

#[test]
fn message_from_before_a_takeover_blocks_no_later_one() {
    let mut owners = start();
    publish(&mut owners, ALPHA, ANNAS_KEY);
    publish(&mut owners, BETA, BENS_KEY);
    owners.run(WORKER, sealed_message(BEN, sealed("Which fee?", [ANNAS_KEY, BENS_KEY])));
    let earlier = mail::last_id(&owners.store).unwrap();

    let gamma = take_over_bens_name(&mut owners);
    publish(&mut owners, gamma, CARLS_KEY);
    owners.run(WORKER, sealed_message(BEN, sealed("Welcome back.", [ANNAS_KEY, CARLS_KEY])));

    let view = WithKey(&owners, CARLS_KEY);
    assert!(!mail::is_locked(&view, earlier).unwrap());
    assert_eq!(mail::message(&view, BEN.1, earlier).unwrap().unwrap().text, mail::LOCKED);
    let waiting = mail::waiting(&view, BEN.1, 0, 50).unwrap();
    assert_eq!(waiting.headings.last().unwrap().first_line, "Welcome back.");
}

/// Sets a reminder that these keys open.
fn remind(owners: &mut Owners, by: Sender, (_, to): Sender, keys: [PublicKey; 2]) {
    let mail = SealedMail {
        to: Destination::Reminder { to: Some(to.into()), at: IN_A_MINUTE },
        boxes: vec![sealed("tea", keys)],
        bytes: 3,
        expects_reply: false,
        is_question: false,
        wake: true,
        notify_when_idle: false,
    };
    owners.run(by, Command::Mail(MailCommand::SendSealed(mail)));
}

/// Lets the reminder fire, and returns the id of the newest message.
fn fire_reminder(owners: &mut Owners) -> u64 {
    owners.skip(IN_A_MINUTE.millis);
    owners.register(ANNA);
    fire_timers(owners);
    assert_eq!(reminders::list(&owners.store).unwrap(), []);
    mail::last_id(&owners.store).unwrap()
}

#[test]
fn plain_reminder_is_sealed_while_pending_and_arrives_sealed() {
    let mut owners = start();
    publish(&mut owners, ALPHA, ANNAS_KEY);
    publish(&mut owners, BETA, BENS_KEY);
    let set = ReminderCommand::Set { to: Some(PEER.1.into()), text: "tea".into(), at: IN_A_MINUTE };
    owners.run(WORKER, Command::Reminder(set));

    let batch = resealing::next_batch(&WithKey(&owners, ANNAS_KEY), ANNA.1, REMINDER_IDS).unwrap();
    assert_eq!(batch.messages, [(REMINDER_IDS + 1, "tea".into(), BENS_KEY)]);
    owners.run(ALPHA, reseal(REMINDER_IDS + 1, sealed("tea", [ANNAS_KEY, BENS_KEY])));
    assert_all_sealed(&owners);

    let pending = reminders::list(&owners.store).unwrap().remove(0);
    let shown = |key| pending.show(&WithKey(&owners, key)).unwrap();
    assert_eq!([ANNAS_KEY, BENS_KEY, CARLS_KEY].map(shown), ["tea", "tea", mail::LOCKED]);
    assert!(!pending.is_own(&WithKey(&owners, CARLS_KEY)).unwrap());

    let id = fire_reminder(&mut owners);
    let text = |key| mail::message(&WithKey(&owners, key), PEER.1, id).unwrap().unwrap().text;
    assert!(text(BENS_KEY).starts_with("Reminder from ") && text(BENS_KEY).ends_with(": tea"));
    assert_eq!(text(CARLS_KEY), mail::LOCKED);
    assert_all_sealed(&owners);
}

#[test]
fn due_reminder_waits_until_it_is_sealed_for_its_reader() {
    let mut owners = start();
    publish(&mut owners, ALPHA, ANNAS_KEY);
    remind(&mut owners, ANNA, PEER, [ANNAS_KEY; 2]);
    let id = fire_reminder(&mut owners);
    publish(&mut owners, BETA, BENS_KEY);
    assert_eq!(take(&mut owners, PEER), 0);

    let (text, key) = work(&owners, ANNA.1, ANNAS_KEY).remove(0);
    assert!(text.starts_with("Reminder from ") && text.ends_with(": tea"), "{text}");
    owners.run(ALPHA, reseal(id, sealed(&text, [ANNAS_KEY, key])));
    let message = mail::message(&WithKey(&owners, BENS_KEY), PEER.1, id).unwrap().unwrap();
    assert_eq!(message.text, text);
    assert_eq!(take(&mut owners, PEER), 1);
    assert_all_sealed(&owners);
}

#[test]
fn colleagues_reminder_for_a_taken_over_name_returns_to_its_sender() {
    let mut owners = start();
    publish(&mut owners, ALPHA, ANNAS_KEY);
    remind(&mut owners, ANNA, PEER, [ANNAS_KEY; 2]);

    let gamma = take_over_bens_name(&mut owners);
    publish(&mut owners, gamma, CARLS_KEY);

    let batch = resealing::next_batch(&WithKey(&owners, ANNAS_KEY), ANNA.1, REMINDER_IDS).unwrap();
    assert_eq!(batch.messages, [(REMINDER_IDS + 1, "tea".into(), ANNAS_KEY)]);
    let id = fire_reminder(&mut owners);
    assert!(was_told(&owners, PEER, "Its text is withheld"));

    let text = |key| mail::message(&WithKey(&owners, key), ANNA.1, id).unwrap().unwrap().text;
    assert!(text(ANNAS_KEY).ends_with("whose name was taken over: tea"));
    assert_eq!(text(CARLS_KEY), mail::LOCKED);
    assert_all_sealed(&owners);
}

#[test]
fn own_reminder_arrives_after_a_takeover_and_opens_only_with_the_earlier_key() {
    let mut owners = start();
    publish(&mut owners, ALPHA, ANNAS_KEY);
    publish(&mut owners, BETA, BENS_KEY);
    remind(&mut owners, BEN, BEN, [BENS_KEY; 2]);
    let gamma = take_over_bens_name(&mut owners);
    publish(&mut owners, gamma, CARLS_KEY);

    let id = fire_reminder(&mut owners);
    let text = |key| mail::message(&WithKey(&owners, key), BEN.1, id).unwrap().unwrap().text;
    assert_eq!([BENS_KEY, CARLS_KEY].map(text), ["Reminder: tea", mail::LOST]);
    assert_all_sealed(&owners);
}

#[test]
fn taken_over_name_loses_its_grants_and_its_place_among_approvers() {
    let mut owners = start();
    let approvers = Some(vec![Approver { person: BEN.1.into(), node: None }]);
    owners.run(ANNA, configure(RepoSettings { approvers, ..RepoSettings::default() }));
    for person in [BEN.1, "person:dora"] {
        let allow =
            AgentCommand::Allow { who: Grantee::Person(person.into()), level: Level::Steer };
        owners.run(ANNA, Command::Agents(allow));
    }

    take_over_bens_name(&mut owners);

    let grants = agents::permanent_grants(&owners.store, ALPHA.0).unwrap();
    assert!(!grants.contains_key(&Grantee::Person(BEN.1.into())));
    assert!(grants.contains_key(&Grantee::Person("person:dora".into())));
    let target = repos::all(&owners.store).unwrap().remove(0).target.unwrap();
    let retired = Approver { person: BEN.1.into(), node: Some(BETA.0) };
    assert_eq!(target.settings.approvers, Some(vec![retired]));
}
