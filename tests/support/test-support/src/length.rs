//! How much work a random test does.

/// Returns `short` in the gate, and `long` when the variable `LONG_TESTS` is `1`, as with `./test.sh --all`.
pub fn short_or_long<T>(short: T, long: T) -> T {
    if std::env::var_os("LONG_TESTS").is_some_and(|value| value == "1") { long } else { short }
}
