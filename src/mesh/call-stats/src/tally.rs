//! The counts of many calls.

use std::ops::Range;

use crate::cause::FailureCause;
use crate::status::{ResponseStatus, StatusClass};

/// The last latency class begins at about half an hour.
const LATENCY_CLASSES: u32 = 80;
/// Room for responses whose latencies differ by a factor of 60.
const USUAL_CLASSES: usize = 24;
/// The packed form has a status, or the class of a duration, in so many low bits of a varint, and its count above them.
pub(crate) const STATUS_BITS: u32 = 10;
const STATUS_COUNT_MAX: u64 = u64::MAX >> STATUS_BITS;
const COUNTERS: usize = 14;

/// What happened to some calls. It may come from a proxy, so no method relies on consistent values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallTally {
    /// HTTP requests that have ended, including those that failed.
    pub requests: u64,
    /// TCP connections that were opened, or failed to open.
    pub connections: u64,
    pub failures: Vec<FailureCount>,
    /// Responses of the application with the status 4xx, or a client error of gRPC. They are no failures.
    pub client_errors: u64,
    pub retries: u64,
    /// Attempts to connect that failed. A retry may have saved the call.
    pub failed_connects: u64,
    /// Requests without a response yet. Each counts once in [`crate::PENDING_INTERVAL_S`].
    pub waiting: u64,
    /// The same for responses that have begun.
    pub streaming: u64,
    /// TCP connections that ended without a byte from the server. Only the server knows whether it refused them.
    pub unanswered: u64,
    /// Requests whose client left before the response was due. They are no failures.
    pub cancelled: u64,
    /// Responses that have begun, and TCP connections with a request, whose server sent nothing for a whole
    /// [`crate::PENDING_INTERVAL_S`]. Each counts once in that interval.
    pub stalled: u64,
    /// Open TCP connections. Each counts once in [`crate::PENDING_INTERVAL_S`].
    pub open_connections: u64,
    /// The open TCP connections on which the server sent bytes in that interval.
    pub active_connections: u64,
    /// The bytes that the clients of TCP connections sent.
    pub client_bytes: u64,
    /// The bytes that their servers sent.
    pub server_bytes: u64,
    /// The responses of the application that were no success, by status.
    pub statuses: Vec<(ResponseStatus, u64)>,
    /// The class of the first item of `latencies`.
    pub first_latency_class: u32,
    /// Responses by the time until their first byte, in four classes for each power of two milliseconds.
    pub latencies: Vec<u64>,
    /// Responses that lasted much longer than until their first byte, by the latency class of their duration. One that has not
    /// ended counts once in [`crate::PENDING_INTERVAL_S`].
    pub durations: Vec<(u8, u64)>,
}

/// The calls that failed for one reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailureCount {
    pub cause: FailureCause,
    pub count: u64,
}

impl CallTally {
    /// The sum of some tallies.
    pub fn sum<'a>(tallies: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sum = Self::default();
        tallies.into_iter().for_each(|tally| sum.add(tally));
        sum
    }

    /// Grows with each call, and with each sample of an open one.
    pub(crate) fn rank(&self) -> u64 {
        self.counters().into_iter().fold(0, u64::saturating_add)
    }

    /// Their order is part of the packed form.
    pub(crate) fn counters(&self) -> [u64; COUNTERS] {
        [
            self.requests,
            self.connections,
            self.client_errors,
            self.retries,
            self.failed_connects,
            self.waiting,
            self.streaming,
            self.unanswered,
            self.cancelled,
            self.stalled,
            self.open_connections,
            self.active_connections,
            self.client_bytes,
            self.server_bytes,
        ]
    }

    #[inline]
    pub(crate) fn add_to_counter(&mut self, index: usize, count: u64) {
        let counter = match index {
            0 => &mut self.requests,
            1 => &mut self.connections,
            2 => &mut self.client_errors,
            3 => &mut self.retries,
            4 => &mut self.failed_connects,
            5 => &mut self.waiting,
            6 => &mut self.streaming,
            7 => &mut self.unanswered,
            8 => &mut self.cancelled,
            9 => &mut self.stalled,
            10 => &mut self.open_connections,
            11 => &mut self.active_connections,
            12 => &mut self.client_bytes,
            13 => &mut self.server_bytes,
            _ => return,
        };
        *counter = counter.saturating_add(count);
    }

    pub fn add(&mut self, other: &Self) {
        other.counters().into_iter().enumerate().for_each(|(index, count)| self.add_to_counter(index, count));
        other.failures.iter().for_each(|failure| self.add_failures(failure.cause, failure.count));
        other.statuses.iter().for_each(|(status, count)| self.add_statuses(*status, *count));
        other.latency_classes().for_each(|(class, count)| self.add_to_class(class, count));
        other.durations.iter().for_each(|(class, count)| self.add_to_duration_class((*class).into(), *count));
    }

    /// Removes a part of its calls, and all durations.
    pub fn subtract(&mut self, part: &Self) {
        let whole = std::mem::take(self);
        for (index, (all, removed)) in whole.counters().into_iter().zip(part.counters()).enumerate() {
            self.add_to_counter(index, all.saturating_sub(removed));
        }
        for &FailureCount { cause, count } in &whole.failures {
            self.add_failures(cause, count.saturating_sub(part.failed(|other| other == cause) as u64));
        }
        for &(status, count) in &whole.statuses {
            let removed = part.statuses.iter().find(|(other, _)| *other == status).map_or(0, |(_, count)| *count);
            self.add_statuses(status, count.saturating_sub(removed));
        }
        for (class, count) in whole.latency_classes() {
            let removed = part.latency_classes().find(|(other, _)| *other == class).unwrap_or_default().1;
            self.add_to_class(class, count.saturating_sub(removed));
        }
    }

    /// Marks so many of the calls as failed.
    pub fn add_failures(&mut self, cause: FailureCause, count: u64) {
        match self.failures.iter_mut().find(|failure| failure.cause == cause) {
            Some(failure) => failure.count = failure.count.saturating_add(count),
            None if count > 0 => self.failures.push(FailureCount { cause, count }),
            None => {}
        }
    }

    /// Records so many responses of the application with a status.
    pub fn add_statuses(&mut self, status: ResponseStatus, count: u64) {
        match self.statuses.iter_mut().find(|(known, _)| *known == status) {
            Some((_, sum)) => *sum = sum.saturating_add(count).min(STATUS_COUNT_MAX),
            None if count > 0 => self.statuses.push((status, count.min(STATUS_COUNT_MAX))),
            None => {}
        }
    }

    /// Records so many responses that began after `millis`.
    pub fn add_latencies(&mut self, millis: u64, count: u64) {
        self.add_to_class(classify_millis(millis), count);
    }

    /// Records a response that has lasted for `millis` so far.
    pub fn add_duration(&mut self, millis: u64) {
        self.add_to_duration_class(classify_millis(millis), 1);
    }

    pub(crate) fn add_to_duration_class(&mut self, class: u32, count: u64) {
        let class = class.min(LATENCY_CLASSES - 1) as u8;
        match self.durations.iter_mut().find(|(known, _)| *known == class) {
            Some((_, sum)) => *sum = sum.saturating_add(count).min(STATUS_COUNT_MAX),
            None if count > 0 => self.durations.push((class, count.min(STATUS_COUNT_MAX))),
            None => {}
        }
    }

    /// The responses that certainly began after a time in this range of milliseconds, and those that lasted so long.
    pub fn count_longer(&self, millis: &Range<f64>) -> [u64; 2] {
        let durations = self.durations.iter().map(|(class, count)| (u32::from(*class), *count));
        let sum_in_range = |classes: &mut dyn Iterator<Item = (u32, u64)>| {
            let within = classes.filter(|(class, _)| millis.contains(&lower_bound_ms(*class)));
            within.fold(0_u64, |sum, (_, count)| sum.saturating_add(count))
        };
        [sum_in_range(&mut self.latency_classes()), sum_in_range(&mut { durations })]
    }

    #[inline]
    pub(crate) fn add_to_class(&mut self, class: u32, count: u64) {
        match self.latencies.get_mut(class.wrapping_sub(self.first_latency_class) as usize) {
            Some(own) => *own = own.saturating_add(count),
            None if count > 0 => self.add_class(class.min(LATENCY_CLASSES - 1), count),
            None => {}
        }
    }

    fn add_class(&mut self, class: u32, count: u64) {
        if self.latencies.is_empty() {
            self.latencies.reserve(USUAL_CLASSES);
            self.first_latency_class = class;
        } else if class < self.first_latency_class {
            self.latencies.splice(..0, (class..self.first_latency_class).map(|_| 0));
            self.first_latency_class = class;
        }
        let index = (class - self.first_latency_class) as usize;
        if index >= self.latencies.len() {
            self.latencies.resize(index + 1, 0);
        }
        self.latencies[index] = self.latencies[index].saturating_add(count);
    }

    pub(crate) fn latency_classes(&self) -> impl DoubleEndedIterator<Item = (u32, u64)> {
        let used = self.latencies.iter().enumerate().filter(|(_, count)| **count > 0);
        used.map(|(index, count)| (self.first_latency_class + index as u32, *count))
    }

    /// The times until responses began, in seconds and to about a fifth, each with the number of such responses.
    pub fn iter_latencies(&self) -> impl Iterator<Item = (f64, u64)> {
        self.latency_classes()
            .map(|(class, count)| ((lower_bound_ms(class) + lower_bound_ms(class + 1)) / 2000.0, count))
    }

    /// Requests and connections.
    pub fn calls(&self) -> f64 {
        self.requests as f64 + self.connections as f64
    }

    /// The calls that failed with one of these causes.
    pub fn failed(&self, is_meant: impl Fn(FailureCause) -> bool) -> f64 {
        self.failures.iter().filter(|it| is_meant(it.cause)).fold(0.0, |sum, it| sum + it.count as f64)
    }

    /// The most frequent of these causes.
    pub fn main_cause(&self, is_meant: impl Fn(FailureCause) -> bool) -> Option<FailureCause> {
        self.failures.iter().filter(|it| is_meant(it.cause)).max_by_key(|it| it.count).map(|it| it.cause)
    }

    /// The most frequent status of a class.
    pub fn main_status(&self, class: StatusClass) -> Option<ResponseStatus> {
        let of_class = self.statuses.iter().filter(|(status, _)| status.class() == class);
        of_class.max_by_key(|(_, count)| *count).map(|(status, _)| *status)
    }

    /// Calls, and the intervals in which responses and TCP connections made progress.
    pub fn activity(&self) -> f64 {
        self.calls() + self.active_connections as f64 + self.streaming.saturating_sub(self.stalled) as f64
    }

    /// The responses of servers that took at least about this long.
    pub fn responses_after(&self, millis: f64) -> f64 {
        let slower = self.latency_classes().rev().take_while(|(class, _)| lower_bound_ms(class + 1) > millis);
        slower.fold(0.0, |sum, (_, count)| sum + count as f64)
    }

    /// The responses of servers, with any status.
    pub fn responses(&self) -> f64 {
        self.latencies.iter().fold(0, |sum, count| count.saturating_add(sum)) as f64
    }

    /// The milliseconds within which this share of the responses began, to about a fifth. `None` without responses.
    pub fn latency_ms(&self, share: f64) -> Option<f64> {
        let mut rest = self.responses() * share;
        for (class, count) in self.latency_classes() {
            if rest <= count as f64 {
                let lower = lower_bound_ms(class);
                let upper = lower_bound_ms(class + 1);
                return Some(lower + (upper - lower) * rest / count as f64);
            }
            rest -= count as f64;
        }
        None
    }
}

fn classify_millis(millis: u64) -> u32 {
    let shift = millis.max(4).ilog2() - 2;
    4 * shift + (millis >> shift) as u32
}

fn lower_bound_ms(class: u32) -> f64 {
    let shift = (class / 4).saturating_sub(1);
    f64::from((class - 4 * shift) << shift)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn with_latencies(latencies: &[u64]) -> CallTally {
        let mut tally = CallTally::default();
        latencies.iter().for_each(|millis| tally.add_latencies(*millis, 1));
        tally
    }

    proptest! {
        #[test]
        fn merged_parts_have_the_median_of_the_whole(mut all in prop::collection::vec(0..100_000_u64, 21), cut in 0..21_usize) {
            let merged = CallTally::sum(&[with_latencies(&all[..cut]), with_latencies(&all[cut..])]);
            prop_assert_eq!(&merged, &with_latencies(&all));
            all.sort_unstable();
            let exact = all[10] as f64;
            let estimate = merged.latency_ms(0.5).unwrap();
            prop_assert!((estimate - exact).abs() <= 1.0 + exact / 4.0, "{estimate} for {exact}");
        }
    }
}
