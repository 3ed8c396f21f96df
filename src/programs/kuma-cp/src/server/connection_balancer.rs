//! Decides how many proxies a replica moves to each replica that has fewer.
//!
//! Each replica decides alone, in rounds. It acts only if it has more than its share, and clearly more than the replica with the
//! fewest. If its number does not fall, because its proxies cannot reach their targets and come back, it waits longer before each
//! attempt.

/// A replica may have more proxies than the one with the fewest, by this fraction of its share or at least this number.
const SLACK_PARTS: usize = 10;
const SLACK_MIN: usize = 2;

/// The most proxies that a replica moves in one round.
const STEP_MAX: usize = 250;

/// The most rounds to wait after attempts without effect.
const WAIT_ROUNDS_MAX: u32 = 300;

/// No proxy is moved while the replicas together have at least so many more than in any recent round. That would add to a storm.
const ARRIVALS_MIN: usize = 16;

/// The state between rounds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Balancer {
    /// The number of proxies before the last attempt, and how many were moved then.
    last: Option<(usize, usize)>,
    /// Rounds left to wait, and the length of the last wait.
    waits: u32,
    waited: u32,
    /// The proxies of all replicas in the last rounds. Moves lower the number only briefly.
    totals: [usize; 3],
}

impl Balancer {
    /// How many of the `own` proxies to move to each of the other replicas, which have `others`. Empty if none is moved.
    pub(crate) fn step(&mut self, own: usize, others: &[usize]) -> Vec<usize> {
        let total = own + others.iter().sum::<usize>();
        let is_storm = self.totals.iter().all(|earlier| total >= earlier + ARRIVALS_MIN);
        self.totals = [total, self.totals[0], self.totals[1]];
        if self.waits > 0 {
            self.waits -= 1;
            return Vec::new();
        }
        let count = count_moves(own, others);
        if count == 0 || is_storm {
            (self.last, self.waited) = (None, 0);
            return Vec::new();
        }
        if let Some((before, moved)) = self.last.take() {
            if own + moved / 2 >= before {
                self.waited = (self.waited * 2).clamp(1, WAIT_ROUNDS_MAX);
                self.waits = self.waited;
                return Vec::new();
            }
            self.waited = 0;
        }
        self.last = Some((own, count));
        distribute(count, others, total.div_ceil(others.len() + 1))
    }
}

/// How many proxies to move in one round. That is half of the surplus, because the proxies that other replicas are moving at the
/// same time are missing from the numbers.
fn count_moves(own: usize, others: &[usize]) -> usize {
    let Some(fewest) = others.iter().min() else { return 0 };
    let share = (own + others.iter().sum::<usize>()) / (others.len() + 1);
    let slack = (share / SLACK_PARTS).max(SLACK_MIN);
    if own <= share || own <= fewest + slack {
        return 0;
    }
    ((own - share) / 2).clamp(1, STEP_MAX)
}

/// Divides `count` proxies among replicas that have `others`, in proportion to what each lacks of its `share`. Replicas that decide
/// at the same time then do not overfill one target.
pub(crate) fn distribute(count: usize, others: &[usize], share: usize) -> Vec<usize> {
    let mut counts = vec![0; others.len()];
    let lack = |at: usize| share.saturating_sub(others[at]);
    for _ in 0..count {
        // The D'Hondt method.
        let next = (0..others.len()).max_by(|&a, &b| (lack(a) * (counts[b] + 1)).cmp(&(lack(b) * (counts[a] + 1))));
        next.into_iter().for_each(|at| counts[at] += 1);
    }
    counts
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_a_clear_surplus_moves() {
        for (own, others, expected) in [
            (10, vec![], 0),
            (0, vec![0, 0], 0),
            (2, vec![0, 0], 0),
            (3, vec![0, 0], 1),
            (3, vec![3, 0], 1),
            (4, vec![3, 2], 0),
            (4, vec![4, 1], 1),
            (100, vec![100, 100], 0),
            (106, vec![97, 97], 0),
            (110, vec![95, 95], 5),
            (3, vec![3, 3, 0], 1),
            (300, vec![0, 0], 100),
            (30_000, vec![0, 0], 250),
            (90, vec![120, 90], 0),
        ] {
            assert_eq!(count_moves(own, &others), expected, "{own} {others:?}");
        }
    }

    #[test]
    fn proxies_go_where_they_are_lacking() {
        assert_eq!(distribute(50, &[400, 400, 0], 300), [0, 0, 50]);
        assert_eq!(distribute(40, &[0, 200, 500], 300), [30, 10, 0]);
    }

    fn count(moves: Vec<usize>) -> usize {
        moves.into_iter().sum()
    }

    #[test]
    fn one_whose_proxies_all_come_back_tries_more_and_more_seldom() {
        let mut balancer = Balancer::default();
        let acted: Vec<_> = (0..300).filter(|_| count(balancer.step(300, &[0, 0])) > 0).collect();
        assert!(acted.len() < 12, "{acted:?}");
        let gaps: Vec<_> = acted.windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert!(gaps.is_sorted(), "{gaps:?}");
        // It continues as soon as the number falls.
        while balancer.step(300, &[0, 0]).is_empty() {}
        assert_eq!(balancer.step(200, &[50, 50]), [25, 25]);
    }

    #[test]
    fn no_proxy_is_moved_while_many_connect() {
        let mut balancer = Balancer::default();
        assert_eq!([100, 200, 300, 300].map(|own| count(balancer.step(own, &[0, 0]))), [0, 0, 0, 100]);
    }

    /// Runs rounds in which all replicas decide at the same time. `arrive` gets the source and the target of a move, and returns
    /// the replica to which the proxy connects. Returns the number of moves, or `None` if they do not end.
    fn simulate(counts: &mut [usize], rounds: usize, mut arrive: impl FnMut(usize, usize) -> usize) -> Option<usize> {
        let mut balancers = vec![Balancer::default(); counts.len()];
        let mut moved = 0;
        for _ in 0..rounds {
            let seen = counts.to_vec();
            let list_others = |at: usize| [&seen[..at], &seen[at + 1..]].concat();
            if (0..seen.len()).all(|at| count_moves(seen[at], &list_others(at)) == 0) {
                return Some(moved);
            }
            for (source, balancer) in balancers.iter_mut().enumerate() {
                for (other, count) in balancer.step(seen[source], &list_others(source)).into_iter().enumerate() {
                    counts[source] -= count;
                    moved += count;
                    (0..count).for_each(|_| counts[arrive(source, other + usize::from(other >= source))] += 1);
                }
            }
        }
        None
    }

    #[test]
    fn new_replicas_get_their_share_in_thirty_seconds_with_one_move_for_each_proxy() {
        for (before, added) in [(400, 1), (667, 2), (3333, 2)] {
            let mut counts = [vec![before; 3], vec![0; added]].concat();
            let moved = simulate(&mut counts, 15, |_, target| target).unwrap();
            assert!(counts.iter().all(|count| 10 * count * counts.len() >= 9 * 3 * before), "{counts:?}");
            assert_eq!(moved, counts[3..].iter().sum::<usize>());
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(100))]

        /// If proxies ignore their targets and connect to any other replica, the numbers still become nearly equal.
        #[test]
        fn numbers_come_to_rest_near_the_share(
            mut counts in proptest::collection::vec(0usize..300, 2..5),
            seed in 1u64..u64::MAX,
        ) {
            let total: usize = counts.iter().sum();
            let replicas = counts.len();
            // xorshift64: Marsaglia, Xorshift RNGs (2003).
            let mut random = seed;
            let moved = simulate(&mut counts, 20_000, |source, _| {
                random ^= random << 13;
                random ^= random >> 7;
                random ^= random << 17;
                (source + 1 + usize::try_from(random % (replicas as u64 - 1)).unwrap()) % replicas
            });
            let slack = (total / replicas / SLACK_PARTS).max(SLACK_MIN);
            let fewest = counts.iter().min().unwrap();
            let most = counts.iter().max().unwrap();
            prop_assert!(most - fewest <= slack, "{:?}", counts);
            prop_assert!(moved.is_some_and(|moved| moved <= total * 2), "{:?} moves of {}", moved, total);
            prop_assert_eq!(counts.iter().sum::<usize>(), total);
        }
    }
}
