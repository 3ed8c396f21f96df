//! `kumactl generate join-token`, `kumactl revoke` and `kumactl confirm-global`.

mod user;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api_types::{
    CertificateRevocation, GlobalConfirmation, JoinTokenRequest, JoinTokenResponse, MachineRevocation, RevokeRequest,
    RevokeResponse,
};
use identity::token::PlatformRequirement;
use join_client::{JoinGrant, JoinToken};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::rotate::follow_zone_rotation;
use crate::cli::{JoinTokenFlags, PlatformFlags, RevokeCommand, RotateFlags};
use crate::client::{Client, is_unknown_path};

/// The number of uses of a join token that any number of machines may use.
pub(super) const UNLIMITED_USES: u32 = u32::MAX;

const OPEN_CONNECTIONS: &str = "Its open HTTP connections are closed within about a minute. Its TCP connections and running streams \
    end when its kuma-dp learns of the revocation. If the thief is root there, restart the proxies of the services that it may call: \
    a reload keeps their connections.";

/// Prints the command that joins. All other output goes to standard error.
///
/// # Errors
/// If the flags name no grant, or the control plane returns an error.
pub(crate) async fn generate(flags: JoinTokenFlags, client: &Client) -> Result<()> {
    let JoinTokenFlags { mesh, .. } = flags;
    let platform = read_requirement(flags.platform)?;
    let uses = flags.uses.unwrap_or(if platform.is_some() { UNLIMITED_USES } else { 1 });
    let grant = match (flags.zone, flags.workload, flags.gateway) {
        (Some(zone), ..) => JoinGrant::Zone { zone },
        (.., Some(gateway)) => JoinGrant::Gateway { mesh, gateway },
        (_, Some(workload), _) => JoinGrant::Workload { mesh, workload, labels: parse_labels(&flags.label)? },
        // The control plane decides whether the ingress gets a replica.
        _ if flags.zone_ingress => JoinGrant::ZoneIngress { mesh, replica: false },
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
        platform,
    };
    let JoinTokenResponse { token, warnings } = post(client, "/tokens/join", &request).await?;
    let token: JoinToken = token.parse()?;
    warn(&warnings);
    let JoinToken { grant, expires, addresses, .. } = &token;
    let times = match uses {
        1 => "once".to_owned(),
        UNLIMITED_USES => "any number of times".to_owned(),
        _ => format!("{uses} times"),
    };
    eprintln!("Join token {} for {grant} can be used {times} until {expires}.", token.id());
    let hint = match grant {
        JoinGrant::Workload { .. } => " Add --service-port PORT if the workload is called.",
        JoinGrant::ZoneIngress { replica: true, .. } => " It runs an ingress replica, unless you add --no-replica.",
        _ => "",
    };
    eprintln!("Run this command on the new machine, which must reach {}.{hint}", addresses.join(" or "));
    match &token.platform_audience {
        Some(audience) => {
            eprintln!(
                "It is no secret. First write a token of the platform for the audience {audience} to the file platform.token."
            );
            println!("{} join {token} --platform-token-file platform.token", grant.program());
        }
        None => println!("{} join {token}", grant.program()),
    }
    Ok(())
}

/// Reads `--issuer` and its flags; `None` without it.
fn read_requirement(flags: PlatformFlags) -> Result<Option<PlatformRequirement>> {
    let Some(issuer) = flags.issuer else { return Ok(None) };
    let mut required_claims = BTreeMap::new();
    for flag in &flags.claim {
        let (name, value) = flag.split_once('=').with_context(|| format!("--claim {flag}: expected NAME=VALUE"))?;
        if required_claims.insert(name.to_owned(), value.to_owned()).is_some() {
            bail!("--claim {name} is given twice: create a join token for each value");
        }
    }
    let ca_cert = flags.issuer_ca_cert_file.map(text_files::read).transpose().context("--issuer-ca-cert-file")?;
    let audience = flags.audience.unwrap_or_default();
    Ok(Some(PlatformRequirement { issuer, ca_cert, audience, required_claims, machine_claim: flags.machine_claim }))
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

/// Revokes a user, a member or a token.
///
/// # Errors
/// If the token cannot be read, or the control plane returns an error.
pub(crate) async fn revoke(command: RevokeCommand, client: &Client) -> Result<()> {
    let request = match command {
        RevokeCommand::Zone { name } => RevokeRequest::Zone(name),
        RevokeCommand::Machine { name, mesh, zone, token_only, rotation } => {
            let machine = MachineRevocation { mesh, name, zone, is_compromised: !token_only };
            return revoke_machine(&machine, &rotation, client).await;
        }
        RevokeCommand::JoinToken { token } if token.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
            RevokeRequest::JoinToken(token)
        }
        RevokeCommand::JoinToken { token } => RevokeRequest::JoinToken(token.parse::<JoinToken>()?.id()),
        RevokeCommand::Joins { since } => RevokeRequest::Joins { within_seconds: since.as_secs() },
        RevokeCommand::User(flags) => return user::revoke(flags, client).await,
        RevokeCommand::Token { file } if is_token_id(&file) => RevokeRequest::Token(file.display().to_string()),
        RevokeCommand::Token { file } => {
            // The argument is not quoted, because it may be the token itself.
            RevokeRequest::Token(text_files::read(file).context(
                "the argument is neither a whole ID from `kumactl get tokens` nor a readable file with a token; \
                 for a join token, run `kumactl revoke join-token`",
            )?)
        }
    };
    send_revocation(&request, client).await.map(drop)
}

async fn send_revocation(request: &RevokeRequest, client: &Client) -> Result<RevokeResponse> {
    let response: RevokeResponse = post(client, "/tokens/revoke", request).await?;
    println!("revoked {}", response.revoked);
    warn(&response.warnings);
    Ok(response)
}

async fn revoke_machine(machine: &MachineRevocation, flags: &RotateFlags, client: &Client) -> Result<()> {
    let MachineRevocation { mesh, name, zone, .. } = machine;
    // No similar name is suggested, because that is usually a healthy sibling.
    let response = send_revocation(&RevokeRequest::Machine(machine.clone()), client).await?;
    match response.certificates {
        None => Ok(()),
        Some(CertificateRevocation::Obstacles(obstacles)) => bail!(
            "the certificates of the machine ARE STILL VALID, because their CA cannot be rotated:\n{}\n\
             When that is fixed, run `kumactl rotate mesh-ca --mesh {mesh}`",
            obstacles.join("\n")
        ),
        Some(CertificateRevocation::Rotation(rotation)) => {
            println!(
                "Its certificates are valid until its zone has replaced the CA. That continues if you interrupt this command."
            );
            follow_zone_rotation(mesh, zone.as_deref(), rotation, flags, client).await?;
            let except =
                if flags.skip_unreachable { ", except at skipped proxies and zones until they reconnect" } else { "" };
            println!("The certificates of machine {name:?} open no connection{except}. {OPEN_CONNECTIONS}");
            // The progress of the rotation may have pushed the warnings off the screen.
            warn(&response.warnings);
            Ok(())
        }
    }
}

/// Whether an argument has the form of a UUID, and names no file.
fn is_token_id(argument: &Path) -> bool {
    let lengths = |text: &str| Vec::from_iter(text.split('-').map(str::len));
    argument.to_str().is_some_and(|text| lengths(text) == [8, 4, 4, 4, 12]) && !argument.exists()
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        eprintln!("Warning: {warning}");
    }
}

/// Lets the global control plane with this cluster ID change the zone.
///
/// # Errors
/// Unless the zone waits for the confirmation of this ID.
pub(crate) async fn confirm_global(cluster_id: String, client: &Client) -> Result<()> {
    let GlobalConfirmation { cluster_id } = post(client, "/confirm-global", &GlobalConfirmation { cluster_id }).await?;
    println!("The zone accepts the global control plane with the cluster ID {cluster_id}.");
    Ok(())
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
