//! Stored expectations for the texts of commands, and names of a realistic length for them.
//!
//! The texts are in the directory `golden`. Set `UPDATE_EXPECT=1` to rewrite them.

use api_types::{NamedResource, UnappliedStatus, UnreachablePeer};
use jiff::Timestamp;
use model::FaultReason;

use crate::cli::Format;
use crate::output::table::WIDTH_MAX;

/// A Pod, as a global control plane stores it.
pub(crate) const POD: &str = "payment-gateway-7d9f8b6c5d-x2k9p-74w7v8wz6bd4vb8w.kuma-system";
pub(crate) const SERVICE: &str = "payment-gateway.checkout-production";
pub(crate) const POLICY: &str = "allow-storefront-to-payments.checkout-production";
pub(crate) const ZONE: &str = "eu-central-1-production";
/// The address of a replica.
pub(crate) const ADDRESS: &str = "kuma-cp-2.mesh.eu-central-1.example.com:5684";
pub(crate) const MESSAGE: &str = "cluster payments: a static cluster needs an IP address, but its endpoint is \
                                  payments.checkout-production.svc.cluster.local, which is a host name";
pub(crate) const NOW: Timestamp = Timestamp::constant(1_768_046_400, 0);

pub(crate) fn seconds_ago(seconds: i64) -> Timestamp {
    NOW - jiff::SignedDuration::from_secs(seconds)
}

pub(crate) fn resource(kind: &str, name: &str) -> NamedResource {
    NamedResource { kind: kind.to_owned(), mesh: "default".to_owned(), name: name.to_owned() }
}

/// A fault of [`POD`] that a patch has caused.
pub(crate) fn fault(reason: FaultReason) -> UnappliedStatus {
    UnappliedStatus {
        mesh: "default".to_owned(),
        dataplane: POD.to_owned(),
        reason,
        origins: vec![resource("MeshProxyPatch", POLICY)],
        message: MESSAGE.to_owned(),
        ..UnappliedStatus::default()
    }
}

pub(crate) fn offline_zone(name: &str) -> UnreachablePeer {
    UnreachablePeer::Zone { zone: name.to_owned(), why: "it has never been connected".to_owned(), unsupported: false }
}

/// Compares a text with `golden/NAME.txt`.
pub(crate) fn check_text(name: &str, text: &str) {
    let path = format!("{}/golden/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    expect_test::expect_file![path].assert_eq(text);
}

/// Checks that the normal output fits a terminal, and compares it and the wide one with `golden/NAME.txt`.
pub(crate) fn check_tables(name: &str, render: impl Fn(Format) -> String) {
    let normal = render(Format::Table);
    for line in normal.lines() {
        assert!(line.chars().count() <= WIDTH_MAX, "this line is too wide:\n{line}");
    }
    check_text(name, &format!("{normal}\n--- -o wide ---\n{}", render(Format::Wide)));
}
