//! Reads the text that `--file` names.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use identity::client_tls::{Trust, client_config};
use model::input::{find_kind, list_resources};

use crate::cli::Subdirectories;

/// Timeout for fetching a URL.
const URL_TIMEOUT: Duration = Duration::from_secs(10);

/// The content of one file.
pub(crate) struct SourceFile {
    /// Its path or URL, for messages.
    pub(crate) name: String,
    pub(crate) text: String,
}

/// Reads a file, a URL or standard input.
pub(crate) async fn read(source: &str) -> Result<String> {
    if source == "-" {
        return text_files::read_from(std::io::stdin()).context("could not read standard input");
    }
    if source.starts_with("http://") || source.starts_with("https://") {
        return fetch(source).await;
    }
    read_file(Path::new(source))
}

/// The same, or the files of a directory.
pub(crate) async fn read_tree(source: &str, subdirectories: Subdirectories) -> Result<Vec<SourceFile>> {
    if source == "-" || !Path::new(source).is_dir() {
        let name = if source == "-" { "standard input" } else { source };
        return Ok(vec![SourceFile { name: name.to_owned(), text: read(source).await? }]);
    }
    let paths = list_files(Path::new(source), subdirectories)?;
    paths.into_iter().map(|path| Ok(SourceFile { text: read_file(&path)?, name: path.display().to_string() })).collect()
}

fn read_file(path: &Path) -> Result<String> {
    text_files::read(path).with_context(|| describe_failure(path))
}

fn describe_failure(path: &Path) -> String {
    format!("could not read {}", path.display())
}

async fn fetch(url: &str) -> Result<String> {
    let tls = client_config(&Trust::System, None)?;
    // A download has no credentials, and the files of a release are often behind a redirect.
    let client = http_client::connect_outside(tls)
        .redirect(reqwest::redirect::Policy::default())
        .timeout(URL_TIMEOUT)
        .build()?;
    let response = client.get(url).send().await.with_context(|| format!("could not download {url}"))?;
    if response.status().as_u16() != 200 {
        bail!("could not download {url}: HTTP status {}", response.status());
    }
    let bytes = response.bytes().await.with_context(|| format!("could not download {url}"))?;
    text_files::read_from(&bytes[..]).with_context(|| format!("could not read {url}"))
}

/// The YAML and JSON files in a directory that are not hidden, sorted by path.
/// A broken link is one of them, so that reading it fails.
fn list_files(directory: &Path, subdirectories: Subdirectories) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).with_context(|| describe_failure(directory))? {
        let path = entry.with_context(|| describe_failure(directory))?.path();
        let extension = path.extension().and_then(|it| it.to_str()).unwrap_or_default().to_ascii_lowercase();
        let is_document = ["yaml", "yml", "json"].contains(&&*extension);
        let is_hidden = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        match subdirectories {
            _ if is_hidden && !(is_document && has_resources(&path)) => {}
            Subdirectories::Warn if is_hidden => eprintln!("Warning: the hidden file {} is not read", path.display()),
            // `--prune` would delete them.
            _ if is_hidden => bail!("the hidden file {} has resources: rename it, or move it away", path.display()),
            _ if !path.is_dir() => files.extend(is_document.then_some(path)),
            Subdirectories::Read => files.extend(list_files(&path, subdirectories)?),
            Subdirectories::Warn => eprintln!("Warning: the subdirectory {} is not read", path.display()),
            Subdirectories::Refuse => {
                bail!("--prune would delete the resources in the subdirectory {}: add -R to read it", path.display())
            }
        }
    }
    files.sort();
    Ok(files)
}

fn has_resources(path: &Path) -> bool {
    let documents = text_files::read(path).ok().and_then(|text| model::yaml::parse_all(&text).ok());
    documents.iter().flatten().flat_map(list_resources).any(|resource| find_kind(resource).is_some())
}
