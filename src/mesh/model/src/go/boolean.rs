//! Booleans as Go writes them, in environment variables and query parameters.

/// Parses a boolean with the spellings that Go's `strconv.ParseBool` takes; `None` for any other text.
#[must_use]
pub fn parse(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn only_the_spellings_of_go_are_taken() {
        assert!(["1", "t", "T", "TRUE", "true", "True"].iter().all(|text| parse(text) == Some(true)));
        assert!(["0", "f", "F", "FALSE", "false", "False"].iter().all(|text| parse(text) == Some(false)));
        assert!(["", "yes", "tRUE", " true", "2"].iter().all(|text| parse(text).is_none()));
    }
}
