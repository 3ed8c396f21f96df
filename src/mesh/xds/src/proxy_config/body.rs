//! The bytes of an encoded resource. Proxies share them, and what differs by proxy is filled in while they are written.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use prost::encoding::{encode_varint, encoded_len_varint};

use super::values::{Placeholder, ProxyValues, ProxyVariable};

/// An encoded protobuf message.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Body {
    shared: Bytes,
    /// `None` if `shared` has no placeholders.
    template: Option<Arc<Template>>,
    /// Further top-level fields. Protobuf allows fields in any order.
    own: Bytes,
}

#[derive(PartialEq, Eq)]
struct Template {
    segments: Box<[Segment]>,
    variables: Box<[ProxyVariable]>,
}

/// A part of a message with placeholders.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Segment {
    /// These bytes of the message.
    Literal(Range<usize>),
    /// A value of the proxy.
    Value(Placeholder),
    /// The length of a string or nested message, which consists of the next so many segments.
    Length(usize),
}

/// Receives the bytes of a [`Body`] in their order.
pub trait BodySink {
    /// Appends bytes.
    fn copy(&mut self, bytes: &[u8]);

    /// Appends a range of shared bytes. It can have megabytes, so a sink may keep a reference instead of a copy.
    fn share(&mut self, bytes: &Bytes, range: Range<usize>) {
        self.copy(&bytes[range]);
    }
}

impl BodySink for Vec<u8> {
    fn copy(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

impl Body {
    /// A message with placeholders. `variables` are the distinct ones of the segments.
    pub(crate) fn template(bytes: Vec<u8>, segments: Box<[Segment]>, variables: Box<[ProxyVariable]>) -> Self {
        Self { template: Some(Arc::new(Template { segments, variables })), ..Self::from(bytes) }
    }

    /// The same message with these encoded fields, without a copy.
    pub(crate) fn with_fields(&self, own: Bytes) -> Self {
        Self { own, ..self.clone() }
    }

    /// The variables for which it has placeholders.
    pub(super) fn variables(&self) -> &[ProxyVariable] {
        self.template.as_ref().map_or(&[], |template| &template.variables)
    }

    /// Whether it has neither placeholders nor fields of one proxy.
    pub fn is_same_for_all(&self) -> bool {
        self.template.is_none() && self.own.is_empty()
    }

    /// The message with its placeholders. See [`super::ProxyResource::bytes`] for what a proxy gets.
    pub fn bytes(&self) -> Cow<'_, [u8]> {
        if self.own.is_empty() {
            Cow::Borrowed(&self.shared)
        } else {
            Cow::Owned([&self.shared[..], &self.own].concat())
        }
    }

    /// The bytes that proxies share, and those of one proxy.
    pub fn parts(&self) -> (&[u8], &[u8]) {
        (&self.shared, &self.own)
    }

    /// The number of bytes that [`Self::write`] writes.
    pub fn len(&self, values: &ProxyValues) -> usize {
        self.template.as_ref().map_or(self.shared.len(), |template| template.remaining_lens(values)[0]) + self.own.len()
    }

    /// Appends the message for the proxy with these values.
    pub fn write(&self, values: &ProxyValues, sink: &mut impl BodySink) {
        match &self.template {
            Some(template) => self.write_template(template, values, sink),
            None => sink.share(&self.shared, 0..self.shared.len()),
        }
        sink.copy(&self.own);
    }

    fn write_template(&self, template: &Template, values: &ProxyValues, sink: &mut impl BodySink) {
        let remaining = template.remaining_lens(values);
        for (next, segment) in (1..).zip(&template.segments) {
            match segment {
                Segment::Literal(range) => sink.share(&self.shared, range.clone()),
                Segment::Value(placeholder) => sink.copy(values.get(*placeholder)),
                Segment::Length(count) => {
                    let len = (remaining[next] - remaining[next + count]) as u64;
                    let mut varint = [0; 10];
                    encode_varint(len, &mut &mut varint[..]);
                    sink.copy(&varint[..encoded_len_varint(len)]);
                }
            }
        }
    }
}

impl Template {
    /// The number of bytes from each segment to the end of the message, and then 0.
    fn remaining_lens(&self, values: &ProxyValues) -> Vec<usize> {
        let mut remaining = vec![0; self.segments.len() + 1];
        let mut len = 0;
        for (at, segment) in self.segments.iter().enumerate().rev() {
            len += match segment {
                Segment::Literal(range) => range.len(),
                Segment::Value(placeholder) => values.get(*placeholder).len(),
                Segment::Length(count) => encoded_len_varint((len - remaining[at + 1 + count]) as u64),
            };
            remaining[at] = len;
        }
        remaining
    }
}

impl<T: Into<Bytes>> From<T> for Body {
    fn from(bytes: T) -> Self {
        Self { shared: bytes.into(), ..Self::default() }
    }
}
