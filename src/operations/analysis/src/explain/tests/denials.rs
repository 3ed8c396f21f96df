//! No explanation says "allowed" without a caveat for a call that a policy denies.

use std::collections::BTreeSet;

use super::*;

/// A new kind with `may_deny` fails this test. Evaluate it in `access.rs`, which previews and neighbors use too, or name it in
/// `MeshFacts::caveats_of` as not evaluated. Then add its row.
#[test]
fn each_kind_that_may_deny_is_evaluated_or_named_as_not_evaluated() {
    let default = |kind, conf| named(kind, "p", json!({"default": conf}));
    let tls = |mode| inbound("MeshTLS", "p", json!({"mode": mode}));
    let plaintext = vec![identity(json!({"kuma.io/workload": "api"})), tls("Permissive")];
    let patch = json!({"appendModifications": [{"httpFilter": {"operation": "Remove", "match": {"name": "a"}}}]});
    let unknown_service = json!({"protocol": "GRPC", "backendRef": {"kind": "MeshService", "labels": {"a": "b"}}});
    let issuers = json!({"jwtRules": [{"issuer": "https://login.example", "audiences": ["a"]}]});
    // The mesh in which the call is allowed, the policy, the destination, and the verdict if the kind is evaluated.
    let cases = [
        (vec![], permission("p", "deny", ""), "api", Some("Denied")),
        (vec![], inbound("MeshRequestAuthentication", "p", issuers), "api", Some("Denied")),
        (vec![], inbound("MeshExternalAuthorization", "p", unknown_service), "api", Some("Denied")),
        (plaintext, tls("Strict"), "api", Some("Denied")),
        (vec![], default("MeshScope", json!({"mode": "Matched"})), "api", Some("OutOfScope")),
        (vec![], addresses::passthrough("None", &[]), "192.0.2.1:80", Some("Denied")),
        (vec![], default("MeshProxyPatch", patch), "api", None),
    ];
    let covered: BTreeSet<_> = cases.iter().map(|(_, policy, ..)| text(&policy["type"])).collect();
    assert_eq!(covered, registry::KINDS.iter().filter(|kind| kind.may_deny).map(|kind| kind.name).collect());
    for (mut documents, policy, to, verdict) in cases {
        let kind = text(&policy["type"]).to_owned();
        assert_eq!(explain(&documents, to).unwrap()["verdict"], "Allowed", "{kind}");
        documents.push(policy);
        let answer = explain(&documents, to).unwrap();
        let mut caveats = list(&answer["caveats"]).iter().map(|caveat| text(&caveat["message"]));
        match verdict {
            Some(verdict) => assert_eq!(answer["verdict"], verdict, "{kind}: {answer}"),
            None => assert!(caveats.any(|it| it.starts_with(&kind) && it.ends_with("not evaluated")), "{answer}"),
        }
    }
}

#[test]
fn a_denied_request_names_the_allow_that_comes_closest() {
    let allow = |(method, path)| json!({"method": method, "path": {"type": "Prefix", "value": path}});
    let entries = [("GET", "/b"), ("PUT", "/a"), ("GET", "/a/b")].map(allow);
    let answer = explain(&[inbound("MeshTrafficPermission", "all", json!({"allow": entries}))], "api").unwrap();
    assert!(answer["verdict"] == "Denied" && answer.to_string().contains(".allow[1]"), "{answer}");
}

#[test]
fn a_deny_without_a_caller_stops_plaintext_callers_only_if_it_includes_them() {
    let only_server = identity(json!({"kuma.io/workload": "api"}));
    let permissive = inbound("MeshTLS", "open", json!({"mode": "Permissive"}));
    for (includes, verdict) in [(json!(true), "Denied"), (json!(false), "Allowed")] {
        let denial = json!({"deny": [{"method": "GET", "includePlaintext": includes}]});
        let documents = [only_server.clone(), permissive.clone(), inbound("MeshTrafficPermission", "p", denial)];
        assert_eq!(explain(&documents, "api").unwrap()["verdict"], verdict);
    }
}
