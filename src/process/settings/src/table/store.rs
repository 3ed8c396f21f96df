//! Settings of the store, and settings at the top level.

use super::{Entry, flag, list, number, text, time};

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    text("environment", "ENVIRONMENT", "universal")
        .about("Where the proxies run: `universal` (machines) or `kubernetes`."),
    text("mode", "MODE", "zone")
        .about("`zone` serves proxies. `global` manages zones."),
    text("store.type", "STORE_TYPE", "")
        .about("`raft`, `postgres`, `kubernetes`, or `memory` for tests. If empty, `kubernetes` in that environment and `raft` elsewhere."),
    text("store.raft.dataDir", "STORE_RAFT_DATA_DIR", "")
        .about("Directory of the log and the snapshots. If empty, `store` in `general.workDir`."),
    text("store.raft.keyFile", "STORE_RAFT_KEY_FILE", "")
        .about("File with the keys that encrypt secrets on disk and in backups. If empty, it is in the data directory."),
    text("store.raft.listen", "STORE_RAFT_LISTEN", "")
        .about("Address on which this replica listens for the others, such as `0.0.0.0:5684`. If empty, no replica can join it."),
    text("store.raft.advertise", "STORE_RAFT_ADVERTISE", "")
        .about("The `host:port` at which the other replicas reach this one, if it differs from `listen`."),
    list("store.raft.join", "STORE_RAFT_JOIN", &[])
        .about("The `host:port` of replicas of the group that a new replica joins."),
    text("store.raft.joinTokenFile", "STORE_RAFT_JOIN_TOKEN_FILE", "")
        .about("File with the token from `kumactl raft join-token`."),
    flag("store.raft.nonVoting", "STORE_RAFT_NON_VOTING", false)
        .about("Joins as a read replica, which does not count for the quorum."),
    list("store.raft.peers", "STORE_RAFT_PEERS", &[])
        .about("The `host:port` of all replicas that create a group together, instead of joining one by one. All need the same list."),
    text("store.raft.secretFile", "STORE_RAFT_SECRET_FILE", "")
        .about("File with a secret of at least 16 characters that the `peers` share. Anyone who knows it can join."),
    flag("store.raft.spreadProxies", "STORE_RAFT_SPREAD_PROXIES", true)
        .about("Moves proxies to replicas that have fewer, by closing their connections."),
    time("store.raft.heartbeat", "STORE_RAFT_HEARTBEAT", "80ms")
        .about("Interval of the leader's heartbeats."),
    time("store.raft.electionTimeout", "STORE_RAFT_ELECTION_TIMEOUT", "250ms")
        .about("Minimum time without a heartbeat before a follower starts an election. Raise it on slow networks or disks."),
    time("store.raft.commitTimeout", "STORE_RAFT_COMMIT_TIMEOUT", "5s")
        .about("How long a write waits for a majority of the replicas."),
    number("store.raft.snapshotAfterEntries", "STORE_RAFT_SNAPSHOT_AFTER_ENTRIES", 5000)
        .about("Number of log entries between two snapshots."),
    number("store.raft.entriesKept", "STORE_RAFT_ENTRIES_KEPT", 1000)
        .about("Number of log entries before a snapshot that are kept for slow followers."),
    text("store.kubernetes.systemNamespace", "STORE_KUBERNETES_SYSTEM_NAMESPACE", "kuma-system")
        .about("Namespace of the control plane, its secrets and its mesh-wide policies."),
    text("store.postgres.host", "STORE_POSTGRES_HOST", "127.0.0.1")
        .about("Host name or socket directory of the PostgreSQL server. Of several, separated by commas, the primary is used."),
    number("store.postgres.port", "STORE_POSTGRES_PORT", 15432)
        .about("Port of the server. The default is that of Kuma; PostgreSQL usually listens on 5432."),
    text("store.postgres.user", "STORE_POSTGRES_USER", "kuma")
        .about("Role that owns the tables."),
    text("store.postgres.password", "STORE_POSTGRES_PASSWORD", "kuma")
        .about("Password of the role. Logs and the API do not show it."),
    text("store.postgres.dbName", "STORE_POSTGRES_DB_NAME", "kuma")
        .about("Name of the database. Each zone and the global control plane need their own."),
    text("store.postgres.driverName", "STORE_POSTGRES_DRIVER_NAME", "pgx"),
    number("store.postgres.connectionTimeout", "STORE_POSTGRES_CONNECTION_TIMEOUT", 5)
        .about("Timeout for connecting to one host, in seconds. 0 means the default."),
    time("store.postgres.maxConnectionIdleTime", "STORE_POSTGRES_MAX_CONNECTION_IDLE_TIME", "30m"),
    time("store.postgres.maxConnectionLifetime", "STORE_POSTGRES_MAX_CONNECTION_LIFETIME", "1h"),
    time("store.postgres.maxConnectionLifetimeJitter", "STORE_POSTGRES_MAX_CONNECTION_LIFETIME_JITTER", "1m"),
    time("store.postgres.healthCheckInterval", "STORE_POSTGRES_HEALTH_CHECK_INTERVAL", "30s"),
    number("store.postgres.minOpenConnections", "STORE_POSTGRES_MIN_OPEN_CONNECTIONS", 0),
    number("store.postgres.maxOpenConnections", "STORE_POSTGRES_MAX_OPEN_CONNECTIONS", 50),
    number("store.postgres.maxIdleConnections", "STORE_POSTGRES_MAX_IDLE_CONNECTIONS", 50),
    number("store.postgres.maxListQueryElements", "STORE_POSTGRES_MAX_LIST_QUERY_ELEMENTS", 0),
    text("store.postgres.tls.mode", "STORE_POSTGRES_TLS_MODE", "disable")
        .about("`disable`, `verifyNone` (only encrypts), `verifyCa` (also checks the CA) or `verifyFull` (also checks the host name)."),
    text("store.postgres.tls.certPath", "STORE_POSTGRES_TLS_CERT_PATH", "")
        .about("PEM file with a client certificate. It is read for each new connection."),
    text("store.postgres.tls.keyPath", "STORE_POSTGRES_TLS_KEY_PATH", "")
        .about("PEM file with the key of the client certificate."),
    text("store.postgres.tls.caPath", "STORE_POSTGRES_TLS_CA_PATH", "")
        .about("PEM file with the CAs of the server. With it, `verifyNone` works like `verifyCa`."),
    flag("store.postgres.tls.disableSSLSNI", "STORE_POSTGRES_TLS_DISABLE_SSLSNI", false)
        .about("Do not send the host name in the TLS handshake."),
    flag("store.postgres.tolerateNewerDBVersions", "STORE_POSTGRES_TOLERATE_NEWER_DB_VERSIONS", false)
        .about("Accept a schema that a newer Kuma has migrated."),
    text("store.postgres.readReplica.host", "STORE_POSTGRES_READ_REPLICA_HOST", ""),
    number("store.postgres.readReplica.port", "STORE_POSTGRES_READ_REPLICA_PORT", 5432),
    number("store.postgres.readReplica.ratio", "STORE_POSTGRES_READ_REPLICA_RATIO", 100),
    time("store.cache.expirationTime", "STORE_CACHE_EXPIRATION_TIME", "1s"),
    time("store.upsert.conflictRetryBaseBackoff", "STORE_UPSERT_CONFLICT_RETRY_BASE_BACKOFF", "200ms"),
    number("store.upsert.conflictRetryMaxTimes", "STORE_UPSERT_CONFLICT_RETRY_MAX_TIMES", 10),
    number("store.upsert.conflictRetryJitterPercent", "STORE_UPSERT_CONFLICT_RETRY_JITTER_PERCENT", 30),
    flag("store.unsafeDelete", "STORE_UNSAFE_DELETE", false)
        .about("Allows deleting a Mesh that has Dataplanes, and a Zone that is connected."),
];
