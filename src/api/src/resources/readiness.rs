//! The fields of a Dataplane that a user's write does not decide: its drain, and the state of inbounds with probes.

use model::kinds::dataplane::{Dataplane, Inbound, InboundState};
use model::{Key, Violations};

/// Sets these fields in a `written` Dataplane, and returns the warnings for its author.
///
/// # Errors
/// The write would start or change a drain. That would bypass the check for the last instance, and could name another user.
pub(super) fn prepare(
    key: &Key,
    written: &mut Dataplane,
    stored: Option<&Dataplane>,
) -> Result<Vec<String>, Violations> {
    let name = &key.name;
    let Some(stored) = stored else {
        // An inbound with a probe receives no traffic before the first successful probe.
        let inbounds = written.networking.iter_mut().flat_map(|networking| &mut networking.inbound);
        for inbound in inbounds.filter(|inbound| inbound.service_probe.is_some()) {
            inbound.state = InboundState::NotReady;
            inbound.health.get_or_insert_default().ready = false;
        }
        return Ok(Vec::new());
    };
    match (written.drain(), stored.drain()) {
        (Some(new), old) if Some(new) != old => {
            let mut violations = Violations::new();
            violations.add("networking.drain", format!("leave it out, and run `kumactl drain instance {name}`"));
            Err(violations)
        }
        (Some(_), _) => Ok(Vec::new()),
        // A pipeline that applies the file of the Dataplane must not end maintenance.
        (None, Some(drain)) => {
            written.set_drain(Some(drain.clone()));
            Ok(vec![format!("the instance stays drained ({}) until `kumactl undrain instance {name}`", drain.reason)])
        }
        (None, None) => {
            let overwritten = written.inbounds().iter().filter(|inbound| is_undone_by_probe(inbound, stored));
            let warn = |inbound: &Inbound| {
                format!(
                    "port {} becomes Ready again as soon as its probe passes: to take the instance out of service, run \
                     `kumactl drain instance {name} --reason TEXT`",
                    inbound.port
                )
            };
            Ok(overwritten.map(warn).collect())
        }
    }
}

fn is_undone_by_probe(written: &Inbound, stored: &Dataplane) -> bool {
    let was_not_ready =
        stored.inbounds().iter().any(|it| it.port == written.port && it.state == InboundState::NotReady);
    let repeats_failure = was_not_ready && !written.is_healthy();
    written.service_probe.is_some() && written.state == InboundState::NotReady && !repeats_failure
}

#[cfg(test)]
mod tests {
    use model::kinds::dataplane::InstanceDrain;
    use serde_json::json;

    use super::*;

    fn dataplane(description: &str) -> Dataplane {
        let state = if description.contains("NotReady") { "NotReady" } else { "Ready" };
        let probe = description.contains("probed").then(|| json!({}));
        let health = description.contains("failing").then(|| json!({}));
        let inbound = json!({"port": 80, "state": state, "health": health, "serviceProbe": probe});
        let mut dataplane: Dataplane = serde_json::from_value(json!({"networking": {"inbound": [inbound]}})).unwrap();
        dataplane.set_drain(description.contains("drained").then(InstanceDrain::default));
        dataplane
    }

    #[test]
    fn a_write_neither_starts_nor_ends_maintenance() {
        for (stored, written, expected) in [
            ("probed", "probed NotReady", "port 80 becomes Ready again"),
            ("probed failing NotReady", "probed NotReady", "port 80 becomes Ready again"),
            ("probed failing NotReady", "probed failing NotReady", "accepted"),
            ("plain", "NotReady", "accepted"),
            ("drained", "drained", "accepted"),
            ("drained", "plain", "the instance stays drained"),
            ("plain", "drained", "refused"),
        ] {
            let key = Key::new(model::registry::DATAPLANE, "default", "web");
            let stored = dataplane(stored);
            let mut result = dataplane(written);
            let warnings = prepare(&key, &mut result, Some(&stored));
            let outcome = warnings.as_ref().map_or("refused", |all| all.first().map_or("accepted", String::as_str));
            assert!(outcome.starts_with(expected), "{written}: {outcome}");
            assert!(warnings.is_err() || result.drain() == stored.drain());
        }
    }
}
