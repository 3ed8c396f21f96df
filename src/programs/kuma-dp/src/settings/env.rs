//! The environment of `kuma-dp run`: one table of variables.

use std::time::Duration;

use anyhow::{Result, anyhow};
use model::go::boolean;
use model::input;

use super::Settings;
use crate::go_duration;

type Field<T> = fn(&mut Settings) -> &mut T;

/// Where a variable goes, by type.
enum Target {
    Text(Field<String>),
    Switch(Field<bool>),
    Number(Field<u32>),
    Size(Field<u64>),
    Span(Field<Duration>),
}

use Target::{Number, Size, Span, Switch, Text};

const NO_EFFECT: &str = "Accepted for compatibility with Kuma, but has no effect.";

/// The variables, with their descriptions for the manual. One that is set but empty counts as set.
#[rustfmt::skip]
const VARIABLES: &[(&str, Target, &str)] = &[
    ("KUMA_CONTROL_PLANE_URL", Text(|s| &mut s.control_plane.url),
        "URL of the control plane's server for proxies. Separate those of several replicas by commas."),
    ("KUMA_CONTROL_PLANE_CA_CERT", Text(|s| &mut s.control_plane.ca_cert),
        "The CA of the control plane, as PEM. It takes precedence over the file."),
    ("KUMA_CONTROL_PLANE_CA_CERT_FILE", Text(|s| &mut s.control_plane.ca_cert_file),
        "PEM file with the CA of the control plane."),
    ("KUMA_CONTROL_PLANE_TLS_SKIP_VERIFY", Switch(|s| &mut s.control_plane.tls_skip_verify),
        "Insecure: does not verify the certificate of the control plane."),
    ("KUMA_CONTROL_PLANE_RETRY_BACKOFF", Span(|s| &mut s.control_plane.retry_backoff),
        "Pause between attempts to reach the control plane at startup."),
    ("KUMA_CONTROL_PLANE_RETRY_MAX_DURATION", Span(|s| &mut s.control_plane.retry_max_duration),
        "How long to keep trying. `0s` means forever."),
    ("KUMA_DATAPLANE_MESH", Text(|s| &mut s.dataplane.mesh),
        "Mesh of a Dataplane that already exists."),
    ("KUMA_DATAPLANE_NAME", Text(|s| &mut s.dataplane.name),
        "Name of a Dataplane that already exists."),
    ("KUMA_DATAPLANE_PROXY_TYPE", Text(|s| &mut s.dataplane.proxy_type),
        "Only `dataplane` is valid."),
    ("KUMA_DATAPLANE_DRAIN_TIME", Span(|s| &mut s.dataplane.drain_time),
        "How long connections are drained at shutdown."),
    ("KUMA_DATAPLANE_RELOAD_DRAIN_TIME", Span(|s| &mut s.dataplane.reload_drain_time),
        "How long open connections may stay in the previous process after a reload."),
    ("KUMA_READINESS_PORT", Number(|s| &mut s.dataplane.readiness_port),
        "Port of `/ready`."),
    ("KUMA_DATAPLANE_RESILIENT_COMPONENT_BASE_BACKOFF", Span(|s| &mut s.dataplane.resilient_component_base_backoff),
        NO_EFFECT),
    ("KUMA_DATAPLANE_RESILIENT_COMPONENT_MAX_BACKOFF", Span(|s| &mut s.dataplane.resilient_component_max_backoff),
        NO_EFFECT),
    ("KUMA_DATAPLANE_RUNTIME_BINARY_PATH", Text(|s| &mut s.dataplane_runtime.binary_path),
        "Path of the Envoy executable."),
    ("KUMA_DATAPLANE_RUNTIME_WORK_DIR", Text(|s| &mut s.dataplane_runtime.work_dir),
        "Directory for Envoy's bootstrap, sockets and configuration cache. If empty, `~/.kuma/MESH.NAME`, or a directory below `$CACHE_DIRECTORY` or, in a Pod, `/tmp`."),
    ("KUMA_DATAPLANE_RUNTIME_CONCURRENCY", Number(|s| &mut s.dataplane_runtime.concurrency),
        "Number of Envoy's worker threads. 0 uses the number of available CPUs."),
    ("KUMA_DATAPLANE_RUNTIME_TOKEN_PATH", Text(|s| &mut s.dataplane_runtime.dataplane_token_path),
        "File with the dataplane token."),
    ("KUMA_DATAPLANE_RUNTIME_TOKEN", Text(|s| &mut s.dataplane_runtime.dataplane_token),
        "The dataplane token itself."),
    ("KUMA_DATAPLANE_RUNTIME_RESOURCE", Text(|s| &mut s.dataplane_runtime.resource),
        "The Dataplane to register, as YAML or JSON."),
    ("KUMA_DATAPLANE_RUNTIME_RESOURCE_PATH", Text(|s| &mut s.dataplane_runtime.resource_path),
        "File with the Dataplane to register."),
    ("KUMA_DATAPLANE_RUNTIME_ENVOY_LOG_LEVEL", Text(|s| &mut s.dataplane_runtime.envoy_log_level),
        "Envoy's log level. If empty, it follows `--log-level`."),
    ("KUMA_DATAPLANE_RUNTIME_ENVOY_COMPONENT_LOG_LEVEL", Text(|s| &mut s.dataplane_runtime.envoy_component_log_level),
        "Envoy's log levels by component, such as `upstream:debug`."),
    ("KUMA_DATAPLANE_RUNTIME_ENVOY_VARIABLES", Text(|s| &mut s.dataplane_runtime.envoy_variables),
        "Additional environment variables that Envoy inherits, separated by commas. A final `*` matches any suffix."),
    ("KUMA_DATAPLANE_RUNTIME_CONFINE_ENVOY", Switch(|s| &mut s.dataplane_runtime.confine_envoy),
        "Keeps Envoy away from the credentials and the cache of `kuma-dp`, with Landlock."),
    ("KUMA_DATAPLANE_RUNTIME_LOAD_ON_DEMAND", Switch(|s| &mut s.dataplane_runtime.load_on_demand),
        "With a transparent proxy, gives Envoy a service only when the workload first uses it."),
    ("KUMA_DATAPLANE_RESOURCES_MAX_MEMORY_BYTES", Size(|s| &mut s.dataplane_runtime.max_memory_bytes),
        "Memory limit of Envoy. 0 takes that of the control group."),
    ("KUMA_DATAPLANE_RUNTIME_MAX_CONNECTIONS", Size(|s| s.dataplane_runtime.max_connections.insert(0)),
        "Maximum number of connections that Envoy accepts; 0 means no limit. If unset, it follows from the limits of files and memory."),
    ("KUMA_DATAPLANE_RUNTIME_METRICS_CERT_PATH", Text(|s| &mut s.dataplane_runtime.metrics_cert_path),
        "PEM certificate for a MeshMetric with `ProvidedTLS`."),
    ("KUMA_DATAPLANE_RUNTIME_METRICS_KEY_PATH", Text(|s| &mut s.dataplane_runtime.metrics_key_path),
        "The private key of that certificate."),
    ("KUMA_DATAPLANE_RUNTIME_DYNAMIC_CONFIGURATION_REFRESH_INTERVAL", Span(|s| &mut s.dataplane_runtime.dynamic_configuration_refresh_interval),
        NO_EFFECT),
    ("KUMA_DATAPLANE_RUNTIME_DYNAMIC_SYSTEM_CA_PATH", Text(|s| &mut s.dataplane_runtime.system_ca_path),
        "File with the CAs that verify external services. If empty, that of the operating system."),
    ("KUMA_DATAPLANE_RUNTIME_BIND_OUTBOUNDS", Switch(|s| &mut s.dataplane_runtime.bind_outbounds),
        "Binds outbound listeners to the virtual IP addresses of services, instead of relying on iptables."),
    ("KUMA_DATAPLANE_RUNTIME_IPV6_ENABLED", Switch(|s| &mut s.dataplane_runtime.ipv6_enabled),
        "Lets Envoy also listen on IPv6 addresses."),
    ("KUMA_DATAPLANE_RUNTIME_SPIRE_SUPPORTED", Switch(|s| &mut s.dataplane_runtime.spire_supported),
        "Tells the control plane that this proxy can reach a SPIRE agent."),
    ("KUMA_DATAPLANE_RUNTIME_SPIRE_SOCKET_PATH", Text(|s| &mut s.dataplane_runtime.spire_socket_path),
        "Socket of the SPIRE agent. If empty, `runtime.universal.spire.socketPath` of the control plane."),
    ("KUMA_DATAPLANE_RUNTIME_SPIRE_AGENT_USER", Text(|s| &mut s.dataplane_runtime.spire_agent_user),
        "Name or ID of the user that may own that socket below a directory such as `/tmp`, besides root and the user of the proxy."),
    ("KUMA_DNS_ENABLED", Switch(|s| &mut s.dns.enabled),
        "Runs the DNS server that resolves the names of the mesh."),
    ("KUMA_DNS_PROXY_PORT", Number(|s| &mut s.dns.proxy_port),
        "Port of the DNS server."),
    ("KUMA_DNS_MAX_FORWARDED_QUERIES", Number(|s| &mut s.dns.max_forwarded_queries),
        "Maximum number of UDP queries that wait for the resolvers of the machine."),
    ("KUMA_DNS_MAX_TCP_CONNECTIONS", Number(|s| &mut s.dns.max_tcp_connections),
        "Maximum number of TCP connections to the DNS server."),
    ("KUMA_APPLICATION_PROBE_PROXY_PORT", Number(|s| &mut s.application_probe_proxy_port),
        "Port on which probes of the kubelet are forwarded to the application. 0 disables this."),
    ("KUMA_APPLICATION_PROBES", Text(|s| &mut s.application_probes),
        "The probes that are forwarded: one path on each line, or `*` for all. The injector sets it."),
];

/// A warning for each `KUMA_*` variable of this process that is not a setting, or has no effect.
pub(crate) fn unknown_variables() -> Vec<String> {
    let known: Vec<_> = VARIABLES.iter().map(|(name, ..)| *name).collect();
    let set = input::variable_names(std::env::vars_os());
    let unread = VARIABLES.iter().filter(|(name, _, description)| *description == NO_EFFECT && set.contains(*name));
    let unread = unread.map(|(name, ..)| format!("variable {name} has no effect"));
    unread.chain(input::unknown_variables(&set, &known, super::removed::REMOVED)).collect()
}

/// Lays the environment over the settings.
///
/// # Errors
/// The first variable whose value is not of its type, named with the type that was expected.
pub(crate) fn apply(settings: &mut Settings, lookup: impl Fn(&str) -> Option<String>) -> Result<()> {
    for (name, target, _) in VARIABLES {
        let Some(value) = lookup(name) else { continue };
        let wrong = |kind: &str| anyhow!("environment variable {name}: '{value}' is not {kind}");
        match target {
            Text(field) => *field(settings) = value,
            Switch(field) => *field(settings) = boolean::parse(&value).ok_or_else(|| wrong("true or false"))?,
            Number(field) => {
                *field(settings) = value.parse().map_err(|_| wrong("a whole number from 0 to 4294967295"))?
            }
            Size(field) => *field(settings) = value.parse().map_err(|_| wrong("a whole number of 0 or more"))?,
            Span(field) => {
                *field(settings) = go_duration::parse(&value).map_err(|_| wrong("a duration such as 30s"))?
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    fn with(pairs: &[(&str, &str)]) -> Result<Settings> {
        let environment: BTreeMap<_, _> = pairs.iter().copied().collect();
        let mut settings = Settings::default();
        settings.dataplane.name = "from-flag".to_owned();
        apply(&mut settings, |name| environment.get(name).map(|v| (*v).to_owned()))?;
        Ok(settings)
    }

    #[test]
    fn environment_wins_over_flags() {
        assert_eq!(with(&[("KUMA_DATAPLANE_NAME", "a")]).unwrap().dataplane.name, "a");
        assert_eq!(with(&[("KUMA_DATAPLANE_NAME", "")]).unwrap().dataplane.name, "");
        assert_eq!(with(&[]).unwrap().dataplane.name, "from-flag");
    }

    #[test]
    fn values_are_converted_by_type() {
        let settings = with(&[
            ("KUMA_DATAPLANE_DRAIN_TIME", "1m30s"),
            ("KUMA_DNS_ENABLED", "f"),
            ("KUMA_DNS_PROXY_PORT", "5353"),
            ("KUMA_DATAPLANE_RESOURCES_MAX_MEMORY_BYTES", "5000000000"),
        ])
        .unwrap();
        assert_eq!(settings.dataplane.drain_time, Duration::from_secs(90));
        assert!(!settings.dns.enabled);
        assert_eq!(settings.dns.proxy_port, 5353);
        assert_eq!(settings.dataplane_runtime.max_memory_bytes, 5_000_000_000);
    }

    #[test]
    fn a_value_of_the_wrong_type_names_the_variable() {
        let error = with(&[("KUMA_READINESS_PORT", "")]).unwrap_err().to_string();
        assert!(error.starts_with("environment variable KUMA_READINESS_PORT"), "{error}");
    }

    #[test]
    fn no_variable_is_listed_twice() {
        let names: BTreeSet<_> = VARIABLES.iter().map(|(name, ..)| name).collect();
        assert_eq!(names.len(), VARIABLES.len());
    }

    #[test]
    fn settings_reference_is_current() {
        let mut page = "<!-- Generated from the table of variables. Do not edit. -->\n\n# Proxy settings\n\n\
            `kuma-dp run` reads these environment variables. A variable takes precedence over a \
            [flag](../cli/kuma-dp.md#kuma-dp-run), even if it is empty.\n\n| Variable | Default | Description |\n|---|---|---|\n"
            .to_owned();
        for (name, target, description) in VARIABLES {
            let defaults = &mut Settings::default();
            let default = match target {
                Text(field) => field(defaults).clone(),
                Switch(field) => field(defaults).to_string(),
                Number(field) => field(defaults).to_string(),
                // They depend on the machine.
                Size(_) => String::new(),
                Span(field) => format!("{}s", field(defaults).as_secs_f64()),
            };
            page += &format!("| `{name}` | `{default}` | {description} |\n").replace("``", "");
        }
        expect_test::expect_file!["../../../../../docs/reference/settings/kuma-dp.md"].assert_eq(&page);
    }
}
