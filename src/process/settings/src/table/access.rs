//! Settings of who may do what with the API.

use super::{Entry, list, text};

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    text("access.type", "ACCESS_TYPE", "static")
        .about("The type of access control. Only `static` exists."),
    list("access.static.adminResources.users", "ACCESS_STATIC_ADMIN_RESOURCES_USERS", &["mesh-system:admin"])
        .about("Users who are administrators: they may read and write secrets, and manage replicas."),
    list("access.static.adminResources.groups", "ACCESS_STATIC_ADMIN_RESOURCES_GROUPS", &["mesh-system:admin"])
        .about("Groups whose members are administrators: they may read and write secrets, and manage replicas."),
    list("access.static.writeResources.users", "ACCESS_STATIC_WRITE_RESOURCES_USERS", &[])
        .about("Users who may write resources other than secrets."),
    list("access.static.writeResources.groups", "ACCESS_STATIC_WRITE_RESOURCES_GROUPS", &["mesh-system:authenticated"])
        .about("Groups whose members may write resources other than secrets."),
    list("access.static.referenceSecrets.users", "ACCESS_STATIC_REFERENCE_SECRETS_USERS", &["mesh-system:admin"])
        .about("Users who may write zone egresses, and resources that refer to Secrets."),
    list("access.static.referenceSecrets.groups", "ACCESS_STATIC_REFERENCE_SECRETS_GROUPS", &["mesh-system:admin"])
        .about("Groups whose members may write zone egresses, and resources that refer to Secrets."),
    list("access.static.generateDpToken.users", "ACCESS_STATIC_GENERATE_DP_TOKEN_USERS", &["mesh-system:admin"])
        .about("Users who may issue tokens for proxies."),
    list("access.static.generateDpToken.groups", "ACCESS_STATIC_GENERATE_DP_TOKEN_GROUPS", &["mesh-system:admin"])
        .about("Groups whose members may issue tokens for proxies."),
    list("access.static.generateUserToken.users", "ACCESS_STATIC_GENERATE_USER_TOKEN_USERS", &["mesh-system:admin"])
        .about("Users who may issue user tokens, including those of administrators."),
    list("access.static.generateUserToken.groups", "ACCESS_STATIC_GENERATE_USER_TOKEN_GROUPS", &["mesh-system:admin"])
        .about("Groups whose members may issue user tokens, including those of administrators."),
    list("access.static.generateZoneToken.users", "ACCESS_STATIC_GENERATE_ZONE_TOKEN_USERS", &["mesh-system:admin"])
        .about("Users who may issue tokens for zones."),
    list("access.static.generateZoneToken.groups", "ACCESS_STATIC_GENERATE_ZONE_TOKEN_GROUPS", &["mesh-system:admin"])
        .about("Groups whose members may issue tokens for zones."),
    list("access.static.viewConfigDump.users", "ACCESS_STATIC_GET_CONFIG_DUMP_USERS", &[])
        .about("Users who may read the Envoy configuration of proxies."),
    list("access.static.viewConfigDump.groups", "ACCESS_STATIC_GET_CONFIG_DUMP_GROUPS", &["mesh-system:unauthenticated", "mesh-system:authenticated"])
        .about("Groups whose members may read the Envoy configuration of proxies."),
    list("access.static.viewStats.users", "ACCESS_STATIC_VIEW_STATS_USERS", &[])
        .about("Users who may read the statistics of proxies."),
    list("access.static.viewStats.groups", "ACCESS_STATIC_VIEW_STATS_GROUPS", &["mesh-system:unauthenticated", "mesh-system:authenticated"])
        .about("Groups whose members may read the statistics of proxies."),
    list("access.static.viewClusters.users", "ACCESS_STATIC_VIEW_CLUSTERS_USERS", &[])
        .about("Users who may read the clusters and endpoints of proxies."),
    list("access.static.viewClusters.groups", "ACCESS_STATIC_VIEW_CLUSTERS_GROUPS", &["mesh-system:unauthenticated", "mesh-system:authenticated"])
        .about("Groups whose members may read the clusters and endpoints of proxies."),
    list("access.static.controlPlaneMetadata.users", "ACCESS_STATIC_CONTROL_PLANE_METADATA_USERS", &[])
        .about("Users who may read the settings at `/config`."),
    list("access.static.controlPlaneMetadata.groups", "ACCESS_STATIC_CONTROL_PLANE_METADATA_GROUPS", &["mesh-system:unauthenticated", "mesh-system:authenticated"])
        .about("Groups whose members may read the settings at `/config`."),
];
