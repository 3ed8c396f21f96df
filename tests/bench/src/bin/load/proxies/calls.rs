//! The reports of a busy proxy.

use call_stats::{CallReport, CallSide, CallTally, FailureCause, FailureSample, TargetCalls};

use crate::mesh::{Mesh, PORT, address, outbound};

/// How many of its services a proxy calls.
const DESTINATIONS: usize = 20;
/// The requests to each instance of each of them.
const LATENCIES_MS: [u64; 10] = [2, 3, 3, 4, 4, 5, 6, 8, 12, 30];

/// The proxy calls all instances of its destinations. One call in a hundred fails.
pub(crate) fn build_report(mesh: Mesh, pod: usize) -> CallReport {
    let cause = FailureCause::ApplicationError;
    let samples = [FailureSample {
        cause: cause.into(),
        method: "GET".into(),
        path: "/orders/1234".into(),
        status: 500,
        ..FailureSample::default()
    }];
    let count = |index: usize| {
        let mut tally = CallTally { requests: LATENCIES_MS.len() as u64, ..CallTally::default() };
        LATENCIES_MS.iter().for_each(|millis| tally.add_latencies(*millis, 1));
        tally.add_failures(cause, index.is_multiple_of(10).into());
        tally
    };
    let called = (0..mesh.services).filter(|service| mesh.reaches(pod, *service)).take(DESTINATIONS).map(|service| {
        let instances = (service..mesh.pods).step_by(mesh.services).zip(pod + pod / mesh.services..);
        let calls = instances.map(|(other, index)| (format!("{}:{PORT}", address(other)).parse().ok(), count(index)));
        TargetCalls::new(CallSide::Outbound, outbound(service), calls, &samples)
    });
    let tally = CallTally::sum(&Vec::from_iter((0..DESTINATIONS * 10).map(count)));
    let received = TargetCalls::new(CallSide::Inbound, PORT.to_string(), [(None, tally)], &samples);
    CallReport { targets: called.chain([received]).collect(), ..CallReport::default() }
}
