//! `GET /check`: everything that is wrong, with remedies.

use api_types::checks::{CheckReport, codes};
use api_types::{CheckItem, UnappliedStatus};
use oidc::ProviderError;
use rbac::{AccessVerb, Right};
use status::with_timeout;

use super::routes::state_with_zones;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

pub(crate) fn add(routes: &mut Routes) {
    routes
        .get_forwarded("/check", Needs::ReadSomeMesh, answer)
        .summary("Find the problems of calls, replicas, zones, proxies and resources, with remedies")
        .query::<usize>("items", "Merges the items of a finding that have the same causes, and keeps so many.")
        .query::<String>("timeout", "Waits less than usual for each replica and zone, such as `500ms`.")
        .returns::<CheckReport<CheckItem>>();
}

async fn answer(call: Call) -> Answer {
    let items_max = call.query.get("items").map(str::parse::<usize>).transpose();
    let items_max = items_max.map_err(|_| Problem::bad_request("items: expected a number"))?;
    let (timeout, state) = (call.query.duration("timeout")?, state_with_zones(&call).await?);
    let meshes = call.readable_meshes();
    let settings =
        call.permissions.allows(&Right::new(AccessVerb::ViewControlPlane, "")).then_some(&call.settings().config);
    let report = with_timeout(timeout, call.api.status.check(&state, &meshes, settings, items_max));
    let calls = Box::pin(with_timeout(timeout, check_calls(&call, &state, items_max)));
    let providers = call.settings().oidc.check(timeout);
    let (report, calls, invalid, providers) =
        futures::join!(report, calls, call.api.inspector.check_proxy_clocks(), providers);
    let mut report = report?;
    report.add_traffic(calls);
    for fault in invalid.iter().filter(|fault| meshes.contains(&fault.key.mesh)) {
        report.add(fault.reason.into(), UnappliedStatus::from(fault).into());
    }
    for error in providers {
        report.add(classify(&error), CheckItem::new("", error.to_string()));
    }
    Ok(json::response(&report))
}

fn classify(error: &ProviderError) -> api_types::checks::CheckCode {
    match error {
        ProviderError::Unreachable { .. } => codes::OIDC_PROVIDER_UNREACHABLE,
        ProviderError::Misconfigured { .. } => codes::OIDC_PROVIDER_MISCONFIGURED,
    }
}

async fn check_calls(call: &Call, state: &store::State, items_max: Option<usize>) -> CheckReport<CheckItem> {
    let meshes = call.permissions.select_meshes(&[AccessVerb::Read, AccessVerb::ViewStats]);
    let mut report = call.api.inspector.check_traffic(state, &meshes, items_max).await;
    if meshes != call.readable_meshes() {
        report.add(
            codes::TRAFFIC_UNKNOWN,
            CheckItem::new("", "Calls are only checked in the meshes in which you have the right VIEW_STATS."),
        );
        report.traffic = None;
    }
    report
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use settings::{SettingsTree, keys};

    use super::*;

    #[tokio::test]
    async fn a_failing_oidc_provider_gets_its_code() {
        for (status, code) in [
            (StatusCode::BAD_GATEWAY, codes::OIDC_PROVIDER_UNREACHABLE),
            (StatusCode::NOT_FOUND, codes::OIDC_PROVIDER_MISCONFIGURED),
        ] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut tree = SettingsTree::defaults().clone();
            tree.set(keys::OIDC_ISSUER, &format!("http://{}", listener.local_addr().unwrap()));
            tree.set(keys::OIDC_CLIENT_ID, "kuma");
            tokio::spawn(axum::serve(listener, axum::Router::new().fallback(async move || status)).into_future());
            let oidc = oidc::OidcAuthenticator::from_tree(&tree).unwrap();
            tokio::select! {
                () = oidc.run() => unreachable!(),
                errors = oidc.check(None) => assert_eq!(Vec::from_iter(errors.iter().map(classify)), [code]),
            }
        }
    }
}
