//! Keys whose byte order is the order of their values.
//!
//! The first byte is the table (see [`crate::kernel::tables`]). Numbers are big-endian. A text ends
//! with `00 01`, and a zero byte inside it is written as `00 ff`. So no text runs into the next
//! part, a text sorts before its continuations, and any text is valid, however hostile.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, RepoId, TaskId};

const ESCAPE: u8 = 0x00;
const END: u8 = 0x01;
const ZERO: u8 = 0xff;

/// The length of the terminator of a text.
pub(crate) const TEXT_END_BYTES: usize = 2;

/// A part of a key, or all of it after the table byte.
pub(crate) trait Key: Sized {
    /// The borrowed form that is used to build a key.
    type Ref<'a>: Copy;

    /// Appends the key's bytes.
    fn write(key: Self::Ref<'_>, out: &mut Vec<u8>);

    /// Reads a part from the front of `bytes`; `None` if they are malformed.
    fn read(bytes: &mut &[u8]) -> Option<Self>;
}

impl Key for () {
    type Ref<'a> = ();

    fn write((): (), _out: &mut Vec<u8>) {}

    fn read(_bytes: &mut &[u8]) -> Option<Self> {
        Some(())
    }
}

impl Key for u8 {
    type Ref<'a> = u8;

    fn write(key: u8, out: &mut Vec<u8>) {
        out.push(key);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let (first, rest) = bytes.split_first()?;
        *bytes = rest;
        Some(*first)
    }
}

impl Key for u64 {
    type Ref<'a> = u64;

    fn write(key: u64, out: &mut Vec<u8>) {
        out.extend_from_slice(&key.to_be_bytes());
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let (first, rest) = bytes.split_first_chunk::<8>()?;
        *bytes = rest;
        Some(Self::from_be_bytes(*first))
    }
}

macro_rules! number {
    ($($name:ident),+) => {$(
        impl Key for $name {
            type Ref<'a> = Self;

            fn write(key: Self, out: &mut Vec<u8>) {
                u64::write(key.0, out);
            }

            fn read(bytes: &mut &[u8]) -> Option<Self> {
                u64::read(bytes).map(Self)
            }
        }
    )+};
}

number!(NodeId, TaskId);

impl Key for RepoId {
    type Ref<'a> = &'a Self;

    fn write(key: &Self, out: &mut Vec<u8>) {
        String::write(key, out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        String::read(bytes).map(Self)
    }
}

impl Key for String {
    type Ref<'a> = &'a str;

    fn write(key: &str, out: &mut Vec<u8>) {
        for part in key.as_bytes().split_inclusive(|byte| *byte == ESCAPE) {
            out.extend_from_slice(part);
            if part.last() == Some(&ESCAPE) {
                out.push(ZERO);
            }
        }
        out.extend_from_slice(&[ESCAPE, END]);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let mut text = Vec::new();
        loop {
            let length = bytes.iter().position(|byte| *byte == ESCAPE)?;
            let (part, rest) = bytes.split_at_checked(length)?;
            text.extend_from_slice(part);
            *bytes = rest.get(1..)?;
            match u8::read(bytes)? {
                END => return Self::from_utf8(text).ok(),
                ZERO => text.push(ESCAPE),
                _ => return None,
            }
        }
    }
}

macro_rules! tuple {
    ($($name:ident $part:tt),+) => {
        impl<$($name: Key),+> Key for ($($name,)+) {
            type Ref<'a> = ($($name::Ref<'a>,)+);

            fn write(key: Self::Ref<'_>, out: &mut Vec<u8>) {
                $($name::write(key.$part, out);)+
            }

            fn read(bytes: &mut &[u8]) -> Option<Self> {
                Some(($($name::read(bytes)?,)+))
            }
        }
    };
}

tuple!(A 0, B 1);
tuple!(A 0, B 1, C 2);
tuple!(A 0, B 1, C 2, D 3);

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes<K: Key>(key: K::Ref<'_>) -> Vec<u8> {
        let mut out = Vec::new();
        K::write(key, &mut out);
        out
    }

    #[test]
    fn text_keys_preserve_order_and_round_trip() {
        let mut texts =
            ["", "a", "a\0", "a\0\0", "a\0b", "a\u{1}", "aa", "ab", "b", "é", "\0", "\u{10ffff}"];
        texts.sort_unstable();
        let keys: Vec<_> = texts.iter().map(|text| bytes::<(String, u64)>((text, 7))).collect();
        assert!(keys.is_sorted(), "{keys:02x?}");
        for (text, key) in texts.iter().zip(&keys) {
            let read = <(String, u64)>::read(&mut key.as_slice()).unwrap();
            assert_eq!((read.0.as_str(), read.1), (*text, 7));
        }
    }

    #[test]
    fn numbers_keep_their_order() {
        let numbers = [0, 1, 255, 256, u64::from(u32::MAX), u64::MAX];
        let keys: Vec<_> = numbers.iter().map(|number| bytes::<u64>(*number)).collect();
        assert!(keys.is_sorted());
    }

    #[test]
    fn damaged_keys_do_not_decode() {
        assert_eq!(u64::read(&mut [0, 1].as_slice()), None);
        assert_eq!(String::read(&mut b"abc".as_slice()), None);
        assert_eq!(String::read(&mut [b'a', 0, 7].as_slice()), None);
        assert_eq!(String::read(&mut [0xff, 0, 1].as_slice()), None);
    }
}
