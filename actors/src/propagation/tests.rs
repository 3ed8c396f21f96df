//! Tests of individual propagation scenarios. The `model` module tests random interleavings of the same events.

mod model;

use std::sync::Arc;
use std::time::Duration;

use ::model::Key;
use store::Revision;
use tokio::time::Instant;
use xds::Touched;
use xds::session::{Rejection, RevisionRange};

use super::*;

fn step(revision: u64, touched: Touched) -> RevisionEffect {
    let changed = Key::new(::model::registry::MESH_TIMEOUT, "m", &revision.to_string());
    RevisionEffect { first: Revision(revision), revision: Revision(revision), touched, changed: [changed].into() }
}

fn some(names: &[&str]) -> Touched {
    match names {
        [] => Touched::None,
        names => Touched::Some(names.iter().map(|name| (*name).into()).collect()),
    }
}

fn changes(steps: Vec<RevisionEffect>) -> ViewChanges {
    let revision = steps.last().map_or(Revision(0), |step| step.revision);
    ViewChanges { steps, ..ViewChanges::new(revision) }
}

/// Creates subscribers with these names, each of which has acknowledged revision 1.
fn subscribers(names: &[&str]) -> Subscribers<()> {
    let mut subscribers = Subscribers::default();
    let anew = ViewChanges { snapshot_revision: Some(Revision(1)), ..ViewChanges::new(Revision(1)) };
    subscribers.publish(&anew, &anew.touched(), Instant::now(), |(), _| {});
    for name in names {
        assert!(subscribers.join((*name).into(), 1, (), Instant::now()));
        subscribers.answered(name, 1, Some(Revision(1)), None);
    }
    subscribers
}

fn touch(subscribers: &mut Subscribers<()>, revision: u64, names: &[&str]) {
    subscribers.publish(&changes(vec![step(revision, some(names))]), &some(names), Instant::now(), |(), _| {});
}

fn refusal(name: &str, spans: &[(u64, u64)]) -> RejectedResource {
    let spans = spans.iter().map(|(after, upto)| RevisionRange { after: *after, upto: *upto }).collect();
    let ty = xds::ResourceType::Cluster;
    let version = xds::ContentHash(1);
    let rejection = Rejection { ty, name: name.into(), version, message: "no".into(), spans };
    RejectedResource { rejection, causes: Arc::default() }
}

fn ask(subscribers: &Subscribers<()>, query: RevisionQuery<'_>) -> Propagation {
    let mut total = Propagation { folded: true, ..Propagation::default() };
    subscribers.propagation(&"m".into(), query, Instant::now(), &mut total);
    assert_eq!(total.concerned, total.acked + total.pending.len() + total.rejected.len(), "{total:?}");
    let is_settled = total.folded && (total.pending.is_empty() || !total.rejected.is_empty());
    assert_eq!(subscribers.is_settled(query), is_settled);
    total
}

/// For one revision: the number of proxies that ACKed, the names of the pending proxies, and the names of the rejecting proxies.
fn counts(subscribers: &Subscribers<()>, revision: u64) -> (usize, String, String) {
    let total = ask(subscribers, RevisionQuery::Exactly(&[Revision(revision)]));
    assert!(total.folded);
    let pending: Vec<_> = total.pending.iter().map(|p| p.name.to_string()).collect();
    let rejected: Vec<_> = total.rejected.iter().map(|p| p.name.to_string()).collect();
    (total.acked, pending.join(","), rejected.join(","))
}

fn is(acked: usize, pending: &str, refused: &str) -> (usize, String, String) {
    (acked, pending.to_owned(), refused.to_owned())
}

#[test]
fn revision_that_touches_nobody_is_everywhere_at_once() {
    let mut subscribers = subscribers(&["a", "b"]);
    touch(&mut subscribers, 5, &[]);
    assert_eq!(counts(&subscribers, 5), is(0, "", ""));
}

#[test]
fn revision_is_there_once_each_touched_proxy_answered() {
    let mut subscribers = subscribers(&["a", "b", "c"]);
    touch(&mut subscribers, 5, &["a", "b"]);
    assert_eq!(counts(&subscribers, 5), is(0, "a,b", ""));
    subscribers.answered("a", 1, Some(Revision(5)), None);
    assert_eq!(counts(&subscribers, 5), is(1, "b", ""));
    subscribers.answered("b", 1, Some(Revision(6)), None);
    assert_eq!(counts(&subscribers, 5), is(2, "", ""));
}

#[test]
fn several_revisions_concern_each_of_their_proxies_once_and_no_other() {
    let mut subscribers = subscribers(&["both", "early", "late", "other", "refusing"]);
    touch(&mut subscribers, 5, &["both", "early", "refusing"]);
    touch(&mut subscribers, 6, &["other"]);
    touch(&mut subscribers, 7, &["both", "late", "refusing"]);
    subscribers.answered("both", 1, Some(Revision(5)), None);
    subscribers.answered("late", 1, Some(Revision(7)), None);
    subscribers.answered("refusing", 1, Some(Revision(7)), Some([refusal("c", &[(4, 5)])].into()));
    let total = ask(&subscribers, RevisionQuery::Exactly(&[Revision(5), Revision(7)]));
    assert_eq!(Vec::from_iter(total.pending.iter().map(|it| &*it.name)), ["both", "early"]);
    assert_eq!((total.concerned, total.acked, &*total.rejected[0].name), (4, 1, "refusing"));
}

#[test]
fn additions_wait_from_the_first_one_on_and_leave_with_an_urgent_change() {
    let mut subscribers = subscribers(&["a", "b"]);
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let mut woken = 0;
    for (revision, urgent) in [(2, Touched::None), (3, Touched::None), (4, some(&["b"]))] {
        let added = ViewChanges {
            urgent,
            addition_delay: Duration::from_secs(5),
            ..changes(vec![step(revision, Touched::All)])
        };
        subscribers.publish(&added, &Touched::All, at(revision), |(), wakes| woken += usize::from(wakes));
    }
    assert_eq!(woken, 1);
    assert_eq!([6, 7, 8].map(|seconds| subscribers.take_deferred(at(seconds), ADDITION_INTERVAL).len()), [0, 1, 0]);
}

#[test]
fn revision_that_is_not_taken_in_is_not_everywhere() {
    let subscribers = subscribers(&["a"]);
    assert!(!ask(&subscribers, RevisionQuery::Exactly(&[Revision(2)])).folded);
}

#[test]
fn revisions_of_one_burst_concern_those_that_each_touches() {
    let mut subscribers = subscribers(&["a", "b"]);
    let burst = changes(vec![step(5, some(&["a"])), step(7, some(&["b"]))]);
    subscribers.publish(&burst, &burst.touched(), Instant::now(), |(), _| {});
    assert_eq!(counts(&subscribers, 5), is(0, "a", ""));
    assert_eq!(counts(&subscribers, 6), is(0, "", ""));
    assert_eq!(counts(&subscribers, 7), is(0, "b", ""));
    subscribers.answered("a", 1, Some(Revision(7)), None);
    assert_eq!(counts(&subscribers, 5), is(1, "", ""));
}

#[test]
fn answer_to_an_older_revision_leaves_the_newer_one_pending() {
    let mut subscribers = subscribers(&["a"]);
    touch(&mut subscribers, 5, &["a"]);
    touch(&mut subscribers, 9, &["a"]);
    subscribers.answered("a", 1, Some(Revision(5)), None);
    assert_eq!(counts(&subscribers, 5), is(1, "", ""));
    assert_eq!(counts(&subscribers, 7), is(0, "", ""));
    assert_eq!(counts(&subscribers, 9), is(0, "a", ""));
}

#[test]
fn refusal_of_one_revision_takes_nothing_from_the_others() {
    let mut subscribers = subscribers(&["a", "b"]);
    for revision in [5, 6, 7] {
        touch(&mut subscribers, revision, &["a", "b"]);
    }
    subscribers.answered("b", 1, Some(Revision(7)), None);
    subscribers.answered("a", 1, Some(Revision(7)), Some([refusal("c", &[(4, 5), (6, 7)])].into()));
    assert_eq!(counts(&subscribers, 5), is(1, "", "a"));
    assert_eq!(counts(&subscribers, 6), is(2, "", ""));
    assert_eq!(counts(&subscribers, 7), is(1, "", "a"));
    let all = ask(&subscribers, RevisionQuery::UpTo(Revision(7)));
    assert_eq!((all.concerned, all.acked, all.rejected.len()), (2, 1, 1));
    subscribers.answered("a", 1, Some(Revision(8)), Some([].into()));
    assert_eq!(counts(&subscribers, 5), is(2, "", ""));
}

#[test]
fn refusal_that_is_known_before_the_rest_is_answered_counts_at_once() {
    let mut subscribers = subscribers(&["a", "b"]);
    touch(&mut subscribers, 5, &["a", "b"]);
    subscribers.answered("a", 1, Some(Revision(1)), Some([refusal("c", &[(1, 5)])].into()));
    assert_eq!(counts(&subscribers, 5), is(0, "b", "a"));
}

#[test]
fn proxy_that_joins_later_is_concerned_by_what_was_before() {
    let mut subscribers = subscribers(&[]);
    touch(&mut subscribers, 5, &[]);
    subscribers.pass(Revision(6));
    subscribers.join("new".into(), 2, (), Instant::now());
    assert_eq!(counts(&subscribers, 3), is(0, "new", ""));
    subscribers.answered("new", 2, Some(Revision(5)), None);
    assert_eq!(counts(&subscribers, 3), is(1, "", ""));
    assert_eq!(counts(&subscribers, 6), is(1, "", ""), "there is no newer view than that of 5");
    touch(&mut subscribers, 7, &["new"]);
    assert_eq!(counts(&subscribers, 6), is(1, "", ""), "a later change does not make it pending again");
    assert_eq!(counts(&subscribers, 7), is(0, "new", ""));
}

#[test]
fn proxy_that_left_counts_no_more_and_starts_anew_when_it_is_back() {
    let mut subscribers = subscribers(&["a", "b"]);
    touch(&mut subscribers, 5, &["a", "b"]);
    subscribers.answered("a", 1, Some(Revision(5)), None);
    subscribers.leave("a", 1);
    subscribers.leave("b", 1);
    assert_eq!(counts(&subscribers, 5), is(0, "", ""));
    subscribers.join("a".into(), 2, (), Instant::now());
    assert_eq!(counts(&subscribers, 5), is(0, "a", ""));
    subscribers.answered("a", 1, Some(Revision(9)), None);
    assert_eq!(counts(&subscribers, 5), is(0, "a", ""), "that was its previous stream");
}

#[test]
fn silent_proxy_costs_bounded_memory_and_is_never_taken_for_done() {
    let mut subscribers = subscribers(&["a"]);
    for revision in 2..5000 {
        touch(&mut subscribers, revision, &["a"]);
    }
    subscribers.answered("a", 1, Some(Revision(300)), None);
    assert_eq!(counts(&subscribers, 301), is(0, "a", ""), "though it is forgotten whom 301 touched");
    assert_eq!(counts(&subscribers, 4999), is(0, "a", ""));
    subscribers.answered("a", 1, Some(Revision(4999)), None);
    assert_eq!(counts(&subscribers, 301), is(1, "", ""));
}

#[test]
fn what_is_no_revision_is_told_and_makes_nothing_pending() {
    let mut subscribers = subscribers(&["a", "b"]);
    touch(&mut subscribers, 5, &["a"]);
    subscribers.answered("a", 1, Some(Revision(5)), None);
    let moved = ViewChanges { touched_otherwise: some(&["a"]), ..ViewChanges::new(Revision(5)) };
    assert_eq!(subscribers.publish(&moved, &moved.touched(), Instant::now(), |(), _| {}), 1);
    assert_eq!(counts(&subscribers, 5), is(1, "", ""));
}

#[test]
fn mesh_that_is_read_anew_concerns_everybody() {
    let mut subscribers = subscribers(&["a"]);
    let anew = ViewChanges { snapshot_revision: Some(Revision(9)), ..ViewChanges::new(Revision(9)) };
    assert_eq!(subscribers.publish(&anew, &anew.touched(), Instant::now(), |(), _| {}), 1);
    assert_eq!(counts(&subscribers, 9), is(0, "a", ""));
    subscribers.answered("a", 1, Some(Revision(9)), None);
    assert_eq!(counts(&subscribers, 4), is(1, "", ""));
}

#[test]
fn only_the_stream_that_holds_the_seat_gives_it_up() {
    let mut subscribers = subscribers(&["a"]);
    assert!(!subscribers.join("a".into(), 2, (), Instant::now()));
    subscribers.leave("a", 2);
    assert!(subscribers.get("a").is_some());
    subscribers.leave("a", 1);
    assert!(subscribers.get("a").is_none());
}

#[test]
fn what_may_be_to_blame_is_what_changed_since_the_proxy_joined() {
    let mut subscribers = subscribers(&[]);
    touch(&mut subscribers, 5, &["a", "b"]);
    subscribers.join("a".into(), 1, (), Instant::now());
    touch(&mut subscribers, 6, &["b"]);
    touch(&mut subscribers, 7, &["a"]);
    let names = |from: u64, upto: u64| {
        let changed = subscribers.changed("a", |revision| from < revision && revision <= upto)?;
        Some(changed.iter().map(|key| key.name.to_string()).collect::<Vec<_>>().join(","))
    };
    assert_eq!(names(5, 7).as_deref(), Some("7"));
    assert_eq!(names(0, 7), None, "its first configuration may be to blame");
}

#[test]
fn proxy_whose_configuration_stays_the_same_is_not_concerned_once_it_has_answered() {
    let mut subscribers = subscribers(&["a"]);
    for revision in 2..200 {
        touch(&mut subscribers, revision, &["a"]);
        if revision % 2 == 0 {
            subscribers.unaltered("a", 1, RevisionRange { after: revision - 1, upto: revision });
        }
    }
    assert_eq!(counts(&subscribers, 198), is(0, "a", ""));
    subscribers.answered("a", 1, Some(Revision(199)), None);
    let named = |revision| {
        let total = ask(&subscribers, RevisionQuery::Exactly(&[Revision(revision)]));
        total.acked_by.first().map(|it| (it.altered.len(), it.undetermined.len()))
    };
    assert_eq!([198, 199, 2].map(named), [None, Some((1, 0)), Some((0, 1))]);
}

#[test]
fn a_proxy_is_woken_for_additions_once_in_each_interval_and_is_pending_meanwhile() {
    let mut subscribers = subscribers(&["a", "b", "c"]);
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    for (revision, urgent, ms, expected) in [(2, "a", 0, 3), (3, "b", 400, 2), (4, "b", 800, 1)] {
        let update = ViewChanges { urgent: some(&[urgent]), ..changes(vec![step(revision, Touched::All)]) };
        let mut woken = 0;
        subscribers.publish(&update, &update.touched(), at(ms), |(), wakes| woken += usize::from(wakes));
        assert_eq!(woken, expected, "revision {revision}");
    }
    assert_eq!(ask(&subscribers, RevisionQuery::Exactly(&[Revision(4)])).pending.len(), 3);
    let woken = [900, 1000, 1000, 1400].map(|ms| subscribers.take_deferred(at(ms), ADDITION_INTERVAL).len());
    assert_eq!((woken, subscribers.has_deferred()), ([0, 1, 0, 1], false));
}
