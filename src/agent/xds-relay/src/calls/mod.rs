//! Records the calls of the application, and reports them to the control plane on Envoy's stream.

mod recorder;
mod reporter;

pub use recorder::CallRecorder;
pub use reporter::CallReporter;
