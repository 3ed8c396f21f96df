//! How a client changes its trusted certificates when the CA of its control plane is rotated.

use model::kinds::config::{CA_UPDATE_FOR_ZONES, Record};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::inspect::{certificates, is_issued_by};

/// What a control plane tells its clients. It only adds and removes its own CAs, so a file may hold others as well.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CaUpdate {
    /// Grows whenever clients have to change something; 0 before the first rotation.
    pub version: u64,
    /// The newest CA, in PEM.
    pub newest: String,
    /// Older CAs that servers may still use.
    pub former: Vec<String>,
    /// CAs that must not be trusted any more.
    pub retired: Vec<String>,
}

impl CaUpdate {
    /// The record in which a global control plane sends the update to its zones.
    pub const RECORD: Record<Self> = Record::fixed(CA_UPDATE_FOR_ZONES);

    /// Whether a PEM text trusts the control plane that this update comes from.
    fn concerns(&self, trusted: &str) -> bool {
        let own = || self.former.iter().chain(&self.retired).chain([&self.newest]);
        certificates(trusted).any(|certificate| own().any(|ca| is_issued_by(certificate, ca)))
    }

    /// The PEM text with the newest CA, and without the retired CAs and their certificates. All other text is kept.
    /// One that does not trust this control plane at all stays as it is.
    pub fn applied_to(&self, trusted: &str) -> String {
        let mut text = trusted.to_owned();
        if !self.concerns(trusted) {
            return text;
        }
        for certificate in certificates(trusted) {
            if self.retired.iter().any(|ca| is_issued_by(certificate, ca)) {
                text = text.replace(certificate, "");
            }
        }
        let newest = super::first_certificate(&self.newest);
        if !certificates(&text).any(|certificate| super::first_certificate(certificate) == newest) {
            if !text.is_empty() && !text.ends_with('\n') {
                text.push('\n');
            }
            text.push_str(&self.newest);
        }
        text
    }
}
