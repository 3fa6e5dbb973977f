//! Parsers for flag values. Their errors describe the valid values without naming Rust types.
//!
//! An invalid value is a usage error, reported before anything is requested or opened.

use std::net::SocketAddr;

use bytesize::ByteSize;
use nexus_contract::catalog::ToolSet;
use nexus_contract::validate::Violation;
use nexus_contract::{CallerId as _, ids};

/// Parses a non-negative integer.
///
/// # Errors
/// A message that says which values are valid.
pub fn whole_number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_not_one| "give a whole number, 0 or more".to_owned())
}

/// Parses a number of tokens, such as `200000`, `200,000`, `200k` or `1.5M`.
///
/// # Errors
/// A message that says which values are valid.
pub fn tokens(text: &str) -> Result<u64, String> {
    let text = text.trim().to_ascii_lowercase();
    let (number, zeros) = match text.strip_suffix(['k', 'm']) {
        Some(number) => (number, if text.ends_with('k') { 3 } else { 6 }),
        None => (text.as_str(), 0),
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // The comma of `1,5M` is a decimal one, and must not make it fifteen million.
    let is_grouped = whole.split([',', '_']).skip(1).all(|group| group.len() == 3);
    let whole = whole.replace([',', '_'], "");
    let is_valid = is_grouped && !whole.is_empty() && fraction.len() <= zeros;
    let parsed = if is_valid { format!("{whole}{fraction:0<zeros$}").parse().ok() } else { None };
    parsed.ok_or_else(|| "give a number of tokens, such as 200000, 200k or 1.5M".to_owned())
}

/// Parses a non-negative count.
///
/// # Errors
/// A message that says which values are valid.
pub fn count(text: &str) -> Result<usize, String> {
    text.parse().map_err(|_not_one| "give a whole number, 0 or more".to_owned())
}

/// Reads a duration such as `90s`, `15m`, `1h` or `7d`.
///
/// # Errors
/// A message that says which values are valid.
pub fn seconds(text: &str) -> Result<u64, String> {
    const EXPECTED: &str = "give a number followed by s, m, h or d, such as 1h";
    let unit = text.chars().last().ok_or(EXPECTED)?;
    let factor = match unit {
        's' => 1,
        'm' => 60,
        'h' => 3_600,
        'd' => 86_400,
        _ => return Err(EXPECTED.to_owned()),
    };
    let number = text.strip_suffix(unit).and_then(|number| number.parse::<u64>().ok());
    match number.and_then(|number| number.checked_mul(factor)) {
        Some(0) => Err("give 1s or more".to_owned()),
        Some(seconds) if seconds > nexus_domain::limits::INVITE_TICKS_MAX / 1_000 => {
            Err("give 30d or less".to_owned())
        }
        Some(seconds) => Ok(seconds),
        None => Err(EXPECTED.to_owned()),
    }
}

/// Reads an amount of bytes.
///
/// # Errors
/// A message that says which values are valid.
pub fn size(text: &str) -> Result<ByteSize, String> {
    text.parse().map_err(|_not_one| "give a size, such as 2GiB or 500MB".to_owned())
}

/// Reads a number of processors, such as `2` or `0.5`, in thousandths.
///
/// # Errors
/// A message that says which values are valid.
pub fn millicores(text: &str) -> Result<u32, String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let parsed = format!("{whole}{fraction:0<3}").parse().ok();
    let parsed = if !whole.is_empty() && fraction.len() <= 3 { parsed } else { None };
    parsed.ok_or_else(|| "give a number of processors, such as 2 or 0.5".to_owned())
}

/// Reads an address to serve HTTP on.
///
/// # Errors
/// If it is no address with a port.
pub fn http(text: &str) -> Result<SocketAddr, String> {
    text.parse()
        .map_err(|_not_one| "give ADDRESS:PORT in digits, such as 127.0.0.1:5688".to_owned())
}

/// Reads an address for the cluster's port.
///
/// # Errors
/// If it is no address with a port.
pub fn cluster(text: &str) -> Result<SocketAddr, String> {
    let address = text
        .parse()
        .map_err(|_not_one| "give ADDRESS:PORT in digits, such as 192.168.1.5:5689".to_owned())?;
    crate::check_cluster(address)?;
    Ok(address)
}

/// Reads a node's name.
///
/// # Errors
/// A message that says which values are valid.
pub fn node_name(text: &str) -> Result<String, String> {
    crate::check_name(text)?;
    Ok(text.to_owned())
}

/// Parses a person's name, ignoring case.
///
/// # Errors
/// A message that says which values are valid.
pub fn person(text: &str) -> Result<String, String> {
    let name = text.caller_kind().person().unwrap_or(text).to_lowercase();
    crate::check_name(&name)?;
    Ok(name)
}

/// Reads the name of a set of tools.
///
/// # Errors
/// A message that says which values are valid.
pub fn tools(text: &str) -> Result<ToolSet, String> {
    text.parse()
}

/// Reads the id of an instance.
///
/// # Errors
/// A message that says which values are valid.
pub fn instance_id(text: &str) -> Result<String, String> {
    checked(text, ids::check_instance)
}

/// Reads the id of a call.
///
/// # Errors
/// A message that says which values are valid.
pub fn request_id(text: &str) -> Result<String, String> {
    checked(text, ids::check_request)
}

/// Parses a member's name or id.
///
/// # Errors
/// A message that says which values are valid.
pub fn member(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("give a machine's name or id, as `nexus status` shows it".to_owned());
    }
    Ok(text.to_owned())
}

/// Parses a node's address. A blank value or `discover` becomes an empty string, meaning unset.
///
/// # Errors
/// A message that says which values are valid.
pub fn endpoint(text: &str) -> Result<String, String> {
    if text.trim().is_empty() || crate::is_discover(text) {
        return Ok(String::new());
    }
    nexus_adapter::endpoint::check_address(text).map_err(|error| error.to_string())?;
    Ok(text.trim().to_owned())
}

fn checked(
    id: &str,
    check: impl Fn(&str, &str) -> Result<(), Violation>,
) -> Result<String, String> {
    // The parser of the command line names the flag.
    check("", id).map_err(|violation| violation.message)?;
    Ok(id.to_owned())
}

/// Strips text that is often copied with an invite code: brackets, quotes, punctuation, or the
/// surrounding command.
pub(crate) fn invite_code(text: &str) -> &str {
    const PREFIX: &str = "nexus1.";
    let starts = |at: &usize| {
        text.get(*at..at + PREFIX.len()).is_some_and(|found| found.eq_ignore_ascii_case(PREFIX))
    };
    let begin = (0..text.len()).find(starts).unwrap_or(0);
    let code = text.get(begin..).unwrap_or(text);
    let code = code.split(" --").next().unwrap_or(code);
    code.trim_end_matches(|character: char| !character.is_ascii_alphanumeric())
}
