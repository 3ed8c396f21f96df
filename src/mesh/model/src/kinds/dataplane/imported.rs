//! What a proxy had under Kuma, whose tokens name neither roles nor the labels that decide an identity.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::kinds::config::Record;
use crate::{Key, Labels, Timestamp};

/// Grants labels to the former token of one proxy. It is stored as JSON in a Config, so that it outlives the Dataplane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImportedGrant {
    /// The roles, and the labels that MeshIdentities read. They are granted together: fewer could select another identity.
    pub labels: Labels,
    /// The workload of the proxy, if it has one.
    pub workload: Option<String>,
    /// The time of the import.
    #[schemars(with = "String")]
    pub issued_before: Timestamp,
}

impl ImportedGrant {
    /// The Config for a Dataplane.
    pub fn record(dataplane: &Key) -> Record<Self> {
        Record::named(format!("imported-proxy.{}.{}", dataplane.mesh, dataplane.name))
    }

    /// Whether it applies to a token that is valid for the Dataplane, which now has these `labels`.
    ///
    /// Kuma does not record which token a proxy has used. So this is any older token for its name or for its workload.
    pub fn applies(&self, has_name: bool, workload: &str, issued: Timestamp, labels: &Labels) -> bool {
        issued.as_second() < self.issued_before.as_second()
            && (has_name || !workload.is_empty() && self.workload.as_deref() == Some(workload))
            && self.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_older_token_for_the_name_or_the_workload_gets_the_labels() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let labels = |keys: &str| keys.split(' ').map(|key| (key.to_owned(), "1".to_owned())).collect::<Labels>();
        let grant = ImportedGrant { labels: labels("a b"), workload: Some("edge".to_owned()), issued_before: at(10) };
        for (has_name, workload, issued, keys, applies) in [
            (true, "", 9, "a b", true),
            (false, "edge", 9, "a b c", true),
            (true, "edge", 10, "a b", false),
            (false, "web", 9, "a b", false),
            (false, "", 9, "a b", false),
            (true, "edge", 9, "a", false),
        ] {
            let found = grant.applies(has_name, workload, at(issued), &labels(keys));
            assert_eq!(found, applies, "{has_name} {workload} {issued} {keys}");
        }
    }
}
