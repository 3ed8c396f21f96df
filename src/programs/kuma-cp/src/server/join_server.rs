//! Serves joining on the port for proxies or zones.

use std::net::IpAddr;
use std::sync::Arc;

use api::ApiState;
use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
use join_server::{JoinCluster, JoinServer};
use server::interfaces::host_addresses;
use server::limits::BlockingPool;
use server::tls_files::ServedCertificate;
use settings::keys;

use crate::dp_server::{ServerNames, read_limited};
use crate::server::machine_access::MachineAccess;
use crate::settings::{Listener, Mode, Settings};

/// Tells the API about this server, and returns the routes to add to it.
pub(super) fn router(
    settings: &Arc<Settings>,
    api: &Arc<ApiState>,
    listener: &Listener,
    certificate: Arc<ServedCertificate>,
    cluster: Option<MachineAccess>,
) -> Router {
    let settings = Arc::clone(settings);
    let interface = listener.interface;
    let port = listener.port;
    api.joining.set_server(MemberPort { settings, interface, port, certificate, cluster });
    api::joining::router(api)
        .route_layer(from_fn_with_state(BlockingPool::new("join"), server::http::run_in_pool))
        .route_layer(from_fn(read_limited))
}

struct MemberPort {
    settings: Arc<Settings>,
    interface: IpAddr,
    port: u16,
    certificate: Arc<ServedCertificate>,
    cluster: Option<MachineAccess>,
}

impl JoinServer for MemberPort {
    fn certificates_pem(&self) -> String {
        self.certificate.pem() + &self.cluster.as_ref().map(MachineAccess::read_cas).unwrap_or_default()
    }

    fn port(&self) -> u16 {
        self.port
    }

    fn own_hosts(&self) -> Vec<String> {
        // A Pod changes its address, and the names of its Service mean nothing outside the cluster.
        if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            return Vec::new();
        }
        let names = ServerNames::from_pem(&self.certificate.pem());
        let mut ips = if self.interface.is_unspecified() { host_addresses() } else { vec![self.interface] };
        ips.retain(|ip| (ip.is_ipv4() || self.interface.is_ipv6()) && names.hold_for(&ip.to_string()));
        let mut hosts: Vec<_> = ips.iter().map(IpAddr::to_string).collect();
        if ips.iter().all(IpAddr::is_loopback) {
            // The host name of a machine that others cannot reach would hide that.
            let is_reachable = !self.interface.is_loopback() && !host_addresses().iter().all(IpAddr::is_loopback);
            let is_usable = |name: &String| name == "localhost" || is_reachable && !name.starts_with('*');
            hosts.extend(names.names.into_iter().filter(is_usable));
        }
        hosts
    }

    fn is_valid_for(&self, host: &str) -> bool {
        ServerNames::from_pem(&self.certificate.pem()).hold_for(host)
    }

    fn explain_unusable_settings(&self) -> Option<String> {
        let ask_for = |setting: String| format!("joining needs the setting {setting} on the control plane");
        let needed = match self.settings.mode {
            Mode::Global => [keys::ZONE_TOKEN_ENABLE_ISSUER, keys::ZONE_TOKEN_USE_SECRETS],
            Mode::Zone { .. } if self.settings.dp_server.authentication != "none" => {
                [keys::DP_TOKEN_ENABLE_ISSUER, keys::DP_TOKEN_USE_SECRETS]
            }
            Mode::Zone { .. } => {
                let method = if self.cluster.is_some() { "serviceAccountToken" } else { "dpToken" };
                return Some(ask_for(format!("{}: {method}", keys::DP_AUTHN_TYPE)));
            }
        };
        needed.into_iter().find(|key| !self.settings.tree.get(*key)).map(|key| ask_for(format!("{key}: true")))
    }

    fn cluster(&self) -> Option<&dyn JoinCluster> {
        self.cluster.as_ref().map(|cluster| cluster as _)
    }
}
