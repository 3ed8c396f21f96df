//! Answers one request of a container runtime.

use std::process::ExitCode;

use kubernetes_convert::injector::{NetworkSetup, network_setup};
use serde_json::Value;
use tokio::runtime::Builder;

use super::protocol::{CniCommand, CniError, NetworkConfig, NewContainer};
use super::{namespace, pod};
use crate::plugin_log;

/// Answers the request in the variables of this process and on its standard input.
pub fn main() -> ExitCode {
    let mut config = NetworkConfig::default();
    match answer(&mut config) {
        Ok(answer) => {
            if let Some(answer) = answer {
                println!("{answer}");
            }
            ExitCode::SUCCESS
        }
        Err(fault) => {
            println!("{}", fault.answer(&config));
            ExitCode::FAILURE
        }
    }
}

/// Sets `config` as soon as it is known.
fn answer(config: &mut NetworkConfig) -> Result<Option<Value>, CniError> {
    let command = CniCommand::read(&|name| std::env::var(name).ok())?;
    if matches!(command, CniCommand::Nothing) {
        return Ok(None);
    }
    *config = NetworkConfig::read(&std::io::read_to_string(std::io::stdin()).map_err(CniError::Start)?)?;
    match command {
        CniCommand::Add(container) => {
            plugin_log::start(&config.log_level, &config.kubernetes.kubeconfig);
            let added = add(config, &container);
            if let Err(fault) = &added {
                tracing::error!(pod = ?container.pod, %fault, "the Pod cannot start");
            }
            added.map(|()| Some(config.result()))
        }
        CniCommand::Version => Ok(Some(config.versions())),
        CniCommand::Nothing => Ok(None),
    }
}

fn add(config: &NetworkConfig, container: &NewContainer) -> Result<(), CniError> {
    let cluster = &config.kubernetes;
    let Some((namespace, name)) = &container.pod else { return Ok(()) };
    if cluster.exclude_namespaces.contains(namespace) {
        return Ok(());
    }
    // It ends before this thread moves into another network namespace.
    let runtime = Builder::new_current_thread().enable_all().build().map_err(CniError::Start)?;
    let pod = runtime.block_on(pod::find(&cluster.kubeconfig, namespace, name))?;
    drop(runtime);
    match network_setup(&pod)? {
        NetworkSetup::Untouched(reason) => tracing::info!(namespace, name, reason, "the Pod is left alone"),
        NetworkSetup::Redirected(settings) => {
            namespace::redirect(&container.namespace, &settings)?;
            tracing::info!(namespace, name, "the traffic of the Pod goes through its sidecar");
        }
    }
    Ok(())
}
