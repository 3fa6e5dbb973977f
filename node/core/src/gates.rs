//! Explanations for senders whose message a rate limit or loop protection rule (gate) has held.

use nexus_domain::rooms::gates::Gate;

/// Returns a gate's name for people and models.
fn label(gate: Gate) -> &'static str {
    match gate {
        Gate::Rate => "rate limit",
        Gate::Repeated => "duplicate",
        Gate::Unread => "unread messages",
        Gate::Lapping => "turn limit",
        Gate::Cap => "message limit",
    }
}

/// Explains why a gate held a message, with advice for the sender.
pub fn advice(gate: Gate) -> String {
    let why = match gate {
        Gate::Rate => "you sent more than 30 messages here within a minute; wait a minute",
        Gate::Repeated => {
            "it repeats your last message or the room's; post only if you have \
                           something new"
        }
        Gate::Unread => "others have posted since you last read; send it again if it still applies",
        Gate::Lapping | Gate::Cap => {
            "loop protection pauses agents here until a person posts. Do not send it again: \
             continue your work, create a task (create_task), or open a vote (decide)"
        }
    };
    format!("message: was not posted ({}): {why}", label(gate))
}
