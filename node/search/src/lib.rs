//! The local search index over tasks, chat, documents and sessions.
