//! Finds the default resources that are missing.

use std::sync::Arc;

use anyhow::{Result, anyhow};
use controllers::mesh_defaults::{DefaultPolicies, MeshChange, build_signing_key, lacks_signing_key};
use identity::token::{KeyRing, SigningKey, UserClaims, issue_long_lived, latest_signing_key};
use identity::user::ADMIN;
use identity::x509::{CertificateSubject as Authority, generate_authority};
use join_server::MemberLedger;
use model::defaults::hostname_generators;
use model::kinds::config::{CLUSTER_ID_RECORD, IMPORTED_AT, Record, RecordFormat};
use model::kinds::mesh::Mesh;
use model::kinds::secret::{ADMIN_USER_TOKEN, ENVOY_ADMIN_CA, INTER_CP_CA, Secret};
use model::kinds::zone::Zone;
use model::labels::Site;
use model::registry::{CONFIG, GLOBAL_SECRET, HOSTNAME_GENERATOR, MESH, ZONE};
use model::{Key, Labels, Spec};
use store::{Put, State, StatusChange};

use super::keys::Keys;
use crate::plaintext_tokens;
use crate::settings::{Mode, Settings};

const DEFAULT_MESH: &str = "default";

/// How many keys are generated at the same time.
const KEYS_AT_A_TIME: usize = 8;

/// Missing resources that nobody needs at once: the signing key of zone tokens.
pub(super) fn build_deferred(state: &State, settings: &Settings, ahead: &Arc<Keys>) -> Result<Vec<Put>> {
    let mut missing = Missing::new(state, settings, ahead);
    if !settings.site().is_federated_zone() {
        missing.zone_key();
    }
    make_keys(missing.keys)
}

/// All other missing resources.
pub(super) fn build_required(state: &State, settings: &Settings, ahead: &Arc<Keys>) -> Result<Vec<Put>> {
    let mut missing = Missing::new(state, settings, ahead);
    let is_global = settings.mode == Mode::Global;
    let federated = settings.site().is_federated_zone();
    if is_unused(state) {
        // It comes first, because Kubernetes may store only the beginning of a transaction.
        missing.put_record(&plaintext_tokens::MARKER, || true)?;
    }
    if !is_global {
        missing.authority(ENVOY_ADMIN_CA, Authority::ENVOY_ADMIN);
    }
    missing.authority(INTER_CP_CA, Authority::INTER_CP);
    if let Mode::Zone { name, .. } = &settings.mode {
        missing.put(Key::global(ZONE, name), || Ok(Spec::from_typed(Zone::default())?))?;
    }
    missing.put_record(&MemberLedger::RECORD, MemberLedger::generate)?;
    if !federated {
        missing.put_record(&CLUSTER_ID_RECORD, || uuid::Uuid::new_v4().to_string())?;
        let default_mesh = Spec::from_typed(Mesh { mode: Some(settings.new_mesh_mode.clone()), ..Mesh::default() })?;
        if settings.own_namespace().is_none() {
            missing.meshes((!settings.skip_mesh_creation).then_some(default_mesh))?;
        } else if !settings.skip_mesh_creation {
            // On Kubernetes, `kubernetes::mesh_defaults` creates the resources of every mesh.
            missing.put(Key::global(MESH, DEFAULT_MESH), || Ok(default_mesh))?;
        }
    }
    if !settings.skip_hostname_generators {
        for generator in hostname_generators(&missing.site) {
            // Only the labels that Kuma gives them: others would become part of their identifier.
            let key = Key::global(HOSTNAME_GENERATOR, &settings.stored_name(HOSTNAME_GENERATOR, generator.name));
            if state.get(&key).is_none() {
                missing.puts.push(put(key, generator.labels, Spec::from_typed(generator.spec)?));
            }
        }
    }
    if is_global {
        // The first thing that its operator needs is a token for a zone.
        missing.zone_key();
    }
    missing.user_key(settings.api.bootstrap_admin_token)?;
    let Missing { mut puts, keys, .. } = missing;
    puts.extend(make_keys(keys)?);
    Ok(puts)
}

/// Whether no control plane has run on this store, and nothing was imported from one.
fn is_unused(state: &State) -> bool {
    // An empty PostgreSQL database counts as imported too.
    let is_imported = state.get(&Key::global(CONFIG, IMPORTED_AT)).is_some() && state.count(MESH) > 0;
    let traces = [Key::global(GLOBAL_SECRET, INTER_CP_CA), MemberLedger::RECORD.key()];
    !is_imported && traces.iter().all(|key| state.get(key).is_none())
}

/// Generates a key and its resource. Takes most of a second.
type MakeKey = Box<dyn FnOnce() -> Result<Vec<Put>> + Send>;

/// Generates all keys, some of them in parallel.
fn make_keys(keys: Vec<MakeKey>) -> Result<Vec<Put>> {
    let mut puts = Vec::new();
    let mut left = keys.into_iter();
    loop {
        let some: Vec<MakeKey> = left.by_ref().take(KEYS_AT_A_TIME).collect();
        if some.is_empty() {
            return Ok(puts);
        }
        let made = std::thread::scope(|scope| {
            let threads: Vec<_> = some.into_iter().map(|make| scope.spawn(make)).collect();
            threads.into_iter().map(std::thread::ScopedJoinHandle::join).collect::<Vec<_>>()
        });
        for made in made {
            puts.extend(made.map_err(|_| anyhow!("a thread that generated a key panicked"))??);
        }
    }
}

fn put(key: Key, labels: Labels, spec: Spec) -> Put {
    Put { key, labels, spec, status: StatusChange::Keep, owner: None, times: None }
}

struct Missing<'a> {
    state: &'a State,
    ahead: Arc<Keys>,
    site: Site,
    puts: Vec<Put>,
    keys: Vec<MakeKey>,
}

impl<'a> Missing<'a> {
    fn new(state: &'a State, settings: &Settings, ahead: &Arc<Keys>) -> Self {
        Self { state, ahead: Arc::clone(ahead), site: settings.site(), puts: Vec::new(), keys: Vec::new() }
    }

    /// Adds a resource without labels if it is missing.
    fn put(&mut self, key: Key, spec: impl FnOnce() -> Result<Spec>) -> Result<()> {
        if self.state.get(&key).is_none() {
            self.puts.push(put(key, Labels::new(), spec()?));
        }
        Ok(())
    }

    fn put_record<T, F: RecordFormat<T>>(&mut self, record: &Record<T, F>, value: impl FnOnce() -> T) -> Result<()> {
        self.put(record.key(), || Ok(record.encode(&value())?))
    }

    fn authority(&mut self, name: &str, subject: Authority<'static>) {
        let key = Key::global(GLOBAL_SECRET, name);
        if self.state.get(&key).is_none() {
            self.keys.push(Box::new(move || {
                let pair = generate_authority(subject, clock::now())?;
                Ok(vec![put(key, Labels::new(), Spec::from_typed(Secret::new(pair.to_bundle()))?)])
            }));
        }
    }

    /// The default mesh with this spec and its resources, and a signing key for each mesh without one.
    fn meshes(&mut self, default_spec: Option<Spec>) -> Result<()> {
        let state = self.state;
        let default = Key::global(MESH, DEFAULT_MESH);
        if let Some(spec) = default_spec.filter(|_| state.get(&default).is_none()) {
            self.put(default, || Ok(spec.clone()))?;
            self.mesh_key(DEFAULT_MESH);
            let defaults = DefaultPolicies { mesh: DEFAULT_MESH, spec: Some(&spec), namespace: None };
            self.puts.extend(defaults.follow(MeshChange::Created, state, &self.site)?.puts);
        }
        state.list_kind(MESH).for_each(|mesh| self.mesh_key(&mesh.key.name));
        Ok(())
    }

    fn mesh_key(&mut self, mesh: &str) {
        if lacks_signing_key(self.state, mesh) {
            let mesh = mesh.to_owned();
            let ahead = Arc::clone(&self.ahead);
            self.keys.push(Box::new(move || Ok(vec![build_signing_key(&mesh, &ahead.take()?)?])));
        }
    }

    fn zone_key(&mut self) {
        if matches!(self.newest_key(&KeyRing::Zone), Ok(None)) {
            let key = KeyRing::Zone.secret("1");
            let ahead = Arc::clone(&self.ahead);
            self.keys.push(Box::new(move || Ok(vec![new_signing_key(key, &ahead)?.0])));
        }
    }

    /// The signing key of user tokens, and the admin token.
    fn user_key(&mut self, with_admin_token: bool) -> Result<()> {
        let token = Key::global(GLOBAL_SECRET, ADMIN_USER_TOKEN);
        let lacks_token = with_admin_token && self.state.get(&token).is_none();
        match self.newest_key(&KeyRing::User) {
            Ok(Some(key)) if lacks_token => self.puts.push(admin_token(token, &key)?),
            Ok(Some(_)) | Err(Unreadable) => {}
            Ok(None) => {
                let secret = KeyRing::User.secret("1");
                let ahead = Arc::clone(&self.ahead);
                self.keys.push(Box::new(move || {
                    let (written, key) = new_signing_key(secret, &ahead)?;
                    let token = lacks_token.then(|| admin_token(token, &key)).transpose()?;
                    Ok(std::iter::once(written).chain(token).collect())
                }));
            }
        }
        Ok(())
    }

    /// The newest key in a series of global secrets; `None` if there is none.
    fn newest_key(&self, ring: &KeyRing) -> Result<Option<SigningKey>, Unreadable> {
        match latest_signing_key(ring, self.state.list_kind(GLOBAL_SECRET).map(|secret| &**secret)) {
            Ok(key) => Ok(Some(key)),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => {
                tracing::warn!(%error, prefix = ring.prefix(), "the newest signing key cannot be read");
                Err(Unreadable)
            }
        }
    }
}

/// The newest key exists but cannot be read.
struct Unreadable;

/// A new signing key with number 1, and the secret for it.
fn new_signing_key(secret: Key, ahead: &Keys) -> Result<(Put, SigningKey)> {
    let key = ahead.take()?;
    let spec = Spec::from_typed(Secret::new(key.to_pem()?))?;
    Ok((put(secret, Labels::new(), spec), SigningKey { id: "1".to_owned(), key }))
}

fn admin_token(secret: Key, signing_key: &SigningKey) -> Result<Put> {
    let claims = UserClaims { name: ADMIN.to_owned(), groups: Some(vec![ADMIN.to_owned()]) };
    let token = issue_long_lived(&claims, signing_key, clock::now())?;
    Ok(put(secret, Labels::new(), Spec::from_typed(Secret::new(token))?))
}

#[cfg(test)]
mod tests {
    use store::Txn;

    use super::*;

    #[test]
    fn an_empty_database_is_unused_although_it_is_marked_as_imported() {
        let mut state = State::new();
        for (key, expected) in [(Key::global(CONFIG, IMPORTED_AT), true), (Key::global(MESH, "default"), false)] {
            let spec = (key.kind.codec.decode)(serde_json::json!({})).unwrap();
            state.apply(&Txn::new().put(key, Labels::new(), spec), model::Timestamp::UNIX_EPOCH, 1).unwrap();
            assert_eq!(is_unused(&state), expected);
        }
    }
}
