//! Where the API has a resource: the names of objects, and the paths that lead to them.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use kubernetes_client::{Collection, is_object_name};
use model::crd;
use model::registry::{CONFIG, DATAPLANE, DATAPLANE_INSIGHT, GLOBAL_SECRET, MESH_SERVICE, SECRET, WORKLOAD};
use model::{Key, Kind};

/// Types of the Secrets that are Kuma's.
pub(crate) const SECRET_TYPE: &str = "system.kuma.io/secret";
pub(crate) const GLOBAL_SECRET_TYPE: &str = "system.kuma.io/global-secret";

/// The kinds of which machines have resources. These belong to no namespace, so their objects are in the system namespace.
const KINDS_OF_MACHINES: [Kind; 4] = [DATAPLANE, DATAPLANE_INSIGHT, MESH_SERVICE, WORKLOAD];
/// Ends the names of these objects, which tells them from those of the Pods and Services in the system namespace.
const MACHINE_SUFFIX: &str = ".machine";

/// Why no object can have the name of a resource.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ObjectNameError {
    /// There is none.
    #[error("name can't be empty")]
    Empty,
    /// It does not say where the object is.
    #[error("name {0:?} must include namespace after the dot, ex. \"name.namespace\"")]
    NoNamespace(String),
    /// It would lead to something else.
    #[error("name {0:?} has characters that names in Kubernetes cannot have")]
    Characters(String),
    /// Its object would be read as the resource of a machine.
    #[error("name {0:?} is reserved for the resources of machines")]
    Reserved(String),
}

/// What tells an object from others: its kind, and its name as resources have it. Meshes share their names here.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ObjectId {
    pub(crate) kind: Kind,
    /// `name.namespace` for kinds in namespaces, except for the resources of machines.
    pub(crate) name: Arc<str>,
}

impl ObjectId {
    pub(crate) fn from_key(key: &Key) -> Self {
        Self { kind: key.kind, name: Arc::clone(&key.name) }
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.name)
    }
}

/// Whether a kind is stored as objects of Kubernetes' own, in the system namespace.
pub(crate) fn is_builtin(kind: Kind) -> bool {
    [SECRET, GLOBAL_SECRET, CONFIG].contains(&kind)
}

/// Where the objects of a control plane are.
#[derive(Clone, Debug)]
pub(crate) struct Locations {
    /// The namespace of the control plane.
    pub(crate) system_namespace: Arc<str>,
}

impl Locations {
    /// All objects of a kind.
    pub(crate) fn collection(&self, kind: Kind) -> Collection {
        let system = &self.system_namespace;
        if kind == CONFIG {
            return Collection::new(format!("/api/v1/namespaces/{system}/configmaps"));
        }
        let secrets =
            |of_type: &str| Collection::new(format!("/api/v1/namespaces/{system}/secrets")).with_field("type", of_type);
        if kind == SECRET {
            secrets(SECRET_TYPE)
        } else if kind == GLOBAL_SECRET {
            secrets(GLOBAL_SECRET_TYPE)
        } else {
            Collection::new(crd::path(kind, ""))
        }
    }

    /// The namespace of a resource and the name of its object. The namespace is empty for kinds that are in none.
    pub(crate) fn split<'a>(&'a self, id: &'a ObjectId) -> Result<(&'a str, Cow<'a, str>), ObjectNameError> {
        let (namespace, name) = if KINDS_OF_MACHINES.contains(&id.kind) && !crd::has_namespace(&id.name) {
            (&*self.system_namespace, format!("{}{MACHINE_SUFFIX}", id.name).into())
        } else {
            let (namespace, name) = self.parts(id)?;
            if self.find_machine_name(id.kind, name, namespace).is_some() {
                return Err(ObjectNameError::Reserved(id.name.to_string()));
            }
            (namespace, Cow::from(name))
        };
        let is_usual = is_object_name(&name) && (namespace.is_empty() || is_object_name(namespace));
        if is_usual { Ok((namespace, name)) } else { Err(ObjectNameError::Characters(id.name.to_string())) }
    }

    fn parts<'a>(&'a self, id: &'a ObjectId) -> Result<(&'a str, &'a str), ObjectNameError> {
        if id.name.is_empty() {
            return Err(ObjectNameError::Empty);
        }
        if is_builtin(id.kind) {
            return Ok((&self.system_namespace, &id.name));
        }
        if !crd::is_namespaced(id.kind) {
            return Ok(("", &id.name));
        }
        match id.name.rsplit_once('.') {
            Some((name, namespace)) if !name.is_empty() && !namespace.is_empty() => Ok((namespace, name)),
            _ => Err(ObjectNameError::NoNamespace(id.name.to_string())),
        }
    }

    /// The path where objects like this one are created.
    pub(crate) fn directory(&self, id: &ObjectId) -> Result<String, ObjectNameError> {
        let (namespace, _) = self.split(id)?;
        Ok(match id.kind {
            kind if is_builtin(kind) => self.collection(kind).path,
            kind => crd::path(kind, namespace),
        })
    }

    /// The path of an object.
    pub(crate) fn path(&self, id: &ObjectId) -> Result<String, ObjectNameError> {
        let (_, name) = self.split(id)?;
        Ok(format!("{}/{name}", self.directory(id)?))
    }

    /// The name of the resource, if an object stands for a machine or its service.
    fn find_machine_name<'a>(&self, kind: Kind, name: &'a str, namespace: &str) -> Option<&'a str> {
        let may_be_machine = KINDS_OF_MACHINES.contains(&kind) && *namespace == *self.system_namespace;
        name.strip_suffix(MACHINE_SUFFIX).filter(|name| may_be_machine && !crd::has_namespace(name))
    }

    /// The name of a resource, by the name and the namespace of its object.
    pub(crate) fn id(&self, kind: Kind, name: &str, namespace: &str) -> ObjectId {
        if let Some(name) = self.find_machine_name(kind, name, namespace) {
            return ObjectId { kind, name: name.into() };
        }
        let is_plain = is_builtin(kind) || !crd::is_namespaced(kind);
        ObjectId { kind, name: if is_plain { name.into() } else { format!("{name}.{namespace}").into() } }
    }
}

#[cfg(test)]
mod tests {
    use model::registry::{MESH, MESH_TIMEOUT};

    use super::*;

    #[test]
    fn names_lead_to_objects_and_back() {
        let locations = Locations { system_namespace: "kuma-system".into() };
        for (kind, name, expected) in [
            (MESH, "default", Ok("/apis/kuma.io/v1alpha1/meshes/default")),
            (DATAPLANE, "web.1.shop", Ok("/apis/kuma.io/v1alpha1/namespaces/shop/dataplanes/web.1")),
            (SECRET, "a.b", Ok("/api/v1/namespaces/kuma-system/secrets/a.b")),
            (CONFIG, "kuma-cluster-id", Ok("/api/v1/namespaces/kuma-system/configmaps/kuma-cluster-id")),
            (DATAPLANE, "web", Ok("/apis/kuma.io/v1alpha1/namespaces/kuma-system/dataplanes/web.machine")),
            (DATAPLANE, "web.machine.shop", Ok("/apis/kuma.io/v1alpha1/namespaces/shop/dataplanes/web.machine")),
            (DATAPLANE, "a.machine.kuma-system", Err(ObjectNameError::Reserved("a.machine.kuma-system".to_owned()))),
            (MESH_TIMEOUT, "web", Err(ObjectNameError::NoNamespace("web".to_owned()))),
            (DATAPLANE, "web.", Err(ObjectNameError::NoNamespace("web.".to_owned()))),
            (MESH, "", Err(ObjectNameError::Empty)),
            (MESH, "a/status", Err(ObjectNameError::Characters("a/status".to_owned()))),
            (DATAPLANE, "...shop", Err(ObjectNameError::Characters("...shop".to_owned()))),
            (DATAPLANE, "web.a?watch=true", Err(ObjectNameError::Characters("web.a?watch=true".to_owned()))),
        ] {
            let id = ObjectId { kind, name: name.into() };
            assert_eq!(locations.path(&id), expected.map(str::to_owned));
            if let Ok((namespace, name)) = locations.split(&id) {
                assert_eq!(locations.id(kind, &name, namespace), id);
            }
        }
    }
}
