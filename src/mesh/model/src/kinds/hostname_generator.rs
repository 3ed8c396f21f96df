//! HostnameGenerator: hostnames of destinations from a template.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::mesh_external_service::TypedExtension;
use super::registered::{SpecType, plain};
use super::rules::MUST_NOT_BE_EMPTY;
use super::selector::LabelSelector;
use crate::codec::{Codec, Document};
use crate::identifiers::names::dns_1123_subdomain;
use crate::schema::derive_schema;
use crate::templates::go_template::{Data, GoTemplate, ParseError, RenderError};
use crate::violation::Violations;
use std::collections::BTreeMap;

/// Gives services DNS names from a template.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["template"]))]
pub struct HostnameGenerator {
    /// The services that get a name. Set exactly one of its fields.
    pub selector: GeneratorSelector,
    /// A Go template with `.Name`, `.DisplayName`, `.Namespace`, `.Mesh`, `.Zone` and `label "key"`.
    pub template: String,
    /// Accepted for compatibility with Kuma. There are no extensions.
    pub extension: Option<TypedExtension>,
}

/// The destinations of a generator: exactly one of the three.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GeneratorSelector {
    /// MeshServices by label.
    pub mesh_service: Option<LabelSelector>,
    /// MeshExternalServices by label.
    pub mesh_external_service: Option<LabelSelector>,
    /// MeshMultiZoneServices by label.
    pub mesh_multi_zone_service: Option<LabelSelector>,
}

impl HostnameGenerator {
    /// The warning for its `extension`, if it has one.
    pub fn explain_unused_field(&self) -> Option<&'static str> {
        let why = "spec.extension has no effect: only proxies resolve these names, so write other DNS records yourself";
        self.extension.as_ref().map(|_| why)
    }
}

impl SpecType for HostnameGenerator {
    derive_schema!(HostnameGenerator);

    fn warnings(&self, _document: &Document<'_>) -> Vec<String> {
        self.explain_unused_field().into_iter().map(str::to_owned).collect()
    }

    fn check(&self, violations: &mut Violations) {
        let GeneratorSelector { mesh_service, mesh_external_service, mesh_multi_zone_service } = &self.selector;
        let defined = [mesh_service, mesh_external_service, mesh_multi_zone_service];
        if defined.iter().filter(|selector| selector.is_some()).count() != 1 {
            violations.add("spec.selector", "exact one selector (meshService, meshExternalService) must be defined");
        }
        if let Err(error) = check_template(&self.template) {
            violations.add("spec.template", error.to_string());
        }
        if self.extension.as_ref().is_some_and(|extension| extension.kind.is_empty()) {
            violations.add("spec.extension.type", MUST_NOT_BE_EMPTY);
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum InvalidTemplate {
    #[error("{MUST_NOT_BE_EMPTY}")]
    Empty,
    #[error("couldn't parse template: {0}")]
    Parse(#[from] ParseError),
    #[error("couldn't render template with stub values: {0}")]
    Render(#[from] RenderError),
    #[error("template renders to {hostname:?} which is not a valid DNS name: {}", .violations.join(", "))]
    NotDnsName { hostname: String, violations: Vec<String> },
}

/// Renders the template with placeholder values, and checks the hostname.
fn check_template(text: &str) -> Result<(), InvalidTemplate> {
    if text.is_empty() {
        return Err(InvalidTemplate::Empty);
    }
    let template = GoTemplate::parse(text)?;
    let fields = ["Name", "DisplayName", "Namespace", "Mesh", "Zone"].map(|field| (field, field.to_lowercase()));
    let data = Data { fields: &BTreeMap::from(fields), label: &|_| Some("label".to_owned()) };
    let hostname = template.render(&data)?;
    let violations = dns_1123_subdomain(&hostname);
    if violations.is_empty() { Ok(()) } else { Err(InvalidTemplate::NotDnsName { hostname, violations }) }
}

pub(crate) const CODEC: Codec = plain::<HostnameGenerator>();
