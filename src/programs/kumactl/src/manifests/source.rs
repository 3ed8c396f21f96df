//! Reads the text that `--file` names.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use identity::client_tls::{Trust, client_config};

use crate::cli::Subdirectories;

/// In the text of a directory, each file begins with this comment and its path.
pub(super) const FILE_HEADER: &str = "\n--- # file ";
/// Timeout for fetching a URL.
const URL_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads a file, a directory, a URL or standard input.
pub(crate) async fn read(source: &str) -> Result<String> {
    read_tree(source, Subdirectories::Warn).await
}

/// The same with a choice for subdirectories.
pub(crate) async fn read_tree(source: &str, subdirectories: Subdirectories) -> Result<String> {
    if source == "-" {
        let mut text = String::new();
        std::io::stdin().read_to_string(&mut text).context("error while reading standard input")?;
        return Ok(text);
    }
    if source.starts_with("http://") || source.starts_with("https://") {
        return fetch(source).await;
    }
    let path = Path::new(source);
    let read_file = |file: &Path| std::fs::read_to_string(file).with_context(|| describe_failure(file));
    if !path.is_dir() {
        return read_file(path);
    }
    let files = list_files(path, subdirectories)?;
    files.iter().map(|file| Ok(format!("{FILE_HEADER}{file:?}\n---\n{}", read_file(file)?))).collect()
}

fn describe_failure(path: &Path) -> String {
    format!("error while reading provided file: {}", path.display())
}

async fn fetch(url: &str) -> Result<String> {
    let tls = client_config(&Trust::System, None)?;
    let client = reqwest::Client::builder().tls_backend_preconfigured(tls).timeout(URL_TIMEOUT).build()?;
    let response = client.get(url).send().await.with_context(|| format!("error while retrieving URL {url}"))?;
    if response.status().as_u16() != 200 {
        bail!("error while retrieving URL {url}: it answered {}", response.status());
    }
    response.text().await.with_context(|| format!("error while retrieving URL {url}"))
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
