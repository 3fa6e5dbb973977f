//! Results of every tool, with all fields and with as few as possible. They fit the schema that is
//! checked and the one that is listed, and survive serialization.

mod meetings;
mod team;
mod work;

use std::collections::BTreeSet;
use std::fmt::Debug;

use nexus_contract::agents::AgentKind;
use nexus_contract::chat::{
    Category, Identity, Message, ReadMessages, ReadMessagesOutput, ReadMode, Room, SendMessage,
    SendMessageOutput,
};
use nexus_contract::coding_tool::{
    Action, CodingAgents, CodingAgentsOutput, MachineLine, MessageLine, RunLine, SessionLine,
};
use nexus_contract::conversations::{
    Listen, ListenOutput, Peers, PeersOutput, Profile, Program, SetProfile, SetProfileOutput,
    Status,
};
use nexus_contract::events::{Event, ListEvents, ListEventsOutput};
use nexus_contract::http::{ReceiptList, ReceiptView};
use nexus_contract::mail::{
    Broadcast, BroadcastOutput, DirectMessage, MeetingTurn, Read, ReadOutput, Receipt, Recipient,
    Reply, Send, Sender, SentOutput, TurnStep,
};
use nexus_contract::maintenance::{
    CleanedMeeting, Cleanup, HostMaintenance, HostMaintenanceOutput,
};
use nexus_contract::receipts::Receipts;
use nexus_contract::search::{Kind, Search, SearchOutput, ToolHit};
use nexus_contract::tool::Tool;
use nexus_contract::{ReadMarks, catalog, testing, validate};
use serde_json::{Map, Value};

use crate::families::spec;

const TIME: &str = "2026-12-01T03:05:00.000Z";

/// The fields of all tested results, so that no tool and no field is forgotten.
#[derive(Default)]
struct Coverage {
    fields: BTreeSet<(String, String)>,
}

impl Coverage {
    /// Checks results of a tool.
    fn fit<T: Tool>(&mut self, outputs: Vec<T::Output>)
    where
        T::Output: PartialEq + Debug,
    {
        for output in outputs {
            self.fit_one::<T>(&output);
        }
    }

    fn fit_one<T: Tool>(&mut self, output: &T::Output)
    where
        T::Output: PartialEq + Debug,
    {
        let spec = spec(T::NAME);
        let listed = testing::as_listed(spec);
        let marks = ReadMarks {
            stale: Some(true),
            as_of: Some(TIME.into()),
            catching_up: Some(nexus_contract::CatchingUp { applied: 5, target: 9 }),
            cursor_moved: Some(false),
            missing_your_write: Some(true),
            next: Some("Read again with offset 40000".into()),
            applied_here: Some(false),
        };
        for marks in [ReadMarks::default(), marks] {
            let result = Value::Object(marks.stamp(output).unwrap());
            for spec in [spec, &listed] {
                validate::result(spec, &result)
                    .unwrap_or_else(|found| panic!("{}: {found:?} in {result}", T::NAME));
            }
            let back: T::Output = serde_json::from_value(result.clone()).unwrap();
            assert_eq!(back, *output, "{}", T::NAME);
            if marks == ReadMarks::default() {
                self.record(T::NAME, &spec.output_schema, &result);
            }
        }
        let whole = Value::Object(ReadMarks::default().stamp(output).unwrap());
        for key in spec.output_schema.get("required").and_then(Value::as_array).unwrap() {
            let key = key.as_str().unwrap();
            let mut less = whole.clone();
            less.as_object_mut().unwrap().remove(key);
            let found = validate::result(spec, &less).unwrap_err();
            assert!(found.iter().any(|violation| violation.field == key), "{}.{key}", T::NAME);
        }
    }

    /// Records which fields of a schema a value has, at any depth.
    fn record(&mut self, path: &str, schema: &Map<String, Value>, value: &Value) {
        self.fields.insert((path.to_owned(), String::new()));
        for (key, schema) in
            schema.get("properties").and_then(Value::as_object).into_iter().flatten()
        {
            if let Some(value) = value.get(key).filter(|value| !value.is_null()) {
                self.fields.insert((path.to_owned(), key.clone()));
                self.record(&format!("{path}.{key}"), schema.as_object().unwrap(), value);
            }
        }
        if let (Some(Value::Object(items)), Some(values)) = (schema.get("items"), value.as_array())
        {
            values.iter().for_each(|value| self.record(&format!("{path}[]"), items, value));
        }
        for choice in schema.get("anyOf").and_then(Value::as_array).into_iter().flatten() {
            self.record(path, choice.as_object().unwrap(), value);
        }
    }

    /// Fails if no result had some field of a schema.
    fn assert_complete(&self, path: &str, schema: &Map<String, Value>) {
        for (key, schema) in
            schema.get("properties").and_then(Value::as_object).into_iter().flatten()
        {
            let known = self.fields.contains(&(path.to_owned(), key.clone()));
            assert!(known, "no result gives {path}.{key}");
            self.assert_complete(&format!("{path}.{key}"), schema.as_object().unwrap());
        }
        if let Some(Value::Object(items)) = schema.get("items") {
            self.assert_complete(&format!("{path}[]"), items);
        }
        for choice in schema.get("anyOf").and_then(Value::as_array).into_iter().flatten() {
            self.assert_complete(path, choice.as_object().unwrap());
        }
    }
}

#[test]
fn results_match_the_full_and_the_listed_schema() {
    let mut coverage = Coverage::default();
    conversations(&mut coverage);
    search(&mut coverage);
    mail(&mut coverage);
    chat(&mut coverage);
    team::others(&mut coverage);
    meetings::lists(&mut coverage);
    meetings::changes(&mut coverage);
    work::tasks(&mut coverage);
    work::projects(&mut coverage);
    work::topology(&mut coverage);
    work::documents(&mut coverage);
    let event = Event {
        timestamp: TIME.into(),
        actor: "desk".into(),
        action: "node.join".into(),
        target: Some("lap".into()),
        detail: Some("as learner".into()),
    };
    let bare = Event { target: None, detail: None, ..event.clone() };
    coverage.fit::<ListEvents>(vec![ListEventsOutput { count: 2, events: vec![event, bare] }]);
    maintenance(&mut coverage);
    for spec in catalog::all() {
        let some = coverage.fields.iter().any(|(path, _)| path == spec.name);
        assert!(some, "no result of {}", spec.name);
        coverage.assert_complete(spec.name, &spec.output_schema);
    }
}

fn profile() -> Profile {
    Profile {
        id: "codex:1".into(),
        name: "codex@app".into(),
        title: String::new(),
        client: Program::Codex,
        node: "desk".into(),
        cwd: "/src/app".into(),
        note: String::new(),
        status: Status::Asleep,
        address: Some("codex@shop@lap".into()),
        last_active_at: TIME.into(),
        unread: None,
        listening: None,
    }
}

fn conversations(coverage: &mut Coverage) {
    let own = Profile { unread: Some(0), listening: Some(true), ..profile() };
    coverage.fit::<Peers>(vec![
        PeersOutput { own: None, peers: vec![], more: false },
        PeersOutput { own: Some(own.clone()), peers: vec![profile(), own.clone()], more: true },
    ]);
    coverage.fit::<SetProfile>(vec![SetProfileOutput { profile: own }]);
    coverage.fit::<Listen>(vec![ListenOutput { listening: true }]);
}

fn maintenance(coverage: &mut Coverage) {
    let meeting = CleanedMeeting { id: "m".into(), topic: "t".into(), action: "delete".into() };
    let full = HostMaintenanceOutput {
        ok: true,
        removed: Some(3),
        remaining: Some(0),
        message: Some("done".into()),
        cleanup: Some(Cleanup { meetings: vec![meeting], ..Cleanup::default() }),
        markdown: Some("# t".into()),
    };
    coverage.fit::<HostMaintenance>(vec![full, HostMaintenanceOutput::default()]);
}

fn mail(coverage: &mut Coverage) {
    let to = Recipient { id: "codex:1".into(), name: "codex@app".into(), status: Status::Idle };
    let state = Receipt::Accepted;
    let delivery = "at once".into();
    let sent = SentOutput { message_id: "12".into(), to, state, delivery };
    coverage.fit::<Send>(vec![sent.clone()]);
    coverage.fit::<Reply>(vec![sent]);
    coverage.fit::<Broadcast>(vec![BroadcastOutput { broadcast_id: "bc-7".into(), recipients: 2 }]);
    let direct = DirectMessage {
        message_id: "12".into(),
        from: Sender { id: "claude:0a".into(), name: "claude@app".into() },
        reply_to: None,
        text: "two\nlines".into(),
        created_at: TIME.into(),
        expects_reply: true,
        is_question: true,
        again: false,
        earlier: false,
        broadcast_id: Some("bc-7".into()),
        unanswered_id: Some("5".into()),
        asked_as: Some("queued-2".into()),
    };
    let odd =
        DirectMessage { reply_to: Some("7".into()), again: true, earlier: true, ..direct.clone() };
    let receipt = ReceiptView {
        message_id: "12".into(),
        to: "codex:1".into(),
        created_at: TIME.into(),
        state: Receipt::Answered,
        unread: false,
        reply_to: None,
        answered_by: Some("13".into()),
        unanswered: Some(nexus_contract::mail::Unanswered::TimedOut),
        paused: true,
        note: None,
    };
    let unread = ReceiptView { unread: true, reply_to: Some("7".into()), ..receipt.clone() };
    let refused = ReceiptView {
        state: Receipt::Refused,
        note: Some("nobody answered".into()),
        ..receipt.clone()
    };
    coding_agents(coverage);
    coverage.fit::<Receipts>(vec![ReceiptList { receipts: vec![receipt, unread, refused] }]);
    let turn = MeetingTurn {
        meeting_id: "m".into(),
        step: TurnStep::Stance,
        draft_id: Some(4),
        again: true,
    };
    coverage.fit::<Read>(vec![
        ReadOutput { messages: vec![], remaining: 0, turns: vec![turn] },
        ReadOutput { messages: vec![direct, odd], remaining: 9, turns: vec![] },
    ]);
}

fn coding_agents(coverage: &mut Coverage) {
    let machine = MachineLine {
        device: "desk".into(),
        agents: vec![AgentKind::Claude],
        trouble: Some("asleep".into()),
    };
    let session = SessionLine {
        found: Some("the clock".to_owned()),
        agent: AgentKind::Codex,
        session_id: "019a-b2".into(),
        device: Some("desk".into()),
        title: "why".into(),
        workspace: "/srv/shop".into(),
        status: "idle".into(),
        updated_at: TIME.into(),
    };
    let run = RunLine {
        run_id: "run_0a1b2c3d".into(),
        agent: AgentKind::Codex,
        session_id: "019a-b2".into(),
        device: Some("desk".into()),
        status: "failed".into(),
        output: "on it".into(),
        final_message: Some("it".into()),
        error: Some("it is not logged in".into()),
    };
    coverage.fit::<CodingAgents>(vec![
        CodingAgentsOutput::default(),
        CodingAgentsOutput {
            action: Action::Runs,
            machines: vec![machine],
            sessions: vec![session],
            transcript: vec![MessageLine { role: "user".into(), text: "why".into() }],
            runs: vec![run],
            stopped: Some(true),
            note: Some("said elsewhere".into()),
        },
    ]);
}

fn chat(coverage: &mut Coverage) {
    let sent = SendMessageOutput {
        ok: true,
        sent_to: Room::Global,
        meeting_id: None,
        message_id: Some(5),
        state: None,
        identity: Identity::Instance,
        current_proposal_id: None,
        undecided: None,
        message: "posted".into(),
    };
    let draft = SendMessageOutput {
        sent_to: Room::Meeting,
        meeting_id: Some("m".into()),
        current_proposal_id: Some(5),
        undecided: Some("it has one approver".into()),
        ..sent.clone()
    };
    let queued =
        SendMessageOutput { message_id: None, state: Some(Receipt::Queued), ..sent.clone() };
    coverage.fit::<SendMessage>(vec![sent, draft, queued]);
    let message = Message {
        id: 4,
        from: "mcp-desk".into(),
        sender_name: None,
        text: "hello".into(),
        category: None,
        timestamp: TIME.into(),
        again: false,
    };
    let other = Message {
        sender_name: Some("codex@app".into()),
        category: Some(Category::MeetingStart),
        again: true,
        ..message.clone()
    };
    let bare = ReadMessagesOutput {
        source: Room::Global,
        mode: ReadMode::History,
        identity: None,
        meeting_id: None,
        messages: vec![],
        count: 0,
        note: None,
    };
    let full = ReadMessagesOutput {
        source: Room::Meeting,
        mode: ReadMode::Unread,
        identity: Some(Identity::Session),
        meeting_id: Some("m".into()),
        messages: vec![message, other],
        count: 2,
        note: Some("older ones: latest".into()),
    };
    coverage.fit::<ReadMessages>(vec![bare, full]);
}

fn search(coverage: &mut Coverage) {
    let hits = vec![ToolHit {
        kind: Kind::Decision,
        id: "dev".into(),
        message_id: Some(3),
        title: "dev".into(),
        snippet: "use REST".into(),
        author: Some("ada".into()),
        at: TIME.into(),
    }];
    let note = Some("These are partial matches.".into());
    let full = SearchOutput { hits, more: true, partial: true, indexing: true, note };
    coverage.fit::<Search>(vec![SearchOutput::default(), full]);
}
