//! Texts, and what they refer to.

use serde_json::json;

use super::{SearchTerms, TERMS_MAX, look_up};
use crate::explain::tests::{DOMAIN, proxy, resource, service, with};

#[test]
fn terms_are_found_in_names_statistics_and_log_lines() {
    let ipv6 = with(proxy("db", 3), "spec.networking.address", json!("fd00::3"));
    let all = [service("api", 2, "http"), proxy("api", 2), proxy("web", 1), ipv6].map(|it| resource(&it));
    for (text, expected) in [
        ("", ""),
        ("AP", "api api-2"),
        ("api@east", "api"),
        ("10.0.0.2", "api-2"),
        ("10.0.0.22", ""),
        ("[fd00:0::3]:8080", "db-3"),
        ("241.0.0.2:80", "api"),
        ("http://api.mesh:80/web-1", "api"),
        ("api.svc.cluster.local", "api"),
        ("URI:spiffe://m.east.mesh.local/workload/web,", "web-1"),
        ("sni.msvc.m.east.api.80", "api"),
        ("cluster.kri_msvc_m_east__api_80.upstream_rq_503: 4", "api"),
        ("kri_msvc_m_west__api_80", ""),
        ("kri_msvc_m_east__api_80::10.0.0.2:8080::health_flags::healthy", "api api-2"),
        ("listener.10.0.0.2_8080.ssl.handshake", "api-2"),
        ("http.self_inbound_dp_8080.rbac.denied", "rbac.denied self_inbound_dp_8080"),
        ("[2026-01-01T00:00:00Z] UF,URX m 10.0.0.1(web)->10.0.0.2:8080(api) took 1ms", "UF URX api api-2 web-1"),
        (r#""GET /UH HTTP/1.1" 403 - rbac_access_denied_matched_policy[none]"#, "rbac_access_denied"),
        ("delayed_connect_error:_111|remote_address:10.0.0.2:8080|é", "api-2"),
    ] {
        let terms = SearchTerms::parse(text);
        let hits = all.iter().filter_map(|it| {
            look_up(&terms, it, "east", || Some(format!("{DOMAIN}/workload/{}", it.label("kuma.io/workload")?)))
        });
        let hits = terms.explained.iter().cloned().chain(hits);
        let names: Vec<_> = hits.map(|hit| hit.resource.map_or(hit.term, |it| it.name)).collect();
        assert_eq!(names.join(" "), expected, "{text}");
    }
}

#[test]
fn a_long_text_keeps_its_addresses() {
    let words: Vec<_> = (0..TERMS_MAX).map(|number| format!("word{number}")).collect();
    let terms = SearchTerms::parse(&(words.join(" ") + " 10.0.0.1"));
    assert!(terms.is_shortened && look_up(&terms, &resource(&proxy("web", 1)), "east", || None).is_some());
}
