//! Reads the settings from the configuration file and the environment.

use std::path::Path;

use crate::error::SettingsError;
use crate::setting::Entry;
use crate::table::entries;
use crate::tree::SettingsTree;
use crate::{file, keys, warnings};

/// Reads the file, if there is one, then the environment, and gives `check` the result. Returns what `check` makes of it,
/// and warnings for the operator, such as settings without effect. `variable` returns the value of a variable.
///
/// # Errors
/// [`SettingsError`], also the one of `check`, with the name of the file. A negative duration, and a number that its type
/// cannot hold, are errors too.
pub fn load<T>(
    file: Option<&Path>,
    variable: &dyn Fn(&str) -> Option<String>,
    check: impl FnOnce(SettingsTree) -> Result<T, SettingsError>,
) -> Result<(T, Vec<String>), SettingsError> {
    let mut tree = SettingsTree::defaults().clone();
    let finish = |mut tree: SettingsTree, mut found: Vec<String>| {
        tree.overlay_env(variable)?;
        if tree.has_open_reads() && !tree.is_configured(keys::API_HTTP_INTERFACE.path()) {
            tree.set(keys::API_HTTP_INTERFACE, "0.0.0.0");
        }
        found.extend(warnings::without_effect(&tree));
        // `check` comes first, because it has Kuma's messages for some of these.
        let out_of_range = check_ranges(&tree);
        let checked = check(tree)?;
        out_of_range.map(|()| (checked, found))
    };
    let Some(path) = file else { return finish(tree, Vec::new()) };
    let name = path.display().to_string();
    let in_file = |cause: &dyn std::fmt::Display| SettingsError::File { file: name.clone(), cause: cause.to_string() };
    let text = text_files::read(path).map_err(|cause| SettingsError::Unreadable { file: name.clone(), cause })?;
    let mut ignored = Vec::new();
    let document = model::yaml::parse(&text).map_err(|e| in_file(&e))?;
    file::apply(&mut tree, "", &document, &mut ignored).map_err(|e| in_file(&e))?;
    finish(tree, ignored.iter().map(|key| format!("{name}: {key}")).collect()).map_err(|e| in_file(&e))
}

fn check_ranges(tree: &SettingsTree) -> Result<(), SettingsError> {
    let check = |entry: &Entry| entry.check_range(tree.json(entry.path)).filter(|_| warnings::has_effect(entry.path));
    let violations: Vec<_> = entries().filter_map(check).collect();
    if violations.is_empty() { Ok(()) } else { Err(SettingsError::Invalid(violations.join("; "))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_outside_the_range_of_their_type_are_refused() {
        let load_one = |variable: &str, text: &str| load(None, &|name| (name == variable).then(|| text.to_owned()), Ok);
        for (variable, text, expected) in [
            ("KUMA_INTER_CP_SERVER_PORT", "65536", "interCp.server.port: expected a port, got 65536"),
            ("KUMA_QUOTAS_ZONE_BYTES", "-1", "quotas.zone.bytes: expected 0 or more, got -1"),
            ("KUMA_DP_SERVER_HDS_CHECK_HEALTHY_THRESHOLD", "4294967296", "expected a number from 0 to 4294967295"),
            ("KUMA_GENERAL_DNS_CACHE_TTL", "-1s", "general.dnsCacheTTL: expected 0s or more, got \"-1s\""),
        ] {
            let error = load_one(variable, text).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(load_one("KUMA_INTER_CP_SERVER_PORT", "65535").is_ok());
        assert!(load_one("KUMA_EVENT_BUS_BUFFER_SIZE", "-1").is_ok(), "it has no effect");
        check_ranges(SettingsTree::defaults()).unwrap();
    }
}
