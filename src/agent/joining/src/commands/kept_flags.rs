//! Completes the flags of a repeated join with those of the previous one.

use anyhow::{Result, bail, ensure};
use envoy_process::binary;

use crate::flags::{JoinFlags, ProxyFlags, ServicePortFlag, StoredFlag};
use crate::proxy::JoinedProxy;

/// Adds the flags of `previous` that the command neither replaces nor unsets, and returns their names.
///
/// # Errors
/// If the command would remove a flag or a service port without saying so.
pub(super) fn restore(flags: &mut JoinFlags, previous: &JoinedProxy) -> Result<Vec<StoredFlag>> {
    let mut merge = FlagMerge { dropped: flags.unset.clone(), kept: Vec::new() };
    merge.restore_description(&mut flags.proxy, previous.flags.clone())?;
    let is_default = binary::find(binary::DEFAULT_PATH).is_ok_and(|default| default == previous.envoy);
    let envoy = previous.envoy.to_str().filter(|_| !is_default && previous.envoy.exists());
    merge.keep(StoredFlag::BinaryPath, &mut flags.binary_path, envoy.map(str::to_owned));
    Ok(merge.kept)
}

struct FlagMerge {
    /// The flags whose stored values no longer count.
    dropped: Vec<StoredFlag>,
    kept: Vec<StoredFlag>,
}

impl FlagMerge {
    fn restore_description(&mut self, given: &mut ProxyFlags, stored: ProxyFlags) -> Result<()> {
        use StoredFlag as Flag;
        // Without `..`, so that a new flag cannot be forgotten here.
        let ProxyFlags {
            service_port,
            port,
            protocol,
            probe,
            role,
            label,
            dataplane_file,
            allow_direct_access,
            address,
            advertised_address,
            outbound,
            transparent_proxy,
            redirect_all,
            redirect_mesh_only,
            exclude_inbound_ports,
            exclude_outbound_ports,
            preserve_source_address,
            replica,
            no_replica,
        } = stored;
        self.drop_if(given.dataplane_file.is_some(), &[Flag::ServicePort, Flag::Port, Flag::Label, Flag::Outbound]);
        self.drop_if(given.redirect_all || given.redirect_mesh_only, &[Flag::RedirectAll, Flag::RedirectMeshOnly]);
        self.drop_if(given.replica || given.no_replica, &[Flag::Replica, Flag::NoReplica]);

        self.keep(Flag::TransparentProxy, &mut given.transparent_proxy, transparent_proxy);
        if given.transparent_proxy {
            self.keep(Flag::RedirectAll, &mut given.redirect_all, redirect_all);
            self.keep(Flag::RedirectMeshOnly, &mut given.redirect_mesh_only, redirect_mesh_only);
            self.keep(Flag::ExcludeInboundPorts, &mut given.exclude_inbound_ports, exclude_inbound_ports);
            self.keep(Flag::ExcludeOutboundPorts, &mut given.exclude_outbound_ports, exclude_outbound_ports);
            self.keep(Flag::PreserveSourceAddress, &mut given.preserve_source_address, preserve_source_address);
        } else {
            self.keep(Flag::AllowDirectAccess, &mut given.allow_direct_access, allow_direct_access);
        }
        let loses_service = !service_port.is_empty() && self.is_dropped(Flag::ServicePort);
        self.keep_service_ports(given, service_port)?;
        self.drop_if(
            loses_service && given.service_port.is_empty(),
            &[Flag::Port, Flag::Protocol, Flag::Probe, Flag::Role],
        );
        self.keep(Flag::Port, &mut given.port, port);
        self.keep(Flag::Protocol, &mut given.protocol, protocol);
        self.keep(Flag::Probe, &mut given.probe, probe);
        self.keep_others(Flag::Role, &mut given.role, role, |new, old| new.name == old.name);
        self.keep_others(Flag::Label, &mut given.label, label, |new, old| new.0 == old.0);
        self.keep_others(Flag::Outbound, &mut given.outbound, outbound, |new, old| {
            new.local_port == old.local_port
                || (&new.service, &new.location, new.port) == (&old.service, &old.location, old.port)
        });
        self.keep(Flag::DataplaneFile, &mut given.dataplane_file, dataplane_file);
        self.keep(Flag::Address, &mut given.address, address);
        self.keep(Flag::AdvertisedAddress, &mut given.advertised_address, advertised_address);
        self.keep(Flag::Replica, &mut given.replica, replica);
        self.keep(Flag::NoReplica, &mut given.no_replica, no_replica);
        self.check_conflicts(given)
    }

    /// The parser has refused these combinations within one command.
    fn check_conflicts(&self, flags: &ProxyFlags) -> Result<()> {
        let describes_service = !flags.service_port.is_empty()
            || flags.port.is_some()
            || !flags.label.is_empty()
            || !flags.outbound.is_empty();
        ensure!(
            flags.dataplane_file.is_none() || !describes_service,
            "the previous join has --dataplane-file, which has the ports, labels and outbounds: change that file, or add \
             `--unset dataplane-file`"
        );
        let kept = if self.kept.contains(&StoredFlag::Outbound) { "outbound" } else { "transparent-proxy" };
        ensure!(
            !flags.transparent_proxy || flags.outbound.is_empty(),
            "--outbound and --transparent-proxy exclude each other, and the previous join has --{kept}: add `--unset {kept}`"
        );
        Ok(())
    }

    /// A list without a previous port can mean a further port or another one. A wrong guess would open that port, or change the
    /// port of the service.
    fn keep_service_ports(&mut self, given: &mut ProxyFlags, stored: Vec<ServicePortFlag>) -> Result<()> {
        if given.service_port.is_empty() || self.is_dropped(StoredFlag::ServicePort) {
            self.keep(StoredFlag::ServicePort, &mut given.service_port, stored);
            return Ok(());
        }
        for ServicePortFlag { port, protocol } in stored {
            let Some(repeated) = given.service_port.iter_mut().find(|it| it.port == port) else {
                bail!(
                    "--service-port: the previous join has port {port}. Name it too, or add `--unset service-port` to take it \
                     out of the mesh"
                );
            };
            if repeated.protocol.is_none() && given.protocol.is_none() {
                repeated.protocol = protocol;
            }
        }
        Ok(())
    }

    fn drop_if(&mut self, condition: bool, flags: &[StoredFlag]) {
        if condition {
            self.dropped.extend(flags);
        }
    }

    fn is_dropped(&self, flag: StoredFlag) -> bool {
        self.dropped.contains(&flag) || self.dropped.contains(&StoredFlag::All)
    }

    /// Keeps the stored value of a flag that is not given.
    fn keep<T: Default + PartialEq>(&mut self, flag: StoredFlag, given: &mut T, stored: T) {
        if *given == T::default() && stored != T::default() && !self.is_dropped(flag) {
            *given = stored;
            self.kept.push(flag);
        }
    }

    /// Keeps the stored values of a repeatable flag that no given value replaces. They keep their places, because a proxy restarts
    /// if its flags differ.
    fn keep_others<T>(&mut self, flag: StoredFlag, given: &mut Vec<T>, stored: Vec<T>, replaces: fn(&T, &T) -> bool) {
        if self.is_dropped(flag) {
            return;
        }
        let mut merged = Vec::new();
        let mut has_kept = false;
        for old in stored {
            if let Some(index) = given.iter().position(|new| replaces(new, &old)) {
                merged.push(given.remove(index));
            } else if !merged.iter().any(|new| replaces(new, &old)) {
                merged.push(old);
                has_kept = true;
            }
        }
        merged.append(given);
        *given = merged;
        self.kept.extend(has_kept.then_some(flag));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEB: &str = "--transparent-proxy --preserve-source-address --service-port 80/http --probe tcp --label a=1";

    fn repeat(previous: &str, given: &str) -> Result<ProxyFlags> {
        let mut flags = JoinFlags::parse_line(given);
        let mut merge = FlagMerge { dropped: flags.unset, kept: Vec::new() };
        merge.restore_description(&mut flags.proxy, JoinFlags::parse_line(previous).proxy)?;
        Ok(flags.proxy)
    }

    #[test]
    fn a_repeated_join_changes_only_what_it_names() {
        let outbounds = "--outbound 1=a:80 --outbound 2=b:80";
        for (previous, given, expected) in [
            (WEB, "", WEB),
            (WEB, WEB, WEB),
            (WEB, "--label b=2", &format!("{WEB} --label b=2")),
            (WEB, "--label a=2 --probe grpc", &WEB.replace("a=1", "a=2").replace("tcp", "grpc")),
            (WEB, "--service-port 80,81", &format!("{WEB} --service-port 81")),
            (WEB, "--unset service-port --service-port 81", &WEB.replace("80/http", "81")),
            (WEB, "--unset label --label b=2", &WEB.replace("a=1", "b=2")),
            (WEB, "--unset transparent-proxy,probe", "--service-port 80/http --label a=1"),
            (WEB, "--unset service-port", "--transparent-proxy --preserve-source-address --label a=1"),
            (WEB, "--unset all --service-port 81", "--service-port 81"),
            (WEB, "--dataplane-file a", "--transparent-proxy --preserve-source-address --dataplane-file a"),
            (outbounds, "--outbound 3=c:80 --outbound 1=d:80", "--outbound 1=d:80 --outbound 2=b:80 --outbound 3=c:80"),
            (outbounds, "--outbound 2=a:80", "--outbound 2=a:80"),
            ("--transparent-proxy --redirect-all", "--redirect-mesh-only", "--transparent-proxy --redirect-mesh-only"),
            ("--allow-direct-access", "--label a=1", "--allow-direct-access --label a=1"),
            ("--allow-direct-access", "--transparent-proxy", "--transparent-proxy"),
            ("--no-replica --port 1", "--replica", "--replica --port 1"),
        ] {
            assert_eq!(
                repeat(previous, given).unwrap(),
                JoinFlags::parse_line(expected).proxy,
                "{previous}, then {given}"
            );
        }
    }

    #[test]
    fn a_repeated_join_that_would_remove_something_in_silence_is_refused() {
        for (previous, given, remedy) in [
            (WEB, "--service-port 81", "--unset service-port"),
            (WEB, "--outbound 1=a:80", "--unset transparent-proxy"),
            ("--outbound 1=a:80", "--transparent-proxy", "--unset outbound"),
            ("--dataplane-file a", "--label a=1", "--unset dataplane-file"),
        ] {
            let error = repeat(previous, given).unwrap_err().to_string();
            assert!(error.contains(remedy), "{previous}, then {given}: {error}");
            repeat(previous, &format!("{given} {remedy}")).unwrap();
        }
    }
}
