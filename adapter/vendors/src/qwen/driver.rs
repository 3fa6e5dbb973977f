//! Runs Qwen Code: `qwen --acp`.
//!
//! It cannot be restricted: only the system's own settings outrank the owner's allow rules.

use crate::acp::Acp;

// Nobody can answer a question: the protocol has no request for one.
pub(super) static DRIVER: Acp = Acp::new(&["--acp", "--exclude-tools=ask_user_question"])
    // In its own default mode, a model approves commands.
    .with_settings(&[("mode", "default")]);
