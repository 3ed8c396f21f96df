//! Probes of the application: the kubelet has no certificate of the mesh, so the proxy answers it, and asks the
//! application itself.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::decision::SIDECAR;
use super::error::InjectionError;
use crate::objects::{ContainerPort, ContainerView, PodView, ProbeView, check_object, read, stored_len};

const PROBES: [&str; 3] = ["livenessProbe", "readinessProbe", "startupProbe"];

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

/// Points the probes of all containers to the proxy, and returns what they ask for. Commands are left alone.
pub(super) fn redirect(
    pod: &mut Value,
    proxy_port: u16,
    has_native_sidecars: bool,
) -> Result<BTreeSet<String>, InjectionError> {
    let (mut paths, mut len) = (BTreeSet::new(), 0);
    for (list, is_init) in [("initContainers", true), ("containers", false)] {
        for container in pod["spec"][list].as_array_mut().into_iter().flatten() {
            let view: ContainerView = read(container)?;
            let is_probed =
                if is_init { has_native_sidecars && is_probed_init_container(&view) } else { view.name != SIDECAR };
            for field in PROBES.into_iter().filter(|_| is_probed) {
                if container.get(field).is_some_and(|probe| !probe.is_null()) {
                    check_object(&container[field])?;
                    len += ["httpGet", "grpc"]
                        .iter()
                        .filter_map(|kind| container[field].get(kind))
                        .map(stored_len)
                        .sum::<usize>();
                    if len > PROBES_LEN_MAX {
                        return Err(InjectionError::LongProbes);
                    }
                    let probe = read(&container[field])?;
                    if let Some(request) = request(&probe, &view.ports, proxy_port)? {
                        paths.insert(line(&request));
                        let fields = &mut container[field];
                        fields.as_object_mut().into_iter().for_each(|fields| {
                            fields.remove("tcpSocket");
                            fields.remove("grpc");
                        });
                        fields["httpGet"] = request;
                    }
                }
            }
        }
    }
    Ok(paths)
}

/// A probe as a line of `KUMA_APPLICATION_PROBES`: path and query, then `name: value` for each header, separated by tabs.
fn line(request: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut line = text(&request["path"]).split('#').next().unwrap_or_default().to_owned();
    for header in request["httpHeaders"].as_array().into_iter().flatten() {
        line += &format!("\t{}: {}", text(&header["name"]), text(&header["value"]));
    }
    // Kubernetes would replace `$(NAME)` in a variable.
    line.replace('$', "$$")
}

/// What the kubelet asks the proxy instead.
fn request(probe: &ProbeView, ports: &[ContainerPort], proxy_port: u16) -> Result<Option<Value>, InjectionError> {
    let own = port(probe, ports).unwrap_or_default();
    let mut headers = Vec::new();
    let path = if let Some(http) = &probe.http_get {
        headers.extend(http.http_headers.iter().map(|header| match header["name"].as_str() {
            Some("Host") => json!({"name": "X-Kuma-Probes-Host", "value": header["value"]}),
            _ => header.clone(),
        }));
        if !http.scheme.is_empty() && http.scheme != "HTTP" {
            headers.push(json!({"name": "X-Kuma-Probes-Scheme", "value": http.scheme}));
        }
        let slash = if http.path.starts_with('/') { "" } else { "/" };
        format!("/{own}{slash}{}", http.path)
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
    if let Some(seconds) = probe.timeout_seconds.filter(|seconds| *seconds > 1) {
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
            assert!(redirect(&mut pod(2), 9001, false).is_ok());
            assert!(matches!(redirect(&mut pod(3), 9001, false), Err(InjectionError::LongProbes)));
        }
    }
}
