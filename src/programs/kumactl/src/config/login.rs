//! The tokens of `kumactl login` in the configuration file.
//!
//! A provider may accept each refresh token only once, and end the sign-in if it sees one again. So a process locks the file,
//! and reads it again, before it uses or replaces the tokens.

use std::fs::File;
use std::path::PathBuf;

use anyhow::{Context, Result};
use jiff::{SignedDuration, Timestamp};
use oidc::messages::OidcTokens;

use super::{ApiServer, ConfigFile};

/// The `authType` of a control plane whose `authConf` is a [`Login`].
pub(crate) const OIDC_AUTH_TYPE: &str = "oidc";

#[derive(Clone)]
pub(crate) struct Login {
    pub(crate) id_token: String,
    pub(crate) refresh_token: Option<String>,
    renew_at: Timestamp,
}

impl From<OidcTokens> for Login {
    fn from(OidcTokens { id_token, refresh_token, renew_in_seconds, .. }: OidcTokens) -> Self {
        Self { id_token, refresh_token, renew_at: clock::now() + SignedDuration::from_secs(renew_in_seconds.into()) }
    }
}

impl Login {
    pub(crate) fn read(server: &ApiServer) -> Option<Self> {
        let get = |key: &str| server.auth_conf.get(key).cloned();
        Some(Self {
            id_token: get("idToken")?,
            refresh_token: get("refreshToken"),
            renew_at: get("renewAt")?.parse().ok()?,
        })
    }

    pub(crate) fn is_current(&self) -> bool {
        clock::now() < self.renew_at
    }

    fn write(self, server: &mut ApiServer) {
        let fields = [
            ("idToken", Some(self.id_token)),
            ("refreshToken", self.refresh_token),
            ("renewAt", Some(self.renew_at.to_string())),
        ];
        server.auth_conf = fields.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
        OIDC_AUTH_TYPE.clone_into(&mut server.auth_type);
    }
}

/// The exclusive right to the tokens of a control plane, until it is dropped.
pub(crate) struct LoginLock {
    path: PathBuf,
    name: String,
    url: String,
    _lock: File,
}

impl LoginLock {
    /// Waits for other processes.
    pub(crate) async fn acquire(server: &ApiServer) -> Result<Self> {
        let source = server.source.as_ref().context("there is no configuration file for the tokens")?;
        let failure = || format!("could not lock {} to store tokens in it", source.path.display());
        let path = source.path.canonicalize().with_context(failure)?;
        let lock = private_files::create(&path.with_added_extension("lock"), private_files::OWNER_ONLY)
            .with_context(failure)?;
        let lock = tokio::task::spawn_blocking(move || lock.lock().map(|()| lock)).await?.with_context(failure)?;
        Ok(Self { path, name: source.name.clone(), url: server.url.clone(), _lock: lock })
    }

    pub(crate) fn read(&self) -> Result<Option<Login>> {
        Ok(Login::read(self.find(&mut ConfigFile::read(&self.path)?)?))
    }

    /// Replaces or removes the tokens in one step, because other processes read the file without the lock.
    pub(crate) fn write(&self, login: Option<Login>) -> Result<()> {
        let mut file = ConfigFile::read(&self.path)?;
        let server = self.find(&mut file)?;
        match login {
            Some(login) => login.write(server),
            None => (server.auth_type, server.auth_conf) = Default::default(),
        }
        private_files::replace(&self.path, file.text()?.as_bytes())
            .with_context(|| format!("could not store the tokens in {}", self.path.display()))
    }

    fn find<'a>(&self, file: &'a mut ConfigFile) -> Result<&'a mut ApiServer> {
        let named = file.config.control_planes.iter_mut().find(|it| it.name == self.name);
        let server = named.map(|it| &mut it.coordinates.api_server).filter(|server| server.url == self.url);
        server.with_context(|| format!("the Control Plane {:?} was changed or removed meanwhile", self.name))
    }
}
