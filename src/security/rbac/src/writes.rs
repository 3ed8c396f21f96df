//! The rights that a write needs, so that nobody grants more than they have.

use model::kinds::access_role::{AccessRole, AccessRoleBinding, AccessRule, AccessVerb};
use model::kinds::mesh_external_authorization::{AuthorizationProtocol, MeshExternalAuthorization};
use model::kinds::mesh_http_route::MeshHttpRoute;
use model::kinds::mesh_identity;
use model::kinds::mesh_rollout::{MeshRollout, RolloutPolicy, RolloutStatus};
use model::kinds::references::{is_reserved_for_tokens, is_stored_secret, source_fields};
use model::kinds::secret::{ADMIN_USER_TOKEN, ENVOY_ADMIN_CA, INTER_CP_CA, ZONE_MEMBERSHIP};
use model::kri::display_name;
use model::labels::{GATEWAY, LISTENER_ZONE_EGRESS, LISTENER_ZONE_INGRESS, WORKLOAD, ZONE};
use model::registry::{DATAPLANE, KINDS, MESH, MESH_IDENTITY, MESH_PROXY_PATCH, MESH_ROLLOUT, MESH_SUSPENSION, SECRET};
use model::{Key, Labels, Spec};
use store::State;

use crate::permissions::{AccessDenied, Permissions};
use crate::right::{Right, list_rights};
use crate::roles::{ADMIN_ROLE, list_grants};
use crate::route_scope::RouteScope;

/// The verbs of a write that creates or replaces a resource.
pub const PUT_VERBS: [AccessVerb; 2] = [AccessVerb::Create, AccessVerb::Update];

/// The labels that say which workload a proxy is, or which role it has. The template of a SPIFFE ID can read others too.
const IDENTITY_LABELS: [&str; 4] = [WORKLOAD, GATEWAY, LISTENER_ZONE_INGRESS, LISTENER_ZONE_EGRESS];

impl Permissions {
    /// Checks a right, and those that it includes.
    pub fn check_with_implied(&self, right: &Right<'_>) -> Result<(), AccessDenied> {
        self.check(right)?;
        if right.kind == Some(MESH_PROXY_PATCH) && right.verb != AccessVerb::Read {
            self.check_all_policies(right)?;
            return if right.verb == AccessVerb::Delete { Ok(()) } else { self.check_patched_secrets(right) };
        }
        if right.kind == Some(MESH) && right.verb == AccessVerb::Delete {
            return self
                .check_mesh(&right.verb, right.mesh)
                .map_err(|denied| denied.explain("because they are deleted with it"));
        }
        Ok(())
    }

    /// Checks the right to a MeshProxyPatch for every kind of policy.
    fn check_all_policies(&self, patch: &Right<'_>) -> Result<(), AccessDenied> {
        let mut policies = KINDS.iter().filter(|kind| kind.is_policy);
        let all = policies.try_for_each(|kind| self.check(&Right { kind: Some(*kind), ..patch.clone() }));
        all.map_err(|denied| denied.explain("because a MeshProxyPatch can do what any policy can"))
    }

    /// Checks that the author of a MeshProxyPatch may read the Secrets that gateways and zone egresses receive. No target is
    /// exempt, because such a proxy can have any labels, and can connect after the write.
    fn check_patched_secrets(&self, patch: &Right<'_>) -> Result<(), AccessDenied> {
        let zone = patch.target.get(ZONE).map_or(patch.zone, String::as_str);
        let why =
            "because a MeshProxyPatch can read the keys of each gateway or zone egress that it selects, now or later";
        self.check(&Right { zone, ..Right::on(AccessVerb::Read, SECRET, patch.mesh, "") })
            .map_err(|denied| denied.explain(why))
    }

    /// Checks a write: both the version in `state` and the `new` one, which is `None` for a deletion. `system_namespace` is `None`
    /// unless the store is Kubernetes.
    pub fn check_write(
        &self,
        state: &State,
        key: &Key,
        new: Option<&Spec>,
        system_namespace: Option<&str>,
    ) -> Result<(), AccessDenied> {
        if self.is_administrator() {
            return Ok(());
        }
        let stored = state.get(key).map(|stored| &stored.spec);
        let verb = match (stored, new) {
            (_, None) => AccessVerb::Delete,
            (None, Some(_)) => AccessVerb::Create,
            (Some(_), Some(_)) => AccessVerb::Update,
        };
        // The verb tells whether the resource exists, so it is only named to those who may write it in some way.
        self.check_some_verb(if new.is_some() { &PUT_VERBS } else { &[AccessVerb::Delete] }, key)?;
        let check_version = |spec: &Spec| {
            let right = Right::on_version(verb.clone(), key, spec);
            self.check_with_implied(&right)?;
            if forwards_to_local_port(spec) {
                let why = "because localPort with the protocol HTTP can send requests to any program on the machines of the proxies";
                let patch = Right { kind: Some(MESH_PROXY_PATCH), routes: RouteScope::default(), ..right };
                self.check(&patch)
                    .and_then(|()| self.check_all_policies(&patch))
                    .map_err(|denied| denied.explain(why))?;
            }
            if key.kind == MESH_SUSPENSION {
                self.check_administrator()
                    .map_err(|denied| denied.explain("because a suspension overrules the global control plane"))?;
            }
            self.check_granted(state, spec)
                .map_err(|denied| denied.explain("because nobody may grant more than they have"))?;
            let Some(rollout) = spec.get::<MeshRollout>() else { return Ok(()) };
            let staged = rollout
                .policies
                .iter()
                .try_for_each(|policy| self.check_staged(state, &key.mesh, policy, system_namespace));
            let stopped =
                rollout.stops.iter().try_for_each(|name| self.check_stopped(state, &key.mesh, name, system_namespace));
            staged.and(stopped).map_err(|denied| denied.explain("because the rollout changes that policy"))
        };
        new.map_or(Ok(()), check_version)?;
        stored.map_or(Ok(()), check_version).map_err(|denied| denied.explain("as in the stored version"))?;
        let in_effect = state.find_held(key).and_then(|held| held.in_effect.as_ref()).map(|policy| &policy.spec);
        in_effect
            .map_or(Ok(()), check_version)
            .map_err(|denied| denied.explain("as in the version that proxies run"))?;
        if key.kind == SECRET && verb == AccessVerb::Create && has_foreign_name(key) {
            return self
                .check_administrator()
                .map_err(|denied| denied.explain("because the name of this Secret is reserved"));
        }
        if key.kind == MESH && new.is_none() && state.in_mesh(SECRET, &key.name).any(|secret| is_stored_secret(secret))
        {
            self.check(&Right::on(AccessVerb::Delete, SECRET, &key.name, ""))?;
        }
        Ok(())
    }

    /// Checks a write of a Dataplane with these labels. A proxy gets the identity that they describe, so creating the Dataplane, or
    /// changing that identity, needs the same right as a token for it. `zone` is the name of this zone.
    pub fn check_identity(&self, state: &State, key: &Key, labels: &Labels, zone: &str) -> Result<(), AccessDenied> {
        let describe = |labels: &Labels| {
            let selecting = state.in_mesh(MESH_IDENTITY, &key.mesh).filter(|it| mesh_identity::selects(it, labels));
            let spiffe_ids = Vec::from_iter(selecting.map(|it| mesh_identity::spiffe_id(it, labels, zone).ok()));
            (IDENTITY_LABELS.map(|label| labels.get(label).cloned()), spiffe_ids)
        };
        if key.kind != DATAPLANE || state.get(key).is_some_and(|it| describe(&it.meta.labels) == describe(labels)) {
            return Ok(());
        }
        self.check(&Right::new(AccessVerb::GenerateDataplaneToken, &key.mesh))
            .map_err(|denied| denied.explain("because the labels of this Dataplane give its proxy a new identity"))
    }

    /// The author of a role or binding must have all its rights.
    fn check_granted(&self, state: &State, spec: &Spec) -> Result<(), AccessDenied> {
        let check_rule = |rule: &AccessRule| list_rights(rule).iter().try_for_each(|right| self.check(right));
        if let Some(AccessRole { rules }) = spec.get() {
            return rules.iter().try_for_each(check_rule);
        }
        let Some(binding) = spec.get::<AccessRoleBinding>() else { return Ok(()) };
        list_grants(state, "", binding).iter().try_for_each(|grant| {
            if grant.role == ADMIN_ROLE && grant.rule.mesh.is_empty() {
                self.check_administrator()
            } else {
                check_rule(&grant.rule)
            }
        })
    }

    /// Checks that the user may write both versions of each policy in the rollout of the global control plane with this name.
    fn check_stopped(
        &self,
        state: &State,
        mesh: &str,
        name: &str,
        system_namespace: Option<&str>,
    ) -> Result<(), AccessDenied> {
        for copy in state.in_mesh(MESH_ROLLOUT, mesh).filter(|copy| display_name(copy) == name) {
            let Some((spec, status)) = copy.spec::<MeshRollout>().zip(copy.status::<RolloutStatus>()) else { continue };
            for (policy, staged) in spec.policies.iter().zip(&status.policies) {
                // A zone stores copies under other names, in its system namespace.
                let local = RolloutPolicy { name: staged.name.clone(), namespace: None, ..policy.clone() };
                self.check_staged(state, mesh, &local, system_namespace)?;
            }
        }
        Ok(())
    }

    /// Checks the write that a rollout will make for one of its policies, and the right to the Secrets that this names.
    pub fn check_staged(
        &self,
        state: &State,
        mesh: &str,
        policy: &RolloutPolicy,
        system_namespace: Option<&str>,
    ) -> Result<(), AccessDenied> {
        let Some(key) = policy.key(mesh, system_namespace).filter(|key| key.kind.is_policy) else {
            return self.check_administrator();
        };
        match policy.spec.clone().map(|spec| key.kind.codec.admit(spec)).transpose() {
            Ok(spec) => {
                for name in spec.iter().flat_map(source_fields).filter_map(|field| field.source.secret_name()) {
                    self.check(&Right::on(AccessVerb::Read, SECRET, mesh, name))?;
                }
                self.check_write(state, &key, spec.as_ref(), system_namespace)
            }
            Err(_) => self.check_administrator(),
        }
    }
}

fn forwards_to_local_port(spec: &Spec) -> bool {
    let of_policy = spec.get::<MeshExternalAuthorization>().into_iter().flat_map(|it| &it.rules).map(|it| &it.default);
    let mut all = of_policy.chain(spec.get().into_iter().flat_map(MeshHttpRoute::list_authorizations));
    all.any(|conf| conf.local_port.is_some() && conf.protocol == AuthorizationProtocol::Http)
}

/// Whether the control plane may need the name of a Secret for itself or for another mesh. On Kubernetes, also in a zone, all Secrets and
/// GlobalSecrets share their names.
fn has_foreign_name(secret: &Key) -> bool {
    let Key { mesh, name, .. } = secret;
    let number = name.strip_prefix(&format!("dataplane-token-signing-key-{mesh}-"));
    let is_own = number.is_some_and(|it| it.parse::<u32>().is_ok())
        || name.strip_prefix("dataplane-token-revocations-") == Some(mesh);
    is_reserved_for_tokens(name) && !is_own
        || ["user-token-", "zone-token-", "kuma-"].iter().any(|prefix| name.starts_with(prefix))
        || [ADMIN_USER_TOKEN, ENVOY_ADMIN_CA, INTER_CP_CA, ZONE_MEMBERSHIP].contains(&&**name)
}
