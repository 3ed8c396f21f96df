//! Names of the MeshServices of headless Services. They are Kuma's, because hostnames are made of them.

/// The longest name of a Service, in bytes.
const NAME_LEN_MAX: usize = 63;
/// The longest hash: as many digits as a number of 32 bits has.
const HASH_LEN_MAX: usize = 10;
/// Letters that form no word.
const ALPHABET: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";
const FNV_OFFSET: u32 = 0x811c_9dc5;

/// The name for one Pod of a headless Service.
pub(super) fn headless_name(pod: &str, service: &str, namespace: &str) -> String {
    let prefix_len_max = NAME_LEN_MAX - HASH_LEN_MAX - 1;
    let is_cut = pod.len() > prefix_len_max;
    let hashed = [service, namespace, if is_cut { pod } else { "" }];
    let hash = hashed.iter().flat_map(|part| part.bytes()).fold(FNV_OFFSET, fnv1a).to_string();
    let suffix: String = hash.bytes().map(|byte| char::from(ALPHABET[usize::from(byte) % ALPHABET.len()])).collect();
    // Names of Pods are ASCII.
    format!("{}-{suffix}", pod.get(..prefix_len_max).unwrap_or(pod))
}

/// One step of the 32-bit FNV-1a hash.
fn fnv1a(hash: u32, byte: u8) -> u32 {
    (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_kuma_and_fit() {
        assert_eq!(headless_name("example-1", "example", "demo"), "example-1-87ff74c98");
        let long = |last: char| headless_name(&format!("{}{last}", "a".repeat(62)), "example", "demo");
        assert!(long('1').len() <= NAME_LEN_MAX);
        assert_ne!(long('1'), long('2'));
    }
}
