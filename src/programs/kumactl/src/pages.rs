//! Combines the pages of a list.

use anyhow::{Context, Result};
use reqwest::Url;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::client::{Client, Json};

/// The largest page that a control plane serves.
pub(crate) const PAGE_SIZE_MAX: usize = 1000;

/// The decoded items of a list.
#[derive(Debug, Deserialize)]
pub(crate) struct List<T> {
    /// Number of items on all pages.
    pub(crate) total: u64,
    pub(crate) items: Vec<T>,
}

/// The part of a list that the user asked for.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PageRange<'a> {
    /// Empty for the first item.
    pub(crate) offset: &'a str,
    /// Zero for the default of the server.
    pub(crate) size: usize,
}

impl PageRange<'_> {
    /// Whether the user asked for all pages.
    pub(crate) fn is_all(self) -> bool {
        self.offset.is_empty() && self.size == 0
    }
}

/// A page of a list. Items keep their original text.
#[derive(Deserialize)]
pub(crate) struct Page<'a> {
    /// Number of items on all pages.
    pub(crate) total: u64,
    #[serde(skip)]
    pub(crate) items: Vec<&'a str>,
    /// URL of the next page.
    next: Option<String>,
}

/// The key of the item after which the next page starts.
#[derive(Deserialize)]
struct Position {
    #[serde(default)]
    mesh: String,
    name: String,
}

impl<'a> Page<'a> {
    /// Parses a page.
    ///
    /// # Errors
    /// If the body is not a list.
    pub(crate) fn read(body: &'a Json) -> Result<Self> {
        body.decode::<List<IgnoredAny>>()?;
        let items = fields(&body.text).find_map(|(key, value)| (key == "\"items\"").then_some(value));
        Ok(Self { items: parts(items.context("the response is not a list")?).collect(), ..body.decode()? })
    }

    fn next(&self) -> Option<Url> {
        self.next.as_deref().and_then(|next| Url::parse(next).ok())
    }

    /// The query for the next page. With `after` no item is skipped, whatever was deleted meanwhile. Kuma ignores it.
    fn next_query(&self) -> Option<String> {
        let mut next = self.next()?;
        if let Some(Position { mesh, name }) = self.items.last().and_then(|last| serde_json::from_str(last).ok()) {
            let others: Vec<_> = next.query_pairs().into_owned().filter(|(key, _)| key != "after").collect();
            let after = format!("{mesh}/{name}");
            next.query_pairs_mut().clear().extend_pairs(others).append_pair("after", &after);
        }
        next.query().map(str::to_owned)
    }

    /// The offset of the next page; `None` on the last page.
    fn next_offset(&self) -> Option<String> {
        self.next()?.query_pairs().find(|(name, _)| name == "offset").map(|(_, value)| value.into_owned())
    }

    /// How to get the next page, in Kuma's words; `None` on the last page.
    pub(crate) fn next_hint(&self) -> Option<String> {
        self.next_offset()
            .map(|offset| format!("Rerun command with --offset={offset} argument to retrieve more resources"))
    }
}

/// The requested page of a list, or all pages.
pub(crate) async fn fetch(client: &Client, path: &str, range: PageRange<'_>) -> Result<Json> {
    if range.is_all() {
        return all(client, path).await;
    }
    let offset = (!range.offset.is_empty()).then(|| format!("offset={}", range.offset));
    let query: Vec<_> = offset.into_iter().chain((range.size > 0).then(|| format!("size={}", range.size))).collect();
    client.get_json(&with_query(path, &query.join("&"))).await
}

/// A list with the items of all pages. A single page stays unchanged.
///
/// # Errors
/// If the control plane returns an error, or a body is not a list.
pub(crate) async fn all(client: &Client, path: &str) -> Result<Json> {
    let base = path.split('?').next().unwrap_or(path);
    let mut at = with_query(path, &format!("size={PAGE_SIZE_MAX}"));
    let mut earlier_items = Vec::new();
    loop {
        let body = client.get_json(&at).await?;
        let page = Page::read(&body)?;
        // Only the query is used, because the server may see itself under another address.
        match page.next_query().map(|query| format!("{base}?{query}")).filter(|next| *next != at) {
            Some(next) => at = next,
            None if earlier_items.is_empty() => return Ok(body),
            None => {
                let items: Vec<_> = earlier_items.iter().map(String::as_str).chain(page.items).collect();
                return Ok(replace_items(&body, &items, page.total));
            }
        }
        earlier_items.extend(page.items.into_iter().map(str::to_owned));
    }
}

/// One list with the items of several.
pub(crate) fn concatenate(lists: &[Json]) -> Result<Json> {
    let pages = lists.iter().map(Page::read).collect::<Result<Vec<_>>>()?;
    let items: Vec<_> = pages.into_iter().flat_map(|page| page.items).collect();
    Ok(replace_items(lists.last().context("the control plane serves none of these types")?, &items, items.len() as u64))
}

/// A list with these items and without a next page. The other fields of `list` stay.
pub(crate) fn replace_items(list: &Json, items: &[&str], total: u64) -> Json {
    let others = fields(&list.text).filter(|(key, _)| !["total", "items", "next"].contains(&key.trim_matches('"')));
    let others: String = others.map(|(key, value)| format!(",{key}:{value}")).collect();
    let text = format!("{{\"total\":{total},\"items\":[{}],\"next\":null{others}}}", items.join(","));
    Json { path: list.path.clone(), text }
}

fn with_query(path: &str, query: &str) -> String {
    let path = path.trim_end_matches('?');
    format!("{path}{}{query}", if path.contains('?') { '&' } else { '?' })
}

/// The original texts of the keys and values of a JSON object. Parsing would lose the order of fields.
fn fields(object: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut parts = parts(object);
    std::iter::from_fn(move || parts.next().zip(parts.next()))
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
            let body = serde_json::json!({"total": 5, "items": items, "next": next, "unknown": []}).to_string();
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
        assert_eq!(list.text, r#"{"total":5,"items":[0,1,2,3,4],"next":null,"unknown":[]}"#);
        server.abort();
    }

    #[test]
    fn the_offset_of_the_next_page_is_in_its_address() {
        let body = r#"{"total":3,"items":[],"next":"http://localhost:5681/meshes?offset=7&size=1"}"#;
        let offset =
            |text: &str| Page::read(&Json { path: String::new(), text: text.to_owned() }).unwrap().next_offset();
        assert_eq!(offset(body).as_deref(), Some("7"));
        assert_eq!(offset(r#"{"total":0,"items":[]}"#), None);
    }
}
