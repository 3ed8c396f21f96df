//! The reasons for rejecting a zone, and their gRPC status codes.

use identity::token::TokenError;
use tonic::Status;

/// Why the connection of a zone is rejected.
#[derive(Debug, thiserror::Error)]
pub enum ZoneRefused {
    /// The call does not name its zone.
    #[error("\"client-id\" is not present in metadata")]
    Nameless,
    /// The name is not a valid zone name.
    #[error("multizone.zone.name: {0}")]
    BadName(String),
    /// The zone sent no token.
    #[error(
        "zone {zone:?} sent no zone token: create one on the global control plane with `kumactl generate zone-token \
         --zone {zone} --valid-for 720h` and name its file in multizone.zone.kds.auth.tokenPath of the zone. Zones of \
         Kuma 2 cannot send one: for them set multizone.global.kds.auth.type to none"
    )]
    WithoutToken {
        /// Name of the zone.
        zone: String,
    },
    /// The token is not valid.
    #[error("the zone token of zone {zone:?} is not valid: {cause}")]
    BadToken {
        /// Name of the zone.
        zone: String,
        cause: TokenError,
    },
    /// The token was issued for another zone.
    #[error("the zone token is that of zone {of:?}, not of zone {zone:?}")]
    TokenOfOther {
        /// Name of the zone.
        zone: String,
        /// The zone in the token.
        of: String,
    },
    /// The scopes of the token do not include the control plane.
    #[error(
        "the zone token of zone {zone:?} is for {scopes}, and not for its control plane: create one with --scope cp"
    )]
    OtherScope {
        /// Name of the zone.
        zone: String,
        /// The scopes in the token.
        scopes: String,
    },
    /// The zone has exceeded its limit of open gRPC calls.
    #[error("zone {zone:?} has too many open calls")]
    TooManyCalls {
        /// Name of the zone.
        zone: String,
    },
    /// The zone runs a release of Kuma before 2.6. These releases add no hash to the names of synchronized resources, so names
    /// from different zones could collide.
    #[error("zone {zone:?} runs a release of Kuma that is too old: upgrade it to 2.6 or newer")]
    TooOld {
        /// Name of the zone.
        zone: String,
    },
    /// A zone with the same name but a different store is already connected.
    #[error(
        "there is another zone {zone:?}, which is connected: give this one another name (multizone.zone.name), or \
         stop the other one first"
    )]
    NameTaken {
        /// Name of the zone.
        zone: String,
    },
}

impl From<ZoneRefused> for Status {
    fn from(refused: ZoneRefused) -> Self {
        let reason = server::limits::short_reason(&refused);
        match refused {
            ZoneRefused::Nameless | ZoneRefused::BadName(_) => Self::invalid_argument(reason),
            ZoneRefused::WithoutToken { .. } | ZoneRefused::BadToken { .. } => Self::unauthenticated(reason),
            ZoneRefused::TokenOfOther { .. } | ZoneRefused::OtherScope { .. } => Self::permission_denied(reason),
            ZoneRefused::TooManyCalls { .. } => Self::resource_exhausted(reason),
            ZoneRefused::TooOld { .. } => Self::failed_precondition(reason),
            ZoneRefused::NameTaken { .. } => Self::already_exists(reason),
        }
    }
}
