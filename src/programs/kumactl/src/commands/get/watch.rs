//! `kumactl get --watch`. It prints each change once, also across lost connections.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Result, bail};
use model::Kind;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cli::{Format, GetFlags};
use crate::client::{ApiError, Client, DecodeError, Json, query_string};
use crate::commands::lists::resources;
use crate::names::Subject;
use crate::output::table::{Fit, table};
use crate::resources::{ResourceHeader, list_path};

const RETRY_PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
#[error("this control plane does not support --watch: it is Kuma's, or an older release. Run the command without it")]
struct Unsupported;

/// An event of the API.
#[derive(Deserialize)]
struct Event {
    r#type: String,
    revision: Option<u64>,
    epoch: Option<String>,
    resource: Option<Value>,
    end: Option<End>,
}

#[derive(Deserialize)]
struct End {
    message: String,
}

/// A change as it is printed.
#[derive(Serialize)]
struct Change {
    r#type: String,
    resource: Value,
}

/// Runs until the process is stopped. Only the first connection and refusals are not retried.
pub(super) async fn run(flags: &GetFlags, subject: Subject, client: &Client) -> Result<()> {
    let kind = match subject {
        Subject::Kind(kind) => kind,
        Subject::Services => {
            eprintln!("Only MeshServices are watched.");
            model::registry::MESH_SERVICE
        }
        Subject::Policies | Subject::Report(_) => {
            bail!("--watch needs the type of one kind of resource, such as meshtimeouts")
        }
    };
    let mut watcher =
        Watcher { flags, kind, known: None, from: None, epoch: String::new(), failure: None, headers: Vec::new() };
    for attempt in 0.. {
        let Err(error) = watcher.follow(client, attempt).await;
        match error.downcast_ref::<ApiError>().map(|error| error.status) {
            Some(410) if watcher.from.take().is_some() => {
                eprintln!("The missed changes are not available. Listing again: only their result is shown.");
                continue;
            }
            Some(400..429) => return Err(error),
            // Another replica may have a quorum.
            Some(503) => {}
            _ if watcher.known.is_none() || error.is::<Unsupported>() || error.is::<DecodeError>() => {
                return Err(error);
            }
            _ => {}
        }
        let failure = format!("{error:#}");
        if watcher.failure.as_ref() != Some(&failure) {
            eprintln!("Not watching, retrying: {failure}");
            watcher.failure = Some(failure);
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Ok(())
}

struct Watcher<'a> {
    flags: &'a GetFlags,
    kind: Kind,
    /// The resources as they were printed, by name; `None` before the first list.
    known: Option<BTreeMap<String, Value>>,
    /// The revision up to which all changes were printed; `None` if a list is needed.
    from: Option<u64>,
    epoch: String,
    /// The last printed reason why there is no connection.
    failure: Option<String>,
    /// The headers of the table, each padded to the widest cell so far.
    headers: Vec<(String, Fit)>,
}

impl Watcher<'_> {
    /// Prints the changes of one connection.
    async fn follow(&mut self, client: &Client, attempt: usize) -> Result<Infallible> {
        let wanted = self.flags.name.as_deref();
        let (from, epoch) = self.from.map(|from| (from.to_string(), self.epoch.as_str())).unzip();
        let query =
            query_string(&[("watch", Some("true")), ("from", from.as_deref()), ("epoch", epoch), ("name", wanted)]);
        let path = format!("{}?{query}", list_path(self.kind, &self.flags.mesh));
        let mut events = client.events(&path, attempt).await?.ok_or(Unsupported)?;
        if self.failure.take().is_some() {
            eprintln!("Watching again.");
        }
        // They wait for the end of their revision, because the next connection would repeat them.
        let mut changes = Vec::new();
        loop {
            let event: Event = Json { path: path.clone(), text: String::from_utf8(events.next().await?)? }.decode()?;
            if let Some(end) = event.end {
                bail!(end.message);
            }
            // The filter of the API also matches longer names.
            let resource = event.resource.filter(|resource| wanted.is_none_or(|name| resource["name"] == name));
            changes.extend(resource.map(|resource| Change { r#type: event.r#type, resource }));
            if let Some(epoch) = event.epoch {
                self.epoch = epoch;
            }
            if let Some(revision) = event.revision {
                self.complete(revision, std::mem::take(&mut changes))?;
            }
        }
    }

    /// Takes all changes of a revision, or a whole list.
    fn complete(&mut self, revision: u64, mut changes: Vec<Change>) -> Result<()> {
        if self.known.is_none() && changes.is_empty() {
            eprintln!("No resources found. Waiting for changes.");
        }
        let known = self.known.get_or_insert_default();
        if self.from.replace(revision).is_none() {
            changes = differences(known.clone(), changes.into_iter().map(|change| change.resource));
        }
        for Change { r#type, resource } in &changes {
            if r#type == "DELETED" {
                known.remove(resource_name(resource));
            } else {
                known.insert(resource_name(resource).to_owned(), resource.clone());
            }
        }
        for change in &changes {
            match self.flags.output {
                Format::Json => println!("{}", serde_json::to_string(change)?),
                Format::Yaml => print!("---\n{}", model::yaml::to_string(&serde_json::to_value(change)?)),
                Format::Table | Format::Wide => {}
            }
        }
        if self.flags.output.is_text() && !changes.is_empty() {
            self.print_rows(changes)?;
        }
        Ok(())
    }

    fn print_rows(&mut self, changes: Vec<Change>) -> Result<()> {
        let is_first = self.headers.is_empty();
        if is_first {
            // As wide as `MODIFIED`.
            let headers = [("EVENT   ", Fit::Always)].into_iter().chain(resources::headers(Subject::Kind(self.kind)));
            self.headers = headers.map(|(header, fit)| (header.to_owned(), fit)).collect();
        }
        let mut rows = Vec::new();
        for Change { r#type, resource } in changes {
            let resource: ResourceHeader = serde_json::from_value(resource)?;
            let row = [vec![r#type], resources::cells(&resource, clock::now())].concat();
            for ((header, _), cell) in self.headers.iter_mut().zip(&row) {
                *header = format!("{header:<0$}", cell.chars().count());
            }
            rows.push(row);
        }
        let headers: Vec<_> = self.headers.iter().map(|(header, fit)| (header.as_str(), *fit)).collect();
        table(self.flags.output, &headers, rows)
            .lines()
            .skip(usize::from(!is_first))
            .for_each(|line| println!("{line}"));
        Ok(())
    }
}

fn resource_name(resource: &Value) -> &str {
    resource["name"].as_str().unwrap_or_default()
}

/// The changes that lead from the known resources to a new list.
fn differences(mut known: BTreeMap<String, Value>, listed: impl Iterator<Item = Value>) -> Vec<Change> {
    let change = |event_type: &str, resource| Change { r#type: event_type.to_owned(), resource };
    let changes = listed.filter_map(|resource| match known.remove(resource_name(&resource)) {
        None => Some(change("ADDED", resource)),
        Some(former) => (former != resource).then(|| change("MODIFIED", resource)),
    });
    let mut changes: Vec<_> = changes.collect();
    changes.extend(known.into_values().map(|resource| change("DELETED", resource)));
    changes
}
