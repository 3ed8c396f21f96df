//! Ends sidecars through the admin API of their Envoys.

use std::sync::Arc;

use async_trait::async_trait;
use diagnostics::DirectAdmin;
use kubernetes_controllers::{SidecarAway, Sidecars};
use model::Resource;

/// The admin API of sidecars.
pub(super) struct SidecarAdmin(pub(super) DirectAdmin);

#[async_trait]
impl Sidecars for SidecarAdmin {
    async fn end(&self, dataplane: &Arc<Resource>) -> Result<(), SidecarAway> {
        self.0.quit(dataplane).await.map_err(|error| SidecarAway(error.to_string()))
    }
}
