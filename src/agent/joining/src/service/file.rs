//! The file of `--dataplane-file`: a Dataplane without the fields that `join` decides.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use model::input::document_schema;
use model::kinds::dataplane::{Networking, TransparentProxying};
use model::registry::DATAPLANE;
use model::yaml::{self, BadYaml, Node};
use model::{Labels, Violations};
use serde::Deserialize;

use crate::proxy::JoinedProxy;

/// A file whose fields are known and have the right types.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct DataplaneFile {
    #[serde(skip)]
    path: PathBuf,
    #[serde(skip)]
    pub(crate) text: String,
    #[serde(skip)]
    node: Node,
    #[serde(rename = "type")]
    kind: Option<String>,
    mesh: Option<String>,
    name: Option<String>,
    pub(super) labels: Labels,
    pub(super) networking: Networking,
}

impl DataplaneFile {
    /// Reads the file of a proxy; `None` if its flags describe it.
    ///
    /// # Errors
    /// If the file cannot be read, or [`Self::parse`] refuses it.
    pub(crate) fn read(proxy: &JoinedProxy) -> Result<Option<Self>> {
        let Some(path) = &proxy.flags.dataplane_file else { return Ok(None) };
        let text = text_files::read(path);
        let text =
            text.with_context(|| format!("--dataplane-file: the user of the proxy cannot read {}", path.display()))?;
        Self::parse(path, text).map(Some)
    }

    /// # Errors
    /// The line of each unknown field, or of the first syntax error or wrong type.
    pub(crate) fn parse(path: &Path, text: String) -> Result<Self> {
        let file = Self::parse_accepted(path, text)?;
        let document = file.node.to_json(document_schema(DATAPLANE)).map_err(|error| locate(path, &error))?;
        // An empty file may be one that is still being written, and would remove all inbounds.
        let mut violations = model::input::unknown_fields(DATAPLANE, &document);
        if document["networking"].is_null() {
            violations.add(
                "networking",
                "must be defined; write `networking: {}` for a proxy without inbounds and outbounds",
            );
        }
        if violations.is_empty() { Ok(file) } else { Err(file.explain(&violations)) }
    }

    /// Parses a file with which the proxy has run, even if this release finds it ambiguous.
    ///
    /// # Errors
    /// The line of the first syntax error or wrong type.
    pub(crate) fn parse_accepted(path: &Path, text: String) -> Result<Self> {
        let node = yaml::parse(&text).map_err(|error| locate(path, &error))?;
        let mut document = node.guess_json(document_schema(DATAPLANE));
        document.get_mut("networking").into_iter().for_each(model::kinds::drop_nulls);
        let parsed: Option<Self> = serde_path_to_error::deserialize(document).map_err(|error| {
            locate(path, &BadYaml::new(node.find_line(&error.path().to_string()), error.to_string()))
        })?;
        Ok(Self { path: path.to_owned(), text, node, ..parsed.unwrap_or_default() })
    }

    /// Finds the fields that contradict what `join` decides.
    pub(super) fn check_identity(&self, proxy: &JoinedProxy) -> Violations {
        let mut violations = Violations::new();
        let networking = &self.networking;
        let address = proxy.address.to_string();
        for (field, given, own, source) in [
            ("type", self.kind.as_deref(), DATAPLANE.name, "the format of the file"),
            ("mesh", self.mesh.as_deref(), proxy.mesh(), "the join token"),
            ("name", self.name.as_deref(), &proxy.name, "--name"),
            ("networking.address", Some(&*networking.address).filter(|it| !it.is_empty()), &address, "--address"),
        ] {
            if given.is_some_and(|given| given != own) {
                violations.add(field, format!("must be {own:?} or left out, because {source} decides it"));
            }
        }
        let is_redirection_set = networking.transparent_proxying.as_ref().is_some_and(|given| {
            let allowed =
                TransparentProxying { reachable_backends: given.reachable_backends.clone(), ..Default::default() };
            *given != allowed || !proxy.flags.transparent_proxy
        });
        for (field, is_set, message) in [
            ("admin", networking.admin.is_some(), "must be left out, because join chooses a free port"),
            (
                "listeners",
                !networking.listeners.is_empty(),
                "must be left out: join with a token for a zone ingress or egress",
            ),
            ("drain", networking.drain.is_some(), "must be left out: run `kuma-dp drain`"),
            (
                "transparentProxying",
                is_redirection_set,
                "can only have reachableBackends, and needs --transparent-proxy",
            ),
            (
                "outbound",
                !networking.outbound.is_empty() && proxy.flags.transparent_proxy,
                "must be left out with --transparent-proxy",
            ),
        ] {
            if is_set {
                violations.add(format!("networking.{field}"), message);
            }
        }
        violations
    }

    /// An error with one line for each violation, in the form `PATH:LINE: FIELD: MESSAGE`.
    pub(super) fn explain(&self, violations: &Violations) -> anyhow::Error {
        let lines = violations.0.iter().map(|violation| {
            let line = self.node.find_line(&violation.field);
            format!("{}:{line}: {}: {}", self.path.display(), violation.field, violation.message)
        });
        anyhow!(lines.collect::<Vec<_>>().join("\n"))
    }
}

fn locate(path: &Path, error: &BadYaml) -> anyhow::Error {
    anyhow!("{}:{}: {}", path.display(), error.line, error.message)
}
