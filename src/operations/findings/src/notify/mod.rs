//! Tells receivers when a problem starts and when it ends.
//!
//! - `notifier` decides what is due, and `format` has what all notifications share.
//! - `receiver` reads the receivers from the settings, and sends requests to them.
//! - `alertmanager` repeats all open findings, as Prometheus does. So it needs no stored state.
//! - `announcements` stores what each webhook has been told, so that a new leader neither repeats nor loses a message.
//! - `messages` has the bodies for webhooks and for Slack.

mod alertmanager;
mod announcements;
mod format;
mod messages;
mod notifier;
mod receiver;

pub use notifier::Notifier;
pub use receiver::NotifierError;
