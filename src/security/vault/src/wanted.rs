//! The CA that a MeshIdentity asks for, compared with the one that it has and the one that Vault returns.

use crate::api::{IntermediateRequest, IssuerPath, SignedIntermediate, VaultIssuer};
use controllers::identities::intermediate_age::IntermediateAge;
use identity::BACKDATE;
use identity::x509::{
    Authority, CertificatePair, INTERMEDIATE_UNIT, Intermediate, constrained_anchor, first_certificate, validity_period,
};
use jiff::SignedDuration;
use model::Timestamp;
use model::kinds::mesh_identity::vault::VaultConfig;
use model::kinds::references::Material;

use crate::error::RenewalError;

/// It fits into Vault's default `max-lease-ttl` of 32 days.
const DEFAULT_LIFETIME: SignedDuration = SignedDuration::from_hours(720);
/// How far Vault backdates its own issuers.
const ISSUER_BACKDATE: SignedDuration = SignedDuration::from_secs(30);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WantedCa {
    pub(crate) issuer: IssuerPath,
    pub(crate) trust_domain: String,
    lifetime: SignedDuration,
}

impl WantedCa {
    pub(crate) fn new(config: &VaultConfig, mesh: &str, trust_domain: String) -> Self {
        let pki = config.pki.clone().unwrap_or_default();
        let issuer = IssuerPath {
            mount: pki.mount.unwrap_or_else(|| format!("kong-mesh-pki-{mesh}")),
            issuer: pki.issuer.unwrap_or_else(|| "default".to_owned()),
        };
        let lifetime = pki.intermediate_expiry.map_or(DEFAULT_LIFETIME, |it| SignedDuration::from_nanos(it.nanos));
        Self { issuer, trust_domain, lifetime }
    }

    /// Whether a CA can stay. `issuer_pem` is the certificate that would sign a new one.
    pub(crate) fn is_met_by(&self, ca: &Intermediate, issuer_pem: &str, now: Timestamp) -> bool {
        IntermediateAge::at(ca, now) == IntermediateAge::Fresh
            && ca.issuer == first_certificate(issuer_pem)
            && ca.trust_domain == self.trust_domain
            && self.has_lifetime_of(ca)
    }

    fn has_lifetime_of(&self, ca: &Intermediate) -> bool {
        (self.lifetime..self.lifetime + BACKDATE * 2).contains(&ca.expires.duration_since(ca.not_before))
    }

    pub(crate) fn build_request<'a>(
        &'a self,
        csr_pem: &'a str,
        issuer: &VaultIssuer,
        now: Timestamp,
    ) -> Result<IntermediateRequest<'a>, RenewalError> {
        let (start, end) = validity_period(&issuer.certificate).ok_or(RenewalError::Unusable)?;
        if end.duration_since(now) < self.lifetime {
            return Err(RenewalError::IssuerExpires(end));
        }
        Ok(IntermediateRequest {
            csr_pem,
            trust_domain: &self.trust_domain,
            organizational_unit: INTERMEDIATE_UNIT,
            lifetime: self.lifetime.unsigned_abs(),
            backdate: (now.duration_since(start) - ISSUER_BACKDATE).clamp(ISSUER_BACKDATE, BACKDATE).unsigned_abs(),
        })
    }

    /// Builds the chain of a new CA. Refuses one that proxies could not use, or that would be replaced again at once.
    pub(crate) fn accept(
        &self,
        signed: &SignedIntermediate,
        issuer: &VaultIssuer,
        key_pem: String,
        now: Timestamp,
    ) -> Result<CertificatePair, RenewalError> {
        let chain = [&signed.certificate, &signed.issuing_ca].into_iter().chain(issuer.ca_chain.iter().skip(1));
        let chain: Option<String> = chain.map(|pem| Material::Certificates.take(pem.as_bytes())).collect();
        let pair = CertificatePair { certificate_pem: chain.ok_or(RenewalError::Unusable)?, key_pem };
        let ca = Intermediate::parse(&pair.certificate_pem).ok_or(RenewalError::Unusable)?;
        if !self.has_lifetime_of(&ca) {
            return Err(RenewalError::Lifetime(ca.expires.duration_since(ca.not_before)));
        }
        if ca.not_before > now || IntermediateAge::at(&ca, now) != IntermediateAge::Fresh {
            return Err(RenewalError::Clock(ca.not_before));
        }
        let is_usable = self.is_met_by(&ca, &issuer.certificate, now)
            && Authority::load(&pair).is_ok()
            && constrained_anchor(&pair.certificate_pem, &self.trust_domain).is_some();
        if is_usable { Ok(pair) } else { Err(RenewalError::Unusable) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ca_is_replaced_after_a_third_of_its_lifetime_or_a_change() {
        const ISSUER: &str = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
        let day = |days: i64| Timestamp::from_second(days * 86_400).unwrap();
        let wanted = WantedCa::new(&VaultConfig::default(), "default", "east".to_owned());
        let issuer = first_certificate(ISSUER);
        let ca =
            Intermediate { trust_domain: "east".to_owned(), not_before: day(0) - BACKDATE, expires: day(30), issuer };
        for (ca, now, stays) in [
            (ca.clone(), 9, true),
            (ca.clone(), 10, false),
            (Intermediate { expires: day(60), ..ca.clone() }, 0, false),
            (Intermediate { expires: day(29), ..ca.clone() }, 0, false),
            (Intermediate { issuer: Some(vec![1]), ..ca.clone() }, 0, false),
            (Intermediate { trust_domain: "west".to_owned(), ..ca }, 0, false),
        ] {
            assert_eq!(wanted.is_met_by(&ca, ISSUER, day(now)), stays, "{ca:?} on day {now}");
        }
    }
}
