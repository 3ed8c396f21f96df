//! Adds the fields of the enclosing spans to log lines, as `"commit":{"revision":42}`.

use serde_json::Value;
use tracing::Subscriber;
use tracing::span::{Attributes, Id, Record};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::{LookupSpan, Scope};

use crate::line::Fields;

/// The spans that are shown. Those of libraries are not.
const SHOWN: [&str; 3] = ["request", "commit", "push"];

/// Keeps the fields of spans.
pub(crate) struct SpanFields;

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for SpanFields {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        if let Some(span) = context.span(id).filter(|span| SHOWN.contains(&span.name())) {
            let mut fields = Fields::default();
            attributes.record(&mut fields);
            span.extensions_mut().insert(fields);
        }
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        if let Some(span) = context.span(id)
            && let Some(fields) = span.extensions_mut().get_mut::<Fields>()
        {
            values.record(fields);
        }
    }
}

/// Adds the spans of an event to its fields.
pub(crate) fn add<S: for<'a> LookupSpan<'a>>(line: &mut Fields, scope: Option<Scope<'_, S>>) {
    for span in scope.into_iter().flatten() {
        if let Some(fields) = span.extensions().get::<Fields>().filter(|fields| !fields.rest.is_empty()) {
            line.rest.entry(span.name()).or_insert_with(|| Value::from_iter(fields.rest.clone()));
        }
    }
}
