//! Combines the pages of a list.

use anyhow::{Context, Result};
use reqwest::Url;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::client::Client;

/// The largest page that a control plane serves.
const PAGE_SIZE_MAX: usize = 1000;

/// A page of a list. Items keep their original text.
#[derive(Deserialize)]
pub(crate) struct Page<'a> {
    /// Number of items on all pages.
    #[serde(default)]
    pub(crate) total: u64,
    #[serde(skip)]
    pub(crate) items: Vec<&'a str>,
    /// URL of the next page.
    #[serde(default)]
    next: Option<String>,
}

impl<'a> Page<'a> {
    /// Parses a page.
    ///
    /// # Errors
    /// If the body is not a list.
    pub(crate) fn read(body: &'a str) -> Result<Self> {
        const NO_LIST: &str = "the response is not a list";
        let page = serde_json::from_str(body).context(NO_LIST)?;
        let items = field(body, "items").filter(|items| items.starts_with('[')).context(NO_LIST)?;
        Ok(Self { items: parts(items).collect(), ..page })
    }

    fn next(&self) -> Option<Url> {
        self.next.as_deref().and_then(|next| Url::parse(next).ok())
    }

    /// The query for the next page. With `after` no item is skipped, whatever was deleted meanwhile. Kuma ignores it.
    fn next_query(&self) -> Option<String> {
        let mut next = self.next()?;
        let last: Value = self.items.last().and_then(|last| serde_json::from_str(last).ok()).unwrap_or_default();
        if let Some(name) = last["name"].as_str() {
            let others: Vec<_> = next.query_pairs().into_owned().filter(|(key, _)| key != "after").collect();
            let after = format!("{}/{name}", last["mesh"].as_str().unwrap_or_default());
            next.query_pairs_mut().clear().extend_pairs(others).append_pair("after", &after);
        }
        next.query().map(str::to_owned)
    }

    /// The offset of the next page; `None` on the last page.
    pub(crate) fn next_offset(&self) -> Option<String> {
        self.next()?.query_pairs().find(|(name, _)| name == "offset").map(|(_, value)| value.into_owned())
    }
}

/// A list with the items of all pages.
///
/// # Errors
/// If the control plane returns an error, or a body is not a list.
pub(crate) async fn all(client: &Client, path: &str) -> Result<String> {
    let base = path.split('?').next().unwrap_or(path);
    let mut at = format!("{path}{}size={PAGE_SIZE_MAX}", if path.contains('?') { '&' } else { '?' });
    let mut bodies = Vec::new();
    loop {
        let body = client.get(&at).await?;
        // Only the query is used, because the server may see itself under another address.
        let next = Page::read(&body)?.next_query().map(|query| format!("{base}?{query}"));
        bodies.push(body);
        match next {
            Some(next) if next != at => at = next,
            Some(_) | None => return joined(bodies),
        }
    }
}

/// Combines the pages into one list. A single page stays unchanged.
fn joined(mut bodies: Vec<String>) -> Result<String> {
    if let [_] = bodies.as_slice() {
        return Ok(bodies.remove(0));
    }
    let pages = bodies.iter().map(|body| Page::read(body)).collect::<Result<Vec<_>>>()?;
    let total = pages.last().map_or(0, |page| page.total);
    let items: Vec<_> = pages.iter().flat_map(|page| &page.items).copied().collect();
    Ok(format!("{{\"total\":{total},\"items\":[{}],\"next\":null}}", items.join(",")))
}

/// The original text of a field of a JSON object. Parsing would lose the order of the fields in it.
fn field<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    let mut parts = parts(object);
    let mut fields = std::iter::from_fn(|| parts.next().zip(parts.next()));
    fields.find_map(|(key, value)| (key.trim_matches('"') == name).then_some(value))
}

/// The texts of the items of a valid JSON array, or of the keys and values of an object.
fn parts(json: &str) -> impl Iterator<Item = &str> {
    let mut rest = json.trim_start().get(1..).unwrap_or_default();
    std::iter::from_fn(move || {
        let text = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',' || c == ':');
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (part, after) = text.split_at(values.byte_offset());
        rest = after;
        Some(part)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::config::ApiServer;

    /// Serves the numbers 0 to 4, two per page.
    async fn serve(listener: tokio::net::TcpListener) -> std::io::Result<()> {
        loop {
            let (mut stream, _) = listener.accept().await?;
            let mut request = vec![0; 4096];
            let length = stream.read(&mut request).await?;
            let request = String::from_utf8_lossy(&request[..length]).into_owned();
            let offset = request.split_once("offset=").map_or("0", |(_, rest)| &rest[..1]).parse().unwrap_or(0);
            let items: Vec<_> = (offset..5_usize.min(offset + 2)).collect();
            let next = (offset + 2 < 5).then(|| format!("http://elsewhere/list?offset={}&tag=a", offset + 2));
            let body = serde_json::json!({"total": 5, "items": items, "next": next}).to_string();
            let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
            stream.write_all((head + &body).as_bytes()).await?;
        }
    }

    #[tokio::test]
    async fn a_list_is_read_to_its_end() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let server = tokio::spawn(serve(listener));
        let client =
            Client::new(&ApiServer { url, ..ApiServer::default() }, Duration::from_secs(10)).expect("a client");
        let list = all(&client, "/list?tag=a").await.expect("a list");
        assert_eq!(list, r#"{"total":5,"items":[0,1,2,3,4],"next":null}"#);
        server.abort();
    }

    #[test]
    fn the_offset_of_the_next_page_is_in_its_address() {
        let body = r#"{"total":3,"items":[],"next":"http://localhost:5681/meshes?offset=7&size=1"}"#;
        assert_eq!(Page::read(body).expect("a list").next_offset().as_deref(), Some("7"));
        assert_eq!(Page::read(r#"{"items":[]}"#).expect("a list").next_offset(), None);
    }
}
