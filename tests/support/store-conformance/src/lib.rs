//! The conformance test suite that every backend of [`store::Store`] must pass.
//!
//! A backend's test file calls `store_conformance::suite!(open)`, which defines one test for each rule. `open` is an `async
//! fn` that returns an empty store, and anything that must outlive it, such as a temporary directory. A store that mirrors
//! another system calls `check_mirror!(open)` in a single test instead, because that system is slow to start.
//!
//! - `effects`, `guards` and `times` check what transactions do, and `concurrency` checks concurrent writers.
//! - `feed` and `far_behind` check the change feed, and `paging` checks lists.
//! - [`history::agrees_with_the_model`] compares the store with the simple reference store in `model`, on random histories.
//! - `fixture` has the keys and specs that the checks share.

pub mod concurrency;
pub mod effects;
pub mod far_behind;
pub mod feed;
pub mod fixture;
pub mod guards;
pub mod history;
pub mod model;
pub mod paging;
pub mod times;

/// One test for each rule, against the stores that `$open` gives.
#[macro_export]
macro_rules! suite {
    ($open:ident) => {
        $crate::rules!(tests, $open);
        $crate::rules!(@tests $open, times:
            times_are_those_of_transactions,
            times_of_a_copy_are_kept,
        );
        $crate::rules!(@tests $open, far_behind:
            a_reader_too_far_behind_gets_a_snapshot_and_goes_on,
        );
    };
}

/// Checks the rules one after another, without [`times`] and [`far_behind`]: the mirrored system sets the times of
/// resources, and thousands of writes would take a minute.
#[macro_export]
macro_rules! check_mirror {
    ($open:ident) => {
        $crate::rules!(check, $open);
    };
}

/// The rules for every store, as `tests` or as statements that `check` them.
#[doc(hidden)]
#[macro_export]
macro_rules! rules {
    ($how:ident, $open:ident) => {
        $crate::rules!(@$how $open, guards:
            failed_guard_writes_nothing,
            each_guard_says_why_it_failed,
            term_guard_fences_former_leaders,
            guards_are_checked_before_any_operation,
        );
        $crate::rules!(@$how $open, effects:
            all_operations_of_a_transaction_share_one_revision,
            an_operation_that_fails_undoes_the_ones_before_it,
            deleting_an_owner_deletes_all_that_it_owns,
            an_owner_must_exist_and_is_set_at_creation_only,
            a_put_keeps_creation_time_and_status,
            a_status_put_changes_the_status_only,
            a_status_of_nothing_is_refused,
            deleting_nothing_is_no_error,
            a_large_resource_is_kept_whole,
        );
        $crate::rules!(@$how $open, feed:
            a_reader_from_the_start_sees_every_revision_once,
            a_reader_without_cursor_gets_a_snapshot_first,
            a_reader_ahead_of_the_store_gets_a_snapshot,
            a_filter_lets_only_its_kinds_through,
            a_change_shows_before_and_after,
            a_reader_wakes_for_a_write,
            a_commit_is_visible_when_it_returns,
        );
        $crate::rules!(@$how $open, concurrency:
            optimistic_locks_lose_no_increment,
            one_of_many_creators_wins,
            concurrent_writers_make_one_gapless_feed,
            the_only_replica_leads,
        );
        $crate::rules!(@$how $open, paging:
            pages_cover_the_list_in_order,
            lists_are_by_mesh_and_filter,
        );
    };
    (@check $open:ident, $module:ident: $($rule:ident,)*) => {
        $({
            println!(stringify!($rule));
            let (store, _guard) = Box::pin($open()).await;
            Box::pin($crate::$module::$rule(&store)).await;
        })*
    };
    (@tests $open:ident, $module:ident: $($rule:ident,)*) => {
        mod $module {
            $(
                #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                async fn $rule() {
                    let (store, _guard) = super::$open().await;
                    $crate::$module::$rule(&store).await;
                }
            )*
        }
    };
}
