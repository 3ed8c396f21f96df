//! Authenticates a zone by the name and the token in the headers of its gRPC calls.

use std::sync::Arc;

use actors::Lockout;
use identity::token::KeyRing;
use model::names;
use server::limits::OpenCalls;
use store::State;
use tonic::metadata::MetadataMap;

use super::credential::{ZoneCredential, ZoneTokenKeys, check};
use super::error::ZoneRefused;

/// The gRPC header that contains the name of the zone.
const CLIENT_ID: &str = "client-id";

/// How zones must authenticate (`multizone.global.kds.auth.type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneAuthentication {
    /// Each zone must send a token that was issued for its name.
    ZoneToken,
    /// No authentication: any client that reaches the port can claim to be any zone. Zones that run Kuma 2 need this.
    None,
}

impl ZoneRefused {
    /// If the call was rejected because its token is missing or unacceptable, returns the zone's name and the cause. The caller
    /// records both, so that operators can see which zones are locked out.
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
        check(&zone, token.as_deref(), keys, state, clock::now())?;
        // Open calls are counted per token. An attacker with a stolen token therefore cannot lock out the zone by using up the
        // call limit, once the zone has a new token.
        let holder = format!("{zone} {}", token.as_deref().map(identity::token::token_id).unwrap_or_default());
        let call = calls.open(&holder).ok_or_else(|| ZoneRefused::TooManyCalls { zone: zone.clone() })?;
        Ok(ZoneCredential { zone, keys: keys.clone(), token, _call: Arc::new(call), _stream: None })
    }
}

/// Returns the token from the `authorization` header. The `Bearer` prefix is optional.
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
                let token = issue(&claims, SignedDuration::from_hours(1), &key, clock::now()).unwrap();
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
