//! `convert`: prints resources or Helm values of Kuma 2.x in the current form. It needs no control plane.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use convert_kuma_2::{Conversion, ConversionNotice};

use crate::cli::{ConvertFlags, Subdirectories};
use crate::{chart, manifests};

/// How many resources are named for one warning. The others are counted, so that hundreds of Dataplanes do not hide the rest.
const NAMED_MAX: usize = 10;

pub(crate) async fn run(flags: &ConvertFlags) -> Result<()> {
    let conversion = match &flags.values {
        Some(source) => values(source).await?,
        None => resources(flags).await?,
    };
    if conversion.refusals.is_empty() || flags.partial {
        print!("{}", model::yaml::to_string_multiple(&conversion.documents));
    }
    report(&conversion);
    match conversion.refusals.len() {
        0 => Ok(()),
        count if flags.partial => bail!("{count} refused: the output is incomplete"),
        count if flags.values.is_some() => bail!("{count} refused, so nothing was printed: edit the values"),
        count => bail!("{count} refused, so nothing was printed: edit the input, or see the rest with --partial"),
    }
}

async fn resources(flags: &ConvertFlags) -> Result<Conversion> {
    let mut documents = Vec::new();
    for source in &flags.file {
        let files = manifests::read_tree(source, Subdirectories::Warn).await?;
        documents.extend(manifests::list_documents(&files, &BTreeMap::new())?);
    }
    let has_resource = documents.iter().any(|document| document.get("kind").or(document.get("type")).is_some());
    ensure!(has_resource, "the input has no resources; for Helm values, use --values");
    Ok(convert_kuma_2::convert_resources(&documents, &flags.system_namespace, &flags.accept))
}

async fn values(source: &str) -> Result<Conversion> {
    let values = model::yaml::read_strict(&manifests::read(source).await?).with_context(|| source.to_owned())?;
    ensure!(values.is_object(), "{source}: expected a map of values");
    let mut conversion = convert_kuma_2::convert_values(values);
    for values in &conversion.documents {
        let notice = |message| ConversionNotice { resource: "values".to_owned(), field: String::new(), message };
        conversion.refusals.extend(chart::objections(values)?.into_iter().map(notice));
    }
    Ok(conversion)
}

fn report(conversion: &Conversion) {
    if !conversion.skipped.is_empty() {
        let kinds: Vec<_> = conversion.skipped.iter().map(|(kind, count)| format!("{kind} ({count})")).collect();
        eprintln!("Not printed, because they are generated or are not resources of Kuma: {}", kinds.join(", "));
    }
    let mut warnings = BTreeMap::<_, Vec<&str>>::new();
    for warning in &conversion.warnings {
        warnings.entry((warning.field.clone(), warning.message.clone())).or_default().push(&warning.resource);
    }
    for ((field, message), resources) in warnings {
        let resource = model::names::list_first(resources, NAMED_MAX);
        eprintln!("Warning: {}", ConversionNotice { resource, field, message });
    }
    for (difference, places) in &conversion.accepted {
        eprintln!("Accepted {}: {}", difference.name(), difference.effect());
        for place in places {
            eprintln!("  {place}");
        }
    }
    for refusal in &conversion.refusals {
        eprintln!("Refused: {refusal}");
    }
    for (part, causes) in &conversion.withheld {
        let causes = causes.iter().cloned().collect::<Vec<_>>().join(", ");
        eprintln!("Withheld: {part}, which could allow more calls without {causes}");
    }
}
