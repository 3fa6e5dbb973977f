//! Reads the plan in an agent's answer, despite the usual mistakes of models.

use nexus_domain::command::board::Subtask;
use serde_json::{Value, json};

/// The key before the list of subtasks.
const KEY: &str = "\"subtasks\"";

/// The plan in an answer. The state machine has not validated it yet.
#[derive(Debug, PartialEq)]
pub struct Proposal {
    /// The rest of the answer.
    pub comment: String,
    /// The subtasks.
    pub subtasks: Vec<Subtask>,
}

/// Writes subtasks in the form that [`parse`] reads.
pub fn render(subtasks: &[Subtask]) -> String {
    let line = |Subtask { title, text, criteria, project, after }: &Subtask| {
        let fields = json!({
            "title": title, "text": text, "criteria": criteria, "repository": project,
            "after": after,
        });
        fields.to_string()
    };
    let lines: Vec<_> = subtasks.iter().map(line).collect();
    format!("```json\n{{{KEY}: [\n{}\n]}}\n```", lines.join(",\n"))
}

/// Returns the last plan in an answer, if it has one.
///
/// # Errors
/// If the plan is malformed. The message is meant for the agent.
pub fn parse(answer: &str) -> Result<Option<Proposal>, String> {
    let Some((before, list)) = find_list(answer) else { return Ok(None) };
    let (repaired, after) = repair(list).ok_or("the plan's JSON is incomplete")?;
    let items: Vec<Value> = serde_json::from_str(&repaired)
        .map_err(|error| format!("the plan is not valid JSON: {error}"))?;
    let numbered = || items.iter().zip(1_u32..);
    let labels: Vec<_> =
        numbered().map(|(item, at)| item.get("id").map_or_else(|| at.to_string(), label)).collect();
    let subtasks = numbered()
        .map(|(item, at)| subtask(item, &labels).map_err(|why| format!("subtask {at}: {why}")))
        .collect::<Result<_, _>>()?;
    let before = before.trim_end().trim_end_matches('{').trim_end();
    let before = before.trim_end_matches("```json").trim_end_matches("```").trim_end();
    let after = after.trim_start_matches([',', '}', ' ', '\r', '\n']).trim_start_matches("```");
    let comment = format!("{before}\n\n{}", after.trim_start()).trim().to_owned();
    Ok(Some(Proposal { comment, subtasks }))
}

/// Returns the text before the plan, and the text from the `[` of its list on.
fn find_list(answer: &str) -> Option<(&str, &str)> {
    let named = answer.rmatch_indices(KEY).find_map(|(at, _)| {
        let (before, rest) = answer.split_at(at);
        let list = rest.strip_prefix(KEY)?.trim_start().strip_prefix(':')?.trim_start();
        list.starts_with('[').then_some((before, list))
    });
    named.or_else(|| {
        answer.rmatch_indices('[').map(|(at, _)| answer.split_at(at)).find(|(_, list)| {
            let letters = list.chars().filter(|letter| !letter.is_whitespace());
            letters.take(9).eq("[{\"title\"".chars())
        })
    })
}

/// Splits a JSON list from the text after it. Removes comments and trailing commas, and escapes
/// line breaks in strings. Returns `None` if the list does not end.
fn repair(text: &str) -> Option<(String, &str)> {
    let mut json = String::new();
    let mut letters = text.chars();
    let mut depth = 0_usize;
    let mut is_in_string = false;
    loop {
        let letter = letters.next()?;
        match (is_in_string, letter) {
            (true, '\\') => json.extend([letter, letters.next()?]),
            (true, '\0'..='\x1f') => json.push_str(&format!("\\u{:04x}", u32::from(letter))),
            (false, '/') if letters.as_str().starts_with('/') => {
                letters.find(|letter| *letter == '\n')?;
                json.push('\n');
            }
            (false, ']' | '}') => {
                json.truncate(json.trim_end().strip_suffix(',').map_or(json.len(), str::len));
                json.push(letter);
                depth = depth.checked_sub(1)?;
                if depth == 0 {
                    return Some((json, letters.as_str()));
                }
            }
            _ => {
                depth += usize::from(!is_in_string && matches!(letter, '[' | '{'));
                is_in_string ^= letter == '"';
                json.push(letter);
            }
        }
    }
}

/// Reads one subtask. `labels` has the name by which dependencies refer to each subtask.
fn subtask(item: &Value, labels: &[String]) -> Result<Subtask, String> {
    let mut title = String::new();
    let mut text = String::new();
    let mut project = String::new();
    let mut criteria = Vec::new();
    let mut after = Vec::new();
    for (key, value) in item.as_object().ok_or("it must be a JSON object")? {
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        let values = values.iter().filter(|it| !it.is_null() && it.as_str() != Some(""));
        let strings = || {
            let all: Option<Vec<&str>> = values.clone().map(Value::as_str).collect();
            all.ok_or_else(|| format!("\"{key}\" must be text"))
        };
        match key.to_lowercase().replace(['_', '-', ' '], "").as_str() {
            "id" => {}
            "title" | "name" => title = one_line(&strings()?.join(" ")),
            "text" | "description" | "details" => text.push_str(&(strings()?.join("\n") + "\n")),
            "repository" | "repo" | "project" => project = one_line(&strings()?.join(" ")),
            "criteria" | "criterion" | "acceptancecriteria" => {
                criteria.extend(strings()?.into_iter().map(one_line));
            }
            "after" | "dependson" | "dependencies" => {
                for value in values {
                    after.push(position(&label(value), labels)?);
                }
            }
            _ => {
                return Err(format!(
                    "unknown field \"{key:.40}\": use title, text, criteria, repository and after"
                ));
            }
        }
    }
    Ok(Subtask { title, text: text.trim().to_owned(), criteria, project, after })
}

fn position(wanted: &str, labels: &[String]) -> Result<u32, String> {
    let mut found = labels.iter().zip(1..).filter(|(label, _)| *label == wanted);
    match (found.next(), found.next()) {
        (Some((_, position)), None) => Ok(position),
        _ => Err(format!("unknown dependency \"{wanted:.40}\": use positions from 1, and no ids")),
    }
}

fn label(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), |text| text.trim_matches(['#', ' ']).into())
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    #[test]
    fn untidy_plans_equal_the_tidy_one() {
        let tidy = r#"{"subtasks": [{"title": "A", "text": "x\ny"},
            {"title": "B", "criteria": ["c"], "after": [1]}]}"#;
        let expected = parse(tidy).unwrap().unwrap().subtasks;
        assert_eq!((expected[0].text.as_str(), &expected[1].after), ("x\ny", &vec![1]));
        let revised = format!("Draft: {{{KEY}: []}}\nBetter:\n```\n{tidy}\n```\nIs that [ok]?");
        for answer in [
            revised.as_str(),
            "[ {\"title\": \" A\", \"text\": \"x\ny\",}, // the \"API\n\
             {\"title\": \"B\", \"criteria\": \"c\", \"after\": \"#1\"},\n]",
            r#"{"subtasks" : [{"id": 0, "Name": "A", "description": ["x", "y"], "repo": null},
                {"id": 1, "title": "B", "acceptance_criteria": ["c"], "dependsOn": [0]}]}"#,
        ] {
            assert_eq!(parse(answer).unwrap().unwrap().subtasks, expected, "{answer}");
        }
    }

    #[test]
    fn malformed_plan_names_its_mistake() {
        assert_eq!(parse("Which \"subtasks\" [if any] do you want?"), Ok(None));
        for (list, mistake) in [
            (r#"[{"title": "A"#, "incomplete"),
            ("[{'title': 'A'}]", "not valid JSON"),
            (r#"["A"]"#, "subtask 1: it must be a JSON object"),
            (r#"[{"title": 7}]"#, "must be text"),
            (r#"[{"title": "A", "blockedBy": [2]}]"#, "unknown field"),
            (r#"[{"title": "A"}, {"title": "B", "after": [0]}]"#, "subtask 2: unknown dependency"),
        ] {
            let error = parse(&format!("{{{KEY}: {list}}}")).unwrap_err();
            assert!(error.contains(mistake), "{error}");
        }
    }

    proptest::proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(46), ..Config::default() })]

        #[test]
        fn rendered_plans_round_trip(text in r#"(.|\n|```|"subtasks": \[|,\]|//|\\){0,30}"#) {
            let title = "A".to_owned();
            let text = text.trim().to_owned();
            let project = String::new();
            let subtasks = vec![Subtask { title, text, criteria: vec![], project, after: vec![] }];
            let answer = format!("Before.\n{}\nAfter.", render(&subtasks));
            let comment = "Before.\n\nAfter.".to_owned();
            assert_eq!(parse(&answer), Ok(Some(Proposal { comment, subtasks })));
        }

        #[test]
        fn arbitrary_answers_do_not_panic(list in r#"(.|[\[\]{}",:/\\\n]|"title"){0,40}"#) {
            parse(&format!("{KEY}: [{list}")).ok();
        }
    }
}
