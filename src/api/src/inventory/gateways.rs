//! The gateways of a mesh with their routes, certificates and instances.

use analysis::gateways::StoredGateways;
use api_types::GatewaySummaries;
use identity::x509::validity_period;
use model::Key;
use model::kinds::references::Material;
use model::kinds::secret::Secret;
use model::registry::SECRET;

use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::json;

pub(super) async fn list(call: Call) -> Answer {
    let state = call.state().await?;
    let mesh = call.param("mesh");
    call.mesh(&state)?;
    let gateways = StoredGateways::new(|kind| state.in_mesh(kind, mesh), |key| state.is_proxy_online(key));
    let items = gateways.summarize(|gateway, name| {
        // The gateway of a zone does not refer to the Secrets of the global control plane.
        let has_secrets = call.api.status.site.zone().is_some() || !gateway.is_local();
        let secret = state.spec::<Secret>(&Key::new(SECRET, mesh, name)).filter(|_| has_secrets)?;
        validity_period(secret.material(Material::Certificates)?).map(|(_, expires)| expires)
    });
    json::bounded_response(&GatewaySummaries { items })
}
