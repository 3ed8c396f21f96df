//! Starts a proxy with `kumactl generate join-token` and `kuma-dp join`.

use anyhow::Result;

use super::{Ports, Proxy, READY_LIMIT};
use crate::Sandbox;
use crate::control_plane::ControlPlaneProcess;
use crate::ports::{free_port, free_ports};

/// What a machine joins as.
#[derive(Clone, Copy, Debug)]
pub enum JoinRole<'a> {
    /// A zone ingress, which publishes its address.
    Ingress,
    /// A zone egress.
    Egress,
    /// An instance of the MeshGateway `edge`, at this loopback address.
    Gateway(&'a str),
    /// An instance of an HTTP service.
    Service {
        /// The name of the service.
        workload: &'a str,
        /// A loopback address. Instances of a service have the same port, so each needs its own.
        address: &'a str,
        /// The port that other proxies call.
        port: u16,
        /// The port of the application.
        service_port: u16,
    },
    /// The workload `client`, with an outbound for each `SERVICE[@ZONE]:PORT`.
    Client(&'a [String]),
}

impl Proxy {
    /// Joins the mesh `default`, and waits until `kuma-dp join` reports that the proxy is ready. The state directory is
    /// `name` in the sandbox, so a proxy that has stopped can join again.
    ///
    /// # Errors
    /// When it is refused or does not become ready; with the end of its log.
    pub async fn join(
        sandbox: &Sandbox,
        control_plane: &ControlPlaneProcess,
        name: &str,
        role: JoinRole<'_>,
    ) -> Result<Self> {
        let [inbound, readiness] = free_ports()?;
        let mut ports = Ports { inbound, outbounds: Vec::new(), readiness };
        let (grant, flags) = match role {
            JoinRole::Ingress => ("--zone-ingress".to_owned(), format!("--address=127.0.0.1 --port={inbound}")),
            JoinRole::Egress => ("--zone-egress".to_owned(), format!("--address=127.0.0.1 --port={inbound}")),
            JoinRole::Gateway(address) => ("--gateway=edge".to_owned(), format!("--address={address}")),
            JoinRole::Service { workload, address, port, service_port } => {
                ports.inbound = port;
                let flags = format!("--address={address} --port={port} --service-port={service_port} --protocol=http");
                (format!("--workload={workload}"), flags)
            }
            JoinRole::Client(services) => {
                ports.outbounds = services.iter().map(|_| free_port()).collect::<Result<_>>()?;
                let outbounds = ports.outbounds.iter().zip(services);
                let flags: String = outbounds.map(|(port, service)| format!(" --outbound={port}={service}")).collect();
                ("--workload=client".to_owned(), format!("--address=127.0.0.1{flags}"))
            }
        };
        let state_dir = sandbox.dir().join(name);
        let token = control_plane.join_token(sandbox, &grant, control_plane.dp_port()).await?;
        let mut arguments = vec!["join".to_owned(), token, format!("--state-dir={}", state_dir.display())];
        arguments.extend(format!("--foreground --name={name} {flags}").split(' ').map(str::to_owned));

        let log = sandbox.dir().join(format!("{name}.log"));
        let reports = || std::fs::read_to_string(&log).unwrap_or_default().matches("\nReady").count();
        let reports_before = reports();
        let mut proxy = Self::spawn(sandbox, name, &arguments, Vec::new(), ports, &state_dir.join("work"))?;
        proxy.process.wait_until("joining", READY_LIMIT, async || reports() > reports_before).await?;
        Ok(proxy)
    }

    /// Starts a joined proxy that has stopped, as its systemd unit would, and waits until it is ready.
    ///
    /// # Errors
    /// When it does not become ready; with the end of its log.
    pub async fn run_joined(&mut self, sandbox: &Sandbox) -> Result<()> {
        let state_dir = sandbox.dir().join(&self.name);
        let arguments = ["run".to_owned(), format!("--state-dir={}", state_dir.display())];
        *self = Self::spawn(sandbox, &self.name, &arguments, Vec::new(), self.ports.clone(), &state_dir.join("work"))?;
        self.ready().await
    }
}
