//! Formats what the commands print.

/// Prints one line of a report.
pub(crate) fn line(topic: &str, text: &str) {
    println!("  {:<15}{text}", format!("{topic}:"));
}

/// The items, separated by commas.
pub(crate) fn join_all(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
