//! `kumactl login` and `logout`: single sign-on with the device flow (RFC 8628).

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use model::printable;
use oidc::messages::{OidcDeviceAuthorization, OidcGrant, OidcGrantResult, OidcRevocation, OidcTokens};
use tokio::time::{Instant, sleep};

use crate::cli::{GlobalFlags, LoginFlags};
use crate::client::{ApiError, Client, TokenSource};
use crate::config::{ApiServer, ConfigFile, ControlPlane, Coordinates, LoginLock, OIDC_AUTH_TYPE};

/// The default pause between polls, and what `slow_down` adds to it.
const POLL_STEP: Duration = Duration::from_secs(5);

/// Signs in, and stores the tokens.
///
/// # Errors
/// If the sign-in fails. Then the configuration is not changed.
pub(crate) async fn login(flags: &LoginFlags, file: &ConfigFile, global: &GlobalFlags) -> Result<()> {
    ensure!(!global.no_config, "login stores its tokens in the configuration file: remove --no-config");
    let control_plane = select_control_plane(flags, file, &global.context)?;
    let name = control_plane.name.clone();
    let tokens = request_tokens(&Client::new(&control_plane.coordinates.api_server, global.api_timeout)?).await?;
    // The file may have changed while the user was in the browser.
    let url = control_plane.coordinates.api_server.url.clone();
    if flags.address.is_some() {
        super::activate(&mut ConfigFile::load(global)?, control_plane, true)?;
    }
    let server = ApiServer { url, ..ConfigFile::load(global)?.config.active(&name)?.coordinates.api_server.clone() };
    let user = tokens.user.clone();
    LoginLock::acquire(&server).await?.write(Some(tokens.into()))?;
    println!("you are {}\n`kumactl auth whoami` lists your roles", printable(&user));
    if let Some(variable) = TokenSource::overriding_variable() {
        eprintln!("Warning: this sign-in is not used while {variable} is set");
    }
    Ok(())
}

fn select_control_plane(flags: &LoginFlags, file: &ConfigFile, context: &str) -> Result<ControlPlane> {
    let mut control_plane = match &flags.address {
        None => file.config.active(context)?.clone(),
        Some(url) => {
            let first_host = url.split_once("://").and_then(|(_, rest)| rest.split([',', '/']).next());
            let name = if context.is_empty() { first_host.unwrap_or(url) } else { context };
            let api_server = ApiServer { url: url.clone(), ..ApiServer::default() };
            let known = file.config.control_planes.iter().find(|known| known.name == name);
            ensure!(
                known.is_none_or(|known| known.coordinates.api_server.url == *url),
                "the Control Plane {name:?} has another address: choose a new name with --context"
            );
            known.cloned().unwrap_or(ControlPlane { name: name.to_owned(), coordinates: Coordinates { api_server } })
        }
    };
    let server = &mut control_plane.coordinates.api_server;
    ensure!(
        ["", OIDC_AUTH_TYPE].contains(&&*server.auth_type),
        "the Control Plane {:?} has a user token, which would be lost. Add another entry with \
         `kumactl login --address {} --context NEW_NAME`",
        control_plane.name,
        server.url
    );
    ensure!(
        !server.is_unencrypted(),
        "your tokens would be sent without encryption: use the https address, with port 5682"
    );
    if let Some(path) = &flags.ca_cert_file {
        server.ca_cert_file = std::path::absolute(path)?.display().to_string();
    }
    Ok(control_plane)
}

async fn request_tokens(client: &Client) -> Result<OidcTokens> {
    let started = client.if_supported(client.post_sign_in("/oidc/device", &serde_json::Map::new())).await?;
    let started = started.context("this control plane has no single sign-on: it is Kuma's, or an older release")?;
    let device: OidcDeviceAuthorization = started.decode()?;
    let page = device.verification_uri_complete.unwrap_or(device.verification_uri);
    println!("Open {} in a browser, and confirm the code {}", printable(&page), printable(&device.user_code));
    let deadline = Instant::now() + Duration::from_secs(device.expires_in.into());
    let mut pause = device.interval.map_or(POLL_STEP, |seconds| Duration::from_secs(seconds.max(1).into()));
    let grant = OidcGrant::DeviceCode { device_code: device.device_code };
    while Instant::now() + pause < deadline {
        sleep(pause).await;
        match client.post_sign_in("/oidc/token", &grant).await {
            Ok(response) => match response.decode()? {
                OidcGrantResult::Granted { tokens } => return Ok(tokens),
                OidcGrantResult::Pending => {}
                OidcGrantResult::SlowDown => pause += POLL_STEP,
            },
            Err(error) if error.downcast_ref::<ApiError>().is_some_and(|error| error.status < 429) => {
                return Err(error);
            }
            Err(error) => {
                eprintln!("Retrying: {error:#}");
                pause += POLL_STEP;
            }
        }
    }
    bail!("the code was not confirmed in time: run `kumactl login` again")
}

/// Deletes the tokens, and asks the provider to revoke the refresh token.
///
/// # Errors
/// If the configuration cannot be written.
pub(crate) async fn logout(file: &ConfigFile, global: &GlobalFlags) -> Result<()> {
    let ControlPlane { name, coordinates: Coordinates { api_server } } = file.config.active(&global.context)?;
    if api_server.auth_type != OIDC_AUTH_TYPE {
        println!("you have not signed in to {name:?} with `kumactl login`");
        return Ok(());
    }
    let lock = LoginLock::acquire(api_server).await?;
    let refresh_token = lock.read()?.and_then(|login| login.refresh_token);
    lock.write(None)?;
    drop(lock);
    println!("signed out of {name:?}");
    if let Some(refresh_token) = refresh_token {
        let client = Client::new(api_server, global.api_timeout)?;
        if let Err(error) = client.post_sign_in("/oidc/revoke", &OidcRevocation { refresh_token }).await {
            eprintln!("Warning: the refresh token is deleted, but not revoked: {error:#}");
        }
    }
    Ok(())
}
