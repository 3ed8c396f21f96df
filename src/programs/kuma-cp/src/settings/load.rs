//! Reads the settings from the configuration file and the environment.

use std::path::Path;

use settings::{SettingsError, SettingsTree, keys};

use super::tls::TlsSection;
use super::typed::Settings;
use super::validate;

/// The settings, and warnings for the operator.
#[derive(Debug)]
pub(crate) struct Loaded {
    pub(crate) settings: Settings,
    /// Settings without effect, for example.
    pub(crate) warnings: Vec<String>,
}

/// Reads the file, if there is one, and the environment.
///
/// # Errors
/// See [`SettingsError`]; it lists all invalid values at once.
pub(crate) fn load(file: Option<&Path>, variable: &dyn Fn(&str) -> Option<String>) -> Result<Loaded, SettingsError> {
    let (settings, warnings) = settings::load(file, variable, |mut tree| {
        derive(&mut tree);
        checked(tree)
    })?;
    Ok(Loaded { settings, warnings })
}

/// Validates a tree and converts it.
pub(crate) fn checked(tree: SettingsTree) -> Result<Settings, SettingsError> {
    let violations = validate::all(&tree);
    if violations.is_empty() { Settings::from_tree(tree) } else { Err(SettingsError::Invalid(violations.join("; "))) }
}

/// Sets values that depend on other values, if they are not configured.
fn derive(tree: &mut SettingsTree) {
    if tree.is_in_range(keys::BOOTSTRAP_XDS_PORT) && tree.get(keys::BOOTSTRAP_XDS_PORT) == 0 {
        tree.set(keys::BOOTSTRAP_XDS_PORT, tree.get(keys::DP_SERVER_PORT));
    }
    let store_type = tree.store_type().to_owned();
    tree.set(keys::STORE_TYPE, store_type.as_str());
    if store_type == "kubernetes" {
        tree.set(keys::DP_AUTHN_ENABLE_RELOADABLE_TOKENS, true);
    }
    if tree.get(keys::DP_AUTHN_TYPE).is_empty() {
        tree.set(keys::DP_AUTHN_TYPE, if tree.is_on_kubernetes() { "serviceAccountToken" } else { "dpToken" });
    }
    let [general_certificate, general_key] = TlsSection::GENERAL.paths(tree).map(str::to_owned);
    let servers =
        [TlsSection::API, TlsSection::PROXIES, TlsSection::DIAGNOSTICS, TlsSection::MONITORING, TlsSection::ZONES];
    for [certificate, key] in servers.into_iter().filter_map(|server| server.files) {
        if tree.get(certificate).is_empty() {
            tree.set(certificate, general_certificate.as_str());
            tree.set(key, general_key.as_str());
        }
    }
}
