//! MeshIdentity: who workloads are and who vouches for them.

mod grants;
mod selected;
#[cfg(test)]
mod tests;
pub mod vault;
mod vault_rules;

use std::cmp::Reverse;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use grants::{accepted_id, granted_id};
pub use selected::{IdentityRequirement, SelectedProxies};

use self::vault::{VAULT, VaultConfig};
use super::conditions::{Condition, ConditionStatus};
use super::data_source::SecureDataSource;
use super::default_names::is_default_identity;
use super::duration::GoDuration;
use super::registered::{SpecType, with_status};
use super::rules::{MUST_BE_DEFINED, not_negative, one_of};
use super::selector::LabelSelector;
use super::text_enum::text_enum;
use crate::codec::{Codec, Document};
use crate::labels::{NAMESPACE, ZONE};
use crate::meta::Labels;
use crate::resource::{Resource, Spec};
use crate::schema::derive_schema;
use crate::spiffe::{self, SpiffeTemplateError};
use crate::templates::go_template::GoTemplate;
use crate::violation::Violations;

/// Gives proxies SPIFFE IDs and certificates, which enables mTLS.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MeshIdentity {
    /// The proxies that get this identity. Default: none.
    pub selector: Option<IdentitySelector>,
    /// Go templates for the SPIFFE IDs of the proxies.
    #[serde(rename = "spiffeID")]
    pub spiffe_id: Option<SpiffeIdTemplate>,
    /// The issuer of certificates. Without one, the SPIFFE IDs are announced but no certificates are issued.
    pub provider: Option<Provider>,
}

impl MeshIdentity {
    /// How specifically it selects a dataplane with these labels: the number of labels that it
    /// asks for, or `None` when it does not select it.
    pub fn specificity(&self, labels: &Labels) -> Option<usize> {
        let selector = self.selector.as_ref()?.dataplane.as_ref()?;
        selector.matches(labels).then(|| selector.len())
    }

    /// The only zone whose dataplanes it selects, if its selector names one.
    pub fn selected_zone(&self) -> Option<&str> {
        self.selector.as_ref()?.dataplane.as_ref()?.match_labels.as_ref()?.get(ZONE).map(String::as_str)
    }
}

/// The type of the condition that a new MeshIdentity has until all proxies trust its CA.
pub const WAITING_FOR_TRUST: &str = "WaitingForTrust";
/// The type of the condition of a MeshIdentity that keeps its CA although a rotation was requested.
pub const ROTATION_FAILED: &str = "RotationFailed";

/// Whether a MeshIdentity has a condition of this type that holds.
pub fn has_condition(identity: &Resource, kind: &str) -> bool {
    let condition = identity.status::<MeshIdentityStatus>().and_then(|status| status.condition(kind));
    condition.is_some_and(|condition| condition.status == ConditionStatus::True)
}

/// The MeshIdentity that a Dataplane with these labels belongs to. Most labels win, then the smallest
/// name. Readiness plays no role. Those without a provider come last: they only announce SPIFFE IDs, and would switch off mTLS.
/// Before them comes the default identity, and before that of a zone the one of its global control plane.
///
/// While the winner is [`WAITING_FOR_TRUST`], the best one that can issue certificates takes its place.
pub fn best_match<'a>(
    identities: impl IntoIterator<Item = &'a Arc<Resource>>,
    dataplane: &Labels,
) -> Option<&'a Arc<Resource>> {
    let matching = identities.into_iter().filter_map(|resource| {
        let spec = resource.spec::<MeshIdentity>()?;
        let specificity = spec.specificity(dataplane)?;
        let as_default = is_default_identity(resource).then(|| resource.is_local());
        Some(((spec.provider.is_some(), Reverse(as_default), specificity, Reverse(&resource.key.name)), resource))
    });
    let mut matching: Vec<_> = matching.collect();
    matching.sort_by_key(|(rank, _)| Reverse(*rank));
    let mut ranked = matching.into_iter().map(|(_, resource)| resource);
    let best = ranked.next()?;
    if !has_condition(best, WAITING_FOR_TRUST) {
        return Some(best);
    }
    ranked.find(|other| has_condition(other, "Ready") && !has_condition(other, WAITING_FOR_TRUST)).or(Some(best))
}

/// Whether one of the identities of its mesh issues certificates to a Dataplane. Identities of other zones do not count.
pub fn has_identity<'a>(identities: impl IntoIterator<Item = &'a Arc<Resource>>, dataplane: &Resource) -> bool {
    let in_its_zone =
        identities.into_iter().filter(|it| it.label(ZONE).zip(dataplane.label(ZONE)).is_none_or(|(a, b)| a == b));
    let identity = best_match(in_its_zone, &dataplane.meta.labels).and_then(|identity| identity.spec::<MeshIdentity>());
    identity.is_some_and(|identity| identity.provider.is_some())
}

/// Refuses a change of the SPIFFE ID templates: peers would reject the new certificates. Also refuses a move to Vault that would
/// leave the identity without a CA until Vault answers.
fn check_update(stored: &Spec, new: &Spec) -> Violations {
    let mut violations = Violations::new();
    let remedy = "create a MeshIdentity with another name, and delete this one when no proxy uses it";
    if let [Some(stored), Some(new)] = [stored, new].map(|spec| spec.get::<MeshIdentity>()?.provider.as_ref())
        && new.vault().is_some()
        && !stored.generates_key()
    {
        violations.add("spec.provider", format!("only a generated CA can be moved to Vault in place: {remedy}"));
    }
    let [stored, new] = [stored, new]
        .map(|spec| spec.get::<MeshIdentity>().and_then(|spec| spec.spiffe_id.clone()).unwrap_or_default());
    for (field, stored, new) in
        [("trustDomain", stored.trust_domain, new.trust_domain), ("path", stored.path, new.path)]
    {
        if stored != new {
            violations.add(format!("spec.spiffeID.{field}"), format!("is immutable: {remedy}"));
        }
    }
    violations
}

/// The trust domain of a MeshIdentity. A template is rendered once, and the result is kept in the status.
///
/// # Errors
/// When its template is invalid.
pub fn trust_domain(identity: &Resource, local_zone: &str) -> Result<String, SpiffeTemplateError> {
    let template = domain_template(identity);
    let recorded = identity.status::<MeshIdentityStatus>().and_then(|status| status.trust_domain.as_ref());
    // A zone sees an update, and keeps the status, if the identity was replaced while the zone was disconnected.
    if let Some(recorded) = recorded.filter(|_| template.is_none_or(|template| template.contains("{{"))) {
        return Ok(recorded.clone());
    }
    rendered_trust_domain(identity, local_zone)
}

/// The trust domain that a new MeshIdentity with this spec and these labels would get in a zone.
///
/// # Errors
/// When its template is invalid.
pub fn rendered_trust_domain(identity: &Resource, zone: &str) -> Result<String, SpiffeTemplateError> {
    spiffe::trust_domain(domain_template(identity), &identity.key.mesh, &identity.meta.labels, zone)
}

fn domain_template(identity: &Resource) -> Option<&str> {
    identity.spec::<MeshIdentity>()?.spiffe_id.as_ref()?.trust_domain.as_deref()
}

/// The SPIFFE ID of a dataplane with these labels.
///
/// # Errors
/// When a template is invalid, or its result is not a SPIFFE ID.
pub fn spiffe_id(identity: &Resource, dataplane: &Labels, local_zone: &str) -> Result<String, SpiffeTemplateError> {
    let domain = trust_domain(identity, local_zone)?;
    Ok(spiffe::spiffe_id(&domain, path_template(identity, dataplane), dataplane)?.as_str().to_owned())
}

/// The SPIFFE path template of a MeshIdentity, or the default of the dataplane's environment.
pub fn path_template<'a>(identity: &'a Resource, dataplane: &Labels) -> &'a str {
    let template = identity.spec::<MeshIdentity>().and_then(|spec| spec.spiffe_id.as_ref()?.path.as_deref());
    template.unwrap_or_else(|| default_path(dataplane))
}

fn default_path(dataplane: &Labels) -> &'static str {
    if dataplane.contains_key(NAMESPACE) { spiffe::DEFAULT_PATH_KUBERNETES } else { spiffe::DEFAULT_PATH_UNIVERSAL }
}

/// Whether a MeshIdentity selects a dataplane with these labels.
pub fn selects(identity: &Resource, dataplane: &Labels) -> bool {
    identity.spec::<MeshIdentity>().is_some_and(|spec| spec.specificity(dataplane).is_some())
}

/// The dataplanes of an identity.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct IdentitySelector {
    /// Selects Dataplanes by their labels. Default: none.
    pub dataplane: Option<LabelSelector>,
}

/// How SPIFFE IDs are made: Go templates.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SpiffeIdTemplate {
    /// The trust domain. Default: `{{ .Mesh }}.{{ .Zone }}.mesh.local`.
    pub trust_domain: Option<String>,
    /// The path. If absent, `/workload/{{ .Workload }}`, or on Kubernetes `/ns/{{ .Namespace }}/sa/{{ .ServiceAccount
    /// }}`.
    pub path: Option<String>,
}

text_enum! {
    /// Who issues certificates.
    pub enum ProviderType {
        /// The control plane.
        Bundled = "Bundled",
        /// A SPIRE agent.
        Spire = "Spire",
        /// An extension.
        Extension = "Extension",
    }
}

/// Who issues certificates.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Provider {
    /// The type. Set the field of the same name.
    #[serde(rename = "type")]
    pub kind: ProviderType,
    /// The control plane issues the certificates.
    pub bundled: Option<Bundled>,
    /// A SPIRE agent issues the certificates.
    pub spire: Option<Spire>,
    /// The control plane issues the certificates with an intermediate CA that Vault or OpenBao signs.
    pub extension: Option<NamedExtension>,
}

impl Provider {
    /// The settings of the type `Bundled`; `None` for other providers.
    pub fn bundled(&self) -> Option<&Bundled> {
        self.bundled.as_ref().filter(|_| self.kind == ProviderType::Bundled)
    }

    /// The settings of the extension `vault`; `None` for other providers.
    pub fn vault(&self) -> Option<&VaultConfig> {
        self.extension.as_ref().filter(|it| self.kind == ProviderType::Extension && it.name == VAULT)?.config.as_ref()
    }

    /// Whether the control plane has a CA, and signs workload certificates with it.
    pub fn has_ca(&self) -> bool {
        self.bundled().is_some() || self.vault().is_some()
    }

    /// Whether the control plane generates the key of that CA, and keeps the CA in Secrets.
    pub fn generates_key(&self) -> bool {
        self.bundled().is_some_and(Bundled::is_autogenerated) || self.vault().is_some()
    }

    /// Whether the control plane creates a MeshTrust for that CA.
    pub fn publishes_trust(&self) -> bool {
        self.has_ca() && self.bundled().is_none_or(|it| it.mesh_trust_creation != Some(MeshTrustCreation::Disabled))
    }

    /// The lifetime of workload certificates, if it is set.
    pub fn certificate_expiry(&self) -> Option<GoDuration> {
        let parameters = match self.vault() {
            Some(vault) => &vault.pki.as_ref()?.certificate_parameters,
            None => &self.bundled()?.certificate_parameters,
        };
        parameters.as_ref()?.expiry
    }
}

text_enum! {
    /// Whether a MeshTrust is made from the authority.
    pub enum MeshTrustCreation {
        /// Yes.
        Enabled = "Enabled",
        /// No.
        Disabled = "Disabled",
    }
}

/// Certificates issued by the control plane.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Bundled {
    /// Whether to create a MeshTrust for the CA, so that proxies trust it. Default: `Enabled`.
    pub mesh_trust_creation: Option<MeshTrustCreation>,
    /// Allows a self-signed CA, such as a generated one.
    pub insecure_allow_self_signed: Option<bool>,
    /// Parameters of workload certificates.
    pub certificate_parameters: Option<CertificateParameters>,
    /// Lets the control plane generate the CA.
    pub autogenerate: Option<Autogenerate>,
    /// Your own CA, instead of a generated one.
    pub ca: Option<CaPair>,
}

impl Bundled {
    /// Whether the control plane makes the authority.
    pub fn is_autogenerated(&self) -> bool {
        self.autogenerate.as_ref().and_then(|auto| auto.enabled).unwrap_or(false)
    }
}

/// Parameters of workload certificates.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CertificateParameters {
    /// The lifetime of a certificate. Certificates are renewed automatically. Default: `120h`.
    pub expiry: Option<GoDuration>,
}

/// Whether the control plane makes the authority.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Autogenerate {
    /// Generates a self-signed CA.
    pub enabled: Option<bool>,
}

/// A certificate authority.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CaPair {
    /// The certificate of the CA, as PEM.
    pub certificate: Option<SecureDataSource>,
    /// The private key of the CA, as PEM.
    pub private_key: Option<SecureDataSource>,
}

/// Certificates issued by SPIRE.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Spire {
    /// The agent on the node.
    pub agent: Option<SpireAgent>,
}

/// A SPIRE agent.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SpireAgent {
    /// The timeout for connecting to the agent. Default: `1s`.
    pub timeout: Option<GoDuration>,
}

/// An extension and its configuration.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct NamedExtension {
    /// The name of the extension. The only one is `vault`, which also works with OpenBao.
    pub name: String,
    /// The configuration of the extension.
    pub config: Option<VaultConfig>,
}

/// Status of a MeshIdentity.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshIdentityStatus {
    /// The trust domain, rendered when the identity was first initialized.
    pub trust_domain: Option<String>,
    /// The results of the initialization.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

impl MeshIdentityStatus {
    /// Whether the control plane writes the conditions of this type. Other controllers may add theirs.
    pub fn is_own(condition: &Condition) -> bool {
        let own = ["Provider", "SpiffeIDProvider", "MeshTrustCreated", "Ready", ROTATION_FAILED, WAITING_FOR_TRUST];
        own.contains(&&*condition.kind)
    }

    /// The condition of a type.
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.kind == kind)
    }
}

impl SpecType for MeshIdentity {
    derive_schema!(MeshIdentity);

    fn check(&self, violations: &mut Violations) {
        if let Some(SpiffeIdTemplate { trust_domain, path }) = &self.spiffe_id {
            for (field, text) in [("spec.spiffeID.trustDomain", trust_domain), ("spec.spiffeID.path", path)] {
                if let Some(Err(why)) = text.as_ref().map(|text| GoTemplate::parse(text)) {
                    violations.add(field, format!("couldn't parse template: {why}"));
                }
            }
        }
        if let Some(provider) = &self.provider {
            violations.nest("spec.provider", provider.violations());
        }
    }

    fn warnings(&self, _document: &Document<'_>) -> Vec<String> {
        self.provider.as_ref().and_then(Provider::vault).map(VaultConfig::warnings).unwrap_or_default()
    }
}

const NO_CONFIGURATION: &str = "configuration needs to be defined";

impl Provider {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        match &self.kind {
            ProviderType::Bundled => match &self.bundled {
                None => violations.add("bundled", NO_CONFIGURATION),
                Some(bundled) => violations.nest("bundled", bundled.violations()),
            },
            ProviderType::Spire => match &self.spire {
                None => violations.add("spire", NO_CONFIGURATION),
                Some(spire) => {
                    let timeout = spire.agent.as_ref().and_then(|agent| agent.timeout);
                    // The path is doubled in the reference, and clients may look for it.
                    not_negative(&mut violations, "spire.agent.spire.agent.timeout", timeout);
                }
            },
            ProviderType::Extension => match &self.extension {
                None => violations.add("extension", NO_CONFIGURATION),
                Some(extension) if extension.name.is_empty() => {
                    violations.add("extension.name", "extension name needs to be defined");
                }
                Some(extension) if extension.name != VAULT => {
                    violations.add("extension.name", one_of(&extension.name, &[VAULT]))
                }
                Some(NamedExtension { config: None, .. }) => violations.add("extension.config", NO_CONFIGURATION),
                Some(NamedExtension { config: Some(config), .. }) => {
                    violations.nest("extension.config", config.violations())
                }
            },
            ProviderType::Unknown(kind) => violations.add("type", one_of(kind, ProviderType::TEXTS)),
        }
        if self.kind != ProviderType::Extension && self.extension.as_ref().is_some_and(|it| it.name == VAULT) {
            violations.add("type", "must be Extension to use Vault: change it, or remove extension");
        }
        violations
    }
}

impl Bundled {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if let Some(MeshTrustCreation::Unknown(text)) = &self.mesh_trust_creation {
            violations.add("meshTrustCreation", one_of(text, MeshTrustCreation::TEXTS));
        }
        match &self.ca {
            Some(_) if self.is_autogenerated() => violations.add("ca", "shouldn't be defined once using autogenerated"),
            None if !self.is_autogenerated() => violations.add("ca", MUST_BE_DEFINED),
            None => {}
            Some(ca) => {
                for (path, source) in [("ca.certificate", &ca.certificate), ("ca.privateKey", &ca.private_key)] {
                    match source {
                        None => violations.add(path, MUST_BE_DEFINED),
                        Some(source) => violations.nest(path, source.violations()),
                    }
                }
            }
        }
        let expiry = self.certificate_parameters.as_ref().and_then(|parameters| parameters.expiry);
        not_negative(&mut violations, "certificateParameters.expiry", expiry);
        violations
    }
}

pub(crate) const CODEC: Codec =
    Codec { validate_update: check_update, ..with_status::<MeshIdentity, MeshIdentityStatus>() };
