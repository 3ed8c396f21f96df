//! Turns the files that people save into text: UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The largest file, in MiB.
const MIB_MAX: u64 = 256;

/// Bytes that are not text in their encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid {encoding}: save the file as UTF-8")]
pub struct NotText {
    line: usize,
    encoding: &'static str,
}

/// The text without its byte order mark.
///
/// # Errors
/// If it has another encoding, such as Latin-1.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, encoding, is_damaged) = encoding_rs::UTF_8.decode(bytes);
    if !is_damaged {
        return Ok(text);
    }
    let breaks = text.chars().take_while(|c| *c != char::REPLACEMENT_CHARACTER).filter(|c| *c == '\n');
    Err(NotText { line: breaks.count() + 1, encoding: encoding.name() })
}

/// As [`decode`], with U+FFFD for invalid bytes. It is for formats that have other characters than ASCII only in comments.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    encoding_rs::UTF_8.decode(bytes).0
}

/// Reads a file.
///
/// # Errors
/// Those of [`read_from`], and of opening the file.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    read_from(File::open(path)?)
}

/// Reads a stream, such as standard input, to its end.
///
/// # Errors
/// If it cannot be read, is too large, or is [`NotText`].
pub fn read_from(stream: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    let mut limited = stream.take((MIB_MAX << 20) + 1);
    limited.read_to_end(&mut bytes)?;
    if limited.limit() == 0 {
        return Err(io::Error::new(ErrorKind::FileTooLarge, format!("a file can have at most {MIB_MAX} MiB")));
    }
    decode(&bytes).map(Cow::into_owned).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_text_is_the_same_in_each_encoding(text in "[^\u{feff}]*") {
            let marked = format!("\u{feff}{text}");
            let utf16 = |order: fn(u16) -> [u8; 2]| Vec::from_iter(marked.encode_utf16().flat_map(order));
            for bytes in [text.clone().into(), marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                prop_assert_eq!(&read_from(&bytes[..]).unwrap(), &text);
            }
        }
    }

    #[test]
    fn another_encoding_and_an_endless_file_are_refused_with_the_cause() {
        let latin1 = read_from(&b"a: 1\n# Z\xfcrich\n"[..]).unwrap_err();
        assert_eq!(latin1.to_string(), "line 2 is not valid UTF-8: save the file as UTF-8");
        assert_eq!(read("/dev/zero").unwrap_err().to_string(), "a file can have at most 256 MiB");
    }
}
