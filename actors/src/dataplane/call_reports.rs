//! Records the traffic statistics (call reports) that a proxy sends. The calls are attributed to a workload or service based on
//! the proxy's Dataplane, not on what the report claims.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use call_stats::{
    CURRENT_S, CallReport, CallRole, CallSide, CallingWorkload, GATEWAY_PORT_PREFIX, OTHER_PORTS, PortSection,
    ReportEnvelope, ReportRequest, ReportedCaller, ReportedPort, ReportingProxy, TargetCalls, TrafficGap, TrafficTable,
    UnixSeconds, has_identity,
};
use model::kinds::dataplane::ListenerType;
use model::labels::WORKLOAD;
use model::registry::{DATAPLANE, MESH_EXTERNAL_SERVICE};
use model::sni::server_name;
use model::spiffe::SpiffeId;
use model::{Key, Kri, Timestamp};
use tokio::time::Instant;
use xds::MeshView;
use xds::view::{DataplaneEntry, Destination, Port, name_workload};

use crate::admission::Admitted;
use crate::context::SharedContext;
use crate::proxy_id::ProxyId;
use crate::transport::{Outgoing, OutgoingSender, encode_message};

const EXPIRY_INTERVAL: Duration = Duration::from_mins(1);

static START: LazyLock<(Instant, Timestamp)> = LazyLock::new(|| (Instant::now(), clock::now()));

/// The current time for the traffic table. This clock does not follow jumps of the system clock.
pub fn read_traffic_clock() -> UnixSeconds {
    to_table_time(START.0.elapsed())
}

fn to_table_time(since_start: Duration) -> UnixSeconds {
    (START.1.as_duration().unsigned_abs() + since_start).as_secs() as u32
}

pub(crate) async fn expire_traffic(shared: Arc<SharedContext>) {
    let mut ticks = tokio::time::interval(EXPIRY_INTERVAL);
    while shared.draining.run_until_cancelled(ticks.tick()).await.is_some() {
        let state = shared.store.snapshot();
        shared
            .traffic
            .expire(read_traffic_clock(), |mesh, name| state.is_proxy_online(&Key::new(DATAPLANE, mesh, name)));
        metrics::gauge!("traffic_series").set(shared.traffic.series() as f64);
    }
}

/// Records the call reports of one stream. The traffic table counts the proxy as connected until this value is dropped.
pub(super) struct CallReports {
    table: Arc<TrafficTable>,
    id: ProxyId,
    /// Whether this is a standby stream. During a reload both Envoys send reports, but they count as one connected proxy.
    is_standby: bool,
    is_supported: bool,
    /// Whether the proxy's token is valid for any workload.
    is_unbound: bool,
    requested: Option<ReportRequest>,
    /// When the proxy last reported calls. Used to detect a proxy that disappears unexpectedly. Always `None` on Kubernetes,
    /// where the Dataplane stays in the store and already shows that the proxy is offline.
    last_report: Option<UnixSeconds>,
    is_end_announced: bool,
    /// The addresses in the previous report that had no ready instance. The next report can still contain failures from before an
    /// instance became ready there, which must not count for its service.
    unready_addresses: BTreeSet<SocketAddr>,
}

impl CallReports {
    pub(super) fn open(
        shared: &SharedContext,
        Admitted { slot, metadata, grants, .. }: &Admitted,
        is_resumed: bool,
    ) -> Self {
        let table = Arc::clone(&shared.traffic);
        let id = slot.id.clone();
        if !slot.is_standby {
            table.connect(&id.mesh, &id.name, metadata.reports_calls(), !is_resumed);
        }
        if shared.store.snapshot().get(&id.dataplane()).is_some_and(|it| it.meta.creation_time < START.1) {
            table.add_gap(to_table_time(Duration::ZERO), &id.mesh, TrafficGap::Restart);
        }
        Self {
            table,
            id,
            is_standby: slot.is_standby,
            is_supported: metadata.reports_calls(),
            is_unbound: grants.leaves_workload_open(),
            requested: None,
            last_report: None,
            is_end_announced: false,
            unready_addresses: BTreeSet::new(),
        }
    }

    /// Asks the proxy to send reports, unless it was already asked.
    pub(super) fn start(&mut self, out: &OutgoingSender) {
        if self.is_supported && self.requested.is_none() {
            self.update_request(out);
        }
    }

    /// Sends the requested report interval to the proxy, if the interval has changed. If the outgoing queue is full, sending is
    /// retried after the next report.
    pub(super) fn update_request(&mut self, out: &OutgoingSender) {
        let request = Some(self.table.request());
        if request != self.requested {
            let frame = encode_message(&ReportEnvelope { report: None, request });
            self.requested = out.try_send(Box::new(Outgoing::Encoded(frame.into()))).ok().and(request);
        }
    }

    /// Records that the control plane is ending the stream deliberately, for example when a machine leaves the mesh. The proxy
    /// then does not count as lost.
    pub(super) fn expect_end(&mut self) {
        self.is_end_announced = true;
    }

    /// Records who has called the proxy. The reported callers cannot be verified, so a proxy may report callers only for its
    /// own ports.
    fn record_callers(&self, now: UnixSeconds, view: &MeshView, own: &DataplaneEntry, report: &CallReport) {
        let find_section = |port: &str| {
            if let Some((_, section)) = own.subject.inbounds().find(|(key, _)| port.parse() == Ok(key.port)) {
                return Some(PortSection::Inbound(section.to_owned()));
            } else if port == OTHER_PORTS {
                return Some(PortSection::OtherPorts);
            }
            let kri = parse_egress_port(own, port)?;
            view.destination(&kri)?.port(&kri.section).map(|_| PortSection::External(kri.to_string()))
        };
        for ReportedCaller { port, caller, age_s } in &report.callers {
            if (SpiffeId::parse(caller).is_ok() || caller.parse::<IpAddr>().is_ok())
                && let Some(mut port) = find_section(port).map(|section| own.identify_port(section))
            {
                let is_claimed = self.is_unbound && port.labels.contains_key(WORKLOAD) && has_identity(caller);
                port.claimed_by = is_claimed
                    .then(|| view.spiffe_id_of(own).filter(|_| view.gets_certificate(own)).unwrap_or_default());
                self.table.lock_callers().add(port, caller.clone(), now.saturating_sub(*age_s));
            }
        }
        if report.has_dropped_callers {
            self.table.lock_callers().lost_until = Some(now);
        }
    }

    /// Records the requests that a gateway has received. The gateway counts as the server for all these requests, including
    /// requests that reach no backend.
    fn record_gateway_requests(
        &self,
        now: UnixSeconds,
        own: &DataplaneEntry,
        proxy: &ReportingProxy,
        calls: &TargetCalls,
    ) {
        if let Some((gateway, port)) = own.gateway.as_ref().zip(calls.port.strip_prefix(GATEWAY_PORT_PREFIX))
            && gateway.spec.conf.listeners.iter().any(|it| it.port.to_string() == port)
        {
            let service = Kri::from_resource(&gateway.resource).to_string();
            let mut received = calls.clone();
            received.set_side(CallSide::Inbound);
            let port =
                self.table.add_port(ReportedPort { service, section: port.into(), mesh: Arc::clone(&self.id.mesh) });
            self.table.record(now, proxy, &port, CallRole::Server, &received);
        }
    }

    /// Records a report. Skips calls to ports that do not exist, and calls that the Dataplane cannot have received.
    pub(super) fn record(&mut self, view: &MeshView, own: &DataplaneEntry, report: CallReport) {
        let now = read_traffic_clock();
        let mesh = &self.id.mesh;
        let served = view.list_served_ports(own);
        report.previous_table.into_iter().for_each(|id| self.table.add_previous_table(now, mesh, id));
        // The Dataplane of a machine is deleted when its proxy goes away, so an unexpected disappearance is detected
        // from the time of the last report. The Dataplane of a Pod stays in the store, and shows that the proxy is offline.
        if !report.targets.is_empty() {
            self.last_report = (!view.is_pod(own)).then_some(now);
        }
        self.record_callers(now, view, own, &report);
        self.is_end_announced |= report.is_stopping;
        if report.targets.iter().any(|calls| matches!(calls.side(), CallSide::Outbound | CallSide::Passthrough)) {
            self.table.add_sender(now, mesh, &self.id.name);
        }
        if report.was_overloaded {
            self.table.add_overloaded(now, mesh, &self.id.name);
        }
        if let Some(client) = &report.lossy_client
            && let Ok(address) = client.address.parse()
        {
            self.table.add_dropped_data(now, mesh, &self.id.name, client.port, address);
        }
        report.notices.iter().for_each(|notice| self.table.add_notice(now, mesh, &self.id.name, notice));
        if report.has_gap {
            self.table.add_gap(now, mesh, TrafficGap::Disconnected);
        }
        let mut services: Vec<_> = served.iter().map(|(service, ..)| service.kri.to_string()).collect();
        services.dedup();
        services.extend(own.gateway.iter().map(|it| Kri::from_resource(&it.resource).to_string()));
        let workload = Arc::new(CallingWorkload { name: name_workload(&own.labels, own.name()), services });
        let proxy = ReportingProxy {
            name: Arc::clone(&self.id.name),
            workload,
            is_staged: view.staged_for(&self.id.name).is_some(),
        };
        let add = |service: &Destination, port: &Port| {
            let section = Arc::clone(&port.section);
            self.table.add_port(ReportedPort { service: service.kri.to_string(), section, mesh: Arc::clone(mesh) })
        };
        let find_in_view = |kri: Kri| {
            let service = view.destination(&kri)?;
            Some(add(service, service.port(&kri.section)?))
        };
        let find = |cluster: &str| match xds::names::port_of_cluster(cluster) {
            "" => None,
            id => self.table.find_port(mesh, id).or_else(|| find_in_view(Kri::parse(id)?)),
        };
        let mut unready = BTreeSet::new();
        let mut find_instance = |address| {
            let found = view.find_ready_service(address);
            unready.extend(found.is_none().then_some(address));
            found.filter(|_| !self.unready_addresses.contains(&address))
        };
        for calls in &report.targets {
            self.record_gateway_requests(now, own, &proxy, calls);
            let record = |port: Arc<_>, role| self.table.record(now, &proxy, &port, role, calls);
            match calls.side() {
                CallSide::Outbound => match (find(&calls.port), find(&calls.backend)) {
                    (called, Some(backend)) => record(backend, CallRole::Caller(called.map(|it| Arc::clone(&it.port)))),
                    (Some(called), None) => record(called, CallRole::Caller(None)),
                    (None, None) => {}
                },
                CallSide::Passthrough => {
                    let host = self.table.add_outside_host(mesh, &calls.port);
                    let (direct, outside) = calls.split_passthrough(&mut find_instance);
                    for ((service, port), calls) in direct {
                        let role = CallRole::DirectCaller {
                            host: Arc::clone(&host.port),
                            is_tcp_port: !port.protocol.is_http(),
                        };
                        self.table.record(now, &proxy, &add(service, port), role, &calls);
                    }
                    if let Some(calls) = outside {
                        self.table.record(now, &proxy, &host, CallRole::Caller(None), &calls);
                    }
                }
                CallSide::Inbound => {
                    for (service, port) in list_addressed(&served, calls) {
                        record(add(service, port), CallRole::Server);
                    }
                }
                CallSide::Egress => {
                    let kri = parse_egress_port(own, &calls.port);
                    kri.and_then(find_in_view).into_iter().for_each(|port| record(port, CallRole::Server));
                }
            }
        }
        self.unready_addresses = unready;
    }
}

/// The ports that the calls to an inbound count for: the one that their server name stands for, or else all that lead there.
fn list_addressed<'a>(
    served: &[(&'a Destination, &'a Port, u32)],
    calls: &TargetCalls,
) -> Vec<(&'a Destination, &'a Port)> {
    let leading_here = served.iter().filter(|(.., inbound)| calls.port.parse() == Ok(*inbound));
    let all = Vec::from_iter(leading_here.map(|(service, port, _)| (*service, *port)));
    let is_named = |(service, port): &&(&Destination, &Port)| {
        all.len() > 1 && server_name(&service.kri.with_section(&port.section)).is_ok_and(|name| name == calls.backend)
    };
    let named = all.iter().find(is_named).copied();
    named.map_or(all, |named| vec![named])
}

/// Parses the port of an external service; `None` for any other port, or if the Dataplane is not a zone egress.
fn parse_egress_port(own: &DataplaneEntry, port: &str) -> Option<Kri> {
    Kri::parse(port).filter(|kri| own.spec.has_listener(ListenerType::ZoneEgress) && kri.kind == MESH_EXTERNAL_SERVICE)
}

impl Drop for CallReports {
    fn drop(&mut self) {
        if !self.is_standby {
            let ProxyId { mesh, name } = &self.id;
            let now = read_traffic_clock();
            self.table.disconnect(now, mesh, name, self.is_end_announced);
            if !self.is_end_announced && self.last_report.is_some_and(|time| now - time <= CURRENT_S) {
                self.table.add_lost(now, mesh, name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use call_stats::{CallTally, SeriesFilter, TargetCalls, TrafficQuery, TrafficSnapshot};
    use model::registry::{MESH_IDENTITY, MESH_SERVICE};
    use model::{Kind, Meta, Resource};
    use serde_json::{Value, json};

    use super::*;

    fn stored(kind: Kind, name: &str, spec: Value) -> Arc<Resource> {
        let labels = [(WORKLOAD.to_owned(), name.to_owned())].into();
        let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
        let spec = kind.codec.admit(spec).unwrap();
        Arc::new(Resource { key: Key::new(kind, "m", name), meta, spec, status: None })
    }

    fn service(name: &str) -> Arc<Resource> {
        let spec = json!({"selector": {"dataplaneRef": {"name": name}}, "ports": [{"port": 80, "targetPort": 80}]});
        stored(MESH_SERVICE, name, spec)
    }

    fn open_reports() -> CallReports {
        CallReports {
            table: Arc::new(TrafficTable::new(0, 9)),
            id: ProxyId::parse("m.web").unwrap(),
            is_standby: false,
            is_supported: true,
            is_unbound: true,
            requested: None,
            last_report: None,
            is_end_announced: false,
            unready_addresses: BTreeSet::new(),
        }
    }

    fn read_table(reports: &CallReports) -> TrafficSnapshot {
        let now = read_traffic_clock();
        let series = SeriesFilter::Details { with_outgoing: false };
        TrafficSnapshot::merge(vec![reports.table.query(now, &TrafficQuery::new(series, now))])
    }

    #[test]
    fn failures_from_before_an_instance_was_ready_do_not_count_for_its_service() {
        let identity =
            json!({"selector": {"dataplane": {"matchLabels": {}}}, "provider": {"type": "Bundled", "bundled": {}}});
        let mut reports = open_reports();
        for (state, is_counted) in [("NotReady", false), ("Ready", false), ("Ready", true)] {
            let db = json!({"networking": {"address": "10.0.0.2", "inbound": [{"port": 80, "state": state}]}});
            let resources = [
                stored(DATAPLANE, "web", json!({"networking": {"address": "10.0.0.1", "inbound": [{"port": 80}]}})),
                stored(DATAPLANE, "db", db),
                stored(MESH_IDENTITY, "identity", identity.clone()),
                service("db"),
            ];
            let view = MeshView::build("m", &resources, &Arc::default());
            let calls = [("10.0.0.2:80".parse().ok(), CallTally { failed_connects: 1, ..CallTally::default() })];
            let targets = vec![TargetCalls::new(CallSide::Passthrough, "10.0.0.2:80".to_owned(), calls, &[])];
            reports.record(&view, view.dataplane("web").unwrap(), CallReport { targets, ..CallReport::default() });
            let has_service = read_table(&reports).ports.iter().any(|it| it.port.service == "kri_msvc_m___db_");
            assert_eq!(has_service, is_counted, "{state}");
        }
    }

    #[test]
    fn a_proxy_reports_only_its_own_calls() {
        let bank = json!({"match": {"type": "HostnameGenerator", "port": 80, "protocol": "tcp"}, "endpoints": [{"address": "192.0.2.1", "port": 80}]});
        let web = stored(DATAPLANE, "web", json!({"networking": {"address": "10.0.0.1", "inbound": [{"port": 80}]}}));
        let view = MeshView::build(
            "m",
            &[web, service("web"), service("db"), stored(MESH_EXTERNAL_SERVICE, "bank", bank)],
            &Arc::default(),
        );
        let record = |side: CallSide, port: &str| {
            let mut reports = open_reports();
            let calls = [("10.0.0.2:80".parse().ok(), CallTally::default())];
            let targets = vec![TargetCalls::new(side, port.to_owned(), calls, &[])];
            let callers = vec![ReportedCaller { port: "80".into(), caller: "spiffe://a/b".into(), age_s: 0 }];
            let report = CallReport { targets, callers, ..CallReport::default() };
            reports.record(&view, view.dataplane("web").unwrap(), report);
            assert!(reports.table.lock_callers().ports.keys().next().unwrap().claimed_by.is_some());
            let all = read_table(&reports);
            Value::from_iter(
                all.ports.iter().map(|it| json!([it.port.service, Vec::from_iter(it.series.iter().map(|it| &it.0))])),
            )
        };
        let caller = json!({"caller": [{"name": "web", "services": ["kri_msvc_m___web_"]}, null]});
        assert_eq!(
            record(CallSide::Outbound, "kri_msvc_m___db_80"),
            json!([["kri_msvc_m___db_", ["sent", caller, {"endpoint": "10.0.0.2:80"}]]])
        );
        assert_eq!(record(CallSide::Inbound, "80"), json!([["kri_msvc_m___web_", ["received", {"instance": "web"}]]]));
        for (side, port) in [
            (CallSide::Inbound, "kri_msvc_m___db_80"),
            (CallSide::Egress, "kri_msvc_m___db_80"),
            (CallSide::Egress, "kri_extsvc_m___bank_80"),
            (CallSide::Outbound, "kri_msvc_other___db_80"),
        ] {
            assert_eq!(record(side, port), json!([]), "{side:?} {port}");
        }
    }
}
