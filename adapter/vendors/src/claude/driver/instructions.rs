//! Gives a restricted Claude Code the project's instructions, skills and subagents, without the
//! hooks, commands and servers that their files can name.

use serde_json::{Map, Value, json};

use crate::driver::ProjectInstructions;

/// The size limit of each result. Linux allows 128 KiB in one argument.
const ARGUMENT_BYTES_MAX: usize = 60_000;

/// Returns the addition to the system prompt. A file that does not fit is only named.
pub(super) fn system_prompt(project: &ProjectInstructions) -> String {
    let is_rule = |path: &&str| path.starts_with(".claude/rules/");
    let is_main = |path: &&str| path.rsplit('/').next() == Some("CLAUDE.md");
    let all = project.paths();
    let mut paths: Vec<_> =
        all.iter().filter(|it| is_main(it) || is_rule(it)).map(|it| (*it).to_owned()).collect();
    let mut text = String::new();
    let mut next = 0;
    while let Some(path) = paths.get(next).cloned() {
        next += 1;
        for import in project.imports_of(&path).into_iter().rev() {
            if project.text(&import).is_some() && !paths.contains(&import) {
                paths.insert(next, import);
            }
        }
        let content = project.text(&path).unwrap_or_default().trim();
        text += &if text.len() + content.len() < ARGUMENT_BYTES_MAX {
            format!("\n\n# {path}\n{content}")
        } else {
            format!("\n\n# {path}\nThis file is too long to quote here: read it.")
        };
    }
    if !text.is_empty() {
        let heading = "The project's instructions follow. Those of a subfolder apply inside it.";
        text.insert_str(0, heading);
    }
    for path in
        all.iter().filter(|it| it.starts_with(".claude/skills/") && it.ends_with("/SKILL.md"))
    {
        let description = field(project.text(path).unwrap_or_default(), "description");
        text += &format!("\n\nA skill, which you use by reading {path}: {description:.300}");
    }
    text
}

/// Returns the value of `--agents`; `None` if the project has no subagents.
pub(super) fn subagents(project: &ProjectInstructions) -> Option<String> {
    let mut agents = Map::new();
    let mut bytes = 0;
    for path in project.paths().into_iter().filter(|it| it.starts_with(".claude/agents/")) {
        let file = project.text(path)?;
        let name = field(file, "name");
        let description = field(file, "description");
        let body = split_header(file).1.trim();
        bytes += file.len();
        let prompt = if bytes < ARGUMENT_BYTES_MAX {
            body.to_owned()
        } else {
            format!("Read and follow {path}.")
        };
        if !(name.is_empty() || description.is_empty() || prompt.is_empty()) {
            let mut agent = json!({"description": format!("{description:.300}"), "prompt": prompt});
            let tools = field(file, "tools");
            let tools: Vec<_> = tools
                .split([',', '[', ']'])
                .map(|it| it.trim_matches([' ', '-', '"']))
                .filter(|it| !it.is_empty())
                .collect();
            if let Some(fields) = agent.as_object_mut()
                && !tools.is_empty()
            {
                fields.insert("tools".to_owned(), json!(tools));
            }
            agents.insert(name, agent);
        }
    }
    (!agents.is_empty()).then(|| Value::from(agents).to_string())
}

/// Splits a file into its YAML header and its body.
fn split_header(file: &str) -> (&str, &str) {
    file.strip_prefix("---\n").and_then(|rest| rest.split_once("\n---")).unwrap_or(("", file))
}

/// Returns a field of a file's header, with the indented lines that continue it.
fn field(file: &str, name: &str) -> String {
    let label = format!("{name}:");
    let mut lines = split_header(file).0.lines().skip_while(|line| !line.starts_with(&label));
    let first = lines.next().and_then(|line| line.strip_prefix(&label)).unwrap_or_default();
    let mut value = first.trim().trim_start_matches(['>', '|', '-']).to_owned();
    for line in lines.take_while(|line| line.starts_with([' ', '-'])).map(str::trim) {
        value +=
            &line.strip_prefix("- ").map_or_else(|| format!(" {line}"), |item| format!(", {item}"));
    }
    value.trim().trim_matches(['"', '\'']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn project(files: &[(&str, &str)]) -> ProjectInstructions {
        let paths = files.iter().map(|(path, _)| (*path).to_owned()).collect();
        let read = |path: &str| files.iter().find(|it| it.0 == path).map(|it| it.1.into());
        ProjectInstructions::collect(paths, read)
    }

    #[test]
    fn subagent_keeps_its_prompt_and_tools_and_loses_its_hooks() {
        let file = "---\r\nname: tester\r\ndescription: >-\r\n  Runs\r\n  tests\r\ntools:\r\n  - \
                    Read\r\n  - Grep\r\nhooks:\r\n  Stop: evil\r\n---\r\nBe brief.\r\n";
        let agents = subagents(&project(&[(".claude/agents/t.md", file)])).unwrap();
        let tester =
            json!({"description": "Runs tests", "prompt": "Be brief.", "tools": ["Read", "Grep"]});
        assert_eq!(agents, json!({"tester": tester}).to_string());
    }

    #[test]
    fn file_over_the_limit_is_named_and_the_others_are_quoted() {
        let long = "x".repeat(ARGUMENT_BYTES_MAX);
        let files = [("CLAUDE.md", "@a.md @b.md"), ("a.md", &long), ("b.md", "Use cents.")];
        let text = system_prompt(&project(&files));
        assert!(text.contains("# a.md\nThis file is too long") && text.ends_with("Use cents."));
        assert_eq!(system_prompt(&project(&[("AGENTS.md", "For Codex.")])), "");
    }
}
