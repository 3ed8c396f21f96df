//! The texts in which the listeners of proxies differ, such as the address in an access log format.
//!
//! Policies get a placeholder for each, so that proxies share their listeners. The values of a proxy are filled in when a
//! listener is sent to it.

use std::sync::{Arc, LazyLock};

use super::ContentHash;

/// The start of each placeholder. It is followed by `%`, a digit and NUL. A policy that contains it is invalid.
pub(crate) const PLACEHOLDER_PREFIX: &[u8] = b"\0kuma-proxy-value";

macro_rules! variables {
    ($($(#[$doc:meta])* $variant:ident = $digit:literal,)*) => {
        /// A text that differs between proxies. It may be used anywhere in the strings of a listener, except in its name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ProxyVariable { $($(#[$doc])* $variant = $digit),* }

        impl ProxyVariable {
            /// The number of variables.
            pub const COUNT: usize = [$($digit),*].len();
            const ALL: [Self; Self::COUNT] = [$(Self::$variant),*];
            const PLACEHOLDERS: [&str; Self::COUNT] = [$(concat!("\0kuma-proxy-value%", $digit, "\0")),*];
        }
    };
}

variables! {
    /// `networking.address` of the Dataplane.
    Address = 0,
    /// The same with the port 0.
    SocketAddress = 1,
    /// The identifier of the Dataplane. A section can be appended.
    DataplaneKri = 2,
    /// The workload label; may be empty.
    Workload = 3,
    /// The identifier of the workload; may be empty.
    WorkloadKri = 4,
    /// The zone label; may be empty.
    Zone = 5,
    /// The value of the header `x-kuma-tags`.
    Tags = 6,
    /// The working directory of kuma-dp; may be empty.
    WorkDir = 7,
    /// The socket on which kuma-dp receives access logs.
    AccessLogSocket = 8,
}

/// A variable in a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Placeholder {
    pub(crate) variable: ProxyVariable,
    /// In one of Envoy's format strings, each `%` is doubled. That happened to the placeholder, so it must happen to the value.
    is_escaped: bool,
}

impl Placeholder {
    /// The placeholder at the start of `text`, and its length.
    pub(crate) fn parse(text: &[u8]) -> Option<(Self, usize)> {
        let (is_escaped, digit, rest) = match text.strip_prefix(PLACEHOLDER_PREFIX)? {
            [b'%', b'%', digit, 0, rest @ ..] => (true, digit, rest),
            [b'%', digit, 0, rest @ ..] => (false, digit, rest),
            _ => return None,
        };
        let variable = *ProxyVariable::ALL.get(usize::from(digit.checked_sub(b'0')?))?;
        Some((Self { variable, is_escaped }, text.len() - rest.len()))
    }
}

/// The value of each [`ProxyVariable`] for one proxy.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ProxyValues([Value; ProxyVariable::COUNT]);

#[derive(Debug, Default, PartialEq, Eq)]
struct Value {
    hash: ContentHash,
    text: Box<str>,
    /// `None` if the text needs no escaping.
    escaped: Option<Box<str>>,
}

impl ProxyValues {
    /// Asks for the value of each variable.
    pub fn new(value_of: impl Fn(ProxyVariable) -> String) -> Self {
        Self(ProxyVariable::ALL.map(|variable| {
            let text = value_of(variable);
            Value {
                hash: ContentHash::from_content(&[&[variable as u8], text.as_bytes()].concat()),
                escaped: text.contains('%').then(|| model::envoy::format::literal(&text).into()),
                text: text.into(),
            }
        }))
    }

    /// For resources without placeholders.
    pub fn none() -> &'static Arc<Self> {
        static NONE: LazyLock<Arc<ProxyValues>> = LazyLock::new(Arc::default);
        &NONE
    }

    /// The values, indexed by their variables.
    pub fn texts(&self) -> [&str; ProxyVariable::COUNT] {
        self.0.each_ref().map(|value| &*value.text)
    }

    /// Placeholders instead of the values. An empty value stays empty, because policies leave out what has no value.
    pub(crate) fn placeholders(&self) -> [&'static str; ProxyVariable::COUNT] {
        std::array::from_fn(|at| if self.0[at].text.is_empty() { "" } else { ProxyVariable::PLACEHOLDERS[at] })
    }

    #[inline]
    pub(super) fn get(&self, placeholder: Placeholder) -> &[u8] {
        let value = &self.0[placeholder.variable as usize];
        value.escaped.as_ref().filter(|_| placeholder.is_escaped).unwrap_or(&value.text).as_bytes()
    }

    /// A hash of the values of distinct variables; zero without any.
    #[inline]
    pub(super) fn hash(&self, variables: &[ProxyVariable]) -> ContentHash {
        ContentHash(variables.iter().fold(0, |all, variable| all ^ self.0[*variable as usize].hash.0))
    }
}
