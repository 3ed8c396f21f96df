//! Which environment variables Envoy gets.
//!
//! Policies can have Envoy write variables into headers and logs (`%ENVIRONMENT(NAME)%`). Those of kuma-dp contain secrets:
//! the dataplane token, headers for collectors, and whatever else its service was started with.

use std::ffi::OsString;

/// The variables that Envoy and its libraries read, or that say where the proxy runs. A `*` stands for any ending.
const PASSED: &[&str] = &[
    // The system.
    "PATH",
    "HOME",
    "HOSTNAME",
    "TMPDIR",
    "TZ",
    "TZDIR",
    "LANG",
    "LC_*",
    "LD_*",
    "GLIBC_TUNABLES",
    "MALLOC_*",
    "TCMALLOC_*",
    // Names and certificates.
    "RES_OPTIONS",
    "LOCALDOMAIN",
    "HOSTALIASES",
    "CARES_HOSTS",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
    // Envoy, and Google's gRPC client, which connects to the control plane on Kubernetes.
    "ENVOY_*",
    "GRPC_*",
    "grpc_proxy",
    "http_proxy",
    "https_proxy",
    "no_grpc_proxy",
    "no_proxy",
    // Tracers. DD_API_KEY is not for them.
    "OTEL_RESOURCE_ATTRIBUTES",
    "DD_AGENT_HOST",
    "DD_APM_*",
    "DD_ENV",
    "DD_INSTRUMENTATION_*",
    "DD_PROPAGATION_STYLE_*",
    "DD_REMOTE_CONFIG*",
    "DD_SERVICE",
    "DD_SPAN_SAMPLING_*",
    "DD_TAGS",
    "DD_TELEMETRY_*",
    "DD_TRACE_*",
    "DD_VERSION",
    // Files with the identity of the machine in a cloud, but no keys.
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_DEFAULT_REGION",
    "AWS_EC2_METADATA_DISABLED",
    "AWS_REGION",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "GOOGLE_APPLICATION_CREDENTIALS",
    // The Pod.
    "HOST_IP",
    "INSTANCE_IP",
    "NODE_NAME",
    "POD_NAME",
    "POD_NAMESPACE",
];

/// The variables for Envoy among those of kuma-dp. `further` lists names that the operator adds, separated by commas.
pub(crate) fn for_envoy(
    variables: impl Iterator<Item = (OsString, OsString)>,
    further: &str,
) -> impl Iterator<Item = (OsString, OsString)> {
    let further: Vec<_> = further.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    variables.filter(move |(name, _)| {
        let Some(name) = name.to_str() else { return false };
        PASSED.iter().chain(&further).any(|pattern| match pattern.strip_suffix('*') {
            Some(beginning) => name.starts_with(beginning),
            None => name == *pattern,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn envoy_gets_no_secrets_of_its_agent() {
        let passed = |names: &[&str], further: &str| -> Vec<String> {
            let variables = names.iter().map(|name| (OsString::from(name), OsString::from("x")));
            for_envoy(variables, further).map(|(name, _)| name.into_string().unwrap()).collect()
        };
        let needed = ["PATH", "TZ", "ENVOY_UID", "SSL_CERT_FILE", "https_proxy", "DD_TRACE_SAMPLE_RATE", "POD_NAME"];
        assert_eq!(passed(&needed, ""), needed);
        let others = [
            "KUMA_DATAPLANE_RUNTIME_TOKEN",
            "KUMA_CONTROL_PLANE_CA_CERT",
            "OTEL_EXPORTER_OTLP_HEADERS",
            "DD_API_KEY",
            "AWS_SECRET_ACCESS_KEY",
            "AWS_SESSION_TOKEN",
            "PATH_TO_KEY",
            "DATABASE_PASSWORD",
        ];
        assert_eq!(passed(&others, ""), Vec::<String>::new());
        assert_eq!(passed(&others, "AWS_*, DD_API_KEY,"), ["DD_API_KEY", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"]);
    }
}
