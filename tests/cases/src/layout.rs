//! Where the families of cases are in a checkout of Kuma.

use std::path::{Path, PathBuf};

/// Each family, and its directory in Kuma's repository.
const CHECKOUT_DIRS: &[(&str, &str)] = &[
    ("bootstrap", "pkg/xds/bootstrap/testdata"),
    ("envoyconfig", "test/e2e_env/universal/envoyconfig/testdata"),
    ("generator", "pkg/xds/generator/testdata"),
    ("hds", "pkg/hds/tracker/testdata"),
    ("k8s-controllers", "pkg/plugins/runtime/k8s/controllers/testdata"),
    ("k8s-injector", "pkg/plugins/runtime/k8s/webhooks/injector/testdata"),
    ("k8s-validation", "pkg/plugins/runtime/k8s/webhooks/testdata/validation"),
    ("kuma-dp-metrics", "app/kuma-dp/pkg/dataplane/metrics/testdata"),
    ("kumactl-apply", "app/kumactl/cmd/apply/testdata"),
    ("kumactl-export", "app/kumactl/cmd/export/testdata"),
    ("kumactl-get", "app/kumactl/cmd/get/testdata"),
    ("kumactl-inspect", "app/kumactl/cmd/inspect/testdata"),
    ("matchers/matchedpolicies", "pkg/plugins/policies/core/matchers/testdata/matchedpolicies"),
    ("rest-crud", "pkg/api-server/testdata/resources/crud"),
    ("rest-inspect", "pkg/api-server/testdata/resources/inspect"),
    ("rules/inbound", "pkg/plugins/policies/core/rules/inbound/testdata"),
    ("rules/outbound", "pkg/plugins/policies/core/rules/outbound/testdata"),
    ("rules/rules", "pkg/plugins/policies/core/rules/testdata/rules"),
    ("transparent-proxy", "test/transparentproxy/testdata"),
];

/// Finds a family below `root`, which is a checkout of Kuma, or else has one directory with the name of each family.
pub(crate) fn locate(root: &Path, family: &str) -> PathBuf {
    let (_, checkout_dir) = CHECKOUT_DIRS.iter().find(|(name, _)| *name == family).expect("the family is listed");
    let is_checkout = root.join("go.mod").is_file();
    root.join(if is_checkout { checkout_dir } else { family })
}
