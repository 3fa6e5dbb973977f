//! Token and time usage, read on demand from the agents' session files.
//!
//! Each machine counts what was used on it, so a session that has moved is not counted twice.
//!
//! Counting only runs would miss the turns typed in terminals, and hooks report no tokens.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use nexus_agents::sessions::RemotePeriods;
use nexus_contract::ApiError;
use nexus_contract::usage::{Cost, DAYS_MAX, Grouping, UNKNOWN_MODEL, UsageReport, UsageRow};
use nexus_domain::tasks::{self, Used};
use nexus_domain::{Fault, Read, agents};
use nexus_node_core::Context;
use nexus_rt::boxed;

use crate::peers::Peers;
use crate::sessions::arrivals::Arrivals;
use crate::sessions::ids::{parse_session_key, session_key};
use crate::sessions::store::SessionStore;

/// Maximum number of rows per machine. The cheapest agents are merged into one further row.
const CONVERSATIONS_MAX: usize = 200;
const OVERFLOW_ROW_NAME: &str = "others";
const DAY_MILLIS: u64 = 86_400_000;

/// Counts the tokens and time of this machine's agents.
#[derive(Debug)]
pub struct Usage {
    context: Context,
    arrivals: Arc<Arrivals>,
    peers: Arc<Peers>,
    store: Arc<SessionStore>,
}

impl Usage {
    pub(crate) fn new(
        context: &Context,
        arrivals: &Arc<Arrivals>,
        peers: &Arc<Peers>,
        store: &Arc<SessionStore>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            arrivals: Arc::clone(arrivals),
            peers: Arc::clone(peers),
            store: Arc::clone(store),
        })
    }

    /// Returns a local agent's input and output tokens since a time, excluding cache reads and
    /// including usage before a move. Returns `None` if its files record no tokens.
    #[boxed]
    pub async fn tokens_since(&self, conversation: &str, from_millis: u64) -> Option<u64> {
        self.used_in(conversation, from_millis..u64::MAX).await.tokens
    }

    /// Returns a local agent's tokens and time in a period, counted as in [`Self::tokens_since`].
    pub(crate) async fn used_in(&self, conversation: &str, period: Range<u64>) -> Used {
        let periods = self.periods_before_failover(conversation);
        let from = period.start;
        let Ok(spent) = self.store.read(move |all, _| all.answers_since(from, &periods)).await
        else {
            return Used::default();
        };
        let own = spent.iter().flat_map(|((agent, id), answers)| {
            let agent_ids = self.context.presence.session_history(&session_key(*agent, id));
            answers.iter().filter(move |answer| agent_ids.at(answer.at) == conversation)
        });
        let cost = total_cost(own.filter(|it| it.at < period.end).map(|answer| answer.cost));
        let tokens = if cost.usage.is_some() || cost.incomplete {
            cost.tokens()
        } else {
            self.records_tokens(conversation).await.then_some(0)
        };
        Used { tokens, millis: cost.duration_ms }
    }

    /// Returns whether an agent's session has the tokens of any answer.
    async fn records_tokens(&self, conversation: &str) -> bool {
        let session = parse_session_key(&self.store.resolve_agent_id(conversation.to_owned()));
        let Some((agent, id)) = session else { return false };
        let answers = self.store.model_responses(agent, &id).await;
        answers.is_ok_and(|all| all.iter().any(|answer| answer.cost.usage.is_some()))
    }

    /// Returns the periods in which a session worked on its task elsewhere, unless a person moved
    /// it. Those machines have reported that usage, and their clocks may be ahead.
    fn periods_before_failover(&self, conversation: &str) -> RemotePeriods {
        let Some((agent, id)) = parse_session_key(conversation) else {
            return RemotePeriods::new();
        };
        let owner =
            self.context.cluster.read_local(|view| agents::session_owner(view, agent.id(), &id));
        let mut periods = self.arrivals.remote_periods();
        periods.retain(|session, _| *session == id && matches!(owner, Ok(None)));
        periods
    }

    /// Returns this machine's tokens since local midnight, counted as in [`Self::tokens_since`].
    #[boxed]
    pub async fn tokens_today(&self) -> u64 {
        // This fails only during shutdown.
        let rows = self.local_rows(Grouping::Machine, 1).await.unwrap_or_default();
        total_cost(rows.iter().map(|row| row.cost)).tokens().unwrap_or(0)
    }

    /// Returns this machine's tokens of the last 24 hours. A budget for each date would let one
    /// night spend two.
    pub(crate) async fn tokens_in_last_day(&self) -> u64 {
        let from = self.context.clock.wall_millis().saturating_sub(DAY_MILLIS);
        let periods = self.arrivals.remote_periods();
        // This fails only during shutdown.
        let spent = self.store.read(move |all, _| all.answers_since(from, &periods)).await;
        let answers = spent.iter().flatten().flat_map(|(_, answers)| answers);
        total_cost(answers.map(|answer| answer.cost)).tokens().unwrap_or(0)
    }

    /// Returns the cost of tasks from the log, without querying other machines.
    pub(crate) fn task_report(
        &self,
        days: u32,
        machine: Option<&str>,
    ) -> Result<UsageReport, ApiError> {
        if machine.is_some() {
            let text = "usage by task covers all machines: do not select a machine";
            return Err(ApiError::invalid(text));
        }
        let from =
            period_start(self.context.clock.wall_millis(), days, &TimeZone::system()).unwrap_or(0);
        let found = self.context.cluster.read_local(|view| task_costs(view, from));
        let mut rows = merge_rows(found.map_err(ApiError::internal)?, Grouping::Task);
        cap_rows(&mut rows);
        Ok(UsageReport {
            total: total_cost(rows.iter().map(|row| row.cost)),
            rows,
            machines: Vec::new(),
        })
    }

    /// Returns this machine's usage.
    pub(crate) async fn local_rows(
        &self,
        per: Grouping,
        days: u32,
    ) -> Result<Vec<UsageRow>, ApiError> {
        let zone = TimeZone::system();
        let here = self.peers.own_name();
        let from = period_start(self.context.clock.wall_millis(), days, &zone).unwrap_or(0);
        let remote_periods = self.arrivals.remote_periods();
        let presence = Arc::clone(&self.context.presence);
        self.store
            .read(move |all, _| {
                let spent = all.answers_since(from, &remote_periods);
                let here = &here;
                let zone = &zone;
                let rows = spent.iter().flat_map(|((agent, id), answers)| {
                    let agent_ids = presence.session_history(&session_key(*agent, id));
                    answers.iter().map(move |answer| {
                        let name = match per {
                            Grouping::Conversation => agent_ids.at(answer.at).to_owned(),
                            Grouping::Machine | Grouping::Task => here.clone(),
                            Grouping::Model => {
                                answer.model.as_deref().unwrap_or(UNKNOWN_MODEL).to_owned()
                            }
                            Grouping::Day => {
                                local_date(answer.at, zone).unwrap_or(Date::MAX).to_string()
                            }
                        };
                        UsageRow { name, title: String::new(), cost: answer.cost }
                    })
                });
                let mut rows = merge_rows(rows, per);
                if per == Grouping::Conversation {
                    cap_rows(&mut rows);
                    let named: Vec<_> =
                        rows.iter().map_while(|row| parse_session_key(&row.name)).collect();
                    rows.iter_mut()
                        .zip(all.titles(&named))
                        .for_each(|(row, title)| row.title = title);
                } else if per == Grouping::Model {
                    cap_rows(&mut rows);
                }
                rows
            })
            .await
    }
}

pub(crate) fn total_cost(costs: impl Iterator<Item = Cost>) -> Cost {
    let mut sum = Cost::default();
    costs.for_each(|cost| sum.add(cost));
    sum
}

/// Merges rows with the same name, and sorts them.
pub(crate) fn merge_rows(rows: impl IntoIterator<Item = UsageRow>, per: Grouping) -> Vec<UsageRow> {
    let mut named = BTreeMap::<String, UsageRow>::new();
    for row in rows {
        let sum = named.entry(row.name).or_default();
        sum.cost.add(row.cost);
        if sum.title.is_empty() {
            sum.title = row.title;
        }
    }
    let mut rows: Vec<_> = named.into_iter().map(|(name, row)| UsageRow { name, ..row }).collect();
    match per {
        Grouping::Day => rows.reverse(),
        Grouping::Conversation | Grouping::Machine | Grouping::Task | Grouping::Model => {
            rows.sort_by_key(|row| Reverse(row.cost.tokens()));
        }
    }
    rows
}

/// Merges the rows beyond `CONVERSATIONS_MAX` into one.
fn cap_rows(rows: &mut Vec<UsageRow>) {
    if rows.len() > CONVERSATIONS_MAX {
        let cost = total_cost(rows.drain(CONVERSATIONS_MAX..).map(|row| row.cost));
        rows.push(UsageRow { name: OVERFLOW_ROW_NAME.to_owned(), title: String::new(), cost });
    }
}

fn local_date(millis: u64, zone: &TimeZone) -> Option<Date> {
    let time = jiff::Timestamp::from_millisecond(millis.try_into().ok()?).ok()?;
    Some(time.to_zoned_datetime(zone.clone()).date())
}

/// Returns the start of a period of `days` days that ends today.
fn period_start(now: u64, days: u32, zone: &TimeZone) -> Option<u64> {
    let first =
        (1..days.min(DAYS_MAX)).try_fold(local_date(now, zone)?, |day, _| day.yesterday().ok())?;
    zone.to_timestamp(first.into()).ok()?.as_millisecond().try_into().ok()
}

/// Returns the costs of the tasks that agents have worked on since a time.
fn task_costs(state: &dyn Read, from: u64) -> Result<Vec<UsageRow>, Fault> {
    let mut rows = Vec::new();
    for tasks::Task { id, title, workflow, .. } in tasks::worked_on_since(state, from)? {
        let work = workflow.unwrap_or_default();
        let sum = work.tokens();
        let incomplete = work.is_cost_incomplete();
        if sum.is_some() || incomplete {
            let duration_ms = Some(work.worked_millis()).filter(|millis| *millis > 0);
            let cost = Cost { usage: None, sum, duration_ms, incomplete };
            rows.push(UsageRow { name: id.to_string(), title: title.unwrap_or_default(), cost });
        }
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use nexus_node_format::time;

    #[test]
    fn days_start_at_local_midnight() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = time::millis("2026-03-29T22:30:00Z").unwrap();
        let first = |days| time::text(period_start(now, days, &zone).unwrap());
        assert_eq!(first(1), "2026-03-29T22:00:00.000Z");
        assert_eq!(first(2), "2026-03-28T23:00:00.000Z");
    }

    #[test]
    fn rows_beyond_the_limit_are_summed_into_one() {
        let cost = Cost { duration_ms: Some(1), ..Cost::default() };
        let mut rows = vec![UsageRow { cost, ..UsageRow::default() }; CONVERSATIONS_MAX + 3];
        cap_rows(&mut rows);
        assert_eq!(rows.len(), CONVERSATIONS_MAX + 1);
        assert_eq!(rows[CONVERSATIONS_MAX].cost.duration_ms, Some(3));
    }
}
