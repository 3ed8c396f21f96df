//! Which traffic of a Pod is redirected into its proxy.

use serde_json::Value;
use transparent_proxy::{BadTproxySettings, DirectionConfig, FamilyMode, PortList, TproxySettings};

use super::error::InjectionError;
use super::options::PodOptions;
use super::settings::InjectorSettings;
use crate::annotations::{Annotations, EXCLUDE_INBOUND_PORTS};

const FAMILY_MODE: &str = "kuma.io/transparent-proxying-ip-family-mode";

/// Where exclusions of one direction may be set, what a Pod says first.
struct Exclusions<'a> {
    ports_key: &'static str,
    ips_key: &'static str,
    ports: &'a [u16],
    ips: &'a [String],
}

/// The settings of a Pod: its annotations over those of the ConfigMap, over those of the operator. The ConfigMap sets
/// neither the ports nor the user of the sidecar. The sidecar's own ports are added by the caller.
pub(super) fn redirection(
    config_map: &str,
    annotations: Annotations<'_>,
    options: &PodOptions,
    settings: &InjectorSettings,
) -> Result<TproxySettings, InjectionError> {
    let given = model::yaml::read(config_map)?;
    let has_family_mode = given["ipFamilyMode"].as_str().is_some_and(|mode| !mode.is_empty());
    let mut merged = transparent_proxy::defaults();
    transparent_proxy::merge(&mut merged, given);
    if let Some(preserves) = annotations.boolean("traffic.kuma.io/preserve-source-address")? {
        merged["preserveSourceAddress"] = preserves.into();
    }
    let mut config = TproxySettings::read(&merged)?;

    let sidecar = &settings.sidecar_container;
    let traffic = &settings.sidecar_traffic;
    config.kuma_dp_user = sidecar.uid.to_string();
    config.cni_mode = settings.cni_enabled;
    if let Some(mode) = annotations.text(FAMILY_MODE) {
        config.ip_family_mode = family_mode(mode, || format!("annotation '{FAMILY_MODE}'"))?;
    } else if !has_family_mode && !sidecar.ip_family_mode.is_empty() {
        config.ip_family_mode = family_mode(&sidecar.ip_family_mode, || "runtime configuration".to_owned())?;
    }
    if let Some(drops) = annotations.boolean("traffic.kuma.io/drop-invalid-packets")? {
        config.drop_invalid_packets = drops;
    }
    if let Some(logs) = annotations.boolean("traffic.kuma.io/iptables-logs")? {
        config.log.enabled = logs;
    }
    let redirect = &mut config.redirect;
    redirect.dns.port = options.ports.dns;
    redirect.outbound.port = options.ports.outbound;
    let outbound = Exclusions {
        ports_key: "traffic.kuma.io/exclude-outbound-ports",
        ips_key: "traffic.kuma.io/exclude-outbound-ips",
        ports: &traffic.exclude_outbound_ports,
        ips: &traffic.exclude_outbound_ips,
    };
    exclude(&mut redirect.outbound, annotations, &outbound)?;
    if let Some(uids) = annotations.text("traffic.kuma.io/exclude-outbound-ports-for-uids") {
        redirect.outbound.exclude_ports_for_uids = uids.split(';').map(Value::from).collect();
    }
    if redirect.inbound.enabled {
        redirect.inbound.port = options.ports.inbound;
        let inbound = Exclusions {
            ports_key: EXCLUDE_INBOUND_PORTS,
            ips_key: "traffic.kuma.io/exclude-inbound-ips",
            ports: &traffic.exclude_inbound_ports,
            ips: &traffic.exclude_inbound_ips,
        };
        exclude(&mut redirect.inbound, annotations, &inbound)?;
        redirect.inbound.exclude_ports.add(options.ports.probe_proxy);
    }
    Ok(config)
}

/// Adds the capabilities that the sidecar needs for these settings.
pub(super) fn with_capabilities(mut sidecar: Value, config: &TproxySettings) -> Value {
    if config.preserve_source_address {
        sidecar["securityContext"]["capabilities"]["add"] = Value::from(["NET_RAW"]);
    }
    sidecar
}

/// Replaces what the ConfigMap excludes by what the Pod does; else the operator's settings fill what is empty.
fn exclude(
    direction: &mut DirectionConfig,
    annotations: Annotations<'_>,
    exclusions: &Exclusions<'_>,
) -> Result<(), InjectionError> {
    let key = exclusions.ports_key;
    let ports: PortList =
        annotations.text(key).unwrap_or_default().parse().map_err(|reason| InjectionError::Ports { key, reason })?;
    if !ports.is_empty() {
        direction.exclude_ports = ports;
    } else if direction.exclude_ports.is_empty() {
        direction.exclude_ports = PortList(exclusions.ports.to_vec());
    }
    let ips = annotations.list(exclusions.ips_key);
    if !ips.is_empty() {
        direction.exclude_ports_for_ips = ips;
    } else if direction.exclude_ports_for_ips.is_empty() {
        direction.exclude_ports_for_ips = exclusions.ips.to_vec();
    }
    Ok(())
}

fn family_mode(value: &str, place: impl Fn() -> String) -> Result<FamilyMode, InjectionError> {
    value.parse().map_err(|reason| InjectionError::FamilyMode { place: place(), value: value.to_owned(), reason })
}

/// The settings as the annotation and the containers carry them.
pub(super) fn written(config: &TproxySettings) -> Result<String, InjectionError> {
    let value = serde_json::to_value(config).map_err(BadTproxySettings::Value)?;
    Ok(model::yaml::to_string(&value))
}
