//! Notifications for people: on the desktop, to webhooks and to commands.
//!
//! A notification announces a new item of a person's Inbox. Each target has a job (`channel`) that
//! loads the Inbox after a relevant change, waits briefly in case the person sees the item on a
//! page (`seen`), and sends it within a rate limit and with retries (`schedule`).
//!
//! Webhooks are in the replicated log, and a node claims an item there before it sends it. Commands
//! and the desktop belong to one machine (`settings`): no command is ever taken from the log.

mod attempt;
mod channel;
mod command;
mod desktop;
mod notice;
mod notifier;
mod schedule;
mod seen;
mod settings;
mod targets;
mod visits;
mod webhook;

pub use notifier::{BrowserGuard, Notifier};
