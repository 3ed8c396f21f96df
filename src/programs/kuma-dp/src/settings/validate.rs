//! What settings must satisfy; all violations of one start in one message, in Kuma's words.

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
            violations.extend(found.into_iter().map(|violation| format!(".{name} is not valid: {violation}")));
        };
        group("ControlPlane", self.validate_control_plane());
        group("Dataplane", self.validate_dataplane());
        let mut runtime = Vec::new();
        if self.dataplane_runtime.binary_path.is_empty() {
            runtime.push(".BinaryPath must be non-empty".to_owned());
        }
        group("DataplaneRuntime", runtime);
        let mut dns = Vec::new();
        if !is_port(self.dns.proxy_port) {
            dns.push(".ProxyPort has to be in (0, 65535] range".to_owned());
        }
        group("DNS", dns);
        if !violations.is_empty() {
            bail!("configuration validation failed: {}", violations.join("; "));
        }
        let proxy_type = &self.dataplane.proxy_type;
        if proxy_type != "dataplane" {
            bail!("invalid proxy type {proxy_type:?}");
        }
        Ok(())
    }

    fn validate_control_plane(&self) -> Vec<String> {
        let mut violations = Vec::new();
        if self.control_plane.url.split(',').any(|url| reqwest::Url::parse(url).is_err()) {
            violations.push(format!(
                ".Url is not valid: expected an absolute URL as https://localhost:5678, got {:?}",
                self.control_plane.url
            ));
        }
        if self.control_plane.retry_backoff.is_zero() {
            violations.push(".Retry is not valid: .Backoff must be a positive duration".to_owned());
        }
        violations
    }

    fn validate_dataplane(&self) -> Vec<String> {
        let dataplane = &self.dataplane;
        let mut violations = Vec::new();
        if !self.has_resource() {
            if dataplane.proxy_type != "dataplane" {
                violations.push(format!(".ProxyType {:?} is not supported", dataplane.proxy_type));
            }
            if dataplane.mesh.is_empty() {
                violations.push(".Mesh must be non-empty".to_owned());
            }
            if dataplane.name.is_empty() {
                violations.push(".Name must be non-empty".to_owned());
            }
        }
        if dataplane.reload_drain_time.is_zero() {
            violations.push("--reload-drain-time must be positive".to_owned());
        }
        if dataplane.drain_time.is_zero() {
            violations.push(".DrainTime must be positive".to_owned());
        }
        if !is_port(dataplane.readiness_port) {
            violations.push(".ReadinessPort has to be in (0, 65535] range".to_owned());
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
            "configuration validation failed: .Dataplane is not valid: .Mesh must be non-empty; .Dataplane is not \
             valid: .Name must be non-empty"
        );
        let mut settings = Settings::default();
        settings.dataplane_runtime.resource = "type: Dataplane".to_owned();
        assert!(settings.validate().is_ok());
    }
}
