//! Runs the checks of the admission webhooks for a preview, with a draft of the store in place of the cluster.

use std::collections::BTreeMap;

use api::{ObjectAdmission, ObjectRefusal};
use kubernetes_convert::admission::{
    self, AdmissionRequest, AdmissionSettings, ClusterState, Refusal, RequestedKind, WriteOperation,
};
use kubernetes_store::ObjectConversion;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::{DATAPLANE, MESH, ZONE_INSIGHT};
use model::{Form, Key, Resource};
use serde_json::{Value, json};
use store::State;
use webhooks::WebhookSettings;

use crate::settings::Settings;

/// Decides as the webhooks do for a user without special rights.
pub(crate) struct DraftAdmission {
    settings: AdmissionSettings,
    conversion: ObjectConversion,
}

impl DraftAdmission {
    pub(crate) fn new(settings: &Settings) -> anyhow::Result<Self> {
        let settings = WebhookSettings::read(&settings.tree, settings.site(), xds::validate_resource)?.admission;
        Ok(Self { conversion: ObjectConversion::new(&settings.system_namespace), settings })
    }

    /// `object` is `null` for a deletion.
    fn request(&self, state: &State, key: &Key, object: Value) -> Result<AdmissionRequest, ObjectRefusal> {
        let (namespace, name) = self.conversion.location(key)?;
        let old_object = state.get(key).map(|stored| self.conversion.object(stored)).transpose()?.unwrap_or_default();
        let operation = match (&old_object, &object) {
            (_, Value::Null) => WriteOperation::Delete,
            (Value::Null, _) => WriteOperation::Create,
            _ => WriteOperation::Update,
        };
        let group = if key.kind.admin_only { "" } else { model::crd::GROUP };
        let kind = RequestedKind { group: group.to_owned(), kind: key.kind.name.to_owned() };
        Ok(AdmissionRequest { kind, name, namespace, operation, object, old_object, ..AdmissionRequest::default() })
    }

    /// Returns the warnings.
    fn check(&self, state: &State, request: &AdmissionRequest) -> Result<Vec<String>, Refusal> {
        let online = state.list_kind(ZONE_INSIGHT).filter(|insight| insight.spec().is_some_and(ZoneInsight::is_online));
        let with_proxies = state.first_in_each_mesh(DATAPLANE).map(|key| key.mesh.to_string()).collect();
        let cluster = ClusterState {
            meshes: &state.list_kind(MESH).map(|mesh| (mesh.key.name.to_string(), String::new())).collect(),
            dataplane_meshes: &BTreeMap::from([(String::new(), with_proxies)]),
            connected_zones: &online.map(|insight| insight.key.name.to_string()).collect(),
        };
        if request.operation == WriteOperation::Create {
            admission::add_owner(request, &self.settings, &cluster)?;
        }
        admission::check_secret(request)?;
        Ok(admission::check_resource(request, &self.settings, &cluster)?.warnings)
    }
}

impl ObjectAdmission for DraftAdmission {
    fn key(&self, object: &Value) -> Result<Option<Key>, ObjectRefusal> {
        if !object["metadata"].is_object() {
            return Err("metadata: expected an object".into());
        }
        Ok(self.conversion.key(object)?)
    }

    fn put(&self, state: &State, key: &Key, mut object: Value) -> Result<(Resource, Vec<String>), ObjectRefusal> {
        let mut namesakes = state.first_in_each_mesh(key.kind).map(|first| Key::new(key.kind, &first.mesh, &key.name));
        if let Some(other) = namesakes.find(|other| other != key && state.get(other).is_some()) {
            return Err(format!("the object belongs to mesh {:?}: delete it before you move it", other.mesh).into());
        }
        // The API server does this before it calls webhooks.
        if let Some(text) = object["stringData"]["value"].as_str() {
            object["data"] =
                json!({"value": serde_json::to_value(model::kinds::secret::Secret::new(text.as_bytes()))?["data"]});
        }
        let mut request = self.request(state, key, object)?;
        request.object["metadata"]["namespace"] = request.namespace.as_str().into();
        let (object, mut warnings) = admission::with_defaults(&request, &self.settings).map_err(with_fields)?;
        request.object = object;
        if let Some(spec) = request.object.get("spec").filter(|spec| key.kind.form == Form::Spec && !spec.is_null()) {
            // The schema of the CRD.
            key.kind.codec.admit(spec.clone())?;
        }
        warnings.extend(self.check(state, &request).map_err(with_fields)?);
        Ok((self.conversion.resource(key, &request.object)?, warnings))
    }

    fn delete(&self, state: &State, key: &Key) -> Result<(), ObjectRefusal> {
        self.check(state, &self.request(state, key, Value::Null)?).map(drop).map_err(with_fields)
    }
}

/// The API lists violations by their fields.
fn with_fields(refusal: Refusal) -> ObjectRefusal {
    if let Refusal::Invalid { violations, .. } = refusal { violations.into() } else { refusal.into() }
}
