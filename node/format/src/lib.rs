//! Formatting of text and times, shared by the CLI, the web UI and the tools.

pub mod approval;
pub mod attachments;
pub mod drafts;
pub mod firewall;
pub mod generated;
pub mod health;
pub mod inbox;
pub mod links;
pub mod meetings;
pub mod names;
pub mod offline;
pub mod outbox;
pub mod plans;
pub mod schedules;
pub mod tasks;
pub mod test_counts;
pub mod time;
pub mod titles;
pub mod versions;
pub mod waiting;
pub mod when;

/// Joins names as in a sentence: `a`, `a and b`, `a, b and c`.
pub fn join_names(names: &[&str], last: &str) -> String {
    match names {
        [] => "nobody".to_owned(),
        [one] => (*one).to_owned(),
        [first @ .., end] => format!("{} {last} {end}", first.join(", ")),
    }
}

/// Converts a count to `u64`, saturating.
pub fn to_u64(number: impl TryInto<u64>) -> u64 {
    number.try_into().unwrap_or(u64::MAX)
}
