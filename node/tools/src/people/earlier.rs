//! A person's earlier direct messages. Listing them marks none as read.
//!
//! They are in no search index, which all people of a machine share.

use nexus_contract::ApiError;
use nexus_contract::inbox::EarlierMessage;
use nexus_contract::mail::Receipt;
use nexus_domain::chat::CLUSTER;
use nexus_node_core::Context;

use super::{DirectMessageView, Direction, direct_messages};

/// Returns a person's newest messages, oldest first.
///
/// # Errors
/// If the local state cannot be read.
pub async fn list(context: &Context, person: &str) -> Result<Vec<EarlierMessage>, ApiError> {
    let (all, _marks) = direct_messages(context, person).await?;
    let direct = all.into_iter().filter(|message| message.room.is_none() && !message.has_card());
    Ok(direct.filter_map(listed).collect())
}

/// Returns those of a person's messages that match a search, oldest first.
///
/// # Errors
/// If the local state cannot be read.
pub async fn search(
    context: &Context,
    person: &str,
    words: &str,
) -> Result<Vec<EarlierMessage>, ApiError> {
    let mut all = list(context, person).await?;
    // Notices from nexus repeat what the other results have.
    all.retain(|message| message.with != CLUSTER && matches(&message.text, words));
    Ok(all)
}

/// Converts a message, unless its text is deleted.
fn listed(message: DirectMessageView) -> Option<EarlierMessage> {
    let state = match message.direction {
        Direction::Sent { state: state @ (Receipt::Queued | Receipt::Refused), .. } => Some(state),
        Direction::Sent { .. } | Direction::Received { .. } => None,
    };
    Some(EarlierMessage {
        state,
        is_received: message.is_received(),
        id: message.id,
        with: message.with,
        name: message.name,
        at: message.at,
        text: message.text?,
    })
}

/// Returns whether a text has every word of a search, in any case. Quotes mark a phrase.
fn matches(text: &str, search: &str) -> bool {
    let text = text.to_lowercase();
    let search = search.to_lowercase();
    search.split('"').enumerate().all(|(position, part)| {
        let is_phrase = position % 2 == 1;
        if is_phrase {
            text.contains(part)
        } else {
            part.split_whitespace().all(|word| text.contains(word))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_needs_every_word_and_each_phrase_whole() {
        for search in ["fee", "200 FEE", "\"fee is\" the"] {
            assert!(matches("The Fee is 200.", search), "{search}");
        }
        for search in ["fee tax", "\"is fee\""] {
            assert!(!matches("The Fee is 200.", search), "{search}");
        }
    }
}
