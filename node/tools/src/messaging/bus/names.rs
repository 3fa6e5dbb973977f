//! Maps the free-form agent and channel names of the bus to conversation and room ids.

use data_encoding::HEXLOWER;
use nexus_contract::{ApiError, CallerId as _};
use nexus_domain::bus::PREFIX;
use nexus_domain::meetings::Meeting;
use nexus_domain::rooms::gates::Gate;
use nexus_domain::{chat, limits, rooms};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use sha2::{Digest as _, Sha256};

/// The channel that always exists.
pub(super) const DEFAULT_CHANNEL: &str = "default";
/// The sender name of the cluster itself.
pub(super) const GATEWAY: &str = "web-gateway";
/// The recipient of a broadcast.
pub(super) const BROADCAST: &str = "broadcast";
/// The prefix of an envelope id for a direct message. The message's id follows.
pub(super) const MESSAGE_ID_PREFIX: &str = "web-gateway-letter-";

/// The maximum length of an agent id, which must fit a conversation id when fully escaped.
const AGENT_BYTES_MAX: usize = 64;
/// The characters to escape in an agent id.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'@');

/// Returns the id of an agent's conversation.
pub(super) fn conversation(agent: &str) -> Result<String, ApiError> {
    if agent.is_empty() {
        return Err(ApiError::invalid("Missing agentId"));
    }
    if agent.len() > AGENT_BYTES_MAX || [GATEWAY, BROADCAST, chat::CLUSTER].contains(&agent) {
        let rule =
            "Invalid agentId: give at most 64 bytes, and not web-gateway, broadcast or n2n-nexus";
        return Err(ApiError::invalid(rule));
    }
    Ok(format!("{PREFIX}{}", utf8_percent_encode(agent, ESCAPED)).replace('%', "="))
}

/// Returns the agent id of a conversation, if it is a bus agent.
pub(super) fn agent(conversation: &str) -> Option<String> {
    let escaped = conversation.caller_kind().bus()?.replace('=', "%");
    Some(percent_decode_str(&escaped).decode_utf8_lossy().into_owned())
}

/// Checks the name of a new channel, which becomes the topic of its room.
pub(super) fn check_channel(channel: &str) -> Result<(), ApiError> {
    if channel.trim().is_empty() {
        return Err(ApiError::invalid("Missing channel"));
    }
    if channel.chars().count() > limits::TOPIC_CHARS_MAX || channel.contains(char::is_control) {
        return Err(ApiError::invalid("Invalid channel: give at most 200 characters on one line"));
    }
    Ok(())
}

/// Returns the room id of a channel: its name if that is valid, otherwise a derived one.
pub(super) fn room(channel: &str) -> String {
    let is_plain = |letter| matches!(letter, 'a'..='z' | '0'..='9' | '-' | '_');
    let fits = channel.len() <= limits::NAME_CHARS_MAX && channel.chars().all(is_plain);
    if fits && rooms::is_named(channel) && channel != "global" {
        return channel.to_owned();
    }
    let plain = channel.to_ascii_lowercase().replace(|letter| !is_plain(letter), "");
    format!("bus-{plain:.24}-{:.12}", HEXLOWER.encode(&Sha256::digest(channel)))
}

/// Returns the channel name of a room.
pub(super) fn channel(meeting: &Meeting) -> &str {
    if room(&meeting.topic) == meeting.id { &meeting.topic } else { &meeting.id }
}

/// Returns the name that the bus has for a gate.
pub(super) fn reason(gate: Gate) -> &'static str {
    match gate {
        Gate::Rate => "rate",
        Gate::Repeated => "verbatim",
        Gate::Unread => "freshness",
        Gate::Lapping => "lapping",
        Gate::Cap => "hard_cap",
    }
}
