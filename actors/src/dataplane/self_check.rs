//! Verifies incremental generation. A proxy's configuration must equal one generated from scratch, and must not change when a
//! new view does not affect the proxy.

use std::sync::Arc;

use xds::{MeshView, ProxyCache, ProxyConfig, ProxyInputs};

use crate::publisher::PublishedView;

/// A configuration that is not as expected.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Mismatch {
    /// The label of the failed check. `configuration` means that the configuration differs from one generated from scratch.
    /// `touched` means that the configuration changed although the view does not mark the proxy as affected.
    pub(super) of: &'static str,
    /// The first resource that differs; `None` when only the reported faults differ.
    pub(super) resource: Option<String>,
}

/// Compares the configuration with one generated from scratch.
pub(super) fn compare_with_rebuilt(config: &ProxyConfig, rebuilt: &MeshView, inputs: &ProxyInputs) -> Option<Mismatch> {
    let from_scratch = xds::generate(rebuilt, inputs, &mut ProxyCache::default())?;
    (*from_scratch != *config)
        .then(|| Mismatch { of: "configuration", resource: first_difference(config, &from_scratch) })
}

/// Checks that a new view has not changed the configuration of a proxy that the view marks as unaffected. The check runs only if
/// `previous` was generated from the immediately preceding view.
pub(super) fn compare_with_previous(
    config: &ProxyConfig,
    previous: Option<&(u64, Arc<ProxyConfig>)>,
    published: &PublishedView,
    proxy: &str,
) -> Option<Mismatch> {
    let (_, previous) = previous.filter(|(number, _)| published.number == number + 1)?;
    let must_be_same = !published.touched.contains(proxy);
    (must_be_same && **previous != *config)
        .then(|| Mismatch { of: "touched", resource: first_difference(previous, config) })
}

fn first_difference(a: &ProxyConfig, b: &ProxyConfig) -> Option<String> {
    let resources = |config: &ProxyConfig| -> Vec<_> {
        config.iter().map(|e| (e.resource.ty, Arc::clone(&e.resource.name), e.version)).collect()
    };
    let a = resources(a);
    let b = resources(b);
    let only = a.iter().find(|of_a| !b.contains(of_a)).or_else(|| b.iter().find(|of_b| !a.contains(of_b)));
    only.map(|(ty, name, _)| format!("{ty:?} {name}"))
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use model::{Meta, Resource, Timestamp, registry};
    use serde_json::json;
    use store::Revision;
    use xds::bootstrap::ProxyMetadata;
    use xds::view::ViewSettings;
    use xds::{ContentHash, EncodedResource, ResourceType, Touched, VersionedResource};

    use super::*;

    fn view() -> MeshView {
        let spec = json!({"networking": {"address": "10.0.0.1", "inbound": [{"port": 80}]}});
        let dataplane = Resource {
            key: model::Key::new(registry::DATAPLANE, "m", "web"),
            meta: Meta::new(Timestamp::UNIX_EPOCH),
            spec: registry::DATAPLANE.codec.admit(spec).unwrap(),
            status: None,
        };
        MeshView::build("m", [&Arc::new(dataplane)], &Arc::new(ViewSettings::default()))
    }

    fn with_other(config: &ProxyConfig) -> Arc<ProxyConfig> {
        let resource = EncodedResource {
            ty: ResourceType::Cluster,
            name: "other".into(),
            hash: ContentHash(1),
            body: Default::default(),
        };
        let entry = VersionedResource { resource: Arc::new(resource), version: ContentHash(1) };
        let types = ResourceType::ALL.map(|ty| (ty, config.resources(ty).clone()));
        let others = [(ResourceType::Cluster, [entry].into_iter().collect())];
        Arc::new(ProxyConfig::new(types.into_iter().chain(others), Vec::new()))
    }

    #[test]
    fn configuration_that_is_not_the_one_made_from_nothing_is_told() {
        let inputs = ProxyInputs::new("web", Arc::new(ProxyMetadata::default()));
        let config = xds::generate(&view(), &inputs, &mut ProxyCache::default()).unwrap();
        assert_eq!(compare_with_rebuilt(&config, &view().rebuilt(), &inputs), None);
        let wrong = compare_with_rebuilt(&with_other(&config), &view(), &inputs).unwrap();
        assert_eq!((wrong.of, wrong.resource.as_deref()), ("configuration", Some("Cluster other")));
    }

    #[test]
    fn view_that_changes_a_proxy_that_it_does_not_touch_is_told() {
        let previous = Arc::new(ProxyConfig::default());
        let config = with_other(&ProxyConfig::default());
        let published = |number: u64, touched: Touched| PublishedView {
            expected: None,
            view: Arc::new(view()),
            with_host_names: Default::default(),
            failing_names: Default::default(),
            rebuilt: None,
            number,
            revision: Revision(9),
            touched,
            committed_at: Timestamp::UNIX_EPOCH,
            identity_epoch: 0,
            folded_at: Instant::now(),
            propagation: metrics::Histogram::noop(),
        };
        let last = (7, previous);
        let difference = |published: &PublishedView| compare_with_previous(&config, Some(&last), published, "web");
        assert_eq!(difference(&published(8, Touched::None)).map(|found| found.of), Some("touched"));
        assert_eq!(difference(&published(8, Touched::All)), None);
        assert_eq!(difference(&published(9, Touched::None)), None, "a view between them may have touched it");
    }
}
