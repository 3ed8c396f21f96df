//! Serves the built files of `src/web`. They need no credential.

use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

use axum::Extension;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::{HeaderValue, Method, StatusCode, Uri, header};

use super::page;
use crate::response::errors::Refusal;
use crate::response::gzip::GzipCache;
use crate::settings::Settings;

#[derive(rust_embed::Embed)]
#[folder = "../web/dist"]
struct BuiltFiles;

const INDEX: &str = "index.html";
/// The names of the files in this directory contain a hash of their content.
const HASHED: &str = "assets/";

/// The compressed files by name. The page is not among them, because it depends on the request.
static COMPRESSED: LazyLock<BTreeMap<String, OnceLock<Bytes>>> = LazyLock::new(|| {
    BuiltFiles::iter().filter(|name| name != INDEX).map(|name| (name.into(), OnceLock::new())).collect()
});

/// The response, if the path belongs to the web interface.
pub(crate) fn serve(settings: &Settings, method: &Method, uri: &Uri) -> Option<Response> {
    let base = settings.gui.base_path.trim_end_matches('/');
    let below = uri.path().strip_prefix(base).filter(|_| !base.is_empty())?;
    if below.is_empty() {
        // Relative, because a reverse proxy may have removed a prefix.
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let to = format!("./{}/{query}", base.rsplit('/').next()?);
        return Some((StatusCode::TEMPORARY_REDIRECT, [(header::LOCATION, to)]).into_response());
    }
    let path = below.strip_prefix('/')?;
    let mut response = if !matches!(*method, Method::GET | Method::HEAD) {
        Refusal::MethodNotAllowed.into()
    } else if settings.gui.enabled {
        file(settings, path).unwrap_or_else(|| Refusal::NotFound.into())
    } else {
        "The web interface is disabled. To enable it, set apiServer.gui.enabled to true.\n".into_response()
    };
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, content_security_policy(settings).try_into().ok()?);
    for name in ["referrer-policy", "cross-origin-resource-policy"] {
        headers.insert(name, HeaderValue::from_static("same-origin"));
    }
    Some(response)
}

/// The file at this path, or the page, whose scripts know the other paths.
fn file(settings: &Settings, path: &str) -> Option<Response> {
    let is_hashed = path.starts_with(HASHED);
    let found = if path == INDEX || path.contains("..") { None } else { BuiltFiles::get(path) };
    let (name, body) = match found {
        Some(file) => (path, file.data),
        None if is_hashed => return None,
        None => {
            let template = BuiltFiles::get(INDEX)?.data;
            (INDEX, page::render(&String::from_utf8_lossy(&template), settings, path).into_bytes().into())
        }
    };
    let caching = if is_hashed { "public, max-age=31536000, immutable" } else { "no-cache" };
    let cache = COMPRESSED.get(name).map(|cache| Extension(GzipCache(cache)));
    Some((cache, [(header::CONTENT_TYPE, media_type(name)), (header::CACHE_CONTROL, caching)], body).into_response())
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("txt" | "md") => "text/plain; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("woff2") => "font/woff2",
        _ => "application/octet-stream",
    }
}

/// Allows the files of the page and requests to the API, and nothing else.
fn content_security_policy(settings: &Settings) -> String {
    let api = reqwest::Url::parse(&settings.root_url).map(|url| format!(" {}", url.origin().ascii_serialization()));
    format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self' data:; \
         connect-src 'self'{}; base-uri 'self'; form-action 'none'; frame-ancestors 'none'",
        api.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_get_the_page_and_only_hashed_files_are_cached() {
        let script = BuiltFiles::iter().find(|name| name.starts_with(HASHED)).unwrap();
        for (path, expected) in [
            ("/gui?mesh=a", "307 ./gui/?mesh=a"),
            ("/gui/", "200 no-cache"),
            ("/gui/proxies/default/web.js", "200 no-cache"),
            (&format!("/gui/{script}"), "200 public, max-age=31536000, immutable"),
            ("/gui/assets/old.js", "404 "),
            ("/gui/assets/../../package.json", "404 "),
            ("/guix", ""),
        ] {
            let seen = serve(&Settings::default(), &Method::GET, &path.parse().unwrap()).map(|response| {
                let header = ["location", "cache-control"].iter().find_map(|name| response.headers().get(*name));
                format!("{} {}", response.status().as_u16(), header.map_or("", |value| value.to_str().unwrap()))
            });
            assert_eq!(seen.unwrap_or_default(), expected, "{path}");
        }
    }
}
