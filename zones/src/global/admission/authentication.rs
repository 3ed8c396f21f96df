//! Authenticates a zone by the name and the token in the headers of its gRPC calls.

use std::sync::Arc;

use actors::Lockout;
use identity::token::{KeyRing, TokenError};
use jiff::Timestamp;
use model::names;
use server::limits::OpenCalls;
use store::State;
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::credential::{ZoneCredential, ZoneTokenKeys, check};

/// The gRPC header that holds the name of the zone.
const CLIENT_ID: &str = "client-id";

/// How zones must authenticate (`multizone.global.kds.auth.type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneAuthentication {
    /// Each zone must send a token that was issued for its name.
    ZoneToken,
    /// No authentication: any client that reaches the port can claim to be any zone. Zones that run Kuma 2 need this.
    None,
}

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
    /// The zone has more open calls than a control plane needs.
    #[error("zone {zone:?} has too many open calls")]
    TooManyCalls {
        /// Name of the zone.
        zone: String,
    },
    /// The zone runs a release of Kuma before 2.6, whose copies have no hash in their names and could collide.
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

impl ZoneRefused {
    /// If the call was rejected because of the token in `headers`, returns the zone and the cause to report as a lockout.
    pub(crate) fn lockout(&self, state: &State, headers: &MetadataMap) -> Option<(&str, Lockout)> {
        match self {
            Self::WithoutToken { zone } => Some((zone, Lockout::Anonymous("it sends no zone token"))),
            Self::BadToken { zone, cause } => {
                Some((zone, Lockout::for_token(state, &KeyRing::Zone, token(headers)?, cause)))
            }
            Self::TokenOfOther { zone, .. } | Self::OtherScope { zone, .. } => {
                Some((zone, Lockout::Authentic(self.to_string())))
            }
            Self::Nameless
            | Self::BadName(_)
            | Self::TooManyCalls { .. }
            | Self::TooOld { .. }
            | Self::NameTaken { .. } => None,
        }
    }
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

impl ZoneAuthentication {
    /// Authenticates the call that has these headers. If a token is sent, it must be valid even when none is required.
    pub(crate) fn admit(
        self,
        headers: &MetadataMap,
        keys: &ZoneTokenKeys,
        state: &State,
        calls: &OpenCalls,
    ) -> Result<ZoneCredential, ZoneRefused> {
        let zone = headers.get(CLIENT_ID).and_then(|value| value.to_str().ok()).filter(|zone| !zone.is_empty());
        let zone = zone.ok_or(ZoneRefused::Nameless)?.to_owned();
        let violations = names::dns_1035_label(&zone);
        if !violations.is_empty() {
            return Err(ZoneRefused::BadName(violations.join("; ")));
        }
        let token = token(headers).map(str::to_owned);
        if token.is_none() && self == Self::ZoneToken {
            return Err(ZoneRefused::WithoutToken { zone });
        }
        check(&zone, token.as_deref(), keys, state, Timestamp::now())?;
        // Calls are counted per token, so that a stolen token cannot use up the limit of its replacement.
        let holder = format!("{zone} {}", token.as_deref().map(identity::token::token_id).unwrap_or_default());
        let call = calls.open(&holder).ok_or_else(|| ZoneRefused::TooManyCalls { zone: zone.clone() })?;
        Ok(ZoneCredential { zone, keys: keys.clone(), token, _call: Arc::new(call), _stream: None })
    }
}

/// The token in the header `authorization`, with or without `Bearer`.
fn token(headers: &MetadataMap) -> Option<&str> {
    let value = headers.get("authorization")?.to_str().ok()?;
    Some(value.strip_prefix("Bearer ").unwrap_or(value)).filter(|token| !token.is_empty())
}

#[cfg(test)]
mod tests {
    use identity::RsaPrivateKey;
    use identity::token::{SigningKey, ZoneClaims, issue, secret_spec};
    use jiff::SignedDuration;
    use model::{Labels, Spec};
    use store::{MemoryStore, Store, Txn};

    use super::*;

    #[tokio::test]
    async fn a_zone_needs_a_token_with_its_name_for_its_control_plane() {
        let key = SigningKey { id: "1".to_owned(), key: RsaPrivateKey::generate().unwrap() };
        let secret = Spec::from_typed(secret_spec(key.key.to_pem().unwrap().as_bytes())).unwrap();
        let store = MemoryStore::new();
        store.commit(Txn::new().put(KeyRing::Zone.secret("1"), Labels::new(), secret)).await.unwrap();
        let admit = |authentication: ZoneAuthentication, zone: &str, token: Option<(&str, &[&str])>| {
            let mut headers = MetadataMap::new();
            headers.insert(CLIENT_ID, zone.parse().unwrap());
            if let Some((of, scopes)) = token {
                let scopes = scopes.iter().map(|scope| (*scope).to_owned()).collect();
                let claims = ZoneClaims { zone: of.to_owned(), scope: Some(scopes) };
                let token = issue(&claims, SignedDuration::from_hours(1), &key, Timestamp::now()).unwrap();
                headers.insert("authorization", format!("Bearer {token}").parse().unwrap());
            }
            let admitted =
                authentication.admit(&headers, &ZoneTokenKeys::default(), &store.snapshot(), &OpenCalls::at_most(1));
            admitted.map(|credential| credential.zone).map_err(|refused| refused.to_string())
        };
        for authentication in [ZoneAuthentication::ZoneToken, ZoneAuthentication::None] {
            for scopes in [&[][..], &["cp"], &["ingress", "cp"]] {
                assert_eq!(admit(authentication, "east", Some(("east", scopes))), Ok("east".to_owned()));
            }
            for (zone, token, reason) in [
                ("east", Some(("west", &[][..])), "that of zone \"west\", not of zone \"east\""),
                ("east", Some(("", &[])), "that of zone \"\", not of zone \"east\""),
                (
                    "east",
                    Some(("east", &["ingress", "egress"])),
                    "is for ingress, egress, and not for its control plane",
                ),
                ("East 1", None, "multizone.zone.name: "),
            ] {
                let refused = admit(authentication, zone, token).unwrap_err();
                assert!(refused.contains(reason), "{refused}");
            }
        }
        assert!(admit(ZoneAuthentication::ZoneToken, "east", None).unwrap_err().contains("sent no zone token"));
        assert!(admit(ZoneAuthentication::None, "east", None).is_ok());
    }
}
