//! The inline Dataplane, which a proxy sends in its node metadata, and the labels with which that Dataplane is stored.

use std::sync::OnceLock;

use model::kinds::dataplane::Dataplane;
use model::labels::{self, DISPLAY_NAME, KDS_SYNC, LabelSubject, ORIGIN};
use model::registry::DATAPLANE;
use model::{Document, Labels, Resource, Spec, names};
use serde_json::{Map, Value};
use xds::health;

use crate::credentials::RegistrationError;
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;

/// Fields of the document that do not belong to the spec.
const ENVELOPE: [&str; 7] = ["type", "mesh", "name", "labels", "kri", "creationTime", "modificationTime"];

/// Maximum number of inbounds that a proxy may register. Each inbound adds a listener and a cluster to all other Envoys, and
/// adding hundreds at once keeps those Envoys busy for seconds. The limit does not apply to a Dataplane that a user stores.
const INBOUNDS_MAX: usize = 32;

/// Checks the JSON document of a Dataplane as if a proxy registered it.
///
/// # Errors
/// The reason why the proxy would be rejected, regardless of its token.
pub fn check_inline_dataplane(text: &str, settings: &ActorSettings) -> Result<(), RegistrationError> {
    InlineDataplane::parse(text)?.check_limits(settings)
}

#[derive(Clone, Debug)]
pub(crate) struct InlineDataplane {
    pub(crate) id: ProxyId,
    /// The labels as sent, without computed ones.
    pub(crate) labels: Labels,
    /// The validated spec.
    pub(crate) spec: Spec,
    /// Computed on first use.
    stored_labels: OnceLock<Labels>,
}

impl InlineDataplane {
    /// Reads the JSON document of a Dataplane.
    ///
    /// # Errors
    /// The text is not a valid Dataplane.
    pub(crate) fn parse(text: &str) -> Result<Self, RegistrationError> {
        let invalid = |why: String| RegistrationError::Invalid(why);
        let mut fields: Map<String, Value> = serde_json::from_str(text).map_err(|e| invalid(e.to_string()))?;
        let text_of = |fields: &Map<String, Value>, name: &str| {
            fields.get(name).and_then(Value::as_str).unwrap_or_default().to_owned()
        };
        let kind = text_of(&fields, "type");
        if kind != DATAPLANE.name {
            return Err(invalid(format!("invalid type {kind:?}, expected {:?}", DATAPLANE.name)));
        }
        let id = ProxyId { mesh: text_of(&fields, "mesh").into(), name: text_of(&fields, "name").into() };
        let labels: Labels = match fields.remove("labels") {
            None | Some(Value::Null) => Labels::new(),
            Some(labels) => serde_json::from_value(labels).map_err(|e| invalid(format!("labels: {e}")))?,
        };
        fields.retain(|name, _| !ENVELOPE.contains(&name.as_str()));
        let spec = DATAPLANE.codec.admit(Value::Object(fields)).map_err(|e| invalid(e.to_string()))?;
        let document = Document { mesh: &id.mesh, name: &id.name, labels: &labels, spec: &spec };
        let violations = (DATAPLANE.codec.validate)(&document);
        if !violations.is_empty() {
            return Err(invalid(violations.to_string()));
        }
        Ok(Self { id, labels, spec, stored_labels: OnceLock::new() })
    }

    /// Validates the name and the labels as if a user had written them. Also limits the size of the labels and the number of
    /// inbounds, because both enlarge the configuration of other proxies: every endpoint carries the labels.
    ///
    /// # Errors
    /// The error lists all violations.
    pub(crate) fn check_limits(&self, settings: &ActorSettings) -> Result<(), RegistrationError> {
        if settings.trust_inline_dataplanes {
            return Ok(());
        }
        let mut violations = names::check_name(&self.id.name);
        let mut own = self.labels.clone();
        // The control plane overwrites these two labels.
        own.retain(|key, _| key != ORIGIN && key != DISPLAY_NAME);
        violations.append(labels::check_syntax(&own));
        violations.append(labels::check_known(&own));
        let stored = self.stored_labels(settings);
        violations.append(labels::check_size(&stored));
        if violations.is_empty() {
            // A proxy must not override a computed label, or it could evade the MeshIdentities and policies that select by that
            // label.
            let computed = self.compute_labels(&Labels::new(), settings);
            for (label, value) in computed.iter().filter(|(label, value)| stored.get(label) != Some(value)) {
                violations.add(format!("labels[{label:?}]"), format!("must be {value:?} or left out"));
            }
        }
        let remedy = "store the Dataplane with kumactl apply and start kuma-dp without --dataplane-file";
        if self.labels.get(KDS_SYNC).is_some_and(|value| value != labels::ENABLED) {
            let message =
                format!("a proxy may not hide from the global control plane; leave the label out, or {remedy}");
            violations.add(format!("labels[{KDS_SYNC:?}]"), message);
        }
        if self.spec.get::<Dataplane>().is_some_and(|dataplane| dataplane.inbounds().len() > INBOUNDS_MAX) {
            let message = format!("a proxy may register at most {INBOUNDS_MAX} inbounds; for more, {remedy}");
            violations.add("networking.inbound", message);
        }
        violations.into_result().map_err(|violations| RegistrationError::Invalid(violations.to_string()))
    }

    /// Returns the spec to store. An inbound with health checks keeps its stored state, or starts as not ready if it is new.
    pub(crate) fn stored_spec(
        &self,
        settings: &ActorSettings,
        stored: Option<&Resource>,
    ) -> Result<Spec, RegistrationError> {
        self.merge_spec(stored, settings.health.is_some())
    }

    /// Returns the spec with the stored maintenance, which outlasts the proxy's process, and optionally with the stored health.
    pub(crate) fn merge_spec(&self, stored: Option<&Resource>, keeps_health: bool) -> Result<Spec, RegistrationError> {
        let invalid = |why: serde_json::Error| RegistrationError::Invalid(why.to_string());
        let Some(given) = self.spec.get::<Dataplane>() else { return Ok(self.spec.clone()) };
        let stored = stored.and_then(|stored| stored.spec::<Dataplane>());
        let mut dataplane = if keeps_health { health::brought(given.clone(), stored) } else { given.clone() };
        dataplane.set_drain(stored.and_then(Dataplane::drain).cloned());
        if dataplane == *given { Ok(self.spec.clone()) } else { Spec::from_typed(dataplane).map_err(invalid) }
    }

    /// Returns the labels to store: the labels that the proxy sent, plus the labels that the control plane computes.
    pub(crate) fn stored_labels(&self, settings: &ActorSettings) -> Labels {
        self.stored_labels.get_or_init(|| self.compute_labels(&self.labels, settings).intern()).clone()
    }

    fn compute_labels(&self, given: &Labels, settings: &ActorSettings) -> Labels {
        let subject = LabelSubject::new(DATAPLANE, &self.spec, &self.id.mesh, &self.id.name);
        // Computing labels fails only for a policy that mixes roles, and never for a Dataplane.
        labels::compute(given, &subject, &settings.site_of(&self.id)).unwrap_or_else(|_| given.clone())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn in_zone(zone: &str) -> ActorSettings {
        let view = xds::ViewSettings { zone: zone.into(), ..Default::default() };
        ActorSettings { view: view.into(), ..ActorSettings::default() }
    }

    #[test]
    fn stored_labels_are_the_given_and_the_computed_ones() {
        let inline = InlineDataplane::parse(
            &json!({"type": "Dataplane", "mesh": "default", "name": "web-1",
                "labels": {"app": "web", "kuma.io/proxy-type": "sidecar", "kuma.io/listener-zoneegress": "enabled"},
                "networking": {"address": "10.0.0.1", "inbound": [{"port": 80}]}})
            .to_string(),
        )
        .unwrap();
        let labels = inline.stored_labels(&in_zone("east"));
        let labels: Vec<_> = labels.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        assert_eq!(
            labels,
            [
                ("app", "web"),
                ("kuma.io/display-name", "web-1"),
                ("kuma.io/env", "universal"),
                ("kuma.io/mesh", "default"),
                ("kuma.io/origin", "zone"),
                ("kuma.io/zone", "east"),
            ]
        );
    }

    #[test]
    fn gateway_of_an_older_agent_is_an_ordinary_dataplane() {
        let inline = InlineDataplane::parse(
            &json!({"type": "Dataplane", "mesh": "default", "name": "gw", "networking": {"address": "10.0.0.1",
                "gateway": {"tags": {"kuma.io/service": "gw"}}}})
            .to_string(),
        )
        .unwrap();
        let spec = inline.stored_spec(&in_zone("east"), None).unwrap();
        assert_eq!(spec.json(), r#"{"networking":{"address":"10.0.0.1"}}"#);
    }

    #[test]
    fn what_is_no_dataplane_is_refused() {
        for text in ["", "[]", "{}", r#"{"type":"Mesh","name":"m"}"#, r#"{"type":"Dataplane","labels":7}"#] {
            assert!(InlineDataplane::parse(text).is_err(), "{text}");
        }
    }
}
