//! The queue of pending presence reports. A newer report is merged into an unwritten older one.

use std::collections::BTreeMap;

use nexus_domain::command::presence::Report;
use nexus_domain::command::{Client, Status};
use nexus_domain::conversations::CallerRow;
use nexus_domain::limits;

/// The maximum number of pending reports, far more than a machine needs. A dropped report is
/// repeated by the conversation's next event.
const PENDING_MAX: usize = 4_096;
/// The maximum number of reports that [`PendingReport::to_reports`] returns.
pub(super) const REPORTS_PER_CONVERSATION_MAX: usize = 3;

/// The reported activity of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// Messages were announced to it, which implies no status.
    Announced,
    /// It is active, with an unknown status.
    Seen,
    /// It has this status.
    Status(Status),
    /// Its client reported its end.
    Ended,
    /// It has timed out, unless it was active after this tick.
    Silent {
        /// The tick of its last activity that the log knows of.
        since: u64,
    },
}

impl Activity {
    /// Merges this activity with the one before it.
    fn after(self, before: Self) -> Self {
        match (before, self) {
            (Self::Status(status), Self::Seen) => Self::Status(status),
            (before, Self::Announced) => before,
            (_, later) => later,
        }
    }
}

/// The pending report about one conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingReport {
    /// Its activity.
    pub(crate) activity: Activity,
    /// Its client, if a hook reported it without an agent token. Required for registration.
    pub(crate) client: Option<Client>,
    /// Its working directory; empty if unknown.
    pub(crate) cwd: String,
    /// The title that its client shows; empty if unknown.
    pub(crate) title: String,
    /// The number up to which the messages of its inbox have certainly arrived; 0 if unknown.
    pub(crate) arrived: u64,
    /// The number up to which its inbox was announced to it; 0 if unknown.
    pub(crate) announced: u64,
    /// The number up to which notices were shown to it; 0 if unknown.
    pub(crate) noticed: u64,
    /// Set if the client resumed it in a process that has not made a call yet.
    pub(crate) is_resumed: bool,
    /// The queue's revision when an awaited turn ended. That end is written even if a later report
    /// replaces the status.
    pub(crate) awaited_end: Option<u64>,
    /// Set if the report predates the node's last start. The conversation may have moved to another
    /// node since.
    pub(crate) is_old: bool,
}

impl PendingReport {
    /// Creates a report with only an activity.
    pub(crate) fn new(activity: Activity) -> Self {
        let cwd = String::new();
        let title = String::new();
        Self {
            activity,
            client: None,
            cwd,
            title,
            arrived: 0,
            announced: 0,
            noticed: 0,
            is_resumed: false,
            awaited_end: None,
            is_old: false,
        }
    }

    fn merge(&mut self, later: Self) {
        self.activity = later.activity.after(self.activity);
        self.client = later.client.or(self.client);
        if !later.cwd.is_empty() {
            self.cwd = later.cwd;
        }
        if !later.title.is_empty() {
            self.title = later.title;
        }
        self.arrived = self.arrived.max(later.arrived);
        self.announced = self.announced.max(later.announced);
        self.noticed = self.noticed.max(later.noticed);
        self.is_resumed |= later.is_resumed;
        self.is_old &= later.is_old;
    }

    /// Returns whether the report has the working directory that the state lacks. A conversation
    /// that was registered by a call over HTTP has none.
    pub(super) fn adds_cwd(&self, row: &CallerRow) -> bool {
        row.cwd.is_empty() && !self.cwd.is_empty()
    }

    /// Returns the client and the working directory with which to register the conversation here,
    /// or `None` if it should not be registered. If it ended or fell silent on another node, that
    /// node reports it.
    pub(super) fn registration(&self, is_elsewhere: bool) -> Option<(Client, &str)> {
        match self.activity {
            Activity::Seen | Activity::Status(_) if is_elsewhere && self.is_old => None,
            Activity::Seen | Activity::Status(_) => {
                self.client.map(|client| (client, self.cwd.as_str()))
            }
            Activity::Announced | Activity::Ended | Activity::Silent { .. } => None,
        }
    }

    /// Returns the statuses to write before this report, so that the log sees the end of an awaited
    /// turn even if its statuses were merged away. `logged` is the status in the state.
    fn skipped_statuses(&self, logged: Status) -> &'static [Status] {
        if self.awaited_end.is_none() {
            return &[];
        }
        match self.activity {
            Activity::Status(Status::Working) => &[Status::Working, Status::Idle],
            Activity::Status(_) | Activity::Ended if logged != Status::Working => {
                &[Status::Working]
            }
            Activity::Status(_)
            | Activity::Ended
            | Activity::Announced
            | Activity::Seen
            | Activity::Silent { .. } => &[],
        }
    }

    /// Returns the reports for the log, in order: skipped statuses, then [`Self::to_report`].
    pub(super) fn to_reports(
        &self,
        row: &CallerRow,
        is_stale: bool,
        has_unconfirmed_mail: bool,
    ) -> Vec<Report> {
        let mut row = row.clone();
        let mut reports = Vec::new();
        for &status in self.skipped_statuses(row.status) {
            reports.extend(Self::new(Activity::Status(status)).to_report(&row, false, false));
            row.status = status;
        }
        reports.extend(self.to_report(&row, is_stale, has_unconfirmed_mail));
        reports
    }

    /// Returns the report for a local conversation, or `None` if it would change nothing.
    /// `is_stale` is set if its last activity was written long ago, and `has_unconfirmed_mail` if
    /// it has delivered messages that the state does not show as confirmed.
    fn to_report(
        &self,
        row: &CallerRow,
        is_stale: bool,
        has_unconfirmed_mail: bool,
    ) -> Option<Report> {
        let (status, ended, silent_since) = match self.activity {
            // Any activity brings it back online. Its status is unknown, so it counts as working.
            Activity::Seen if row.status == Status::Offline => (Status::Working, false, 0),
            Activity::Seen | Activity::Announced => (row.status, false, 0),
            Activity::Status(status) => (status, false, 0),
            Activity::Ended => (Status::Offline, true, 0),
            Activity::Silent { since } => (Status::Offline, false, since),
        };

        let title: String = self.title.chars().take(limits::TITLE_CHARS_MAX).collect();
        let is_resumed = (self.is_resumed && row.incarnation != 0).then_some(true);
        let is_new = status != row.status
            || is_resumed.is_some()
            || (!title.is_empty() && title != row.title)
            || (self.arrived > 0 && has_unconfirmed_mail)
            || self.announced > 0
            || self.noticed > 0
            || (ended && row.listens)
            || (is_stale && status != Status::Offline);

        is_new.then(|| Report {
            id: row.id.clone(),
            status,
            title,
            ended,
            silent_since,
            announced: self.announced,
            noticed: self.noticed,
            arrived: self.arrived,
            is_resumed,
        })
    }
}

/// The pending reports.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Counts additions, so that a report that changed while it was written is not lost.
    revision: u64,
    reports: BTreeMap<String, (u64, PendingReport)>,
}

impl Queue {
    /// Adds a report, merging it with the conversation's pending one.
    pub(super) fn add(&mut self, id: &str, pending: PendingReport) {
        self.revision = self.revision.saturating_add(1);
        let revision = self.revision;
        if let Some((stored, before)) = self.reports.get_mut(id) {
            *stored = revision;
            before.merge(pending);
        } else if self.reports.len() < PENDING_MAX {
            self.reports.insert(id.to_owned(), (revision, pending));
        } else {
            tracing::warn!(max = PENDING_MAX, "presence: too many pending reports");
        }
    }

    /// Adds a report, and remembers if it ends a turn, which a later report must not hide. `logged`
    /// is the status in the state.
    pub(super) fn add_awaited(&mut self, id: &str, pending: PendingReport, logged: Status) {
        let queued = self.reports.get(id).map(|(_, before)| before.activity);
        let was_working = if let Some(Activity::Status(status)) = queued {
            status == Status::Working
        } else {
            logged == Status::Working
        };
        let ends_turn = matches!(
            pending.activity,
            Activity::Status(Status::Idle | Status::Listening) | Activity::Ended
        );

        self.add(id, pending);
        if let Some((revision, report)) = self.reports.get_mut(id)
            && was_working
            && ends_turn
        {
            report.awaited_end = Some(*revision);
        }
    }

    /// Returns the working directory in the pending report of a conversation; empty if there is
    /// none.
    pub(super) fn cwd(&self, id: &str) -> &str {
        self.reports.get(id).map_or("", |(_, pending)| pending.cwd.as_str())
    }

    /// Returns the last announced message in the pending report of a conversation; 0 if there is
    /// none.
    pub(super) fn announced(&self, id: &str) -> u64 {
        self.reports.get(id).map_or(0, |(_, pending)| pending.announced)
    }

    /// Returns the pending reports with their revisions, the oldest first.
    pub(super) fn pending(&self) -> Vec<(String, u64, PendingReport)> {
        let all = self.reports.iter();
        let mut all: Vec<_> =
            all.map(|(id, (revision, pending))| (id.clone(), *revision, pending.clone())).collect();
        all.sort_by_key(|(_, revision, _)| *revision);
        all
    }

    /// Removes a report that was written, unless something was added to it in the meantime.
    pub(super) fn mark_written(&mut self, id: &str, revision: u64) {
        if self.reports.get(id).is_some_and(|(stored, _)| *stored == revision) {
            self.reports.remove(id);
        } else if let Some((_, report)) = self.reports.get_mut(id) {
            report.awaited_end.take_if(|ended| *ended <= revision);
        }
    }

    /// Returns whether no report is pending.
    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.reports.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nexus_domain::NodeId;

    const WORKING: Activity = Activity::Status(Status::Working);
    const IDLE: Activity = Activity::Status(Status::Idle);
    const SILENT: Activity = Activity::Silent { since: 7 };

    pub(super) fn row(status: Status) -> CallerRow {
        CallerRow {
            id: "claude:a".into(),
            client: Client::Claude,
            name: "claude@app".into(),
            title: "shown".into(),
            own_title: None,
            note: String::new(),
            cwd: "/app".into(),
            status,
            home: NodeId(1),
            incarnation: 0,
            registered_at: 0,
            last_active_at: 0,
            last_active_tick: 7,
            listens: false,
            first_home: None,
            alias_of: None,
            first_session: None,
        }
    }

    #[test]
    fn latest_status_wins_over_plain_activity() {
        for (before, later, expected) in [
            (WORKING, IDLE, IDLE),
            (IDLE, WORKING, WORKING),
            (IDLE, Activity::Seen, IDLE),
            (Activity::Seen, Activity::Seen, Activity::Seen),
            (WORKING, Activity::Ended, Activity::Ended),
            (Activity::Ended, Activity::Announced, Activity::Ended),
            (Activity::Announced, IDLE, IDLE),
            (WORKING, SILENT, SILENT),
            (Activity::Ended, Activity::Seen, Activity::Seen),
            (SILENT, Activity::Seen, Activity::Seen),
            (Activity::Ended, WORKING, WORKING),
        ] {
            assert_eq!(later.after(before), expected, "{before:?}, then {later:?}");
        }
    }

    #[test]
    fn merge_keeps_the_latest_value_of_each_field() {
        let mut pending = PendingReport {
            client: Some(Client::Claude),
            cwd: "/a".into(),
            title: "one".into(),
            arrived: 4,
            ..PendingReport::new(WORKING)
        };
        pending.merge(PendingReport { arrived: 2, ..PendingReport::new(IDLE) });
        let expected = PendingReport { activity: IDLE, ..pending.clone() };
        assert_eq!((&pending, pending.arrived), (&expected, 4));
        let later = PendingReport {
            cwd: "/b".into(),
            title: "two".into(),
            ..PendingReport::new(Activity::Seen)
        };
        pending.merge(later);
        assert_eq!((pending.cwd.as_str(), pending.title.as_str()), ("/b", "two"));
        assert_eq!((pending.activity, pending.client), (IDLE, Some(Client::Claude)));
    }

    #[test]
    fn hook_registers_its_conversation_unless_outdated() {
        let from_hook = |activity| PendingReport {
            client: Some(Client::Claude),
            cwd: "/a".into(),
            ..PendingReport::new(activity)
        };
        for activity in [WORKING, IDLE, Activity::Seen] {
            let pending = from_hook(activity);
            for is_elsewhere in [false, true] {
                assert_eq!(pending.registration(is_elsewhere), Some((Client::Claude, "/a")));
                assert_eq!(
                    PendingReport::new(activity).registration(is_elsewhere),
                    None,
                    "no hook reported it"
                );
            }
            let mut old = PendingReport { is_old: true, ..pending };
            assert_eq!(old.registration(false), Some((Client::Claude, "/a")));
            assert_eq!(old.registration(true), None, "it may have moved since");
            let lost = CallerRow { cwd: String::new(), ..row(Status::Idle) };
            assert!(old.adds_cwd(&lost) && !old.adds_cwd(&row(Status::Idle)));
            assert!(!PendingReport::new(activity).adds_cwd(&lost));
            old.merge(from_hook(activity));
            assert_eq!(old.registration(true), Some((Client::Claude, "/a")));
        }
        assert_eq!(
            (from_hook(Activity::Ended).registration(false), from_hook(SILENT).registration(true)),
            (None, None)
        );
    }

    #[test]
    fn unchanged_status_is_not_written() {
        let report = PendingReport::new;
        let titled = |title: &str| PendingReport { title: title.into(), ..report(IDLE) };
        let arrived = PendingReport { arrived: 3, ..report(IDLE) };
        let announced = PendingReport { announced: 3, ..report(Activity::Announced) };
        let idle = row(Status::Idle);
        let offline = row(Status::Offline);
        let listens = CallerRow { listens: true, ..offline.clone() };
        for (what, pending, row, stale, has_unconfirmed_mail, expected) in [
            ("unchanged", report(IDLE), &idle, false, false, None),
            ("unchanged and stale", report(IDLE), &idle, true, false, Some(Status::Idle)),
            ("another status", report(WORKING), &idle, false, false, Some(Status::Working)),
            ("active", report(Activity::Seen), &idle, false, false, None),
            ("active and stale", report(Activity::Seen), &idle, true, false, Some(Status::Idle)),
            ("back online", report(Activity::Seen), &offline, false, false, Some(Status::Working)),
            ("announced while offline", announced, &offline, false, false, Some(Status::Offline)),
            ("its title", titled("shown"), &idle, false, false, None),
            ("another title", titled("other"), &idle, false, false, Some(Status::Idle)),
            ("confirmed mail", arrived.clone(), &idle, false, true, Some(Status::Idle)),
            ("mail confirmed earlier", arrived, &idle, false, false, None),
            ("the end", report(Activity::Ended), &idle, false, false, Some(Status::Offline)),
            ("the end, again", report(Activity::Ended), &offline, true, false, None),
            (
                "the end of listening",
                report(Activity::Ended),
                &listens,
                false,
                false,
                Some(Status::Offline),
            ),
            ("silence", report(SILENT), &idle, true, false, Some(Status::Offline)),
            ("silence, again", report(SILENT), &offline, true, false, None),
        ] {
            let report = pending.to_report(row, stale, has_unconfirmed_mail);
            assert_eq!(report.as_ref().map(|report| report.status), expected, "{what}");
            let Some(report) = report else { continue };
            assert_eq!(report.ended, pending.activity == Activity::Ended, "{what}");
            assert_eq!(
                report.silent_since,
                if pending.activity == SILENT { 7 } else { 0 },
                "{what}"
            );
        }
        let long = titled(&"ü".repeat(200)).to_report(&idle, false, false).unwrap();
        assert_eq!(long.title.chars().count(), limits::TITLE_CHARS_MAX);
        assert_eq!(
            titled(&long.title).to_report(
                &CallerRow { title: long.title.clone(), ..idle },
                false,
                false
            ),
            None
        );
    }

    #[test]
    fn report_added_during_a_write_is_kept() {
        let mut queue = Queue::default();
        queue.add("b", PendingReport::new(WORKING));
        queue.add("a", PendingReport { cwd: "/a".into(), ..PendingReport::new(WORKING) });
        assert_eq!((queue.cwd("a"), queue.cwd("b"), queue.cwd("c")), ("/a", "", ""));
        let written = queue.pending();
        let ids: Vec<_> = written.iter().map(|(id, ..)| id.as_str()).collect();
        assert_eq!(ids, ["b", "a"], "oldest first");
        queue.add("a", PendingReport::new(IDLE));
        for (id, revision, _) in &written {
            queue.mark_written(id, *revision);
        }
        let [(id, revision, pending)] = &queue.pending()[..] else { panic!("{queue:?}") };
        assert_eq!((id.as_str(), pending.activity), ("a", IDLE));
        queue.mark_written(id, *revision);
        assert!(queue.is_empty());
    }

    #[test]
    fn an_awaited_turn_end_is_written_once_however_short_the_turn() {
        use Status::{Idle, Listening, Offline, Working};
        let listening = Activity::Status(Listening);
        for (logged, events, expected) in [
            (Idle, &[WORKING, IDLE][..], &[Working, Idle][..]),
            (Listening, &[WORKING, IDLE, listening], &[Working, Listening]),
            (Working, &[IDLE], &[Idle]),
            (Working, &[IDLE, WORKING], &[Idle, Working]),
            (Idle, &[WORKING, IDLE, WORKING], &[Working, Idle, Working]),
            (Offline, &[WORKING, Activity::Ended], &[Working, Offline]),
            // Waking a listener is no turn end.
            (Listening, &[IDLE, WORKING], &[Working]),
        ] {
            let mut queue = Queue::default();
            for &activity in events {
                queue.add_awaited("a", PendingReport::new(activity), logged);
            }
            let (_, revision, pending) = queue.pending().remove(0);
            let reports = pending.to_reports(&row(logged), false, false);
            let statuses: Vec<Status> = reports.iter().map(|report| report.status).collect();
            assert_eq!(statuses, expected, "{logged:?}, then {events:?}");
            queue.add("a", PendingReport::new(Activity::Announced));
            queue.mark_written("a", revision);
            assert_eq!(queue.pending().remove(0).2.awaited_end, None);
        }
    }

    #[test]
    fn the_queue_is_bounded() {
        let mut queue = Queue::default();
        for number in 0..PENDING_MAX {
            queue.add(&number.to_string(), PendingReport::new(WORKING));
        }
        queue.add("one more", PendingReport::new(WORKING));
        queue.add("7", PendingReport::new(IDLE));
        let waiting = queue.pending();
        assert_eq!(waiting.len(), PENDING_MAX);
        assert!(waiting.iter().all(|(id, ..)| id != "one more"));
        assert_eq!(
            waiting.last().map(|(id, _, pending)| (id.as_str(), pending.activity)),
            Some(("7", IDLE))
        );
    }
}
