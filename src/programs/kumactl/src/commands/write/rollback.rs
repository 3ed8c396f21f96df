//! `kumactl rollback`: takes a write from the history, previews it, and sends it as `apply` or `delete` would.

use std::io::IsTerminal;

use anyhow::{Context, Result, bail, ensure};
use model::Key;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::{diff, history, preview_text};
use crate::cli::{Format, RollbackFlags, WaitFlags};
use crate::client::Client;
use crate::commands::unapplied::{list, text};
use crate::commands::wait;
use crate::resources::item_path;

/// Brings a former version of a resource back. A zone that does not answer the preview does not prevent that.
///
/// # Errors
/// If that version is not kept, the write is refused, or the resource changes meanwhile.
pub(crate) async fn run(flags: &RollbackFlags, client: &Client) -> Result<()> {
    let is_text = flags.output == Format::Table;
    ensure!(
        is_text || !flags.wait,
        "--wait prints text: leave out --output, or run `kumactl wait --revision` afterwards"
    );
    let key = Key::new(history::kind(&flags.kind)?, &flags.mesh, &flags.name);
    let (write, target) = find_write(flags, &key, client).await?;
    let kubectl = write.get("kubectl");
    ensure!(
        kubectl.is_none() || !flags.wait,
        "--wait: on Kubernetes kubectl makes the write; run `kumactl wait -f FILE` after it"
    );
    let request = json!({text(&write, "verb"): [write.get("document").unwrap_or(&write)]});
    let preview: Value = serde_json::from_str(&diff::send(&request, client).await?.success()?)?;
    match kubectl {
        // Standard output is for kubectl.
        Some(_) if is_text => eprintln!("{}\n", preview_text::describe(&preview)),
        None if is_text => println!("{}\n", preview_text::describe(&preview)),
        _ => {}
    }
    let (subject, action) = (history::subject(&write), text(&preview["resources"][0], "action"));
    let mut result = json!({"write": write, "preview": preview, "written": false});
    let outcome = match kubectl {
        _ if action == "refused" => "Nothing was written.".to_owned(),
        _ if flags.dry_run.is_some() => "Nothing was written (dry run).".to_owned(),
        Some(kubectl) if is_text => return hand_over(kubectl),
        Some(_) => String::new(),
        None => {
            let revision = send(&write, &key, client).await?;
            (result["written"], result["revision"]) = (true.into(), revision.into());
            format!("{subject} is rolled back to {target}, as revision {revision}")
        }
    };
    print!("{}", crate::output::formatted(flags.output, &result.to_string(), |_| outcome + "\n")?);
    ensure!(action != "refused", "the rollback of {subject} would be refused");
    if flags.wait {
        wait::run(&WaitFlags { revision: result["revision"].as_u64(), file: None, timeout: flags.timeout }, client)
            .await?;
    }
    Ok(())
}

/// The write, and its target in words.
async fn find_write(flags: &RollbackFlags, key: &Key, client: &Client) -> Result<(Value, String)> {
    let chosen = flags.to.or(flags.before);
    let revision = match chosen {
        Some(revision) => revision,
        None => last_revision(key, client).await?,
    };
    let change = history::get(client, &format!("/history/{revision}"), &[]).await?;
    history::check_subject(&change["entry"], key.kind, Some(&key.mesh), &key.name)?;
    let (rollback, target) = match flags.to {
        Some(_) => (&change["restore"], format!("revision {revision}")),
        None => (&change["undo"], format!("before revision {revision}")),
    };
    let subject = history::subject(&change["entry"]);
    let write =
        rollback.get("write").with_context(|| format!("cannot roll {subject} back: {}", text(rollback, "refused")))?;
    if chosen.is_none() {
        ensure!(
            change["current"] == true,
            "{subject} has changed since its last recorded change: choose --to {revision} or --before {revision}"
        );
        ensure!(write["verb"] != "delete", "the last change created {subject}: to delete it, add --before {revision}");
    }
    if flags.to.is_none() && !list(&change["entry"], "also").is_empty() && write["verb"] != "delete" {
        eprintln!(
            "Warning: the other resources of that write are not rolled back: see `kumactl history --revision {revision}`"
        );
    }
    Ok((write.clone(), target))
}

async fn last_revision(key: &Key, client: &Client) -> Result<u64> {
    let query = [("type", key.kind.name), ("mesh", &*key.mesh), ("name", &*key.name), ("local", "true")];
    let page = history::get(client, "/history", &query.map(|(name, value)| (name, Some(value)))).await?;
    page["items"][0]["revision"].as_u64().with_context(|| {
        let missing = format!("no change of {key} is recorded at this control plane: see `kumactl history`");
        Vec::from_iter(std::iter::once(missing).chain(history::notes(&page))).join("\n")
    })
}

/// Makes the write, and returns its revision.
async fn send(write: &Value, key: &Key, client: &Client) -> Result<u64> {
    let (body, path) = (write.get("document").map(Value::to_string), item_path(key.kind, &key.mesh, &key.name));
    let method = if body.is_some() { Method::PUT } else { Method::DELETE };
    let expected = write["ifMatch"].as_u64().context("the response has no ifMatch")?;
    let (answer, revision) = client.send_if_match(method, &path, body, Some(expected)).await?;
    if answer.status == StatusCode::PRECONDITION_FAILED {
        bail!("{key} has changed during the preview, so nothing was written: check `kumactl history`, and try again");
    }
    answer.success()?;
    revision.context("the response has no Kuma-Revision")
}

/// Prints the manifest for kubectl. A deletion has none, because `kubectl apply` would create what it names.
fn hand_over(kubectl: &Value) -> Result<()> {
    let command = text(kubectl, "command");
    let manifest = kubectl["manifest"].as_str();
    print!(
        "{}",
        manifest.with_context(|| format!("this rollback deletes the object, which only kubectl can do: {command}"))?
    );
    let advice = if std::io::stdout().is_terminal() {
        "Nothing was written. Pipe this command into"
    } else {
        "The rollback takes effect with"
    };
    eprintln!("{advice}: {command}");
    Ok(())
}
