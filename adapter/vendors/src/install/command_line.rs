//! Recognises nexus and n2n-nexus by a server's command line, because users choose their own names.

use super::CLIENT_BINARY;

/// The program that nexus replaces, and the name of its package.
const PREDECESSOR: &str = "n2n-nexus";
/// Commands that launch another command named on the same line.
const LAUNCHERS: [&str; 14] = [
    "env", "exec", "nice", "sudo", "npx", "npm", "pnpm", "yarn", "dlx", "bunx", "bun", "deno",
    "node", "cmd",
];
/// Shells, which take a whole command line as one argument.
const SHELLS: [&str; 4] = ["sh", "bash", "zsh", "dash"];
/// The default port of a node.
const PORT: &str = ":5688";

/// Returns whether a command line starts an MCP server of nexus or n2n-nexus.
pub(crate) fn starts_nexus(words: &[&str]) -> bool {
    is_nexus(words, false)
}

fn is_nexus(words: &[&str], is_after_launcher: bool) -> bool {
    let Some((first, rest)) = words.split_first() else { return false };
    let name = program_of(first);
    let line = if SHELLS.contains(&name) {
        rest.iter().find(|word| !word.starts_with('-'))
    } else {
        // Some users put the whole command line into the command field.
        Some(first).filter(|first| rest.is_empty() && first.contains(char::is_whitespace))
    };
    if let Some(line) = line {
        let words = line.split_whitespace().map(|word| word.trim_matches(['"', '\'']));
        return is_nexus(&words.collect::<Vec<_>>(), is_after_launcher);
    }
    let is_option = first.starts_with('-') || first.eq_ignore_ascii_case("/c");
    if is_option || is_variable(first) || LAUNCHERS.contains(&name) {
        return is_nexus(rest, true);
    }
    match name {
        "nexus" | CLIENT_BINARY => rest.first() == Some(&"mcp"),
        PREDECESSOR => true,
        // Node.js is given a file of the package.
        _other => is_after_launcher && first.split(['/', '\\']).any(|part| part == PREDECESSOR),
    }
}

/// Returns whether a node serves MCP at that URL.
pub(crate) fn leads_to_node(url: &str) -> bool {
    let place = url.split_once("://").and_then(|(_, place)| place.split_once('/'));
    place.is_some_and(|(address, path)| {
        address.ends_with(PORT) && path.split(['/', '?']).next() == Some("mcp")
    })
}

/// Returns the name of a binary without folder, version and extension.
fn program_of(word: &str) -> &str {
    let name = word.rsplit(['/', '\\']).next().unwrap_or(word);
    name.split(['.', '@']).next().unwrap_or(name)
}

fn is_variable(word: &str) -> bool {
    let is_name = |name: &str| {
        !name.is_empty()
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
    };
    word.split_once('=').is_some_and(|(name, _)| is_name(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nexus_is_recognised_by_its_command_line() {
        for (line, is_nexus) in [
            (&["nexus", "mcp"][..], true),
            (&["/opt/my tools/nexus", "mcp", "--tools", "core"], true),
            (&["env", "NEXUS_ROOT=/x", "nexus", "mcp"], true),
            (&["nexus mcp"], true),
            (&["/usr/local/bin/nexus-client", "mcp"], true),
            (&["bash", "-lc", "NEXUS_ROOT=/x exec '/usr/bin/nexus' mcp"], true),
            (&["n2n-nexus"], true),
            (&["cmd", "/c", "npx", "-y", "n2n-nexus"], true),
            (&[r"C:\npm\nexus-client.cmd", "mcp"], true),
            (&["npx", "-y", "n2n-nexus@latest", "mcp"], true),
            (&["npx", "@who/n2n-nexus"], true),
            (&["/usr/bin/node", "/usr/lib/node_modules/n2n-nexus/build/index.js", "mcp"], true),
            (&["nexus", "serve"], false),
            (&["nexus"], false),
            (&["nexus-repository", "mcp"], false),
            (&["npx", "-y", "@modelcontextprotocol/server-filesystem", "/src/n2n-nexus"], false),
            (&["/src/n2n-nexus/db-mcp"], false),
            (&["db", "nexus", "mcp"], false),
            (&["env"], false),
            (&[], false),
        ] {
            assert_eq!(starts_nexus(line), is_nexus, "{line:?}");
        }
    }

    #[test]
    fn a_node_is_recognised_by_its_url() {
        for (url, is_node) in [
            ("http://127.0.0.1:5688/mcp", true),
            ("http://localhost:5688/mcp/", true),
            ("http://[::1]:5688/mcp?id=desk", true),
            ("http://127.0.0.1:3000/mcp", false),
            ("http://127.0.0.1:5688/sse", false),
            ("https://docs.example/mcp", false),
            ("", false),
        ] {
            assert_eq!(leads_to_node(url), is_node, "{url}");
        }
    }
}
