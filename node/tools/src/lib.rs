//! The handlers of the tools.
//!
//! A handler turns a tool's input into a command or a query, and the result into its output. To add
//! one, define the tool in `nexus_contract`, write the handler in the module of its family, and
//! list it in the table in [`dispatch`].
//!
//! Layers: directory, inbox → dispatch, people → `token_rules` → work → messaging, content, events,
//! visitors → consent, deadlines, pagination, recurrence, suggestions.

pub mod consent;
pub mod content;
mod deadlines;
pub mod directory;
pub mod dispatch;
mod events;
pub mod inbox;
pub mod messaging;
mod pagination;
pub mod people;
mod recurrence;
mod suggestions;
mod token_rules;
pub mod visitors;
pub mod work;
