//! What a kind is: the data that every part of the system needs to know of it.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

use crate::codec::Codec;

/// Whether a kind lives in a mesh or beside all meshes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// One namespace of names for the whole control plane.
    Global,
    /// One namespace of names a mesh.
    Mesh,
}

/// How a kind looks in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Defined in protobuf: the fields of the spec are next to `type`, `mesh` and `name`.
    Proto,
    /// Defined by a plugin of Kuma: the fields are under `spec`, and `status` where there is one.
    Spec,
}

/// The project that has defined a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefinedBy {
    /// Kuma 3.0 has the kind too.
    Kuma,
    /// Kuma lacks the kind, so its control planes never get such resources.
    ThisProject,
}

/// Whether the `rules` of a policy apply to the listeners of a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GatewayRules {
    /// The rules do not apply there.
    Never,
    /// The rules apply if the policy selects the gateway by its name or by labels. Rules for a whole mesh are meant for its services:
    /// a gateway would remove their tokens, or have the rate limit of one of them.
    IfSelected,
    /// The rules apply as they do to an inbound.
    Always,
}

/// Who provides and who consumes a kind in Kuma's zone synchronisation (bit values are Kuma's).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KdsFlags(pub u16);

impl KdsFlags {
    /// Zones take it from the global control plane.
    pub const CONSUMED_BY_ZONE: Self = Self(1);
    /// The global control plane takes it from zones.
    pub const CONSUMED_BY_GLOBAL: Self = Self(4);
    /// A zone may write it.
    pub const PROVIDED_BY_ZONE: Self = Self(8);
    /// The global control plane may write it.
    pub const PROVIDED_BY_GLOBAL: Self = Self(16);
    /// The global control plane passes it from one zone to the others.
    pub const SYNCED_ACROSS_ZONES: Self = Self(32);
    /// Zone to global.
    pub const ZONE_TO_GLOBAL: Self = Self::PROVIDED_BY_ZONE.and(Self::CONSUMED_BY_GLOBAL);
    /// Global to zone.
    pub const GLOBAL_TO_ZONE: Self = Self::PROVIDED_BY_GLOBAL.and(Self::CONSUMED_BY_ZONE);

    /// Whether all bits of `other` are set.
    pub const fn has(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// The union of both.
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// The registry's entry of one kind. All of them are in [`crate::registry::KINDS`].
#[derive(Debug)]
pub struct Descriptor {
    /// Type name, as in `type:` of a document.
    pub name: &'static str,
    /// Whether Kuma has this kind too.
    pub defined_by: DefinedBy,
    /// Scope of its names.
    pub scope: Scope,
    /// JSON form.
    pub form: Form,
    /// Zone synchronisation.
    pub kds: KdsFlags,
    /// Whether synchronised copies keep their name instead of a hashed one.
    pub skip_kds_hash: bool,
    /// REST path segment; empty when the kind is not on REST (`Config`).
    pub path: &'static str,
    /// Second REST path, empty when none.
    pub alt_path: &'static str,
    /// Short name in identifiers (KRI); empty when the kind has none.
    pub short: &'static str,
    /// `kumactl get|delete` argument; empty when kumactl does not know it.
    pub kumactl_arg: &'static str,
    /// `kumactl get` argument of the list; empty when kumactl does not know it.
    pub kumactl_list_arg: &'static str,
    /// Singular display name.
    pub singular: &'static str,
    /// Plural display name.
    pub plural: &'static str,
    /// Never writable over REST.
    pub read_only: bool,
    /// Holds secrets: only a role that names the kind may read it.
    pub admin_only: bool,
    /// A policy (selected by `targetRef`).
    pub is_policy: bool,
    /// A policy with `to`.
    pub has_to: bool,
    /// A policy with `rules`.
    pub has_rules: bool,
    /// A policy that can deny a call. A proxy never runs without one that it has rejected, and `analysis` must evaluate it.
    pub may_deny: bool,
    /// A policy that decides which calls an inbound accepts. If it is unreadable, the inbounds that it selects deny all calls.
    /// Unreadable policies of other kinds are ignored.
    pub fails_closed: bool,
    /// A policy that accepts or denies each HTTP request, and so cannot work on a TCP port.
    pub checks_requests: bool,
    /// Whether the `rules` of the policy apply to gateways.
    pub at_gateway: GatewayRules,
    /// A policy that can affect a zone ingress. Ingress replicas, which run on exposed machines, get only such policies.
    pub reaches_ingress: bool,
    /// A destination of traffic (MeshService and its kin).
    pub is_destination: bool,
    /// Has a `status`.
    pub has_status: bool,
    /// May be created in the system namespace of Kubernetes only.
    pub system_namespace_only: bool,
    /// Whether a change of it can change which policies select a dataplane.
    pub affects_policy_matching: bool,
    /// Order in which a policy edits the Envoy configuration, low first; 0 for other kinds.
    pub order: u16,
    /// Its companion insight kind, empty when none.
    pub insight: &'static str,
    /// Its overview shape, empty when none.
    pub overview: &'static str,
    /// How its specs are decoded, defaulted and validated.
    pub codec: Codec,
}

/// A registered kind: a reference to its [`Descriptor`], equal and ordered by type name.
#[derive(Clone, Copy)]
pub struct Kind(pub &'static Descriptor);

impl Deref for Kind {
    type Target = Descriptor;
    fn deref(&self) -> &Descriptor {
        self.0
    }
}

impl PartialEq for Kind {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.0, other.0) || self.0.name == other.0.name
    }
}

impl Eq for Kind {}

impl PartialOrd for Kind {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Kind {
    fn cmp(&self, other: &Self) -> Ordering {
        if std::ptr::eq(self.0, other.0) { Ordering::Equal } else { self.0.name.cmp(other.0.name) }
    }
}

impl Hash for Kind {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.name.hash(state);
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name)
    }
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name)
    }
}
