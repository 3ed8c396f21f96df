//! Splits a text, such as a line of Envoy's log, into the terms that can be looked up.

use std::net::{IpAddr, SocketAddr};

use api_types::SearchHit;
use model::Kri;

use super::envoy_terms;

/// Each term is compared with all resources. A log line has about 20; further ones are left out, and the answer says so.
pub const TERMS_MAX: usize = 64;

/// How a term is looked up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Term {
    Address(IpAddr, Option<u16>),
    SpiffeId,
    Identifier(Kri),
    ServerName,
    /// A name or hostname in lower case, without its port.
    Name(String),
}

/// A parsed text.
#[derive(Clone, Debug, Default)]
pub struct SearchTerms {
    /// Each with its text.
    pub(super) terms: Vec<(String, Term)>,
    /// Whether the text is one word. Then parts of names match too.
    pub(super) is_single: bool,
    /// Envoy's response flags, error messages and resource names, with their meanings.
    pub explained: Vec<SearchHit>,
    /// Whether the text has more than [`TERMS_MAX`] terms.
    pub is_shortened: bool,
}

impl SearchTerms {
    /// Any text is valid.
    pub fn parse(text: &str) -> Self {
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_.:/@[]".contains(c);
        let spaced = text.replace("->", " ");
        let words: Vec<_> = spaced.split(is_separator).filter(|word| !word.is_empty()).collect();
        let mut terms = Vec::new();
        for term in words.iter().flat_map(|word| terms_in(word)) {
            if !terms.contains(&term) {
                terms.push(term);
            }
        }
        // Most plain words of a log line name nothing, so they are the first to be left out.
        terms.sort_by_key(|(_, term)| matches!(term, Term::Name(_)));
        let is_shortened = terms.len() > TERMS_MAX;
        terms.truncate(TERMS_MAX);
        Self {
            is_single: words.len() == 1 && terms.len() == 1,
            terms,
            explained: envoy_terms::explain(text),
            is_shortened,
        }
    }

    /// Whether only zones know the whole answer: each has its own virtual addresses, hostnames and trust domain.
    pub fn depends_on_zone(&self) -> bool {
        self.terms.iter().any(|(_, term)| match term {
            Term::Address(..) | Term::SpiffeId => true,
            Term::Name(name) => name.contains('.'),
            Term::Identifier(_) | Term::ServerName => false,
        })
    }
}

fn terms_in(word: &str) -> Vec<(String, Term)> {
    if let Some(at) = word.find("spiffe://") {
        let id = word[at..].split(']').next().unwrap_or_default();
        return vec![(id.trim_end_matches(['.', ':']).to_owned(), Term::SpiffeId)];
    }
    if let Some(kri) = identifier(word) {
        // The page `/clusters` has `KRI::ADDRESS::NAME::VALUE`.
        let endpoint = word.split("::").nth(1).and_then(address);
        return [(kri.to_string(), Term::Identifier(kri))].into_iter().chain(endpoint).collect();
    }
    // Of a URL or a path, only the host is a name.
    let word = word.split_once("://").map_or(word, |(_, rest)| rest).split('/').next().unwrap_or_default();
    // Envoy writes `remote_address:10.0.0.1:80`.
    let candidates = [word, word.split_once(':').map_or("", |(_, value)| value)];
    if let Some(found) = candidates.into_iter().find_map(address) {
        return vec![found];
    }
    let names = word.split([':', '[', ']']).map(|name| name.trim_end_matches('.'));
    let term =
        |name: &str| if name.starts_with("sni.") { Term::ServerName } else { Term::Name(name.to_ascii_lowercase()) };
    names.filter(|name| name.contains(char::is_alphabetic)).map(|name| (name.to_owned(), term(name))).collect()
}

/// The identifier in the name of an Envoy resource or statistic, such as `cluster.KRI.upstream_rq_503`.
fn identifier(word: &str) -> Option<Kri> {
    let kri = Kri::parse(&word[word.find("kri_")?..])?;
    Some(kri.with_section(kri.section.split(['.', ':', ']', '/']).next()?))
}

/// `IP`, `IP:PORT`, `[IP]:PORT`, or `listener.IP_PORT.STATISTIC`.
fn address(word: &str) -> Option<(String, Term)> {
    let of_listener = word.strip_prefix("listener.").and_then(|rest| rest.split_once('_'));
    let of_listener = of_listener.map(|(ip, rest)| format!("{ip}:{}", rest.split('.').next().unwrap_or_default()));
    let word = of_listener.as_deref().unwrap_or(word);
    [word, word.trim_end_matches(['.', ':']), word.trim_matches(['[', ']'])].into_iter().find_map(|text| {
        let with_port = text.parse::<SocketAddr>().map(|it| Term::Address(it.ip(), Some(it.port())));
        Some((text.to_owned(), with_port.or_else(|_| text.parse().map(|ip| Term::Address(ip, None))).ok()?))
    })
}
