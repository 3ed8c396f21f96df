//! Keeps the totals for charts across restarts: in a file of each replica, and not in the store.
//!
//! A replica without that file, such as a new Pod, gets them from the others.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use actors::read_traffic_clock;
use call_stats::{PortSnapshot, RETENTION_S, SeriesFilter, TrafficArchive, TrafficQuery};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::traffic::CallReader;
use crate::blocking::run_blocking;
use crate::questions::question::Question;

const INTERVAL: Duration = Duration::from_mins(1);
/// Each round reads this far back, in case a replica has not answered in the rounds before.
const OVERLAP_S: u32 = 600;
const ARCHIVE_BYTES_MAX: usize = 16 << 20;
/// A larger archive is written less often.
const WRITTEN_BYTES_PER_ROUND: usize = 2 << 20;
/// A new replica may need some seconds to find the others.
const COPY_ATTEMPTS: usize = 30;
const COPY_INTERVAL: Duration = Duration::from_secs(2);

/// What a replica keeps for charts. Its JSON is the file of format 1.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Charts {
    pub(crate) zone: TrafficArchive,
    /// The last minutes in the table of the process that wrote the file. They count as calls of the next table, because a minute
    /// can have calls in both.
    table: TrafficArchive,
}

/// Asks a replica for its archive.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ArchiveQuestion {}

impl Question for ArchiveQuestion {
    type Answer = TrafficArchive;
    const NAME: &'static str = "charts";
    const TIMEOUT: Duration = Duration::from_secs(10);
}

impl CallReader {
    /// Archives the totals of this zone every minute, and a last time when `shutdown` completes.
    pub async fn archive_traffic(&self, directory: &Path, shutdown: impl Future<Output = ()>) {
        let file = directory.join(format!("charts-1.{}.json", self.site.zone().unwrap_or_default()));
        self.load_charts(file.clone()).await;
        let repeat = async {
            self.copy_archives().await;
            let mut rounds = 0;
            loop {
                let recent = TrafficArchive::from_ports(self.ask_tables(build_query()).await.0.ports);
                let bytes = self.add_to_archive(recent).await;
                rounds += 1;
                if rounds * WRITTEN_BYTES_PER_ROUND >= bytes {
                    self.save_charts(file.clone()).await;
                    rounds = 0;
                }
                sleep(INTERVAL).await;
            }
        };
        futures::future::select(pin!(repeat), pin!(shutdown)).await;
        self.save_charts(file).await;
    }

    async fn copy_archives(&self) {
        for _ in 0..COPY_ATTEMPTS {
            let answers = self.peers.ask_replicas(&ArchiveQuestion {}).await.answers;
            let mut has_copied = false;
            for archive in answers.into_values().filter(|archive| *archive != TrafficArchive::default()) {
                self.add_to_archive(archive).await;
                has_copied = true;
            }
            if has_copied {
                return;
            }
            sleep(COPY_INTERVAL).await;
        }
    }

    /// Runs `edit` on a blocking thread.
    pub(crate) async fn edit_charts<T: Send + 'static>(
        &self,
        edit: impl FnOnce(&mut Charts) -> T + Send + 'static,
    ) -> T {
        let charts = Arc::clone(&self.charts);
        run_blocking(move || edit(&mut charts.lock().unwrap_or_else(PoisonError::into_inner))).await
    }

    /// Completes the answer of the tables to a query for a history.
    pub(super) async fn read_archive(&self, query: TrafficQuery, recent: Vec<PortSnapshot>) -> Vec<PortSnapshot> {
        let now = read_traffic_clock();
        self.edit_charts(move |charts| charts.zone.read(now, &query, recent)).await
    }

    /// What the table of the previous process adds to the answer of this table.
    pub(super) async fn read_previous_table(&self, query: TrafficQuery) -> Vec<PortSnapshot> {
        let now = read_traffic_clock();
        let query = TrafficQuery { history_s: query.history_s.min(RETENTION_S), ..query };
        self.edit_charts(move |charts| charts.table.read(now, &query, Vec::new())).await
    }

    /// Returns the size of the archive.
    async fn add_to_archive(&self, more: TrafficArchive) -> usize {
        let now = read_traffic_clock();
        self.edit_charts(move |charts| {
            charts.table.expire(now, ARCHIVE_BYTES_MAX);
            charts.zone.complete(more);
            charts.zone.expire(now, ARCHIVE_BYTES_MAX)
        })
        .await
    }

    async fn load_charts(&self, file: PathBuf) {
        let path = file.display().to_string();
        match run_blocking(move || io::Result::Ok(serde_json::from_slice(&std::fs::read(file)?)?)).await {
            Ok(saved) => self.edit_charts(|charts| *charts = saved).await,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(%error, path, "could not read the saved charts; they begin anew"),
        }
    }

    /// A zone without calls gets no file.
    async fn save_charts(&self, file: PathBuf) {
        let path = file.display().to_string();
        let table = TrafficArchive::from_ports(self.read_own_traffic(build_query()).await.ports);
        if self.add_to_archive(table.clone()).await == 0 {
            return;
        }
        let charts = Charts { zone: self.edit_charts(|charts| charts.zone.clone()).await, table };
        if let Err(error) = run_blocking(move || write_charts(&charts, &file)).await {
            tracing::warn!(%error, path, "could not save the charts; they are kept in memory");
        }
    }
}

fn build_query() -> TrafficQuery {
    TrafficQuery { history_s: OVERLAP_S, ..TrafficQuery::new(SeriesFilter::History, read_traffic_clock()) }
}

fn write_charts(charts: &Charts, file: &Path) -> io::Result<()> {
    let directory = file.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(directory)?;
    let mut new = tempfile::NamedTempFile::new_in(directory)?;
    new.write_all(&serde_json::to_vec(charts)?)?;
    new.as_file().sync_data()?;
    Ok(new.persist(file).map(drop)?)
}
