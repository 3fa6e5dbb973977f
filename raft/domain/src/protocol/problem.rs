//! A problem's text for people, together with its cause for code.
//!
//! Code that treats problems differently matches on the [`Cause`], so a text can be reworded. A
//! problem without a cause is encoded as its text alone.

use alloc::string::String;
use core::fmt;
use core::ops::Deref;

use minicbor::data::Type;
use minicbor::encode::{self, Write};
use minicbor::{Decode, Decoder, Encode, Encoder, decode};
use nexus_ids::{NodeId, TaskId};

/// The cause of a problem that code has to recognize.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Cause {
    /// The merge queue makes no progress. Reaching origin does not end this.
    #[n(0)]
    Queue {
        /// True if git's login is missing or expired.
        #[n(0)]
        is_login: bool,
    },
    /// A machine cannot fetch from origin or push to it, although another machine might.
    #[n(1)]
    Origin {
        /// True if git's login is missing or expired.
        #[n(0)]
        is_login: bool,
    },
    /// A machine cannot open or follow pull requests.
    #[n(2)]
    Forge {
        /// The machine; absent if an old text named none that is known.
        #[n(0)]
        node: Option<NodeId>,
        /// True if its login to the forge is missing or expired.
        #[n(1)]
        is_login: bool,
    },
    /// Origin has dropped commits that it had.
    #[n(3)]
    Rewritten,
    /// Origin has refused a push.
    #[n(4)]
    PushRefused,
    /// A pull request conflicts with its target branch.
    #[n(5)]
    PullRequestConflict,
    /// A pull request has comments from people whose write access is unknown.
    #[n(6)]
    UnconfirmedComments,
    /// A commit hook has rejected a task's files.
    #[n(7)]
    Hook,
    /// A task depends on one that is cancelled, or on a to-do that has failed.
    #[n(8)]
    DependencyCancelled {
        /// The cancelled task.
        #[n(0)]
        task: TaskId,
    },
}

impl Cause {
    /// Returns whether a new login would end the problem.
    #[must_use]
    pub fn is_login(self) -> bool {
        matches!(
            self,
            Self::Queue { is_login: true }
                | Self::Origin { is_login: true }
                | Self::Forge { is_login: true, .. }
        )
    }
}

/// A problem.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Problem {
    /// The problem and its fix.
    pub text: String,
    cause: Option<Cause>,
}

impl Problem {
    /// Creates a problem that code can recognize.
    #[must_use]
    pub fn new(cause: Cause, text: String) -> Self {
        Self { text, cause: Some(cause) }
    }

    /// Returns the cause, if code has to recognize it.
    #[must_use]
    pub fn cause(&self) -> Option<Cause> {
        self.cause
    }
}

impl From<String> for Problem {
    fn from(text: String) -> Self {
        Self { text, cause: None }
    }
}

impl From<&str> for Problem {
    fn from(text: &str) -> Self {
        String::from(text).into()
    }
}

impl Deref for Problem {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.text, f)
    }
}

impl fmt::Debug for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)?;
        self.cause.map_or(Ok(()), |cause| write!(f, " ({cause:?})"))
    }
}

impl<C> Encode<C> for Problem {
    fn encode<W: Write>(
        &self,
        encoder: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        match self.cause {
            Some(cause) => (&self.text, cause).encode(encoder, context),
            None => self.text.encode(encoder, context),
        }
    }
}

impl<'b, C> Decode<'b, C> for Problem {
    fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        if decoder.datatype()? != Type::Array {
            return String::decode(decoder, context).map(Self::from);
        }
        <(String, Cause)>::decode(decoder, context).map(|(text, cause)| Self::new(cause, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_without_a_cause_has_the_bytes_of_its_text() {
        let problem = Problem::from("the disk is full");
        let bytes = minicbor::to_vec("the disk is full").unwrap();
        assert_eq!(minicbor::to_vec(&problem).unwrap(), bytes);
        assert_eq!(decode::<Problem>(&bytes).unwrap().cause(), None);
    }

    #[test]
    fn stored_cause_does_not_depend_on_the_text() {
        let cause = Cause::Forge { node: Some(NodeId(3)), is_login: false };
        let problem = Problem::new(cause, "origin was rewritten, says the login page".into());
        let bytes = minicbor::to_vec(&problem).unwrap();
        let decoded = decode::<Problem>(&bytes).unwrap();
        assert_eq!((decoded.cause(), decoded), (Some(cause), problem));
    }
}
