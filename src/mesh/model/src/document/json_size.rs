//! Estimates the memory of JSON before it is parsed, and limits its size while it is written.

use serde::Serialize;
use serde::ser::Error;

/// Compact JSON of at most 32 MiB, for a value that repeats parts of resources and can be far longer than they are.
///
/// # Errors
/// If it is too long, or the value cannot be written.
pub fn to_bounded_json(value: &impl Serialize) -> Result<String, serde_json::Error> {
    const LEN_MAX: usize = 32 << 20;
    struct Bounded(Vec<u8>);
    impl std::io::Write for Bounded {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            if self.0.len() + bytes.len() > LEN_MAX {
                return Err(std::io::Error::other(format!("the answer would have more than {LEN_MAX} bytes")));
            }
            self.0.write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let mut text = Bounded(Vec::new());
    serde_json::to_writer(&mut text, value)?;
    String::from_utf8(text.0).map_err(Error::custom)
}

/// About the memory that JSON needs when it is parsed, in bytes. The seven bytes `{"":0},` need hundreds.
pub fn parsed_json_len(json: &[u8]) -> usize {
    let mut len = json.len();
    let mut in_string = false;
    let mut bytes = json.iter();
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
