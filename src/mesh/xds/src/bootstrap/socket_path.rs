//! Paths of Unix sockets in the work directory of `kuma-dp`.

/// Maximum length of a socket path without its suffix, in bytes. The kernel allows 108 in total.
const SOCKET_PATH_LEN_MAX: usize = 98;

/// The path `<workdir>/<name>.sock`, shortened to what the kernel allows.
pub(super) fn socket_path(workdir: &str, name: &str) -> String {
    let mut path =
        if workdir.is_empty() { name.to_owned() } else { format!("{}/{name}", workdir.trim_end_matches('/')) };
    let mut len = path.len().min(SOCKET_PATH_LEN_MAX);
    while !path.is_char_boundary(len) {
        len -= 1;
    }
    path.truncate(len);
    path + ".sock"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_socket_paths_are_cut() {
        assert_eq!(socket_path(&"/d".repeat(60), "x").len(), SOCKET_PATH_LEN_MAX + ".sock".len());
        assert_eq!(socket_path("/run/", "x"), "/run/x.sock");
    }
}
