//! Certificates of proxies: which one each proxy needs, and how they are issued.

mod admin_certificate;
mod certificate_cache;
mod certificate_request;
mod certificate_state;
mod issuer;

pub(crate) use admin_certificate::{AdminCertificate, is_admin_ca};
pub(crate) use certificate_request::{CertificateRequest, IdentityNeed, has_identity};
pub(crate) use certificate_state::{CertificateAction, CertificateState};
pub(crate) use issuer::{CertificateIssuer, IssuedCertificate};
