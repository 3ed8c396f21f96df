//! AccessRole and AccessRoleBinding: what users of the API may do. Kuma does not have these kinds.
//!
//! The shapes are those of Kong Mesh. `READ`, `VIEW_CONTROL_PLANE`, `zone`, `meshes`, `zones`, `hostnames` and `backends` are additions.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::mesh_gateway::hostname;
use super::registered::{SpecType, proto};
use super::target_ref::{RefKind, TOP, TargetRef};
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;
use crate::{Kind, Scope, registry};

/// The roles that exist without an AccessRole.
pub const BUILT_IN_ROLES: [&str; 3] = ["viewer", "editor", "admin"];

text_enum! {
    /// The setting `access.anonymous`: what clients may do without a role.
    pub enum AnonymousAccess {
        /// Nothing.
        None = "none",
        /// Read all resources except secrets and roles.
        Read = "read",
        /// Also change them.
        Write = "write",
    }
}

text_enum! {
    /// Something that a user does.
    pub enum AccessVerb {
        /// Get, list and watch resources, and read their history.
        Read = "READ",
        /// Create resources.
        Create = "CREATE",
        /// Replace resources.
        Update = "UPDATE",
        /// Delete resources.
        Delete = "DELETE",
        /// Read the Envoy configuration of proxies, and explanations.
        ViewConfigDump = "VIEW_CONFIG_DUMP",
        /// Read the statistics and the calls of proxies.
        ViewStats = "VIEW_STATS",
        /// Read the clusters and endpoints of proxies.
        ViewClusters = "VIEW_CLUSTERS",
        /// Read the settings and the replicas of the control plane.
        ViewControlPlane = "VIEW_CONTROL_PLANE",
        /// Issue dataplane tokens and join tokens for any workload of a mesh.
        GenerateDataplaneToken = "GENERATE_DATAPLANE_TOKEN",
        /// Issue zone tokens and join tokens for zones.
        GenerateZoneToken = "GENERATE_ZONE_TOKEN",
        /// Issue user tokens with one's own name and groups.
        GenerateUserToken = "GENERATE_USER_TOKEN",
    }
}

impl AccessVerb {
    /// The verbs that change resources.
    pub const WRITES: [Self; 3] = [Self::Create, Self::Update, Self::Delete];
    /// The verbs that look into proxies.
    pub const VIEWS: [Self; 3] = [Self::ViewConfigDump, Self::ViewStats, Self::ViewClusters];

    /// Whether it applies to resources of some kind.
    pub fn has_kind(&self) -> bool {
        *self == Self::Read || Self::WRITES.contains(self)
    }

    /// Whether it applies to resources or proxies with some name.
    pub fn has_name(&self) -> bool {
        self.has_kind() || Self::VIEWS.contains(self)
    }

    /// Whether it applies in some mesh.
    pub fn has_mesh(&self) -> bool {
        self.has_name() || *self == Self::GenerateDataplaneToken
    }
}

/// Rights in the API of the control plane, which an AccessRoleBinding gives to users. Not in Kuma.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessRole {
    /// A request is allowed if any rule allows it. Required.
    pub rules: Vec<AccessRule>,
}

/// Some verbs, and where they are allowed. All fields that are set must match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessRule {
    /// The verbs. Required.
    pub access: Vec<AccessVerb>,
    /// The kinds of resources, such as `MeshTimeout`. Default: all except Secrets, roles and bindings.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub types: Vec<String>,
    /// The names of the resources or proxies. One that ends with `*` is a prefix. Default: all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// The mesh. Default: all.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// The zone: its control plane, and its resources at the global control plane. Default: all.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// Allows only writes of policies that meet one of these conditions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub when: Vec<AccessCondition>,
}

/// A condition on the previous and the new version of a policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AccessCondition {
    /// The `targetRef` of the policy must have at least these labels.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: TargetRef,
    /// For a MeshGateway: allows only routes for these hostnames, such as `*.blog.example.com`. Default: all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hostnames: Vec<String>,
    /// For a MeshGateway: allows only routes whose backends have the kind, and at least the labels, of one of these. Default: all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub backends: Vec<TargetRef>,
}

impl AccessCondition {
    /// Whether it allows only some routes of a gateway, and so no other policy.
    pub fn restricts_routes(&self) -> bool {
        !self.hostnames.is_empty() || !self.backends.is_empty()
    }

    fn check(&self) -> Violations {
        let mut violations = Violations::new();
        violations.nest("targetRef", self.target_ref.violations(TOP, false));
        if self.restricts_routes() && self.target_ref.kind != RefKind::MeshGateway {
            violations.add("targetRef.kind", "must be MeshGateway with hostnames or backends");
        }
        for (index, name) in self.hostnames.iter().enumerate() {
            hostname::check(&mut violations, &format!("hostnames[{index}]"), name);
        }
        for (index, backend) in self.backends.iter().enumerate() {
            let kinds = [RefKind::MeshService, RefKind::MeshMultiZoneService, RefKind::MeshExternalService];
            violations.nest(&format!("backends[{index}]"), backend.violations(&kinds, false));
            if backend.section().is_some() {
                violations.add(
                    format!("backends[{index}].sectionName"),
                    "must not be set: a role covers all ports of a service",
                );
            }
        }
        violations
    }
}

/// Gives roles to users and groups. Not in Kuma.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessRoleBinding {
    /// Who gets the roles. Required.
    pub subjects: Vec<AccessSubject>,
    /// The names of AccessRoles, or `viewer`, `editor` or `admin`. Required.
    pub roles: Vec<String>,
    /// The meshes in which the roles apply. Default: all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub meshes: Vec<String>,
    /// The zones in which the roles apply. Default: all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<String>,
}

text_enum! {
    /// What a subject names.
    pub enum AccessSubjectType {
        /// One user.
        User = "User",
        /// All members of a group.
        Group = "Group",
    }
}

/// A user or a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccessSubject {
    /// Whether it is a user or a group.
    #[serde(rename = "type")]
    pub kind: AccessSubjectType,
    /// The name, as `kumactl auth whoami` prints it.
    pub name: String,
}

/// Whether resources of the kind are in a mesh, or are named after one.
pub fn belongs_to_mesh(kind: Kind) -> bool {
    kind.scope == Scope::Mesh || [registry::MESH, registry::MESH_INSIGHT].contains(&kind)
}

impl AccessRule {
    fn check(&self) -> Violations {
        let mut violations = Violations::new();
        if self.access.is_empty() {
            violations.add("access", "must have at least one verb, such as READ");
        }
        for (index, verb) in self.access.iter().enumerate() {
            let unusable = [
                ("when", !self.when.is_empty() && !AccessVerb::WRITES.contains(verb)),
                ("names", !self.names.is_empty() && !verb.has_name()),
                ("mesh", !self.mesh.is_empty() && !verb.has_mesh()),
            ];
            let field = format!("access[{index}]");
            if !verb.is_known() {
                violations.add(field, format!("unknown verb \"{verb}\": use one of {}", AccessVerb::TEXTS.join(", ")));
            } else if let Some((other, _)) = unusable.iter().find(|(_, is_unusable)| *is_unusable) {
                violations.add(field, format!("`{other}` cannot restrict {verb}: give this verb a rule of its own"));
            }
        }
        for (index, name) in self.types.iter().enumerate() {
            self.explain_unusable_type(name).into_iter().for_each(|why| violations.add(format!("types[{index}]"), why));
        }
        for (index, name) in self.names.iter().enumerate() {
            if name.strip_suffix('*').unwrap_or(name).contains('*') {
                violations.add(format!("names[{index}]"), "may have `*` only at its end");
            }
        }
        for (index, condition) in self.when.iter().enumerate() {
            violations.nest(&format!("when[{index}]"), condition.check());
        }
        violations
    }

    fn explain_unusable_type(&self, name: &str) -> Option<String> {
        let Some(kind) = registry::by_name(name).filter(|kind| !kind.path.is_empty()) else {
            return Some(format!("unknown type {name:?}{}", crate::input::kind_hint(name)));
        };
        if kind == registry::GLOBAL_SECRET {
            Some("GlobalSecrets sign the tokens of administrators: bind the role `admin` instead".to_owned())
        } else if !self.when.is_empty() && !kind.is_policy {
            Some(format!("{kind} has no targetRef: give it a rule without `when`"))
        } else {
            (!self.mesh.is_empty() && !belongs_to_mesh(kind))
                .then(|| format!("{kind} belongs to no mesh: give it a rule without `mesh`"))
        }
    }
}

impl SpecType for AccessRole {
    derive_schema!(AccessRole);

    fn check(&self, violations: &mut Violations) {
        if self.rules.is_empty() {
            violations.add("rules", "must have at least one rule");
        }
        for (index, rule) in self.rules.iter().enumerate() {
            violations.nest(&format!("rules[{index}]"), rule.check());
        }
    }
}

impl SpecType for AccessRoleBinding {
    derive_schema!(AccessRoleBinding);

    fn check(&self, violations: &mut Violations) {
        if self.subjects.is_empty() {
            violations.add("subjects", "must have at least one user or group");
        }
        if self.roles.is_empty() {
            violations.add("roles", "must have at least one role, such as viewer");
        }
        for (index, AccessSubject { kind, name }) in self.subjects.iter().enumerate() {
            if !kind.is_known() {
                violations.add(format!("subjects[{index}].type"), "must be User or Group");
            }
            if ["", "mesh-system:anonymous", "mesh-system:unauthenticated"].contains(&name.as_str()) {
                let remedy = "must name somebody who signs in: for anonymous clients, use the setting access.anonymous";
                violations.add(format!("subjects[{index}].name"), remedy);
            }
        }
    }
}

pub(crate) const ROLE_CODEC: Codec = Codec {
    validate: |document| {
        let mut violations = (proto::<AccessRole>().validate)(document);
        if BUILT_IN_ROLES.contains(&document.name) {
            violations.add("name", "is the name of a built-in role: choose another");
        }
        violations
    },
    ..proto::<AccessRole>()
};

pub(crate) const BINDING_CODEC: Codec = proto::<AccessRoleBinding>();
