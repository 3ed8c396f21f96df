//! Cases whose whole subject is gone or deliberately different. They still run, and must differ.
//!
//! A partial difference does not belong here: edit the golden file in the test, so that the rest is still compared.

/// Family, cases, and the reason.
const OBSOLETE: &[(&str, &[&str], &str)] = &[(
    "k8s-controllers/meshservice",
    &["headless-gateway-disabled"],
    "Kuma 3.0 removed the annotation kuma.io/gateway",
)];

/// Why a case is expected to differ; `None` if it must hold.
pub(crate) fn reason(family: &str, case: &str) -> Option<&'static str> {
    OBSOLETE.iter().find(|(listed, cases, _)| *listed == family && cases.contains(&case)).map(|(.., reason)| *reason)
}
