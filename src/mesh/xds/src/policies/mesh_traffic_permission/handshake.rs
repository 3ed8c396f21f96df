//! Refuses denied clients of TCP services in the TLS handshake. The RBAC filter decides only at the first byte of a client,
//! so a silent one could read what the server sends, and hold its connections.

use model::kinds::matches::{Match, SpiffeMatchType};
use policy::permissions::PortPermissions;

use crate::envoy::core::transport_socket::ConfigType;
use crate::envoy::matcher::{RegexMatcher, string_matcher::MatchPattern};
use crate::envoy::tls::DownstreamTlsContext;
use crate::envoy::tls::common_tls_context::ValidationContextType;
use crate::envoy::tls::subject_alt_name_matcher::SanType;
use crate::envoy::{pack, unpack};
use crate::generators::tls::san;
use crate::resource_set::Chain;

/// At most this many bytes of denied IDs, after the allowed prefix, become regular expressions. Envoy refuses very large ones.
/// Further denials are left to the RBAC filter.
const DENIED_LEN_MAX: usize = 8192;

/// One SPIFFE ID, or all that begin with a text. In their order, a prefix comes directly before what it covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ids<'a> {
    text: &'a str,
    is_exact: bool,
}

const EVERYONE: Ids<'static> = Ids { text: "spiffe://", is_exact: false };

impl<'a> Ids<'a> {
    fn from_match(matched: &'a Match) -> Self {
        let ids = matched.spiffe_id.as_ref();
        ids.map_or(EVERYONE, |id| Self { text: &id.value, is_exact: id.kind == SpiffeMatchType::Exact })
    }

    fn covers(&self, other: &Self) -> bool {
        if self.is_exact { self == other } else { other.text.starts_with(self.text) }
    }
}

/// The clients whose handshake succeeds.
#[derive(Debug)]
pub(super) struct Accepted {
    pub(super) patterns: Vec<MatchPattern>,
    /// Whether denials were beyond [`DENIED_LEN_MAX`].
    pub(super) lacks_denials: bool,
}

/// The handshake accepts some denied clients, because their denials are beyond [`DENIED_LEN_MAX`].
#[derive(Debug, thiserror::Error)]
#[error(
    "too many denials for the TLS handshake: some denied clients of a TCP service can read until they send a byte; \
     deny by prefixes, or allow less"
)]
pub(super) struct TooManyDenials;

/// Lets a chain with a TCP proxy accept only the certificates of permitted clients.
pub(super) fn restrict(chain: &mut Chain, permissions: &PortPermissions) -> Result<(), TooManyDenials> {
    if chain.tcp_proxy_mut().is_some()
        && let Some(socket) = &mut chain.chain.transport_socket
        && let Some(ConfigType::TypedConfig(config)) = &mut socket.config_type
        && let Some(mut context) = unpack::<DownstreamTlsContext>(config)
        && let Some(common) = &mut context.common_tls_context
        && let Some(ValidationContextType::CombinedValidationContext(combined)) = &mut common.validation_context_type
    {
        let server_name = chain.chain.filter_chain_match.as_ref().and_then(|matched| matched.server_names.first());
        let Accepted { patterns, lacks_denials } = accepted(permissions, server_name.map(String::as_str));
        let validation = combined.default_validation_context.get_or_insert_default();
        validation.match_typed_subject_alt_names =
            patterns.into_iter().map(|pattern| san(SanType::Uri, pattern)).collect();
        *config = pack(&context);
        if lacks_denials {
            return Err(TooManyDenials);
        }
    }
    Ok(())
}

/// Patterns for the IDs that may open a TCP connection with this server name, or with any.
pub(super) fn accepted(permissions: &PortPermissions, server_name: Option<&str>) -> Accepted {
    let permissions = permissions.with_protocol(false);
    let holds = |matched: &Match| matched.sni.as_ref().is_none_or(|sni| server_name == Some(&sni.value));
    let granted = permissions.list_grants().map(|grant| grant.callers);
    let mut allowed = Vec::from_iter(granted.filter(|it| server_name.is_none() || holds(it)).map(Ids::from_match));
    let denials = permissions.list_denials().filter(|denial| denial.callers.is_none_or(holds));
    let mut denied = Vec::from_iter(denials.map(|denial| denial.callers.map_or(EVERYONE, Ids::from_match)));
    for list in [&mut allowed, &mut denied] {
        list.sort_unstable();
        list.dedup_by(|later, earlier| earlier.covers(later));
    }
    let mut denied_len = 0;
    let patterns = allowed.iter().filter_map(|ids| {
        let (before, after) = denied.split_at(denied.partition_point(|other| other <= ids));
        if before.last().is_some_and(|other| other.covers(ids)) {
            return None;
        }
        let within = after.iter().take_while(|other| ids.covers(other)).take_while(|other| {
            denied_len += other.text.len() - ids.text.len();
            denied_len <= DENIED_LEN_MAX
        });
        Some(without(ids, &after[..within.count()]))
    });
    let patterns: Vec<_> = patterns.collect();
    if patterns.is_empty() { nobody() } else { Accepted { patterns, lacks_denials: denied_len > DENIED_LEN_MAX } }
}

/// To Envoy an empty list would mean everyone.
fn nobody() -> Accepted {
    Accepted { patterns: vec![MatchPattern::Exact(String::new())], lacks_denials: false }
}

/// The pattern for IDs, except sorted ones among them.
fn without(ids: &Ids<'_>, denied: &[Ids<'_>]) -> MatchPattern {
    if ids.is_exact {
        return MatchPattern::Exact(ids.text.to_owned());
    }
    if denied.is_empty() {
        return MatchPattern::Prefix(ids.text.to_owned());
    }
    let mut regex = regex::escape(ids.text);
    write_difference(&mut regex, denied, ids.text.len());
    MatchPattern::SafeRegex(RegexMatcher { regex: regex + ".*", ..Default::default() })
}

/// RE2 has no negation. So this lists the ways to differ from IDs that are equal before the byte `at`: to end here, to go on
/// with another character, or to differ later.
fn write_difference(regex: &mut String, denied: &[Ids<'_>], at: usize) {
    let next = |ids: &Ids<'_>| ids.text[at..].chars().next();
    let groups = denied.chunk_by(|a, b| next(a) == next(b)).filter_map(|group| Some((next(&group[0])?, group)));
    let taken = regex::escape(&groups.clone().map(|(first, _)| first).collect::<String>());
    regex.push_str(&if taken.is_empty() { "(?:.".to_owned() } else { format!("(?:[^{taken}]") });
    if denied.iter().all(|ids| next(ids).is_some()) {
        regex.push_str("|$");
    }
    for (first, group) in groups {
        let at = at + first.len_utf8();
        if group[0].is_exact || group[0].text.len() > at {
            regex.push('|');
            regex.push_str(&regex::escape(&first.to_string()));
            write_difference(regex, group, at);
        }
    }
    regex.push(')');
}
