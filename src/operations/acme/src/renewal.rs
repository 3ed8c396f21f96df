//! Asks the CA when to renew a certificate (RFC 9773). It names an earlier time before it revokes one.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use identity::gateway_certificate::GatewayCertificate;
use instant_acme::CertificateIdentifier;
use model::Timestamp;
use model::kinds::mesh_gateway::AcmeIssuer;
use serde::Deserialize;
use tokio::time::Instant;

use crate::error::OrderError;
use crate::transport::AcmeTransport;

/// The pause between questions unless the CA names one, and the limits for that.
const ASK_PAUSE: Duration = Duration::from_hours(6);
const ASK_PAUSE_MIN: Duration = Duration::from_mins(1);
const ASK_PAUSE_MAX: Duration = Duration::from_hours(24);

/// The last answer about one certificate.
pub(crate) struct RenewalAdvice {
    pub(crate) certificate: CertificateIdentifier<'static>,
    /// `None` if the CA has not named a time.
    pub(crate) renew_at: Option<Timestamp>,
    ask_again: Instant,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Directory {
    renewal_info: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RenewalInfo {
    suggested_window: Window,
}

#[derive(Deserialize)]
struct Window {
    start: Timestamp,
    end: Timestamp,
}

impl RenewalAdvice {
    /// `last`, or a new answer if that is due or about another certificate. `None` for a certificate without an identifier.
    pub(crate) async fn refresh(last: Option<Self>, issuer: &AcmeIssuer, own: &GatewayCertificate) -> Option<Self> {
        let chain = pem_blocks::read_certificates(&own.chain_pem).ok()?;
        let certificate = CertificateIdentifier::try_from(chain.first()?).ok()?.into_owned();
        let last = last.filter(|last| last.certificate == certificate);
        if last.as_ref().is_some_and(|last| Instant::now() < last.ask_again) {
            return last;
        }
        let answer = ask(issuer, &certificate).await.unwrap_or_else(|error| {
            tracing::info!(error = error.describe(), "the CA does not say when to renew a certificate");
            None
        });
        let advised =
            answer.as_ref().and_then(|(window, _)| choose_time(window, own.not_before..own.not_after, &certificate));
        let pause = answer.and_then(|(_, asked)| asked).unwrap_or(ASK_PAUSE).clamp(ASK_PAUSE_MIN, ASK_PAUSE_MAX);
        let renew_at = advised.or(last.and_then(|last| last.renew_at));
        Some(Self { certificate, renew_at, ask_again: Instant::now() + pause })
    }
}

/// The window and `Retry-After`; `None` if the CA has no such information.
async fn ask(
    issuer: &AcmeIssuer,
    certificate: &CertificateIdentifier<'_>,
) -> Result<Option<(Window, Option<Duration>)>, OrderError> {
    let transport = AcmeTransport::new(issuer)?;
    let Some(url) = transport.get::<Directory>(issuer.directory()).await?.renewal_info else { return Ok(None) };
    let info: RenewalInfo = transport.get(&format!("{url}/{certificate}")).await?;
    Ok(Some((info.suggested_window, transport.read_retry_after())))
}

/// A time in the window that differs by certificate. A faulty CA can cause neither an expiry nor one order after another.
fn choose_time(window: &Window, valid: std::ops::Range<Timestamp>, certificate: &impl ToString) -> Option<Timestamp> {
    let mut hasher = DefaultHasher::new();
    certificate.to_string().hash(&mut hasher);
    let length = Some(window.end.duration_since(window.start)).filter(|length| length.is_positive())?;
    let chosen = window.start.checked_add(length / 1000 * (hasher.finish() % 1000) as i32).ok()?;
    let lifetime = valid.end.duration_since(valid.start);
    Some(chosen.max(valid.start.checked_add(lifetime / 100).ok()?).min(valid.end.checked_sub(lifetime / 10).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_is_in_the_window_and_well_within_the_lifetime() {
        let day = |day: i64| Timestamp::from_second(day * 86_400).unwrap();
        for ((start, end), expected) in
            [((58, 60), Some(58..=60)), ((-9, -8), Some(1..=1)), ((200, 201), Some(90..=90)), ((60, 58), None)]
        {
            let chosen = choose_time(&Window { start: day(start), end: day(end) }, day(0)..day(100), &"id");
            assert_eq!(chosen.is_some(), expected.is_some());
            assert!(chosen.zip(expected).is_none_or(|(time, days)| days.contains(&(time.as_second() / 86_400))));
        }
    }
}
