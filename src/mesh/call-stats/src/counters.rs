//! The calls since a replica has started, for Prometheus. Each proxy reports to one replica, so their sum has each call once.

use std::collections::HashMap;
use std::sync::Arc;

use crate::cause::FailureCause;
use crate::series::{OTHER_ROUTES, PASSTHROUGH, ReportedPort};
use crate::status::{ResponseStatus, StatusClass};
use crate::tally::CallTally;
use crate::timeline::{RETENTION_S, UnixSeconds};

/// Further callers of a replica count as [`OTHER_CALLERS`].
const CALLERS_MAX: usize = 50_000;
/// Further routes count as [`OTHER_ROUTES`]. Each has a histogram, so there are fewer.
const ROUTES_MAX: usize = 2000;
const OTHER_CALLERS: &str = "other";

/// Who has counted some calls to a port.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CallCounter {
    /// The proxies of a calling workload.
    Caller(Arc<str>),
    /// The instances, for one route; empty for the calls without one.
    Server(Arc<str>),
}

/// The sums of the counters that had calls in the last hour.
#[derive(Debug, Default)]
pub struct CallCounters {
    sums: HashMap<(Arc<ReportedPort>, CallCounter), (CallTally, UnixSeconds)>,
    /// The numbers of callers and of routes among them.
    sizes: [usize; 2],
}

impl CallCounter {
    fn index(&self) -> usize {
        usize::from(matches!(self, Self::Server(_)))
    }
}

impl CallCounters {
    /// All outside hosts count as one port.
    pub(crate) fn add(&mut self, now: UnixSeconds, port: &Arc<ReportedPort>, counter: CallCounter, tally: &CallTally) {
        let is_host = port.service == PASSTHROUGH && !port.section.is_empty();
        let port =
            if is_host { Arc::new(ReportedPort { section: "".into(), ..(**port).clone() }) } else { Arc::clone(port) };
        let mut key = (port, counter);
        let index = key.1.index();
        if self.sizes[index] >= [CALLERS_MAX, ROUTES_MAX][index] && !self.sums.contains_key(&key) {
            key.1 = match key.1 {
                CallCounter::Caller(_) => CallCounter::Caller(OTHER_CALLERS.into()),
                CallCounter::Server(route) if route.is_empty() => CallCounter::Server(route),
                CallCounter::Server(_) => CallCounter::Server(OTHER_ROUTES.into()),
            };
        }
        let (sum, last_report) = self.sums.entry(key).or_insert_with(|| {
            self.sizes[index] += 1;
            Default::default()
        });
        sum.add(tally);
        *last_report = now;
    }

    pub(crate) fn expire(&mut self, now: UnixSeconds) {
        for ((_, counter), _) in
            self.sums.extract_if(|_, (_, last_report)| now.saturating_sub(*last_report) > RETENTION_S)
        {
            self.sizes[counter.index()] -= 1;
        }
    }

    /// A copy, so that reports do not wait for a scrape.
    pub fn to_vec(&self) -> Vec<(Arc<ReportedPort>, CallCounter, CallTally)> {
        self.sums.iter().map(|((port, counter), (sum, _))| (Arc::clone(port), counter.clone(), sum.clone())).collect()
    }
}

impl CallTally {
    /// The calls that failed or got a client error, by their cause and by the status of the application.
    pub fn list_errors(&self) -> impl Iterator<Item = (FailureCause, Option<ResponseStatus>, u64)> {
        let of_application = self.statuses.iter().filter_map(|(status, count)| match status.class() {
            StatusClass::Redirect => None,
            StatusClass::ClientError => Some((FailureCause::ClientError, Some(*status), *count)),
            StatusClass::ServerError => Some((FailureCause::ApplicationError, Some(*status), *count)),
        });
        let others = self.failures.iter().filter(|it| it.cause != FailureCause::ApplicationError);
        of_application.chain(others.map(|it| (it.cause, None, it.count)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_series_is_bounded_and_no_call_is_lost() {
        let port = Arc::new(ReportedPort { service: "orders".to_owned(), section: "80".into(), mesh: "m".into() });
        let call = CallTally { requests: 1, ..CallTally::default() };
        let mut counters = CallCounters::default();
        for number in 0..2 * ROUTES_MAX {
            counters.add(10, &port, CallCounter::Server(format!("GET /{number}").into()), &call);
        }
        counters.add(20, &port, CallCounter::Caller("web".into()), &call);
        let all = counters.to_vec();
        assert_eq!(
            (all.len(), all.iter().map(|it| it.2.requests as usize).sum()),
            (ROUTES_MAX + 2, 2 * ROUTES_MAX + 1)
        );
        counters.expire(15 + RETENTION_S);
        counters.add(30, &port, CallCounter::Server("GET /new".into()), &call);
        assert!(counters.to_vec().iter().all(|(_, it, _)| *it != CallCounter::Server(OTHER_ROUTES.into())));
        assert_eq!(counters.to_vec().len(), 2);
    }

    #[test]
    fn each_error_has_one_cause() {
        let mut tally = CallTally::default();
        for (http, grpc, count) in [(302, 0, 1), (404, 0, 2), (200, 14, 3)] {
            tally.add_statuses(ResponseStatus::new(http, grpc).unwrap(), count);
        }
        tally.add_failures(FailureCause::ApplicationError, 3);
        tally.add_failures(FailureCause::Denied, 4);
        let describe = |(cause, status, count): (FailureCause, Option<ResponseStatus>, u64)| {
            format!("{count} {} {}", cause.label(), status.map(|it| it.to_string()).unwrap_or_default())
        };
        assert_eq!(
            Vec::from_iter(tally.list_errors().map(describe)),
            ["2 client error 404", "3 application error UNAVAILABLE", "4 denied "]
        );
    }
}
