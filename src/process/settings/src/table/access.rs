//! Settings of who may do what with the API.

use crate::setting::Strings;

settings! {
    /// The type of access control. Only `static` is accepted. [Roles](../../security/teams.md) always apply too.
    ACCESS_TYPE: str = "static", "access.type", "ACCESS_TYPE";
    /// Less secure, for a migration from Kuma: `read` lets everybody who can connect read all resources except secrets and roles, and `write` also change them.
    ACCESS_ANONYMOUS: str = "none", "access.anonymous", "ACCESS_ANONYMOUS";
    /// Users who are administrators: they have the role `admin` without a binding.
    ACCESS_ADMIN_RESOURCES_USERS: Strings = &["mesh-system:admin"], "access.static.adminResources.users", "ACCESS_STATIC_ADMIN_RESOURCES_USERS";
    /// Groups whose members are administrators: they have the role `admin` without a binding.
    ACCESS_ADMIN_RESOURCES_GROUPS: Strings = &["mesh-system:admin"], "access.static.adminResources.groups", "ACCESS_STATIC_ADMIN_RESOURCES_GROUPS";
    /// Users who may issue tokens for proxies.
    ACCESS_GENERATE_DP_TOKEN_USERS: Strings = &["mesh-system:admin"], "access.static.generateDpToken.users", "ACCESS_STATIC_GENERATE_DP_TOKEN_USERS";
    /// Groups whose members may issue tokens for proxies.
    ACCESS_GENERATE_DP_TOKEN_GROUPS: Strings = &["mesh-system:admin"], "access.static.generateDpToken.groups", "ACCESS_STATIC_GENERATE_DP_TOKEN_GROUPS";
    /// Users who may issue user tokens with their own name and groups.
    ACCESS_GENERATE_USER_TOKEN_USERS: Strings = &["mesh-system:admin"], "access.static.generateUserToken.users", "ACCESS_STATIC_GENERATE_USER_TOKEN_USERS";
    /// Groups whose members may issue user tokens with their own name and groups.
    ACCESS_GENERATE_USER_TOKEN_GROUPS: Strings = &["mesh-system:admin"], "access.static.generateUserToken.groups", "ACCESS_STATIC_GENERATE_USER_TOKEN_GROUPS";
    /// Users who may issue tokens for zones.
    ACCESS_GENERATE_ZONE_TOKEN_USERS: Strings = &["mesh-system:admin"], "access.static.generateZoneToken.users", "ACCESS_STATIC_GENERATE_ZONE_TOKEN_USERS";
    /// Groups whose members may issue tokens for zones.
    ACCESS_GENERATE_ZONE_TOKEN_GROUPS: Strings = &["mesh-system:admin"], "access.static.generateZoneToken.groups", "ACCESS_STATIC_GENERATE_ZONE_TOKEN_GROUPS";
    /// With `access.anonymous`: users who may read the Envoy configuration of proxies.
    ACCESS_VIEW_CONFIG_DUMP_USERS: Strings = &[], "access.static.viewConfigDump.users", "ACCESS_STATIC_GET_CONFIG_DUMP_USERS";
    /// With `access.anonymous`: groups whose members may read the Envoy configuration of proxies.
    ACCESS_VIEW_CONFIG_DUMP_GROUPS: Strings = &["mesh-system:unauthenticated", "mesh-system:authenticated"], "access.static.viewConfigDump.groups", "ACCESS_STATIC_GET_CONFIG_DUMP_GROUPS";
    /// With `access.anonymous`: users who may read the statistics of proxies.
    ACCESS_VIEW_STATS_USERS: Strings = &[], "access.static.viewStats.users", "ACCESS_STATIC_VIEW_STATS_USERS";
    /// With `access.anonymous`: groups whose members may read the statistics of proxies.
    ACCESS_VIEW_STATS_GROUPS: Strings = &["mesh-system:unauthenticated", "mesh-system:authenticated"], "access.static.viewStats.groups", "ACCESS_STATIC_VIEW_STATS_GROUPS";
    /// With `access.anonymous`: users who may read the clusters and endpoints of proxies.
    ACCESS_VIEW_CLUSTERS_USERS: Strings = &[], "access.static.viewClusters.users", "ACCESS_STATIC_VIEW_CLUSTERS_USERS";
    /// With `access.anonymous`: groups whose members may read the clusters and endpoints of proxies.
    ACCESS_VIEW_CLUSTERS_GROUPS: Strings = &["mesh-system:unauthenticated", "mesh-system:authenticated"], "access.static.viewClusters.groups", "ACCESS_STATIC_VIEW_CLUSTERS_GROUPS";
    /// With `access.anonymous`: users who may read the settings at `/config`.
    ACCESS_CONTROL_PLANE_METADATA_USERS: Strings = &[], "access.static.controlPlaneMetadata.users", "ACCESS_STATIC_CONTROL_PLANE_METADATA_USERS";
    /// With `access.anonymous`: groups whose members may read the settings at `/config`.
    ACCESS_CONTROL_PLANE_METADATA_GROUPS: Strings = &["mesh-system:unauthenticated", "mesh-system:authenticated"], "access.static.controlPlaneMetadata.groups", "ACCESS_STATIC_CONTROL_PLANE_METADATA_GROUPS";
}
