//! Cases whose whole subject is gone or deliberately different. They still run, and must differ.
//!
//! A partial difference does not belong here: edit the golden file in the test, so that the rest is still compared.

/// Family, cases, and the reason.
const OBSOLETE: &[(&str, &[&str], &str)] = &[
    ("k8s-controllers", &["03", "14", "18", "20", "21", "22"], NO_GATEWAYS),
    ("k8s-controllers/meshservice", &["05", "06", "headless-gateway-disabled"], NO_GATEWAYS),
    ("k8s-injector", &["inject.06", "inject.41"], NO_GATEWAYS),
    (
        "rest-crud",
        &["put_computed_origin", "put_overwrites_displayname"],
        "Kuma 3.0 refuses a wrong computed label instead of replacing it",
    ),
    (
        "matchers",
        &[
            "combine-name-and-sectionName/policy-from-k8s-to-k8s",
            "combine-name-and-sectionName/policy-from-k8s-to-uni",
            "select-all/policy-from-k8s-to-uni",
            "select-by-labels/policy-from-k8s-to-uni",
        ],
        "a permission that is labelled as a producer policy must not open the services of other namespaces and zones",
    ),
    (
        "matchers",
        &["meshexternalservice/01", "meshexternalservice/delegated"],
        "kuma.io/display-name also selects a service that is stored without this label, where Kuma selects nothing",
    ),
    (
        "kumactl-get",
        &[
            "get-dataplane.golden.txt",
            "get-dataplanes.golden.txt",
            "get-dataplanes.pagination.golden.txt",
            "get-zones.golden.txt",
            "get-zones.pagination.golden.txt",
        ],
        "the tables of dataplanes and zones have other columns, which show the state in a running control plane",
    ),
];

const NO_GATEWAYS: &str = "Kuma 3.0 removed the annotation kuma.io/gateway";

/// Why a case is expected to differ; `None` if it must hold.
pub(crate) fn reason(family: &str, case: &str) -> Option<&'static str> {
    OBSOLETE.iter().find(|(listed, cases, _)| *listed == family && cases.contains(&case)).map(|(.., reason)| *reason)
}
