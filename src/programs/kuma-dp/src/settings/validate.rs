//! Validation of the settings. One message lists all violations, each with the flag or variable to fix.

use anyhow::{Result, bail};

use super::Settings;

impl Settings {
    /// Checks the settings.
    ///
    /// # Errors
    /// Every violation, joined by `; `.
    pub(crate) fn validate(&self) -> Result<()> {
        if let removed @ ("ingress" | "egress") = self.dataplane.proxy_type.as_str() {
            bail!("invalid proxy type {removed:?}{}", model::input::kind_hint(&format!("zone-{removed}")));
        }
        let mut violations = Vec::new();
        let mut group = |name: &str, found: Vec<String>| {
            violations.extend(found.into_iter().map(|violation| format!("{name}: {violation}")));
        };
        group("control plane", self.validate_control_plane());
        group("dataplane", self.validate_dataplane());
        let mut runtime = Vec::new();
        if self.dataplane_runtime.binary_path.is_empty() {
            runtime.push("--binary-path must not be empty".to_owned());
        }
        group("Envoy", runtime);
        let mut dns = Vec::new();
        if !is_port(self.dns.proxy_port) {
            dns.push("--dns-proxy-port must be from 1 to 65535".to_owned());
        }
        group("DNS", dns);
        if !violations.is_empty() {
            bail!("configuration validation failed: {}", violations.join("; "));
        }
        let proxy_type = &self.dataplane.proxy_type;
        if proxy_type != "dataplane" {
            bail!("invalid proxy type {proxy_type:?}: --proxy-type must be dataplane");
        }
        Ok(())
    }

    fn validate_control_plane(&self) -> Vec<String> {
        let mut violations = Vec::new();
        if self.control_plane.url.split(',').any(|url| reqwest::Url::parse(url).is_err()) {
            violations.push(format!(
                "--cp-address: expected an absolute URL such as https://localhost:5678, got {:?}",
                self.control_plane.url
            ));
        }
        if self.control_plane.retry_backoff.is_zero() {
            violations.push("KUMA_CONTROL_PLANE_RETRY_BACKOFF must be positive".to_owned());
        }
        violations
    }

    fn validate_dataplane(&self) -> Vec<String> {
        let dataplane = &self.dataplane;
        let mut violations = Vec::new();
        if !self.has_resource() {
            if dataplane.proxy_type != "dataplane" {
                violations.push(format!("--proxy-type {:?} is not supported, use dataplane", dataplane.proxy_type));
            }
            if dataplane.mesh.is_empty() {
                violations.push("--mesh is required without --dataplane-file".to_owned());
            }
            if dataplane.name.is_empty() {
                violations.push("--name is required without --dataplane-file".to_owned());
            }
        }
        if dataplane.reload_drain_time.is_zero() {
            violations.push("--reload-drain-time must be positive".to_owned());
        }
        if dataplane.drain_time.is_zero() {
            violations.push("--drain-time must be positive".to_owned());
        }
        if !is_port(dataplane.readiness_port) {
            violations.push("--readiness-port must be from 1 to 65535".to_owned());
        }
        violations
    }
}

fn is_port(port: u32) -> bool {
    (1..=65535).contains(&port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_and_a_mesh_are_needed_without_a_resource() {
        let error = Settings::default().validate().unwrap_err().to_string();
        assert_eq!(
            error,
            "configuration validation failed: dataplane: --mesh is required without --dataplane-file; dataplane: \
             --name is required without --dataplane-file"
        );
        let mut settings = Settings::default();
        settings.dataplane_runtime.resource = "type: Dataplane".to_owned();
        assert!(settings.validate().is_ok());
    }
}
