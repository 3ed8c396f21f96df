//! Objects that make a program call a Service: webhook configurations, APIServices, CRDs and Ingresses.

use serde::Deserialize;

use super::metadata::{ObjectMeta, or_default};
use super::pod::PortRef;
use super::service::ServiceStatus;

/// The kind of such an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallerKind {
    /// A ValidatingWebhookConfiguration.
    ValidatingWebhook,
    /// A MutatingWebhookConfiguration.
    MutatingWebhook,
    /// A CustomResourceDefinition with a conversion webhook.
    ConversionWebhook,
    /// An APIService.
    ApiService,
    /// An Ingress. The API server makes the calls of all other kinds.
    Ingress,
}

impl CallerKind {
    /// All kinds.
    pub const ALL: [Self; 5] =
        [Self::ValidatingWebhook, Self::MutatingWebhook, Self::ConversionWebhook, Self::ApiService, Self::Ingress];

    /// The `kind` of its objects.
    pub fn name(self) -> &'static str {
        match self {
            Self::ValidatingWebhook => "ValidatingWebhookConfiguration",
            Self::MutatingWebhook => "MutatingWebhookConfiguration",
            Self::ConversionWebhook => "CustomResourceDefinition",
            Self::ApiService => "APIService",
            Self::Ingress => "Ingress",
        }
    }

    /// Its API group, which serves it in version `v1`, and its name in paths and RBAC rules.
    pub fn resource(self) -> (&'static str, &'static str) {
        match self {
            Self::ValidatingWebhook => ("admissionregistration.k8s.io", "validatingwebhookconfigurations"),
            Self::MutatingWebhook => ("admissionregistration.k8s.io", "mutatingwebhookconfigurations"),
            Self::ConversionWebhook => ("apiextensions.k8s.io", "customresourcedefinitions"),
            Self::ApiService => ("apiregistration.k8s.io", "apiservices"),
            Self::Ingress => ("networking.k8s.io", "ingresses"),
        }
    }
}

/// An object of any [`CallerKind`]. No two of them use the same field for different things.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct CallerView {
    #[serde(deserialize_with = "or_default")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "or_default")]
    webhooks: Vec<WebhookView>,
    #[serde(deserialize_with = "or_default")]
    spec: CallerSpec,
    #[serde(deserialize_with = "or_default")]
    status: ServiceStatus,
}

/// A port of a Service that is called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CalledPort {
    /// The namespace of the Service.
    pub namespace: String,
    /// The name of the Service.
    pub service: String,
    /// The number or name of the port in the Service.
    pub port: PortRef,
}

impl CallerView {
    /// The ports of Services that it names. Webhooks with a URL, local APIServices and resource backends name none.
    pub fn called_ports(&self) -> Vec<CalledPort> {
        const DEFAULT_PORT: u16 = 443;
        let CallerSpec { service, conversion, default_backend, rules } = &self.spec;
        let webhooks = self.webhooks.iter().chain(conversion.iter().filter_map(|it| it.webhook.as_ref()));
        let references = webhooks.filter_map(|it| it.client_config.as_ref()?.service.as_ref()).chain(service);
        let of_api_server = references.map(|it| CalledPort {
            namespace: it.namespace.clone(),
            service: it.name.clone(),
            port: PortRef::Number(it.port.unwrap_or(DEFAULT_PORT)),
        });
        let paths = rules.iter().filter_map(|rule| rule.http.as_ref()).flat_map(|http| &http.paths);
        let backends = paths.map(|path| &path.backend).chain(default_backend);
        let of_ingress = backends.filter_map(|backend| backend.service.as_ref()).map(|it| CalledPort {
            namespace: self.metadata.namespace.clone(),
            service: it.name.clone(),
            port: it.port.number.map_or_else(|| PortRef::Name(it.port.name.clone()), PortRef::Number),
        });
        of_api_server.chain(of_ingress).collect()
    }

    /// The IP addresses and host names at which the controller of an Ingress serves it.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.status.addresses()
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct CallerSpec {
    /// Of an APIService.
    service: Option<ServiceReference>,
    /// Of a CRD.
    conversion: Option<CrdConversion>,
    /// Of an Ingress.
    default_backend: Option<IngressBackend>,
    #[serde(deserialize_with = "or_default")]
    rules: Vec<IngressRule>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct CrdConversion {
    webhook: Option<WebhookView>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct WebhookView {
    client_config: Option<WebhookClient>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct WebhookClient {
    service: Option<ServiceReference>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct ServiceReference {
    namespace: String,
    name: String,
    port: Option<u16>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct IngressRule {
    http: Option<IngressPaths>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct IngressPaths {
    #[serde(deserialize_with = "or_default")]
    paths: Vec<IngressPath>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct IngressPath {
    backend: IngressBackend,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct IngressBackend {
    service: Option<IngressService>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct IngressService {
    name: String,
    port: IngressPort,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct IngressPort {
    name: String,
    number: Option<u16>,
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn each_kind_names_its_services() {
        let hook = json!({"clientConfig": {"service": {"namespace": "a", "name": "hook"}}});
        let backend = |port| json!({"service": {"name": "web", "port": port}});
        let paths =
            json!({"http": {"paths": [{"backend": backend(json!({"name": "http"}))}, {"backend": {"resource": {}}}]}});
        let ingress = json!({"rules": [{"host": "a"}, paths], "defaultBackend": backend(json!({"number": 80}))});
        for (object, expected) in [
            (json!({"webhooks": [hook, {"clientConfig": {"url": "https://a"}}]}), "a/hook Number(443);"),
            (json!({"spec": {"conversion": {"strategy": "Webhook", "webhook": hook}}}), "a/hook Number(443);"),
            (json!({"spec": {"conversion": {"strategy": "None"}}}), ""),
            (json!({"spec": {"service": {"namespace": "a", "name": "api", "port": 6443}}}), "a/api Number(6443);"),
            (json!({"spec": {"service": null}}), ""),
            (json!({"metadata": {"namespace": "b"}, "spec": ingress}), r#"b/web Name("http");b/web Number(80);"#),
        ] {
            let ports = from_value::<CallerView>(object.clone()).unwrap().called_ports();
            let shown = ports.iter().map(|it| format!("{}/{} {:?};", it.namespace, it.service, it.port));
            assert_eq!(String::from_iter(shown), expected, "{object}");
        }
    }
}
