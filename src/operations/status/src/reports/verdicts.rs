//! The verdicts about the identities of a mesh, and about zones.

use api_types::VerdictTone::{self, Bad, Info, Neutral, Warn};
use api_types::{CredentialGroup, CredentialState, IdentityReport, Verdict, ZoneSummaries, ZoneSummary};
use model::FaultReason;

fn judge_credential(CredentialGroup { credential, state, expires, remedy, .. }: &CredentialGroup) -> Option<Verdict> {
    let advice = format!("Remedy: {remedy}.");
    let date = expires.strftime("%F at %R UTC");
    match state {
        CredentialState::Expired => {
            Some(Verdict::new(Bad, "Expired", format!("A {credential} expired on {date}."), advice))
        }
        CredentialState::NotYetValid => {
            Some(Verdict::new(Bad, "Not valid yet", format!("A {credential} is not valid yet."), "Check the clocks."))
        }
        CredentialState::Expiring => {
            Some(Verdict::new(Warn, "Expiring", format!("A {credential} expires on {date}."), advice))
        }
        CredentialState::Valid | CredentialState::Unknown => None,
    }
}

pub(super) fn judge_identity(report: &IdentityReport) -> Verdict {
    let has_fault = |reason| report.faults.iter().any(|it| it.first.reason == reason);
    let when = |condition: bool, tone, label, title: &str, detail: &str| {
        condition.then(|| Verdict::new(tone, label, title, detail))
    };
    let can_fail = "Calls that depend on them can fail. The causes are below.";
    let candidates = [
        report.credentials.first().and_then(judge_credential),
        when(
            has_fault(FaultReason::CaAboutToExpire),
            Bad,
            "Expiring",
            "A CA from Vault is about to expire.",
            "The causes are below.",
        ),
        when(has_fault(FaultReason::MissingTrust), Bad, "No trust", "Some zones do not trust each other.", can_fail),
        when(report.faults.iter().any(|it| !it.warning), Bad, "Failing", "Some identities do not work.", can_fail),
        when(
            has_fault(FaultReason::CaRenewalFailed),
            Warn,
            "Not renewed",
            "Vault cannot renew a CA.",
            "Calls work until the current CA expires.",
        ),
        when(
            report.without_identity > 0,
            Warn,
            "No identity",
            &format!("Proxies without an identity: {}.", report.without_identity),
            "Without one, calls are not encrypted and permissions do not apply. Select all proxies with a MeshIdentity.",
        ),
        when(
            !report.unknown.is_empty(),
            Warn,
            "Unknown",
            "Some credentials could not be checked.",
            "None of the others expires soon.",
        ),
        when(
            report.rotating_control_plane_ca,
            Warn,
            "Rotating",
            "The rotation of the control plane CA is not finished.",
            "If it was interrupted, resume it with `kumactl rotate control-plane-ca`.",
        ),
        when(
            report.trust_domains.iter().any(|it| it.stage.is_some()),
            Info,
            "Rotating",
            "A new CA is being rolled out.",
            "Each step waits until the proxies have acknowledged it.",
        ),
        when(report.proxies == 0, Neutral, "No proxies", "This mesh has no proxies.", "No credential expires soon."),
    ];
    candidates.into_iter().flatten().min_by_key(|it| it.tone).unwrap_or_else(|| {
        let detail =
            "Workload certificates are renewed automatically. User tokens and offline proxies are not checked.";
        Verdict::new(VerdictTone::Ok, "Valid", "Nothing needs renewal, and every proxy has an identity.", detail)
    })
}

fn judge_zone(zone: &ZoneSummary) -> Verdict {
    let build = |tone, label, predicate: &str, detail: &str| {
        Verdict::new(tone, label, format!("Zone {} {predicate}.", zone.name), detail)
    };
    let vitals = zone.vitals.clone().unwrap_or_default();
    if zone.unconfirmed {
        build(Warn, "Unknown", "may be cut off", "It was connected to a replica that does not answer.")
    } else if !zone.online {
        let detail = "It gets no changes, and what you see of it is out of date. Run `kumactl check` in the zone.";
        build(Bad, "Cut off", "is cut off", detail)
    } else if !(vitals.refused_by_zone.is_empty() && vitals.refused_by_global.is_empty()) {
        let detail = "The receiver keeps its previous copy. Correct or delete the refused resources.";
        build(Bad, "Refused resources", "could not sync all resources", detail)
    } else if vitals.behind > 0 {
        let detail = "It has not confirmed the latest changes. If this lasts, run `kumactl check` in the zone.";
        build(Warn, "Behind", "is behind", detail)
    } else if !zone.enabled {
        build(
            Warn,
            "Disabled",
            "is disabled",
            "Other zones do not call its services until the Zone has `enabled: true`.",
        )
    } else if zone.drained {
        build(Warn, "Drained", "is drained", "Calls go to other zones until you run `kumactl undrain zone`.")
    } else if vitals.acknowledged.is_some_and(|revision| revision < vitals.sent) {
        let detail = "The zone has stored all changes. If this lasts, look at its proxies.";
        build(Warn, "Proxies behind", "has proxies that do not run the latest change", detail)
    } else {
        build(VerdictTone::Ok, "Up to date", "is connected and up to date", "It has stored all changes.")
    }
}

/// Sets the verdicts of each zone, and of all.
pub fn judge_zones(zones: &mut ZoneSummaries) {
    zones.items.iter_mut().for_each(|zone| zone.verdict = judge_zone(zone));
    let troubled = Vec::from_iter(zones.items.iter().map(|zone| &zone.verdict).filter(|it| it.tone != VerdictTone::Ok));
    zones.verdict = match (troubled.iter().copied().min_by_key(|it| it.tone), troubled.len()) {
        (Some(only), 1) => only.clone(),
        (Some(worst), count) => {
            Verdict { title: format!("{} {count} zones need attention.", worst.title), ..worst.clone() }
        }
        (None, _) if zones.items.is_empty() => {
            Verdict::new(Neutral, "No zones", "No zone has joined yet.", "Proxies connect to zones.")
        }
        (None, _) => {
            let tone = if zones.unknown.is_empty() { VerdictTone::Ok } else { Warn };
            let detail = "They have stored all changes of the global control plane.";
            Verdict::new(tone, "Up to date", "All zones are connected and up to date.", detail)
        }
    };
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn merge<T: serde::de::DeserializeOwned>(mut base: Value, fields: &str) -> T {
        base.as_object_mut().unwrap().extend(model::yaml::read(fields).unwrap().as_object().cloned().unwrap());
        serde_json::from_value(base).unwrap()
    }

    #[test]
    fn the_most_urgent_fact_about_identities_is_the_verdict() {
        let credential = |state| {
            format!(
                "credentials: [{{credential: CA, zone: '', state: {state}, proxies: 0, expires: '2027-01-02T03:04:05Z', \
                resource: {{type: Mesh, mesh: '', name: m}}, remedy: rotate}}]"
            )
        };
        for (fields, tone, title) in [
            (credential("Valid"), VerdictTone::Ok, "Nothing needs renewal"),
            (credential("Expired") + "\nwithoutIdentity: 1", Bad, "A CA expired on 2027-01-02 at 03:04 UTC."),
            (credential("Expiring") + "\nproxies: 0", Warn, "A CA expires on"),
            ("withoutIdentity: 2".to_owned(), Warn, "Proxies without an identity: 2."),
            ("proxies: 0".to_owned(), Neutral, "This mesh has no proxies."),
        ] {
            let healthy = json!({"proxies": 3, "withoutIdentity": 0, "credentials": [], "trustDomains": [],
                "rotatingControlPlaneCa": false, "faults": [], "unknown": []});
            let verdict = judge_identity(&merge(healthy, &fields));
            assert!(verdict.tone == tone && verdict.title.starts_with(title), "{fields}: {verdict:?}");
        }
    }

    #[test]
    fn the_worst_zone_is_the_verdict() {
        for (fields, tone, title) in [
            (["drained: false", "drained: false"], VerdictTone::Ok, "All zones are connected and up to date."),
            (["drained: false", "enabled: false"], Warn, "Zone b is disabled."),
            (["drained: true", "online: false"], Bad, "Zone b is cut off. 2 zones need attention."),
            (["{online: false, unconfirmed: true}", "drained: false"], Warn, "Zone a may be cut off."),
        ] {
            let zone = |(name, fields)| merge(json!({"name": name, "enabled": true, "online": true}), fields);
            let items = ["a", "b"].into_iter().zip(fields).map(zone).collect();
            let mut zones = ZoneSummaries { verdict: Verdict::default(), total: 2, items, unknown: Vec::new() };
            judge_zones(&mut zones);
            assert_eq!((zones.verdict.tone, &*zones.verdict.title), (tone, title));
        }
    }
}
