//! The encoding of a field that is left out while it has its default value.
//!
//! Most flags, counts and lists of a row are unset most of the time. They then cost one byte, or
//! nothing at the end of the row.

use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};

pub(crate) fn encode<C, W: Write, T: Encode<C> + Default + PartialEq>(
    value: &T,
    encoder: &mut Encoder<W>,
    context: &mut C,
) -> Result<(), minicbor::encode::Error<W::Error>> {
    if is_nil(value) { encoder.null().map(drop) } else { value.encode(encoder, context) }
}

pub(crate) fn decode<'b, C, T: Decode<'b, C> + Default>(
    decoder: &mut Decoder<'b>,
    context: &mut C,
) -> Result<T, minicbor::decode::Error> {
    Option::decode(decoder, context).map(Option::unwrap_or_default)
}

#[expect(clippy::unnecessary_wraps, reason = "minicbor asks whether a field may be absent")]
pub(crate) fn nil<T: Default>() -> Option<T> {
    Some(T::default())
}

pub(crate) fn is_nil<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
