//! The parts of an input.

const SEPARATOR: &[u8] = b"\n----\n";
/// The maximum number of parts, which bounds the work for one input. The last part takes the rest.
const PARTS_MAX: usize = 128;

pub(crate) fn split(mut input: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while parts.len() + 1 < PARTS_MAX
        && let Some(at) = memchr::memmem::find(input, SEPARATOR)
    {
        let (part, rest) = input.split_at(at);
        parts.push(part);
        input = rest.split_at(SEPARATOR.len()).1;
    }
    parts.push(input);
    parts
}

pub(crate) fn join(parts: &[&[u8]]) -> Vec<u8> {
    parts.join(SEPARATOR)
}

pub(crate) fn text(part: &[u8]) -> String {
    String::from_utf8_lossy(part).into_owned()
}
