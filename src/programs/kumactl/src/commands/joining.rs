//! `kumactl generate join-token` and `kumactl revoke`.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api_types::{JoinTokenRequest, JoinTokenResponse, RevokeRequest, RevokeResponse};
use join_client::{JoinGrant, JoinToken};
use model::registry::DATAPLANE;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cli::{JoinTokenFlags, RevokeCommand};
use crate::client::{ApiError, Client, is_unknown_path};
use crate::names::Subject;
use crate::resources;

/// Prints the command that joins. All other output goes to standard error.
///
/// # Errors
/// If the flags name no grant, or the control plane returns an error.
pub(crate) async fn generate(flags: JoinTokenFlags, client: &Client) -> Result<()> {
    let JoinTokenFlags { mesh, replica, uses, .. } = flags;
    let grant = match (flags.zone, flags.workload, flags.gateway) {
        (Some(zone), ..) => JoinGrant::Zone { zone },
        (.., Some(gateway)) => JoinGrant::Gateway { mesh, gateway },
        (_, Some(workload), _) => JoinGrant::Workload { mesh, workload, labels: parse_labels(&flags.label)? },
        _ if flags.zone_ingress => JoinGrant::ZoneIngress { mesh, replica },
        _ if flags.zone_egress => JoinGrant::ZoneEgress { mesh },
        _ => bail!("one of --zone NAME, --workload NAME, --gateway NAME, --zone-ingress and --zone-egress is required"),
    };
    let seconds = |duration: Duration| u32::try_from(duration.as_secs());
    let request = JoinTokenRequest {
        grant,
        uses,
        valid_for_seconds: seconds(flags.valid_for).context("--valid-for is too long")?,
        credential_valid_for_seconds: seconds(flags.credential_valid_for)
            .context("--credential-valid-for is too long")?,
        addresses: flags.address,
    };
    let JoinTokenResponse { token, warnings } = post(client, "/tokens/join", &request).await?;
    let token: JoinToken = token.parse()?;
    warn(&warnings);
    let JoinToken { grant, expires, addresses, .. } = &token;
    let times = if uses == 1 { "once".to_owned() } else { format!("{uses} times") };
    eprintln!("Join token {} for {grant} can be used {times} until {expires}.", token.id());
    let hint = match grant {
        JoinGrant::Workload { .. } => " Add --service-port PORT if the workload is called.",
        JoinGrant::ZoneIngress { replica: true, .. } => " It runs an ingress replica, unless you add --no-replica.",
        _ => "",
    };
    eprintln!("Run this command on the new machine, which must reach {}.{hint}", addresses.join(" or "));
    println!("{} join {token}", grant.program());
    Ok(())
}

/// Reads the flags `--label KEY=VALUE` and `--label KEY`. The control plane validates the keys and values.
fn parse_labels(flags: &[String]) -> Result<BTreeMap<String, Option<String>>> {
    let mut labels = BTreeMap::new();
    for flag in flags {
        let (key, value) = flag.split_once('=').map_or((flag.as_str(), None), |(key, value)| (key, Some(value)));
        if labels.insert(key.to_owned(), value.map(str::to_owned)).is_some() {
            bail!("--label {key} is given twice: name one value, or no value to let the machine choose");
        }
    }
    Ok(labels)
}

/// Revokes a member or a token.
///
/// # Errors
/// If the token cannot be read, or the control plane returns an error.
pub(crate) async fn revoke(command: RevokeCommand, client: &Client) -> Result<()> {
    let request = match command {
        RevokeCommand::Zone { name } => RevokeRequest::Zone(name),
        RevokeCommand::Machine { name, mesh } => RevokeRequest::Machine { mesh, name },
        RevokeCommand::JoinToken { token } if token.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
            RevokeRequest::JoinToken(token)
        }
        RevokeCommand::JoinToken { token } => RevokeRequest::JoinToken(token.parse::<JoinToken>()?.id()),
        RevokeCommand::Joins { since } => RevokeRequest::Joins { within_seconds: since.as_secs() },
        RevokeCommand::Token { file } => {
            // The argument is not quoted, because it may be the token itself.
            RevokeRequest::Token(std::fs::read_to_string(file).context("could not read the file with the token")?)
        }
    };
    let response = post(client, "/tokens/revoke", &request).await;
    if let (Err(error), RevokeRequest::Machine { mesh, name }) = (&response, &request)
        && error.is::<ApiError>()
    {
        bail!("{error}{}", resources::suggest(Subject::Kind(DATAPLANE), mesh, name, client).await);
    }
    let RevokeResponse { revoked, warnings } = response?;
    println!("revoked {revoked}");
    warn(&warnings);
    Ok(())
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        eprintln!("Warning: {warning}");
    }
}

async fn post<A: DeserializeOwned>(client: &Client, path: &str, request: &impl Serialize) -> Result<A> {
    match client.post(path, request).await {
        Err(error) if is_unknown_path(&error) => {
            bail!("the control plane does not support this command: it is Kuma's, or an older version")
        }
        response => response?.decode(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_has_a_fixed_value_or_none_and_is_given_once() {
        let labels = parse_labels(&["tier=db", "rack", "empty="].map(str::to_owned)).unwrap();
        assert_eq!(serde_json::to_string(&labels).unwrap(), r#"{"empty":"","rack":null,"tier":"db"}"#);
        assert!(parse_labels(&["tier=db", "tier"].map(str::to_owned)).is_err());
    }
}
