//! Words the delays of the links between machines, and the pauses of writes.

use nexus_contract::http::{MemberView, PauseView};

use crate::time::local_text;

/// Returns the time that a heartbeat to a machine and its answer take, such as `3 ms`.
pub fn round_trip(member: &MemberView) -> Option<String> {
    Some(match member.link?.round_trip_micros? {
        ..1_000 => "<1 ms".to_owned(),
        micros => format!("{} ms", micros.saturating_add(500) / 1_000),
    })
}

/// Returns the longest possible duration of a pause, rounded up.
pub fn duration(pause: &PauseView) -> String {
    match pause.millis.div_ceil(100) {
        tenths @ ..100 => format!("{}.{} s", tenths / 10, tenths % 10),
        tenths @ ..1_200 => format!("{} s", tenths.div_ceil(10)),
        tenths => format!("{} min", tenths.div_ceil(600)),
    }
}

/// Describes a pause, with its time.
pub fn describe_pause(pause: &PauseView) -> String {
    let end = match &pause.new_leader {
        Some(name) => format!("{name} became the leader"),
        None => "the leader answered again".to_owned(),
    };
    let at = local_text(&pause.ended_at);
    format!("{at}: {end}. Writes here paused for at most {}.", duration(pause))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_is_never_rounded_down() {
        for (millis, expected) in
            [(1, "0.1 s"), (901, "1.0 s"), (9_901, "10 s"), (61_001, "62 s"), (120_001, "3 min")]
        {
            let pause = PauseView { ended_at: String::new(), millis, new_leader: None };
            assert_eq!(duration(&pause), expected);
        }
    }
}
