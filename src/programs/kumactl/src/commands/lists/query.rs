//! What a user asks of a list.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use api_types::StatusPage;
use jiff::Timestamp;
use model::input::hint;
use model::registry::ZONE;
use serde::de::value::StrDeserializer;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::cli::{FilterFlags, Format};
use crate::client::{Client, Json};
use crate::names::{self, Subject};
use crate::pages::{self, Page, PageRange};
use crate::resources;

/// The mesh, the filters and the format of a list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListQuery<'a> {
    pub(crate) mesh: &'a str,
    pub(crate) name: NameFilter<'a>,
    /// The name of a kind, for lists of several kinds.
    pub(crate) kind: Option<&'a str>,
    /// A value of the column STATUS.
    pub(crate) status: Option<&'a str>,
    pub(crate) zone: Option<&'a str>,
    /// Only the proxies of this service.
    pub(crate) service: Option<&'a str>,
    /// Only the proxies with these labels, each as `key=value`.
    pub(crate) tags: &'a [String],
    pub(crate) range: PageRange<'a>,
    pub(crate) format: Format,
    /// The time from which ages are counted.
    pub(crate) now: Timestamp,
}

/// Which names a list shows.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NameFilter<'a> {
    All,
    Containing(&'a str),
    Exactly(&'a str),
}

impl<'a> NameFilter<'a> {
    /// The parameter `name` of the API, which also matches longer names.
    pub(crate) fn text(self) -> Option<&'a str> {
        match self {
            Self::All => None,
            Self::Containing(text) | Self::Exactly(text) => Some(text),
        }
    }

    pub(crate) fn matches(self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Containing(text) => name.contains(text),
            Self::Exactly(text) => name == text,
        }
    }
}

impl<'a> ListQuery<'a> {
    /// A query without filters.
    pub(crate) fn new(mesh: &'a str, format: Format, now: Timestamp) -> Self {
        let name = NameFilter::All;
        let range = PageRange::default();
        Self { mesh, name, kind: None, status: None, zone: None, service: None, tags: &[], range, format, now }
    }

    /// The same query with the filters of the command line.
    pub(crate) fn with_filters(self, flags: &'a FilterFlags) -> Self {
        let kind_name = |text| names::find(text).and_then(|it| it.subject.single_kind()).map_or(text, |it| it.name);
        Self {
            kind: flags.kind.as_deref().map(kind_name),
            status: flags.state.as_deref(),
            zone: flags.zone.as_deref(),
            service: flags.service.as_deref(),
            tags: &flags.tag,
            ..self
        }
    }

    /// Whether it has a filter other than the name.
    pub(crate) fn has_filters(&self) -> bool {
        self.allow_only(&[]).is_err()
    }

    /// The filter `--status`, spelled as the variant of the enum `S` that it names in any case.
    pub(crate) fn parse_status<S: DeserializeOwned>(&self) -> Result<Option<&'static str>> {
        let Some(text) = self.status else { return Ok(None) };
        let known = S::deserialize(StrDeserializer::<Variants>::new("")).err().unwrap_or_default().0;
        let status = known.iter().copied().find(|name| name.eq_ignore_ascii_case(text)).with_context(|| {
            format!(
                "unknown status {text:?}{}: use one of {}",
                hint(text, None, known.iter().copied()),
                known.join(", ")
            )
        })?;
        Ok(Some(status))
    }

    /// The requested range of a list of services or proxies, after [`Self::check_zone`].
    pub(crate) async fn fetch_status_page(&self, path: &str, client: &Client) -> Result<Json> {
        let body = pages::fetch(client, path, self.range).await?;
        if self.zone.is_some() {
            self.check_zone(&body.decode::<StatusPage<IgnoredAny>>()?.zones, client).await?;
        }
        Ok(body)
    }

    /// Refuses a `--zone` that is neither one of the zones of the listed items nor a Zone.
    pub(crate) async fn check_zone(&self, listed: &BTreeSet<String>, client: &Client) -> Result<()> {
        let Some(zone) = self.zone.filter(|zone| !listed.contains(*zone)) else { return Ok(()) };
        if resources::find(Subject::Kind(ZONE), "", zone, client).await?.is_some() {
            return Ok(());
        }
        let mut advice = hint(zone, None, listed.iter().map(String::as_str));
        if advice.is_empty() {
            advice = resources::suggest(Subject::Kind(ZONE), "", zone, client).await;
        }
        bail!("nothing was found in zone {zone:?}{advice}")
    }

    /// Refuses the filters that a list would ignore.
    pub(crate) fn allow_only(&self, supported: &[&str]) -> Result<()> {
        let filters = [
            ("--kind", self.kind.is_some()),
            ("--status", self.status.is_some()),
            ("--zone", self.zone.is_some()),
            ("--service", self.service.is_some()),
            ("--tag", !self.tags.is_empty()),
        ];
        for (flag, is_set) in filters {
            ensure!(
                !is_set || supported.contains(&flag),
                "{flag} is not supported for this type on this control plane"
            );
        }
        Ok(())
    }
}

/// The names of the variants of an enum. Serde reveals them only in the error for an unknown one.
#[derive(Debug, Default, thiserror::Error)]
#[error("expected one of {0:?}")]
struct Variants(&'static [&'static str]);

impl serde::de::Error for Variants {
    fn custom<T: std::fmt::Display>(_: T) -> Self {
        Self::default()
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self(expected)
    }
}

/// The end of a table that says how to get the next page; empty on the last one.
pub(crate) fn next_page_note(list: &Json) -> Result<String> {
    Ok(Page::read(list)?.next_hint().map(|hint| format!("\n{hint}\n")).unwrap_or_default())
}
