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
fn aliases_and_merges_that_stand_for_much_are_refused() {
    let keys: Vec<_> = (0..300).map(|i| format!("k{i}: 1")).collect();
    let base = format!("a: &a {{{}}}\n", keys.join(", "));
    let repeat = |line: &str| (0..100).map(|i| format!("b{i}: {line}\n")).collect::<String>();
    for text in [format!("{base}{}", repeat("{<<: *a}")), format!("{base}{}", repeat("*a"))] {
        let refused = read(&text).expect_err("it stands for 30000 entries").message;
        assert!(refused.contains("alias"), "{refused}");
    }
    assert!(read(&"<<: {a: 1}\n".repeat(2000)).is_err());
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
fn long_tags_and_keys_that_are_no_scalars_do_not_reach_the_reader() {
    let long = "x".repeat(100);
    for (text, expected) in [
        (format!("a: &a !{long} 0\nb: *a"), "tag of at most"),
        (format!("a: !{long} []"), "tag of at most"),
        (format!("a: !<{long}> {{}}"), "tag of at most"),
        (format!("%TAG !e! tag:{long}\n---\na: !e!b 0"), "tag of at most"),
        ("? ? ? {a, b}".to_owned(), "as the key at line 1"),
        ("a: &a [1]\n*a : 2".to_owned(), "as the key at line 2"),
        ("- ".repeat(200), "depth of at most"),
    ] {
        let refused = read(&text).expect_err(&text).message;
        assert!(refused.contains(expected), "{text}: {refused}");
    }
    assert_eq!(read("\u{feff}a: &a !!str 1\n*a : [[b]]\n? c\n"), Ok(json!({"a": "1", "1": [["b"]], "c": null})));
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
        prop_assert_eq!(read(&text), Ok(value), "{}", text);
    }
}

#[test]
fn anchors_within_anchors_do_not_multiply_their_content() {
    let opened: String = (0..30).map(|level| format!("&a{level} [")).collect();
    for count in [100, 10_000] {
        let refused = read(&format!("{opened}{}{}", "1,".repeat(count), "]".repeat(30))).expect_err("30 copies");
        assert!(refused.message.contains("anchor"), "{refused}");
    }
}

#[test]
fn a_short_text_stands_for_few_nodes() {
    let level = |name: &str, below: &str| format!("{name}: &{name} [{}]\n", format!("{below},").repeat(10));
    let two_levels = level("a", "x") + &level("b", "*a");
    assert!(read(&two_levels).is_ok());
    assert!(read(&(two_levels + &level("c", "*b"))).expect_err("1000 nodes").message.contains("alias"));
}
