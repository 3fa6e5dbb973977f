//! Changes and saves one task. The effects of saving, such as on its dependents, are all here.

pub(super) mod activity;
pub(super) mod drafts;
pub(super) mod due_dates;
pub(super) mod histories;
pub(super) mod keys;
pub(super) mod lifecycle;
pub(super) mod new_tasks;
pub(super) mod notifications;
pub(super) mod queue_order;
pub(super) mod review_requests;
pub(super) mod rows;
pub(super) mod saving;
pub(super) mod schedule_rows;
pub(super) mod task_update;
pub(super) mod text_parts;
pub(super) mod timers;
