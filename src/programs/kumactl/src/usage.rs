//! Errors in the command line. Each is one line that names the wrong or missing argument, and a remedy if there is one.

use clap::Error;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use model::input::{self, Successors};

/// Flags and commands of Kuma 2.x.
#[rustfmt::skip]
const REMOVED: Successors = Successors(&[
    ("--ingress-*", "use --set with meshes[0].name and meshes[0].ingress"),
    ("--egress-*", "use --set with meshes[0].name and meshes[0].egress"),
    ("--ebpf*", "traffic is redirected with iptables"),
    ("--kuma-dp-uid", "use --kuma-dp-user"),
    ("--redirect-inbound-port-v6", "use --ip-family-mode"),
    ("--exclude-outbound-tcp-ports-for-uids --exclude-outbound-udp-ports-for-uids", "use --exclude-outbound-ports-for-uids"),
    ("--experimental-gatewayapi", "routes of the Gateway API are read when their CRDs are installed"),
    ("--tls-kds-global-server-secret", "use --tls-general-secret"),
    ("--tls-api-server-client-certs-secret", "use user tokens"),
    ("--cni-registry --cni-repository --cni-version", "use --set with cni.image"),
    ("observability metrics tracing logging", "install these tools with their own charts, and use MeshMetric, MeshTrace and MeshAccessLog"),
    ("gateway --without-gateway", "run a gateway of your choice with a sidecar"),
    ("zone-ingress-token", "use dataplane-token"),
]);

/// Commands of similar tools, each with ours.
const SYNONYMS: [(&str, &str); 6] = [
    ("describe", "inspect"),
    ("show", "inspect"),
    ("list", "get"),
    ("create", "apply"),
    ("edit", "apply"),
    ("remove", "delete"),
];

/// The successor of an unknown flag or command, or the similar one that clap found, or else where to find help.
fn hint(name: &str, error: &Error) -> String {
    let similar = [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand].map(|kind| context(error, kind));
    let advice = input::hint(name, REMOVED.find(name), similar.iter().flatten().map(String::as_str));
    if advice.is_empty() { help_hint(error) } else { advice }
}

/// The end of a message that points to the help of the command.
fn help_hint(error: &Error) -> String {
    format!(" (see `{} --help`)", command_path(error))
}

/// The error on one line; `None` if the user asked for help.
pub(crate) fn describe(error: &Error) -> Option<String> {
    Some(match error.kind() {
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayVersion
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
        | ErrorKind::MissingSubcommand => return None,
        ErrorKind::MissingRequiredArgument => missing(error),
        ErrorKind::InvalidSubcommand => {
            let given = context(error, ContextKind::InvalidSubcommand).join(" ");
            let synonym = SYNONYMS.iter().find(|(other, _)| *other == given && command_path(error) == "kumactl");
            let advice = match (synonym, crate::names::find(&given)) {
                (Some((_, ours)), _) => format!(" (see `kumactl {ours}`)"),
                (None, Some(_)) => format!(" (see `kumactl inspect {given}`)"),
                (None, None) => hint(&given, error),
            };
            format!("unknown command {given:?} for {:?}{advice}", command_path(error))
        }
        ErrorKind::UnknownArgument => unknown(&context(error, ContextKind::InvalidArg).join(" "), error),
        ErrorKind::InvalidValue if first(error, ContextKind::InvalidArg).starts_with("--output") => {
            let formats = context(error, ContextKind::ValidValue).join(", ");
            format!("unknown output format {:?}: use one of {formats}", first(error, ContextKind::InvalidValue))
        }
        _ => {
            let text = error.to_string();
            text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
        }
    })
}

fn context(error: &Error, kind: ContextKind) -> Vec<String> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => vec![text.clone()],
        Some(ContextValue::Strings(texts)) => texts.clone(),
        _ => Vec::new(),
    }
}

fn first(error: &Error, kind: ContextKind) -> String {
    context(error, kind).into_iter().next().unwrap_or_default()
}

/// `kumactl config`, from the usage line of the error.
fn command_path(error: &Error) -> String {
    let usage = match error.get(ContextKind::Usage) {
        Some(ContextValue::StyledStr(usage)) => usage.to_string(),
        _ => String::new(),
    };
    let words = usage.split_whitespace().skip(1).take_while(|word| !word.starts_with(['<', '[', '-']));
    words.collect::<Vec<_>>().join(" ")
}

/// Lists the required arguments and flags that were not given.
fn missing(error: &Error) -> String {
    // clap writes `<NAME>`, `<TEXT>...`, `--file <FILE>`, and for alternatives `<--file <FILE>|--delete <FILE>>`.
    let names: Vec<String> = context(error, ContextKind::InvalidArg)
        .iter()
        .map(|argument| argument.trim_end_matches('.').replace(['<', '>'], "").replace('|', " or "))
        .collect();
    let noun = if names.len() == 1 { "argument" } else { "arguments" };
    format!("missing {noun} {}{}", names.join(" and "), help_hint(error))
}

fn unknown(argument: &str, error: &Error) -> String {
    if argument.starts_with('-') && argument != "-" {
        format!("unknown flag: {argument}{}", hint(argument, error))
    } else {
        format!("unexpected argument {argument:?}{}", help_hint(error))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;

    fn said(line: &str) -> Option<String> {
        describe(&Cli::try_parse_from(line.split(' ')).unwrap_err())
    }

    #[test]
    fn mistakes_are_told_in_the_words_of_kuma() {
        let cases = [
            ("kumactl apply", "missing argument --file FILE (see `kumactl apply --help`)"),
            (
                "kumactl config control-planes add",
                "missing arguments --name NAME and --address ADDRESS (see `kumactl config control-planes add --help`)",
            ),
            ("kumactl nothing", "unknown command \"nothing\" for \"kumactl\" (see `kumactl --help`)"),
            (
                "kumactl config nothing",
                "unknown command \"nothing\" for \"kumactl config\" (see `kumactl config --help`)",
            ),
            ("kumactl top proxies", "unknown command \"proxies\" for \"kumactl top\" (see `kumactl inspect proxies`)"),
            ("kumactl describe proxy web", "unknown command \"describe\" for \"kumactl\" (see `kumactl inspect`)"),
            ("kumactl get proxy web canary", "unexpected argument \"canary\" (see `kumactl get --help`)"),
            ("kumactl version --nothing", "unknown flag: --nothing (see `kumactl version --help`)"),
            ("kumactl version -x", "unknown flag: -x (see `kumactl version --help`)"),
            ("kumactl delete", "missing arguments TYPE and NAME (see `kumactl delete --help`)"),
            ("kumactl delete mesh", "missing argument NAME (see `kumactl delete --help`)"),
            ("kumactl diff", "missing argument --file FILE or --delete FILE (see `kumactl diff --help`)"),
            ("kumactl get meshes -o xml", "unknown output format \"xml\": use one of table, wide, yaml, json"),
        ];
        for (line, expected) in cases {
            assert_eq!(said(line).as_deref(), Some(expected), "{line}");
        }
    }

    #[test]
    fn removed_flags_and_commands_name_their_successor() {
        let lines = ["kumactl install control-plane --ingress-enabled", "kumactl install observability"];
        crate::testing::check_text("removed_flags", &lines.map(|line| said(line).unwrap() + "\n").concat());
    }

    #[test]
    fn a_command_that_needs_another_shows_its_help() {
        for line in ["kumactl", "kumactl get", "kumactl inspect", "kumactl config", "kumactl help"] {
            assert_eq!(said(line), None, "{line}");
        }
    }
}
