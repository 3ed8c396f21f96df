//! Writes a configuration as JSON, one resource at a time. As a tree of JSON values a whole one can need gigabytes.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use serde::ser::{Error, SerializeMap, SerializeSeq};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use super::full_name;
use crate::json::{self, JsonError};
use crate::names::parse_gateway_port;
use crate::proxy_config::{ProxyConfig, ProxyResource};

/// The most messages and texts that are converted at a time. Each needs up to a kilobyte.
const VALUES_MAX: usize = 100_000;
/// The same for a listener of a gateway, which has the routes of all its hosts.
const GATEWAY_VALUES_MAX: usize = 4 * VALUES_MAX;
/// The same for each side of a difference, whose operations are further copies.
const COMPARED_VALUES_MAX: usize = VALUES_MAX / 4;
/// This many bytes of a resource count as another value.
const BYTES_OF_VALUE: usize = 64;

/// The answer of `_config`: `xds` by type URL and name, and perhaps a `diff`. Writing it fails if a resource is too large or malformed.
pub struct ConfigDocument<'a> {
    pub shown: &'a ProxyConfig,
    /// With it, `diff` has the JSON Patch operations from this configuration to the shown one.
    pub former: Option<&'a ProxyConfig>,
    /// Hides the secrets in a resource, before it is shown or compared.
    pub mask: &'a dyn Fn(&mut Value),
    /// Gets the reason if a resource is malformed. It is not masked, so it is not in the error of the serializer.
    pub malformed: &'a OnceCell<JsonError>,
}

/// The message of one resource, with its secrets; `None` if it is too large or malformed.
pub fn decode_resource<T: Message + Default>(entry: ProxyResource<'_>) -> Option<T> {
    let bytes = entry.bytes();
    let limit = if parse_gateway_port(&entry.resource.name).is_some() { GATEWAY_VALUES_MAX } else { VALUES_MAX };
    (values_in(&bytes) <= limit).then(|| T::decode(&*bytes).ok())?
}

fn values_in(resource: &[u8]) -> usize {
    nested_values(resource) + resource.len() / BYTES_OF_VALUE
}

type ByName<'a> = BTreeMap<&'a str, ProxyResource<'a>>;

fn by_type(config: &ProxyConfig) -> BTreeMap<&str, ByName<'_>> {
    let mut types = BTreeMap::<_, ByName<'_>>::new();
    for entry in config.iter() {
        types.entry(entry.resource.ty.type_url()).or_default().insert(&entry.resource.name, entry);
    }
    types
}

impl ConfigDocument<'_> {
    /// The masked JSON of a resource. Its values are taken from `room`.
    fn json<E: Error>(&self, entry: &ProxyResource<'_>, room: &mut usize) -> Result<Value, E> {
        let resource = entry.resource;
        let bytes = entry.bytes();
        let left = room.checked_sub(values_in(&bytes));
        *room =
            left.ok_or_else(|| E::custom(format_args!("{} is too large to be shown or compared", resource.name)))?;
        let mut json = json::bytes_to_json(full_name(resource.ty), &bytes).map_err(|error| {
            self.malformed.get_or_init(|| error);
            E::custom("a resource is malformed")
        })?;
        (self.mask)(&mut json);
        Ok(json)
    }
}

impl Serialize for ConfigDocument<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_map(None)?;
        if let Some(former) = self.former {
            fields.serialize_entry("diff", &Difference(self, former))?;
        }
        let types = by_type(self.shown).into_iter().map(|(url, resources)| (url, Resources(self, resources)));
        fields.serialize_entry("xds", &types.collect::<BTreeMap<_, _>>())?;
        fields.end()
    }
}

struct Resources<'a>(&'a ConfigDocument<'a>, ByName<'a>);

impl Serialize for Resources<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_map(None)?;
        for (name, resource) in &self.1 {
            let mut room = VALUES_MAX;
            fields.serialize_entry(name, &self.0.json(resource, &mut room)?)?;
        }
        fields.end()
    }
}

struct Difference<'a>(&'a ConfigDocument<'a>, &'a ProxyConfig);

impl Serialize for Difference<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(document, former) = self;
        let one = |resource: &ProxyResource<'_>| {
            let mut room = COMPARED_VALUES_MAX;
            document.json(resource, &mut room)
        };
        let all = |resources: &ByName<'_>| {
            let mut room = COMPARED_VALUES_MAX;
            let fields = resources.values().map(|it| Ok((it.resource.name.to_string(), document.json(it, &mut room)?)));
            fields.collect::<Result<Map<_, _>, S::Error>>().map(Value::Object)
        };
        let mut ops = serializer.serialize_seq(None)?;
        let mut compare = |keys: &[&str], from: Option<Value>, to: Option<Value>| {
            json::diff_at(keys, from.as_ref(), to.as_ref()).iter().try_for_each(|op| ops.serialize_element(op))
        };
        for (url, from, to) in pairs(&by_type(former), &by_type(document.shown)) {
            let (Some(from), Some(to)) = (from, to) else {
                compare(&[url], from.map(all).transpose()?, to.map(all).transpose()?)?;
                continue;
            };
            for (name, from, to) in pairs(from, to) {
                if from != to {
                    compare(&[url, name], from.map(one).transpose()?, to.map(one).transpose()?)?;
                }
            }
        }
        ops.end()
    }
}

/// All keys with their values on both sides, in the order of [`json::diff`]: added ones come last.
fn pairs<'a, T>(
    from: &'a BTreeMap<&'a str, T>,
    to: &'a BTreeMap<&'a str, T>,
) -> impl Iterator<Item = (&'a str, Option<&'a T>, Option<&'a T>)> {
    let added = to.keys().filter(|key| !from.contains_key(*key));
    from.keys().chain(added).map(|key| (*key, from.get(key), to.get(key)))
}

/// At least as many as a Protobuf message has messages and texts, also in packed messages. A text that looks like a message counts as one.
fn nested_values(message: &[u8]) -> usize {
    let mut count = 0;
    let mut open = vec![message];
    while let Some(rest) = open.last_mut() {
        match next_nested(rest) {
            Some(inner) => {
                count += 1;
                open.push(inner);
            }
            None => _ = open.pop(),
        }
    }
    count
}

/// The next field that has a length; `None` at the end, or if this is no message.
fn next_nested<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    loop {
        let (tag, wire_type) = decode_key(rest).ok()?;
        if wire_type == WireType::LengthDelimited {
            let len = usize::try_from(decode_varint(rest).ok()?).ok()?;
            return rest.split_off(..len);
        }
        skip_field(wire_type, tag, rest, DecodeContext::default()).ok()?;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use envoy_types::pb::envoy::config::listener::v3::{FilterChain, Listener};
    use proptest::prelude::*;
    use prost::Message;
    use serde_json::json;

    use super::*;
    use crate::inspect::to_json;
    use crate::proxy_config::{ContentHash, EncodedResource, ResourceType, VersionedResource};

    /// Listeners by name, each with so many filter chains.
    fn config(listeners: impl IntoIterator<Item = (String, usize)>) -> ProxyConfig {
        let ty = ResourceType::Listener;
        let resources = listeners.into_iter().map(|(name, chains)| {
            let one = Listener { filter_chains: vec![FilterChain::default()], ..Listener::default() };
            let body = one.encode_to_vec().repeat(chains);
            let hash = ContentHash::from_content(&body);
            let resource = Arc::new(EncodedResource { ty, name: name.into(), hash, body: body.into() });
            VersionedResource { resource, version: hash }
        });
        ProxyConfig::new([(ty, resources.collect())], Vec::new())
    }

    fn written(shown: &ProxyConfig, former: Option<&ProxyConfig>) -> serde_json::Result<Value> {
        serde_json::to_value(ConfigDocument { shown, former, mask: &|_| (), malformed: &OnceCell::new() })
    }

    proptest! {
        #[test]
        fn it_is_the_same_as_that_of_whole_trees(sides in prop::array::uniform2(prop::collection::btree_map("[ab/~]", 0..3_usize, 0..4))) {
            let [former, shown] = sides.map(config);
            let [from, to] = [&former, &shown].map(|config| Value::Object(to_json(config).unwrap()));
            prop_assert_eq!(written(&shown, Some(&former)).unwrap(), json!({"diff": json::diff(&from, &to), "xds": to}));
        }
    }

    #[test]
    fn a_resource_with_too_many_values_is_not_converted() {
        let [small, large, huge] =
            [1, COMPARED_VALUES_MAX, VALUES_MAX].map(|chains| config([("web".to_owned(), chains)]));
        assert!(written(&large, Some(&large)).is_ok());
        for (shown, former) in [(&huge, None), (&small, Some(&large)), (&large, Some(&config([])))] {
            assert!(written(shown, former).unwrap_err().to_string().contains("web is too large"));
        }
        assert_eq!(nested_values(&[0x08, 1, 0x12, 4, 0x0a, 0, 0x0a, 0, 0x12, 1, 0xff]), 4);
    }

    #[test]
    fn why_a_resource_is_malformed_is_not_in_the_error() {
        let ty = ResourceType::Listener;
        let hash = ContentHash(1);
        let malformed = &OnceCell::new();
        let resource = Arc::new(EncodedResource { ty, name: "a".into(), hash, body: vec![0xff].into() });
        let shown = &ProxyConfig::new(
            [(ty, [VersionedResource { resource, version: hash }].into_iter().collect())],
            Vec::new(),
        );
        let error =
            serde_json::to_string(&ConfigDocument { shown, former: None, mask: &|_| (), malformed }).unwrap_err();
        assert!(!error.to_string().contains(&malformed.get().unwrap().to_string()));
    }

    #[test]
    fn a_difference_shows_nothing_that_is_masked() {
        let [former, shown] = [1, 2].map(|chains| config([("both".to_owned(), chains), (chains.to_string(), 1)]));
        let document = ConfigDocument {
            shown: &shown,
            former: Some(&former),
            mask: &|json| *json = Value::Null,
            malformed: &OnceCell::new(),
        };
        assert!(!serde_json::to_string(&document).unwrap().contains("filterChains"));
    }
}
