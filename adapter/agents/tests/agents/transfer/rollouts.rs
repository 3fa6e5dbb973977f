//! Codex threads that span several files, when some of the files are missing or exist already.

use std::fs;
use std::path::PathBuf;

use nexus_agents::sessions::Sessions;
use nexus_agents::transfer::{Manifest, MoveError, pack};
use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;
use nexus_vendors::transfer::TransferError::Incomplete;
use serde_json::{Value, json};

use super::support::{ID, Machines, write};

const PARENT: &str = "0a1b2c3d-0000-4000-8000-000000000001";
const SEGMENT: &str = "0a1b2c3d-0000-4000-8000-00000000ffff";

fn path(homes: &Homes, name: &str) -> PathBuf {
    homes
        .of(AgentKind::Codex)
        .join(format!("sessions/2026/03/02/rollout-2026-03-02T10-00-00-{name}.jsonl"))
}

/// Returns a rollout with a line for each turn. `base` is a rollout and the text that counts of it.
fn rollout(base: Option<(&str, &str)>, turns: &[u32]) -> String {
    let base = base.map(|(id, text)| json!({"thread_id": id, "end_byte_offset": text.len()}));
    let meta = json!({"type": "session_meta", "payload": {"history_base": base}});
    let lines = [meta].into_iter().chain(turns.iter().map(|turn| json!({"turn": turn})));
    lines.map(|line: Value| format!("{line}\n")).collect()
}

fn packed(machines: &Machines) -> Result<Manifest, MoveError> {
    pack(&Sessions::new(machines.here.clone()), AgentKind::Codex, ID, &[], &machines.archive())
}

#[test]
fn a_fork_never_changes_the_history_of_its_parent_on_the_target() {
    let needed = rollout(None, &[1, 2]);
    let sent = rollout(None, &[1, 2, 3]);
    for (there, expected) in [
        (None, Some(sent.clone())),
        (Some(rollout(None, &[1])), Some(sent.clone())),
        (Some(rollout(None, &[1, 2, 8, 9])), Some(rollout(None, &[1, 2, 8, 9]))),
        (Some(rollout(None, &[1, 9])), None),
    ] {
        let machines = Machines::new();
        write(&path(&machines.here, PARENT), &sent);
        write(&path(&machines.here, ID), rollout(Some((PARENT, &needed)), &[4]));
        there.iter().for_each(|text| write(&path(&machines.there, PARENT), text));
        packed(&machines).unwrap();
        assert_eq!(machines.place(None).is_ok(), expected.is_some());
        assert_eq!(path(&machines.there, ID).exists(), expected.is_some());
        assert_eq!(fs::read_to_string(path(&machines.there, PARENT)).ok(), expected.or(there));
    }
}

#[test]
fn an_incomplete_history_is_refused() {
    let machines = Machines::new();
    write(&path(&machines.here, ID), rollout(Some((PARENT, &rollout(None, &[1, 2]))), &[3]));
    assert!(matches!(packed(&machines), Err(MoveError::Transfer(Incomplete(_)))));
    write(&path(&machines.here, PARENT), rollout(None, &[1]));
    assert!(matches!(packed(&machines), Err(MoveError::Transfer(Incomplete(_)))));
}

#[test]
fn a_rewind_that_only_the_target_has_is_set_aside() {
    let machines = Machines::new();
    let first = rollout(None, &[1]);
    let rewound = format!("{ID}_{SEGMENT}");
    let text = rollout(Some((ID, &first)), &[2]);
    write(&path(&machines.here, ID), &first);
    write(&path(&machines.there, ID), &first);
    write(&path(&machines.there, &rewound), &text);
    packed(&machines).unwrap();
    let aside = machines.place(None).unwrap().set_aside.unwrap();
    let kept = fs::read_dir(aside).unwrap().next().unwrap().unwrap().path();
    assert_eq!(fs::read_to_string(kept).unwrap(), text);
    assert!(!path(&machines.there, &rewound).exists());
}
