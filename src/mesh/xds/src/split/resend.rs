//! Makes Envoy check a filter again.
//!
//! Envoy 1.40 stores a filter before it checks it. If it gets a rejected one again, it acknowledges it as unchanged, and keeps
//! running the previous one. So a filter that it may have seen is sent with a difference that has no effect.

use prost::{Message, Name};

use crate::encode::encode;
use crate::envoy::core::{RuntimeFeatureFlag, TypedExtensionConfig};
use crate::envoy::hcm::{HttpConnectionManager, http_connection_manager::UpgradeConfig};
use crate::envoy::network::local_ratelimit::v3::LocalRateLimit;
use crate::envoy::network::rbac::v3::Rbac;
use crate::envoy::network::set_filter_state::v3::Config as SetFilterState;
use crate::envoy::tcp_proxy::TcpProxy;
use crate::envoy::{Any, BoolValue, Struct, pack, unpack};
use crate::generators::envoy_builders::filter_state_value;
use crate::proxy_config::{ContentHash, EncodedResource};

/// The same filter, but different for each `attempt`; `None` if it is not from a filter chain.
pub(crate) fn make_distinct(filter: &EncodedResource, attempt: ContentHash) -> Option<EncodedResource> {
    let mut resource = TypedExtensionConfig::decode(&*filter.body.bytes()).ok()?;
    let config = resource.typed_config.as_mut()?;
    let unused = || format!("kuma-attempt-{attempt}");
    let is_edited = edit(config, |hcm: &mut HttpConnectionManager| {
        let enabled = Some(BoolValue { value: false });
        hcm.upgrade_configs.push(UpgradeConfig { upgrade_type: unused(), enabled, filters: Vec::new() });
    }) || edit(config, |proxy: &mut TcpProxy| {
        proxy.metadata_match.get_or_insert_default().filter_metadata.insert(unused(), Struct::default());
    }) || edit(config, |rbac: &mut Rbac| {
        // Envoy reads whole milliseconds.
        rbac.delay_deny.get_or_insert_default().nanos += (attempt.0 % 1_000_000) as i32;
    }) || edit(config, |limit: &mut LocalRateLimit| {
        let default_value = Some(BoolValue { value: true });
        limit.runtime_enabled.get_or_insert(RuntimeFeatureFlag { default_value, runtime_key: unused() });
    }) || edit(config, |states: &mut SetFilterState| {
        states.on_new_connection.push(filter_state_value(&unused(), "envoy.string", "-"));
    });
    is_edited.then(|| encode(filter.ty, &filter.name, &resource))
}

/// Returns whether the filter has this type.
fn edit<T: Message + Name + Default>(config: &mut Any, change: impl FnOnce(&mut T)) -> bool {
    let Some(mut message) = unpack(config) else { return false };
    change(&mut message);
    *config = pack(&message);
    true
}
