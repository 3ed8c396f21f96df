//! `kuma-dp join`. Each step can be repeated, so the same command completes a join that was interrupted.

use std::mem::discriminant;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use join_client::messages::PlatformToken;
use join_client::{JoinError, JoinToken, Membership};
use machine::WorkDir;
use nix::unistd::{User, geteuid};

use super::preflight::{self, JoinPlan, PreviousJoin};
use super::{kept_flags, report};
use crate::account::{self, act_as};
use crate::flags::JoinFlags;
use crate::output::{join_all, line};
use crate::process;
use crate::proxy::JoinedProxy;
use crate::rules::inputs::{ProxyWishes, RuleInputs};
use crate::rules::watcher;
use crate::state::{StateDir, path_or_default};
use crate::survey::resolver::{self, NameProbe};
use crate::systemd::{self, SystemdUnit, WatcherUnit};

/// Ends the error of a first join with transparent proxying.
const UNDONE: &str =
    "The proxy is stopped, and its iptables rules are removed. Repeat this command, or run `kuma-dp leave`";
/// How long a repeated join asks whether its membership is still valid. Then it continues with the stored one.
const RENEW_TIMEOUT: Duration = Duration::from_secs(3);

/// Joins, starts the proxy, and reports on it when it is ready, at most after `timeout`. In the foreground, it calls `run_proxy` with
/// the state directory, and returns when the proxy has stopped.
///
/// # Errors
/// A failed precondition, a refused token, or a proxy that does not become ready.
pub async fn join(
    token: &str,
    mut flags: JoinFlags,
    timeout: Duration,
    log_level: &str,
    run_proxy: impl AsyncFnOnce(&Path) -> Result<()>,
) -> Result<()> {
    let token = parse_token(token, &flags)?;
    let as_unit = runs_as_unit(&flags);
    let existing = StateDir::find(flags.state.state_dir.as_deref())?;
    let early_lock = existing.as_ref().map(StateDir::lock_setup).transpose()?;
    if let Some(state) = &existing {
        keep_previous_flags(&mut flags, &token, state)?;
    }
    let user = preflight::find_user(&flags, existing.as_ref())?;
    let state = StateDir::create(flags.state.state_dir.as_deref())?;
    let setup_lock = early_lock.map_or_else(|| state.lock_setup(), Ok)?;
    let (plan, user, keeps_running) = match set_up(&flags, &token, &state, user, as_unit).await {
        Ok(set_up) => set_up,
        Err(error) => {
            if existing.is_none() && !may_have_joined(&state, &error) {
                state.remove_credentials()?;
                account::remove(&state.instance())?;
                state.remove()?;
            }
            return Err(error);
        }
    };
    if plan.proxy.flags.transparent_proxy {
        // After a failure, the report says what to edit.
        resolver::prefer_dns().ok().flatten().into_iter().for_each(|change| line("Resolver", &change));
    }
    drop(setup_lock);
    let mut probe = plan.proxy.flags.transparent_proxy.then(NameProbe::start).flatten();
    let started = if as_unit || keeps_running {
        let unit = SystemdUnit::new(&state);
        line("Runs as", if as_unit { &unit.name } else { "another process, which was already running" });
        match act_as(user.as_ref(), report::when_ready(&state, &plan, &mut probe, timeout)).await {
            Ok(()) if as_unit => unit.until_active(timeout).await,
            waited => waited,
        }
    } else if flags.background {
        let mut child = process::spawn(&state, log_level)?;
        let log = state.log_file();
        line("Runs as", &format!("a background process that logs to {}", log.display()));
        let ready_or_exit = async {
            tokio::select! {
                ready = report::when_ready(&state, &plan, &mut probe, timeout) => ready,
                status = child.wait() => bail!("the proxy has stopped ({}); see {}", status?, log.display()),
            }
        };
        act_as(user.as_ref(), ready_or_exit).await
    } else {
        return run_in_foreground(&state, &plan, probe, timeout, run_proxy).await;
    };
    let Err(error) = started else { return Ok(()) };
    bail!("{error:#}\n{}", undo_or_advise(&state, &plan.proxy).await?)
}

fn runs_as_unit(flags: &JoinFlags) -> bool {
    !flags.foreground && !flags.background && systemd::is_available()
}

fn keep_previous_flags(flags: &mut JoinFlags, token: &JoinToken, state: &StateDir) -> Result<()> {
    // A token for another kind of proxy is refused later, with a better reason than a flag that does not fit it.
    let has_same_kind = |previous: &JoinedProxy| discriminant(&previous.grant) == discriminant(&token.grant);
    let Some(previous) = state.proxy()?.filter(has_same_kind) else { return Ok(()) };
    let kept = kept_flags::restore(flags, &previous)?;
    if !kept.is_empty() {
        println!("Keeping {} from the previous join; --unset removes a flag.", join_all(kept));
    }
    Ok(())
}

/// Checks the machine, joins, stores the settings, and starts the unit if there is one. Returns the plan, the user of the proxy,
/// and whether the proxy was already running with the same settings.
async fn set_up(
    flags: &JoinFlags,
    token: &JoinToken,
    state: &StateDir,
    mut user: Option<User>,
    as_unit: bool,
) -> Result<(JoinPlan, Option<User>, bool)> {
    let platform_token = flags.platform_token_file.as_deref().map(read_platform_token).transpose()?;
    let unit = SystemdUnit::new(state);
    if as_unit {
        unit.check()?;
    }
    if user.is_none() && (as_unit || flags.proxy.transparent_proxy) {
        user = Some(account::create(&state.instance())?);
    }
    let previous = PreviousJoin::read(state).await?;
    let plan = preflight::plan(flags, token, previous.as_ref(), user.as_ref(), as_unit).await?;
    let proxy = &plan.proxy;
    let is_running = previous.as_ref().is_some_and(|previous| previous.is_running);
    let drop_in = user
        .as_ref()
        .filter(|_| as_unit)
        .map(|user| systemd::drop_in(state, proxy, &plan.dataplane, user))
        .transpose()?;
    plan.survey.iter().for_each(|survey| survey.print(proxy, &plan.dataplane, user.as_ref()));
    state.prepare(user.as_ref()).with_context(|| format!("could not prepare {}", state.path().display()))?;

    let obtain = obtain_membership(state, token, platform_token, proxy, is_running);
    let (membership, is_new) = act_as(user.as_ref(), obtain).await?;
    let is_same = |previous: &PreviousJoin| {
        previous.proxy == *proxy && previous.file_text.as_ref() == plan.file.as_ref().map(|file| &file.text)
    };
    let keeps_running = is_running && !is_new && previous.as_ref().is_some_and(is_same) && unit.installed() == drop_in;
    if !keeps_running {
        let was_transparent = previous.is_some_and(|previous| previous.proxy.flags.transparent_proxy);
        process::stop(state).await?;
        if was_transparent && !proxy.flags.transparent_proxy {
            watcher::remove(state).await?;
        }
        watcher::stop(state).await?;
        let is_unfinished = proxy.flags.transparent_proxy && (!was_transparent || state.is_join_unfinished());
        let save = async {
            state.save_membership(&membership)?;
            state.set_membership_ending(false);
            state.set_join_unfinished(is_unfinished)?;
            state.request_ports(&plan.dataplane)
        };
        act_as(user.as_ref(), save).await?;
        state.save_proxy(proxy)?;
    }
    println!("Joined mesh {} in zone {} as {}.", proxy.mesh(), membership.zone.escape_debug(), proxy.name);
    if as_unit && proxy.flags.transparent_proxy {
        WatcherUnit::install(state)?
    } else {
        WatcherUnit::remove(state)?
    }
    match &drop_in {
        Some(text) => {
            if let Err(error) = unit.start(text) {
                bail!("{error:#}\n{}", undo_or_advise(state, proxy).await?);
            }
        }
        None => unit.remove()?,
    }
    Ok((plan, user, keeps_running))
}

/// Whether the control plane may have accepted the token. The state directory then has the secret that a repeated join needs.
fn may_have_joined(state: &StateDir, error: &anyhow::Error) -> bool {
    state.has_secret() && error.downcast_ref::<JoinError>().is_none_or(JoinError::is_transient)
}

/// Returns when the proxy has stopped. The watcher removes the rules of an unfinished join when this process ends.
async fn run_in_foreground(
    state: &StateDir,
    plan: &JoinPlan,
    mut probe: Option<NameProbe>,
    timeout: Duration,
    run_proxy: impl AsyncFnOnce(&Path) -> Result<()>,
) -> Result<()> {
    line("Runs as", "this process, until you stop it; the same command starts it again");
    let progress = async {
        while let Err(error) = report::when_ready(state, plan, &mut probe, timeout).await {
            if state.is_join_unfinished() {
                return Err(error);
            }
            eprintln!("Still waiting: {error:#}");
        }
        std::future::pending().await
    };
    let ended = tokio::select! {
        // The proxy gives up the rights of root before the report reads its files.
        biased;
        ended = Box::pin(run_proxy(state.path())) => ended,
        failed = progress => failed,
    };
    match ended {
        Err(error) if state.is_join_unfinished() => {
            // This process is still root if the watcher has not started.
            if geteuid().is_root() {
                watcher::remove(state).await?;
            }
            bail!("{error:#}\n{UNDONE}")
        }
        ended => ended,
    }
}

/// Restores the machine if its traffic was never redirected to a working proxy. Returns what the operator can do next.
async fn undo_or_advise(state: &StateDir, proxy: &JoinedProxy) -> Result<String> {
    let unit = SystemdUnit::new(state);
    let units = format!("-u {} -u {}", unit.name, WatcherUnit::NAME);
    let units = if proxy.flags.transparent_proxy { units } else { format!("-u {}", unit.name) };
    let log = if unit.installed().is_some() { format!("`journalctl {units}`") } else { "its log".to_owned() };
    if state.is_join_unfinished() {
        watcher::remove(state).await?;
        process::stop(state).await?;
        unit.remove()?;
        return Ok(format!("For details, see {log}. {UNDONE}"));
    }
    let outage = if proxy.flags.transparent_proxy { " Until then, redirected connections fail." } else { "" };
    Ok(format!(
        "The proxy keeps trying; see {log}.{outage} You can repeat this command, or undo it with `kuma-dp leave`"
    ))
}

/// Checks the machine and prints what [`join`] would do, but changes nothing.
///
/// # Errors
/// A failed precondition.
pub async fn print_join_plan(token: &str, mut flags: JoinFlags) -> Result<()> {
    let token = parse_token(token, &flags)?;
    let as_unit = runs_as_unit(&flags);
    let state = StateDir::find(flags.state.state_dir.as_deref())?;
    if let Some(state) = &state {
        keep_previous_flags(&mut flags, &token, state)?;
    }
    let user = preflight::find_user(&flags, state.as_ref())?;
    let user = user.as_ref();
    let previous = if let Some(state) = &state { PreviousJoin::read(state).await? } else { None };
    let JoinPlan { proxy, dataplane, survey, .. } =
        preflight::plan(&flags, &token, previous.as_ref(), user, as_unit).await?;
    survey.iter().for_each(|survey| survey.print(&proxy, &dataplane, user));
    println!("Would join mesh {} as {}.", proxy.mesh(), proxy.name);
    line("Directory", &path_or_default(flags.state.state_dir.as_deref())?.display().to_string());
    let needs_user = as_unit || proxy.flags.transparent_proxy;
    line("User", user.map_or(if needs_user { "a new system user" } else { "the current one" }, |user| &user.name));
    line("Runs as", if as_unit { "a systemd unit" } else { "a process without systemd" });
    if previous.is_some_and(|previous| previous.is_running) {
        line("Running proxy", "restarts if anything has changed");
    }
    println!("\nDataplane:\n{}", model::yaml::to_string(&serde_json::from_str(&dataplane.to_json(&proxy))?));
    if let Some(survey) = survey {
        let wishes = ProxyWishes::for_dataplane(&dataplane);
        let inputs = RuleInputs::collect(&proxy, &wishes, &survey.rules.others, Some(&survey.listeners));
        let rules = inputs.format_rules(&proxy, &user.map_or("UID".to_owned(), |user| user.uid.to_string()))?;
        println!("IPv4 rules, without those for the destinations that the control plane announces:\n{rules}");
    }
    println!("Nothing was changed, and the token was neither checked nor used.");
    Ok(())
}

fn parse_token(text: &str, flags: &JoinFlags) -> Result<JoinToken> {
    let token: JoinToken = text.trim().parse()?;
    ensure!(token.grant.zone().is_none(), JoinError::WrongKind(token.grant));
    match (&token.platform_audience, &flags.platform_token_file) {
        (Some(audience), None) => bail!(
            "this join token needs a token of the machine's platform: request one for the audience {audience}, and pass it with \
             --platform-token-file"
        ),
        (None, Some(_)) => {
            bail!("--platform-token-file: this join token was generated without --issuer, so remove the flag")
        }
        _ => Ok(token),
    }
}

fn read_platform_token(path: &Path) -> Result<PlatformToken> {
    let text =
        text_files::read(path).with_context(|| format!("--platform-token-file: could not read {}", path.display()))?;
    Ok(PlatformToken(text.trim().to_owned()))
}

/// The stored membership if it came from this token and has this name, else a new one. Also returns whether it is new.
async fn obtain_membership(
    state: &StateDir,
    token: &JoinToken,
    platform_token: Option<PlatformToken>,
    proxy: &JoinedProxy,
    is_running: bool,
) -> Result<(Membership, bool)> {
    WorkDir::open(&state.work_dir().to_string_lossy()).context("--state-dir")?;
    let mut expected_zone = None;
    if let Some(stored) = state.membership()? {
        let is_same_token = stored.join_token_id == token.id();
        let is_same_zone = is_same_token || token.addresses.iter().any(|address| stored.addresses.contains(address));
        // All replicas may have new addresses. Zones can share a CA, so the name of the zone is compared afterwards.
        expected_zone = token.pinned(&stored.ca_pem).filter(|_| !is_same_zone).map(|_| stored.zone.clone());
        let is_same_role =
            (stored.grant.mesh(), stored.grant.workload()) == (token.grant.mesh(), token.grant.workload());
        ensure!(
            (is_same_zone || expected_zone.is_some()) && is_same_role && (stored.name == proxy.name || !is_running),
            "this machine has already joined zone {:?} as {:?} of workload {:?}: run `kuma-dp leave` first, or add \
             another proxy with its own --state-dir and --name. To change only its name, as on a clone, \
             stop the proxy and repeat this command",
            stored.zone,
            stored.name,
            stored.grant.workload()
        );
        if stored.name != proxy.name {
            // On a clone, leaving would revoke the original.
            let name = &stored.name;
            let mesh = stored.grant.mesh();
            eprintln!(
                "Warning: the previous name stays valid. Unless this machine is a clone, run `kumactl revoke machine {name} --mesh {mesh} --token-only`."
            );
        } else if is_same_token {
            return match tokio::time::timeout(RENEW_TIMEOUT, stored.renew()).await {
                Ok(Ok((renewed, _))) => Ok((renewed, false)),
                Ok(Err(error)) if !error.is_transient() => Err(error.into()),
                Ok(Err(_)) | Err(_) => Ok((stored, false)),
            };
        }
    }
    let joined = join_client::join_machine(token, platform_token, &proxy.name, &state.secret()?).await?;
    if let Some(zone) = expected_zone {
        ensure!(zone == joined.zone, "this machine has already joined zone {zone:?}: run `kuma-dp leave` first");
    }
    Ok((joined, true))
}
