//! The codes that are not about an unapplied resource.

use crate::{CheckCode, CheckSeverity};

macro_rules! codes {
    ($($constant:ident = $severity:ident $name:literal: $meaning:literal, $remedy:literal $(, $details:literal)?;)*) => {
        $(
            #[doc = $meaning]
            pub const $constant: CheckCode = CheckCode {
                name: $name,
                severity: CheckSeverity::$severity,
                meaning: $meaning,
                remedy: $remedy,
                details: concat!($($details)?),
            };
        )*

        #[cfg(test)]
        pub(crate) const ALL: &[CheckCode] = &[$($constant),*];
    };
}

codes! {
    CONTROL_PLANE_UNREACHABLE = Error "ControlPlaneUnreachable":
        "`kumactl` cannot read from the control plane",
        "check that it runs, and its address in `kumactl config control-planes list`";
    TOKEN_REFUSED = Error "TokenRefused":
        "the control plane does not accept your token; it may have expired",
        "get a new token, and run `kumactl config control-planes add` with `--auth-type=tokens --auth-conf token=TOKEN --overwrite`",
        "security/access.md";
    NO_LEADER = Error "NoLeader":
        "no replica that answered knows a leader, so changes fail or are incomplete",
        "bring the store back: the database, the Kubernetes API server, or with Raft a majority of the replicas",
        "operate/incidents.md#writes-fail-with-503-or-504";
    REPLICA_UNREACHABLE = Error "ReplicaUnreachable":
        "a replica does not answer, so the state of its proxies is unknown",
        "start it, and check its log, its disk space and its network; if it is gone for good, remove it",
        "operate/incidents.md#one-replica-is-dead";
    REPLICA_UNHEALTHY = Error "ReplicaUnhealthy":
        "a replica runs, but cannot store changes or does not get them, so it is no redundancy",
        "fix its disk or its network, or replace it; stop no other replica until then",
        "operate/incidents.md#a-replica-is-unhealthy";
    ZONE_OFFLINE = Error "ZoneOffline":
        "a zone does not answer, so the state of its proxies is unknown",
        "run `kumactl check` in that zone; if it is gone for good, delete its Zone",
        "operate/zones.md#when-something-fails";
    MESH_OFFLINE = Error "MeshOffline":
        "the mesh has services, but no connected proxy",
        "start the proxies, or delete the MeshServices that are no longer used";
    ALL_PROXIES_OFFLINE = Error "AllProxiesOffline":
        "all proxies are offline",
        "check that they can reach port 5678, and read the logs of `kuma-dp`";
    SIDECAR_DISCONNECTED = Error "SidecarDisconnected":
        "the Pod is ready, but its sidecar is offline and misses changes",
        "after a restart of the control plane, wait a minute; otherwise read the logs of `kuma-sidecar`";
    PROXY_STUCK = Error "ProxyStuck":
        "the proxy has not acknowledged its configuration for over a minute",
        "read the logs of `kuma-dp`, and check its CPU and memory";
    SERVICE_UNAVAILABLE = Error "ServiceUnavailable":
        "the service has instances, but no ready instance",
        "check that its applications answer, its proxies are online and its `targetPort` is right";
    SERVICE_EMPTY = Warning "ServiceEmpty":
        "the service selects no instance, so requests to it fail",
        "unless it is scaled to zero, check its selector";
    INSTANCE_NOT_READY = Warning "InstanceNotReady":
        "the proxy is online, but its application is not ready, so other instances get its calls",
        "unless it is starting or stopping, check the application and its probe";
    PROXY_OFFLINE = Warning "ProxyOffline":
        "the proxy is offline",
        "read the logs of `kuma-dp`, or delete the Dataplane if it is no longer used";
    NO_MTLS = Warning "NoMtls":
        "proxies have no identity, so their traffic is plaintext",
        "create a MeshIdentity that selects them",
        "tasks/mtls.md";
    CLOCK_SKEW = Warning "ClockSkew":
        "the clocks of control planes differ, so certificates and tokens may be refused",
        "synchronize the clocks of both machines with NTP";
    VERSION_MISMATCH = Warning "VersionMismatch":
        "control planes, or `kumactl`, have different releases",
        "install the same release everywhere",
        "operate/upgrade.md";
    INCOMPATIBLE_PROXY = Warning "IncompatibleProxy":
        "the version of a `kuma-dp` is not supported by its control plane",
        "upgrade and restart the proxy",
        "operate/upgrade.md";
    OUTDATED_PROXY = Warning "OutdatedProxy":
        "a proxy runs an older `kuma-dp` or Envoy than the release of the control plane",
        "install the release on its machine and run `systemctl reload kuma-dp` or `kuma-dp reload`, or restart its Pod",
        "operate/upgrade.md#find-outdated-proxies";
    DISK_SPACE_LOW = Warning "DiskSpaceLow":
        "the disk of a replica is almost full; the replica exits when it cannot store a write",
        "free some space on the disk of `store.raft.dataDir`, or enlarge it",
        "operate/sizing.md#disks-network-and-limits";
    TWO_VOTERS = Warning "TwoVoters":
        "the Raft group has two voters, so writes stop if either fails",
        "add a third replica",
        "operate/replicas.md";
    NOT_CHECKED = Warning "NotChecked":
        "a control plane of Kuma cannot be asked: its proxies, services and resources are not checked",
        "use `kumactl get proxies`, and read its log";
    OPEN_WRITES = Warning "OpenWrites":
        "everybody who can connect to the API may write resources",
        "remove `mesh-system:unauthenticated` from `access.static.writeResources.groups`; with Kuma, use a firewall",
        "security/access.md";
    NO_PROXY_AUTHENTICATION = Warning "NoProxyAuthentication":
        "proxies need no token and can claim any name",
        "set `dpServer.authn.dpProxy.type` to `dpToken`";
    VOLATILE_STORE = Warning "VolatileStore":
        "all resources are lost when the control plane stops",
        "change `store.type` from `memory` to `raft`";
    NOT_AUTHENTICATED = Warning "NotAuthenticated":
        "you are not authenticated: you cannot write, or read secrets",
        "ask an administrator for a token; on Kubernetes, for the right to read the Secret `admin-user-token`",
        "security/access.md";
    TOKEN_NOT_ENCRYPTED = Warning "TokenNotEncrypted":
        "your token is sent without encryption",
        "use the HTTPS address of the control plane (port 5682)";
    SERVER_NOT_VERIFIED = Warning "ServerNotVerified":
        "the certificate of the control plane is not verified",
        "pass its CA with `--ca-cert-file` instead of `--skip-verify`";
    PORT_FORWARD_IS_ADMIN = Warning "PortForwardIsAdmin":
        "everybody who may use `kubectl port-forward` to the control plane is its administrator",
        "set `apiServer.authn.localhostIsAdmin` to false, as the Helm chart does";
}
