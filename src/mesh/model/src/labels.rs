//! Labels: the keys that have a meaning, the computed ones, and what writers may set.

pub(crate) mod keys;
mod reserved;
mod site;
pub mod topology;

pub use keys::*;
pub use reserved::{COMPUTED, check_known, check_owned, is_set_by_controller};
pub use site::Site;

use serde::Deserialize;
use serde::de::IgnoredAny;
use sha2::{Digest, Sha256};

use crate::descriptor::{Form, KdsFlags, Kind, Scope};
use crate::identifiers::names::{dns_1035_label, dns_1123_subdomain};
use crate::kinds::dataplane::{Dataplane, ListenerType};
use crate::kinds::target_ref::{RefKind, TargetRef};
use crate::meta::Labels;
use crate::resource::{Resource, Spec};
use crate::violation::Violations;

/// Whether a key belongs to Kuma.
pub fn is_reserved(key: &str) -> bool {
    key.starts_with("kuma.io/") || key.starts_with("k8s.kuma.io/")
}

/// Whether a resource with these labels stands for a machine or its service, also if the zone runs on Kubernetes.
pub fn is_universal(labels: &Labels) -> bool {
    labels.get(ENV).is_some_and(|environment| environment == "universal")
}

/// A write without [`APPLY_SET`] leaves a resource in its set. An empty value takes it out.
pub fn keep_apply_set(labels: &mut Labels, stored: Option<&Labels>) {
    let set = labels.remove(APPLY_SET).or_else(|| stored?.get(APPLY_SET).cloned());
    labels.extend(set.filter(|name| !name.is_empty()).map(|name| (APPLY_SET.to_owned(), name)));
}

/// A Kubernetes namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Namespace<'a> {
    pub name: &'a str,
    /// Whether it is the control plane's own.
    pub is_system: bool,
}

/// A resource whose labels are computed.
#[derive(Clone, Debug)]
pub struct LabelSubject<'a> {
    pub kind: Kind,
    pub spec: &'a Spec,
    /// Its mesh, empty for global kinds.
    pub mesh: &'a str,
    /// Its display name.
    pub display_name: &'a str,
    /// Its namespace; `None` on Universal.
    pub namespace: Option<Namespace<'a>>,
    /// Service account of its Pod, when known.
    pub service_account: Option<&'a str>,
    /// Workload of its Pod, when known.
    pub workload: Option<&'a str>,
    /// Whether the writer is trusted with resources of the other side.
    pub privileged: bool,
}

impl<'a> LabelSubject<'a> {
    /// A resource on Universal.
    pub fn new(kind: Kind, spec: &'a Spec, mesh: &'a str, display_name: &'a str) -> Self {
        Self {
            kind,
            spec,
            mesh,
            display_name,
            namespace: None,
            service_account: None,
            workload: None,
            privileged: false,
        }
    }
}

/// A policy whose `to` items have different roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it's not allowed to mix producer and consumer items in the same policy")]
pub struct MixedRoles;

/// The labels that a resource is stored with, given those that its writer set.
///
/// # Errors
/// [`MixedRoles`], for policies on Kubernetes.
pub fn compute(given: &Labels, subject: &LabelSubject<'_>, site: &Site) -> Result<Labels, MixedRoles> {
    let mut labels = given.clone();
    let is_local = site.is_origin_of(given);
    if subject.privileged && !is_local {
        return Ok(labels);
    }
    let mut set = |key: &str, value: &str| labels.insert(key.to_owned(), value.to_owned());
    set(DISPLAY_NAME, subject.display_name);
    set(ORIGIN, site.origin());
    let mut set_if_absent = |key: &str, value: &str| {
        labels.insert_if_absent(key, value);
    };
    if subject.kind.scope == Scope::Mesh {
        set_if_absent(MESH, if subject.mesh.is_empty() { "default" } else { subject.mesh });
    }
    if let Site::Zone { name, kubernetes, .. } = site {
        if subject.kind.kds.has(KdsFlags::PROVIDED_BY_ZONE) {
            set_if_absent(ZONE, name);
            set_if_absent(ENV, if *kubernetes { "kubernetes" } else { "universal" });
        }
        if let Some(namespace) = subject.namespace.filter(|_| *kubernetes && is_local) {
            set_if_absent(NAMESPACE, namespace.name);
        }
    }
    if subject.kind.is_policy && is_local {
        labels.insert(POLICY_ROLE.to_owned(), role(subject.spec, subject.namespace)?.to_owned());
    }
    if let Some(dataplane) = subject.spec.get::<Dataplane>() {
        labels.remove(PROXY_TYPE);
        for (key, kind) in
            [(LISTENER_ZONE_INGRESS, ListenerType::ZoneIngress), (LISTENER_ZONE_EGRESS, ListenerType::ZoneEgress)]
        {
            if dataplane.has_listener(kind) {
                labels.insert(key.to_owned(), ENABLED.to_owned());
            } else {
                labels.remove(key);
            }
        }
    }
    for (key, value) in [(SERVICE_ACCOUNT, subject.service_account), (WORKLOAD, subject.workload)] {
        if let Some(value) = value.filter(|value| !value.is_empty()) {
            labels.insert(key.to_owned(), value.to_owned());
        }
    }
    Ok(labels)
}

/// The parts of a policy that decide its role.
#[derive(Default, Deserialize)]
#[serde(default)]
struct PolicyParts {
    to: Vec<ToItem>,
    rules: Vec<IgnoredAny>,
    default: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ToItem {
    #[serde(default)]
    target_ref: TargetRef,
}

/// The role of a policy: `system`, `producer`, `consumer` or `workload-owner`.
///
/// # Errors
/// [`MixedRoles`] when its `to` items disagree.
pub fn role(spec: &Spec, namespace: Option<Namespace<'_>>) -> Result<&'static str, MixedRoles> {
    let Some(namespace) = namespace.filter(|namespace| !namespace.is_system) else { return Ok("system") };
    let parts: PolicyParts = serde_json::from_str(spec.json()).unwrap_or_default();
    let items = parts.to;
    // What is not in `to` is about the selected proxies themselves, so they must be the author's own.
    if items.is_empty() || !parts.rules.is_empty() || parts.default.is_some() {
        return Ok("workload-owner");
    }
    let producers = items.iter().filter(|item| is_producer(&item.target_ref, namespace.name)).count();
    match producers {
        0 => Ok("consumer"),
        n if n == items.len() => Ok("producer"),
        _ => Err(MixedRoles),
    }
}

fn is_producer(target: &TargetRef, namespace: &str) -> bool {
    matches!(target.kind, RefKind::MeshService | RefKind::MeshHttpRoute)
        && target.label(DISPLAY_NAME).is_some()
        && target.labels.iter().flatten().all(|(key, _)| key == DISPLAY_NAME || key == NAMESPACE)
        && target.label(NAMESPACE).is_none_or(|value| value == namespace)
}

/// The label by which the MeshHTTPRoutes of an HTTPRoute are found. Its value begins with the namespace and `_`.
pub const HTTP_ROUTE_OWNER: &str = "gateways.kuma.io/gateway.networking.k8s.io-owner";
/// When the HTTPRoute or GRPCRoute of a MeshHTTPRoute was created, in nanoseconds since 1970. The older route wins a tie.
pub const ROUTE_CREATION_TIME: &str = "gateways.kuma.io/route-creation-timestamp";
/// How much of the namespace and name of the HTTPRoute that label keeps, in bytes.
pub const HTTP_ROUTE_OWNER_LEN_MAX: usize = 54;

/// A namespace as it stands in [`HTTP_ROUTE_OWNER`], which also says whose limits a route counts against. One that would be cut
/// ends in a hash, after a dot, which no namespace has.
pub fn short_namespace(namespace: &str) -> String {
    if namespace.len() < HTTP_ROUTE_OWNER_LEN_MAX {
        return namespace.to_owned();
    }
    let hash = Sha256::digest(namespace).first_chunk().copied().map_or(0, u128::from_be_bytes);
    format!("{namespace:.20}.{hash:032x}")
}

/// The namespace of the HTTPRoute that a policy with the role `system` was made of. Other policies can have any such label.
pub fn namespace_of_http_route(labels: &Labels) -> Option<&str> {
    labels.get(HTTP_ROUTE_OWNER)?.split('_').next()
}

/// `namespace_name` of the Gateway API route that a policy was made of, and whether it is a GRPCRoute. In
/// [`HTTP_ROUTE_OWNER`], a separator for the kind and a hash of 8 digits follow the name.
pub fn gateway_route(labels: &Labels) -> Option<(&str, bool)> {
    let owner = labels.get(HTTP_ROUTE_OWNER)?;
    let (name, suffix) = owner.split_at_checked(owner.len().checked_sub(9)?)?;
    Some((name, suffix.starts_with('.')))
}

/// Checks the number and the size of labels. Those of a Dataplane are copied into each of its endpoints.
pub fn check_size(labels: &Labels) -> Violations {
    const COUNT_MAX: usize = 128;
    const LEN_MAX: usize = 8192;
    let mut violations = Violations::new();
    if labels.len() > COUNT_MAX || labels.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>() > LEN_MAX {
        violations.add("labels", format!("must be at most {COUNT_MAX}, with at most {LEN_MAX} bytes together"));
    }
    violations
}

pub(crate) fn field(key: &str) -> String {
    format!("labels[{key:?}]")
}

/// Whether this side may write or delete a resource with these labels.
pub fn check_writable_origin(kind: Kind, labels: &Labels, site: &Site) -> Violations {
    let mut violations = Violations::new();
    let origin = labels.get(ORIGIN).map(String::as_str);
    match site {
        Site::Global if origin.is_some_and(|origin| origin != ORIGIN_GLOBAL) => {
            violations.add(field(ORIGIN), "the origin label must be set to 'global'");
        }
        Site::Zone { federated: true, .. } if kind.form == Form::Spec && !site.is_origin_of(labels) => {
            violations.add(field(ORIGIN), "the origin label must be set to 'zone'");
        }
        Site::Global | Site::Zone { .. } => {}
    }
    violations
}

/// What is wrong with the workload label of a Universal Dataplane.
pub fn check_workload(labels: &Labels, site: &Site) -> Violations {
    let mut violations = Violations::new();
    if let Some(workload) = labels.get(WORKLOAD).filter(|workload| !workload.is_empty()) {
        let messages = dns_1035_label(workload);
        if *site == Site::Global {
            violations.add(field(WORKLOAD), "not allowed on Global control plane");
        } else if !messages.is_empty() {
            violations.add(
                field(WORKLOAD),
                format!(
                    "must be a valid DNS-1035 label (at most 63 characters, matching regex [a-z]([-a-z0-9]*[a-z0-9])?): {}",
                    messages.join("; ")
                ),
            );
        }
    }
    violations
}

const KEY_CHARACTERS: &str = "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')";
const VALUE_CHARACTERS: &str = "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')";
const PART_LEN_MAX: usize = 63;

fn is_label_text(text: &str) -> bool {
    let bytes = text.as_bytes();
    let ends = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    ends(bytes.first())
        && ends(bytes.last())
        && bytes.iter().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

/// What is wrong with the keys and values of labels, by Kubernetes' rules.
pub fn check_syntax(labels: &Labels) -> Violations {
    let mut violations = Violations::new();
    for (key, value) in labels {
        for message in key_violations(key).into_iter().chain(value_violations(value)) {
            violations.add(field(key), message);
        }
    }
    violations
}

/// What is wrong with a label's key.
pub fn key_violations(key: &str) -> Vec<String> {
    let mut messages = Vec::new();
    let name = match key.split('/').collect::<Vec<_>>()[..] {
        [name] => name,
        [prefix, name] => {
            if prefix.is_empty() {
                messages.push("prefix part must be non-empty".to_owned());
            } else {
                messages.extend(dns_1123_subdomain(prefix).into_iter().map(|message| format!("prefix part {message}")));
            }
            name
        }
        _ => {
            return vec![format!(
                "a valid label key {KEY_CHARACTERS} with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')"
            )];
        }
    };
    if name.is_empty() {
        messages.push("name part must be non-empty".to_owned());
    } else if name.len() > PART_LEN_MAX {
        messages.push("name part must be no more than 63 characters".to_owned());
    }
    if !is_label_text(name) {
        messages.push(format!("name part {KEY_CHARACTERS}"));
    }
    messages
}

/// What is wrong with a label's value.
pub fn value_violations(value: &str) -> Vec<String> {
    let mut messages = Vec::new();
    if value.len() > PART_LEN_MAX {
        messages.push("must be no more than 63 characters".to_owned());
    }
    if !value.is_empty() && !is_label_text(value) {
        messages.push(VALUE_CHARACTERS.to_owned());
    }
    messages
}

impl Resource {
    /// Whether it belongs to this zone, and is no copy from the global control plane: its origin is absent or `zone`.
    pub fn is_local(&self) -> bool {
        self.label(ORIGIN).is_none_or(|origin| origin == ORIGIN_ZONE)
    }
}

#[cfg(test)]
mod tests;
