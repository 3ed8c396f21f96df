//! `rest-inspect`: what the API tells of proxies, policies and services.

#[test]
fn rest_inspect_cases_hold() {
    crate::rest::run("rest-inspect");
}
