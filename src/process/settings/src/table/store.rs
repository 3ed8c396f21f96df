//! Settings of the store, and settings at the top level.

use std::time::Duration;

use crate::setting::Strings;

settings! {
    /// Where the proxies run: `universal` (machines) or `kubernetes`.
    ENVIRONMENT: str = "universal", "environment", "ENVIRONMENT";
    /// `zone` serves proxies. `global` manages zones.
    MODE: str = "zone", "mode", "MODE";
    /// `raft`, `postgres`, `kubernetes`, or `memory` for tests. If empty, `kubernetes` in that environment and `raft` elsewhere.
    STORE_TYPE: str = "", "store.type", "STORE_TYPE";
    /// Directory of the log and the snapshots. If empty, `store` in `general.workDir`.
    RAFT_DATA_DIR: str = "", "store.raft.dataDir", "STORE_RAFT_DATA_DIR";
    /// File with the keys that encrypt secrets on disk and in backups. If empty, it is in the data directory.
    RAFT_KEY_FILE: str = "", "store.raft.keyFile", "STORE_RAFT_KEY_FILE";
    /// Address on which this replica listens for the others, such as `0.0.0.0:5684`, which includes IPv6. If empty, no replica can join it.
    RAFT_LISTEN: str = "", "store.raft.listen", "STORE_RAFT_LISTEN";
    /// The `host:port` at which the other replicas reach this one. If empty, it is `listen`, with the first address of the machine for `0.0.0.0`.
    RAFT_ADVERTISE: str = "", "store.raft.advertise", "STORE_RAFT_ADVERTISE";
    /// The `host:port` of replicas of the group that a new replica joins. A member without a leader also looks for the others there.
    RAFT_JOIN: Strings = &[], "store.raft.join", "STORE_RAFT_JOIN";
    /// File with the token from `kumactl raft join-token`. Only a new replica reads it, so delete it after the join.
    RAFT_JOIN_TOKEN_FILE: str = "", "store.raft.joinTokenFile", "STORE_RAFT_JOIN_TOKEN_FILE";
    /// Joins as a read replica, which does not count for the quorum.
    RAFT_NON_VOTING: bool = false, "store.raft.nonVoting", "STORE_RAFT_NON_VOTING";
    /// The `host:port` of all replicas that create a group together, instead of joining one by one. All need the same list.
    RAFT_PEERS: Strings = &[], "store.raft.peers", "STORE_RAFT_PEERS";
    /// File with a secret of at least 16 characters that the `peers` share. Anyone who knows it can join.
    RAFT_SECRET_FILE: str = "", "store.raft.secretFile", "STORE_RAFT_SECRET_FILE";
    /// Moves proxies to replicas that have fewer, and away from a replica that stops. Despite its name, it applies to every store.
    RAFT_SPREAD_PROXIES: bool = true, "store.raft.spreadProxies", "STORE_RAFT_SPREAD_PROXIES";
    /// Interval of the leader's heartbeats.
    RAFT_HEARTBEAT: Duration = "80ms", "store.raft.heartbeat", "STORE_RAFT_HEARTBEAT";
    /// Minimum time without a heartbeat before a follower starts an election. It grows by itself with the round-trip time. Raise it on slow disks.
    RAFT_ELECTION_TIMEOUT: Duration = "250ms", "store.raft.electionTimeout", "STORE_RAFT_ELECTION_TIMEOUT";
    /// How long a write waits for a majority of the replicas.
    RAFT_COMMIT_TIMEOUT: Duration = "5s", "store.raft.commitTimeout", "STORE_RAFT_COMMIT_TIMEOUT";
    /// Number of log entries between two snapshots.
    RAFT_SNAPSHOT_AFTER_ENTRIES: u64 = 5000, "store.raft.snapshotAfterEntries", "STORE_RAFT_SNAPSHOT_AFTER_ENTRIES";
    /// Number of log entries before a snapshot that are kept for slow followers.
    RAFT_ENTRIES_KEPT: u64 = 1000, "store.raft.entriesKept", "STORE_RAFT_ENTRIES_KEPT";
    /// Namespace of the control plane, its secrets and its mesh-wide policies.
    SYSTEM_NAMESPACE: str = "kuma-system", "store.kubernetes.systemNamespace", "STORE_KUBERNETES_SYSTEM_NAMESPACE";
    /// Host name or socket directory of the PostgreSQL server. Of several, separated by commas, the primary is used.
    POSTGRES_HOST: str = "127.0.0.1", "store.postgres.host", "STORE_POSTGRES_HOST";
    /// Port of the server. The default is that of Kuma; PostgreSQL usually listens on 5432.
    POSTGRES_PORT: u16 = 15432, "store.postgres.port", "STORE_POSTGRES_PORT";
    /// Role that owns the tables.
    POSTGRES_USER: str = "kuma", "store.postgres.user", "STORE_POSTGRES_USER";
    /// Password of the role. Logs and the API do not show it.
    POSTGRES_PASSWORD: str = "kuma", "store.postgres.password", "STORE_POSTGRES_PASSWORD";
    /// A file with the password, which then replaces `password`. Each new connection reads it again.
    POSTGRES_PASSWORD_FILE: str = "", "store.postgres.passwordFile", "STORE_POSTGRES_PASSWORD_FILE";
    /// Name of the database. Each zone and the global control plane need their own.
    POSTGRES_DB_NAME: str = "kuma", "store.postgres.dbName", "STORE_POSTGRES_DB_NAME";
    POSTGRES_DRIVER_NAME: str = "pgx", "store.postgres.driverName", "STORE_POSTGRES_DRIVER_NAME";
    /// Timeout for connecting to one host, in seconds. 0 means the default.
    POSTGRES_CONNECTION_TIMEOUT: u64 = 5, "store.postgres.connectionTimeout", "STORE_POSTGRES_CONNECTION_TIMEOUT";
    POSTGRES_MAX_CONNECTION_IDLE_TIME: Duration = "30m", "store.postgres.maxConnectionIdleTime", "STORE_POSTGRES_MAX_CONNECTION_IDLE_TIME";
    POSTGRES_MAX_CONNECTION_LIFETIME: Duration = "1h", "store.postgres.maxConnectionLifetime", "STORE_POSTGRES_MAX_CONNECTION_LIFETIME";
    POSTGRES_MAX_CONNECTION_LIFETIME_JITTER: Duration = "1m", "store.postgres.maxConnectionLifetimeJitter", "STORE_POSTGRES_MAX_CONNECTION_LIFETIME_JITTER";
    POSTGRES_HEALTH_CHECK_INTERVAL: Duration = "30s", "store.postgres.healthCheckInterval", "STORE_POSTGRES_HEALTH_CHECK_INTERVAL";
    POSTGRES_MIN_OPEN_CONNECTIONS: u32 = 0, "store.postgres.minOpenConnections", "STORE_POSTGRES_MIN_OPEN_CONNECTIONS";
    POSTGRES_MAX_OPEN_CONNECTIONS: u32 = 50, "store.postgres.maxOpenConnections", "STORE_POSTGRES_MAX_OPEN_CONNECTIONS";
    POSTGRES_MAX_IDLE_CONNECTIONS: u32 = 50, "store.postgres.maxIdleConnections", "STORE_POSTGRES_MAX_IDLE_CONNECTIONS";
    POSTGRES_MAX_LIST_QUERY_ELEMENTS: u32 = 0, "store.postgres.maxListQueryElements", "STORE_POSTGRES_MAX_LIST_QUERY_ELEMENTS";
    /// `prefer` (encrypts if the server offers TLS), `disable`, `verifyNone` (always encrypts), `verifyCa` (also checks the CA) or `verifyFull` (also checks the host name).
    POSTGRES_TLS_MODE: str = "prefer", "store.postgres.tls.mode", "STORE_POSTGRES_TLS_MODE";
    /// PEM file with a client certificate. It is read for each new connection. With it, `prefer` works like `verifyNone`.
    POSTGRES_TLS_CERT_PATH: str = "", "store.postgres.tls.certPath", "STORE_POSTGRES_TLS_CERT_PATH";
    /// PEM file with the key of the client certificate.
    POSTGRES_TLS_KEY_PATH: str = "", "store.postgres.tls.keyPath", "STORE_POSTGRES_TLS_KEY_PATH";
    /// PEM file with the CAs of the server. With it, `prefer` and `verifyNone` work like `verifyCa`.
    POSTGRES_TLS_CA_PATH: str = "", "store.postgres.tls.caPath", "STORE_POSTGRES_TLS_CA_PATH";
    /// Do not send the host name in the TLS handshake.
    POSTGRES_TLS_DISABLE_SSL_SNI: bool = false, "store.postgres.tls.disableSSLSNI", "STORE_POSTGRES_TLS_DISABLE_SSLSNI";
    /// Accept a schema that a newer Kuma has migrated.
    POSTGRES_TOLERATE_NEWER_DB_VERSIONS: bool = false, "store.postgres.tolerateNewerDBVersions", "STORE_POSTGRES_TOLERATE_NEWER_DB_VERSIONS";
    POSTGRES_READ_REPLICA_HOST: str = "", "store.postgres.readReplica.host", "STORE_POSTGRES_READ_REPLICA_HOST";
    POSTGRES_READ_REPLICA_PORT: u16 = 5432, "store.postgres.readReplica.port", "STORE_POSTGRES_READ_REPLICA_PORT";
    POSTGRES_READ_REPLICA_RATIO: u32 = 100, "store.postgres.readReplica.ratio", "STORE_POSTGRES_READ_REPLICA_RATIO";
    STORE_CACHE_EXPIRATION_TIME: Duration = "1s", "store.cache.expirationTime", "STORE_CACHE_EXPIRATION_TIME";
    STORE_UPSERT_CONFLICT_RETRY_BASE_BACKOFF: Duration = "200ms", "store.upsert.conflictRetryBaseBackoff", "STORE_UPSERT_CONFLICT_RETRY_BASE_BACKOFF";
    STORE_UPSERT_CONFLICT_RETRY_MAX_TIMES: u32 = 10, "store.upsert.conflictRetryMaxTimes", "STORE_UPSERT_CONFLICT_RETRY_MAX_TIMES";
    STORE_UPSERT_CONFLICT_RETRY_JITTER_PERCENT: u32 = 30, "store.upsert.conflictRetryJitterPercent", "STORE_UPSERT_CONFLICT_RETRY_JITTER_PERCENT";
    /// Allows deleting a Mesh that has Dataplanes, and a Zone that is connected.
    STORE_UNSAFE_DELETE: bool = false, "store.unsafeDelete", "STORE_UNSAFE_DELETE";
}
