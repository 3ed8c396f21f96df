//! Settings of who may do what with the API.

use super::{Entry, list, text};

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    text("access.type", "ACCESS_TYPE", "static"),
    list("access.static.adminResources.users", "ACCESS_STATIC_ADMIN_RESOURCES_USERS", &["mesh-system:admin"]),
    list("access.static.adminResources.groups", "ACCESS_STATIC_ADMIN_RESOURCES_GROUPS", &["mesh-system:admin"]),
    list("access.static.writeResources.users", "ACCESS_STATIC_WRITE_RESOURCES_USERS", &[]),
    list("access.static.writeResources.groups", "ACCESS_STATIC_WRITE_RESOURCES_GROUPS", &["mesh-system:authenticated"]),
    list("access.static.referenceSecrets.users", "ACCESS_STATIC_REFERENCE_SECRETS_USERS", &["mesh-system:admin"]),
    list("access.static.referenceSecrets.groups", "ACCESS_STATIC_REFERENCE_SECRETS_GROUPS", &["mesh-system:admin"]),
    list("access.static.generateDpToken.users", "ACCESS_STATIC_GENERATE_DP_TOKEN_USERS", &["mesh-system:admin"]),
    list("access.static.generateDpToken.groups", "ACCESS_STATIC_GENERATE_DP_TOKEN_GROUPS", &["mesh-system:admin"]),
    list("access.static.generateUserToken.users", "ACCESS_STATIC_GENERATE_USER_TOKEN_USERS", &["mesh-system:admin"]),
    list("access.static.generateUserToken.groups", "ACCESS_STATIC_GENERATE_USER_TOKEN_GROUPS", &["mesh-system:admin"]),
    list("access.static.generateZoneToken.users", "ACCESS_STATIC_GENERATE_ZONE_TOKEN_USERS", &["mesh-system:admin"]),
    list("access.static.generateZoneToken.groups", "ACCESS_STATIC_GENERATE_ZONE_TOKEN_GROUPS", &["mesh-system:admin"]),
    list("access.static.viewConfigDump.users", "ACCESS_STATIC_GET_CONFIG_DUMP_USERS", &[]),
    list("access.static.viewConfigDump.groups", "ACCESS_STATIC_GET_CONFIG_DUMP_GROUPS", &["mesh-system:unauthenticated", "mesh-system:authenticated"]),
    list("access.static.viewStats.users", "ACCESS_STATIC_VIEW_STATS_USERS", &[]),
    list("access.static.viewStats.groups", "ACCESS_STATIC_VIEW_STATS_GROUPS", &["mesh-system:unauthenticated", "mesh-system:authenticated"]),
    list("access.static.viewClusters.users", "ACCESS_STATIC_VIEW_CLUSTERS_USERS", &[]),
    list("access.static.viewClusters.groups", "ACCESS_STATIC_VIEW_CLUSTERS_GROUPS", &["mesh-system:unauthenticated", "mesh-system:authenticated"]),
    list("access.static.controlPlaneMetadata.users", "ACCESS_STATIC_CONTROL_PLANE_METADATA_USERS", &[]),
    list("access.static.controlPlaneMetadata.groups", "ACCESS_STATIC_CONTROL_PLANE_METADATA_GROUPS", &["mesh-system:unauthenticated", "mesh-system:authenticated"]),
];
