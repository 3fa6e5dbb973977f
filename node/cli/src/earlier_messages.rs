//! A person's earlier direct messages, for `nexus chat NAME` and `nexus search`.

use nexus_contract::inbox::{
    DeletedMessages, EarlierMessage, EarlierMessages, MESSAGES_LISTED_MAX, PATH_MESSAGES,
};
use nexus_contract::mail::Receipt;
use nexus_node_format::names::shown_name;
use nexus_node_format::time::local_text;

use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Failure, LocalArgs, percent_encoded};

/// The direct messages of a person.
#[derive(Clone, Copy)]
pub(crate) struct Mailbox<'a> {
    pub(crate) person: &'a PersonArgs,
    pub(crate) local: &'a LocalArgs,
    /// The name of the other side; `None` for all conversations.
    pub(crate) with: Option<&'a str>,
}

impl Mailbox<'_> {
    /// Returns the newest `count` messages before one, oldest first.
    pub(crate) async fn load(
        self,
        before: Option<&str>,
        count: usize,
    ) -> Result<EarlierMessages, Failure> {
        let node = self.local.node()?;
        let mut all = EarlierMessages { before: before.map(str::to_owned), ..Default::default() };
        while all.messages.len() < count {
            let limit = (count - all.messages.len()).min(MESSAGES_LISTED_MAX).to_string();
            let path = self.path(&[("before", all.before.as_deref()), ("limit", Some(&limit))]);
            let mut page: EarlierMessages = node.get(&path).await?;
            page.messages.append(&mut all.messages);
            all = page;
            if all.before.is_none() {
                break;
            }
        }
        Ok(all)
    }

    /// Returns the best `limit` matches, oldest first.
    pub(crate) async fn search(
        self,
        words: &str,
        limit: usize,
    ) -> Result<EarlierMessages, Failure> {
        let path = self.path(&[("words", Some(words)), ("limit", Some(&limit.to_string()))]);
        Ok(self.local.node()?.get(&path).await?)
    }

    /// Deletes all messages before one, and returns their number.
    pub(crate) async fn delete(self, before: &str) -> Result<u64, Failure> {
        self.delete_all(&[("before", Some(before))]).await
    }

    /// Deletes the unread messages of agents that were removed, and returns their number.
    pub(crate) async fn delete_abandoned(self) -> Result<u64, Failure> {
        self.delete_all(&[("abandoned", Some("true"))]).await
    }

    async fn delete_all(self, query: &[(&str, Option<&str>)]) -> Result<u64, Failure> {
        let node = self.local.node()?;
        let path = self.path(query);
        let mut deleted = 0;
        loop {
            let step: DeletedMessages = node.delete(&path).await?;
            deleted += step.deleted;
            if !step.more {
                return Ok(deleted);
            }
        }
    }

    fn path(self, query: &[(&str, Option<&str>)]) -> String {
        let by = self.person.id(self.local);
        let own = [("by", Some(by.as_str())), ("with", self.with)];
        let given = own.iter().chain(query).filter_map(|(name, value)| Some((name, (*value)?)));
        let pairs: Vec<_> =
            given.map(|(name, it)| format!("{name}={}", percent_encoded(it))).collect();
        format!("{PATH_MESSAGES}?{}", pairs.join("&"))
    }
}

/// Prints a message with its direction and its time.
pub(crate) fn print(message: &EarlierMessage, out: &mut Out) {
    let name = shown_name(&message.with, &message.name);
    let direction = if message.is_received { "From" } else { "To" };
    let state = match message.state {
        Some(Receipt::Queued) => " (queued, not sent yet)",
        Some(_) => " (not sent)",
        None => "",
    };
    out.line(&format!("{direction} {name}, {}{state}", local_text(&message.at)));
    message.text.lines().for_each(|line| out.line(&format!("  {line}")));
}
