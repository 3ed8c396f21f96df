//! Tells systemd the state of this process (`sd_notify`).

use std::time::Duration;

use sd_notify::NotifyState;

/// The state of a systemd service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SystemdState {
    /// It does not serve. A service that was ready before stays active, and only its status text changes.
    Waiting,
    /// It serves.
    Ready,
    /// It starts again in the same process.
    Restarting,
    /// It drains, and then exits.
    Stopping,
}

impl SystemdState {
    /// Whether systemd expects reports from this process.
    pub fn is_watched() -> bool {
        std::env::var_os("NOTIFY_SOCKET").is_some()
    }

    /// Reports the state, with a text for `systemctl status`. Does nothing without systemd.
    pub fn report(self, text: &str) {
        // The text may come from another machine, and a line break would start another assignment.
        let text = text.trim().replace(char::is_control, " ");
        // systemd drops a message above 4096 bytes, so a longer text is cut. The log has all of it.
        let mut states = vec![NotifyState::Status(&text[..text.floor_char_boundary(1024)])];
        states.extend(match self {
            Self::Waiting => None,
            Self::Ready => Some(NotifyState::Ready),
            Self::Restarting => Some(NotifyState::Reloading),
            Self::Stopping => Some(NotifyState::Stopping),
        });
        if let Err(error) = sd_notify::notify(&states) {
            tracing::warn!(%error, "could not notify systemd");
        }
    }

    /// The pause before the state is checked again. It is short while `systemctl start` waits.
    pub fn check_interval(self) -> Duration {
        if self == Self::Ready { Duration::from_secs(3) } else { Duration::from_millis(200) }
    }
}
