//! Who may call whom, and how they know each other.

use anyhow::{Context, Result, ensure};
use tokio::time::Instant;

use super::shop::Shop;

/// What the client is called by those whom it calls.
const CLIENT: &str = "spiffe://default.default.mesh.local/ns/shop/sa/client";

/// With identities, connections are encrypted, and nobody may call anybody.
pub(super) async fn identities(shop: &Shop<'_>) -> Result<()> {
    let tally = shop.until("an answer without identities", |tally| tally.last.contains(" saw ")).await?;
    shop.cluster.say(format!("without identities: {:?}", tally.last));
    shop.apply(include_str!("../../../manifests/identity.yaml")).await?;
    let began = Instant::now();
    let tally = shop.until("a denied request", |tally| tally.last.starts_with("403")).await?;
    shop.cluster.say(format!(
        "{} ms after the MeshIdentity was written: {:?}",
        began.elapsed().as_millis(),
        tally.last
    ));
    Ok(())
}

/// A permission takes effect, and so does its end.
pub(super) async fn permission(shop: &Shop<'_>) -> Result<()> {
    let allow = async || {
        shop.apply(include_str!("../../../manifests/permission.yaml")).await?;
        let began = Instant::now();
        let tally = shop.until("an answer with a permission", |tally| tally.last.ends_with(CLIENT)).await?;
        shop.cluster.say(format!(
            "{} ms after the permission was written: {:?}",
            began.elapsed().as_millis(),
            tally.last
        ));
        let denied = shop.until_permitted().await?.failed - tally.failed;
        shop.cluster.say(format!("denied after this answer: {denied}"));
        anyhow::Ok(())
    };
    allow().await?;
    let path = "/apis/kuma.io/v1alpha1/namespaces/shop/meshtrafficpermissions/client-to-server";
    shop.cluster.delete(path).await?;
    let began = Instant::now();
    shop.until("a denied request", |tally| tally.last.starts_with("403")).await?;
    shop.cluster.say(format!("{} ms after it was deleted: denied", began.elapsed().as_millis()));
    allow().await?;
    plain_text_is_refused(shop).await
}

/// Somebody without a certificate gets no answer from the server.
async fn plain_text_is_refused(shop: &Shop<'_>) -> Result<()> {
    let path = "/api/v1/namespaces/shop/pods?labelSelector=app%3Dserver";
    let pods = shop.cluster.get(path).await?;
    let address = pods["items"][0]["status"]["podIP"].as_str().context("the server has no address")?;
    let answer = reqwest::get(format!("http://{address}:8080/")).await;
    ensure!(answer.is_err(), "the server answers in plain text: {answer:?}");
    shop.cluster.say("a request in plain text, from outside of the mesh: refused");
    Ok(())
}
