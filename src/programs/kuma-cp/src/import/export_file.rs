//! Reads the output of Kuma's `kumactl export`, and refuses one that is incomplete.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use identity::token::KeyRing;
use model::kinds::workload::WorkloadStatus;
use model::registry::{self, DATAPLANE, GLOBAL_SECRET, WORKLOAD, ZONE};
use store::State;

use crate::adoption::KumaData;

const REMEDY: &str =
    "Use --from-api, or export with Kuma's own kumactl: `kumactl export --profile all --include-admin`";

/// Kuma's `kumactl export` reads only the first page of each list, which has this many items.
const PAGE_SIZE: usize = 100;

/// Reads the file.
///
/// # Errors
/// If it is no export, or lacks resources.
pub(super) fn read(file: &Path) -> Result<KumaData> {
    let text = text_files::read(file)?;
    let mut data = KumaData::default();
    let header = text.lines().next().and_then(|line| line.strip_prefix("# ")).unwrap_or_default();
    let field = |name| header.split(", ").find_map(|field| field.strip_prefix(name)).unwrap_or_default();
    super::kuma_api::check_version(field("Version: "))?;
    data.set_cluster_id(field("ClusterId: "));
    for (number, document) in model::yaml::read_all(&text)?.into_iter().enumerate() {
        ensure!(document["type"].is_string(), "document {number} is not a resource in the Universal format. {REMEDY}");
        data.add(document);
    }
    check_complete(&data.state())?;
    let message = "An export lacks this CA. Proxies get a new one when they reconnect";
    data.report.difference("GlobalSecret/envoy-admin-ca", message);
    Ok(data)
}

fn check_complete(state: &State) -> Result<()> {
    // This key comes last, so a file that was cut off lacks it too.
    let key = identity::token::latest_signing_key(&KeyRing::User, state.list_kind(GLOBAL_SECRET).map(|it| &**it));
    ensure!(
        key.is_ok(),
        "the export lacks the signing keys, so all tokens and certificates would become invalid. {REMEDY}"
    );
    let has_proxies = |status: &WorkloadStatus| status.dataplane_proxies.total > 0;
    let counts_proxies = state.list_kind(WORKLOAD).any(|it| it.status().is_some_and(has_proxies));
    let has_workloads = state.list_kind(DATAPLANE).any(|it| it.label(model::labels::WORKLOAD).is_some());
    if state.count(ZONE) == 0
        || counts_proxies && state.count(DATAPLANE) == 0
        || has_workloads && state.count(WORKLOAD) == 0
    {
        bail!("the export lacks Zones, Dataplanes or generated resources. {REMEDY}");
    }
    for first in registry::KINDS.iter().flat_map(|kind| state.first_in_each_mesh(*kind)) {
        ensure!(
            state.in_mesh(first.kind, &first.mesh).count() != PAGE_SIZE,
            "the file has exactly {PAGE_SIZE} resources of type {}, and Kuma's export leaves out all \
             further ones. Use --from-api or --from-database",
            first.kind
        );
    }
    Ok(())
}
