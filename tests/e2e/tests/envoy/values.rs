//! Values that a user may write, the odd ones above all.

use model::schema::Draw;
use rand::Rng as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use crate::documents::{COLLECTOR, service_ref};

const DURATIONS: &[&str] =
    &["0s", "1ns", "1us", "999us", "1ms", "25ms", "51ms", "1s", "10s", "5m", "1h", "24h", "87600h", "2562047h", "1.5s"];
const EXPRESSIONS: &[&str] = &[
    "/a",
    "/a.*",
    ".*",
    "",
    "(",
    "a**",
    "a{1000}",
    "a{1001}",
    "(a{100}){100}",
    "(?i)x",
    "(?x)x",
    "(?=a)",
    "(a)\\1",
    "[a-",
    "\\Qa.b\\E",
    "\\d+",
    "\\p{Greek}",
    "\\p{greek}",
    "\\pL{1000}",
    "é+",
    "x{2,1}",
    "a{",
    "(?<n>a)",
    "^/a$",
    "\\",
    "[[:alpha:]]",
    "\\x{10ffff}",
    "\\C",
    "(?:(?:a))",
    "a|*",
    "\u{0}",
    "a\nb",
];
/// Parts of further expressions, separated by spaces.
const EXPRESSION_PARTS: &str = r"a é 日 . * + ? | ( ) (?: (?i) (?P<é>a) [ [^ ] - [a- [é- -é] \n] {2} {2,} { } ^ $ \ \n \d \b \pL \Q \E
    \xe0 \x{ff} \x{100} \377 \400 [:alpha:]";
const PATHS: &[&str] = &[
    "/", "/a", "/a/b", "/a%20b", "/é", "/a b", "/a?b=c", "/a#b", "//", "/%", "/a\\1", "/\\0", "/a\nb", "/a\u{0}",
    "/log/x", "a",
];
const HEADERS: &[&str] = &[
    "x-a",
    "x-b",
    "host",
    "content-length",
    "connection",
    "te",
    ":path",
    ":authority",
    ":method",
    "x_a",
    "a!b",
    "cookie",
    "",
    "x-envoy-retry-on",
    "transfer-encoding",
    "X-Upper",
    "x a",
    "é",
    "set-cookie",
    "via",
    "location",
    "upgrade",
    "x-forwarded-for",
];
const TEXTS: &[&str] = &[
    "a",
    "b",
    "",
    "100% sure",
    "%REQ(x-a)%",
    "%REQ(",
    "%%",
    "%",
    "%UNKNOWN%",
    "%START_TIME%",
    "%START_TIME(%s)%",
    "%DYNAMIC_METADATA(a:b)%",
    "%DURATION%",
    "%RESPONSE_CODE%",
    "é",
    "\u{0}",
    "a\nb",
    "a\r\nx: y",
    "日本",
    "\"quoted\"",
    "{a}",
    "a,b",
    "\\1",
    " ",
    "%KUMA_MESH%",
    "%DURA%KUMA_MESH%TION%",
    "%START_TIME(%n)%",
    "%REQ(:)%",
    r#"%DYNAMIC_METADATA(["\n"])%"#,
    r#"%UPSTREAM_METADATA(["a"])%"#,
    "%FILTER_STATE(a)%",
    "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%",
    "%RESP(x)%:1",
    "%REQ(x):0%",
    "%REQ(x):5%",
    "%ENVIRONMENT(HOME)%",
    "%HOSTNAME%",
    "%PROTOCOL()%",
    "%CEL(1)%",
    "%TRAILER(x)%",
    "%REQ(:path)%",
    "%REQ()%",
    "%METADATA(ROUTE:a:b)%",
];
const HOSTS: &[&str] =
    &["a.example", "example", "10.0.0.9", "::1", "a_b.example", "x.", "localhost", "a..b", "*.example", "*", "-a"];
const DESTINATIONS: &[&str] = &[
    "a.example",
    "A.example",
    "*.example",
    "*.a.example",
    "*",
    "10.0.0.9",
    "10.0.0.9/32",
    "10.0.0.0/8",
    "10.0.0.9/8",
    "0.0.0.0/0",
    "::1",
    "0::1",
    "::/0",
    "::ffff:10.0.0.9",
    "fd00::/8",
];
const IDENTITIES: &[&str] = &["spiffe://a", "spiffe://a/", "spiffe://a/b", "spiffe://a/b/c", "spiffe://", "a"];
const NUMBERS: &[i64] = &[
    0,
    1,
    2,
    3,
    5,
    10,
    50,
    99,
    100,
    101,
    200,
    301,
    429,
    500,
    503,
    599,
    600,
    999,
    1000,
    1024,
    4317,
    8080,
    65535,
    65536,
    65537,
    1 << 20,
    5_000_011,
    8_000_000,
    8_388_608,
    i32::MAX as i64,
    u32::MAX as i64,
    -1,
];
const PERCENTAGES: &[&str] =
    &["0", "1", "50", "99.9999", "0.00001", "100", "100.1", "12.5", "-1", "1e2", "NaN", "inf", "a", "", "0.5"];
const ADDRESSES: &[&str] = &[
    "10.0.0.9:5000",
    "http://zipkin.example:9411/api/v2/spans",
    "http://a:8126",
    "zipkin:9411",
    "https://a.example/x",
    "a",
    "http://[::1]:80/a?b=c",
];

/// Random values from a seed.
pub(crate) struct Values<'a> {
    pub(crate) random: &'a mut StdRng,
}

impl Values<'_> {
    pub(crate) fn one_of<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }
}

/// The last name in a path, without an index.
fn field(path: &str) -> &str {
    path.rsplit('.').next().unwrap_or(path).split('[').next().unwrap_or_default()
}

impl Draw for Values<'_> {
    fn below(&mut self, end: usize) -> usize {
        self.random.random_range(0..end)
    }

    fn value(&mut self, path: &str) -> Option<Value> {
        if path.ends_with(".openTelemetry.backendRef") {
            return Some(json!({"kind": "MeshOpenTelemetryBackend", "labels": {"kuma.io/display-name": COLLECTOR}}));
        }
        match field(path) {
            // Whether a file can be written is no question of validation.
            "path" if path.contains(".file.") => Some(json!("/dev/null")),
            "eventLogPath" => Some(json!("/dev/null")),
            "appendModifications" => {
                // Others may take away what the listeners need.
                let cluster = json!({"name": "added", "type": "STATIC", "connectTimeout": "1s"}).to_string();
                Some(json!([{"cluster": {"operation": "Add", "value": cluster}}]))
            }
            "backendRefs" | "backendRef" if path.ends_with(']') || path.ends_with("backendRef") => {
                let mut backend = service_ref(self);
                backend["port"] = json!(80);
                if path.ends_with(']') || path.contains("requestMirror") {
                    backend["weight"] = self.one_of(&[0, 1, 1, 10, 100, u32::MAX]).into();
                }
                Some(backend)
            }
            "percentage"
            | "overall"
            | "client"
            | "random"
            | "healthyPanicThreshold"
            | "activeRequestBias"
            | "standardDeviationFactor" => {
                let text = self.one_of(PERCENTAGES);
                Some(text.parse::<i32>().map_or(json!(text), Value::from))
            }
            "body" => Some(self.one_of(&[
                json!("x %REQ(a)%"),
                json!({"stringValue": "%DURATION%"}),
                json!({"a": [1]}),
                json!({"arrayValue": {"values": [{"intValue": 1}, {"boolValue": true}, {"doubleValue": 1.5}]}}),
                json!("%"),
            ])),
            _ => None,
        }
    }

    fn text(&mut self, path: &str) -> String {
        let name = field(path);
        let is_duration =
            ["imeout", "nterval", "uration", "itter", "Time", "ttl"].iter().any(|end| name.ends_with(end));
        let all = match name {
            _ if is_duration => DURATIONS,
            "value" if path.contains(".delay") => DURATIONS,
            "limit" => &[
                "50kbps",
                "1Mbps",
                "0kbps",
                "10 Gbps",
                "99999999999Gbps",
                "kbps",
                "1 kMbps",
                "18446744073709551616kbps",
            ],
            "value" if path.contains("appendMatch") => DESTINATIONS,
            "value" if path.contains("spiffeID") => IDENTITIES,
            "send" | "receive" => &["YQ==", "", "AA==", "a"],
            "match" => EXPRESSIONS,
            "value" if (path.contains("atches") || path.contains("retriable")) && self.below(2) == 0 => EXPRESSIONS,
            "path" | "replaceFullPath" | "replacePrefixMatch" | "eventLogPath" => PATHS,
            "value" if path.contains(".path.") => PATHS,
            "hostname" | "hostnames" | "serverName" | "authority" => HOSTS,
            "address" | "url" => ADDRESSES,
            "name" | "remove" => HEADERS,
            "retryOn" => &[
                "5xx",
                "GatewayError",
                "Reset",
                "ConnectFailure",
                "429",
                "503",
                "HttpMethodGet",
                "HttpMethodConnect",
                "Retriable4xx",
                "952",
            ],
            _ => TEXTS,
        };
        if all == EXPRESSIONS && self.below(2) == 0 {
            let parts: Vec<_> = EXPRESSION_PARTS.split_whitespace().collect();
            return (0..=self.below(5)).map(|_| self.one_of(&parts)).collect();
        }
        // Just beyond the lengths that Envoy's API allows in some fields.
        let padding = if self.below(30) == 0 { self.one_of(&[256, 1025, 16_385]) } else { 0 };
        self.one_of(all).to_owned() + &self.one_of(&["a", "a", ","]).repeat(padding)
    }

    fn number(&mut self, path: &str) -> i64 {
        match field(path) {
            "httpStatus" | "expectedStatuses" | "status" => {
                self.one_of(&[100, 101, 200, 204, 299, 404, 429, 500, 599, 600, 99, 0])
            }
            "port" => self.one_of(&[1, 80, 443, 8080, 65535, 0, 65536]),
            _ => self.one_of(NUMBERS),
        }
    }
}
