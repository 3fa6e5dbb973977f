//! Every rule by which nexus deletes data, as `nexus retention` prints them.

use nexus_contract::limits::{AUDIT_FILE_BYTES_MAX, ENDED_RUNS_MAX};
use nexus_contract::maintenance::RetentionRule;
use nexus_domain::command::retention::Periods;
use nexus_domain::limits::{self, audit, notifications, team};
use nexus_node_format::to_u64;

/// Returns the rules that are in force with these periods: first those that a person sets.
pub(super) fn list(periods: Periods) -> Vec<RetentionRule> {
    let mut events = newest("events", "Events", limits::EVENTS_MAX, "");
    events.flag = Some("--days".to_owned());
    if periods.days > 0 {
        events.days = Some(periods.days.into());
        events.kept = format!("{}, for {}", events.kept, days_text(periods.days.into()));
    }
    let inactive_days = limits::CLOSED_TICKS / limits::DAY_TICKS;
    let dormant_days = team::DORMANT_TICKS / limits::DAY_TICKS;
    let branches = format!("{} after landing; their commits stay", days_text(dormant_days));
    let audit_file = format!("the newest {} MiB, at least", AUDIT_FILE_BYTES_MAX / (1024 * 1024));
    let refusals = to_u64(audit::REFUSALS_MAX);
    let per_machine = format!(", {} per machine", audit::REFUSALS_PER_MACHINE_MAX);

    vec![
        by_age("tasks", "Finished tasks", "--days", periods.days),
        by_age("meetings", "Ended meetings", "--meeting-days", periods.meeting_days),
        by_age("rooms", "Archived rooms", "--room-days", periods.room_days),
        by_age("votes", "Finished votes", "--vote-days", periods.vote_days),
        by_age("revisions", "Revisions of documents", "--revision-days", periods.revision_days),
        rule(
            "direct_messages",
            "Direct messages",
            "messages between agents that were read are deleted, oldest first, only when their \
             space is needed; all others stay",
        ),
        rule("chat", "Global chat", "until it is pruned"),
        rule("lessons", "Retired lessons", "until a new lesson needs the space"),
        RetentionRule {
            days: Some(inactive_days),
            ..rule("agents", "Inactive agents", &days_text(inactive_days))
        },
        RetentionRule {
            days: Some(dormant_days),
            ..rule("branches", "Branches of tasks", &branches)
        },
        events,
        by_age("audit", "Audit records", "--days", periods.days),
        newest("refusals", "Audited refusals", refusals, &per_machine),
        rule("machine_audit", "A machine's audit log", &audit_file),
        newest("notices", "Delivery notices", to_u64(limits::NOTICES_MAX), " per agent"),
        newest("visits", "Visits to the Inbox", to_u64(notifications::PEOPLE_MAX), " people"),
        newest("runs", "Finished runs", to_u64(ENDED_RUNS_MAX), " per machine"),
        newest("keys", "Keys of deleted tasks", team::DELETED_KEYS_MAX, ""),
    ]
}

fn rule(id: &str, data: &str, kept: &str) -> RetentionRule {
    let [id, data, kept] = [id, data, kept].map(str::to_owned);
    RetentionRule { id, data, kept, days: None, newest: None, flag: None }
}

fn by_age(id: &str, data: &str, flag: &str, days: u32) -> RetentionRule {
    let days = Some(u64::from(days)).filter(|days| *days > 0);
    let kept = days.map_or_else(|| "forever".to_owned(), days_text);
    RetentionRule { days, flag: Some(flag.to_owned()), ..rule(id, data, &kept) }
}

fn newest(id: &str, data: &str, count: u64, scope: &str) -> RetentionRule {
    RetentionRule { newest: Some(count), ..rule(id, data, &format!("the newest {count}{scope}")) }
}

fn days_text(days: u64) -> String {
    if days == 1 { "1 day".to_owned() } else { format!("{days} days") }
}
