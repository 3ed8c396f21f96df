//! Every setting: its path, its environment variable, and its default. These are Kuma's settings, and our own
//! `store.raft`, `clientLimits`, `access.anonymous`, `xdsServer.verifyViews`, `ipam.trustForwardedFor`,
//! `quotas`, `apiServer.authn.oidc`,
//! `multizone.global.kds.sendAllSecrets`, `multizone.zone.joinToken`,
//! `policies.trustProducers`, `policies.resolveBackendsAnywhere`, `policies.allowLocalEndpoints`,
//! `policies.resumeTls12Sessions`, `runtime.kubernetes.namespaceAllowList`,
//! `runtime.kubernetes.allowUserAddresses` and `runtime.kubernetes.admissionServer.certificate`.

use crate::setting::Entry;

/// Declares a constant for each setting, and `ENTRIES` with all of them.
///
/// An entry is `NAME: type = default, "path in the file", "variable without KUMA_";`. Its doc comment is its text in the
/// manual. Only a setting without effect has none.
macro_rules! settings {
    (@holds str $default:expr) => { $crate::setting::Holds::Text($default) };
    (@holds bool $default:expr) => { $crate::setting::Holds::Flag($default) };
    (@holds Duration $default:expr) => { $crate::setting::Holds::Time($default) };
    (@holds Strings $default:expr) => { $crate::setting::Holds::List($default) };
    (@holds StringMap $default:expr) => { $crate::setting::Holds::Map($default) };
    (@holds Structs $default:expr) => { $crate::setting::Holds::Structs($default) };
    (@holds $integer:ident $default:expr) => {
        $crate::setting::Holds::Number { default: $default, max: $integer::MAX as u64 }
    };
    ($($(#[doc = $text:literal])* $name:ident: $type:ident = $default:expr, $path:literal, $env:literal;)*) => {
        $(
            $(#[doc = $text])*
            pub const $name: $crate::Setting<$type> = $crate::Setting::new(&$crate::setting::Entry {
                path: $path,
                env: $env,
                holds: settings!(@holds $type $default),
                #[cfg(test)]
                description: concat!($($text),*),
            });
        )*
        pub(super) const ENTRIES: &[&$crate::setting::Entry] = &[$($name.entry),*];
    };
}

pub(crate) mod access;
pub(crate) mod client_limits;
pub(crate) mod general;
pub(crate) mod oidc;
pub(crate) mod resources;
pub(crate) mod runtime;
pub(crate) mod servers;
pub(crate) mod store;

pub(crate) fn entries() -> impl Iterator<Item = &'static Entry> {
    let tables = [
        store::ENTRIES,
        servers::ENTRIES,
        oidc::ENTRIES,
        runtime::ENTRIES,
        resources::ENTRIES,
        access::ENTRIES,
        general::ENTRIES,
        client_limits::ENTRIES,
    ];
    tables.into_iter().flatten().copied()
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
    use crate::setting::Holds;

    #[test]
    fn keys_and_variables_are_unique() {
        let mut seen = BTreeSet::new();
        for entry in entries() {
            assert!(seen.insert(entry.path.to_lowercase()), "{}", entry.path);
            let has_none = matches!(entry.holds, Holds::Structs(_));
            assert_eq!(entry.env.is_empty(), has_none, "{}", entry.path);
            assert!(has_none || seen.insert(entry.env.to_owned()), "{}", entry.env);
        }
        for (env, _) in OTHER_SPELLINGS {
            assert!(entries().any(|entry| entry.env == *env), "{env}");
        }
    }
}
