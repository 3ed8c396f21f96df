//! The steps of an import: read, adopt, report, write.

use anyhow::{Context, Result, bail, ensure};
use identity::x509::ServerCa;
use model::Timestamp;
use model::registry::{DATAPLANE, GLOBAL_SECRET, MESH, MESH_SERVICE, SECRET, ZONE};
use settings::keys;
use store::State;

use super::{database, export_file, kuma_api};
use crate::adoption::{self, ImportReport, KumaData};
use crate::cli::ImportFlags;
use crate::replica::offline_recovery;
use crate::server::certificates::{has_pair, in_work_dir};
use crate::settings::{GroupSettings, Loaded, Mode, Settings, StoreSettings, TlsSection};

const ON_KUBERNETES: &str =
    "Kubernetes keeps the resources, so only --dry-run applies. Replace Kuma's installation with this chart";
const IN_PLACE: &str = "Kuma's database needs no import: stop Kuma, and start `kuma-cp run` on it. To leave PostgreSQL, import \
                        with KUMA_STORE_TYPE=raft";

/// Runs the command, and prints its report.
///
/// # Errors
/// If the source cannot be read, the report has errors, or the store is in use.
pub(crate) async fn run(Loaded { settings, warnings }: Loaded, flags: &ImportFlags) -> Result<()> {
    let mut data = match (&flags.from_api, &flags.from_file) {
        (Some(url), _) => kuma_api::read(url, flags).await.context("could not read Kuma's API")?,
        (None, Some(file)) => {
            export_file::read(file).with_context(|| format!("could not import {}", file.display()))?
        }
        (None, None) => database::read(&settings).await.context("could not read Kuma's database (store.postgres)")?,
    };
    let read = data.state();
    let now = clock::now();
    let on_kubernetes = data.is_on_kubernetes();
    ensure!(flags.dry_run || !on_kubernetes, ON_KUBERNETES);
    ensure!(
        read.count(MESH) > 0 || data.report.error_count() > 0,
        "the source has no Mesh: check that you import from the right API, database or file"
    );
    let counts =
        [MESH, ZONE, MESH_SERVICE, DATAPLANE, SECRET, GLOBAL_SECRET].map(|it| format!("{it}: {}", read.count(it)));
    println!("Read {} resources ({}).", read.len(), counts.join(", "));

    let state = adoption::adopted(&read, adoption::adopt(&read, &settings.site(), now)?);
    let mut report = adoption::review(&mut data, &state, &settings, now)?;
    for warning in warnings.into_iter().chain(::settings::unknown_variables()) {
        report.difference(warning, "These settings are ignored");
    }
    if !on_kubernetes && !flags.new_certificate {
        check_certificate(&mut report, &settings)?;
    }
    print!("{report}");
    ensure!(report.error_count() == 0, "nothing was imported: fix each ERROR above, and run the command again");
    // Kuma's own store needs no import, but its user wants the report.
    let is_in_place = on_kubernetes || shares_database(&data, &settings, flags);
    ensure!(flags.dry_run || !is_in_place, IN_PLACE);
    if is_in_place {
        println!("Dry run: no errors. {}.", if on_kubernetes { ON_KUBERNETES } else { IN_PLACE });
        return Ok(());
    }
    let target = write(&settings, state, now, flags.dry_run).await?;
    if flags.dry_run {
        println!("Dry run: no errors. Nothing was written to {target}.");
    } else {
        println!("Imported into {target}. Stop the source, and start `kuma-cp run` with the same settings.");
    }
    Ok(())
}

/// Whether the store is the database of the source.
fn shares_database(data: &KumaData, settings: &Settings, flags: &ImportFlags) -> bool {
    let paths = [
        keys::STORE_TYPE.path(),
        keys::POSTGRES_HOST.path(),
        keys::POSTGRES_PORT.path(),
        keys::POSTGRES_DB_NAME.path(),
    ];
    matches!(settings.store, StoreSettings::Postgres(_))
        && (flags.from_database || paths.iter().all(|path| data.setting(path) == Some(settings.tree.json(path))))
}

/// Proxies and zones pin the certificate that Kuma has generated, and no source contains its key.
fn check_certificate(report: &mut ImportReport, settings: &Settings) -> Result<()> {
    let server = if settings.mode == Mode::Global { TlsSection::ZONES } else { TlsSection::PROXIES };
    let is_plaintext = settings.zone_server.as_ref().is_some_and(|server| !server.tls_enabled);
    if is_plaintext || !server.paths(&settings.tree)[0].is_empty() {
        return Ok(());
    }
    let files = in_work_dir(settings);
    // A new group would replace the certificate of an earlier one.
    let is_raft = matches!(settings.store, StoreSettings::Raft { .. });
    if !has_pair(&files)? || is_raft && ServerCa::is_of_a_group(&text_files::read(&files.certificate)?) {
        report.error(
            settings.work_dir.display(),
            "Proxies and zones would not trust a new server certificate. Set general.tlsCertFile and tlsKeyFile as in Kuma, or \
             copy kuma-cp.crt and kuma-cp.key from its ~/.kuma to this directory. If no client verifies it, pass --new-certificate",
        );
    }
    Ok(())
}

/// Stores all of the state or nothing, and says where.
async fn write(settings: &Settings, mut state: State, now: Timestamp, dry_run: bool) -> Result<String> {
    match &settings.store {
        StoreSettings::Memory => bail!("store.type is memory, which keeps nothing: set it to raft or postgres"),
        StoreSettings::Kubernetes { .. } => bail!(ON_KUBERNETES),
        StoreSettings::Postgres(database) => {
            postgres_store::import(database, &state, dry_run).await?;
            Ok(format!("the database {}", settings.tree.get(keys::POSTGRES_DB_NAME)))
        }
        StoreSettings::Raft { data_dir, .. } => {
            // The checks hold for these settings, so the group keeps them.
            let group = GroupSettings::default().completed(&settings.tree, &State::new());
            state.apply(&group.txn(&state)?, now, 0)?;
            offline_recovery::import(&settings.store, (!dry_run).then_some(state)).await?;
            Ok(data_dir.display().to_string())
        }
    }
}
