//! Expressions, as RE2 itself takes or refuses them.

use super::check;

#[test]
fn what_re2_takes_is_taken() {
    for expression in [
        "",
        "/a.*",
        "^/v[0-9]+/(?:a|b)$",
        "(?i)x(?-i)y(?i:z)",
        "(?P<name>a)(?<other>b)",
        // Braces that are no repetition stand for themselves.
        "a{",
        "a{,2}",
        "a{2,",
        "a{99999999999}",
        "a{1000}",
        "((a{100}){10}){1}",
        "a{2}?",
        r"\Qa.b*\E+",
        r"\101\x41\x{00ff}\377\_\-\C\z",
        r"[\t-\r][é-ü]",
        r"\pL\P{Greek}\p{^Lu}",
        "[]a][^]a][a-][[:^alpha:][:word:]][a&&b][[a]]",
        "a(?i)*",
        "^*",
        "||",
    ] {
        assert_eq!(check(expression), Ok(()), "{expression}");
    }
}

#[test]
fn what_re2_refuses_is_refused_in_its_words() {
    for (expression, expected) in [
        ("/a(", "missing ): /a("),
        ("a)", "unexpected ): a)"),
        ("a**", "bad repetition operator: **"),
        ("a{2}{3}", "bad repetition operator: {2}{3}"),
        ("*a", "no argument for repetition operator: *"),
        ("(|*)", "no argument for repetition operator: *"),
        ("a{1001}", "invalid repetition size: {1001}"),
        ("a{2,1}", "invalid repetition size: {2,1}"),
        ("(a{1000}){2}", "invalid repetition size: {2}"),
        ("(?=a)", "invalid perl operator: (?="),
        ("(?<!a)", "invalid perl operator: (?<"),
        ("(?x)a", "invalid perl operator: (?x"),
        ("(?P<a b>x)", "invalid named capture group: (?P<a b>"),
        (r"(a)\1", r"invalid escape sequence: \1"),
        (r"\x{100}", r"invalid escape sequence: \x{100}"),
        (r"\x{100000000}", r"invalid escape sequence: \x{100000000}"),
        (r"\400", r"invalid escape sequence: \400"),
        (r"[a-\n]", r"invalid character class range: a-\n"),
        (r"[\xe0-é]", r"invalid character class range: \xe0-Ã"),
        ("(?P<é>a)", "invalid named capture group: (?P<Ã©>"),
        (r"\Z", r"invalid escape sequence: \Z"),
        ("a\\", "trailing \\: "),
        ("[a", "missing ]: [a"),
        ("[z-a]", "invalid character class range: z-a"),
        ("[[:letter:]]", "invalid character class range: [:letter:]"),
        (r"\p{greek}", r"invalid character class range: \p{greek}"),
        (r"\pL{1000}", "it is too large"),
    ] {
        assert_eq!(check(expression).map_err(|error| error.to_string()), Err(expected.to_owned()), "{expression}");
    }
}

#[test]
fn a_long_class_is_read_in_one_pass() {
    let class = format!("[[:alpha:]{}]", "[:a".repeat(300_000));
    assert_eq!(super::instructions(&class), Err(super::Re2Error::TooLarge));
    assert_eq!(check(&class), Err(super::Re2Error::TooLong));
    assert_eq!(check("[[:alpha:][:a[:a]"), Ok(()));
}
