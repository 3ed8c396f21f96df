//! MeshTLS: whether inbounds take plaintext, and which TLS the mesh speaks.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::registered::{SpecType, plain};
use super::rules::one_of;
use super::target_ref::{self, TargetRef};
use super::text_enum::text_enum;
use super::tls_version::{TlsVersion, TlsVersionRange};
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Sets whether proxies also accept plaintext, and which TLS versions and ciphers they use.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshTls {
    /// The proxies that the policy applies to: kind `Mesh` or `Dataplane`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for incoming traffic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<TlsRule>,
}

/// One rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TlsRule {
    /// The TLS settings.
    pub default: TlsConf,
}

text_enum! {
    /// Whether inbounds take plaintext.
    pub enum TlsMode {
        /// They do.
        Permissive = "Permissive",
        /// They do not.
        Strict = "Strict",
    }
}

text_enum! {
    /// Ciphers of TLS 1.2.
    pub enum TlsCipher {
        /// ECDHE-ECDSA with AES-128-GCM.
        EcdheEcdsaAes128GcmSha256 = "ECDHE-ECDSA-AES128-GCM-SHA256",
        /// ECDHE-ECDSA with AES-256-GCM.
        EcdheEcdsaAes256GcmSha384 = "ECDHE-ECDSA-AES256-GCM-SHA384",
        /// ECDHE-ECDSA with ChaCha20.
        EcdheEcdsaChacha20Poly1305 = "ECDHE-ECDSA-CHACHA20-POLY1305",
        /// ECDHE-RSA with AES-128-GCM.
        EcdheRsaAes128GcmSha256 = "ECDHE-RSA-AES128-GCM-SHA256",
        /// ECDHE-RSA with AES-256-GCM.
        EcdheRsaAes256GcmSha384 = "ECDHE-RSA-AES256-GCM-SHA384",
        /// ECDHE-RSA with ChaCha20.
        EcdheRsaChacha20Poly1305 = "ECDHE-RSA-CHACHA20-POLY1305",
    }
}

impl TlsCipher {
    /// Whether the server needs an RSA key for it. The others need an ECDSA key.
    pub fn needs_rsa(&self) -> bool {
        matches!(self, Self::EcdheRsaAes128GcmSha256 | Self::EcdheRsaAes256GcmSha384 | Self::EcdheRsaChacha20Poly1305)
    }
}

/// What inbounds take.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TlsConf {
    /// The allowed TLS versions.
    pub tls_version: Option<TlsVersionRange>,
    /// The allowed cipher suites of TLS 1.2.
    pub tls_ciphers: Option<Vec<TlsCipher>>,
    /// `Strict` accepts only mTLS. `Permissive` also accepts plaintext. Default: `Strict`.
    pub mode: Option<TlsMode>,
}

impl SpecType for MeshTls {
    derive_schema!(MeshTls);

    fn warnings(&self, _document: &crate::Document<'_>) -> Vec<String> {
        let ignores_ciphers = |conf: &TlsConf| {
            let max = conf.tls_version.as_ref().and_then(|range| range.max.as_ref());
            conf.tls_ciphers.is_some() && matches!(max, None | Some(TlsVersion::Auto | TlsVersion::Tls13))
        };
        let warning =
            "tlsCiphers has no effect on TLS 1.3, which proxies prefer; set tlsVersion.max to TLS12 to enforce it";
        self.rules.iter().any(|rule| ignores_ciphers(&rule.default)).then(|| warning.to_owned()).into_iter().collect()
    }

    fn check(&self, violations: &mut Violations) {
        let top = self.target_ref.as_ref();
        target_ref::check_top(violations, top, !self.rules.is_empty());
        target_ref::refuse_for_gateway(violations, self.target_ref.as_ref(), "spec.rules", "set tls in its listeners");
        for (i, rule) in self.rules.iter().enumerate() {
            violations.nest(&format!("spec.rules[{i}].default"), rule.default.violations(target_ref::is_mesh(top)));
        }
    }
}

impl TlsConf {
    /// `mesh_wide`: the policy is for the whole mesh, where alone versions and ciphers may stand.
    fn violations(&self, mesh_wide: bool) -> Violations {
        let mut violations = Violations::new();
        if self.mode.as_ref().is_some_and(|mode| !mode.is_known()) {
            violations.add("mode", one_of("mode", &["Strict", "Permissive"]));
        }
        let only_mesh_wide = |field: &str| format!("{field} can only be defined with top level targetRef kind: Mesh");
        if let Some(ciphers) = &self.tls_ciphers {
            if !mesh_wide {
                violations.add("tlsCiphers", only_mesh_wide("tlsCiphers"));
            }
            for _ in ciphers.iter().filter(|cipher| !cipher.is_known()) {
                violations.add("tlsCiphers", one_of("tlsCiphers", TlsCipher::TEXTS));
            }
        }
        if let Some(version) = &self.tls_version {
            if !mesh_wide {
                violations.add("tlsVersion", only_mesh_wide("tlsVersion"));
            }
            violations.nest("tlsVersion", version.violations());
        }
        violations
    }
}

pub(crate) const CODEC: Codec = plain::<MeshTls>();
