//! Zones and machines that lose power, links that drop packets, and credentials that expire. The gate runs only a few of them.

mod addresses;
mod applications;
mod clocks;
mod control_plane_ca;
mod endpoints;
mod examples;
mod failover;
mod from_kuma;
mod group_settings;
mod ingress_replica;
mod lockouts;
mod machines;
mod manual;
mod mesh_ca;
mod new_replicas;
mod own_ca;
mod regions;
mod replicas;
mod restore;
mod rollouts;
mod traffic;
mod zone_join;
