//! The only prompt: it tells a model how to work with others through nexus.

use nexus_contract::catalog::ToolSet;
use rmcp::model::{ErrorData, GetPromptResult, ListPromptsResult, Prompt, PromptMessage, Role};

const NAME: &str = "use-nexus";
const DESCRIPTION: &str = "How to work with other agents through nexus.";

/// Lists the prompt.
pub(crate) fn list() -> ListPromptsResult {
    let prompt = Prompt::new(NAME, Some(DESCRIPTION), None).with_title("Use nexus");
    ListPromptsResult::with_all_items(vec![prompt])
}

/// Returns the prompt with that name, with advice on the tools that the client sees.
///
/// # Errors
/// Fails if there is no such prompt.
pub(crate) fn get(name: &str, tool_set: ToolSet) -> Result<GetPromptResult, ErrorData> {
    if name != NAME {
        let shown: String = name.chars().take(64).collect();
        let text = format!("unknown prompt {shown:?}: the only prompt is {NAME}");
        return Err(ErrorData::invalid_params(text, None));
    }
    let message = PromptMessage::new_text(Role::User, tool_set.usage_guide());
    Ok(GetPromptResult::new(vec![message]).with_description(DESCRIPTION))
}
