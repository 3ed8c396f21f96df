//! The configuration on disk.

use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::{Config, ConfigSource};
use crate::cli::GlobalFlags;

/// What is shown in place of a credential.
const HIDDEN: &str = "[redacted]";

/// A loaded configuration and its path.
#[derive(Clone, Debug)]
pub(crate) struct ConfigFile {
    pub(crate) config: Config,
    /// `None` with `--no-config`.
    path: Option<PathBuf>,
}

impl ConfigFile {
    /// Loads the configuration. If the file does not exist, it is created.
    ///
    /// # Errors
    /// If the file cannot be read, created or parsed.
    pub(crate) fn load(flags: &GlobalFlags) -> Result<Self> {
        if flags.no_config {
            return Ok(Self { config: Config::local(), path: None });
        }
        let path = if flags.config_file.is_empty() {
            let home = std::env::var_os("HOME").context("HOME is not set: pass --config-file")?;
            Path::new(&home).join(".kumactl").join("config")
        } else {
            PathBuf::from(&flags.config_file)
        };
        let exists = path
            .try_exists()
            .with_context(|| format!("Failed to access configuration file {:?}", path.display().to_string()))?;
        if !exists {
            let file = Self { config: Config::local(), path: Some(path) };
            file.save()?;
            return Ok(file);
        }
        Self::read(&path)
    }

    pub(super) fn read(path: &Path) -> Result<Self> {
        let text = private_files::check(path)
            .and_then(|()| text_files::read(path))
            .with_context(|| format!("Failed to read configuration from file {:?}", path.display().to_string()))?;
        let mut config = parse(&text)
            .with_context(|| format!("Failed to parse configuration from file {:?}", path.display().to_string()))?;
        for control_plane in &mut config.control_planes {
            let source = ConfigSource { path: path.to_owned(), name: control_plane.name.clone() };
            control_plane.coordinates.api_server.source = Some(source);
        }
        Ok(Self { config, path: Some(path.to_owned()) })
    }

    /// Writes the configuration.
    ///
    /// # Errors
    /// If the directory or the file cannot be written.
    pub(crate) fn save(&self) -> Result<()> {
        let Some(path) = &self.path else { return Ok(()) };
        if let Some(dir) = path.parent() {
            std::fs::DirBuilder::new()
                .recursive(true)
                .mode(0o755)
                .create(dir)
                .with_context(|| format!("Failed to create a directory {:?}", dir.display().to_string()))?;
        }
        self.text()
            .and_then(|text| private_files::write(path, text.as_bytes()))
            .with_context(|| format!("Failed to write configuration into file {:?}", path.display().to_string()))
    }

    /// The configuration as YAML for a terminal. Headers are hidden too, because they are mostly the credentials for a
    /// proxy.
    pub(crate) fn text_without_credentials(mut self) -> std::io::Result<String> {
        for control_plane in &mut self.config.control_planes {
            let server = &mut control_plane.coordinates.api_server;
            let headers = server.headers.iter_mut().map(|header| &mut header.value);
            for value in server.auth_conf.values_mut().chain(headers) {
                HIDDEN.clone_into(value);
            }
        }
        self.text()
    }

    /// The configuration as YAML.
    pub(super) fn text(&self) -> std::io::Result<String> {
        Ok(model::yaml::to_string(&serde_json::to_value(&self.config).map_err(std::io::Error::other)?))
    }
}

fn parse(text: &str) -> Result<Config> {
    match model::yaml::parse(text)?.to_json(&model::schema::Schema::for_type::<Config>())? {
        Value::Null => Ok(Config::default()),
        value => Ok(serde_json::from_value(value)?),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn flags(path: &Path) -> GlobalFlags {
        GlobalFlags {
            config_file: path.display().to_string(),
            context: String::new(),
            log_level: "off".to_owned(),
            no_config: false,
            api_timeout: std::time::Duration::ZERO,
            now: None,
        }
    }

    #[test]
    fn a_missing_file_is_created_private_with_the_default() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new").join("config");
        let file = ConfigFile::load(&flags(&path)).unwrap();
        assert_eq!(file.config, Config::local());
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(ConfigFile::load(&flags(&path)).unwrap().text().unwrap(), file.text().unwrap());
    }

    #[test]
    fn snake_case_and_unknown_fields_are_taken() {
        let text =
            "control_planes:\n- name: a\n  coordinates: {api_server: {url: http://a, skip_verify: true}}\nx: 1\n";
        let config = parse(text).unwrap();
        assert!(config.control_planes[0].coordinates.api_server.skip_verify);
    }

    #[test]
    fn no_credential_is_shown() {
        let server = "{url: 'https://a', headers: [{key: x-key, value: secret}], \
            authConf: {token: secret, refreshToken: secret}}";
        let config = parse(&format!("controlPlanes: [{{name: a, coordinates: {{apiServer: {server}}}}}]")).unwrap();
        let text = ConfigFile { config, path: None }.text_without_credentials().unwrap();
        assert!(!text.contains("secret") && text.contains("https://a") && text.contains("x-key"), "{text}");
        assert_eq!(text.matches(HIDDEN).count(), 3, "{text}");
    }

    #[test]
    fn a_broken_file_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config");
        std::fs::write(&path, "contexts: 1\n").unwrap();
        let error = ConfigFile::load(&flags(&path)).unwrap_err().to_string();
        assert!(error.starts_with("Failed to parse configuration from file"), "{error}");
    }
}
