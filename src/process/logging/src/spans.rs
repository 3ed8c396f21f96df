//! Adds the fields of the enclosing spans to log lines, as `"commit":{"revision":42}`.

use serde_json::{Map, Value};
use tracing::span::{Attributes, Id, Record};
use tracing::{Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::{LookupSpan, Scope};

use crate::line::Fields;

/// How the fields of a span appear in log lines.
#[derive(Clone, Copy)]
enum Visibility {
    /// Lines of the level `info` have only these fields, and all other lines have all fields.
    Info(&'static [&'static str]),
    /// Only in warnings, errors and debug lines. Lines of the level `info` are clear without it.
    Diagnostic,
    /// The same, but not in lines that have this field, because it says what the span says.
    DiagnosticUnless(&'static str),
}

/// `None` for spans that are not shown, such as those of libraries.
fn visibility(span: &str) -> Option<Visibility> {
    Some(match span {
        // These two fields are part of the format of the audit log.
        "request" => Visibility::Info(&["method", "path"]),
        "commit" => Visibility::Info(&["revision"]),
        "task" | "push" | "http" | "admission" | "update_mesh" => Visibility::Diagnostic,
        "xds" | "hds" => Visibility::DiagnosticUnless("proxy"),
        "zone_stream" => Visibility::DiagnosticUnless("zone"),
        _ => return None,
    })
}

/// Keeps the fields of spans.
pub(crate) struct SpanFields;

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for SpanFields {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        if let Some(span) = context.span(id).filter(|span| visibility(span.name()).is_some()) {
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
pub(crate) fn add<S: for<'a> LookupSpan<'a>>(line: &mut Fields, level: Level, scope: Option<Scope<'_, S>>) {
    for span in scope.into_iter().flatten() {
        let is_shown = |field: &str| match visibility(span.name()) {
            Some(Visibility::Info(fields)) => level != Level::INFO || fields.contains(&field),
            Some(Visibility::Diagnostic) => level != Level::INFO,
            Some(Visibility::DiagnosticUnless(own)) => level != Level::INFO && !line.rest.contains_key(own),
            None => false,
        };
        let extensions = span.extensions();
        let fields = extensions.get::<Fields>().into_iter().flat_map(|fields| &fields.rest);
        let shown: Map<_, _> = fields
            .filter(|(name, _)| is_shown(name))
            .map(|(name, value)| ((*name).to_owned(), value.clone()))
            .collect();
        if !shown.is_empty() {
            line.rest.entry(span.name()).or_insert(Value::Object(shown));
        }
    }
}
