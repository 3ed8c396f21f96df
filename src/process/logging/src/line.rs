//! The format of a line: time, level, logger, message, and fields as JSON, separated by tabs.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_log::NormalizeEvent;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// Maximum length of a message or field, in bytes. Some of them contain input from clients, who must not fill
/// the disk.
const TEXT_LEN_MAX: usize = 2048;

/// The configuration is logged once at the start. Only this field may be longer.
const CONFIGURATION: &str = "config";

/// Kuma's console format.
#[derive(Clone, Copy, Debug)]
pub struct ConsoleLine;

impl<S, N> FormatEvent<S, N> for ConsoleLine
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, _: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        Fields::from_event(event).write_line(event, &mut out)
    }
}

/// The message and the other fields of an event, with long texts cut.
#[derive(Default)]
pub(crate) struct Fields {
    message: String,
    pub(crate) rest: BTreeMap<&'static str, Value>,
}

impl Fields {
    pub(crate) fn from_event(event: &Event<'_>) -> Self {
        let mut fields = Self::default();
        event.record(&mut fields);
        fields
    }

    /// Writes them with the level and the logger of their event.
    pub(crate) fn write_line(&self, event: &Event<'_>, out: &mut impl fmt::Write) -> fmt::Result {
        // Libraries that use the crate `log` have their own logger in fields of the event.
        let of_library = event.normalized_metadata();
        let metadata = of_library.as_ref().unwrap_or_else(|| event.metadata());
        let level = match *metadata.level() {
            Level::ERROR => "ERROR",
            Level::WARN => "WARN",
            Level::INFO => "INFO",
            Level::DEBUG | Level::TRACE => "DEBUG",
        };
        let logger = metadata.target().replace("::", ".").replace('_', "-");
        let time = clock::now().strftime("%Y-%m-%dT%H:%M:%S.%3fZ");
        write!(out, "{time}\t{level}\t{logger}\t{}", Escaped(&self.message))?;
        if !self.rest.is_empty() {
            let json = serde_json::to_string(&self.rest).map_err(|_| fmt::Error)?;
            write!(out, "\t{}", Escaped(&json))?;
        }
        writeln!(out)
    }

    fn put(&mut self, field: &Field, value: Value) {
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            ("log.target" | "log.module_path" | "log.file" | "log.line", _) => {}
            (name, value) => {
                self.rest.insert(name, value);
            }
        }
    }
}

/// A text with its control characters written as in JSON, so that a client can neither forge a line nor steer a terminal.
struct Escaped<'a>(&'a str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|character| match character {
            '\n' => f.write_str("\\n"),
            control if control.is_control() => write!(f, "\\u{:04x}", u32::from(control)),
            other => f.write_char(other),
        })
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let mut text = Text { text: String::new(), len_max: len_max(field) };
        // The error stops the formatting of a text that is already too long.
        if write!(text, "{value:?}").is_err() {
            text.text.push('…');
        }
        self.put(field, text.text.into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, value.into());
    }
}

fn len_max(field: &Field) -> usize {
    if field.name() == CONFIGURATION { usize::MAX } else { TEXT_LEN_MAX }
}

/// A string with a maximum length in bytes.
struct Text {
    text: String,
    len_max: usize,
}

impl fmt::Write for Text {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        let room = self.len_max - self.text.len();
        if more.len() <= room {
            self.text.push_str(more);
            return Ok(());
        }
        self.text.push_str(&more[..more.floor_char_boundary(room)]);
        Err(fmt::Error)
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::{Arc, Mutex};

    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[derive(Clone, Default)]
    struct Log(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Log {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// The line that `event` writes.
    fn line(event: impl FnOnce()) -> String {
        let log = Log::default();
        let writer = log.clone();
        let lines = tracing_subscriber::fmt::layer().with_writer(move || writer.clone()).event_format(ConsoleLine);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(lines), event);
        String::from_utf8(log.0.lock().unwrap().clone()).unwrap()
    }

    #[test]
    fn long_texts_are_cut() {
        let long = "é".repeat(1 << 20);
        let lines = [
            line(|| tracing::info!(text = long, "refused")),
            line(|| tracing::info!(text = %long, "refused")),
            line(|| tracing::info!(text = ?long, "refused")),
            line(|| tracing::info!("refused: {long}")),
        ];
        for line in lines {
            assert!(line.len() < TEXT_LEN_MAX + 200, "{} bytes", line.len());
            assert!(line.contains("refused") && line.contains("é…"), "{line}");
        }
        assert!(line(|| tracing::info!(config = %long, "starting")).len() > long.len());
    }

    #[test]
    fn a_line_of_a_library_names_the_library() {
        let record = |text| {
            let mut record = tracing_log::log::Record::builder();
            let record = record.target("rustls::server").line(Some(1)).args(text).build();
            tracing_log::format_trace(&record).unwrap();
        };
        let line = line(|| record(format_args!("refused")));
        assert!(line.ends_with("\trustls.server\trefused\n"), "{line}");
    }

    #[test]
    fn short_texts_stay_whole() {
        let line = line(|| tracing::warn!(proxy = "default.web", count = 3, "refused"));
        assert!(line.ends_with("\trefused\t{\"count\":3,\"proxy\":\"default.web\"}\n"), "{line}");
    }

    #[test]
    fn no_text_of_a_client_becomes_a_line_of_its_own() {
        let forged = "a\nINFO\tcommitted\u{1b}[2J\u{9b}";
        for line in [
            line(|| tracing::warn!("refused: {forged}")),
            line(|| tracing::warn!(message = forged)),
            line(|| tracing::warn!(reason = forged, "refused")),
        ] {
            let text = line.trim_end_matches('\n').splitn(4, '\t').last().unwrap().replace("refused\t", "");
            assert!(text.contains(r"a\nINFO") && !text.contains(char::is_control), "{line:?}");
        }
    }
}
