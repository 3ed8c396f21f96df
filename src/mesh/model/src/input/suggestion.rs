//! What to write instead of an unknown name.

/// Longer names are not compared: no known name is that long.
const NAME_LEN_MAX: usize = 128;

/// Removed names, and what replaces them.
///
/// A row has patterns, separated by spaces, and the advice. A pattern may begin or end with `*`. Case and punctuation
/// are ignored, so the path of a setting also matches its environment variable. The first matching row is used.
#[derive(Clone, Copy, Debug)]
pub struct Successors(pub &'static [(&'static str, &'static str)]);

impl Successors {
    /// The advice for a name, if it was removed.
    pub fn find(self, name: &str) -> Option<&'static str> {
        let name = normalized(name)?;
        let matches = |pattern: &str| {
            normalized(pattern).is_some_and(|fixed| {
                name == fixed
                    || pattern.starts_with('*') && name.ends_with(&fixed)
                    || pattern.ends_with('*') && name.starts_with(&fixed)
            })
        };
        self.0.iter().find(|(patterns, _)| patterns.split_whitespace().any(matches)).map(|(_, advice)| *advice)
    }
}

/// The end of a message about an unknown name: its successor, else the nearest known name, else nothing.
pub fn hint<'a>(name: &str, successor: Option<&str>, known: impl IntoIterator<Item = &'a str>) -> String {
    match successor {
        Some(advice) => format!(" (removed in Kuma 3.0: {advice})"),
        None => did_you_mean(nearest(name, known)),
    }
}

/// The end of a message that suggests a name; empty without one.
pub fn did_you_mean(name: Option<&str>) -> String {
    name.map(|name| format!(" (did you mean {name:?}?)")).unwrap_or_default()
}

/// The known name that `name` is most likely a typo of. Case and punctuation are ignored.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name = normalized(name)?;
    let close = known.into_iter().filter_map(|candidate| {
        let other = normalized(candidate)?;
        let edits_max = (name.len().max(other.len()) / 2).min(5);
        if name.len().abs_diff(other.len()) > edits_max {
            return None;
        }
        Some((strsim::osa_distance(&name, &other), candidate)).filter(|(edits, _)| *edits <= edits_max)
    });
    // A missing letter is more likely than an extra one.
    close
        .min_by_key(|&(edits, candidate)| (edits, candidate.len() < name.len(), candidate))
        .map(|(_, candidate)| candidate)
}

fn normalized(name: &str) -> Option<String> {
    let letters = name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase());
    (name.len() <= NAME_LEN_MAX).then(|| letters.collect())
}
