//! The fields of Gateways and ListenerSets.

use model::Labels;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use serde_with::skip_serializing_none;

use super::super::conditions::StatusCondition;
use super::super::route_objects::ParentObject;
use crate::objects::{ObjectMeta, or_default};

/// A Gateway or a ListenerSet. Their listeners and their status have the same form.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GatewayView {
    pub kind: String,
    pub metadata: ObjectMeta,
    pub(super) spec: GatewaySpec,
    #[serde(deserialize_with = "or_default")]
    pub(super) status: GatewayViewStatus,
}

impl GatewayView {
    /// The name of the GatewayClass of a Gateway.
    pub fn class(&self) -> &str {
        &self.spec.gateway_class_name
    }

    /// Namespace and name of the Gateway that it is, or that it extends.
    pub fn gateway(&self) -> Option<(&str, &str)> {
        let ObjectMeta { namespace, name, .. } = &self.metadata;
        let Some(parent) = &self.spec.parent_ref else { return Some((namespace, name)) };
        parent.resolve(namespace).and_then(|(kind, namespace, name)| (kind == "Gateway").then_some((namespace, name)))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct GatewaySpec {
    pub(super) listeners: Vec<ListenerSpec>,
    /// Only a ListenerSet has it, and none of the following fields.
    pub(super) parent_ref: Option<ParentObject>,
    pub(super) gateway_class_name: String,
    pub(super) addresses: Vec<RequestedAddress>,
    pub(super) allowed_listeners: Allowed,
    pub(super) infrastructure: InfrastructureSpec,
    pub(super) tls: GatewayTlsSpec,
    pub(super) default_scope: Option<String>,
    /// Fields that are not known here.
    #[serde(flatten)]
    pub(super) other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct RequestedAddress {
    pub(super) r#type: Option<String>,
    /// Empty for any address.
    pub(super) value: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct InfrastructureSpec {
    pub(super) labels: Labels,
    pub(super) annotations: Labels,
    pub(super) parameters_ref: Option<ObjectRef>,
    /// Fields that are not known here.
    #[serde(flatten)]
    pub(super) other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ListenerSpec {
    pub(super) name: String,
    pub(super) port: u16,
    pub(super) protocol: String,
    pub(super) hostname: Option<String>,
    pub(super) tls: Option<ListenerTlsSpec>,
    pub(super) allowed_routes: Allowed,
    /// Fields that are not known here.
    #[serde(flatten)]
    pub(super) other: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ListenerTlsSpec {
    pub(super) mode: Option<String>,
    pub(super) certificate_refs: Vec<ObjectRef>,
    pub(super) options: Map<String, Value>,
    /// Fields that are not known here.
    #[serde(flatten)]
    pub(super) other: Map<String, Value>,
}

/// A reference to an object, or without a name to a kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ObjectRef {
    pub(super) group: Option<String>,
    pub(super) kind: Option<String>,
    pub(super) namespace: Option<String>,
    pub(super) name: String,
    pub(super) section_name: Option<String>,
}

impl ObjectRef {
    pub(super) fn has_core_kind(&self, kind: &str) -> bool {
        matches!(self.group.as_deref(), None | Some("" | "core")) && self.kind.as_deref().is_none_or(|own| own == kind)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct GatewayTlsSpec {
    pub(super) frontend: FrontendSpec,
    pub(super) backend: BackendSpec,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct BackendSpec {
    pub(super) client_certificate_ref: Option<ObjectRef>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct FrontendSpec {
    default: FrontendTls,
    per_port: Vec<FrontendPort>,
}

impl FrontendSpec {
    /// An entry for the port replaces the default, even if it is empty.
    pub(super) fn find_validation(&self, port: u16) -> Option<&FrontendValidation> {
        self.per_port.iter().find(|it| it.port == port).map_or(&self.default, |it| &it.tls).validation.as_ref()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct FrontendPort {
    port: u16,
    tls: FrontendTls,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct FrontendTls {
    validation: Option<FrontendValidation>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct FrontendValidation {
    pub(super) ca_certificate_refs: Vec<ObjectRef>,
    mode: String,
    /// Fields that are not known here.
    #[serde(flatten)]
    pub(super) other: Map<String, Value>,
}

impl FrontendValidation {
    pub(super) fn is_insecure(&self) -> bool {
        self.mode == "AllowInsecureFallback"
    }
}

/// The routes or ListenerSets that may attach.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Allowed {
    pub(super) kinds: Vec<ObjectRef>,
    pub(super) namespaces: AllowedNamespaces,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct AllowedNamespaces {
    from: Option<String>,
    selector: Option<NamespaceSelector>,
}

impl AllowedNamespaces {
    /// `default` stands for a missing `from`. `is_own` says whether the namespace with `labels` is that of the parent.
    pub(super) fn admit(&self, default: &str, is_own: bool, labels: &Labels) -> bool {
        match (self.from.as_deref().unwrap_or(default), &self.selector) {
            ("All", _) => true,
            ("Same", _) => is_own,
            ("Selector", Some(selector)) => {
                selector.match_labels.iter().all(|(key, value)| labels.get(key) == Some(value))
                    && selector.match_expressions.iter().all(|it| it.matches(labels))
            }
            _ => false,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NamespaceSelector {
    match_labels: Labels,
    match_expressions: Vec<LabelExpression>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct LabelExpression {
    key: String,
    operator: String,
    values: Vec<String>,
}

impl LabelExpression {
    fn matches(&self, labels: &Labels) -> bool {
        let value = labels.get(&self.key);
        match &*self.operator {
            "In" => value.is_some_and(|it| self.values.contains(it)),
            "NotIn" => !self.values.is_empty() && value.is_none_or(|it| !self.values.contains(it)),
            "Exists" => value.is_some(),
            "DoesNotExist" => value.is_none(),
            _ => false,
        }
    }
}

/// The status of a Gateway, or without the optional fields that of a ListenerSet.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GatewayViewStatus {
    pub(super) conditions: Vec<StatusCondition>,
    pub(super) listeners: Vec<ListenerStatus>,
    pub(super) addresses: Option<Vec<StatusAddress>>,
    pub(super) attached_listener_sets: Option<usize>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ListenerStatus {
    pub(super) name: String,
    pub(super) supported_kinds: Vec<SupportedKind>,
    pub(super) attached_routes: usize,
    pub(super) conditions: Vec<StatusCondition>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct SupportedKind {
    pub(super) group: String,
    pub(super) kind: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct StatusAddress {
    /// Other controllers can have their own types.
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) value: String,
}
