//! Chooses the code of a symptom, and with it the severity. An error pages somebody, so a symptom that a working application
//! can also have is a warning.

use api_types::checks::{CheckCode, codes};
use call_stats::FailureCause::{self, *};
use call_stats::{
    CURRENT_S, Episode, PASSTHROUGH, PENDING_INTERVAL_S, ReportedPort, ResponseStatus, SeriesSubject, StatusClass,
    Symptom,
};

use super::facts::ZoneSeries;
use super::problems::Search;

/// Calls have worked before if this share of them succeeded.
const WORKED_SHARE: f64 = 0.1;
/// With fewer earlier responses, a port may be one for streams.
const ANSWERED_MIN: f64 = 20.0;
/// Client errors and cancelled requests are an outage only from this share.
const OUTAGE_SHARE: f64 = 0.9;
/// A rate has collapsed if it is below this share of what it was.
const COLLAPSED_SHARE: f64 = 0.25;
/// A TCP server has stalled if it sends nothing for this long, while so many connections wait.
const SILENCE_S: u32 = 2 * PENDING_INTERVAL_S;
const STALLED_CONNECTIONS_MIN: u64 = 3;
/// The failures of an instance are hidden if callers have retried this share of them.
const RETRIED_SHARE: f64 = 0.8;
/// A backend must deny all requests of a gateway for this long. A shorter burst may come from a scanner.
const CUT_OFF_S: u32 = 10;

pub(super) const fn to_code(cause: FailureCause) -> CheckCode {
    match cause {
        ProxyError => codes::REFUSED_BY_PROXY,
        ApplicationError => codes::APPLICATION_ERRORS,
        ClientError => codes::ONLY_CLIENT_ERRORS,
        NameNotResolved => codes::NAME_NOT_RESOLVED,
        ApplicationDown => codes::APPLICATION_DOWN,
        NoConnection => codes::CANNOT_CONNECT,
        ConnectionReset => codes::CONNECTION_RESET,
        Tls => codes::TLS_HANDSHAKE_FAILED,
        Denied | Blocked => codes::CALLS_NEWLY_DENIED,
        NoRoute => codes::NO_ROUTE,
        NoInstance => codes::NO_INSTANCE,
        CircuitBreaker => codes::CIRCUIT_BREAKER_OPEN,
        RateLimit => codes::RATE_LIMITED,
        Timeout => codes::CALL_TIMEOUT,
        NoResponse => codes::NO_RESPONSE,
        WrongProtocol => codes::WRONG_PROTOCOL,
        InjectedFault => codes::FAULT_INJECTED,
        ProxyOverloaded => codes::PROXY_OVERLOADED,
        AuthorizationUnavailable => codes::AUTHORIZATION_UNAVAILABLE,
        AuthorizationSkipped => codes::AUTHORIZATION_SKIPPED,
    }
}

pub(super) fn has_worked(episode: &Episode) -> bool {
    episode.before.calls() * (1.0 - WORKED_SHARE) > episode.before.failed(|_| true)
}

impl Search<'_> {
    pub(super) fn judge_caller(&self, port: &ReportedPort, series: &ZoneSeries, episode: &Episode) -> CheckCode {
        let directory = self.facts.directory;
        let is_outside = port.service == PASSTHROUGH;
        // The hosts without a series of their own share one, so its calls that worked may have gone to other hosts.
        let is_mixed = is_outside && port.section.is_empty();
        // Only a whole workload has a past.
        let has_broken = matches!(series.subject, SeriesSubject::Caller(..))
            && has_worked(episode)
            && (!is_mixed || 2.0 * episode.recent.failed(|_| true) > episode.recent.calls());
        let is_unready =
            |series: &ZoneSeries| self.identify(port, series).and_then(|it| directory.is_ready(&it)) == Some(false);
        match episode.symptom {
            Symptom::Failing(Denied) if self.is_cut_off_gateway(series) => codes::GATEWAY_DENIED,
            Symptom::Failing(cause) if cause.is_denial() && !has_broken => codes::CALLS_DENIED,
            // A proxy reports the name only if it has resolved before.
            Symptom::Failing(NameNotResolved) if !is_mixed => codes::NAME_NOT_RESOLVED,
            Symptom::Failing(_) if is_outside && !has_broken => codes::PASSTHROUGH_FAILING,
            Symptom::Failing(NoInstance) if self.facts.ports[port].series.iter().any(is_unready) => {
                codes::HEALTH_CHECK_FAILED
            }
            // A zone egress has no endpoint for a host name that does not resolve.
            Symptom::Failing(NoInstance)
                if self.is_seen_by_servers(port, episode)
                    && !directory.list_external_hosts(&port.service).is_empty() =>
            {
                codes::NAME_NOT_RESOLVED
            }
            _ => self.judge_symptom(port, series, episode),
        }
    }

    pub(super) fn judge_endpoint(&self, port: &ReportedPort, series: &ZoneSeries, episode: &Episode) -> CheckCode {
        let is_own_report = matches!(series.subject, SeriesSubject::Instance(_));
        let is_retried =
            || self.count_retries(port) >= RETRIED_SHARE * episode.recent.failed(|cause| !cause.is_denial());
        match episode.symptom {
            Symptom::Failing(cause) if cause.is_denial() => codes::CALLS_DENIED,
            // Anybody who can reach the port can cause these.
            Symptom::Failing(Tls | WrongProtocol | ProxyError) if is_own_report => codes::CLIENTS_REFUSED,
            Symptom::Failing(_) if is_own_report && is_retried() => codes::RETRIES_HIDE_FAILURES,
            _ => self.judge_symptom(port, series, episode),
        }
    }

    fn count_retries(&self, port: &ReportedPort) -> f64 {
        let related = self.facts.directory.with_parents(&port.service);
        let series = related.flat_map(|service| self.facts.ports_of(service)).flat_map(|(_, facts)| &facts.series);
        series.filter(|it| it.subject == SeriesSubject::Sent).map(|it| self.facts.sum_current(it).retries as f64).sum()
    }

    /// `None` if the symptom says nothing about the route, or is normal for it.
    pub(super) fn judge_route(&self, port: &ReportedPort, series: &ZoneSeries, episode: &Episode) -> Option<CheckCode> {
        let status = episode.recent.main_status(StatusClass::ServerError);
        let is_problem = match episode.symptom {
            // Clients probe for optional methods, such as gRPC's health service.
            Symptom::Failing(ApplicationError) => {
                has_worked(episode) || !status.is_some_and(ResponseStatus::is_unimplemented)
            }
            // Long polls and streams may always end like this.
            Symptom::Failing(Timeout | NoResponse | ConnectionReset) => has_worked(episode),
            symptom => symptom == Symptom::ClientErrors,
        };
        is_problem.then(|| self.judge_symptom(port, series, episode))
    }

    pub(super) fn judge_symptom(&self, port: &ReportedPort, series: &ZoneSeries, episode: &Episode) -> CheckCode {
        let Episode { symptom, recent, before, .. } = episode;
        match symptom {
            Symptom::Failing(cause) => to_code(*cause),
            // A stream may get its first response only with its first message. It is an outage if responses came before.
            Symptom::Waiting if before.responses() >= ANSWERED_MIN && recent.waiting as f64 > recent.responses() => {
                codes::NO_RESPONSE
            }
            Symptom::Waiting => codes::CALLS_WAITING,
            Symptom::Cancelled if self.has_replaced_successes(episode) => codes::NO_RESPONSE,
            Symptom::Cancelled => codes::CALLS_CANCELLED,
            Symptom::Stalled | Symptom::Unanswered if self.ignores_clients(series, episode) => codes::SERVER_STALLED,
            Symptom::Stalled => codes::CALLS_STALLED,
            Symptom::Unanswered => codes::CONNECTIONS_UNANSWERED,
            Symptom::ClientErrors if self.rejects_requests(port, series, episode) => codes::ONLY_CLIENT_ERRORS,
            Symptom::ClientErrors => codes::CLIENT_ERRORS,
            Symptom::Unreachable => codes::RETRIES_HIDE_FAILURES,
            Symptom::Slow => codes::CALLS_SLOW,
            Symptom::Stopped => codes::CALLS_STOPPED,
        }
    }

    /// Whether the calls go on at about their earlier rate, and nearly none succeeds. A scanner or an impatient new client adds
    /// calls without removing the successful ones, and at night they are the majority only because the others are missing.
    fn has_replaced_successes(&self, episode: &Episode) -> bool {
        let recent = episode.count(&episode.recent);
        let recent_s = self.facts.clock.now.saturating_sub(episode.since).clamp(1, CURRENT_S);
        let expected = episode.before.calls() * f64::from(recent_s) / f64::from(episode.before_s.max(1));
        episode.before.calls() >= ANSWERED_MIN
            && recent.share() >= OUTAGE_SHARE
            && recent.bad >= COLLAPSED_SHARE * expected
            && recent.all - recent.bad < COLLAPSED_SHARE * expected
    }

    /// One caller or route may ask for things that do not exist. It is an outage if the client itself is refused, or if the
    /// whole service or instance has the symptom.
    fn rejects_requests(&self, port: &ReportedPort, series: &ZoneSeries, episode: &Episode) -> bool {
        let is_part = series.subject.workload().is_some() || series.subject.route().is_some();
        let status = episode.recent.main_status(StatusClass::ClientError);
        let mut totals = self.symptoms[port].iter().filter(|(series, _)| series.subject.is_total());
        self.has_replaced_successes(episode)
            && (!is_part
                || status.is_some_and(ResponseStatus::refuses_client)
                || totals.any(|(_, total)| total.symptom == episode.symptom && self.has_replaced_successes(total)))
    }

    /// Clients that wait in a blocking query send nothing more. Those of a hanging server reconnect or send further queries.
    fn ignores_clients(&self, series: &ZoneSeries, episode: &Episode) -> bool {
        let start = self.facts.clock.start_of(SILENCE_S);
        let latest = series.timeline.sum_since(start);
        episode.since < start
            && episode.before.activity() >= ANSWERED_MIN
            && latest.server_bytes == 0
            && latest.client_bytes > 0
            && (latest.stalled / u64::from(SILENCE_S / PENDING_INTERVAL_S)).saturating_add(latest.unanswered)
                >= STALLED_CONNECTIONS_MIN
    }

    fn is_seen_by_servers(&self, port: &ReportedPort, episode: &Episode) -> bool {
        let mut received = self.symptoms[port].iter().filter(|(series, _)| series.subject == SeriesSubject::Received);
        received.any(|(_, own)| own.symptom == episode.symptom)
    }

    /// Whether the caller is a gateway, and the server has denied all its latest requests.
    fn is_cut_off_gateway(&self, ZoneSeries { subject, timeline, .. }: &ZoneSeries) -> bool {
        let SeriesSubject::Caller(workload, _) = subject else { return false };
        let busy = timeline.0.iter().rev().filter(|it| it.tally.calls() > 0.0);
        let denied = Vec::from_iter(busy.take_while(|it| it.tally.failed(|cause| cause == Denied) >= it.tally.calls()));
        workload.services.iter().any(|service| self.facts.directory.is_gateway(service))
            && matches!(denied[..], [newest, .., oldest] if newest.start.saturating_sub(oldest.start) >= CUT_OFF_S)
    }
}
