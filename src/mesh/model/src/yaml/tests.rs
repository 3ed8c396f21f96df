//! Tests of the module `yaml`.

use proptest::prelude::*;
use serde_json::json;

use super::*;

#[test]
fn yaml_is_read_as_version_1_1() {
    for (text, expected) in [
        (
            "a: yes\nb: off\nc: 0644\nd: 0x1F\ne: 1.5\nf: ~\n",
            json!({"a": true, "b": false, "c": 420, "d": 31, "e": 1.5, "f": null}),
        ),
        ("a: \"yes\"\nb: '1'\nc: 2020-01-01\n", json!({"a": "yes", "b": "1", "c": "2020-01-01"})),
        ("base: &b {x: 1}\nmore: {<<: *b, y: 2}\n", json!({"base": {"x": 1}, "more": {"x": 1, "y": 2}})),
        ("a: 1\na: 2\n", json!({"a": 2})),
        ("1: a\ntrue: b\n", json!({"1": "a", "true": "b"})),
        ("a: |\n  x\n  y\n", json!({"a": "x\ny\n"})),
        (r#"{"type": "Mesh", "name": "default"}"#, json!({"type": "Mesh", "name": "default"})),
    ] {
        assert_eq!(read(text), Ok(expected), "{text}");
    }
}

#[test]
fn documents_are_separated_and_empty_ones_left_out() {
    let documents = read_all("---\na: 1\n---\n# nothing\n---\nb: 2\n").expect("three documents");
    assert_eq!(documents, [json!({"a": 1}), json!({"b": 2})]);
    assert!(read_all("").expect("no document").is_empty());
}

#[test]
fn any_number_of_lines_can_be_commented_out() {
    let comments = "  # - old\n".repeat(500);
    for (text, expected) in [
        (format!("a:\n{comments}  - new\n"), json!({"a": ["new"]})),
        (format!("a:\n{comments}b: 1\n"), json!({"a": null, "b": 1})),
        (format!("-\n{comments}- new\n"), json!([null, "new"])),
    ] {
        assert_eq!(read(&text), Ok(expected));
    }
}

#[test]
fn aliases_and_merges_that_stand_for_much_are_refused() {
    let keys: Vec<_> = (0..300).map(|i| format!("k{i}: 1")).collect();
    let base = format!("a: &a {{{}}}\n", keys.join(", "));
    let repeat = |line: &str| (0..100).map(|i| format!("b{i}: {line}\n")).collect::<String>();
    for text in [format!("{base}{}", repeat("{<<: *a}")), format!("{base}{}", repeat("*a"))] {
        let refused = read(&text).expect_err("it stands for 30000 entries").message;
        assert!(refused.contains("alias"), "{refused}");
    }
    assert!(read(&"<<: {a: 1}\n".repeat(10_001)).is_err());
    let long = format!("a: &a {}\n{}", "x".repeat(60_000), repeat("*a"));
    assert!(read(&long).is_err(), "it stands for 6 MB");
    assert!(read(&format!("{base}b: *a\nc: {{<<: *a}}\n")).is_ok());
}

#[test]
fn merges_within_merges_do_not_multiply_their_content() {
    let keys = (0..300).map(|i| format!("k{i}: 1")).collect::<Vec<_>>().join(",");
    let nested = |key: &str, depth| format!("{}{{{keys}}}{}", format!("{{{key} : ").repeat(depth), "}".repeat(depth));
    let chain = |depth| (0..depth).map(|i| format!("a{}: &a{} {{<<: *a{i}}}\n", i + 1, i + 1)).collect::<String>();
    for (depth, is_read) in [(3, true), (7, false), (50, false)] {
        let texts = [
            nested("<<", depth + 3),
            nested(r#"!!merge "\x3c\x3c""#, depth + 3),
            format!("[&m <<, {}]", nested("*m", depth + 3)),
            format!("a0: &a0 {{{keys}}}\n{}", chain(depth)),
        ];
        for text in texts {
            let refused = read(&text).err().filter(|error| error.message.contains("merges"));
            assert_eq!(refused.is_none(), is_read, "{depth}: {text}");
        }
    }
}

#[test]
fn long_tags_and_keys_that_are_no_scalars_are_refused() {
    let long = "x".repeat(100);
    for (text, expected) in [
        (format!("a: &a !{long} 0\nb: *a"), "tag of at most"),
        (format!("a: !{long} []"), "tag of at most"),
        (format!("a: !<{long}> {{}}"), "tag of at most"),
        (format!("%TAG !e! tag:{long}\n---\na: !e!b 0"), "tag of at most"),
        ("? ? ? {a, b}".to_owned(), "line 1: expected a text or a number as the key"),
        ("a: &a [1]\n*a : 2".to_owned(), "line 2: expected a text or a number as the key"),
        ("- ".repeat(200), "depth of at most"),
        (format!("a: &a {0}1{1}\nb: {0}*a{1}", "[".repeat(40), "]".repeat(40)), "line 2: expected a depth of at most"),
        ("a: &a [*a]".to_owned(), "an anchor (&) that has ended"),
    ] {
        let refused = read(&text).expect_err(&text).to_string();
        assert!(refused.contains(expected), "{text}: {refused}");
    }
    assert_eq!(read("\u{feff}a: &a !!str 1\n*a : [[b]]\n? c\n"), Ok(json!({"a": "1", "1": [["b"]], "c": null})));
}

#[test]
fn what_is_ambiguous_is_refused_with_its_line_and_the_fix() {
    for (text, expected) in [
        ("a: 1\nport: 0443", "line 2: port: 0443 could be octal: write 443, or put a text in quotes"),
        ("a:\n- 1\n- -08", "line 3: a: -08 could be octal: write -8"),
        ("a: 1\nb: 2\na: 3", "line 3: duplicate key \"a\", which is in line 1 too: remove one"),
        ("a: !secret", "line 1: unknown tag: put a text that starts with ! in quotes"),
        ("a: {{ b }}", "line 1: expected a text or a number as the key"),
        ("a: 1\n---\nb: 2", "line 3: expected one document, got 2"),
    ] {
        let refused = read_strict(text).expect_err(text).to_string();
        assert!(refused.starts_with(expected), "{refused}");
    }
    assert_eq!(read_strict("{defaultMode: 0644, a: 0, b: 0.5}"), Ok(json!({"defaultMode": 420, "a": 0, "b": 0.5})));
}

#[test]
fn a_field_is_found_by_its_path() {
    let node = parse("a:\n  labels:\n    b.c/d: 1\n    b: 2\n  list:\n  - 1\n  - e: 1\n    f: 2\n").expect("valid");
    for (path, line) in [("a.labels[\"b.c/d\"]", 3), ("a.labels.b", 4), ("a.list[1].f: why", 8), ("a.list[10]", 5)] {
        assert_eq!(node.find_line(path), line, "{path}");
    }
}

#[test]
fn malformed_text_is_refused() {
    for text in ["a: [1", "a: b: c"] {
        assert!(read(text).is_err(), "{text}");
    }
}

#[test]
fn yaml_is_written_as_the_field_does() {
    let value = json!({
        "type": "Dataplane",
        "networking": {"inbound": [{"port": 80, "tags": {}}, {"port": 81, "list": [[1], "two"]}], "none": []},
        "times": "0001-01-01T00:00:00Z",
        "words": ["yes", "*", "a: b", "plain text", "10", "1.5e3", "it's", "- x", "", "null", "x#y", "@a", "%", "15m0s", "10.0.0.1", "a\tb"],
        "pem": "line\nline\n",
        "open": "line\nline",
        "nothing": null,
    });
    expect_test::expect![[r#"
        networking:
          inbound:
          - port: 80
            tags: {}
          - list:
            - - 1
            - two
            port: 81
          none: []
        nothing: null
        open: |-
          line
          line
        pem: |
          line
          line
        times: "0001-01-01T00:00:00Z"
        type: Dataplane
        words:
        - "yes"
        - '*'
        - 'a: b'
        - plain text
        - "10"
        - "1.5e3"
        - it's
        - '- x'
        - ""
        - "null"
        - x#y
        - '@a'
        - '%'
        - 15m0s
        - 10.0.0.1
        - "a\tb"
    "#]]
    .assert_eq(&to_string(&value));
}

#[test]
fn long_keys_are_marked_as_keys() {
    let key = "k".repeat(129);
    let value = json!({"a": {key.as_str(): {"b": [1]}}, key.as_str(): ["x", {"c": "d\n"}]});
    assert_eq!(to_string(&value), format!("a:\n  ? {key}\n  : b:\n    - 1\n? {key}\n: - x\n  - c: |\n      d\n"));
}

/// Texts that a reader could take for something else: words, indicators, white space, characters that must be
/// escaped, and lengths around the limits of keys.
fn any_text() -> impl Strategy<Value = String> {
    const PARTS: &[&str] = &[
        "a", "b c", "é", "😀", "0", "1", "-", "--- ", "...", "+", ".", "e", "_", ":", ": ", "#", " #", ",", "[", "]",
        "{", "}", "&", "*", "!", "|", ">", "'", "\"", "\\", "%", "@", "`", "=", "?", "? ", "- ", "~", "<<", " ", "  ",
        "\t", "\n", "\n\n", "\r", "\r\n", "\0",
    ];
    const WORDS: &str = "yes NO True y null ~ << = 0x1 0o7 0b1 017 08 1e3 1e999 -0 +1 1_000 .5 5. .inf -.INF .nan 1:20 \
                         2001-01-01 2001-01-01T10:00:00Z --- ... | >";
    let special = r"[\x00\x7f\x85\xa0\x{2028}\x{2029}\x{d7ff}\x{e000}\x{feff}\x{fffe}\x{ffff}\x{1fffe}\x{10ffff}]";
    let part = || prop_oneof![4 => proptest::sample::select(PARTS).prop_map(str::to_owned), 1 => special];
    let parts = |len| proptest::collection::vec(part(), len).prop_map(|parts| parts.concat());
    prop_oneof![
        4 => "[ -~]{0,12}",
        4 => parts(0..8),
        3 => proptest::sample::select(WORDS.split(' ').collect::<Vec<_>>()).prop_map(str::to_owned),
        2 => any::<String>(),
        1 => (parts(1..4), 100..1100_usize).prop_map(|(text, len)| text.repeat(len)),
        1 => (parts(0..2), 1020..1028_usize).prop_map(|(text, len)| "k".repeat(len) + &text),
    ]
}

fn any_number() -> impl Strategy<Value = Value> {
    let floats = any::<f64>().prop_filter("JSON has no others", |number| number.is_finite());
    prop_oneof![any::<i64>().prop_map(Value::from), any::<u64>().prop_map(Value::from), floats.prop_map(Value::from)]
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        1 => Just(Value::Null),
        1 => any::<bool>().prop_map(Value::from),
        2 => any_number(),
        8 => any_text().prop_map(Value::from),
    ];
    leaf.prop_recursive(5, 24, 4, |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            proptest::collection::btree_map(any_text(), inner, 0..4)
                .prop_map(|fields| Value::Object(fields.into_iter().collect())),
        ]
    })
}

proptest! {
    #[test]
    fn what_is_written_is_read_back(value in any_json()) {
        let text = to_string(&value);
        prop_assert_eq!(&read_strict(&text), &Ok(value.clone()), "{}", text);
        prop_assert_eq!(read(&text), Ok(value), "{}", text);
    }

    #[test]
    fn another_reader_agrees(value in any_json()) {
        let text = to_string(&value);
        prop_assert_eq!(read(&text).ok(), serde_saphyr::from_str(&text).ok(), "{}", text);
    }

    #[test]
    fn documents_are_the_same_in_each_ordinary_form(values in proptest::collection::vec(any_json(), 1..4)) {
        let documents = Vec::from_iter(values.into_iter().map(|value| json!({"a": value})));
        let each = |write: fn(&Value) -> String| Vec::from_iter(documents.iter().map(write));
        // JSON needs no escape for characters that YAML forbids, and no `?` before a long key.
        let is_json_yaml = each(Value::to_string).concat().chars().all(|c| c < '\x7f') && !each(to_string).concat().contains("? ");
        let mut forms = vec![
            format!("%YAML 1.2\n---\n{}...\n", each(to_string).join("...\n---\n")),
            each(to_string).join("-------- # next\n\u{feff}"),
            each(to_string).join("---\n# nothing\n---\n").replace('\n', "\r\n"),
        ];
        if is_json_yaml {
            forms.extend([each(Value::to_string).join("\n"), each(|value| format!("{value:#}")).concat()]);
        }
        for form in forms {
            let read = parse_all(&form).and_then(|all| all.iter().map(|it| it.to_json(Schema::any())).collect());
            prop_assert_eq!(read, Ok(documents.clone()), "{}", form);
        }
    }

    #[test]
    fn a_duplicate_key_is_refused_at_its_line(values in proptest::collection::vec(any_json(), 0..4)) {
        let before = String::from_iter(values.into_iter().map(|value| to_string(&json!({"a": value})) + "---\n"));
        let refused = parse_all(&format!("{before}{{\"b\": 1}}\n{{\"c\": 1,\n\"c\": 2}}")).expect_err("c");
        prop_assert_eq!(refused.line, before.lines().count() + 3, "{}", refused);
    }

    #[test]
    fn a_string_stays_as_it_was_written(text in "[0-9][0-9_.exo]{0,5}|no|On|y|true|-0[0-9]") {
        let schema = crate::schema::map(crate::schema::string());
        prop_assert_eq!(parse(&format!("a: {text}")).and_then(|it| it.to_json(&schema)), Ok(json!({"a": text})));
    }

    #[test]
    fn any_text_is_read_or_refused(text in any_text()) {
        if let Err(refused) = read_strict(&text) {
            prop_assert!(refused.line <= text.split(['\r', '\n']).count() + 1, "{}", refused);
        }
    }
}

#[test]
fn anchors_within_anchors_do_not_multiply_their_content() {
    let opened: String = (0..30).map(|level| format!("&a{level} [")).collect();
    for count in [100, 10_000] {
        let nested = read(&format!("{opened}{}{}", "1,".repeat(count), "]".repeat(30))).expect("anchors share nodes");
        assert_eq!(nested.pointer(&"/0".repeat(29)), Some(&json!(vec![1; count])));
    }
}

#[test]
fn a_short_text_stands_for_few_nodes() {
    let level = |name: &str, below: &str| format!("{name}: &{name} [{}]\n", format!("{below},").repeat(10));
    let two_levels = level("a", "x") + &level("b", "*a");
    assert!(read(&two_levels).is_ok());
    assert!(read(&(two_levels + &level("c", "*b"))).expect_err("1000 nodes").message.contains("alias"));
}
