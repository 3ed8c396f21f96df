//! Two zones under a global control plane.

use anyhow::Result;
use sandbox::{ControlPlaneProcess, RunningWorkload, Sandbox, TwoZones, global_settings};

use crate::demo::{Demo, Steps};
use crate::explore::RunningMesh;
use crate::{evacuation, two_zones_steps};

/// The running control planes and proxies.
pub(crate) struct Federation {
    global: ControlPlaneProcess,
    zones: TwoZones,
    _bank: RunningWorkload,
}

impl Demo for Federation {
    async fn start(sandbox: &Sandbox, steps: &Steps) -> Result<Self> {
        steps.say("starting the global control plane");
        let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
        let say = |text: &str| steps.say(text);
        let zones = TwoZones::start(sandbox, &global, global.zone_port(), "24h", say).await?;
        let bank = TwoZones::start_bank(&global).await?;
        Ok(Self { global, zones, _bank: bank })
    }

    async fn show(&mut self, sandbox: &Sandbox, steps: &Steps) -> Result<()> {
        let Self { global, zones, .. } = self;
        two_zones_steps::policy_reaches_both(global, zones, steps).await?;
        two_zones_steps::request_crosses(zones, steps).await?;
        two_zones_steps::service_fails_over(zones, sandbox, steps).await?;
        evacuation::show(sandbox, global, zones, steps).await?;
        two_zones_steps::ingress_restarts_from_its_replica(zones, sandbox, steps).await?;
        two_zones_steps::zones_live_without_global(global, zones, sandbox, steps).await?;
        two_zones_steps::global_returns(global, steps).await
    }

    fn running(&mut self) -> RunningMesh<'_> {
        let TwoZones { east, west, clients: [east_client, west_client], .. } = &mut self.zones;
        RunningMesh {
            control_planes: vec![
                ("global", &mut self.global),
                ("east", &mut east.control_plane),
                ("west", &mut west.control_plane),
            ],
            calls: vec![
                ("client in east -> backend", east_client.outbound_port(TwoZones::BACKEND)),
                ("client in east -> orders in west", east_client.outbound_port(TwoZones::ORDERS)),
                ("client in west -> backend", west_client.outbound_port(TwoZones::BACKEND)),
                ("client in west -> bank, outside the mesh", west_client.outbound_port(TwoZones::BANK)),
            ],
        }
    }

    async fn stop(mut self) -> Result<()> {
        self.zones.stop().await?;
        self.global.process().stop().await?;
        Ok(())
    }
}
