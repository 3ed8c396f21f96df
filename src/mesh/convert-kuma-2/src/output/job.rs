//! The conversion of one resource.

use std::fmt::Display;

use model::{Kind, Violation};
use serde_json::Value;

use super::draft::Draft;
use crate::difference::ConversionDifference;
use crate::input::callers::{CallerReader, RuleEffect};
use crate::input::fields::without_nulls;
use crate::input::inventory::Inventory;
use crate::input::selectors::{OldProxyType, OldRank, OldRef};
use crate::input::source::OldResource;
use crate::report::{Acceptance, Result, refuse, violation};

pub(crate) struct ResourceJob<'a> {
    pub(crate) old: &'a OldResource,
    pub(crate) inventory: &'a Inventory<'a>,
    pub(crate) drafts: Vec<Draft>,
    /// A document that needs no draft.
    pub(crate) unchanged: Option<Value>,
    pub(crate) warnings: Vec<Violation>,
    pub(crate) acceptance: Acceptance<'a>,
    /// Refused parts without which the drafts allow no more than the resource did.
    pub(crate) omitted: Vec<Violation>,
    /// Why the whole resource is refused.
    pub(crate) refusal: Option<Violation>,
}

impl<'a> ResourceJob<'a> {
    pub(crate) fn new(
        old: &'a OldResource,
        inventory: &'a Inventory<'a>,
        accepted: &'a [ConversionDifference],
    ) -> Self {
        let (drafts, warnings, omitted) = Default::default();
        let acceptance = Acceptance::new(accepted);
        Self { old, inventory, drafts, unchanged: None, warnings, acceptance, omitted, refusal: old.malformed.clone() }
    }

    /// Runs a step, unless an earlier one has refused the resource.
    pub(crate) fn step(&mut self, step: impl FnOnce(&mut Self) -> Result<()>) {
        if self.refusal.is_none() {
            self.refusal = step(self).err();
        }
    }

    /// Adds a resource with the metadata of the old one. A name that it has already used gets a number.
    pub(crate) fn add(&mut self, kind: Kind, name: &str, spec: Value) -> &mut Draft {
        let mut names = std::iter::once(name.to_owned()).chain((2..).map(|number| format!("{name}-{number}")));
        let name = names.find(|name| !self.drafts.iter().any(|draft| draft.kind == kind && draft.name == *name));
        self.drafts.push_mut(Draft {
            kind,
            mesh: self.old.mesh.clone(),
            name: name.unwrap_or_default(),
            namespace: self.old.namespace.clone(),
            labels: self.old.labels.clone(),
            spec: without_nulls(spec),
            old_rank: OldRank::Mesh,
        })
    }

    /// Adds a resource with the name of the old one.
    pub(crate) fn add_successor(&mut self, kind: Kind, spec: Value) -> &mut Draft {
        self.add(kind, &self.old.name, spec)
    }

    pub(crate) fn warn(&mut self, field: &str, message: impl Display) {
        let warning = violation(field, message);
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// The top-level `targetRef`; `None` if its `proxyTypes` select no proxy.
    pub(crate) fn top_reference(&mut self) -> Result<Option<OldRef>> {
        let top = OldRef::read(self.old, "spec.targetRef", &self.old.spec["targetRef"])?;
        let [sidecars, gateways] =
            [OldProxyType::Sidecar, OldProxyType::Gateway].map(|kind| top.proxy_types.contains(&kind));
        if sidecars == gateways {
            return Ok(Some(top));
        }
        let field = "spec.targetRef.proxyTypes";
        let proxies = &self.inventory.proxies;
        let reason = "a gateway is now a proxy like any other";
        let remedy = "label the proxies, and use kind Dataplane with labels";
        let has_gateway = proxies.iter().any(|proxy| proxy.is_gateway);
        // Leaving the policy out would also take it from built-in gateways.
        let is_needed = gateways && has_gateway && !self.inventory.gateways.is_empty();
        if is_needed || (has_gateway || proxies.is_empty()) && self.old.may_restrict_access() {
            return refuse(field, format!("{reason}: {remedy}"));
        }
        if has_gateway {
            self.acceptance.require(ConversionDifference::GatewaysAsSidecars, field, reason, remedy)?;
            return Ok(sidecars.then_some(top));
        }
        let effect = if sidecars { "now applies to all proxies" } else { "is left out" };
        self.warn(field, format!("the input has no delegated gateway, so the policy {effect}"));
        Ok(sidecars.then_some(top))
    }

    pub(crate) fn read_callers<'b>(&'b mut self, field: &'b str, effect: RuleEffect) -> CallerReader<'b, 'a> {
        CallerReader { inventory: self.inventory, acceptance: &mut self.acceptance, field, effect }
    }
}
