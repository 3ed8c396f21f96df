//! Every setting: its path, its environment variable, and its default. These are Kuma's settings, and our own
//! `store.raft`, `clientLimits`, `access.static.writeResources`, `xdsServer.verifyViews`, `ipam.trustForwardedFor`,
//! `quotas`,
//! `multizone.global.kds.sendAllSecrets`, `multizone.zone.joinToken`,
//! `policies.trustProducers`, `policies.resolveBackendsAnywhere`, `policies.allowLocalEndpoints`,
//! `policies.resumeTls12Sessions`, `runtime.kubernetes.namespaceAllowList`,
//! `runtime.kubernetes.allowUserAddresses` and `runtime.kubernetes.admissionServer.certificate`.

mod access;
mod client_limits;
mod general;
mod resources;
mod runtime;
mod servers;
mod store;

/// The type of a setting, with its default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holds {
    Text(&'static str),
    Flag(bool),
    Number(i64),
    /// A duration in Go's format.
    Time(&'static str),
    /// Strings; separated by commas in a variable.
    List(&'static [&'static str]),
    /// Pairs of strings; `k:v,k:v` in a variable.
    Map(&'static [(&'static str, &'static str)]),
    /// Structures, with the default as JSON. They cannot be set by a variable.
    Structs(&'static str),
}

/// One setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Its path in the configuration file.
    pub(crate) path: &'static str,
    /// Its environment variable without `KUMA_`; empty if it has none.
    pub(crate) env: &'static str,
    pub(crate) holds: Holds,
    /// Markdown for the manual; empty only if the setting has no effect.
    pub(crate) description: &'static str,
}

impl Entry {
    const fn about(self, description: &'static str) -> Self {
        Self { description, ..self }
    }
}

const fn text(path: &'static str, env: &'static str, default: &'static str) -> Entry {
    Entry { path, env, holds: Holds::Text(default), description: "" }
}

const fn flag(path: &'static str, env: &'static str, default: bool) -> Entry {
    Entry { path, env, holds: Holds::Flag(default), description: "" }
}

const fn number(path: &'static str, env: &'static str, default: i64) -> Entry {
    Entry { path, env, holds: Holds::Number(default), description: "" }
}

const fn time(path: &'static str, env: &'static str, default: &'static str) -> Entry {
    Entry { path, env, holds: Holds::Time(default), description: "" }
}

const fn list(path: &'static str, env: &'static str, default: &'static [&'static str]) -> Entry {
    Entry { path, env, holds: Holds::List(default), description: "" }
}

const fn map(path: &'static str, env: &'static str, default: &'static [(&'static str, &'static str)]) -> Entry {
    Entry { path, env, holds: Holds::Map(default), description: "" }
}

const fn structs(path: &'static str, default: &'static str) -> Entry {
    Entry { path, env: "", holds: Holds::Structs(default), description: "" }
}

pub(crate) fn keys() -> impl Iterator<Item = &'static Entry> {
    [store::KEYS, servers::KEYS, runtime::KEYS, resources::KEYS, access::KEYS, general::KEYS, client_limits::KEYS]
        .into_iter()
        .flatten()
}

/// Environment variables whose names in Kuma's documentation and code differ. Both are accepted.
pub(crate) const OTHER_SPELLINGS: &[(&str, &str)] = &[
    ("API_SERVER_HTTPS_TLS_CA_FILE", "API_SERVER_HTTPS_CLIENT_CERTS_CA_FILE"),
    ("DNS_SERVER_SERVICE_VIP_PORT", "DNS_SERVICE_SERVICE_VIP_PORT"),
    ("STORE_POSTGRES_TLS_CA_PATH", "STORE_POSTGRES_TLS_ROOT_CERT_PATH"),
    ("RUNTIME_KUBERNETES_ADMISSION_SERVER_CERT_DIR", "kuma_runtime_kubernetes_admission_server_cert_dir"),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_key_and_no_variable_stands_twice() {
        let mut seen = BTreeSet::new();
        for entry in keys() {
            assert!(seen.insert(entry.path.to_lowercase()), "{}", entry.path);
            let has_none = matches!(entry.holds, Holds::Structs(_));
            assert_eq!(entry.env.is_empty(), has_none, "{}", entry.path);
            assert!(has_none || seen.insert(entry.env.to_owned()), "{}", entry.env);
        }
        for (env, _) in OTHER_SPELLINGS {
            assert!(keys().any(|entry| entry.env == *env), "{env}");
        }
    }
}
