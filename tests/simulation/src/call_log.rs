//! The lines that Envoy logs for calls, in the format that the control plane has configured, and the reports that `kuma-dp` makes of them.

use call_stats::{CallCollector, CallLine, CallReport, CallerLog, ConnectionSample, LOG_PATH, UptimeSeconds};
use envoy_types::pb::envoy::extensions::access_loggers::file::v3::FileAccessLog;
use envoy_types::pb::envoy::extensions::access_loggers::file::v3::file_access_log::AccessLogFormat;
use tokio::time::Instant;
use xds::envoy::accesslog::AccessLog;
use xds::envoy::accesslog::access_log::ConfigType;
use xds::envoy::core::data_source::Specifier;
use xds::envoy::core::substitution_format_string::Format;
use xds::envoy::unpack;

/// The values of the operators of a format, such as `RESPONSE_CODE`. A later value replaces an earlier one.
pub(crate) type LogValues = Vec<(&'static str, String)>;

/// The calls since the last report.
#[derive(Debug)]
pub(crate) struct CallLog {
    started: Instant,
    calls: CallCollector,
    callers: CallerLog,
}

impl CallLog {
    pub(crate) fn new() -> Self {
        Self { started: Instant::now(), calls: CallCollector::default(), callers: CallerLog::default() }
    }

    pub(crate) fn add(&mut self, format: &str, values: &LogValues) {
        let now = self.read_uptime();
        if let Some(line) = CallLine::parse(render(format, values).trim_end_matches('\n')) {
            self.calls.add_line(now, &line);
            self.callers.add_line(now, &line);
        }
    }

    /// Counts the open connections. They are all idle, because a simulated call over TCP ends at once.
    pub(crate) fn sample_connections(&mut self) {
        self.calls.sample_connections(|_| Some(ConnectionSample::default()));
    }

    pub(crate) fn take_report(&mut self) -> CallReport {
        let now = self.read_uptime();
        let (callers, has_dropped_callers) = self.callers.take_due(now);
        CallReport { targets: self.calls.take_calls(now), callers, has_dropped_callers, ..CallReport::default() }
    }

    fn read_uptime(&self) -> UptimeSeconds {
        self.started.elapsed().as_secs() as UptimeSeconds
    }
}

/// The format of the logger for `kuma-dp`.
pub(crate) fn find_log_format(loggers: &[AccessLog]) -> Option<String> {
    loggers.iter().find_map(|logger| {
        let ConfigType::TypedConfig(config) = logger.config_type.as_ref()?;
        let file = unpack::<FileAccessLog>(config).filter(|file| file.path == LOG_PATH)?;
        let AccessLogFormat::LogFormat(format) = file.access_log_format? else { return None };
        let Format::TextFormatSource(source) = format.format? else { return None };
        if let Specifier::InlineString(text) = source.specifier? { Some(text) } else { None }
    })
}

/// Replaces each `%OPERATOR(ARGUMENT):LENGTH%`. The key from the environment is left out, because `kuma-dp` removes it.
fn render(format: &str, values: &LogValues) -> String {
    let mut line = String::new();
    for (index, piece) in format.split('%').enumerate() {
        line += match piece.split('(').next().filter(|_| index % 2 == 1) {
            None => piece,
            Some("ENVIRONMENT") => "",
            Some(operator) => values.iter().rfind(|(name, _)| *name == operator).map_or("-", |(_, value)| value),
        };
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_without_a_value_becomes_a_hyphen() {
        let values = vec![("PATH", "/old".to_owned()), ("PATH", "/cart".to_owned())];
        assert_eq!(render("%ENVIRONMENT(KEY)%1 80\t%DURATION%\t%PATH(NQ:PATH):200%", &values), "1 80\t-\t/cart");
    }
}
