//! `kumactl inspect` of one proxy: its state and its policies, or the pages of its Envoy.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use api_types::{ProxyDetails, ProxySummary};
use model::registry::{self, DATAPLANE};
use model::{Key, Kri};
use serde::Deserialize;

use super::policy;
use crate::cli::{Format, InspectFlags};
use crate::client::{Client, escaped};
use crate::names::Subject;
use crate::output::faults::format_faults;
use crate::output::table::{Fit, fact_lines, table};
use crate::output::{format_data, variant_name};
use crate::resources::{self, ResourceHeader, item_path};

/// The identifiers of the policies that apply to a proxy, by kind.
type AppliedPolicies = Vec<(String, Vec<String>)>;

/// Origins that are wider than this together get further rows.
const ORIGINS_WIDTH_MAX: usize = 90;

/// Kuma's `_rules` of a Dataplane, without the merged values.
#[derive(Deserialize)]
struct AllRules {
    rules: Vec<RulesOfKind>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RulesOfKind {
    r#type: String,
    proxy_rule: Option<Rule<ResourceHeader>>,
    inbound_rules: Option<Vec<InboundRules>>,
    to_resource_rules: Option<Vec<Rule<PolicyItem>>>,
}

#[derive(Deserialize)]
struct InboundRules {
    rules: Vec<Rule<PolicyItem>>,
}

#[derive(Deserialize)]
struct Rule<Origin> {
    origin: Vec<Origin>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PolicyItem {
    resource_meta: ResourceHeader,
}

/// Kuma's `_policies` of a Dataplane. It lacks the policies for inbounds and outbounds.
#[derive(Deserialize)]
struct ProxyPolicies {
    policies: Vec<ProxyPolicy>,
}

#[derive(Deserialize)]
struct ProxyPolicy {
    kind: String,
    origins: Vec<PolicyOrigin>,
}

#[derive(Deserialize)]
struct PolicyOrigin {
    kri: String,
}

/// `name` is that of a Dataplane, or on our control plane also that of a workload.
pub(super) async fn inspect(
    flags: &InspectFlags,
    name: &str,
    wants_kuma_json: bool,
    client: &Client,
) -> Result<String> {
    let inspection = flags.inspection.as_str();
    let mesh = flags.mesh.as_str();
    let format = flags.output;
    for (flag, is_set, needed) in [
        ("--shadow", flags.shadow, "config"),
        ("--include", !flags.include.is_empty(), "config"),
        ("--include-eds", flags.include_eds, "config-dump"),
    ] {
        ensure!(!is_set || inspection == needed, "flag '{flag}' can be used only when '--type={needed}'");
    }
    let page = match inspection {
        "policies" if format.is_text() => return describe(mesh, name, format, client).await,
        "policies" if !wants_kuma_json => {
            return Ok(format_data(format, &client.get_json(&details_path(mesh, name)).await?)?.unwrap_or_default());
        }
        "faults" => return policy::faults(&resolve(mesh, name, client).await?, format, client).await,
        "policies" => "_policies".to_owned(),
        "config-dump" => format!("xds?include_eds={}", flags.include_eds),
        "stats" | "clusters" => inspection.to_owned(),
        "config" => {
            let include: String = flags.include.iter().map(|part| format!("include={part}&")).collect();
            format!("_config?{include}shadow={}", flags.shadow)
        }
        _ => bail!("invalid --type: use policies, config-dump, stats, clusters, config or faults"),
    };
    let path = format!("{}/{page}", item_path(DATAPLANE, mesh, &resolve(mesh, name, client).await?.name));
    if inspection == "policies" {
        return Ok(format_data(format, &client.get_json(&path).await?)?.unwrap_or_default());
    }
    client.get(&path).await
}

fn details_path(mesh: &str, name: &str) -> String {
    format!("/meshes/{}/_proxies/{}", escaped(mesh), escaped(name))
}

/// The key of the Dataplane. An exact name needs no report of other replicas and zones.
async fn resolve(mesh: &str, name: &str, client: &Client) -> Result<Key> {
    let subject = Subject::Kind(DATAPLANE);
    if let Some(key) = resources::find(subject, mesh, name, client).await? {
        return Ok(key);
    }
    match client.if_supported(client.fetch::<ProxyDetails>(&details_path(mesh, name))).await? {
        Some(details) => Ok(Key::new(DATAPLANE, mesh, &details.summary.name)),
        None => resources::require(subject, mesh, name, client).await,
    }
}

async fn describe(mesh: &str, name: &str, format: Format, client: &Client) -> Result<String> {
    let Some(details) = client.if_supported(client.fetch::<ProxyDetails>(&details_path(mesh, name))).await? else {
        let path = item_path(DATAPLANE, mesh, &resolve(mesh, name, client).await?.name);
        return Ok(policy_table(&fetch_policies_from_kuma(&path, client).await?, format));
    };
    let mut text = format_details(&details);
    if details.summary.has_dataplane {
        let rules = client.fetch(&format!("{}/_rules", item_path(DATAPLANE, mesh, &details.summary.name))).await?;
        text += &format!("\n{}", policy_table(&collect_policies(&rules), format));
    }
    Ok(text)
}

async fn fetch_policies_from_kuma(dataplane_path: &str, client: &Client) -> Result<AppliedPolicies> {
    let error = match client.fetch(&format!("{dataplane_path}/_rules")).await {
        Ok(rules) => return Ok(collect_policies(&rules)),
        Err(error) => error,
    };
    let ProxyPolicies { policies } = client.fetch(&format!("{dataplane_path}/_policies")).await?;
    eprintln!("Warning: the policies for inbounds and outbounds are missing: {error:#}");
    Ok(policies.into_iter().map(|it| (it.kind, it.origins.into_iter().map(|origin| origin.kri).collect())).collect())
}

fn collect_policies(all: &AllRules) -> AppliedPolicies {
    let identify = |policy: &ResourceHeader| match registry::by_name(&policy.kind) {
        Some(kind) => Kri::new(&Key::new(kind, &policy.mesh, &policy.name), &policy.labels.clone().unwrap_or_default())
            .to_string(),
        None => policy.name.clone(),
    };
    let kinds = all.rules.iter().map(|rules| {
        let inbound = rules.inbound_rules.iter().flatten().flat_map(|inbound| &inbound.rules);
        let items = inbound.chain(rules.to_resource_rules.iter().flatten()).flat_map(|rule| &rule.origin);
        let origins = rules.proxy_rule.iter().flat_map(|rule| &rule.origin).chain(items.map(|it| &it.resource_meta));
        let by_name: BTreeMap<_, _> = origins.map(|policy| (&policy.name, policy)).collect();
        (rules.r#type.clone(), by_name.into_values().map(identify).collect())
    });
    kinds.collect()
}

/// Kuma's table.
fn policy_table(policies: &AppliedPolicies, format: Format) -> String {
    let mut rows: Vec<Vec<String>> = Vec::new();
    for (kind, origin) in policies.iter().flat_map(|(kind, origins)| origins.iter().map(move |origin| (kind, origin))) {
        match rows.last_mut().filter(|row| row[0] == *kind && row[1].len() + origin.len() < ORIGINS_WIDTH_MAX) {
            Some(row) => row[1] += &format!(",{origin}"),
            None => rows.push(row![kind, origin]),
        }
    }
    table(format, &[("Kind", Fit::Always), ("Origins", Fit::Always)], rows)
}

/// One line for each fact that is known.
fn format_details(ProxyDetails { summary, labels, ports, services, faults, warnings, .. }: &ProxyDetails) -> String {
    let ProxySummary { name, status, message, zone, address, workload, kuma_dp_version, envoy_version, .. } = summary;
    let connection = match (&summary.connect_time, &summary.disconnect_time) {
        (_, Some(time)) => Some(format!("closed at {time}")),
        (time, None) => time.as_ref().map(|time| format!("since {time} to {}", summary.replica)),
    };
    let certificate = summary.certificate_expiration_time.as_ref();
    let facts = [
        ("Name:", row![name]),
        ("Status:", row![format!("{} ({message})", variant_name(status))]),
        ("Role:", row![summary.role]),
        ("Workload:", row![workload]),
        ("Zone:", row![zone]),
        ("Address:", row![address]),
        ("kuma-dp:", row![kuma_dp_version]),
        ("Envoy:", row![envoy_version]),
        ("Connection:", Vec::from_iter(connection)),
        (
            "Certificate:",
            Vec::from_iter(certificate.map(|time| format!("expires at {time}, from {}", summary.certificate_issuer))),
        ),
        ("Labels:", labels.iter().map(|(key, value)| format!("{key}={value}")).collect()),
        ("Services:", services.keys().cloned().collect()),
        ("Ports:", ports.iter().map(|port| format!("{} {}: {}", port.role, port.address, port.target)).collect()),
    ];
    let mut text = fact_lines(facts);
    for (title, items) in [("Not in effect", faults), ("Warnings", warnings)] {
        text.extend((!items.is_empty()).then(|| format!("\n{title}:\n{}\n", format_faults(items))));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{POLICY, check_tables};

    #[test]
    fn policies_for_the_proxy_its_inbounds_and_its_outbounds_are_listed_once() {
        let policy = |kind: &str, name: &str| ResourceHeader {
            kind: kind.to_owned(),
            mesh: "default".to_owned(),
            name: name.to_owned(),
            ..ResourceHeader::default()
        };
        let rule = |kind, name| Rule { origin: vec![PolicyItem { resource_meta: policy(kind, name) }] };
        let no_rules = |kind: &str| RulesOfKind {
            r#type: kind.to_owned(),
            proxy_rule: None,
            inbound_rules: None,
            to_resource_rules: None,
        };
        let permissions =
            [POLICY, "allow-monitoring.observability", POLICY].map(|name| rule("MeshTrafficPermission", name));
        let rules = vec![
            RulesOfKind {
                proxy_rule: Some(Rule { origin: vec![policy("MeshTrace", "all")] }),
                ..no_rules("MeshTrace")
            },
            RulesOfKind {
                inbound_rules: Some(vec![InboundRules { rules: permissions.into() }]),
                ..no_rules("MeshTrafficPermission")
            },
            RulesOfKind {
                to_resource_rules: Some(vec![rule("MeshTimeout", "x"), rule("MeshTimeout", "y")]),
                ..no_rules("MeshTimeout")
            },
        ];
        let policies = collect_policies(&AllRules { rules });
        check_tables("proxy_policies", |format| policy_table(&policies, format));
    }
}
