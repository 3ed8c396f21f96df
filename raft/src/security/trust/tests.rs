//! The steps of a CA rotation.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;

use super::*;
use crate::format::secret_encryption::Keyring;
use crate::security::join_token::JoinToken;

const HOUR: Duration = Duration::from_secs(3600);

/// Creates a temporary directory and the CA of a new Raft group.
fn founded() -> (tempfile::TempDir, Pki) {
    (tempfile::tempdir().unwrap(), Pki::generate().unwrap())
}

fn file_in(dir: &std::path::Path) -> PkiFile {
    let mut keys = Keyring::default();
    keys.insert(keys.active(), [1; 32]);
    PkiFile { path: dir.join("cluster.pki"), keys: Arc::new(keys) }
}

/// Applies a rotation step and checks that the file `cluster.pki` contains the new state.
fn take(pki: &Pki, dir: &tempfile::TempDir, step: &CaRotationStep) -> Result<(), CaStepError> {
    let file = file_in(dir.path());
    let taken = pki.take_step(step, &file);
    if taken.is_ok() && file.path.exists() {
        assert_eq!(Pki::load(&file).unwrap().unwrap().to_text(), pki.to_text());
    }
    taken
}

/// Copies the CA and the join secret, as another replica would have them.
fn copy(pki: &Pki) -> Pki {
    Pki::parse(&pki.to_text()).unwrap()
}

#[test]
fn the_ca_file_survives_a_reload_and_matches_the_token() {
    let pki = Pki::generate().unwrap();
    assert_eq!(copy(&pki).to_text(), pki.to_text());
    let token = JoinToken::parse(&pki.token()).unwrap();
    assert!(pki.admits(&token.secret));
    assert!(!pki.admits(&token.secret[1..]));
    assert!(!pki.admits(b""));
    assert_eq!(pki.trusted(), [token.authority.fingerprint()]);
}

#[test]
fn without_a_rotation_the_ca_file_has_one_ca() {
    let text = Pki::generate().unwrap().to_text();
    let lines: Vec<_> = text.lines().filter(|line| line.starts_with("-----")).collect();
    let block = |what: &str| [format!("-----BEGIN {what}-----"), format!("-----END {what}-----")];
    assert_eq!(lines, [block("CERTIFICATE"), block("PRIVATE KEY")].concat());
    let (secret, rest) = text.split_once('\n').unwrap();
    assert_eq!(BASE64.decode(secret).unwrap().len(), SECRET_BYTES);
    assert!(rest.starts_with("-----BEGIN CERTIFICATE") && text.ends_with("-----END PRIVATE KEY-----\n"));
}

#[test]
fn a_newer_join_secret_replaces_the_older_one() {
    let (dir, pki) = founded();
    let file = file_in(dir.path());
    let former = JoinToken::parse(&pki.token()).unwrap();
    let generation = generation_after(pki.generation()).unwrap();
    let secret = rand::random();
    assert!(pki.take_secret(generation, secret, &file).unwrap());
    assert!(!pki.take_secret(generation, [7; 32], &file).unwrap() && !pki.take_secret(0, [7; 32], &file).unwrap());
    assert!(pki.admits(&secret) && !pki.admits(&former.secret));
    let read = Pki::load(&file).unwrap().unwrap();
    assert!(read.admits(&secret) && read.generation() == 1);
}

#[test]
fn replicas_with_the_same_secret_have_the_same_ca() {
    let [one, same, other] = ["s3cret", "s3cret", "another"].map(|text| Pki::from_shared_secret(text).unwrap());
    assert_eq!(one.token(), same.token());
    assert_ne!(one.token(), other.token());
    assert!(
        one.token().ends_with(".KinAg4EwAAFcj6uIG_tSdfPlAcIgCnSJ76BmNqgKJaM"),
        "other versions make the same of it"
    );
    assert!(Pki::parse(&one.to_text()).is_some());
}

#[test]
fn two_replicas_rotate_the_ca_step_by_step() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let pki = Pki::generate().unwrap();
    let replicas = [copy(&pki), copy(&pki)];
    let each = |step: &CaRotationStep| replicas.iter().zip(&dirs).for_each(|(pki, dir)| take(pki, dir, step).unwrap());
    let old = pki.trusted()[0];
    let token = pki.token();
    let (new, trust) = replicas[0].trust_step().unwrap();
    each(&trust);
    for replica in &replicas {
        assert_eq!(replica.trusted(), [old, new]);
        assert_eq!(replica.token(), token, "it is not shown yet");
    }
    each(&CaRotationStep::UseNew { authority: new, generation: 1 });
    assert_eq!(replicas[0].token(), replicas[1].token());
    let shown = JoinToken::parse(&replicas[1].token()).unwrap();
    assert_eq!(shown.authority.fingerprint(), new);
    for replica in &replicas {
        assert_eq!(replica.trusted(), [new, old]);
        assert!(replica.admits(&shown.secret) && !replica.admits(&JoinToken::parse(&token).unwrap().secret));
    }
    each(&replicas[0].drop_old_step());
    for replica in &replicas {
        assert_eq!(replica.trusted(), [new]);
        assert_eq!(replica.trust(), CaStatus { shown: new.to_string(), next: None, former: None });
    }
    assert_eq!(replicas[0].to_text(), replicas[1].to_text());
}

#[test]
fn repeated_steps_change_nothing_and_wrong_ones_fail() {
    let (dir, pki) = founded();
    let untrusted = Pki::generate().unwrap().trusted()[0];
    let (new, trust) = pki.trust_step().unwrap();
    let show = CaRotationStep::UseNew { authority: new, generation: 1 };
    let rely = CaRotationStep::DropOld { authority: new };
    let refused = |step: &CaRotationStep| {
        let before = pki.to_text();
        take(&pki, &dir, step).unwrap_err();
        assert_eq!(pki.to_text(), before);
    };
    refused(&show);
    refused(&rely);
    for step in [&trust, &show, &rely] {
        take(&pki, &dir, step).unwrap();
        let after = pki.to_text();
        take(&pki, &dir, step).unwrap();
        assert_eq!(pki.to_text(), after);
        refused(&CaRotationStep::UseNew { authority: untrusted, generation: 9 });
        refused(&CaRotationStep::DropOld { authority: untrusted });
    }
    refused(&CaRotationStep::TrustNew { certificate: "x".to_owned(), key: "y".to_owned() });
}

/// Two leaders may each start a rotation, so the second leader's new CA may replace the first leader's. Once a new CA is in
/// use, all replicas have received that CA, and it can no longer be replaced.
#[test]
fn a_new_ca_can_be_replaced_until_it_is_in_use() {
    let (dir, pki) = founded();
    let (given_up, first) = copy(&pki).trust_step().unwrap();
    let (new, second) = copy(&pki).trust_step().unwrap();
    take(&pki, &dir, &first).unwrap();
    take(&pki, &dir, &second).unwrap();
    assert!(pki.trusted().contains(&new) && !pki.trusted().contains(&given_up));
    take(&pki, &dir, &CaRotationStep::UseNew { authority: new, generation: 1 }).unwrap();
    take(&pki, &dir, &first).unwrap_err();
    // A restarted rotation continues with the CA that is already in use.
    assert_eq!(pki.trust_step().unwrap().0, new);
}

#[test]
fn another_leader_derives_the_same_join_secret() {
    let (dir, pki) = founded();
    let other = copy(&pki);
    let (new, trust) = pki.trust_step().unwrap();
    take(&pki, &dir, &trust).unwrap();
    take(&other, &dir, &trust).unwrap();
    assert_eq!(other.trust_step().unwrap().0, new);
    take(&pki, &dir, &CaRotationStep::UseNew { authority: new, generation: 3 }).unwrap();
    let restarted = copy(&other);
    take(&restarted, &dir, &CaRotationStep::UseNew { authority: new, generation: 3 }).unwrap();
    assert_eq!(restarted.token(), pki.token());
    // The join secret already has generation 4, so a `UseNew` step for generation 4 must not replace the secret.
    let file = file_in(dir.path());
    assert!(pki.take_secret(4, [7; 32], &file).unwrap());
    take(&pki, &dir, &CaRotationStep::UseNew { authority: new, generation: 4 }).unwrap();
    assert!(pki.admits(&[7; 32]));
}

#[test]
fn a_failed_write_does_not_change_the_ca() {
    let (dir, pki) = founded();
    let (_, trust) = pki.trust_step().unwrap();
    let before = pki.to_text();
    assert!(pki.take_step(&trust, &file_in(&dir.path().join("nowhere"))).is_err());
    assert_eq!(pki.to_text(), before);
}

#[test]
fn own_certificates_are_signed_by_the_ca_in_use() {
    let (dir, pki) = founded();
    let (new, trust) = pki.trust_step().unwrap();
    for step in
        [trust, CaRotationStep::UseNew { authority: new, generation: 1 }, CaRotationStep::DropOld { authority: new }]
    {
        take(&pki, &dir, &step).unwrap();
        assert!(pki.server_tls(7, HOUR).is_ok() && pki.client_tls(7, HOUR).is_ok());
    }
}

#[test]
fn a_damaged_file_is_refused() {
    let (dir, pki) = founded();
    let (new, trust) = pki.trust_step().unwrap();
    let plain = pki.to_text();
    take(&pki, &dir, &trust).unwrap();
    let trusting = pki.to_text();
    take(&pki, &dir, &CaRotationStep::UseNew { authority: new, generation: 1 }).unwrap();
    for text in [plain, trusting, pki.to_text()] {
        for cut in [0, 10, 100, text.len() / 2 - 100, text.len() - 200] {
            assert!(Pki::parse(&text[..cut]).is_none(), "cut at {cut} of {}", text.len());
        }
    }
}
