//! Settings of who may do what with the API.

use crate::setting::Strings;

settings! {
    /// The type of access control. Only `static` exists.
    ACCESS_TYPE: str = "static", "access.type", "ACCESS_TYPE";
    /// Users who are administrators: they may read and write secrets, and manage replicas.
    ACCESS_ADMIN_RESOURCES_USERS: Strings = &["mesh-system:admin"], "access.static.adminResources.users", "ACCESS_STATIC_ADMIN_RESOURCES_USERS";
    /// Groups whose members are administrators: they may read and write secrets, and manage replicas.
    ACCESS_ADMIN_RESOURCES_GROUPS: Strings = &["mesh-system:admin"], "access.static.adminResources.groups", "ACCESS_STATIC_ADMIN_RESOURCES_GROUPS";
    /// Users who may write resources other than secrets.
    ACCESS_WRITE_RESOURCES_USERS: Strings = &[], "access.static.writeResources.users", "ACCESS_STATIC_WRITE_RESOURCES_USERS";
    /// Groups whose members may write resources other than secrets.
    ACCESS_WRITE_RESOURCES_GROUPS: Strings = &["mesh-system:authenticated"], "access.static.writeResources.groups", "ACCESS_STATIC_WRITE_RESOURCES_GROUPS";
    /// Users who may write zone egresses, and resources that refer to Secrets.
    ACCESS_REFERENCE_SECRETS_USERS: Strings = &["mesh-system:admin"], "access.static.referenceSecrets.users", "ACCESS_STATIC_REFERENCE_SECRETS_USERS";
    /// Groups whose members may write zone egresses, and resources that refer to Secrets.
    ACCESS_REFERENCE_SECRETS_GROUPS: Strings = &["mesh-system:admin"], "access.static.referenceSecrets.groups", "ACCESS_STATIC_REFERENCE_SECRETS_GROUPS";
    /// Users who may issue tokens for proxies.
    ACCESS_GENERATE_DP_TOKEN_USERS: Strings = &["mesh-system:admin"], "access.static.generateDpToken.users", "ACCESS_STATIC_GENERATE_DP_TOKEN_USERS";
    /// Groups whose members may issue tokens for proxies.
    ACCESS_GENERATE_DP_TOKEN_GROUPS: Strings = &["mesh-system:admin"], "access.static.generateDpToken.groups", "ACCESS_STATIC_GENERATE_DP_TOKEN_GROUPS";
    /// Users who may issue user tokens, including those of administrators.
    ACCESS_GENERATE_USER_TOKEN_USERS: Strings = &["mesh-system:admin"], "access.static.generateUserToken.users", "ACCESS_STATIC_GENERATE_USER_TOKEN_USERS";
    /// Groups whose members may issue user tokens, including those of administrators.
    ACCESS_GENERATE_USER_TOKEN_GROUPS: Strings = &["mesh-system:admin"], "access.static.generateUserToken.groups", "ACCESS_STATIC_GENERATE_USER_TOKEN_GROUPS";
    /// Users who may issue tokens for zones.
    ACCESS_GENERATE_ZONE_TOKEN_USERS: Strings = &["mesh-system:admin"], "access.static.generateZoneToken.users", "ACCESS_STATIC_GENERATE_ZONE_TOKEN_USERS";
    /// Groups whose members may issue tokens for zones.
    ACCESS_GENERATE_ZONE_TOKEN_GROUPS: Strings = &["mesh-system:admin"], "access.static.generateZoneToken.groups", "ACCESS_STATIC_GENERATE_ZONE_TOKEN_GROUPS";
    /// Users who may read the Envoy configuration of proxies.
    ACCESS_VIEW_CONFIG_DUMP_USERS: Strings = &[], "access.static.viewConfigDump.users", "ACCESS_STATIC_GET_CONFIG_DUMP_USERS";
    /// Groups whose members may read the Envoy configuration of proxies.
    ACCESS_VIEW_CONFIG_DUMP_GROUPS: Strings = &["mesh-system:unauthenticated", "mesh-system:authenticated"], "access.static.viewConfigDump.groups", "ACCESS_STATIC_GET_CONFIG_DUMP_GROUPS";
    /// Users who may read the statistics of proxies.
    ACCESS_VIEW_STATS_USERS: Strings = &[], "access.static.viewStats.users", "ACCESS_STATIC_VIEW_STATS_USERS";
    /// Groups whose members may read the statistics of proxies.
    ACCESS_VIEW_STATS_GROUPS: Strings = &["mesh-system:unauthenticated", "mesh-system:authenticated"], "access.static.viewStats.groups", "ACCESS_STATIC_VIEW_STATS_GROUPS";
    /// Users who may read the clusters and endpoints of proxies.
    ACCESS_VIEW_CLUSTERS_USERS: Strings = &[], "access.static.viewClusters.users", "ACCESS_STATIC_VIEW_CLUSTERS_USERS";
    /// Groups whose members may read the clusters and endpoints of proxies.
    ACCESS_VIEW_CLUSTERS_GROUPS: Strings = &["mesh-system:unauthenticated", "mesh-system:authenticated"], "access.static.viewClusters.groups", "ACCESS_STATIC_VIEW_CLUSTERS_GROUPS";
    /// Users who may read the settings at `/config`.
    ACCESS_CONTROL_PLANE_METADATA_USERS: Strings = &[], "access.static.controlPlaneMetadata.users", "ACCESS_STATIC_CONTROL_PLANE_METADATA_USERS";
    /// Groups whose members may read the settings at `/config`.
    ACCESS_CONTROL_PLANE_METADATA_GROUPS: Strings = &["mesh-system:unauthenticated", "mesh-system:authenticated"], "access.static.controlPlaneMetadata.groups", "ACCESS_STATIC_CONTROL_PLANE_METADATA_GROUPS";
}
