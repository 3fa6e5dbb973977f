//! State versions, and the behaviour that only older ones have.
//!
//! A change to what `apply` does needs a new version. Add it to `versions`, name the change as a
//! [`Rule`], and keep the old behaviour where `Context::has` does not find that rule.

mod causes;
mod first_wording;
mod needs;
mod rules;
mod timers;
mod upgrades;
pub(crate) mod versions;

pub(crate) use causes::infer_cause;
pub(crate) use first_wording::Legacy;
pub use rules::Rule;
pub(crate) use timers::Timer;
pub(crate) use upgrades::on_upgrade;
