//! Collects statistics about the calls that pass through proxies, and detects calls that fail, hang or are slow. `kuma-dp`
//! sums up Envoy's access log and reports the sums to a replica, which keeps the last hour. This crate does no I/O and reads
//! no clock.
//!
//! ```text
//! Envoy --a line for each call--> kuma-dp --CallReport, on the xDS stream--> TrafficTable --TrafficSnapshot--> analysis
//! ```
//!
//! For `kumactl top`, the module `traffic` of the crate `diagnostics` collects the snapshots of all replicas and zones, and the module
//! `traffic` of `analysis` computes the rates of each service.
//!
//! | module | what it contains |
//! |---|---|
//! | `agent` | the format of Envoy's lines, the cause of a failure, and the sums that `kuma-dp` reports |
//! | `cause`, `status`, `tally`, `packed` | why a call failed, the status of its response, the counts of many calls, and their compact form |
//! | `caller_history` | the callers that each port has had in the last weeks, as reported by the server side |
//! | `counters` | the calls since the start of a replica, for Prometheus |
//! | `report` | the messages between `kuma-dp` and a replica |
//! | `series`, `timeline` | the key by which calls are counted separately, and the counts of one key over time |
//! | `table` | the last hour in the memory of a replica, the questions that it answers, and the archive for charts |
//! | `measure`, `symptoms` | what can be wrong with a call; whether calls fail, hang, are slow or have stopped, and since when |

mod agent;
mod caller_history;
mod cause;
mod counters;
mod measure;
mod packed;
mod report;
mod series;
mod status;
mod symptoms;
mod table;
mod tally;
mod timeline;

pub use agent::callers::CallerLog;
pub use agent::collector::CallCollector;
pub use agent::connections::ConnectionSample;
pub use agent::early_closes::{EARLY_CLOSE_INTERVAL_S, EarlyCloses};
pub use agent::hosts::{LookupResult, is_host_name};
pub use agent::line::{
    CallLine, CallerField, FAIL_OPEN_HEADER, FIXED_RESPONSE_MARK, GATEWAY_PORT_PREFIX, LOG_KEY_VARIABLE, LOG_PATH,
    LogFormat, OTHER_PORTS, PENDING_INTERVAL_S, PROXY_FAILURE_HEADER,
};
pub use caller_history::{
    ANONYMOUS_CALLERS_MAX, CALLER_RETENTION_S, CallerHistory, PortCallers, PortSection, WorkloadPort, has_identity,
};
pub use cause::FailureCause;
pub use counters::{CallCounter, CallCounters};
pub use measure::{Measure, MeasuredCalls};
pub use report::{
    CallReport, CallSide, FailureSample, LossyClient, NoticeKind, ProxyNotice, REPORT_INTERVAL_MAX_S, ReportEnvelope,
    ReportRequest, ReportedCaller, TargetCalls,
};
pub use series::{CallingWorkload, OTHER_ROUTES, PASSTHROUGH, RecordedFailure, ReportedPort, SeriesSubject};
pub use status::{ResponseStatus, StatusClass};
pub use symptoms::stops::{STOP_REPORTED_S, can_stop_calls};
pub use symptoms::{CURRENT_S, Episode, Symptom, TrafficThresholds};
pub use table::archive::{ARCHIVE_S, TrafficArchive, chart_step_s};
pub use table::port::{CallRole, ReportingProxy, StoredPort};
pub use table::query::{
    DroppedData, MeshCoverage, PortSnapshot, ProxyEvent, SeriesFilter, TrafficQuery, TrafficSnapshot,
};
pub use table::stage::{CallViewpoint, ComparedCalls, ProxyActivity, StageQuery, StageTraffic};
pub use table::storage::{TrafficGap, TrafficTable};
pub use tally::{CallTally, FailureCount};
pub use timeline::{RETENTION_S, TimeBucket, Timeline, UnixSeconds, UptimeSeconds, bucket_length_s, window_start};
