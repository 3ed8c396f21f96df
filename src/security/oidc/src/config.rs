//! Reads and validates the section `apiServer.authn.oidc`.

use std::collections::BTreeMap;
use std::fmt::Display;

use identity::client_tls::Trust;
use serde::Deserialize;
use serde_json::Value;
use settings::keys::{self, OIDC_SECTION};
use settings::{SettingsError, SettingsTree};

use crate::claims::{ClaimRules, format_scalar};
use crate::issuer::Issuer;
use crate::key_cache::KeyCache;
use crate::provider::{ISSUER_URL_REMEDY, ProviderClient, Registration, is_issuer_url};
use crate::sign_in::SignIn;

/// The prefixes of our own users and groups, and of those of Kubernetes, which also appear in the history.
const RESERVED_PREFIXES: [&str; 2] = ["mesh-system:", "system:"];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PipelineIssuer {
    issuer: String,
    audience: String,
    prefix: String,
    #[serde(default)]
    required_claims: BTreeMap<String, Value>,
    username_claim: Option<String>,
    groups_claim: Option<String>,
    #[serde(default)]
    ca_file: String,
}

fn invalid(key: impl Display, problem: impl Display) -> SettingsError {
    SettingsError::Invalid(format!("{key}: {problem}"))
}

fn require(holds: bool, key: impl Display, remedy: impl Display) -> Result<(), SettingsError> {
    if holds { Ok(()) } else { Err(invalid(key, remedy)) }
}

/// The provider for people, if there is one.
pub(crate) fn read_sign_in(tree: &SettingsTree) -> Result<Option<SignIn>, SettingsError> {
    let text = |key: settings::Setting<str>| tree.get(key).to_owned();
    let optional = |key| Some(text(key)).filter(|value| !value.is_empty());
    let Some(url) = optional(keys::OIDC_ISSUER) else {
        let defaults = SettingsTree::defaults().json(OIDC_SECTION);
        let mut settings = tree.json(OIDC_SECTION).as_object().into_iter().flatten();
        return match settings.find(|(name, value)| *name != "pipelineIssuers" && defaults[name] != **value) {
            Some((name, _)) => {
                Err(invalid(keys::OIDC_ISSUER, format!("set the URL of the provider, or remove {name}")))
            }
            None => Ok(None),
        };
    };
    let id = text(keys::OIDC_CLIENT_ID);
    let scopes = tree.get(keys::OIDC_SCOPES).join(" ");
    require(!id.is_empty(), keys::OIDC_CLIENT_ID, "register a client at the provider, and set its ID")?;
    require(scopes.split(' ').any(|scope| scope == "openid"), keys::OIDC_SCOPES, "add the scope openid")?;
    for key in [keys::OIDC_USERNAME_PREFIX, keys::OIDC_GROUPS_PREFIX] {
        check_prefix(key.path(), tree.get(key), &[])?;
    }
    let rules = ClaimRules {
        username_claim: text(keys::OIDC_USERNAME_CLAIM),
        username_prefix: text(keys::OIDC_USERNAME_PREFIX),
        groups_claim: optional(keys::OIDC_GROUPS_CLAIM),
        groups_prefix: text(keys::OIDC_GROUPS_PREFIX),
        required: Deserialize::deserialize(tree.json(keys::OIDC_REQUIRED_CLAIMS.path()))
            .map_err(|error| invalid(keys::OIDC_REQUIRED_CLAIMS, error))?,
    };
    let issuer = build_issuer(OIDC_SECTION, &url, tree.get(keys::OIDC_CA_FILE), id.clone(), rules)?;
    Ok(Some(SignIn::new(issuer, Registration { id, secret: optional(keys::OIDC_CLIENT_SECRET), scopes })))
}

pub(crate) fn read_pipelines(tree: &SettingsTree, people: Option<&Issuer>) -> Result<Vec<Issuer>, SettingsError> {
    let key = keys::OIDC_PIPELINE_ISSUERS;
    require(tree.json(key.path()).is_array(), key, "expected a list")?;
    let mut issuers = Vec::new();
    for (index, entry) in tree.get(key).iter().enumerate() {
        let others: Vec<_> = people.into_iter().chain(&issuers).collect();
        issuers.push(read_pipeline(&format!("{key}[{index}]"), entry, &others)?);
    }
    Ok(issuers)
}

fn read_pipeline(section: &str, entry: &Value, others: &[&Issuer]) -> Result<Issuer, SettingsError> {
    let entry: PipelineIssuer = serde_path_to_error::deserialize(entry).map_err(|error| invalid(section, error))?;
    require(
        !entry.audience.is_empty()
            && !others.iter().any(|it| it.url() == entry.issuer && it.audience == entry.audience),
        format!("{section}.audience"),
        "set an audience that nothing else uses with this issuer",
    )?;
    require(
        !entry.required_claims.is_empty(),
        format!("{section}.requiredClaims"),
        "name a claim that only your pipelines have, such as repository_owner_id; anybody can get a token from a public issuer",
    )?;
    check_prefix(&format!("{section}.prefix"), &entry.prefix, others)?;
    let rules = ClaimRules {
        username_claim: entry.username_claim.unwrap_or_else(|| "sub".to_owned()),
        username_prefix: entry.prefix.clone(),
        groups_claim: entry.groups_claim,
        groups_prefix: entry.prefix,
        required: entry.required_claims,
    };
    build_issuer(section, &entry.issuer, &entry.ca_file, entry.audience, rules)
}

/// Ensures that no name with this prefix can equal a reserved name, or one of another issuer.
fn check_prefix(key: &str, prefix: &str, others: &[&Issuer]) -> Result<(), SettingsError> {
    require(prefix.ends_with(':'), key, "use a prefix that ends with a colon, such as \"oidc:\"")?;
    let taken = others.iter().flat_map(|it| [&*it.rules.username_prefix, &*it.rules.groups_prefix]);
    match taken.chain(RESERVED_PREFIXES).find(|taken| taken.starts_with(prefix) || prefix.starts_with(taken)) {
        Some(taken) => Err(invalid(key, format!("choose a prefix that does not overlap with {taken:?}"))),
        None => Ok(()),
    }
}

fn build_issuer(
    section: &str,
    url: &str,
    ca_file: &str,
    audience: String,
    rules: ClaimRules,
) -> Result<Issuer, SettingsError> {
    require(is_issuer_url(url), format!("{section}.issuer"), ISSUER_URL_REMEDY)?;
    require(!rules.username_claim.is_empty(), format!("{section}.usernameClaim"), "name a claim, such as email")?;
    for (name, value) in &rules.required {
        require(format_scalar(value).is_some(), format!("{section}.requiredClaims.{name}"), "expected a single value")?;
    }
    let bad_ca = |cause: &dyn Display| {
        invalid(format!("{section}.caFile"), format!("name a PEM file with the CA of the provider ({cause})"))
    };
    let trust = match ca_file {
        "" => Trust::System,
        path => Trust::Pem(text_files::read(path).map_err(|error| bad_ca(&error))?),
    };
    let provider = ProviderClient::new(url, &trust).map_err(|error| bad_ca(&error))?;
    Ok(Issuer { audience, rules, cache: KeyCache::new(provider) })
}
