//! The description of one route. It is written where the route is added.

use http::Method;
use model::Kind;
use schemars::{JsonSchema, Schema, SchemaGenerator};

pub(super) type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

/// The body of a request or response.
#[derive(Clone, Copy)]
pub(crate) enum Payload {
    /// JSON of a Rust type.
    Json(SchemaFn),
    /// A resource as clients write it.
    Input(Kind),
    /// A resource as it is stored.
    Resource(Kind),
    /// A stored resource of any kind.
    AnyResource,
    /// A page of resources.
    Page(Kind),
    /// A resource with its insight.
    Overview(Kind),
    /// A page of those.
    OverviewPage(Kind),
    /// Server-sent events, each with JSON of a Rust type.
    Events(SchemaFn),
    Text,
    Binary,
}

/// A parameter in the query.
pub(super) struct QueryParameter {
    pub(super) name: &'static str,
    pub(super) description: &'static str,
    pub(super) required: bool,
    pub(super) schema: SchemaFn,
}

/// A method on a path. A test requires a summary and a response of each.
#[derive(Default)]
pub(crate) struct RestOperation {
    pub(crate) method: Method,
    pub(crate) path: String,
    /// The heading under which it is listed.
    pub(super) section: &'static str,
    /// Who may call it, in Markdown.
    pub(super) permission: String,
    /// Set if other kinds have the same operation.
    pub(crate) kind: Option<Kind>,
    pub(super) summary: &'static str,
    pub(super) description: &'static str,
    pub(super) query: Vec<QueryParameter>,
    pub(super) request: Option<Payload>,
    /// One for each media type.
    pub(super) responses: Vec<Payload>,
    pub(super) has_revision: bool,
    pub(super) is_deprecated: bool,
    pub(super) always_fails: bool,
}

impl RestOperation {
    pub(crate) fn new(method: Method, path: &str, section: &'static str, permission: String) -> Self {
        Self { method, path: path.to_owned(), section, permission, ..Self::default() }
    }

    /// What it does, in a few words without a period.
    pub(crate) fn summary(&mut self, summary: &'static str) -> &mut Self {
        self.summary = summary;
        self
    }

    /// Further sentences, in Markdown.
    pub(crate) fn description(&mut self, description: &'static str) -> &mut Self {
        self.description = description;
        self
    }

    /// Marks it as one of the operations that many kinds have.
    pub(crate) fn for_kind(&mut self, kind: Kind) -> &mut Self {
        self.kind = Some(kind);
        self
    }

    /// An optional query parameter. A `Vec` can be repeated, and a map is written as `name[key]=value`.
    pub(crate) fn query<T: JsonSchema>(&mut self, name: &'static str, description: &'static str) -> &mut Self {
        self.query.push(QueryParameter { name, description, required: false, schema: T::json_schema });
        self
    }

    pub(crate) fn required_query<T: JsonSchema>(&mut self, name: &'static str, description: &'static str) -> &mut Self {
        self.query.push(QueryParameter { name, description, required: true, schema: T::json_schema });
        self
    }

    /// The parameters of a page, and the filter by name.
    pub(crate) fn paged(&mut self) -> &mut Self {
        self.query::<u32>("size", "The number of items on a page: 100 by default, at most 1000.")
            .query::<u32>("offset", "The number of items to skip.")
            .query::<String>("name", "Only items whose name contains this text.")
    }

    /// The parameter `consistent`.
    pub(crate) fn consistent(&mut self) -> &mut Self {
        self.query::<bool>("consistent", "Includes every acknowledged write, also those through other replicas.")
    }

    /// The JSON of the request.
    pub(crate) fn body<T: JsonSchema>(&mut self) -> &mut Self {
        self.accepts(Payload::Json(T::json_schema))
    }

    pub(crate) fn accepts(&mut self, payload: Payload) -> &mut Self {
        self.request = Some(payload);
        self
    }

    /// The JSON of a successful response.
    pub(crate) fn returns<T: JsonSchema>(&mut self) -> &mut Self {
        self.responds(Payload::Json(SchemaGenerator::subschema_for::<T>))
    }

    /// The JSON of each server-sent event.
    pub(crate) fn streams<T: JsonSchema>(&mut self) -> &mut Self {
        self.responds(Payload::Events(SchemaGenerator::subschema_for::<T>))
    }

    pub(crate) fn responds(&mut self, payload: Payload) -> &mut Self {
        self.responses.push(payload);
        self
    }

    /// The response has the header `Kuma-Revision`, and a write accepts `If-Match`.
    pub(crate) fn with_revision(&mut self) -> &mut Self {
        self.has_revision = true;
        self
    }

    /// Whether it only exists for older clients.
    pub(crate) fn deprecated(&mut self, is_deprecated: bool) -> &mut Self {
        self.is_deprecated = is_deprecated;
        self
    }

    /// The route only exists to return a better error, so the document leaves it out.
    pub(crate) fn always_fails(&mut self) {
        self.always_fails = true;
    }
}
