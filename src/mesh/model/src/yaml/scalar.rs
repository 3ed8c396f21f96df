//! What a scalar without quotes means in YAML 1.1.

use serde_json::{Number, Value};

pub(super) fn is_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

/// Numbers that JSON does not have, such as `.inf`, stay text.
pub(super) fn resolve(text: &str) -> Value {
    match text {
        "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "y" | "Y" | "on" | "On" | "ON" => true.into(),
        "false" | "False" | "FALSE" | "no" | "No" | "NO" | "n" | "N" | "off" | "Off" | "OFF" => false.into(),
        _ if is_null(text) => Value::Null,
        _ => parse_number(text).map_or_else(|| text.into(), Value::Number),
    }
}

/// The decimal value of an integer such as `0443`.
pub(super) fn parse_zero_padded(text: &str) -> Option<i64> {
    let digits = text.trim_start_matches(['-', '+']);
    text.parse().ok().filter(|_| digits.len() > 1 && digits.starts_with('0'))
}

/// Whether some reader takes it for a number, even one that is too large or infinite.
pub(super) fn looks_like_number(text: &str) -> bool {
    let is_special = [".inf", ".nan"].contains(&&*text.trim_start_matches(['-', '+']).to_ascii_lowercase());
    is_special
        || split_number(text).is_some_and(|(_, digits, radix)| {
            digits.parse::<f64>().is_ok() || !digits.is_empty() && digits.chars().all(|c| c.is_digit(radix))
        })
}

fn parse_number(text: &str) -> Option<Number> {
    let (sign, digits, radix) = split_number(text)?;
    let signed = format!("{sign}{digits}");
    let integer = i128::from_str_radix(&signed, radix).ok().and_then(Number::from_i128);
    integer.or_else(|| Number::from_f64(text.replace('_', "").parse().ok()?))
}

/// The sign, the digits and the radix.
fn split_number(text: &str) -> Option<(&str, String, u32)> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let digits = unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.').then(|| unsigned.replace('_', ""))?;
    let (radix, prefix_len) = match digits.as_bytes() {
        [b'0', b'x' | b'X', b'0'..=b'f', ..] => (16, 2),
        [b'0', b'o' | b'O', b'0'..=b'f', ..] => (8, 2),
        [b'0', b'b' | b'B', b'0'..=b'f', ..] => (2, 2),
        [b'0', ..] => (8, 0),
        _ => (10, 0),
    };
    Some((&text[..text.len() - unsigned.len()], digits[prefix_len..].to_owned(), radix))
}
