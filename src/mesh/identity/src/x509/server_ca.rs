//! The CA with which the replicas of a group issue their server certificates, and the stages of its rotation.
//!
//! A certificate from before the group had this CA is *inherited*. Clients trust only that certificate, and the key of its
//! issuer may be gone. So its replica serves it until the first rotation has given the clients a CA of the group.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::Timestamp;
use rustls_pki_types::DnsName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::authority::{Authority, CertificateSubject, cross_sign, generate_authority};
use super::inspect::{certificates, hosts_of, is_issued_by, issuer_name, leading_chain, validity_period};
use super::renewal::{RENEWED_BEFORE_END, YEAR};
use super::server::{KeyAlgorithm, issue_server};
use super::{CaUpdate, CertificatePair, X509Error, later};

/// The common name of these CAs, before the number of their rotation.
const NAME: &str = "Kuma control plane CA";
/// Certificates are replaced while clients run. That must not lock out those whose clock is hours behind.
const BACKDATED_S: i64 = 24 * 3600;
/// Retired CAs are sent to all clients. One that has missed so many keeps the older ones in its file.
const RETIRED_MAX: usize = 16;

/// What a rotation waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum CaStage {
    /// Clients add the new CA.
    Publish,
    /// Replicas change to certificates of the new CA.
    Switch,
    /// Clients remove the old CA.
    Retire,
    /// No rotation is in progress.
    Done,
}

/// A stage of one rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CaStep {
    /// How many rotations were started.
    pub rotation: u64,
    pub stage: CaStage,
}

/// What a replica has recorded about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServingReplica {
    /// The host at which other replicas reach it; `None` if it does not listen for them.
    pub host: Option<String>,
    /// The step that its certificate and its CA file follow.
    pub step: CaStep,
    /// Whether it serves an inherited certificate.
    pub inherited: bool,
}

/// The CA of a group, as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerCa {
    pub step: CaStep,
    /// Names and addresses that the certificates of all replicas have.
    pub names: BTreeSet<String>,
    /// By the id of the replica.
    pub replicas: BTreeMap<u64, ServingReplica>,
    /// Its last certificate is self-signed. After a rotation, a copy that the former CA has signed comes first: with it, a
    /// client that was offline can still connect and get the new CA.
    signer: CertificatePair,
    /// The successor, while it is published.
    next: Option<CertificatePair>,
    /// Trusted CAs without a key: those of inherited certificates, and the last signer.
    former: BTreeSet<String>,
    retired: Vec<String>,
}

impl ServerCa {
    /// Each handshake sends all names, and clients limit its size. Further names are refused.
    pub const NAMES_MAX: usize = 200;

    /// A new CA. It inherits the certificate that the replica has served so far.
    ///
    /// # Errors
    /// If the generator fails.
    pub fn generate(served: Option<&CertificatePair>, now: Timestamp) -> Result<Self, X509Error> {
        Ok(Self {
            step: CaStep { rotation: 0, stage: CaStage::Done },
            names: BTreeSet::new(),
            replicas: BTreeMap::new(),
            signer: generate_authority(CertificateSubject::Named(NAME), now)?,
            next: None,
            former: served.map(root).into_iter().collect(),
            retired: Vec::new(),
        })
    }

    /// A DNS name, wildcard or IP address as it stands in a certificate; `None` if it is none of these.
    pub fn name(text: &str) -> Option<String> {
        if let Ok(address) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
            return Some(address.to_string());
        }
        let name = text.trim_end_matches('.').to_ascii_lowercase();
        DnsName::try_from(name.strip_prefix("*.").unwrap_or(&name)).is_ok().then_some(name)
    }

    /// Whether the first certificate of a PEM text comes from the CA of any group.
    pub fn is_of_a_group(pem: &str) -> bool {
        issuer_name(pem).is_some_and(|name| name.starts_with(NAME))
    }

    /// Whether a replica must keep serving this certificate. If so, its issuer is added to the trusted CAs.
    pub fn inherit(&mut self, served: &CertificatePair) -> bool {
        let has_switched = self.step.rotation > u64::from(self.step.stage == CaStage::Publish);
        if !has_switched && !Self::is_of_a_group(&served.certificate_pem) {
            self.former.insert(root(served));
        }
        !has_switched && self.former.contains(&root(served))
    }

    /// The chain and key to serve, for `own_hosts` and the names of the group. `served` is kept while it is good.
    ///
    /// # Errors
    /// If the stored CA is damaged, or the generator fails.
    pub fn certificate(
        &self,
        served: Option<&CertificatePair>,
        own_hosts: &[String],
        algorithm: KeyAlgorithm,
        now: Timestamp,
    ) -> Result<CertificatePair, X509Error> {
        let of_replicas = self.replicas.values().filter_map(|replica| replica.host.as_ref());
        let hosts = own_hosts.iter().chain(&self.names).chain(of_replicas);
        let hosts: BTreeSet<_> = hosts.filter_map(|host| Self::name(host)).collect();
        let is_good = |CertificatePair { certificate_pem: pem, key_pem }: &&CertificatePair| {
            validity_period(pem).is_some_and(|(from, to)| from <= now && now.duration_until(to) > RENEWED_BEFORE_END)
                && hosts_of(pem) == hosts
                && key_pem.contains("BEGIN RSA") == (algorithm == KeyAlgorithm::Rsa)
                && is_issued_by(pem, &self.signer.certificate_pem)
        };
        if let Some(served) = served.filter(is_good) {
            let chain = certificates(&served.certificate_pem).take(1).chain([&*self.signer.certificate_pem]);
            return Ok(CertificatePair { certificate_pem: chain.collect(), key_pem: served.key_pem.clone() });
        }
        let hosts: Vec<_> = hosts.into_iter().collect();
        let from = later(now, -BACKDATED_S);
        issue_server(&Authority::load(&self.signer)?, &hosts, algorithm, from..later(from, YEAR.as_secs()))
    }

    /// The served certificate, followed by all CAs that clients should trust.
    pub fn bundle(&self, served: &CertificatePair) -> String {
        let mut bundle = leading_chain(&served.certificate_pem);
        if is_issued_by(&served.certificate_pem, &self.signer.certificate_pem) {
            // Some clients fail if they find the cross-signed copy among their CAs.
            bundle.truncate(1);
        }
        for ca in [&self.signer].into_iter().chain(&self.next).map(root).chain(self.former.iter().cloned()) {
            if !bundle.contains(&ca) {
                bundle.push(ca);
            }
        }
        bundle.concat()
    }

    /// What clients have to do in this step.
    pub fn update(&self) -> CaUpdate {
        let keeps_former = matches!(self.step.stage, CaStage::Publish | CaStage::Switch);
        CaUpdate {
            version: (self.step.rotation * 2).saturating_sub(u64::from(keeps_former)),
            newest: root(self.next.as_ref().unwrap_or(&self.signer)),
            former: self.former.iter().cloned().chain(self.next.as_ref().map(|_| root(&self.signer))).collect(),
            retired: self.retired.clone(),
        }
    }

    /// Goes to the next stage, or starts a rotation.
    ///
    /// # Errors
    /// If the stored CA is damaged, or the generator fails.
    pub fn advance(&mut self, now: Timestamp) -> Result<(), X509Error> {
        self.step.stage = match self.step.stage {
            CaStage::Done => {
                let name = format!("{NAME} {}", self.step.rotation + 1);
                let subject = CertificateSubject::Named(&name);
                let mut next = generate_authority(subject, now)?;
                let copy = cross_sign(&Authority::load(&self.signer)?, &Authority::load(&next)?, subject, now)?;
                next.certificate_pem.insert_str(0, &copy);
                self.next = Some(next);
                self.step.rotation += 1;
                CaStage::Publish
            }
            CaStage::Publish => {
                if let Some(next) = self.next.take() {
                    self.former.insert(root(&std::mem::replace(&mut self.signer, next)));
                }
                CaStage::Switch
            }
            CaStage::Switch => {
                self.retired.splice(0..0, std::mem::take(&mut self.former));
                self.retired.truncate(RETIRED_MAX);
                CaStage::Retire
            }
            CaStage::Retire => CaStage::Done,
        };
        Ok(())
    }
}

/// The last certificate of a chain.
fn root(pair: &CertificatePair) -> String {
    certificates(&pair.certificate_pem).last().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use rustls_pki_types::UnixTime;

    use super::*;
    use crate::client_tls::{Trust, server_verifier};
    use crate::x509::{GeneratedServer, Purpose, generate_for_hosts, generate_server};

    const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);

    fn issued(ca: &ServerCa, served: Option<&CertificatePair>, now: Timestamp) -> CertificatePair {
        ca.certificate(served, &["cp".to_owned()], KeyAlgorithm::P256, now).unwrap()
    }

    fn accepts(trusted: &str, served: &CertificatePair) -> bool {
        let chain = pem_blocks::read_certificates(&served.certificate_pem).unwrap();
        let at = UnixTime::since_unix_epoch(NOW.as_duration().unsigned_abs());
        let verifier = server_verifier(&Trust::Pem(trusted.to_owned())).unwrap();
        verifier.verify_server_cert(&chain[0], &chain[1..], &"cp".try_into().unwrap(), &[], at).is_ok()
    }

    #[test]
    fn a_rotation_keeps_clients_connected_and_ends_trust_in_the_old_certificate() {
        let hosts = &["cp".to_owned()];
        let algorithm = KeyAlgorithm::P256;
        let of_kuma = generate_for_hosts(hosts, Purpose::Server, algorithm, NOW).unwrap();
        let older = generate_server(GeneratedServer { common_name: "older", hosts, algorithm }, NOW).unwrap();
        let unrelated = format!("# other\n{}", ServerCa::generate(None, NOW).unwrap().update().newest);
        for inherited in [None, Some(of_kuma), Some(older)] {
            let mut ca = ServerCa::generate(None, NOW).unwrap();
            let first = inherited.clone().unwrap_or_else(|| issued(&ca, None, NOW));
            let mut served = first.clone();
            let mut file = format!("{unrelated}{}", first.certificate_pem);
            for _ in 0..4 {
                ca.advance(NOW).unwrap();
                if !ca.inherit(&served) {
                    served = issued(&ca, Some(&served), NOW);
                }
                assert!(accepts(&file, &served) && accepts(&ca.bundle(&served), &served), "{:?}", ca.step);
                assert_eq!(ca.update().applied_to(&unrelated), unrelated);
                file = ca.update().applied_to(&file);
            }
            assert_eq!(file, format!("{unrelated}{}", ca.update().newest));
            assert!(!ca.inherit(&first) && !accepts(&ca.bundle(&served), &first));
            assert_eq!(accepts(&first.certificate_pem, &served), inherited.is_none(), "a client that was offline");
        }
    }

    #[test]
    fn a_certificate_is_kept_until_it_is_old_or_its_names_change() {
        let mut ca = ServerCa::generate(None, NOW).unwrap();
        let first = issued(&ca, None, NOW);
        for (days, is_kept) in [(-2, false), (0, true), (240, true), (250, false)] {
            assert_eq!(issued(&ca, Some(&first), later(NOW, days * 24 * 3600)) == first, is_kept, "{days}");
        }
        ca.names.insert("lb".to_owned());
        assert!(hosts_of(&issued(&ca, Some(&first), NOW).certificate_pem).contains("lb"));
    }

    #[test]
    fn a_certificate_of_another_group_is_inherited_only_by_a_new_store() {
        let served = issued(&ServerCa::generate(None, NOW).unwrap(), None, NOW);
        assert!(ServerCa::generate(Some(&served), NOW).unwrap().inherit(&served));
        assert!(!ServerCa::generate(None, NOW).unwrap().inherit(&served));
    }

    #[test]
    fn names_are_hosts_without_a_port() {
        for (text, name) in
            [("CP.example.", Some("cp.example")), ("[0::1]", Some("::1")), ("cp:5678", None), ("", None)]
        {
            assert_eq!(ServerCa::name(text).as_deref(), name);
        }
    }
}
