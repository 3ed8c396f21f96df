//! The dataplane token: where it comes from, and what it must look like.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use credential_files::CredentialFile;
use machine::files;
use model::jwt::JwtSegments;

/// The advice in errors about an unusable token.
const ADVICE: &str = "the dataplane token is invalid (on Kubernetes, mount a service account token; on Universal, \
    create one with `kumactl generate dataplane-token`)";

/// The token of the settings: an inline text is written to `<work_dir>/<name>` first. `None` when
/// there is none, which the control plane may accept.
///
/// # Errors
/// When the file cannot be written or read, or its content is no token.
pub async fn prepare_token(inline: &str, path: &str, work_dir: &Path, name: &str) -> Result<Option<CredentialFile>> {
    let path = if inline.is_empty() {
        if path.is_empty() {
            return Ok(None);
        }
        PathBuf::from(path)
    } else {
        let path = work_dir.join(name);
        files::write_generated(&path, inline.as_bytes())?;
        path
    };
    let file = CredentialFile::token(path);
    let token = file.read().await.map_err(|cause| anyhow!("{ADVICE}: {cause}"))?;
    check_jwt(&token).map_err(|cause| anyhow!("{ADVICE}: not a valid JWT: {cause:#}"))?;
    Ok(Some(file))
}

/// Checks that the text has the parts of a JWT. Only the control plane can verify the signature.
fn check_jwt(token: &str) -> Result<()> {
    let Some(JwtSegments { header, claims, .. }) = JwtSegments::split(token) else {
        bail!("expected 3 segments separated by dots, got {}", token.split('.').count());
    };
    for (name, part) in [("header", header), ("claims", claims)] {
        let bytes = URL_SAFE_NO_PAD.decode(part).context(name)?;
        serde_json::from_slice::<serde_json::Map<_, _>>(&bytes).context(name)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const TOKEN: &str = "eyJhbGciOiJSUzI1NiJ9.eyJOYW1lIjoiIn0.c2ln";

    #[tokio::test]
    async fn an_inline_token_becomes_a_private_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = prepare_token(TOKEN, "/elsewhere", dir.path(), "web-1").await.unwrap().unwrap();
        assert_eq!(file.path(), dir.path().join("web-1"));
        assert_eq!(file.read().await.unwrap(), TOKEN);
        assert_eq!(std::fs::metadata(file.path()).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[tokio::test]
    async fn unusable_tokens_are_explained() {
        let dir = tempfile::tempdir().unwrap();
        let error = async |content: &str| {
            let path = dir.path().join("token");
            std::fs::write(&path, content).unwrap();
            format!("{:#}", prepare_token("", path.to_str().unwrap(), dir.path(), "x").await.unwrap_err())
        };
        assert!(error("").await.contains("is empty"));
        assert!(error("a\nb").await.contains("line breaks within the token"));
        assert!(error("not-a-token").await.contains("not a valid JWT"));
    }

    #[tokio::test]
    async fn no_token_is_allowed_here() {
        assert!(prepare_token("", "", Path::new("/tmp"), "x").await.unwrap().is_none());
    }
}
