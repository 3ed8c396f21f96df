//! Probes and lifecycle hooks of the application: the kubelet has no certificate of the mesh, so the proxy answers it, and asks the
//! application itself.

mod request_target;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::error::InjectionError;
use super::names::SIDECAR;
use crate::objects::{ContainerPort, ContainerView, PodView, ProbeView, check_object, read, stored_len};

/// Where a container has handlers that the kubelet calls.
const HANDLERS: [&str; 5] =
    ["/livenessProbe", "/readinessProbe", "/startupProbe", "/lifecycle/postStart", "/lifecycle/preStop"];

/// The actions that use the network, with the fields that the sidecar applies.
const ACTIONS: [(&str, &[&str]); 3] = [
    ("httpGet", &["host", "httpHeaders", "path", "port", "scheme"]),
    ("tcpSocket", &["host", "port"]),
    ("grpc", &["port", "service"]),
];

/// Hooks have no timeout, but sidecars need one. A hook that takes more than a day fails.
const HOOK_TIMEOUT_SECONDS: i64 = 86_400;

/// The paths and headers of all probes of a Pod, in bytes. The sidecar gets them in one variable, and Linux takes none above 128 KiB.
pub(super) const PROBES_LEN_MAX: usize = 64 << 10;

/// Whether the kubelet probes a container while the proxy runs: native sidecars of the Pod start after it.
fn is_probed_init_container(container: &ContainerView) -> bool {
    container.name != SIDECAR && container.restart_policy.as_deref() == Some("Always")
}

/// The ports that the kubelet asks, when the proxy does not answer for them.
pub(super) fn probed_ports(pod: &PodView, has_native_sidecars: bool) -> BTreeSet<u16> {
    let native = pod.spec.init_containers.iter().filter(|c| has_native_sidecars && is_probed_init_container(c));
    let mut ports = BTreeSet::new();
    for container in pod.spec.containers.iter().chain(native) {
        let probes = [&container.liveness_probe, &container.readiness_probe, &container.startup_probe];
        ports.extend(probes.into_iter().flatten().filter_map(|probe| port(probe, &container.ports)));
    }
    ports
}

fn port(probe: &ProbeView, ports: &[ContainerPort]) -> Option<u16> {
    let reference = probe.http_get.as_ref().map(|http| &http.port).or(probe.tcp_socket.as_ref().map(|tcp| &tcp.port));
    match reference {
        Some(reference) => reference.resolve(ports),
        None => probe.grpc.as_ref().map(|grpc| grpc.port),
    }
}

/// The result of [`redirect`].
#[derive(Debug, Default)]
pub(super) struct Redirected {
    /// What the kubelet asks the proxy, as lines of `KUMA_APPLICATION_PROBES`.
    pub(super) lines: BTreeSet<String>,
    /// What may not work as it does without a sidecar.
    pub(super) warnings: Vec<String>,
}

/// Points the probes and HTTP hooks of all containers to the proxy, unless its port is 0. Commands are left alone.
pub(super) fn redirect(
    pod: &mut Value,
    proxy_port: u16,
    hook_token: &str,
    has_native_sidecars: bool,
) -> Result<Redirected, InjectionError> {
    let mut redirected = Redirected::default();
    let mut len = 0;
    for (list, is_init) in [("initContainers", true), ("containers", false)] {
        for container in pod["spec"].get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            let view: ContainerView = read(container)?;
            let is_probed =
                if is_init { has_native_sidecars && is_probed_init_container(&view) } else { view.name != SIDECAR };
            for pointer in HANDLERS.into_iter().filter(|_| is_probed) {
                let Some(handler) = container.pointer_mut(pointer).filter(|it| !it.is_null()) else { continue };
                check_object(handler)?;
                let hook_token = pointer.starts_with("/lifecycle").then_some(hook_token);
                if let Some(warning) = warning(handler, proxy_port, hook_token.is_some()) {
                    let field = pointer[1..].replace('/', ".");
                    redirected.warnings.push(format!("container {:.63}: {field}.{warning}", view.name));
                }
                if proxy_port == 0 || ACTIONS.iter().any(|(action, _)| has_host(&handler[*action])) {
                    continue;
                }
                len += ["httpGet", "grpc"].iter().filter_map(|kind| handler.get(kind)).map(stored_len).sum::<usize>();
                if len > PROBES_LEN_MAX {
                    return Err(InjectionError::LongProbes);
                }
                if let Some(request) = request(&read(handler)?, &view.ports, proxy_port, hook_token)? {
                    redirected.lines.insert(line(&request));
                    handler.as_object_mut().into_iter().for_each(|fields| {
                        fields.remove("tcpSocket");
                        fields.remove("grpc");
                    });
                    handler["httpGet"] = request;
                }
            }
        }
    }
    // Escapes and tokens make them longer.
    let is_long = redirected.lines.iter().map(|line| line.len() + 1).sum::<usize>() > PROBES_LEN_MAX * 15 / 8;
    if is_long { Err(InjectionError::LongProbes) } else { Ok(redirected) }
}

/// Undoes [`redirect`] in a container. Named ports stay numbers.
pub(super) fn restore(container: &mut Value, proxy_port: u16) {
    for pointer in HANDLERS {
        let Some(handler) = container.pointer_mut(pointer).and_then(Value::as_object_mut) else { continue };
        let request = handler.get("httpGet").filter(|request| request["port"] == proxy_port && !has_host(request));
        if let Some((action, original)) = request.and_then(original_action) {
            handler.remove("httpGet");
            handler.insert(action.to_owned(), original);
        }
    }
}

/// The action from which [`request`] has made this one, and its name.
fn original_action(request: &Value) -> Option<(&'static str, Value)> {
    let path = request["path"].as_str()?.strip_prefix('/')?;
    let headers = || request["httpHeaders"].as_array().into_iter().flatten();
    let header = |name: &str| headers().find(|header| header["name"] == name).map(|header| header["value"].clone());
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    let (name, port) = match first {
        "tcp" => ("tcpSocket", rest),
        "grpc" => ("grpc", rest),
        port => ("httpGet", port),
    };
    let mut action = json!({"port": port.parse::<u16>().ok()?});
    if name == "httpGet" {
        action["path"] = format!("/{rest}").into();
        let own = headers().filter_map(|header| match header["name"].as_str()? {
            "X-Kuma-Probes-Host" => Some(json!({"name": "Host", "value": header["value"]})),
            name => (!name.starts_with("X-Kuma-Probes-")).then(|| header.clone()),
        });
        action["httpHeaders"] = own.collect();
    }
    for (field, name) in [("scheme", "X-Kuma-Probes-Scheme"), ("service", "X-Kuma-Probes-GRPC-Service")] {
        if let Some(value) = header(name) {
            action[field] = value;
        }
    }
    Some((name, action))
}

/// Whether an action is for another address than that of the Pod.
fn has_host(action: &Value) -> bool {
    action["host"].as_str().is_some_and(|host| !host.is_empty())
}

/// Why a handler may behave differently with a sidecar. It begins with the name of a field.
fn warning(handler: &Value, proxy_port: u16, is_hook: bool) -> Option<String> {
    let (action, known) = ACTIONS.into_iter().find(|(action, _)| handler[*action].is_object())?;
    if has_host(&handler[action]) {
        return Some(format!(
            "{action}.host is called from the node without mTLS, which a Pod in the mesh refuses: remove it to call this Pod"
        ));
    }
    if proxy_port == 0 {
        let remedy = "use an exec hook, or do not set kuma.io/application-probe-proxy-port to 0";
        return is_hook.then(|| format!("{action} is refused under strict mTLS: {remedy}"));
    }
    let unknown = handler[action].as_object()?.keys().find(|field| !known.contains(&field.as_str()))?;
    Some(format!("{action}.{unknown:.63} is ignored by the sidecar: use exec"))
}

/// A probe as a line of `KUMA_APPLICATION_PROBES`: path and query, then `name: value` for each header, separated by tabs.
fn line(request: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().replace(['\t', '\n'], " ");
    let mut line = text(&request["path"]);
    for header in request["httpHeaders"].as_array().into_iter().flatten() {
        line += &format!("\t{}: {}", text(&header["name"]), text(&header["value"]));
    }
    // Kubernetes would replace `$(NAME)` in a variable.
    line.replace('$', "$$")
}

/// What the kubelet asks the proxy instead.
fn request(
    probe: &ProbeView,
    ports: &[ContainerPort],
    proxy_port: u16,
    hook_token: Option<&str>,
) -> Result<Option<Value>, InjectionError> {
    // The kubelet reports an unknown port name itself, without failing the probe. It supports no hooks but `httpGet`.
    let Some(own) = port(probe, ports).filter(|_| hook_token.is_none() || probe.http_get.is_some()) else {
        return Ok(None);
    };
    let mut headers = Vec::new();
    let path = if let Some(http) = &probe.http_get {
        headers.extend(http.http_headers.iter().map(|header| match header["name"].as_str() {
            Some(name) if name.eq_ignore_ascii_case("Host") => {
                json!({"name": "X-Kuma-Probes-Host", "value": header["value"]})
            }
            _ => header.clone(),
        }));
        if !http.scheme.is_empty() && http.scheme != "HTTP" {
            headers.push(json!({"name": "X-Kuma-Probes-Scheme", "value": http.scheme}));
        }
        format!("/{own}{}", request_target::normalize(&http.path))
    } else if probe.tcp_socket.is_some() {
        format!("/tcp/{own}")
    } else if probe.grpc.is_some() {
        format!("/grpc/{own}")
    } else {
        return Ok(None);
    };
    if own == proxy_port {
        return Err(InjectionError::ProbePort(proxy_port));
    }
    headers.extend(hook_token.map(|token| json!({"name": "X-Kuma-Probes-Hook", "value": token})));
    let timeout = if hook_token.is_some() { Some(HOOK_TIMEOUT_SECONDS) } else { probe.timeout_seconds };
    if let Some(seconds) = timeout.filter(|seconds| *seconds > 1) {
        headers.push(json!({"name": "X-Kuma-Probes-Timeout", "value": seconds.to_string()}));
    }
    let service = probe.grpc.as_ref().and_then(|grpc| grpc.service.as_ref()).filter(|service| !service.is_empty());
    if let Some(service) = service {
        headers.push(json!({"name": "X-Kuma-Probes-GRPC-Service", "value": service}));
    }
    let mut request = json!({"path": path, "port": proxy_port});
    if !headers.is_empty() {
        request["httpHeaders"] = headers.into();
    }
    Ok(Some(request))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handler_is_redirected_or_left_to_the_kubelet() {
        let probe = |handler| json!({"name": "a", "livenessProbe": handler});
        let hook = json!({"name": "a", "lifecycle": {"preStop": {"httpGet": {"port": 80, "path": "quit"}}}});
        let host = json!({"httpGet": {"port": 80, "httpHeaders": [{"name": "host", "value": "b"}]}});
        for (container, port, line, warning) in [
            (probe(host), 9001, "/80/\tX-Kuma-Probes-Host: b", None),
            (probe(json!({"httpGet": {"port": "typo"}})), 9001, "", None),
            (probe(json!({"tcpSocket": {"port": 80, "host": "db"}})), 9001, "", Some("livenessProbe.tcpSocket.host")),
            (probe(json!({"grpc": {"port": 80, "new": 1}})), 9001, "/grpc/80", Some("livenessProbe.grpc.new")),
            (hook.clone(), 9001, "/80/quit\tX-Kuma-Probes-Hook: token\tX-Kuma-Probes-Timeout: 86400", None),
            (hook, 0, "", Some("lifecycle.preStop.httpGet")),
        ] {
            let mut pod = json!({"spec": {"containers": [container]}});
            let Redirected { lines, warnings } = redirect(&mut pod, port, "token", true).unwrap();
            assert_eq!(String::from_iter(lines), line);
            assert_eq!(warnings.first().and_then(|warning| warning.split(' ').nth(2)), warning);
            assert_eq!(pod["spec"]["containers"][0] == container, line.is_empty());
        }
    }

    #[test]
    fn long_probes_are_not_copied() {
        let long = "$".repeat(PROBES_LEN_MAX / 3);
        let header = json!({"port": 80, "httpHeaders": [{"name": "a", "value": long}]});
        for probe in [
            json!({"httpGet": {"port": 80, "path": long}}),
            json!({"httpGet": header}),
            json!({"grpc": {"port": 80, "service": long}}),
        ] {
            let pod =
                |count| json!({"spec": {"containers": vec![json!({"name": "a", "livenessProbe": probe}); count]}});
            assert!(redirect(&mut pod(2), 9001, "", false).is_ok());
            assert!(matches!(redirect(&mut pod(3), 9001, "", false), Err(InjectionError::LongProbes)));
        }
    }
}
