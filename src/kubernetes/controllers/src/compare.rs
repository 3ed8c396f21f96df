//! Compares the resources that controllers generate with the stored ones.

use kubernetes_convert::controllers::{DataplaneSettings, DerivedObject};
use kubernetes_convert::objects::{OwnerReference, read, stored_len};
use model::crd::{self, KEPT_AS_ANNOTATIONS};
use model::kinds::dataplane::Dataplane;
use model::labels::{self, LabelSubject, MixedRoles, Namespace};
use model::{DecodeError, Document, Form, Key, Labels, Resource, Violations};
use serde_json::{Map, Value, json};

/// The size of a generated object with addresses, in bytes. An object at the limit of etcd could be neither changed nor
/// deleted. The API server keeps the keys of maps a second time.
const STORED_LEN_MAX: usize = 320 << 10;

/// Why a generated object cannot be stored.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidObject {
    #[error(transparent)]
    Spec(#[from] DecodeError),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Labels(#[from] MixedRoles),
    #[error(transparent)]
    Fields(#[from] Violations),
    #[error("it must not be larger than {STORED_LEN_MAX} bytes")]
    TooLarge,
}

/// A resource as it should be stored.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Wanted {
    pub(crate) key: Key,
    /// With all its labels, and fields as they are written.
    object: DerivedObject,
}

impl Wanted {
    /// Adds the labels that every resource has.
    pub(crate) fn new(mut object: DerivedObject, settings: &DataplaneSettings) -> Result<Self, InvalidObject> {
        let kind = object.kind;
        let mut raw = object.spec.clone();
        (kind.codec.default)(&mut raw);
        let spec = (kind.codec.decode)(raw)?;
        let written: Map<String, Value> = serde_json::from_str(spec.json())?;
        // Other fields belong to others.
        let own = |(field, _): &(String, Value)| object.spec.get(field).is_some();
        let own: Map<_, _> = written.into_iter().filter(own).collect();
        let is_system = object.namespace == settings.system_namespace;
        let subject = LabelSubject {
            namespace: Some(Namespace { name: &object.namespace, is_system }),
            ..LabelSubject::new(kind, &spec, &object.mesh, &object.name)
        };
        object.labels = labels::compute(&object.labels, &subject, &settings.site)?;
        // The webhooks do not see what the control plane writes. Routes are checked where their author is told.
        let mut violations = labels::check_size(&object.labels);
        if let Some(networking) = spec.get::<Dataplane>().and_then(|dataplane| dataplane.networking.as_ref()) {
            violations.nest("networking", networking.size_violations());
        } else if !kind.is_policy {
            let document = Document { mesh: &object.mesh, name: &object.name, labels: &object.labels, spec: &spec };
            violations.append((kind.codec.validate)(&document));
        }
        violations.into_result()?;
        object.spec = own.into();
        if !kind.is_policy && stored_len(&object.document()) > STORED_LEN_MAX {
            return Err(InvalidObject::TooLarge);
        }
        let key = Key::new(kind, &object.mesh, &format!("{}.{}", object.name, object.namespace));
        Ok(Self { key, object })
    }

    /// Whether a stored resource is as it should be. Others may add fields.
    pub(crate) fn is_met_by(&self, stored: &Resource) -> bool {
        let has = |text: &str, wanted: &Value| {
            let fields: Map<String, Value> = serde_json::from_str(text).unwrap_or_default();
            wanted.as_object().into_iter().flatten().all(|(field, value)| fields.get(field) == Some(value))
        };
        let status = stored.status.as_ref().map_or("{}", |status| status.json());
        stored.meta.labels == self.object.labels
            && has(stored.spec.json(), &self.object.spec)
            && self.object.status.as_ref().is_none_or(|wanted| has(status, wanted))
    }

    /// The object of a new resource.
    pub(crate) fn document(&self) -> Value {
        self.object.document()
    }

    /// Updates a stored object to the wanted state.
    ///
    /// # Errors
    /// [`NotOwned`] if no controller created it.
    pub(crate) fn apply(&self, object: &mut Value) -> Result<(), NotOwned> {
        let wanted = &self.object;
        let owners: Vec<OwnerReference> = read(&object["metadata"]["ownerReferences"]).unwrap_or_default();
        if !self.is_ours(object, &owners) {
            return Err(NotOwned { kind: wanted.kind.name, owner: self.owner_kind() });
        }
        if wanted.kind == model::registry::MESH_SERVICE && !is_managed(object) {
            self.replace_all_of(object);
            return Ok(());
        }
        let (annotations, labels): (Labels, Labels) =
            wanted.labels.clone().into_iter().partition(|(key, _)| KEPT_AS_ANNOTATIONS.contains(&key.as_str()));
        object["metadata"]["labels"] = json!(labels);
        if let Some(stored) = object["metadata"].get_mut("annotations").and_then(Value::as_object_mut) {
            stored.retain(|key, _| !KEPT_AS_ANNOTATIONS.contains(&key.as_str()));
        }
        for (key, value) in annotations {
            object["metadata"]["annotations"][key] = value.into();
        }
        if let Some(owner) = &wanted.owner {
            // One of the same name was the former Pod or Service.
            let others = owners.into_iter().filter(|other| other.kind != owner.kind);
            object["metadata"]["ownerReferences"] = others.chain([owner.clone()]).map(|owner| json!(owner)).collect();
        }
        if wanted.kind.form == Form::Proto {
            object["mesh"] = wanted.mesh.as_str().into();
        }
        for (field, wanted) in [("spec", Some(&wanted.spec)), ("status", wanted.status.as_ref())] {
            for (key, value) in wanted.and_then(Value::as_object).into_iter().flatten() {
                object[field][key] = value.clone();
            }
        }
        Ok(())
    }

    /// Replaces all of an object that a user created: with finalizers and a large size, it could never be deleted.
    fn replace_all_of(&self, object: &mut Value) {
        let mut stored = std::mem::replace(object, self.document());
        for field in ["uid", "resourceVersion"] {
            object["metadata"][field] = stored["metadata"][field].take();
        }
        // Without this the API server keeps the stored ones.
        object["metadata"]["managedFields"] = json!([{}]);
    }

    /// Whether a controller created an object. That holds for all Dataplanes of Pods; a policy needs the label that names
    /// its route.
    fn is_ours(&self, object: &Value, owners: &[OwnerReference]) -> bool {
        if self.object.kind.is_policy {
            let owner = self.object.labels.get(labels::HTTP_ROUTE_OWNER);
            return owner.is_some_and(|owner| object["metadata"]["labels"][labels::HTTP_ROUTE_OWNER] == owner.as_str());
        }
        let has_owner =
            |owner: &OwnerReference| owners.iter().any(|o| (&o.kind, &o.name) == (&owner.kind, &owner.name));
        is_managed(object)
            || self.object.kind == model::registry::DATAPLANE
            || self.object.owner.as_ref().is_some_and(has_owner)
    }

    fn owner_kind(&self) -> String {
        self.object.owner.as_ref().map_or_else(|| "a controller".to_owned(), |owner| owner.kind.clone())
    }
}

fn is_managed(object: &Value) -> bool {
    object["metadata"]["labels"][labels::MANAGED_BY] == "k8s-controller"
}

/// An object of the wanted name that somebody else made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{kind} already exists and isn't owned by {owner}")]
pub(crate) struct NotOwned {
    kind: &'static str,
    owner: String,
}

/// The path where objects of this kind and namespace are.
pub(crate) fn directory(key: &Key) -> String {
    let namespace = key.name.rsplit_once('.').map_or("", |(_, namespace)| namespace);
    crd::path(key.kind, namespace)
}

/// The path of the object of a resource.
pub(crate) fn path(key: &Key) -> String {
    let name = key.name.rsplit_once('.').map_or(&*key.name, |(name, _)| name);
    format!("{}/{name}", directory(key))
}

#[cfg(test)]
mod tests {
    use model::labels::Site;
    use model::registry::MESH_SERVICE;
    use model::{Meta, Timestamp};

    use super::*;

    fn wanted(port: u16) -> Wanted {
        changed(port, |_| ()).unwrap()
    }

    fn changed(port: u16, change: fn(&mut DerivedObject)) -> Result<Wanted, InvalidObject> {
        let settings = DataplaneSettings {
            site: Site::Zone { name: "east".to_owned(), federated: false, kubernetes: true },
            system_namespace: "kuma-system".to_owned(),
            ignored_selector_labels: Vec::new(),
            node_labels_to_copy: Vec::new(),
            workload_labels: Vec::new(),
        };
        let owner = json!({"apiVersion": "v1", "kind": "Service", "name": "web", "uid": "2"});
        let mut object = DerivedObject {
            kind: MESH_SERVICE,
            name: "web".to_owned(),
            namespace: "shop".to_owned(),
            mesh: "default".to_owned(),
            labels: Labels::from([
                ("team".to_owned(), "a".to_owned()),
                (labels::MANAGED_BY.to_owned(), "k8s-controller".to_owned()),
            ]),
            owner: read(&owner).ok(),
            spec: json!({"ports": [{"port": port, "appProtocol": "http"}], "selector": {}}),
            status: Some(json!({"vips": [{"ip": "10.0.0.1"}]})),
        };
        change(&mut object);
        Wanted::new(object, &settings)
    }

    fn stored(object: &Value) -> Resource {
        let kind = MESH_SERVICE;
        let metadata = &object["metadata"];
        let mut labels: Labels = read(&metadata["labels"]).unwrap();
        labels.extend(read::<Labels>(&metadata["annotations"]).unwrap());
        Resource {
            key: Key::new(kind, "default", "web.shop"),
            meta: Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) },
            spec: (kind.codec.decode)(object["spec"].clone()).unwrap(),
            status: Some((kind.codec.decode_status)(object["status"].clone()).unwrap()),
        }
    }

    #[test]
    fn what_others_add_is_left_alone() {
        let mut object = wanted(80).document();
        object["spec"]["state"] = "Available".into();
        object["status"]["addresses"] = json!([{"hostname": "web.mesh"}]);
        assert!(wanted(80).is_met_by(&stored(&object)));
        assert!(!wanted(81).is_met_by(&stored(&object)));
        wanted(81).apply(&mut object).unwrap();
        assert!(wanted(81).is_met_by(&stored(&object)));
        assert_eq!(
            (&object["spec"]["state"], &object["status"]["addresses"][0]["hostname"]),
            (&json!("Available"), &json!("web.mesh"))
        );
    }

    #[test]
    fn labels_that_a_service_has_no_more_are_removed() {
        for (place, key) in [("labels", "old"), ("labels", "kuma.io/old"), ("annotations", labels::WORKLOAD)] {
            let mut object = wanted(80).document();
            object["metadata"][place][key] = "x".into();
            assert!(!wanted(80).is_met_by(&stored(&object)));
            wanted(80).apply(&mut object).unwrap();
            assert_eq!(object, wanted(80).document());
        }
    }

    #[test]
    fn what_a_user_made_is_not_taken_over() {
        let own = wanted(80).document();
        for (owners, expected) in [
            (json!([{"apiVersion": "v1", "kind": "Service", "name": "web", "uid": "1"}]), true),
            (json!([{"apiVersion": "v1", "kind": "Service", "name": "other", "uid": "2"}]), false),
            (Value::Null, false),
        ] {
            let mut object = own.clone();
            object["metadata"]["ownerReferences"] = owners;
            object["metadata"]["labels"][labels::MANAGED_BY] = Value::Null;
            assert_eq!(wanted(80).apply(&mut object).is_ok(), expected);
            if expected {
                assert_eq!(object["metadata"]["ownerReferences"], own["metadata"]["ownerReferences"]);
            }
        }
    }

    #[test]
    fn no_label_of_a_service_stops_its_updates() {
        let labelled = changed(81, |object| drop(object.labels.insert(labels::HTTP_ROUTE_OWNER.into(), "x".into())));
        assert_eq!(labelled.unwrap().apply(&mut wanted(80).document()), Ok(()));
    }

    #[test]
    fn generated_resources_have_the_limits_of_written_ones() {
        let ports = changed(80, |object| object.spec["ports"] = (1..=257).map(|port| json!({"port": port})).collect());
        assert!(ports.unwrap_err().to_string().contains("at most 256"));
        let labels = changed(80, |object| object.labels = (0..129).map(|n| (format!("l{n}"), String::new())).collect());
        assert!(labels.unwrap_err().to_string().contains("at most 128"));
        let selector = changed(80, |object| {
            let labels: Map<_, _> = (0..6000).map(|n| (format!("l{n:060}"), json!(""))).collect();
            object.spec["selector"] = json!({"dataplaneLabels": {"matchLabels": labels}});
        });
        assert!(selector.unwrap_err().to_string().contains("larger than"));
    }
}
