//! Verifies the tokens with which machines join. Their issuers come from join tokens, and not from the settings.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use identity::client_tls::Trust;
use identity::token::{PlatformIdentity, PlatformRequirement, short_hash};
use jiff::Timestamp;
use model::Violations;
use tokio::task::JoinHandle;

use crate::claims::ClaimRules;
use crate::error::{OidcTokenError, ProviderError};
use crate::issuer::Issuer;
use crate::jwt::Jwt;
use crate::key_cache::KeyCache;
use crate::provider::{ISSUER_URL_REMEDY, ProviderClient, is_issuer_url};

/// How long the keys of an issuer are kept current after a machine has first needed them.
const CACHE_LIFETIME: Duration = Duration::from_hours(1);

/// A valid token of a platform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedPlatformToken {
    pub identity: PlatformIdentity,
    /// All claims that are strings, because another join token can identify machines by another one. Dots lead into nested claims.
    pub claims: BTreeMap<String, String>,
    /// A hash of the signed text. The signature is left out, because anybody can derive a second valid one from an ECDSA signature.
    pub fingerprint: String,
    pub expires: Timestamp,
}

impl VerifiedPlatformToken {
    /// Whether the token belongs to this machine.
    pub fn identifies(&self, machine: &PlatformIdentity) -> bool {
        machine.issuer == self.identity.issuer && self.claims.get(&machine.claim) == Some(&machine.id)
    }
}

/// Fetches the keys of platforms when they are needed. The default has none yet.
#[derive(Debug, Default)]
pub struct PlatformVerifier {
    issuers: Mutex<BTreeMap<PlatformRequirement, CachedIssuer>>,
}

#[derive(Debug)]
struct CachedIssuer {
    issuer: Arc<Issuer>,
    /// Fetches its keys for [`CACHE_LIFETIME`].
    task: JoinHandle<()>,
}

impl PlatformVerifier {
    /// Checks the fields of a requirement, and that its issuer publishes keys.
    pub async fn check_requirement(&self, requirement: &PlatformRequirement) -> Violations {
        let mut violations = Violations::new();
        if !is_issuer_url(&requirement.issuer) {
            violations.add("platform.issuer", ISSUER_URL_REMEDY);
        }
        if requirement.required_claims.keys().all(|name| ["iss", "aud"].contains(&name.as_str())) {
            violations.add(
                "platform.requiredClaims",
                "name a claim that only these machines have, with --claim; anybody can get a token from a public issuer",
            );
        }
        if requirement.machine_claim.is_empty() {
            violations.add("platform.machineClaim", "name the claim that identifies one machine, such as sub");
        }
        if violations.is_empty() {
            let fetch_keys = async {
                let provider = build_client(requirement)?;
                provider.fetch_keys(&provider.discover().await?.jwks_uri).await
            };
            if let Err(error) = fetch_keys.await {
                violations.add("platform.issuer", error.to_string());
            }
        }
        violations
    }

    /// Validates a token. If its key is unknown, this waits a few seconds for the current keys of the issuer.
    ///
    /// # Errors
    /// The first check that fails.
    pub async fn verify(
        &self,
        requirement: &PlatformRequirement,
        token: &str,
    ) -> Result<VerifiedPlatformToken, OidcTokenError> {
        let issuer = self.find_or_start(requirement)?;
        let parse = || {
            let token = Jwt::parse(token).ok_or(OidcTokenError::Malformed)?;
            Issuer::select([&*issuer].into_iter(), &token).map(|_| token)
        };
        // The parsed token is not kept during the wait, because it can need a hundred times its size.
        let lacks_key = issuer.lacks_key_for(&parse()?);
        if lacks_key {
            issuer.cache.refresh(Duration::ZERO).await;
        }
        let token = parse()?;
        let verified = issuer.verify(&token, clock::now())?;
        Ok(VerifiedPlatformToken {
            identity: PlatformIdentity {
                issuer: requirement.issuer.clone(),
                claim: requirement.machine_claim.clone(),
                id: verified.user.name,
            },
            claims: token.list_text_claims(),
            fingerprint: short_hash(token.signed),
            expires: verified.expires,
        })
    }

    fn find_or_start(&self, requirement: &PlatformRequirement) -> Result<Arc<Issuer>, ProviderError> {
        let mut issuers = self.issuers.lock().unwrap_or_else(PoisonError::into_inner);
        issuers.retain(|_, cached| !cached.task.is_finished());
        if let Some(cached) = issuers.get(requirement) {
            return Ok(Arc::clone(&cached.issuer));
        }
        let required = requirement.required_claims.iter().map(|(name, value)| (name.clone(), value.as_str().into()));
        let rules = ClaimRules {
            username_claim: requirement.machine_claim.clone(),
            username_prefix: String::new(),
            groups_claim: None,
            groups_prefix: String::new(),
            required: required.collect(),
        };
        let cache = KeyCache::new(build_client(requirement)?);
        let issuer = Arc::new(Issuer { audience: requirement.audience.clone(), rules, cache });
        let fetching = Arc::clone(&issuer);
        let task = tokio::spawn(async move {
            tokio::time::timeout(CACHE_LIFETIME, fetching.cache.run()).await.ok();
        });
        issuers.insert(requirement.clone(), CachedIssuer { issuer: Arc::clone(&issuer), task });
        Ok(issuer)
    }
}

fn build_client(requirement: &PlatformRequirement) -> Result<ProviderClient, ProviderError> {
    ProviderClient::new(&requirement.issuer, &requirement.ca_cert.clone().map_or(Trust::System, Trust::Pem))
}
