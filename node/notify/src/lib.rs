//! Notifications for people: on the desktop, to webhooks and to commands.
