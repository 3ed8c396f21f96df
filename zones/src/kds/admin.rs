//! Converts requests for the admin API of a zone's Envoys to KDS messages and back. KDS has one stream for each admin page.

use wire::kds::{
    AdminOutputFormat, ClustersRequest, ClustersResponse, StatsRequest, StatsResponse, XdsConfigRequest,
    XdsConfigResponse, clusters_response, stats_response, xds_config_response,
};
use wire::zone_link::admin_question::Page;
use wire::zone_link::{AdminQuestion, Clusters, ConfigDump, Stats};

/// The resource type in admin requests. Only Dataplanes represent an Envoy.
const DATAPLANE: &str = "Dataplane";

/// The `result` field that the responses of all three streams share.
pub(crate) enum AdminAnswer {
    Page(Vec<u8>),
    /// The zone's error message for the user.
    Error(String),
}

/// The admin streams of KDS, one for each page of Envoy's admin API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AdminStream {
    ConfigDumps,
    Stats,
    Clusters,
}

impl AdminStream {
    /// The stream for a page.
    pub(crate) fn for_page(page: &Page) -> Self {
        match page {
            Page::ConfigDump(_) => Self::ConfigDumps,
            Page::Stats(_) => Self::Stats,
            Page::Clusters(_) => Self::Clusters,
        }
    }
}

/// The request message of an admin stream.
pub(crate) trait AdminRequest: Sized + Send + 'static {
    /// The stream that carries this message.
    const STREAM: AdminStream;

    /// Builds the request. Returns `None` if the query belongs on another admin stream. The response will echo `id`.
    fn ask(id: String, question: AdminQuestion) -> Option<Self>;

    /// Returns the request ID and the query.
    fn read(self) -> (String, AdminQuestion);
}

/// The response message of an admin stream.
pub(crate) trait AdminResponse: Sized + Send + 'static {
    /// Builds the response to the request with this ID.
    fn answer(id: String, answer: AdminAnswer) -> Self;

    /// Returns the request ID and the answer.
    fn read(self) -> (String, AdminAnswer);
}

fn format(json: bool) -> i32 {
    if json { AdminOutputFormat::Json.into() } else { AdminOutputFormat::Text.into() }
}

fn is_json(format: i32) -> bool {
    format == i32::from(AdminOutputFormat::Json)
}

impl AdminRequest for XdsConfigRequest {
    const STREAM: AdminStream = AdminStream::ConfigDumps;

    fn ask(request_id: String, AdminQuestion { mesh, dataplane, page }: AdminQuestion) -> Option<Self> {
        let Some(Page::ConfigDump(ConfigDump { include_eds })) = page else { return None };
        let resource_type = DATAPLANE.to_owned();
        Some(Self { request_id, resource_type, resource_name: dataplane, resource_mesh: mesh, include_eds })
    }

    fn read(self) -> (String, AdminQuestion) {
        let page = Page::ConfigDump(ConfigDump { include_eds: self.include_eds });
        let question = AdminQuestion { mesh: self.resource_mesh, dataplane: self.resource_name, page: Some(page) };
        (self.request_id, question)
    }
}

impl AdminRequest for StatsRequest {
    const STREAM: AdminStream = AdminStream::Stats;

    fn ask(request_id: String, AdminQuestion { mesh, dataplane, page }: AdminQuestion) -> Option<Self> {
        let Some(Page::Stats(Stats { json, used_only })) = page else { return None };
        let resource_type = DATAPLANE.to_owned();
        let format = format(json);
        Some(Self { request_id, resource_type, resource_name: dataplane, resource_mesh: mesh, format, used_only })
    }

    fn read(self) -> (String, AdminQuestion) {
        let page = Page::Stats(Stats { json: is_json(self.format), used_only: self.used_only });
        let question = AdminQuestion { mesh: self.resource_mesh, dataplane: self.resource_name, page: Some(page) };
        (self.request_id, question)
    }
}

impl AdminRequest for ClustersRequest {
    const STREAM: AdminStream = AdminStream::Clusters;

    fn ask(request_id: String, AdminQuestion { mesh, dataplane, page }: AdminQuestion) -> Option<Self> {
        let Some(Page::Clusters(Clusters { json })) = page else { return None };
        let resource_type = DATAPLANE.to_owned();
        let format = format(json);
        Some(Self { request_id, resource_type, resource_name: dataplane, resource_mesh: mesh, format })
    }

    fn read(self) -> (String, AdminQuestion) {
        let page = Page::Clusters(Clusters { json: is_json(self.format) });
        let question = AdminQuestion { mesh: self.resource_mesh, dataplane: self.resource_name, page: Some(page) };
        (self.request_id, question)
    }
}

impl AdminResponse for XdsConfigResponse {
    fn answer(request_id: String, answer: AdminAnswer) -> Self {
        use xds_config_response::Result::{Config, Error};
        let result = match answer {
            AdminAnswer::Page(page) => Config(page),
            AdminAnswer::Error(message) => Error(message),
        };
        Self { request_id, result: Some(result) }
    }

    fn read(self) -> (String, AdminAnswer) {
        use xds_config_response::Result::{Config, Error};
        let answer = match self.result {
            Some(Config(page)) => AdminAnswer::Page(page),
            Some(Error(message)) => AdminAnswer::Error(message),
            None => AdminAnswer::Page(Vec::new()),
        };
        (self.request_id, answer)
    }
}

impl AdminResponse for StatsResponse {
    fn answer(request_id: String, answer: AdminAnswer) -> Self {
        use stats_response::Result::{Error, Stats};
        let result = match answer {
            AdminAnswer::Page(page) => Stats(page),
            AdminAnswer::Error(message) => Error(message),
        };
        Self { request_id, result: Some(result) }
    }

    fn read(self) -> (String, AdminAnswer) {
        use stats_response::Result::{Error, Stats};
        let answer = match self.result {
            Some(Stats(page)) => AdminAnswer::Page(page),
            Some(Error(message)) => AdminAnswer::Error(message),
            None => AdminAnswer::Page(Vec::new()),
        };
        (self.request_id, answer)
    }
}

impl AdminResponse for ClustersResponse {
    fn answer(request_id: String, answer: AdminAnswer) -> Self {
        use clusters_response::Result::{Clusters, Error};
        let result = match answer {
            AdminAnswer::Page(page) => Clusters(page),
            AdminAnswer::Error(message) => Error(message),
        };
        Self { request_id, result: Some(result) }
    }

    fn read(self) -> (String, AdminAnswer) {
        use clusters_response::Result::{Clusters, Error};
        let answer = match self.result {
            Some(Clusters(page)) => AdminAnswer::Page(page),
            Some(Error(message)) => AdminAnswer::Error(message),
            None => AdminAnswer::Page(Vec::new()),
        };
        (self.request_id, answer)
    }
}
