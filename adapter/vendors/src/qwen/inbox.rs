//! The socket on which a Qwen Code process takes messages: its cross-session protocol, version 1.

use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::time::Duration;

use nexus_rt::platform::UnixStream;
use serde_json::json;

use crate::hooks::Environment;

/// The timeout for writing a message, and for Qwen Code to read it.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The inbox of the Qwen Code that started this process.
pub(super) struct Inbox {
    socket: String,
    /// The token of child processes. A message with the published one waits for the user's review.
    token: String,
}

impl Inbox {
    /// Finds the inbox; `None` if the user has turned messages between sessions off.
    pub(super) fn of(environment: &Environment) -> Option<Self> {
        let socket = (environment.variable)("QWEN_CODE_MESSAGING_SOCKET")?;
        Some(Self { socket, token: (environment.variable)("QWEN_CODE_MESSAGING_TOKEN")? })
    }

    /// Sends a message. It starts a turn, or the next one, and is marked as not from the user.
    pub(super) fn send(&self, session: &str, text: &str) -> io::Result<()> {
        let authentication = json!({"msgV": 1, "type": "auth", "token": self.token});
        let id = format!("{:032x}", u128::from_le_bytes(nexus_rt::unique_bytes()));
        let message = json!({
            "msgV": 1, "type": "user", "msgId": id, "fromName": "nexus", "toSessionId": session,
            "message": {"role": "user", "content": text},
        });
        let mut stream = UnixStream::connect(&self.socket)?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(format!("{authentication}\n{message}\n").as_bytes())?;
        // The receiver only closes the connection. A suspended one still reads the message later,
        // so a timeout is no reason to send it again.
        stream.shutdown(Shutdown::Write).and_then(|()| stream.read_to_end(&mut Vec::new())).ok();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use serde_json::Value;

    use super::*;

    #[test]
    fn a_message_follows_the_token_and_names_its_session() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("7.sock");
        let inbox = Inbox { socket: socket.display().to_string(), token: "t".to_owned() };
        assert!(inbox.send("s-1", "hello").is_err(), "nothing listens");
        let listener = UnixListener::bind(&socket).unwrap();
        let receiver = std::thread::spawn(move || io::read_to_string(listener.accept()?.0));
        inbox.send("s-1", "two\nlines").unwrap();
        let received = receiver.join().unwrap().unwrap();
        let frames: Vec<Value> =
            received.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(frames[0], json!({"msgV": 1, "type": "auth", "token": "t"}));
        assert_eq!(frames[1]["toSessionId"], "s-1");
        assert_eq!(frames[1]["message"], json!({"role": "user", "content": "two\nlines"}));
    }
}
