//! Reads the examples of the manual, so that tests run them as they are written.

/// The contents of the fenced code blocks of a Markdown `page` that are marked as `language`, in order.
pub fn code_blocks(page: &str, language: &str) -> Vec<String> {
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).map(str::to_owned).collect()
}

/// One Bash script of all `sh` blocks of a `page`. It stops at the first error, and writes errors to standard output.
pub fn script(page: &str) -> String {
    format!("set -e -o pipefail; exec 2>&1\n{}", code_blocks(page, "sh").concat())
}

/// The first line of the `text` blocks of a `page` that `output` does not have in that order. Indentation is ignored,
/// `...` stands for omitted lines, and a count at the start or end of a line matches any count but 0.
pub fn missing_output(page: &str, output: &str) -> Option<String> {
    fn words(line: &str) -> Vec<&str> {
        let last = line.split_whitespace().count().saturating_sub(1);
        let is_count = |i, word: &str| (i == 0 || i == last) && word.parse::<std::num::NonZeroU64>().is_ok();
        line.split_whitespace().enumerate().map(|(i, word)| if is_count(i, word) { "1" } else { word }).collect()
    }
    let shown = code_blocks(page, "text").concat();
    let mut printed = output.lines().map(words);
    let mut expected = shown.lines().filter(|line| line.trim() != "...");
    expected.find(|line| !printed.any(|found| found == words(line))).map(str::to_owned)
}
