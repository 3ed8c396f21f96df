//! The arguments of `auth`.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use model::kinds::access_role::AccessVerb;

use super::values::Format;

/// `auth`.
#[derive(Debug, Subcommand)]
pub(crate) enum AuthCommand {
    /// Show your name, groups and roles
    Whoami {
        #[command(flatten)]
        user: OtherUser,
        /// output format; `wide` lists every rule
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Format,
    },
    /// Say whether you have a right, and why (exit code 1: no)
    CanI(CanIFlags),
}

/// Somebody else to answer for. That needs the right to read roles and bindings.
#[derive(Debug, Args)]
pub(crate) struct OtherUser {
    /// answer for this user
    #[arg(long = "as", value_name = "USER")]
    pub(crate) user: Option<String>,
    /// answer for a member of this group; can be repeated
    #[arg(long = "as-group", value_name = "GROUP")]
    pub(crate) groups: Vec<String>,
}

/// `auth can-i`.
#[derive(Debug, Args)]
pub(crate) struct CanIFlags {
    /// what you want to do, in upper or lower case
    #[arg(ignore_case = true, value_parser = PossibleValuesParser::new(AccessVerb::TEXTS).map(|verb| AccessVerb::from(&*verb.to_uppercase())))]
    pub(crate) verb: AccessVerb,
    /// the type of the resource, such as meshtimeout or proxy
    #[arg(value_name = "TYPE")]
    pub(crate) kind: Option<String>,
    /// the name of the resource; default: any
    pub(crate) name: Option<String>,
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// on a global control plane, the zone of the resource
    #[arg(long)]
    pub(crate) zone: Option<String>,
    /// a label in the targetRef of the policy; can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) target: Vec<String>,
    #[command(flatten)]
    pub(crate) user: OtherUser,
}
