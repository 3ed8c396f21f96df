//! The flags of `convert`.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use convert_kuma_2::ConversionDifference;

#[derive(Debug, Args)]
pub(crate) struct ConvertFlags {
    /// file, directory or URL with resources, or - for standard input; can be repeated
    #[arg(short, long, required_unless_present = "values")]
    pub(crate) file: Vec<String>,
    /// file or URL with Helm values, or - for standard input
    #[arg(long, conflicts_with_all = ["file", "accept", "partial", "system_namespace"])]
    pub(crate) values: Option<String>,
    /// accept the difference in behavior that a refusal names; can be repeated
    #[arg(long, value_name = "NAME", value_parser = build_difference_parser())]
    pub(crate) accept: Vec<ConversionDifference>,
    /// if something is refused, print the rest, except for what could allow more calls without it
    #[arg(long)]
    pub(crate) partial: bool,
    /// the namespace of the control plane
    #[arg(long, default_value = "kuma-system")]
    pub(crate) system_namespace: String,
}

fn build_difference_parser() -> impl TypedValueParser<Value = ConversionDifference> {
    PossibleValuesParser::new(ConversionDifference::ALL.map(ConversionDifference::name))
        .try_map(|name| name.parse::<ConversionDifference>())
}
