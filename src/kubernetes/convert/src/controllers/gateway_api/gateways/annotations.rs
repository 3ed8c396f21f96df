//! The annotations of a Gateway, for the fields of a MeshGateway that the Gateway API does not have.

use std::net::Ipv4Addr;

use model::Labels;
use model::kinds::address_range;
use model::kinds::mesh_gateway::{GatewayConf, GatewayListener};
use model::kinds::tls_version::TlsVersion;

use super::super::conditions::ReferenceError;
use crate::annotations::Annotations;

/// `proxyProtocol` of all listeners.
const PROXY_PROTOCOL: &str = "gateways.kuma.io/proxy-protocol";
/// `trustedHops` of all HTTP and HTTPS listeners.
const TRUSTED_HOPS: &str = "gateways.kuma.io/trusted-hops";
/// `trustedProxies` of all listeners that can have them, separated by commas.
const TRUSTED_PROXIES: &str = "gateways.kuma.io/trusted-proxies";
/// `tls.minVersion` of all listeners that terminate TLS.
const TLS_MIN_VERSION: &str = "gateways.kuma.io/tls-min-version";
/// `shutdownDelay`.
const SHUTDOWN_DELAY: &str = "gateways.kuma.io/shutdown-delay";

/// Applies all valid annotations, because the Pods of a refused Gateway go on serving. Returns the first mistake.
pub(super) fn apply(annotations: &Labels, conf: &mut GatewayConf) -> Result<(), ReferenceError> {
    let annotations = Annotations(annotations);
    let proxy_protocol = annotations.enabled(PROXY_PROTOCOL).map_err(refuse);
    let hops = annotations.number::<u32>(TRUSTED_HOPS).map_err(refuse);
    let delay = annotations.duration(SHUTDOWN_DELAY).map_err(refuse);
    let proxies = Vec::from_iter(annotations.list(TRUSTED_PROXIES).iter().map(|text| text.trim().to_owned()));
    let version = annotations.text(TLS_MIN_VERSION).map(TlsVersion::from);
    conf.listeners.iter_mut().for_each(|listener| listener.proxy_protocol = matches!(proxy_protocol, Ok(Some(true))));
    let results = [
        proxy_protocol.map(drop),
        hops.and_then(|hops| {
            edit_listeners(conf, TRUSTED_HOPS, |it| it.trusted_hops = hops.filter(|_| it.is_http()).unwrap_or(0))
        }),
        trust_proxies(conf, &proxies),
        edit_listeners(conf, TLS_MIN_VERSION, |it| {
            let terminates = it.terminated_tls().is_some();
            it.tls.iter_mut().filter(|_| terminates).for_each(|tls| tls.min_version.clone_from(&version));
        }),
        delay.and_then(|delay| edit(conf, SHUTDOWN_DELAY, |conf| conf.shutdown_delay = delay)),
    ];
    results.into_iter().collect()
}

fn refuse(why: impl ToString) -> ReferenceError {
    ReferenceError::new("InvalidParameters", why.to_string())
}

/// A typo in one range leaves the others in effect. If none is left, no peer is trusted, because an empty list
/// would let all peers use the PROXY protocol.
fn trust_proxies(conf: &mut GatewayConf, proxies: &[String]) -> Result<(), ReferenceError> {
    let (mut valid, invalid): (Vec<_>, Vec<_>) =
        proxies.iter().cloned().partition(|it| address_range::parse(it).is_some());
    if valid.is_empty() && !invalid.is_empty() {
        valid.push(Ipv4Addr::UNSPECIFIED.to_string());
    }
    edit_listeners(conf, TRUSTED_PROXIES, |listener| {
        if listener.is_http() || listener.proxy_protocol {
            listener.trusted_proxies.clone_from(&valid);
        }
    })?;
    invalid.first().map_or(Ok(()), |text| {
        Err(refuse(format!("the annotation {TRUSTED_PROXIES}: {text:?} is no IP address or range")))
    })
}

fn edit_listeners(
    conf: &mut GatewayConf,
    annotation: &str,
    change: impl Fn(&mut GatewayListener),
) -> Result<(), ReferenceError> {
    edit(conf, annotation, |conf| conf.listeners.iter_mut().for_each(change))
}

/// Keeps the previous configuration if the change makes it invalid.
fn edit(conf: &mut GatewayConf, annotation: &str, change: impl FnOnce(&mut GatewayConf)) -> Result<(), ReferenceError> {
    let mut changed = conf.clone();
    change(&mut changed);
    if changed != *conf
        && let Some(violation) = changed.violations().0.first()
    {
        return Err(refuse(format!("the annotation {annotation}: {}: {}", violation.field, violation.message)));
    }
    *conf = changed;
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nobody_is_trusted_if_no_range_is_valid() {
        let mut conf = serde_json::from_value(json!({"listeners": [{"port": 80, "protocol": "HTTP"}]})).unwrap();
        assert!(trust_proxies(&mut conf, &["10.0.0.0/33".to_owned()]).is_err());
        assert_eq!(conf.listeners[0].trusted_proxies, ["0.0.0.0"]);
    }

    #[test]
    fn a_mistake_in_one_annotation_is_reported_and_leaves_the_others_in_effect() {
        let secure = json!({"port": 443, "protocol": "HTTPS", "tls": {"certificates": [{"secret": "a"}]}});
        let listeners = json!({"listeners": [secure, {"port": 5432, "protocol": "TCP"}]});
        let valid = [(TRUSTED_PROXIES, "10.0.0.0/8, 192.0.2.1"), (TLS_MIN_VERSION, "TLS13"), (SHUTDOWN_DELAY, "1m")];
        for mistake in [
            None,
            Some((TRUSTED_PROXIES, "10.0.0.0/8,lb")),
            Some((TLS_MIN_VERSION, "1.3")),
            Some((SHUTDOWN_DELAY, "1h")),
        ] {
            let annotations = valid.into_iter().chain(mistake).map(|(key, value)| (key.to_owned(), value.to_owned()));
            let mut conf: GatewayConf = serde_json::from_value(listeners.clone()).unwrap();
            let message = apply(&annotations.collect(), &mut conf).err().map(|error| error.message);
            assert_eq!(message.is_some_and(|it| mistake.is_none_or(|(key, _)| it.contains(key))), mistake.is_some());
            assert!(conf.violations().is_empty() && conf.listeners[0].trusted_proxies[0] == "10.0.0.0/8", "{conf:?}");
            let is_wrong = |key| mistake.is_some_and(|(wrong, _)| wrong == key);
            assert_eq!(conf.shutdown_delay.is_none(), is_wrong(SHUTDOWN_DELAY));
            assert_eq!(conf.listeners[0].tls.as_ref().unwrap().min_version.is_none(), is_wrong(TLS_MIN_VERSION));
        }
    }
}
