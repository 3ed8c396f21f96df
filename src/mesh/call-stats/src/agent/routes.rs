//! Groups the requests of one port into a bounded number of routes, such as `GET /orders/*/items`.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::line::CallLine;
use crate::series::OTHER_ROUTES;
use crate::tally::CallTally;
use crate::timeline::UptimeSeconds;

const ROUTES_MAX: usize = 50;
/// When so many routes share a parent, further segments below it are taken for names, and become `*`.
const SIBLINGS_MAX: usize = 16;
/// The rest of a longer path becomes `**`.
const SEGMENTS_MAX: usize = 4;
const SEGMENT_LEN_MAX: usize = 40;
/// A route without requests makes room for others after this time.
const IDLE_S: u32 = 900;

#[derive(Debug, Default)]
pub(super) struct RouteTable {
    routes: BTreeMap<String, Route>,
    /// The name of the current request's route. It is kept to avoid an allocation.
    name: String,
}

#[derive(Debug, Default)]
struct Route {
    /// The requests since the last report.
    tally: CallTally,
    last_request: UptimeSeconds,
}

impl RouteTable {
    /// Counts a request. Its route is added only if `exists`, so that scanners cannot fill the table.
    pub(super) fn count(
        &mut self,
        now: UptimeSeconds,
        line: &CallLine<'_>,
        exists: bool,
        change: impl Fn(&mut CallTally),
    ) {
        self.build_name(line, |_, _| false);
        if !self.routes.contains_key(&self.name) {
            self.build_name(line, Self::is_crowded);
            if !self.routes.contains_key(&self.name) {
                if !exists || self.routes.len() >= ROUTES_MAX {
                    OTHER_ROUTES.clone_into(&mut self.name);
                }
                self.routes.entry(self.name.clone()).or_default();
            }
        }
        if let Some(route) = self.routes.get_mut(&self.name) {
            route.last_request = now;
            change(&mut route.tally);
        }
    }

    /// `is_crowded` is asked for each segment, with the length of the name before it.
    fn build_name(&mut self, line: &CallLine<'_>, is_crowded: impl Fn(&Self, usize) -> bool) {
        self.name.clear();
        self.name.extend([line.method, " "]);
        let is_grpc = line.grpc_status.is_some();
        let mut segments = line.path.split(['?', '#', ';']).next().unwrap_or_default().split('/').skip(1);
        for segment in segments.by_ref().take(SEGMENTS_MAX) {
            self.name.push('/');
            let parent_len = self.name.len();
            self.name.push_str(segment);
            if !is_word(segment, is_grpc) || !is_grpc && is_crowded(self, parent_len) {
                self.name.replace_range(parent_len.., "*");
            }
        }
        if segments.next().is_some() {
            self.name.push_str("/**");
        }
    }

    /// Whether the last segment of the name is new, and its parent already has many others.
    fn is_crowded(&self, parent_len: usize) -> bool {
        let (parent, segment) = self.name.split_at(parent_len);
        let later = self.routes.range::<str, _>((Bound::Included(parent), Bound::Unbounded));
        let below = later.map_while(|(name, _)| name.strip_prefix(parent));
        let mut siblings = Vec::from_iter(below.filter_map(|rest| rest.split('/').next()));
        siblings.dedup();
        siblings.len() >= SIBLINGS_MAX && !siblings.contains(&segment)
    }

    /// The requests of each route since the last call.
    pub(super) fn take(&mut self, now: UptimeSeconds) -> impl Iterator<Item = (&str, CallTally)> {
        self.routes.retain(|_, route| route.tally.requests > 0 || now < route.last_request + IDLE_S);
        let used = self.routes.iter_mut().filter(|(_, route)| route.tally.requests > 0);
        used.map(|(name, route)| (name.as_str(), std::mem::take(&mut route.tally)))
    }
}

/// Whether a segment is a fixed part of a path, and not an identifier. `v1beta1` and `oauth2` are words.
fn is_word(segment: &str, is_grpc: bool) -> bool {
    if !segment.bytes().all(|letter| letter.is_ascii_alphanumeric() || b"-_.:".contains(&letter)) {
        return false;
    }
    if is_grpc {
        return segment.len() <= 2 * SEGMENT_LEN_MAX;
    }
    let digits = segment.bytes().filter(u8::is_ascii_digit).count();
    segment.len() <= SEGMENT_LEN_MAX && digits <= 2 && !segment.starts_with(|letter: char| letter.is_ascii_digit())
}
