//! Reads the text that `--file` names.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use identity::client_tls::{Trust, client_config};

use crate::cli::Subdirectories;

/// Timeout for fetching a URL.
const URL_TIMEOUT: Duration = Duration::from_secs(10);

/// The content of one file.
pub(crate) struct SourceFile {
    /// Only known for the files of a directory.
    pub(crate) path: Option<PathBuf>,
    pub(crate) text: String,
}

impl<T: Into<String>> From<T> for SourceFile {
    fn from(text: T) -> Self {
        Self { path: None, text: text.into() }
    }
}

/// Reads a file, a URL or standard input.
pub(crate) async fn read(source: &str) -> Result<String> {
    if source == "-" {
        let mut text = String::new();
        std::io::stdin().read_to_string(&mut text).context("could not read standard input")?;
        return Ok(text);
    }
    if source.starts_with("http://") || source.starts_with("https://") {
        return fetch(source).await;
    }
    read_file(Path::new(source))
}

/// The same, or the files of a directory.
pub(crate) async fn read_tree(source: &str, subdirectories: Subdirectories) -> Result<Vec<SourceFile>> {
    if source == "-" || !Path::new(source).is_dir() {
        return Ok(vec![read(source).await?.into()]);
    }
    let paths = list_files(Path::new(source), subdirectories)?;
    paths.into_iter().map(|path| Ok(SourceFile { text: read_file(&path)?, path: Some(path) })).collect()
}

fn read_file(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| describe_failure(path))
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
    response.text().await.with_context(|| format!("could not download {url}"))
}

/// The YAML and JSON files in a directory, sorted by path. A broken link is one of them, so that reading it fails.
fn list_files(directory: &Path, subdirectories: Subdirectories) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).with_context(|| describe_failure(directory))? {
        let path = entry.with_context(|| describe_failure(directory))?.path();
        let extension = path.extension().and_then(|it| it.to_str()).unwrap_or_default().to_ascii_lowercase();
        let is_hidden = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        match subdirectories {
            _ if is_hidden && !path.is_file() => {}
            _ if !path.is_dir() => files.extend(["yaml", "yml", "json"].contains(&&*extension).then_some(path)),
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
