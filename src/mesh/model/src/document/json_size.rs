//! Estimates the memory of JSON before it is parsed.

/// About the memory that JSON needs when it is parsed, in bytes. The seven bytes `{"":0},` need hundreds.
pub fn parsed_json_len(json: &[u8]) -> usize {
    let (mut len, mut in_string, mut bytes) = (json.len(), false, json.iter());
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => _ = bytes.next(),
            _ if in_string => {}
            b'{' => len += 512,
            b'[' => len += 128,
            b',' => len += 64,
            _ => {}
        }
    }
    len
}
