//! Tables of decisions, and of mistakes in roles.

use identity::User;
use model::document::Submission;
use model::labels::Site;
use model::{Document, Key, Timestamp, registry};
use settings::SettingsTree;
use store::{State, Txn};

use crate::{AccessVerb, Permissions, Right, StaticAccess, list_unresolved};

/// A resource as the API takes it, or the reason why it does not.
fn admit(yaml: &str) -> Result<(Key, Submission), String> {
    let document = model::yaml::read(yaml).unwrap();
    let kind = registry::by_name(document["type"].as_str().unwrap()).unwrap();
    let submission = Submission::read_strict(kind, document).map_err(|error| error.to_string())?;
    let Submission { mesh, name, labels, spec, .. } = &submission;
    (kind.codec.validate)(&Document { mesh, name, labels, spec }).into_result().map_err(|error| error.to_string())?;
    Ok((Key::new(kind, mesh, name), submission))
}

fn role(name: &str, rules: &str) -> String {
    format!("{{type: AccessRole, name: {name}, rules: [{rules}]}}")
}

fn binding(name: &str, fields: &str) -> String {
    format!("{{type: AccessRoleBinding, name: {name}, subjects: [{{type: User, name: {name}}}], {fields}}}")
}

fn store(resources: &[String]) -> State {
    let mut state = State::new();
    for (key, Submission { labels, spec, .. }) in resources.iter().map(|yaml| admit(yaml).unwrap()) {
        state.apply(&Txn::new().put(key, labels, spec), Timestamp::default(), 1).unwrap();
    }
    state
}

fn load(name: &str, site: &Site, state: &State) -> Permissions {
    let user = User { name: name.to_owned(), groups: Vec::new() }.authenticated();
    Permissions::load(&user, &StaticAccess::from_tree(SettingsTree::defaults()), site, state)
}

/// Reads `VERB Kind mesh name zone label=value`. A dash, or a missing word, is an empty field.
fn parse_right(text: &str) -> Right<'_> {
    let mut words = text.split(' ').map(|word| word.trim_start_matches('-'));
    let [verb, kind, mesh, name, zone] = std::array::from_fn(|_| words.next().unwrap_or_default());
    let target = words
        .filter_map(|label| label.split_once('='))
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect();
    let right =
        registry::by_name(kind).map_or(Right::new(verb.into(), mesh), |kind| Right::on(verb.into(), kind, mesh, name));
    Right { zone, target, ..right }
}

fn store_restricted_users() -> State {
    store(&[
        role("timeouts", "{access: [UPDATE], types: [MeshTimeout, MeshProxyPatch], mesh: shop, names: [a, 'b-*']}"),
        role("orders", "{access: [CREATE], when: [{targetRef: {kind: Dataplane, labels: {app: orders}}}]}"),
        binding("named", "roles: [timeouts]"),
        binding("disjoint", "roles: [timeouts, missing], meshes: [bank]"),
        binding("owner", "roles: [orders]"),
        binding("viewer", "roles: [viewer]"),
        binding("editor", "roles: [editor], meshes: [shop]"),
        binding("admin", "roles: [admin], meshes: [shop]"),
        binding("east", "roles: [admin], zones: [east]"),
    ])
}

#[test]
fn each_field_of_a_rule_and_of_a_binding_restricts() {
    let state = store_restricted_users();
    for (user, allowed, denied) in [
        (
            "named",
            "UPDATE MeshTimeout shop a, UPDATE MeshTimeout shop b-1",
            "UPDATE MeshTimeout shop ab, UPDATE MeshTimeout shop",
        ),
        (
            "named",
            "",
            "READ MeshTimeout shop a, UPDATE MeshRetry shop a, UPDATE MeshTimeout bank a, UPDATE MeshProxyPatch shop a",
        ),
        ("disjoint", "", "UPDATE MeshTimeout shop a, UPDATE MeshTimeout bank a"),
        ("owner", "CREATE MeshRetry shop a - app=orders v=1", "CREATE MeshRetry shop a"),
        ("east", "CREATE MeshProxyPatch shop a - kuma.io/zone=east", "CREATE MeshProxyPatch shop a"),
        ("owner", "", "CREATE MeshRetry shop a - app=web, CREATE Dataplane shop a - app=orders"),
        (
            "viewer",
            "READ MeshTimeout, VIEW_STATS, VIEW_CONTROL_PLANE",
            "READ Secret shop, READ AccessRole, READ Config, CREATE Mesh",
        ),
        (
            "editor",
            "DELETE MeshService shop, READ Mesh - shop, READ Zone",
            "READ Mesh - bank, READ Mesh shop bank, READ HostnameGenerator shop",
        ),
        (
            "editor",
            "",
            "CREATE MeshProxyPatch shop, UPDATE MeshTrust shop, UPDATE Mesh - shop, GENERATE_DATAPLANE_TOKEN - shop",
        ),
        (
            "admin",
            "READ Secret shop, DELETE Mesh - shop, GENERATE_DATAPLANE_TOKEN - shop",
            "READ GlobalSecret shop, UPDATE Zone shop",
        ),
        (
            "admin",
            "",
            "GENERATE_USER_TOKEN - shop, GENERATE_ZONE_TOKEN - shop, VIEW_CONTROL_PLANE, CREATE AccessRoleBinding shop",
        ),
        (
            "east",
            "READ Dataplane shop a east, CREATE MeshRetry shop a - kuma.io/zone=east",
            "READ Dataplane shop a west, CREATE MeshRetry shop a",
        ),
        (
            "east",
            "READ Mesh",
            "READ GlobalSecret - - east, READ MeshRetry shop a west kuma.io/zone=east, GENERATE_USER_TOKEN",
        ),
        ("stranger", "", "READ Mesh, READ Zone"),
    ] {
        let permissions = load(user, &Site::Global, &state);
        for (rights, expected) in [(allowed, true), (denied, false)] {
            for right in rights.split_terminator(", ") {
                assert_eq!(permissions.check_with_implied(&parse_right(right)).is_ok(), expected, "{user}: {right}");
            }
        }
    }
    assert!(load("east", &Site::universal_zone("east"), &state).is_administrator());
    assert!(load("east", &Site::universal_zone("west"), &state).check_any_verb(&[AccessVerb::Read]).is_err());
    assert_eq!(Vec::from_iter(list_unresolved(&state).map(|fault| fault.key.name.to_string())), ["disjoint"]);
}

#[test]
fn nobody_grants_more_than_they_have() {
    let rules = "{access: [CREATE, UPDATE], types: [AccessRole, AccessRoleBinding]},
        {access: [READ, VIEW_STATS, VIEW_CLUSTERS, VIEW_CONFIG_DUMP], mesh: shop},
        {access: [UPDATE], mesh: shop, zone: east, names: ['a-*'], when: [{targetRef: {kind: Dataplane, labels: {app: a}}}]}";
    let state = store(&[role("lead", rules), binding("ann", "roles: [lead]"), binding("root", "roles: [admin]")]);
    let update = |fields: &str, labels: &str| {
        role(
            "new",
            &format!(
                "{{access: [UPDATE], mesh: shop, {fields}, when: [{{targetRef: {{kind: Dataplane, labels: {labels}}}}}]}}"
            ),
        )
    };
    for (yaml, is_allowed) in [
        (binding("bob", "roles: [lead]"), true),
        (binding("bob", "roles: [viewer], meshes: [shop]"), true),
        (binding("bob", "roles: [viewer], meshes: [shop, bank]"), false),
        (binding("bob", "roles: [viewer]"), false),
        (binding("bob", "roles: [editor], meshes: [shop]"), false),
        (binding("ann", "roles: [admin], zones: [east]"), false),
        (binding("root", "roles: [viewer], meshes: [shop]"), false),
        (role("lead", "{access: [READ], types: [Secret], mesh: shop}"), false),
        (role("new", "{access: [GENERATE_USER_TOKEN]}"), false),
        (update("zone: east, names: ['a-b*', a-c]", "{app: a, v: b}"), true),
        (update("zone: east, names: ['a*']", "{app: a}"), false),
        (update("zone: east", "{app: a}"), false),
        (update("names: [a-c]", "{app: a}"), false),
        (update("names: [a-c]", "{app: a, kuma.io/zone: east}"), false),
        (update("zone: east, names: [a-c]", "{v: b}"), false),
    ] {
        let (key, new) = admit(&yaml).unwrap();
        let decision = load("ann", &Site::Global, &state).check_write(&state, &key, Some(&new.spec), None);
        assert_eq!(decision.is_ok(), is_allowed, "{yaml}: {decision:?}");
    }
}

#[test]
fn a_mistake_is_refused_with_its_field() {
    for (yaml, field) in [
        (role("a", "{access: [WRITE]}"), "rules[0].access[0]"),
        (role("a", "{access: [READ], types: [MeshTimeuot]}"), "rules[0].types[0]"),
        (role("a", "{access: [READ], types: [GlobalSecret]}"), "rules[0].types[0]"),
        (role("a", "{access: [READ], types: []}"), "rules[0].types"),
        (role("a", "{access: [READ], meshes: [shop]}"), "rules[0].meshes"),
        (role("a", "{access: [READ], mesh: ''}"), "rules[0].mesh"),
        (role("a", "{access: [READ], names: ['*-a']}"), "rules[0].names[0]"),
        (role("a", "{access: [GENERATE_DATAPLANE_TOKEN], names: [a]}"), "rules[0].access[0]"),
        (role("a", "{access: [READ], when: [{targetRef: {kind: Mesh}}]}"), "rules[0].access[0]"),
        (role("a", "{access: [UPDATE], when: [{targetRef: {kind: Dataplane, name: a}}]}"), "targetRef.name"),
        (
            role("a", "{access: [UPDATE], when: [{targetRef: {kind: Dataplane, sectionName: a}}]}"),
            "targetRef.sectionName",
        ),
        (role("admin", "{access: [READ]}"), "name"),
        (binding("a", "roles: [admin], mesh: shop"), "mesh"),
        (binding("a", "roles: [admin], meshes: null"), "meshes"),
        (binding("a", "roles: [admin], zones: ['']"), "zones[0]"),
        (binding("'mesh-system:anonymous'", "roles: [viewer]"), "subjects[0].name"),
    ] {
        let error = admit(&yaml).unwrap_err();
        assert!(error.contains(&format!("{field}: ")), "{yaml}: {error}");
    }
}

#[test]
fn a_refusal_in_another_mesh_names_the_meshes_of_the_user() {
    let alice = load("alice", &Site::Global, &store(&[binding("alice", "roles: [viewer], meshes: [shop]")]));
    for (right, has_hint) in [("READ MeshTimeout default", true), ("UPDATE MeshTimeout shop", false)] {
        let error = alice.check(&parse_right(right)).unwrap_err().to_string();
        assert_eq!(error.contains("has roles only for --mesh shop"), has_hint, "{error}");
    }
}

#[test]
fn http_to_a_local_port_needs_the_right_to_patch_proxies() {
    let state = store_restricted_users();
    for (user, protocol, is_allowed) in [("editor", "GRPC", true), ("editor", "HTTP", false), ("admin", "HTTP", true)] {
        let spec = format!("{{rules: [{{default: {{protocol: {protocol}, localPort: 9191}}}}]}}");
        let (key, policy) =
            admit(&format!("{{type: MeshExternalAuthorization, mesh: shop, name: a, spec: {spec}}}")).unwrap();
        let checked = load(user, &Site::Global, &state).check_write(&state, &key, Some(&policy.spec), None);
        assert_eq!(checked.is_ok(), is_allowed, "{user} {protocol}");
    }
}

#[test]
fn a_rollout_needs_the_right_to_the_secrets_of_its_routes() {
    let rules =
        "{access: [CREATE], types: [MeshHTTPRoute, MeshRollout]}, {access: [READ], types: [Secret], names: [own]}";
    let state = store(&[role("blog", rules), binding("ada", "roles: [blog]")]);
    let permissions = load("ada", &Site::universal_zone("east"), &state);
    for (secret, is_allowed) in [("own", true), ("other", false)] {
        let item = format!("{{targetRef: {{kind: Mesh}}, default: {{basicAuth: {{secret: {secret}}}}}, rules: []}}");
        let route =
            format!("{{targetRef: {{kind: MeshGateway, labels: {{kuma.io/display-name: edge}}}}, to: [{item}]}}");
        let policy = format!("{{type: MeshHTTPRoute, name: a, spec: {route}}}");
        let (key, rollout) =
            admit(&format!("{{type: MeshRollout, mesh: m, name: a, spec: {{policies: [{policy}]}}}}")).unwrap();
        assert_eq!(permissions.check_write(&state, &key, Some(&rollout.spec), None).is_ok(), is_allowed, "{secret}");
    }
}

#[test]
fn a_patch_needs_the_right_to_read_all_secrets_also_in_a_rollout() {
    let target = "{kind: Dataplane, labels: {kuma.io/workload: edge}}";
    let spec =
        format!("{{targetRef: {target}, default: {{appendModifications: [{{cluster: {{operation: Remove}}}}]}}}}");
    let stored = format!("{{type: MeshProxyPatch, mesh: shop, name: stored, spec: {spec}}}");
    let state = store(&[
        role("owner", &format!("{{access: [CREATE, UPDATE, DELETE], when: [{{targetRef: {target}}}]}}")),
        role("rollouts", "{access: [CREATE], types: [MeshRollout]}"),
        role("one", "{access: [READ], types: [Secret], names: [site]}"),
        role("all", "{access: [READ], types: [Secret], mesh: shop}"),
        binding("none", "roles: [owner, rollouts]"),
        binding("one", "roles: [owner, rollouts, one]"),
        binding("all", "roles: [owner, rollouts, all]"),
        stored.clone(),
    ]);
    let staged = format!("{{type: MeshProxyPatch, name: new, spec: {spec}}}");
    let rollout = format!("{{type: MeshRollout, mesh: shop, name: a, spec: {{policies: [{staged}]}}}}");
    for (user, is_allowed) in [("none", false), ("one", false), ("all", true)] {
        let permissions = load(user, &Site::Global, &state);
        for written in [&stored, &stored.replace("stored", "new"), &rollout] {
            let (key, Submission { spec, .. }) = admit(written).unwrap();
            match permissions.check_write(&state, &key, Some(&spec), None) {
                Ok(()) => assert!(is_allowed, "{user}: {written}"),
                Err(error) => assert!(!is_allowed && error.to_string().contains("READ on every Secret"), "{error}"),
            }
        }
        permissions.check_write(&state, &admit(&stored).unwrap().0, None, None).unwrap();
    }
}
