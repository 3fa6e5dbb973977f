//! A type for each kind of id, so that none can be passed for another.
//!
//! Each is encoded and printed exactly as the number or text inside it. Creating one validates
//! nothing: the state machine checks the ids in a command, and so does the code that runs git.
#![no_std]

extern crate alloc;

pub mod callers;

use alloc::string::String;
use core::fmt;
use core::ops::Deref;
use core::str::FromStr;

pub use callers::{CallerId, CallerKind};
use minicbor::{Decode, Encode};
use serde::{Deserialize, Serialize};

macro_rules! id {
    ($(#[$attribute:meta])* $name:ident($inner:ty)) => {
        $(#[$attribute])*
        #[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Encode, Decode, Serialize, Deserialize)]
        #[cbor(transparent)]
        #[serde(transparent)]
        pub struct $name(#[n(0)] pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, out)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, out)
            }
        }

        impl FromStr for $name {
            type Err = <$inner as FromStr>::Err;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map(Self)
            }
        }

        impl From<$inner> for $name {
            fn from(content: $inner) -> Self {
                Self(content)
            }
        }

        impl From<$name> for $inner {
            fn from(id: $name) -> Self {
                id.0
            }
        }
    };
}

macro_rules! text_id {
    ($(#[$attribute:meta])* $name:ident) => {
        id!($(#[$attribute])* $name(String));

        impl $name {
            /// Returns the id as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl Deref for $name {
            type Target = str;

            fn deref(&self) -> &str {
                &self.0
            }
        }

        impl PartialEq<String> for $name {
            fn eq(&self, text: &String) -> bool {
                self.0 == *text
            }
        }

        impl PartialEq<$name> for String {
            fn eq(&self, id: &$name) -> bool {
                *self == id.0
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(text.into())
            }
        }
    };
}

id! {
    /// The index of the log entry that admitted a node; the first node is 1. It is never reused.
    #[derive(Copy)]
    NodeId(u64)
}

id! {
    /// The number of a task.
    #[derive(Copy)]
    TaskId(u64)
}

id! {
    /// The number of a task's assignment. Reports from earlier assignments are refused.
    #[derive(Copy)]
    Epoch(u64)
}

impl Epoch {
    /// Returns the epoch of the next assignment.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

text_id! {
    /// The full id of a git commit, in lower-case hexadecimal digits.
    CommitId
}

text_id! {
    /// The id of a repository, which is that of its root commit.
    RepoId
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn ids_are_encoded_and_printed_as_their_content() {
        let ids = (TaskId(300), CommitId::from("abcdef"));
        let plain = (300, "abcdef");
        assert_eq!(minicbor::to_vec(&ids).unwrap(), minicbor::to_vec(plain).unwrap());
        assert_eq!(serde_json::to_string(&ids).unwrap(), r#"[300,"abcdef"]"#);
        assert_eq!(format!("{ids:?} {:>4} {:.3}", ids.0, ids.1), r#"(300, "abcdef")  300 abc"#);
    }
}
