//! Validation of MeshProxyPatch. That a value is a valid Envoy message is checked by those
//! who know Envoy's messages; here it must be an object.

use super::{FilterMod, JsonPatch, MeshProxyPatch, ModOperation, Modification, PatchOp, VirtualHostMod};
use crate::kinds::registered::SpecType;
use crate::kinds::rules::{MUST_BE_DEFINED, MUST_NOT_BE_DEFINED, MUST_NOT_BE_EMPTY, one_of};
use crate::kinds::target_ref;
use crate::schema::derive_schema;
use crate::violation::Violations;
use crate::yaml;

/// Maximum length of all values of a policy, in bytes. Each is parsed and converted to a message.
const VALUES_LEN_MAX: usize = 1 << 20;

impl MeshProxyPatch {
    /// Whether its values are too long to be checked.
    pub fn is_too_long(&self) -> bool {
        let values = self.default.append_modifications.iter().flatten().flat_map(Modification::values);
        values.map(String::len).sum::<usize>() > VALUES_LEN_MAX
    }
}

impl SpecType for MeshProxyPatch {
    derive_schema!(MeshProxyPatch);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        let modifications = self.default.append_modifications.as_deref().unwrap_or_default();
        if modifications.is_empty() {
            violations.add("spec.default.appendModifications", MUST_NOT_BE_EMPTY);
        }
        if self.is_too_long() {
            let message = format!("all values together must not be longer than {VALUES_LEN_MAX} bytes");
            violations.add("spec.default.appendModifications", message);
            return;
        }
        for (i, modification) in modifications.iter().enumerate() {
            violations.nest(&format!("spec.default.appendModifications[{i}]"), modification.violations());
        }
    }
}

impl Modification {
    /// Operation and value of each part that is set.
    fn parts(&self) -> impl Iterator<Item = (&ModOperation, &Option<String>)> {
        let Self { cluster, listener, network_filter, http_filter, virtual_host } = self;
        let parts = [
            cluster.as_ref().map(|one| (&one.operation, &one.value)),
            listener.as_ref().map(|one| (&one.operation, &one.value)),
            network_filter.as_ref().map(|one| (&one.operation, &one.value)),
            http_filter.as_ref().map(|one| (&one.operation, &one.value)),
            virtual_host.as_ref().map(|one| (&one.operation, &one.value)),
        ];
        parts.into_iter().flatten()
    }

    fn values(&self) -> impl Iterator<Item = &String> {
        self.parts().flat_map(|(_, value)| value)
    }

    /// Whether it has the operation `Patch`.
    pub fn is_patch(&self) -> bool {
        self.parts().any(|(operation, _)| *operation == ModOperation::Patch)
    }

    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let Self { cluster, listener, network_filter, http_filter, virtual_host } = self;
        let count = self.parts().count();
        if count != 1 {
            let message = format!(
                "exactly one modification can be defined at a time. Currently, {count} modifications are defined"
            );
            violations.add("", message);
            return violations;
        }
        if let Some(one) = cluster {
            let change = Change::new("cluster", &one.operation, one.value.as_deref(), one.json_patches.as_deref());
            violations.nest("cluster", change.plain_violations(one.matched.is_some()));
        }
        if let Some(one) = listener {
            let change = Change::new("listener", &one.operation, one.value.as_deref(), one.json_patches.as_deref());
            violations.nest("listener", change.plain_violations(one.matched.is_some()));
        }
        for (path, filter) in [("networkFilter", network_filter), ("httpFilter", http_filter)] {
            if let Some(filter) = filter {
                violations.nest(path, filter.violations(path));
            }
        }
        if let Some(virtual_host) = virtual_host {
            violations.nest("virtualHost", virtual_host.violations());
        }
        violations
    }
}

/// The parts of a change that all kinds of things share.
struct Change<'a> {
    name: &'a str,
    operation: &'a ModOperation,
    value: Option<&'a str>,
    patches: Option<&'a [JsonPatch]>,
}

impl<'a> Change<'a> {
    fn new(
        name: &'a str,
        operation: &'a ModOperation,
        value: Option<&'a str>,
        patches: Option<&'a [JsonPatch]>,
    ) -> Self {
        Self { name, operation, value, patches }
    }

    /// The violations of a cluster's or a listener's change.
    fn plain_violations(&self, has_match: bool) -> Violations {
        let mut violations = Violations::new();
        if *self.operation == ModOperation::Add && has_match {
            violations.add("match", MUST_NOT_BE_DEFINED);
        }
        violations.append(self.value_violations(&[ModOperation::Add, ModOperation::Patch, ModOperation::Remove]));
        violations
    }

    /// The violations of operation, value and patches.
    fn value_violations(&self, allowed: &[ModOperation]) -> Violations {
        let mut violations = Violations::new();
        if !allowed.contains(self.operation) {
            let texts: Vec<_> = allowed.iter().map(|operation| format!("\"{operation}\"")).collect();
            violations.add("operation", format!("invalid operation. Available operations: {}", texts.join(", ")));
            return violations;
        }
        match self.operation {
            ModOperation::Remove => {
                if self.value.is_some() {
                    violations.add("value", MUST_NOT_BE_DEFINED);
                }
            }
            ModOperation::Patch => violations.append(self.patch_violations()),
            _ => match self.value {
                None => violations.add("value", MUST_BE_DEFINED),
                Some(value) => check_message(&mut violations, value),
            },
        }
        violations
    }

    fn patch_violations(&self) -> Violations {
        let mut violations = Violations::new();
        let name = self.name;
        let patches = self.patches.unwrap_or_default();
        match (self.value, patches.is_empty()) {
            (Some(_), false) => {
                violations.add("", format!("{name} must have only one type defined: value, jsonPatches"));
            }
            (None, true) => violations.add("", format!("{name} must have exactly one defined: value, jsonPatches")),
            (Some(value), true) => check_message(&mut violations, value),
            (None, false) => {}
        }
        for (j, patch) in patches.iter().enumerate() {
            violations.nest(&format!("jsonPatches[{j}]"), patch.violations());
        }
        violations
    }
}

/// The YAML of a message must be an object.
fn check_message(violations: &mut Violations, value: &str) {
    let why = match yaml::read(value) {
        Ok(message) if message.is_object() => return,
        Ok(_) => "it is not an object".to_owned(),
        Err(why) => why.to_string(),
    };
    violations.add("value", format!("native Envoy resource is not valid: {why}"));
}

impl FilterMod {
    fn violations(&self, name: &str) -> Violations {
        let mut violations = Violations::new();
        let change = Change::new(name, &self.operation, self.value.as_deref(), self.json_patches.as_deref());
        let is_named =
            self.matched.as_ref().and_then(|matched| matched.name.as_ref()).is_some_and(|name| !name.is_empty());
        let missing = match &self.operation {
            ModOperation::AddBefore => "must be defined. You need to pick a filter before which this one will be added",
            ModOperation::AddAfter => "must be defined. You need to pick a filter after which this one will be added",
            ModOperation::Patch => MUST_BE_DEFINED,
            _ => "",
        };
        if !missing.is_empty() && !is_named {
            violations.add("match.name", missing);
        }
        violations.append(change.value_violations(&[
            ModOperation::AddFirst,
            ModOperation::AddLast,
            ModOperation::AddBefore,
            ModOperation::AddAfter,
            ModOperation::Patch,
            ModOperation::Remove,
        ]));
        violations
    }
}

impl VirtualHostMod {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.operation == ModOperation::Add && self.matched.name.is_some() {
            violations.add("match.name", MUST_NOT_BE_DEFINED);
        }
        let change = Change::new("virtualHost", &self.operation, self.value.as_deref(), self.json_patches.as_deref());
        violations.append(change.value_violations(&[ModOperation::Add, ModOperation::Patch, ModOperation::Remove]));
        violations
    }
}

impl JsonPatch {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let (needs_from, needs_value) = match &self.op {
            PatchOp::Move | PatchOp::Copy => (true, false),
            PatchOp::Add | PatchOp::Replace => (false, true),
            PatchOp::Remove => (false, false),
            PatchOp::Unknown(_) => {
                violations.add("op", one_of("op", PatchOp::TEXTS));
                return violations;
            }
        };
        let has_from = self.from.as_ref().is_some_and(|from| !from.is_empty());
        let from_ops = r#"when "op" is one of ["move", "copy"]"#;
        let value_ops = r#"when "op" is one of ["add", "replace"]"#;
        match (needs_from, has_from) {
            (true, false) => violations.add("from", format!("\"from\" must not be empty {from_ops}")),
            (false, true) => violations.add("from", format!("\"from\" is allowed only {from_ops}")),
            (true, true) | (false, false) => {}
        }
        match (needs_value, self.value.is_some()) {
            (true, false) => violations.add("value", format!("\"value\" must not be empty {value_ops}")),
            (false, true) => violations.add("value", format!("\"value\" is allowed only {value_ops}")),
            (true, true) | (false, false) => {}
        }
        if self.op == PatchOp::Remove && (self.path.is_empty() || self.path == "/") {
            violations.add("path", "root path cannot be removed");
        } else if self.path.is_empty() {
            violations.add("path", MUST_BE_DEFINED);
        }
        violations
    }
}
