//! What a user asks of a list.

use anyhow::{Result, ensure};
use jiff::Timestamp;

use crate::cli::Format;
use crate::client::Json;
use crate::pages::{Page, PageRange};

/// The mesh, the filters and the format of a list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListQuery<'a> {
    pub(crate) mesh: &'a str,
    pub(crate) name: NameFilter<'a>,
    /// The name of a kind, for lists of several kinds.
    pub(crate) kind: Option<&'a str>,
    /// A value of the column STATUS or STATE.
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
        let (name, range) = (NameFilter::All, PageRange::default());
        Self { mesh, name, kind: None, status: None, zone: None, service: None, tags: &[], range, format, now }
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

/// The end of a table that says how to get the next page; empty on the last one.
pub(crate) fn next_page_note(list: &Json) -> Result<String> {
    Ok(Page::read(list)?.next_hint().map(|hint| format!("\n{hint}\n")).unwrap_or_default())
}
