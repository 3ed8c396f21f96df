//! The bodies for webhooks, and for the incoming webhooks of Slack: <https://api.slack.com/messaging/webhooks>.

use api_types::RecordedFinding;
use api_types::checks::CheckSeverity;
use serde::Serialize;

use super::announcements::{Incident, IncidentState};
use super::format::MessageFormat;

/// A message for people lists so many incidents, and so many effects of each.
const INCIDENTS_MAX: usize = 10;
const EFFECTS_MAX: usize = 3;

/// The body for a webhook. `docs/reference/findings.md` documents its fields.
#[derive(Serialize)]
pub(super) struct WebhookMessage<'a> {
    status: IncidentState,
    link: String,
    incidents: Vec<WebhookIncident<'a>>,
}

#[derive(Serialize)]
struct WebhookIncident<'a> {
    id: &'a str,
    summary: String,
    findings: &'a [&'a RecordedFinding],
}

#[derive(Serialize)]
pub(super) struct SlackMessage {
    text: String,
}

pub(super) fn to_webhook<'a>(
    status: IncidentState,
    incidents: &'a [Incident<'a>],
    format: &MessageFormat,
) -> WebhookMessage<'a> {
    let incidents = incidents.iter().map(|Incident { id, findings }| WebhookIncident {
        id,
        summary: findings.first().map(|root| root.summarize()).unwrap_or_default(),
        findings,
    });
    WebhookMessage { status, link: format.link(), incidents: incidents.collect() }
}

pub(super) fn to_slack(state: IncidentState, incidents: &[Incident<'_>], format: &MessageFormat) -> SlackMessage {
    let mut parts = Vec::from_iter(incidents.iter().take(INCIDENTS_MAX).filter_map(|it| describe_incident(state, it)));
    parts.extend((incidents.len() > INCIDENTS_MAX).then(|| format!("And {} more.", incidents.len() - INCIDENTS_MAX)));
    parts.push(format!("<{}|Show the findings>", format.link()));
    SlackMessage { text: parts.join("\n\n") }
}

fn describe_incident(state: IncidentState, Incident { findings, .. }: &Incident<'_>) -> Option<String> {
    let (root, effects) = findings.split_first()?;
    let place = [("mesh", &root.mesh), ("zone", &root.zone)].into_iter().filter(|(_, name)| !name.is_empty());
    let place = Vec::from_iter(place.map(|(kind, name)| format!("{kind} {name}"))).join(", ");
    let place = if place.is_empty() { "the global control plane".to_owned() } else { place };
    let mut lines = vec![root.summarize()];
    let title = if state == IncidentState::Resolved {
        let end = findings.iter().filter_map(|finding| finding.end).max().unwrap_or(root.start);
        lines.push(format!("It lasted from {} to {end}.", root.start));
        ":large_green_circle: *Resolved"
    } else {
        lines.extend(root.details.iter().map(ToString::to_string));
        lines.push(format!("Remedy: {}", root.remedy));
        lines.extend(effects.iter().take(EFFECTS_MAX).map(|effect| format!("Effect: {}", effect.summarize())));
        lines
            .extend((effects.len() > EFFECTS_MAX).then(|| format!("Further effects: {}", effects.len() - EFFECTS_MAX)));
        if root.severity == CheckSeverity::Error { ":red_circle: *Error" } else { ":large_yellow_circle: *Warning" }
    };
    let code = String::from_iter(root.code.chars().filter(char::is_ascii_alphanumeric));
    Some(format!("{title}: {code}*\n```\n{}\n{}\n```", escape(&format!("In {place}:")), escape(&lines.join("\n"))))
}

/// Paths and names come from clients, and must not become links or mentions such as `<!channel>`, or end their code block.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('`', "'")
}
