//! Finds a meeting by its id, its short id or its topic.
//!
//! An id such as `20260102030405-release-plan-000k` is too long to type. Its last part is unique in
//! the cluster, and serves as the short id.

use nexus_contract::meetings::{ListMeetings, ListMeetingsInput, Meeting};
use nexus_contract::{ApiError, CatchingUp, ErrorCode, Hint, Listing, limits, spelling};
use nexus_node_format::health::stale_cause;
pub(crate) use nexus_node_format::meetings::short_id;
use serde_json::Value;

use crate::person::PersonArgs;
use crate::{Failure, LocalArgs};

/// The number of digits of the start time with which a meeting's id begins.
const TIME_DIGITS: usize = 14;

/// Returns whether a text has the form of a meeting's id. A room's name has not.
pub(crate) fn is_full_id(text: &str) -> bool {
    let is_time =
        |time: &str| time.len() == TIME_DIGITS && time.bytes().all(|byte| byte.is_ascii_digit());
    text.split_once('-').is_some_and(|(time, _)| is_time(time))
}

/// Returns the id that the tools take for a meeting.
pub(crate) async fn full_id(
    person: &PersonArgs,
    local: &LocalArgs,
    given: &str,
) -> Result<String, Failure> {
    if is_full_id(given) {
        return Ok(given.to_owned());
    }
    Ok(find(person, local, given).await?.id)
}

/// Returns the id that the tools take for a room or a meeting. A room's name starts with a letter.
pub(crate) async fn room_id(
    person: &PersonArgs,
    local: &LocalArgs,
    given: &str,
) -> Result<String, Failure> {
    if given.starts_with(|first: char| first.is_ascii_digit()) {
        return full_id(person, local, given).await;
    }
    Ok(given.to_owned())
}

/// Refuses a text whose first argument is the id of a meeting, and so may not be meant as text.
pub(super) async fn check_no_further_id(
    person: &PersonArgs,
    local: &LocalArgs,
    text: &[String],
) -> Result<(), Failure> {
    let Some(word) = text.first().filter(|word| !word.contains(' ')) else { return Ok(()) };
    let is_named = |it: Meeting| it.id == *word || short_id(&it.id).eq_ignore_ascii_case(word);
    if !find(person, local, word).await.is_ok_and(is_named) {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "{word:?} is another meeting, so nothing was changed: run one command for each, or put the \
         whole text in quotes"
    )))
}

/// Returns the meeting with this id or short id, or else the only one with this topic.
pub(super) async fn find(
    person: &PersonArgs,
    local: &LocalArgs,
    given: &str,
) -> Result<Meeting, Failure> {
    let mut input = ListMeetingsInput { limit: limits::MEETINGS_MAX, ..Default::default() };
    let mut others = Vec::new();
    loop {
        let (page, result) = person.call::<ListMeetings>(local, &input).await?;
        input.before =
            if page.more { page.meetings.last().map(|last| last.id.clone()) } else { None };
        for meeting in page.meetings {
            if meeting.id == given || short_id(&meeting.id).eq_ignore_ascii_case(given) {
                return Ok(meeting);
            }
            others.push(meeting);
        }
        if input.before.is_none() {
            let is_stale = result.get("stale").and_then(Value::as_bool) == Some(true);
            let stale = is_stale.then(|| stale_cause(CatchingUp::of(&result)));
            return Ok(by_topic(&others, given, stale.as_deref())?.clone());
        }
    }
}

/// Finds a meeting by its topic. `stale` is the reason if the list may lack new meetings.
fn by_topic<'a>(
    all: &'a [Meeting],
    given: &str,
    stale: Option<&str>,
) -> Result<&'a Meeting, ApiError> {
    let topic = given.to_lowercase();
    let matching: Vec<_> = all.iter().filter(|it| it.topic.to_lowercase() == topic).collect();
    match matching.as_slice() {
        [only] => Ok(*only),
        [] => {
            if let Some(cause) = stale {
                let text = format!("meeting {given:?} is not known on this machine, and {cause}");
                return Err(ApiError::new(ErrorCode::NoQuorum, text));
            }
            let hint = match spelling::nearest(given, all.iter().map(|it| it.topic.as_str())) {
                Some(nearest) => Hint::text(format!("did you mean {nearest:?}?")),
                None => Listing::Meetings.into(),
            };
            let text = format!("meeting {given:?} does not exist");
            Err(ApiError::new(ErrorCode::NotFound, text).with_hint(hint))
        }
        [newest, ..] => {
            let text = format!("{} meetings have the topic {given:?}", matching.len());
            let hint = format!("use an id: the newest is {}", short_id(&newest.id));
            Err(ApiError::new(ErrorCode::Conflict, text).with_hint(Hint::text(hint)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_meeting_ids_are_shortened() {
        assert_eq!(short_id("20260102030405-release-plan-000k"), "000k");
        assert_eq!(short_id("back-end"), "back-end");
        assert_eq!(short_id("2026-plan"), "2026-plan");
    }
}
