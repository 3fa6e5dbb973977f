//! The input of an approval as labelled text, shared by the web UI and the command line.
//!
//! Every field is listed in full, and invisible characters are escaped.

use nexus_rt::terminal::revealed;
use serde_json::Value;

/// Shown in place of an input that is unknown.
pub const UNAVAILABLE: &str = "The details are too large or unavailable, so this request \
                                      can only be approved in the agent's own terminal.";
/// Fields that come first, in this order.
const LEADING_FIELDS: [&str; 6] =
    ["command", "cwd", "file_path", "path", "old_string", "new_string"];

/// Returns the name and text of each field.
pub fn fields(input: &Value) -> Vec<(String, String)> {
    let mut all = Vec::new();
    collect("", input, &mut all);
    all
}

fn collect(name: &str, value: &Value, all: &mut Vec<(String, String)>) {
    let below = |key: &str| if name.is_empty() { key.to_owned() } else { format!("{name}.{key}") };
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            let mut fields: Vec<_> = fields.iter().collect();
            fields.sort_by_key(|(key, _)| {
                LEADING_FIELDS.iter().position(|it| it == key).unwrap_or(LEADING_FIELDS.len())
            });
            for (key, value) in fields {
                collect(&below(key), value, all);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, item) in items.iter().enumerate() {
                collect(&below(&index.to_string()), item, all);
            }
        }
        Value::String(text) => all.push((one_line(name), revealed(text))),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            all.push((one_line(name), value.to_string()));
        }
    }
}

/// Escapes a name or a path, including its line breaks.
pub fn one_line(text: &str) -> String {
    revealed(text).replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn all_fields_are_listed_and_hidden_characters_are_escaped() {
        let input = json!({"a\nb": [{"on": true}], "command": "rm ä\r\u{202e}\u{200b}ls 'x'"});
        let expected = [("command", r"rm ä\u{d}\u{202e}\u{200b}ls 'x'"), (r"a\nb.0.on", "true")];
        assert_eq!(fields(&input), expected.map(|(name, text)| (name.into(), text.into())));
    }
}
