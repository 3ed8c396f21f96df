//! End to end: real processes, real Envoys, real requests.

mod application;
mod bad_input;
mod grpc_health;
mod hostile_peers;
mod kumactl;
mod large_mesh;
mod nack;
mod observe;
mod permission;
mod replicas;
mod restart;
mod retries;
mod rotation;
mod routes;
mod services;
mod spread;
mod stateful_set;
mod timeout;
mod tls;
mod upgrades;
mod warming;
mod world;
mod zone_connections;
mod zone_secrets;
mod zones;
mod zones_from_global;
