//! Collects the differences between two configurations of each proxy, and groups the proxies by them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use api_types::{ConfigDifference, Excerpt, FieldChange, ProxyGroup};
use model::Kri;
use prost::Message;
use serde_json::{Map, Value, json};
use xds::envoy::listener::Listener;
use xds::json::JsonError;
use xds::proxy_config::TypeConfig;
use xds::{ProxyConfig, ProxyResource, ProxyValues, Redactor, ResourceType};

use super::{field_changes, routes, wording};
use crate::json::list;

/// Where one difference occurs.
#[derive(Default)]
struct Occurrences {
    /// In ascending order.
    proxies: Vec<usize>,
    subjects: BTreeSet<String>,
}

/// The differences between two versions of the outbounds that proxies share.
#[derive(Default)]
struct SharedDifferences<'a> {
    /// The positions of those that all these proxies have.
    positions: BTreeSet<usize>,
    /// The resources whose difference depends on the rest of a proxy.
    others: Vec<&'a Arc<str>>,
}

/// The differences so far. Proxies are numbered, and added in that order.
pub(super) struct Differences<'a> {
    secrets: &'a [Redactor],
    /// Stands for the values of every proxy.
    placeholders: ProxyValues,
    /// The position in `occurrences`, by setting and change.
    positions: BTreeMap<(String, FieldChange), usize>,
    occurrences: Vec<Occurrences>,
    /// The positions for each pair of shared resources, by their addresses and name. The configurations outlive it.
    compared: BTreeMap<([usize; 2], &'a str), Rc<[usize]>>,
    /// By the addresses of the first layers.
    of_outbounds: BTreeMap<(ResourceType, [usize; 2]), Rc<SharedDifferences<'a>>>,
}

impl<'a> Differences<'a> {
    pub(super) fn new(secrets: &'a [Redactor]) -> Self {
        let placeholders = ProxyValues::new(|variable| format!("<{variable:?}>"));
        Self {
            secrets,
            placeholders,
            positions: BTreeMap::new(),
            occurrences: Vec::new(),
            compared: BTreeMap::new(),
            of_outbounds: BTreeMap::new(),
        }
    }

    /// Adds a difference that is in no resource.
    pub(super) fn add(&mut self, proxy: usize, setting: &str, [before, after]: [Option<String>; 2]) {
        let position =
            self.position((setting.to_owned(), FieldChange { field: String::new(), before, after }), "the proxy");
        self.occurrences[position].proxies.push(proxy);
    }

    /// Adds those of all resources that the proxy would be sent, or that would be removed.
    pub(super) fn add_configs(&mut self, proxy: usize, configs: [&'a ProxyConfig; 2]) -> Result<(), JsonError> {
        for ty in ResourceType::ALL {
            let sides @ [before, after] = configs.map(|config| config.resources(ty));
            let (shared, names) = if before.values() == after.values() {
                let shared = self.compare_outbounds(ty, sides)?;
                let names = [&shared.others[..], &before.list_beyond_first_layer(after)].concat();
                (shared, before.keep_different(after, names).collect())
            } else {
                (Rc::default(), before.differences(after))
            };
            let own = names.into_iter().map(|name| self.compare(ty, sides, name)).collect::<Result<Vec<_>, _>>()?;
            for position in shared.positions.iter().chain(own.iter().flat_map(|positions| &**positions)) {
                let proxies = &mut self.occurrences[*position].proxies;
                proxies.extend((proxies.last() != Some(&proxy)).then_some(proxy));
            }
        }
        Ok(())
    }

    /// Both sides must have the same values.
    fn compare_outbounds(
        &mut self,
        ty: ResourceType,
        sides: [&'a TypeConfig; 2],
    ) -> Result<Rc<SharedDifferences<'a>>, JsonError> {
        let key = (ty, sides.map(TypeConfig::first_layer_address));
        if let Some(known) = self.of_outbounds.get(&key) {
            return Ok(Rc::clone(known));
        }
        let [before, after] = sides.map(TypeConfig::first_layer);
        let mut names = Vec::new();
        before.compare(after, |name| names.push(name));
        let mut shared = SharedDifferences::default();
        for name in names {
            let pair = before.get(name).zip(after.get(name));
            if pair.is_some_and(|(old, new)| old.resource.body.parts().1 == new.resource.body.parts().1) {
                shared.positions.extend(&*self.compare(ty, sides, name)?);
            } else {
                shared.others.push(name);
            }
        }
        Ok(Rc::clone(self.of_outbounds.entry(key).or_insert(Rc::new(shared))))
    }

    /// The positions of the differences of one resource.
    fn compare(
        &mut self,
        ty: ResourceType,
        sides: [&'a TypeConfig; 2],
        name: &'a str,
    ) -> Result<Rc<[usize]>, JsonError> {
        let pair = sides.map(|side| side.get(name));
        let [old, new] = pair.map(|it| it.map(|it| it.resource.body.parts()));
        let is_shared = sides[0].values() == sides[1].values() && old.zip(new).is_none_or(|(old, new)| old.1 == new.1);
        let key = ([old, new].map(|parts| parts.map_or(0, |(shared, _)| shared.as_ptr().addr())), name);
        if let Some(known) = self.compared.get(&key).filter(|_| is_shared) {
            return Ok(Rc::clone(known));
        }
        let found = self.describe(ty, pair, is_shared)?;
        let subject = wording::subject(name);
        let positions: Rc<[_]> = found.into_iter().map(|it| self.position(it, &subject)).collect();
        self.compared.extend(is_shared.then(|| (key, Rc::clone(&positions))));
        Ok(positions)
    }

    /// At least one difference for two versions of a resource.
    fn describe(
        &self,
        ty: ResourceType,
        pair: [Option<ProxyResource<'_>>; 2],
        is_shared: bool,
    ) -> Result<Vec<(String, FieldChange)>, JsonError> {
        let whole = |suffix: &str| Ok(vec![(format!("{}{suffix}", wording::noun(ty)), FieldChange::default())]);
        let is_of_gateway = pair.iter().flatten().any(|it| xds::names::parse_gateway_port(&it.resource.name).is_some());
        let (before, after) = match pair {
            _ if ty == ResourceType::Secret && is_of_gateway => {
                return Ok(vec![("certificates changed".to_owned(), FieldChange::default())]);
            }
            _ if matches!(ty, ResourceType::Secret | ResourceType::ExtensionConfig) => return whole(" changed"),
            // A proxy can have thousands of outbounds, whose access logs and headers name it.
            [Some(old), Some(new)] if old.resource == new.resource && Kri::parse(&new.resource.name).is_some() => {
                return whole(" has the new address or labels of the proxy");
            }
            [Some(before), Some(after)] => (before, after),
            [None, _] => return whole(" added"),
            [_, None] => return whole(" removed"),
        };
        let mut encoded = [before, after].map(|resource| {
            let mut bytes = Vec::new();
            if is_shared {
                resource.resource.body.write(&self.placeholders, &mut bytes);
            } else {
                bytes = resource.bytes().into_owned();
            }
            bytes
        });
        let mut found = Vec::new();
        if ty == ResourceType::Listener
            && let [Ok(mut old), Ok(mut new)] = encoded.each_ref().map(|bytes| Listener::decode(bytes.as_slice()))
        {
            found = routes::take_unpaired([&mut old, &mut new], self.secrets);
            encoded = [old, new].map(|listener| listener.encode_to_vec());
        }
        let document = |bytes: &[u8]| {
            let json = xds::json::bytes_to_json(ty.type_url().rsplit('/').next().unwrap_or_default(), bytes)?;
            Ok::<_, JsonError>(if ty == ResourceType::Endpoint { by_address(&json) } else { json })
        };
        let before = document(&encoded[0])?;
        let after = document(&encoded[1])?;
        let changes =
            field_changes(&before, &after, self.secrets).into_iter().filter(|it| !wording::is_boilerplate(it));
        found.extend(changes.map(|it| wording::setting(ty, it)));
        if found.is_empty() { whole(" changed") } else { Ok(found) }
    }

    fn position(&mut self, difference: (String, FieldChange), subject: &str) -> usize {
        let position = *self.positions.entry(difference).or_insert(self.occurrences.len());
        self.occurrences.resize_with(self.positions.len(), Occurrences::default);
        self.occurrences[position].subjects.insert(subject.to_owned());
        position
    }

    /// The proxies with any difference, and the groups. `names` are those of all proxies by number.
    pub(super) fn finish(self, names: &[&str]) -> (Vec<String>, Excerpt<ProxyGroup>) {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (difference, position) in self.positions {
            let Occurrences { proxies, subjects } = &self.occurrences[position];
            groups.entry((Reverse(proxies.len()), proxies)).or_default().push((difference, subjects));
        }
        let name = |proxy: &usize| names[*proxy].to_owned();
        let changed: BTreeSet<_> = groups.keys().flat_map(|(_, proxies)| *proxies).collect();
        let groups =
            groups.into_iter().map(|((_, proxies), differences)| ProxyGroup {
                proxies: Excerpt::new(proxies.iter().map(name)),
                differences: Excerpt::new(differences.into_iter().map(|((setting, change), subjects)| {
                    ConfigDifference { setting, subjects: Excerpt::new(subjects.iter().cloned()), change }
                })),
            });
        (changed.into_iter().map(name).collect(), Excerpt::new(groups))
    }
}

/// The priority and weights of each endpoint, by its address and port. For a MeshMultiZoneService, also the plan by zone.
fn by_address(assignment: &Value) -> Value {
    let mut all = by_zone(assignment);
    for group in list(&assignment["endpoints"]) {
        for endpoint in list(&group["lbEndpoints"]) {
            let socket = &endpoint["endpoint"]["address"]["socketAddress"];
            let [weight, of_group] = [endpoint, group].map(|it| it["loadBalancingWeight"].as_u64().unwrap_or(1));
            let mut text =
                format!("priority {}, weight {}", group["priority"].as_u64().unwrap_or(0), weight * of_group);
            text.extend(endpoint["healthStatus"].as_str().map(|health| format!(", {}", health.to_lowercase())));
            all.insert(
                format!("{}:{}", socket["address"].as_str().unwrap_or_default(), socket["portValue"]),
                json!(text),
            );
        }
    }
    Value::Object(all)
}

/// The share of each zone in the locality plan. Empty unless it is that of a MeshMultiZoneService.
fn by_zone(assignment: &Value) -> Map<String, Value> {
    let mut zones = Map::new();
    if !assignment["clusterName"].as_str().is_some_and(|name| name.starts_with("kri_mzsvc_")) {
        return zones;
    }
    let groups = list(&assignment["endpoints"]).iter().filter_map(|group| {
        let of_endpoints =
            || list(&group["lbEndpoints"]).iter().filter_map(|it| it["loadBalancingWeight"].as_u64()).sum();
        let weight = group["loadBalancingWeight"].as_u64().unwrap_or_else(of_endpoints);
        Some((group["priority"].as_u64().unwrap_or(0), group["locality"]["zone"].as_str()?, weight))
    });
    let mut levels = BTreeMap::<_, BTreeMap<_, u64>>::new();
    groups.for_each(|(priority, zone, weight)| *levels.entry(priority).or_default().entry(zone).or_default() += weight);
    for (rank, level) in levels.values().enumerate() {
        let total = level.values().sum::<u64>().max(1) as f64;
        for (zone, weight) in level {
            let calls = if rank == 0 { "the calls".to_owned() } else { format!("failover {rank}") };
            let text = format!("{:.0}% of {calls}", 100.0 * *weight as f64 / total);
            zones.entry(format!("{}{zone}", wording::ZONE_PREFIX)).or_insert(json!(text));
        }
    }
    zones
}
