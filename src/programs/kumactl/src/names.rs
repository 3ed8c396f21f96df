//! The names of things on the command line. All commands look them up here.

use anyhow::{Context, Result};
use model::Kind;
use model::registry::{DATAPLANE, GLOBAL_SECRET, KINDS, MESH_SERVICE};

/// What the argument TYPE refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// The resources of one kind.
    Kind(Kind),
    /// MeshServices, MeshMultiZoneServices and MeshExternalServices.
    Services,
    /// The policies of all kinds.
    Policies,
    /// Something that is not a resource.
    Report(ReportType),
}

/// What `get` and `inspect` show besides resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReportType {
    /// The replicas of the control plane.
    Replicas,
    /// The credentials and trust domains of a mesh.
    Identity,
    /// The problems that have lasted.
    Findings,
    JoinTokens,
    /// The machines or zones that have joined.
    Members,
    /// The user, dataplane and zone tokens that were issued.
    Tokens,
    RevokedUsers,
}

/// One name of a subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TypeName {
    pub(crate) text: &'static str,
    pub(crate) subject: Subject,
    pub(crate) is_plural: bool,
}

/// The singular and plural names that the registry of kinds does not have.
const OTHER_NAMES: [(Subject, &str, &str); 13] = [
    (Subject::Kind(DATAPLANE), "proxy", "proxies"),
    (Subject::Kind(GLOBAL_SECRET), "global-secret", "global-secrets"),
    (Subject::Services, "service", "services"),
    (Subject::Services, "svc", ""),
    (Subject::Policies, "policy", "policies"),
    (Subject::Report(ReportType::Replicas), "replica", "replicas"),
    (Subject::Report(ReportType::Identity), "identity", "identities"),
    (Subject::Report(ReportType::Findings), "finding", "findings"),
    (Subject::Report(ReportType::JoinTokens), "join-token", "join-tokens"),
    (Subject::Report(ReportType::Members), "member", "members"),
    (Subject::Report(ReportType::Members), "machine", "machines"),
    (Subject::Report(ReportType::Tokens), "token", "tokens"),
    (Subject::Report(ReportType::RevokedUsers), "revoked-user", "revoked-users"),
];

/// All names. The first one of a subject is its usual singular.
pub(crate) fn all() -> impl Iterator<Item = TypeName> {
    let kinds = KINDS.iter().copied().filter(|kind| !kind.kumactl_arg.is_empty());
    let rows = kinds.flat_map(|kind| {
        [(Subject::Kind(kind), kind.kumactl_arg, kind.kumactl_list_arg), (Subject::Kind(kind), kind.short, "")]
    });
    let names = rows.chain(OTHER_NAMES).flat_map(|(subject, singular, plural)| {
        [(singular, false), (plural, true)].map(|(text, is_plural)| TypeName { text, subject, is_plural })
    });
    names.filter(|name| !name.text.is_empty())
}

/// Looks up a name in any case, so that `MeshTimeout` from a table works too.
pub(crate) fn find(argument: &str) -> Option<TypeName> {
    all().find(|name| name.text.eq_ignore_ascii_case(argument))
}

/// The same for `get` and `inspect`, with the error of Kuma, where each type is a subcommand.
pub(crate) fn parse_subcommand(argument: &str, command: &str) -> Result<TypeName> {
    find(argument).with_context(|| format!("unknown command {argument:?} for \"kumactl {command}\"{}", hint(argument)))
}

/// The subject of a command that works only on stored resources.
pub(crate) fn parse_resource_type(argument: &str) -> Result<Subject> {
    let subject = find(argument).with_context(|| format!("unknown TYPE: {argument}{}", hint(argument)))?.subject;
    anyhow::ensure!(!subject.kinds().is_empty(), "{argument} is not a resource type: see `kumactl inspect {argument}`");
    Ok(subject)
}

/// The end of the error for an unknown type: its successor, if Kuma 2.x had it, or else the nearest name.
pub(crate) fn hint(argument: &str) -> String {
    model::input::hint(argument, model::input::kind_successor(argument), all().map(|name| name.text))
}

/// The other names of a subcommand that is named after these subjects.
pub(crate) fn aliases(command: &str, subjects: &[Subject]) -> Vec<&'static str> {
    let names = all().filter(|name| subjects.contains(&name.subject)).map(|name| name.text);
    let kinds = subjects.iter().filter_map(|subject| Some(subject.single_kind()?.name));
    names.chain(kinds).filter(|name| *name != command).collect()
}

/// The names of each subject, for `--help`.
pub(crate) fn help() -> String {
    let mut lines: Vec<(Subject, String)> = Vec::new();
    for name in all() {
        match lines.iter_mut().find(|(subject, _)| *subject == name.subject) {
            Some((_, line)) => *line += &format!(", {}", name.text),
            None => lines.push((name.subject, format!("\n  {}", name.text))),
        }
    }
    let lines = lines.into_iter().map(|(subject, line)| match subject {
        Subject::Services | Subject::Policies => line + " (all kinds)",
        Subject::Kind(_) | Subject::Report(_) => line,
    });
    format!("Types, each with all its names:{}", lines.collect::<String>())
}

impl Subject {
    /// The names for services of any kind, and for the usual kind.
    pub(crate) const SERVICE_NAMES: [Self; 2] = [Self::Services, Self::Kind(MESH_SERVICE)];

    /// The kinds of its resources; none if it is a report.
    pub(crate) fn kinds(self) -> Vec<Kind> {
        let includes = |kind: &Kind| match self {
            Self::Kind(own) => own == *kind,
            Self::Services => kind.is_destination,
            Self::Policies => kind.is_policy,
            Self::Report(_) => false,
        };
        KINDS.iter().copied().filter(includes).collect()
    }

    /// Its kind, if it has exactly one.
    pub(crate) fn single_kind(self) -> Option<Kind> {
        if let Self::Kind(kind) = self { Some(kind) } else { None }
    }

    /// Whether it consists of services, of one kind or of all.
    pub(crate) fn is_service(self) -> bool {
        self == Self::Services || self.single_kind().is_some_and(|kind| kind.is_destination)
    }

    /// Whether it consists of policies, of one kind or of all.
    pub(crate) fn is_policy(self) -> bool {
        self == Self::Policies || self.single_kind().is_some_and(|kind| kind.is_policy)
    }
}

impl std::fmt::Display for Subject {
    /// Writes the name of its kind, or else its singular.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let singular = || all().find(|name| name.subject == *self).map_or("", |name| name.text);
        f.write_str(self.single_kind().map_or_else(singular, |kind| kind.name))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn each_name_has_one_meaning() {
        for name in all() {
            assert_eq!(find(&name.text.to_uppercase()), Some(name));
        }
    }

    #[test]
    fn subcommands_that_are_named_after_a_thing_accept_all_its_names() {
        for (command, subject) in [
            ("explain", Subject::Kind(DATAPLANE)),
            ("revoke", Subject::Kind(DATAPLANE)),
            ("revoke", Subject::Kind(model::registry::ZONE)),
            ("top", Subject::Services),
            ("top", Subject::Kind(MESH_SERVICE)),
        ] {
            for name in all().filter(|name| name.subject == subject) {
                assert!(Cli::try_parse_from(["kumactl", command, name.text, "web"]).is_ok(), "{command} {}", name.text);
            }
        }
    }
}
