//! State versions, and the behaviour that only older ones have.
//!
//! A change to what `apply` does needs a new version. Add it to `versions`, name the change as a
//! [`Rule`], and keep the old behaviour where `Context::has` does not find that rule.

mod causes;
mod needs;
mod rules;
pub(crate) mod versions;

pub(crate) use causes::infer_cause;
pub use rules::Rule;
