//! Makes applications resolve the names of the mesh, and tries whether they do. The rules can redirect only DNS queries.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::process::Stdio;
use std::time::Duration;

use machine::RESOLV_CONF;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{ChildStdin, ChildStdout, Command};
use transparent_proxy::DNS_PROBE_NAME;

const SWITCH_FILE: &str = "/etc/nsswitch.conf";
/// Where systemd-resolved answers DNS queries.
const STUB: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 53));
/// The comment above the line that was changed. It ends with that line as it was.
const ORIGINAL: &str = "# `kuma-dp leave` restores the next line to: ";
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
const LOOKUP_PAUSE: Duration = Duration::from_millis(100);

/// Has applications ask systemd-resolved by DNS instead of through its socket, which gives the same answers. Returns what it has changed.
pub(crate) fn prefer_dns() -> io::Result<Option<String>> {
    let asks_only_stub = std::fs::read_to_string(RESOLV_CONF).is_ok_and(|text| iptables::name_servers(&text) == [STUB]);
    let edited = std::fs::read_to_string(SWITCH_FILE).ok().filter(|_| asks_only_stub).and_then(|it| put_dns_first(&it));
    let Some(edited) = edited else { return Ok(None) };
    private_files::update(SWITCH_FILE.as_ref(), edited.as_bytes())?;
    Ok(Some(format!("`dns` comes before `resolve` in {SWITCH_FILE}, until `kuma-dp leave`")))
}

/// Undoes [`prefer_dns`], unless somebody has changed the line since.
pub(crate) fn restore() -> io::Result<()> {
    let original = std::fs::read_to_string(SWITCH_FILE).ok().and_then(|it| undo(&it));
    original.map_or(Ok(()), |text| private_files::update(SWITCH_FILE.as_ref(), text.as_bytes()))
}

/// A process that looks up a name of the mesh on request. The queries of the proxy's own user are not redirected, so it is started
/// while this process is still root.
pub(crate) struct NameProbe {
    requests: ChildStdin,
    results: Lines<BufReader<ChildStdout>>,
}

impl NameProbe {
    /// The process ends when this value is dropped.
    pub(crate) fn start() -> Option<Self> {
        let script = format!("while read -r _; do getent hosts {DNS_PROBE_NAME}. >/dev/null 2>&1; echo $?; done");
        let mut shell =
            Command::new("sh").args(["-c", &script]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().ok()?;
        Some(Self { requests: shell.stdin.take()?, results: BufReader::new(shell.stdout.take()?).lines() })
    }

    /// Why applications cannot resolve the names of the mesh, if so. The rules for DNS follow a moment after Envoy's listeners.
    pub(crate) async fn find_problem(&mut self) -> Option<String> {
        let until_found = async {
            while self.is_not_found().await {
                tokio::time::sleep(LOOKUP_PAUSE).await;
            }
        };
        tokio::time::timeout(LOOKUP_TIMEOUT, until_found).await.err().map(|_| explain_failure())
    }

    /// `false` also on a machine without `getent`.
    async fn is_not_found(&mut self) -> bool {
        const NOT_FOUND: &str = "2";
        self.requests.write_all(b"\n").await.is_ok()
            && self.results.next_line().await.is_ok_and(|status| status.as_deref() == Some(NOT_FOUND))
    }
}

fn explain_failure() -> String {
    let prefers_resolved = std::fs::read_to_string(SWITCH_FILE).is_ok_and(|switch| put_dns_first(&switch).is_some());
    if prefers_resolved {
        format!("names of the mesh do not resolve until you put `dns` before `resolve` in {SWITCH_FILE}")
    } else {
        format!(
            "names of the mesh do not resolve (try `getent hosts {DNS_PROBE_NAME}`): {RESOLV_CONF} needs a name server, and \
             `hosts` in {SWITCH_FILE} needs `dns`"
        )
    }
}

/// `None` unless `resolve` comes before `dns` in the line `hosts`.
fn put_dns_first(switch: &str) -> Option<String> {
    let line = switch.lines().find(|line| line.trim_start().starts_with("hosts:"))?;
    let sources = line.split('#').next()?.split_once(':')?.1;
    sources
        .split_whitespace()
        .find(|source| ["dns", "resolve"].contains(source))
        .filter(|first| *first == "resolve")?;
    let lines = switch.lines().map(|it| if it == line { edit_line(line) } else { format!("{it}\n") });
    Some(lines.collect())
}

fn edit_line(line: &str) -> String {
    format!("{ORIGINAL}{line}\n{}\n", line.replacen("resolve", "dns resolve", 1))
}

fn undo(switch: &str) -> Option<String> {
    let line = switch.lines().find_map(|line| line.strip_prefix(ORIGINAL))?;
    Some(switch.replacen(&edit_line(line), &format!("{line}\n"), 1)).filter(|original| original != switch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_is_put_before_resolve_once_and_taken_out_again() {
        for (switch, expected) in [
            (
                "passwd: files\nhosts: files resolve [!UNAVAIL=return] dns\n",
                Some("hosts: files dns resolve [!UNAVAIL=return] dns"),
            ),
            ("hosts: files dns resolve\n", None),
            ("# hosts: resolve\nhosts: files # resolve\n", None),
        ] {
            let edited = put_dns_first(switch);
            assert_eq!(edited.as_deref().and_then(|text| text.lines().last()), expected, "{switch}");
            let Some(edited) = edited else { continue };
            assert_eq!((put_dns_first(&edited), undo(&edited)), (None, Some(switch.to_owned())));
            assert_eq!(undo(&edited.replace("dns resolve", "dns myhostname resolve")), None);
        }
    }
}
