//! The rows that older versions lack or left incomplete, except those of tasks.

use alloc::vec;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use super::{Pass, causes};
use crate::cluster::tables::{CLUSTER, SIGNERS, VOTERS};
use crate::cluster::{self, Signers, Voters};
use crate::content::projects::Head;
use crate::content::projects::tables::{MANIFESTS, PROJECTS};
use crate::conversation::conversations::tables::{ACTIVITY, CALLERS, INSTANCE_ACTIVITY};
use crate::conversation::mail::tables::{ENVELOPES, MAIL_IDS, TEXTS};
use crate::conversation::mail::{Envelope, Location};
use crate::conversation::meetings::Meeting;
use crate::conversation::meetings::tables::{
    JOINED_MEETINGS, MEETING_MEMBERS, MEETING_TOTALS, MEETINGS,
};
use crate::conversation::questions::{QUESTIONS, Question, has_question_mark};
use crate::kernel::clock;
use crate::kernel::codec::{append, decode_value};
use crate::kernel::store::{Fault, KeyRange, Store};
use crate::kernel::tables::DIGEST_MARKS;
use crate::work::repos::Repository;
use crate::work::repos::tables::REPOS;

/// Stands for the index of the conversion, until `finish` knows it.
pub(super) const UNKNOWN_INDEX: NodeId = NodeId(u64::MAX);

/// The CBOR header of an array, without its length of at most 23.
const ARRAY: u8 = 0x80;

pub(super) fn passes() -> Vec<Pass> {
    let first_mark = KeyRange::prefix(&[DIGEST_MARKS, 0, 0, 0, 0, 0, 0, 0, 0]);
    vec![
        Pass { range: first_mark, migrate: delete },
        Pass { range: CLUSTER.all(), migrate: complete_cluster },
        Pass { range: VOTERS.all(), migrate: remember_voters },
        Pass { range: ACTIVITY.all(), migrate: index_instance },
        Pass { range: MEETING_MEMBERS.all(), migrate: index_member },
        Pass { range: MEETING_TOTALS.all(), migrate: drop_start_of_index },
        Pass { range: MEETINGS.all(), migrate: add_ended_tick },
        Pass { range: ENVELOPES.all(), migrate: mark_question_by_text },
        Pass { range: QUESTIONS.all(), migrate: mark_open_questions },
        Pass { range: PROJECTS.all(), migrate: add_last_write },
        Pass { range: REPOS.all(), migrate: add_causes },
    ]
}

/// If a row has `old` fields, returns the start of one with `new` fields, for the rest to follow.
fn widened(row: &[u8], old: u8, new: u8) -> Option<Vec<u8>> {
    let [format, header, fields @ ..] = row else { return None };
    (*header == ARRAY | old).then(|| [&[*format, ARRAY | new], fields].concat())
}

/// Deletes the digests at index 0, which the first releases kept although they mean nothing.
fn delete(store: &mut dyn Store, key: &[u8], _value: &[u8]) -> Result<(), Fault> {
    store.delete(key)
}

/// Adds the signers of version 3, and the start of the record of removals of version 20.
fn complete_cluster(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    if let Some(mut row) = widened(value, 4, 5) {
        append(&UNKNOWN_INDEX, &mut row);
        store.put(key, row)?;
    }

    if SIGNERS.has(store, ())? {
        return Ok(());
    }
    let founder = cluster::founder(store)?;
    let removed = Signers { exposed: true, ..Signers::default() };
    SIGNERS.put(store, (), &founder.map_or(removed, |founder| Signers::only(founder.id)))
}

/// Marks the voters, which version 25 does whenever they change.
fn remember_voters(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let Voters { voters } = decode_value(key, value)?;
    cluster::voters::remember(store, &voters)
}

/// Moves an instance that was last active before version 12 to the index of instances.
fn index_instance(store: &mut dyn Store, key: &[u8], _value: &[u8]) -> Result<(), Fault> {
    let (tick, id) = ACTIVITY.parse(key)?;
    if CALLERS.require(store, &id)?.is_peer() {
        return Ok(());
    }
    store.delete(key)?;
    INSTANCE_ACTIVITY.put(store, (tick, &id), &())
}

/// Indexes a member of a meeting that has been active since before version 12.
fn index_member(store: &mut dyn Store, key: &[u8], _value: &[u8]) -> Result<(), Fault> {
    let (id, member) = MEETING_MEMBERS.parse(key)?;
    let Some(meeting) = MEETINGS.get(store, &id)?.filter(Meeting::may_be_default) else {
        return Ok(());
    };
    JOINED_MEETINGS.put(store, (&member, meeting.activated), &id)
}

/// Drops the record of the first meeting in that index, which now has all.
fn drop_start_of_index(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    MEETING_TOTALS.put(store, (), &decode_value(key, value)?)
}

/// Estimates the tick of a meeting's end from its time, which was all before version 11. Ticks
/// pass no faster than time, so the meeting does not expire earlier.
fn add_ended_tick(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let mut meeting: Meeting = decode_value(key, value)?;
    let (Some(ended_at), None) = (meeting.ended_at, meeting.ended_tick) else { return Ok(()) };

    let now = clock::clock(store)?;
    let age = now.at.saturating_sub(ended_at);
    meeting.ended_tick = Some(now.tick.saturating_sub(age));
    MEETINGS.put(store, &meeting.id, &meeting)
}

/// Stores that a message asks, which was derived from its text before version 29.
fn mark_question_by_text(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let (owner, number) = ENVELOPES.parse(key)?;
    let mut envelope: Envelope = decode_value(key, value)?;
    if !envelope.expects_reply
        || TEXTS.get(store, (&owner, number))?.is_none_or(|row| !has_question_mark(&row.text))
    {
        return Ok(());
    }
    envelope.is_question = true;
    ENVELOPES.put(store, (&owner, number), &envelope)
}

/// Does the same for the messages of open questions, which need no question mark.
fn mark_open_questions(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let open: Vec<Question> = decode_value(key, value)?;
    for question in open.iter().filter(|question| question.room.is_none()) {
        let Some(Location { owner, number }) = MAIL_IDS.get(store, question.message)? else {
            continue;
        };
        let mut envelope = ENVELOPES.require(store, (&owner, number))?;
        envelope.is_question = envelope.expects_reply;
        ENVELOPES.put(store, (&owner, number), &envelope)?;
    }
    Ok(())
}

/// Takes a project's last change for the last write of its manifest, which version 2 added.
fn add_last_write(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let head: Head = decode_value(key, value)?;
    let key = MANIFESTS.key(head.number);
    let row = store.get(&key)?.ok_or_else(|| Fault::at(&key, "the project has no manifest"))?;
    let Some(mut row) = widened(&row, 12, 14) else { return Ok(()) };

    append(&head.updated_at, &mut row);
    append(&head.updated_by, &mut row);
    store.put(&key, row)
}

/// Gives a repository's problems the causes of version 18.
fn add_causes(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let mut repo: Repository = decode_value(key, value)?;
    let members = cluster::members(store)?;

    let mut problems = Vec::from_iter(&mut repo.forge_problem);
    for target in repo.target.iter_mut().chain(repo.branches.iter_mut()) {
        problems.extend(&mut target.problem);
        problems.extend(target.rescued.iter_mut().map(|head| &mut head.why));
    }
    for problem in problems {
        causes::add(problem, &members);
    }
    REPOS.put(store, &repo.id, &repo)
}
