//! The proxies of each stage.

use std::collections::BTreeMap;

use crate::selection::{Candidate, StageSelection, ZoneCandidates};

/// Each proxy has its calls, and the one policy that applies to it.
pub(super) fn zone(proxies: &[(&str, u64, usize)]) -> ZoneCandidates {
    let candidate = |&(name, calls, policy): &(&str, u64, usize)| Candidate {
        name: name.into(),
        workload: name.split('-').next().unwrap().into(),
        calls,
        http: calls > 0,
        policies: [(policy, calls > 0)].into(),
        is_used: calls > 0,
    };
    ZoneCandidates {
        proxies: proxies.iter().map(candidate).collect(),
        policies: proxies.iter().map(|it| it.2).collect(),
        broken: Vec::new(),
    }
}

#[test]
fn stages_begin_with_a_busy_proxy_that_has_replicas_and_grow() {
    let east = zone(&[("batch-1", 0, 0), ("db-1", 9000, 0), ("web-1", 0, 0), ("web-2", 100, 0), ("web-3", 100, 0)]);
    let all = [("east", east), ("idle", zone(&[("web-9", 0, 0)])), ("west", zone(&[("api-1", 0, 1), ("api-2", 3, 1)]))];
    let zones = all.map(|(name, it)| (name.to_owned(), it)).into();
    let mut members = BTreeMap::new();
    for (size, untested, expected) in [
        ("1", &[][..], "1: east web-2"),
        ("10%", &[0], "1: east web-2"),
        ("25%", &[], "2: east db-1, web-2"),
        ("1", &[0, 1], "3: east db-1, web-2; west api-2"),
        ("zone", &[], "4: east db-1, web-2; west all proxies"),
        ("zone=idle", &[], "5: east db-1, web-2; idle all proxies; west all proxies"),
    ] {
        let selection = StageSelection { size: &size.parse().unwrap(), untested, is_covering: false };
        let [_, count] = selection.add_members(&mut members, &zones);
        let named = Vec::from_iter(members.iter().map(|(zone, own)| format!("{zone} {own}")));
        assert_eq!(format!("{count}: {}", named.join("; ")), expected, "{size}");
    }
}

#[test]
fn a_covering_stage_has_each_zone_and_each_workload_with_calls() {
    let east =
        zone(&[("batch-1", 0, 0), ("reports-1", 1, 0), ("reports-2", 1, 0), ("web-1", 900, 0), ("web-2", 900, 0)]);
    let all = [("east", east), ("idle", zone(&[("web-9", 0, 0)])), ("west", zone(&[("web-5", 9, 0), ("web-6", 9, 0)]))];
    let zones = all.map(|(name, it)| (name.to_owned(), it)).into();
    let mut members = BTreeMap::new();
    StageSelection { size: &"10%".parse().unwrap(), untested: &[], is_covering: true }
        .add_members(&mut members, &zones);
    let named = Vec::from_iter(members.iter().map(|(zone, own)| format!("{zone} {own}")));
    assert_eq!(named, ["east reports-1, web-1", "idle web-9", "west web-5"]);
}
