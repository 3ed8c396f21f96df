//! BackendTLSPolicies, which become `tls` of the backends of routes.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::mesh_http_route::BackendTls;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::super::conditions::{
    Conditions, EntrySubject, ReferenceError, StatusEntry, find_conditions, is_own, refuse_fields, replace_entries,
};
use super::super::route_objects::{GATEWAY_GROUP, ParentObject};
use super::certificates::join_cas;
use super::objects::ObjectRef;
use super::sources::{SourceContents, SourceObject};
use crate::objects::{ObjectMeta, ServiceView, or_default};

/// The limit of the CRD, for all controllers together.
const ANCESTORS_MAX: usize = 16;

/// A BackendTLSPolicy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BackendTlsPolicyView {
    pub metadata: ObjectMeta,
    spec: TlsPolicySpec,
    #[serde(deserialize_with = "or_default")]
    status: TlsPolicyStatus,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
struct TlsPolicyStatus {
    /// One entry for each Gateway and controller.
    #[serde(default, deserialize_with = "or_default")]
    ancestors: Vec<Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct TlsPolicySpec {
    target_refs: Vec<ObjectRef>,
    validation: BackendValidation,
    options: Map<String, Value>,
    /// Fields that are not known here.
    #[serde(flatten)]
    other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct BackendValidation {
    hostname: String,
    ca_certificate_refs: Vec<ObjectRef>,
    #[serde(rename = "wellKnownCACertificates")]
    well_known: Option<String>,
    subject_alt_names: Vec<Value>,
    /// Fields that are not known here.
    #[serde(flatten)]
    other: Map<String, Value>,
}

impl BackendTlsPolicyView {
    /// The names of its Services, each with that of a port.
    pub fn list_targets(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        let services = self.spec.target_refs.iter().filter(|it| it.has_core_kind("Service"));
        services.map(|it| (&*it.name, it.section_name.as_deref()))
    }

    /// The objects that must have been read for [`BackendTlsPolicy::new`].
    pub fn list_sources(&self) -> impl Iterator<Item = SourceObject> {
        self.resolve_cas().flatten()
    }

    fn resolve_cas(&self) -> impl Iterator<Item = Result<SourceObject, ReferenceError>> {
        let local =
            self.spec.validation.ca_certificate_refs.iter().map(|it| ObjectRef { namespace: None, ..it.clone() });
        local.map(|it| SourceObject::for_ca(&it, &self.metadata.namespace, "InvalidKind"))
    }

    /// The smaller one has precedence.
    fn rank(&self) -> impl Ord {
        (&self.metadata.creation_timestamp, &self.metadata.name)
    }
}

/// A BackendTLSPolicy with the content of its CAs.
#[derive(Clone, Debug)]
pub struct BackendTlsPolicy {
    pub(in crate::controllers::gateway_api) object: Arc<BackendTlsPolicyView>,
    /// With an error, the requests for its Services fail.
    pub(in crate::controllers::gateway_api) tls: Result<BackendTls, ReferenceError>,
    unresolved: Option<ReferenceError>,
}

/// The policy for a port of a Service, or for its only port. One that names the port wins, and then the oldest.
pub(in crate::controllers::gateway_api) fn find_tls_policy<'a>(
    policies: &'a [BackendTlsPolicy],
    (namespace, service): (&str, &str),
    port: Option<&str>,
) -> Option<&'a BackendTlsPolicy> {
    let local = policies.iter().filter(|it| it.object.metadata.namespace == namespace);
    let targets = local.flat_map(|policy| policy.object.list_targets().map(move |target| (policy, target)));
    let matching =
        targets.filter(|(_, (name, section))| *name == service && section.zip(port).is_none_or(|(a, b)| a == b));
    matching.min_by_key(|&(policy, (_, section))| (section.is_none(), policy.object.rank())).map(|(policy, _)| policy)
}

impl BackendTlsPolicy {
    pub fn new(object: &Arc<BackendTlsPolicyView>, sources: &SourceContents) -> Self {
        let (cas, unresolved) =
            join_cas(object.resolve_cas().map(|it| it?.look_up(sources, "InvalidCACertificateRef")));
        Self { object: Arc::clone(object), tls: convert(&object.spec, cas, unresolved.as_ref()), unresolved }
    }

    /// Its new `status.ancestors`; `None` if it has them already. `gateways` have routes to its `services`, and `neighbors` are the
    /// policies of its namespace.
    pub fn update_ancestors(
        &self,
        gateways: &BTreeSet<(String, String)>,
        services: &[&ServiceView],
        neighbors: &[&BackendTlsPolicyView],
        now: &str,
    ) -> Option<Vec<Value>> {
        let refusal = self.tls.clone().err().or_else(|| self.find_target_error(services, neighbors));
        let stored = &self.object.status.ancestors;
        let room = ANCESTORS_MAX.saturating_sub(stored.iter().filter(|it| !is_own(it)).count());
        let own = gateways.iter().take(room).map(|(namespace, name)| {
            let gateway = EntrySubject::AncestorRef(ParentObject {
                group: Some(GATEWAY_GROUP.to_owned()),
                kind: Some("Gateway".to_owned()),
                namespace: Some(namespace.clone()),
                name: name.clone(),
                ..ParentObject::default()
            });
            let new = Conditions {
                previous: &find_conditions(stored, &gateway),
                generation: self.object.metadata.generation,
                now,
            };
            let conditions = new.complete(vec![
                new.true_unless("Accepted", refusal.as_ref()),
                new.true_unless("ResolvedRefs", self.unresolved.as_ref()),
            ]);
            StatusEntry::new(gateway, conditions)
        });
        replace_entries(stored, own)
    }

    fn find_target_error(
        &self,
        services: &[&ServiceView],
        neighbors: &[&BackendTlsPolicyView],
    ) -> Option<ReferenceError> {
        self.object.list_targets().find_map(|target @ (name, section)| {
            let mut ports = services.iter().filter(|it| it.metadata.name == name).flat_map(|it| &it.spec.ports);
            if !ports.any(|port| section.is_none_or(|it| it == port.section_name())) {
                return Some(ReferenceError::new(
                    "TargetNotFound",
                    format!("the Service {name:?} or its port does not exist"),
                ));
            }
            let older = neighbors
                .iter()
                .find(|it| it.rank() < self.object.rank() && it.list_targets().any(|other| other == target))?;
            Some(ReferenceError::new(
                "Conflicted",
                format!("the policy {:?} has precedence for the Service {name:?}", older.metadata.name),
            ))
        })
    }
}

fn convert(
    spec: &TlsPolicySpec,
    ca_certificates: Option<String>,
    unresolved: Option<&ReferenceError>,
) -> Result<BackendTls, ReferenceError> {
    let own = &spec.validation;
    for (path, fields) in [("spec", &spec.other), ("spec.options", &spec.options), ("spec.validation", &own.other)] {
        refuse_fields(path, fields).map_err(|why| ReferenceError::new("Invalid", why.message))?;
    }
    if let Some(error) = unresolved.filter(|_| ca_certificates.is_none()) {
        return Err(ReferenceError::new("NoValidCACertificate", &error.message));
    }
    if ca_certificates.is_none() && own.well_known.as_deref() != Some("System") {
        return Err(ReferenceError::new("Invalid", "spec.validation.wellKnownCACertificates: must be System"));
    }
    let names = own.subject_alt_names.iter().map(|it| Some(it.get("hostname").or(it.get("uri"))?.as_str()?.to_owned()));
    let subject_alt_names = names.collect::<Option<_>>().ok_or_else(|| {
        ReferenceError::new("Invalid", "spec.validation.subjectAltNames: must have the type Hostname or URI")
    })?;
    Ok(BackendTls { hostname: own.hostname.clone(), subject_alt_names, ca_certificates })
}
