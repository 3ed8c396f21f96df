//! Reads the text that `--file` names.

use std::io::Read;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use identity::client_tls::{Trust, client_config};

/// Timeout for fetching a URL.
const URL_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads a file, a directory, a URL or standard input.
pub(crate) async fn read(source: &str) -> Result<String> {
    if source == "-" {
        let mut text = String::new();
        std::io::stdin().read_to_string(&mut text).context("error while reading standard input")?;
        return Ok(text);
    }
    if source.starts_with("http://") || source.starts_with("https://") {
        return fetch(source).await;
    }
    let path = Path::new(source);
    if path.is_dir() {
        return read_directory(path);
    }
    std::fs::read_to_string(path).with_context(|| format!("error while reading provided file: {source}"))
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

/// All YAML and JSON files in a directory, sorted by path, as one text.
fn read_directory(path: &Path) -> Result<String> {
    let entries =
        std::fs::read_dir(path).with_context(|| format!("error while reading provided file: {}", path.display()))?;
    let mut files: Vec<_> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|file| {
            if file.is_dir() && file.file_name().is_some_and(|name| !name.to_string_lossy().starts_with('.')) {
                eprintln!("Warning: the subdirectory {} is not read", file.display());
            }
            file.is_file()
        })
        .filter(|file| {
            let extension = file.extension().and_then(|e| e.to_str()).unwrap_or_default().to_ascii_lowercase();
            matches!(extension.as_str(), "yaml" | "yml" | "json")
        })
        .collect();
    files.sort();
    let texts: Vec<_> = files
        .iter()
        .map(|file| {
            std::fs::read_to_string(file)
                .with_context(|| format!("error while reading provided file: {}", file.display()))
        })
        .collect::<Result<_>>()?;
    Ok(texts.join("\n---\n"))
}
