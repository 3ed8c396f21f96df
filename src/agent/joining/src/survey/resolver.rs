//! Finds out whether applications resolve names without DNS queries, which the rules could redirect.

use std::path::Path;

const SWITCH_FILE: &str = "/etc/nsswitch.conf";
/// Without this socket of systemd-resolved, the C library goes on to the next source.
const RESOLVED_SOCKET: &str = "/run/systemd/resolve/io.systemd.Resolve";

/// Why applications cannot resolve the names of the mesh, if so.
pub(crate) fn find_problem() -> Option<String> {
    let switch = std::fs::read_to_string(SWITCH_FILE).ok()?;
    (prefers_resolved(&switch) && Path::new(RESOLVED_SOCKET).exists())
        .then(|| format!("names of the mesh do not resolve until you put `dns` before `resolve` in {SWITCH_FILE}"))
}

fn prefers_resolved(switch: &str) -> bool {
    let hosts = switch.lines().filter_map(|line| line.split('#').next()?.trim_start().strip_prefix("hosts:"));
    hosts.flat_map(str::split_whitespace).find(|source| ["dns", "resolve"].contains(source)) == Some("resolve")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_of_dns_and_resolve_decides() {
        for (switch, expected) in [
            ("passwd: files\nhosts: files myhostname resolve [!UNAVAIL=return] dns", true),
            ("hosts: files dns resolve", false),
            ("# hosts: resolve\nhosts: files # resolve", false),
        ] {
            assert_eq!(prefers_resolved(switch), expected, "{switch}");
        }
    }
}
