//! Writes the settings of the control plane into `index.html`. Addresses in it are relative, so the page works behind a reverse
//! proxy that adds a prefix.

use std::collections::BTreeMap;

use api_types::StoreType;
use serde::Serialize;
use serde_with::skip_serializing_none;

use crate::settings::Settings;

const PLACEHOLDER: &str = "<!--kuma-config-->";

/// Settings for the scripts of the page.
#[skip_serializing_none]
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PageConfig<'a> {
    /// Absolute, or relative to the `<base>` of the page; without a trailing slash.
    api_url: &'a str,
    version: &'static str,
    release: &'static str,
    product: &'static str,
    mode: &'static str,
    zone: Option<&'a str>,
    federated: bool,
    environment: &'a str,
    store_type: StoreType,
    api_read_only: bool,
    single_sign_on: bool,
    links: &'a BTreeMap<&'static str, String>,
}

/// The URL of the page, shown by `/` as `gui`; empty if there is none.
pub(crate) fn url(settings: &Settings) -> &str {
    if !settings.gui.enabled {
        ""
    } else if settings.gui.root_url.is_empty() {
        &settings.gui.base_path
    } else {
        &settings.gui.root_url
    }
}

/// The page for a route such as `proxies/default/web`.
pub(super) fn render(template: &str, settings: &Settings, route: &str) -> String {
    let up = |path: &str| "../".repeat(path.matches('/').count());
    let api_url = match &*settings.root_url {
        "" => up(settings.gui.base_path.trim_end_matches('/')) + settings.base_path.trim_matches('/'),
        root_url => root_url.to_owned(),
    };
    let config = PageConfig {
        api_url: api_url.trim_end_matches('/'),
        version: model::version::KUMA_VERSION,
        release: model::version::RELEASE,
        product: "Kuma",
        mode: settings.mode_name(),
        zone: settings.site.zone(),
        federated: settings.site.is_federated_zone(),
        environment: settings.config["environment"].as_str().unwrap_or("universal"),
        store_type: settings.store_type,
        api_read_only: settings.read_only,
        single_sign_on: settings.oidc.sign_in().is_some(),
        links: &settings.gui.links,
    };
    let config = serde_json::to_string(&config).unwrap_or_default().replace('<', "\\u003c");
    let head =
        format!(r#"<base href="./{}"><script type="application/json" id="kuma-config">{config}</script>"#, up(route));
    template.replacen(PLACEHOLDER, &head, 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_finds_its_files_and_the_api() {
        for (base_path, root_url, route, base, api) in [
            ("/", "", "", "./", ".."),
            ("/api/", "", "proxies/default/web", "./../../", "../api"),
            ("/api", "https://cp/</script>/", "zones", "./", r"https://cp/\u003c/script>"),
        ] {
            let settings = Settings { base_path: base_path.into(), root_url: root_url.into(), ..Settings::default() };
            let page = render(PLACEHOLDER, &settings, route);
            assert!(
                page.contains(&format!(r#"href="{base}""#)) && page.contains(&format!(r#"Url":"{api}""#)),
                "{page}"
            );
        }
    }
}
