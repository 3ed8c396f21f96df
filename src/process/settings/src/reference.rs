//! Generates the reference pages of the settings.

use std::collections::BTreeMap;

use crate::setting::{Entry, Holds};
use crate::table::{OTHER_SPELLINGS, entries};
use crate::warnings::{WITHOUT_EFFECT, has_effect};

/// The file, title and key prefixes of each page. A setting is on the last page that has a prefix of its key.
#[rustfmt::skip]
const PAGES: [(&str, &str, &[&str]); 8] = [
    ("general", "General settings", &[""]),
    ("store", "Store settings", &["store.", "interCp."]),
    ("api", "API and access settings", &["apiServer.", "access."]),
    ("sso", "Single sign-on settings", &["apiServer.authn.oidc."]),
    ("proxies", "Settings for serving proxies", &["dpServer.", "xdsServer.", "bootstrapServer.", "runtime.", "metrics.dataplane."]),
    ("zones", "Zone settings", &["multizone.", "metrics.zone."]),
    ("kubernetes", "Kubernetes settings", &["runtime.kubernetes."]),
    ("limits", "Quota and limit settings", &["quotas.", "clientLimits."]),
];

fn check_page(file: &str, title: &str, text: &str) {
    let path = format!("{}/../../../docs/reference/settings/{file}.md", env!("CARGO_MANIFEST_DIR"));
    let page = format!("<!-- Generated from the table of settings. Do not edit. -->\n\n# {title}\n\n{text}");
    expect_test::expect_file![path].assert_eq(&page);
}

/// The key and its variables.
fn names(entry: &Entry) -> String {
    let others = OTHER_SPELLINGS.iter().filter(|(env, _)| *env == entry.env).map(|(_, other)| *other);
    let variables = [entry.env].into_iter().chain(others).filter(|name| name.starts_with(char::is_uppercase));
    variables.fold(format!("**`{}`**", entry.path), |text, name| format!("{text}<br>`KUMA_{name}`"))
}

fn item(entry: &Entry) -> String {
    let (kind, default) = match entry.holds {
        Holds::Text(text) => ("String", text.to_owned()),
        Holds::Time(text) => ("Duration", text.to_owned()),
        Holds::Structs(json) => ("Only in the file", json.to_owned()),
        Holds::Flag(flag) => ("Boolean", flag.to_string()),
        Holds::Number { default, .. } => ("Integer", default.to_string()),
        Holds::List(items) => ("List", items.join(",")),
        Holds::Map(pairs) => ("Map", pairs.iter().map(|(k, v)| format!("{k}:{v}")).collect::<Vec<_>>().join(",")),
    };
    let default = if default.is_empty() { "empty by default".to_owned() } else { format!("default `{default}`") };
    format!("\n- {}<br>\n  {kind}, {default}. {}\n", names(entry), entry.description.trim())
}

#[test]
fn settings_reference_is_current() {
    let page_of = |path: &str| PAGES.iter().rposition(|(.., prefixes)| prefixes.iter().any(|it| path.starts_with(it)));
    for (index, (file, title, _)) in PAGES.iter().enumerate() {
        let mut sections = BTreeMap::<_, String>::new();
        for entry in entries().filter(|entry| has_effect(entry.path) && page_of(entry.path) == Some(index)) {
            let section = entry.path.split_once('.').map_or("Top level", |(section, _)| section);
            sections.entry(section).or_default().push_str(&item(entry));
        }
        let start = "See [Settings](../settings.md) for how to change them.\n".to_owned();
        check_page(
            file,
            title,
            &sections.iter().fold(start, |text, (name, items)| format!("{text}\n## {name}\n{items}")),
        );
    }
    let rows =
        entries().filter_map(|entry| Some(format!("| {} | {} |\n", names(entry), WITHOUT_EFFECT.find(entry.path)?)));
    let start = "These settings of Kuma 3.0 are accepted, so that its configuration files keep working. If one differs from its \
        default, the control plane logs a warning.\n\n| Key and variable | Reason |\n|---|---|\n";
    check_page("without-effect", "Settings without effect", &format!("{start}{}", rows.collect::<String>()));
}

#[test]
fn exactly_the_settings_with_an_effect_have_a_description() {
    let wrong = entries().filter(|entry| has_effect(entry.path) == entry.description.is_empty());
    assert_eq!(wrong.map(|entry| entry.path).collect::<Vec<_>>(), [""; 0]);
}
