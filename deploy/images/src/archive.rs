//! The file of an image: an OCI image layout that is a `docker save` archive as well, as Docker itself writes it.

use std::fs::File;
use std::io::{Read, Seek, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result};
use aws_lc_rs::digest;
use serde_json::{Value, json};
use tar::{Builder, EntryType, Header};

use crate::files::{Entry, Files};

/// `vfs_cap_data` of `linux/capability.h`: revision 2 without the effective flag, and capability 13 as the only permitted one.
const NET_RAW_PERMITTED: [u32; 5] = [0x0200_0000, 1 << 13, 0, 0, 0];

/// An image of one layer.
#[derive(Clone, Debug)]
pub struct Image {
    /// What is in it.
    pub files: Files,
    /// What a container runs; its arguments follow.
    pub command: Vec<String>,
    /// As whom, as `UID:GID`.
    pub user: String,
}

/// Bytes that are known by their hash.
struct Blob {
    digest: String,
    len: u64,
}

impl Blob {
    fn path(&self) -> String {
        format!("blobs/sha256/{}", self.digest)
    }

    fn descriptor(&self, media_type: &str) -> Value {
        let media_type = format!("application/vnd.oci.image.{media_type}");
        json!({"mediaType": media_type, "digest": format!("sha256:{}", self.digest), "size": self.len})
    }
}

/// Writes an image to a file, under a name as `registry.example.com/mesh/kuma-cp:0.1.0`. Gives its digest.
///
/// # Errors
/// When a file cannot be read or written.
pub fn write(image: &Image, name: &str, path: &Path) -> Result<String> {
    let directory = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(directory).with_context(|| format!("could not make {}", directory.display()))?;
    let mut layer = tempfile::tempfile_in(directory).context("could not make a temporary file")?;
    write_layer(&image.files, &mut layer)?;
    let layer_blob = hash_file(&mut layer)?;
    let config = config(image, &layer_blob).to_string();
    let config_blob = hash_text(&config);
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config_blob.descriptor("config.v1+json"),
        "layers": [layer_blob.descriptor("layer.v1.tar")],
    });
    let manifest = manifest.to_string();
    let manifest_blob = hash_text(&manifest);
    let mut entry = manifest_blob.descriptor("manifest.v1+json");
    let tag = name.rsplit(':').next().unwrap_or_default();
    entry["annotations"] =
        json!({"io.containerd.image.name": full_name(name), "org.opencontainers.image.ref.name": tag});
    let index = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": [entry],
    });
    let of_docker = json!([{"Config": config_blob.path(), "RepoTags": [name], "Layers": [layer_blob.path()]}]);

    let readable = std::fs::Permissions::from_mode(0o644);
    let unfinished = tempfile::Builder::new()
        .permissions(readable)
        .tempfile_in(directory)
        .context("could not make a temporary file")?;
    let mut archive = Builder::new(unfinished);
    for (path, text) in [
        ("oci-layout".to_owned(), json!({"imageLayoutVersion": "1.0.0"}).to_string()),
        ("index.json".to_owned(), index.to_string()),
        ("manifest.json".to_owned(), of_docker.to_string()),
        (config_blob.path(), config),
        (manifest_blob.path(), manifest),
    ] {
        append(&mut archive, &path, EntryType::Regular, 0o644, text.len() as u64, text.as_bytes())?;
    }
    append(&mut archive, &layer_blob.path(), EntryType::Regular, 0o644, layer_blob.len, &mut layer)?;
    let finished = archive.into_inner().context("could not finish the archive")?;
    finished.persist(path).with_context(|| format!("could not write {}", path.display()))?;
    Ok(format!("sha256:{}", manifest_blob.digest))
}

/// Reads all of it, and goes back to its start.
fn hash_file(file: &mut File) -> Result<Blob> {
    file.rewind().context("could not read the layer")?;
    let mut hash = digest::Context::new(&digest::SHA256);
    let mut len = 0;
    let mut part = vec![0; 1 << 20];
    loop {
        let read = file.read(&mut part).context("could not read the layer")?;
        if read == 0 {
            break;
        }
        hash.update(&part[..read]);
        len += read as u64;
    }
    file.rewind().context("could not read the layer")?;
    Ok(blob(&hash.finish(), len))
}

fn hash_text(text: &str) -> Blob {
    blob(&digest::digest(&digest::SHA256, text.as_bytes()), text.len() as u64)
}

fn blob(hash: &digest::Digest, len: u64) -> Blob {
    Blob { digest: hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect(), len }
}

fn config(image: &Image, layer: &Blob) -> Value {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    json!({
        "architecture": architecture,
        "os": "linux",
        "created": "1970-01-01T00:00:00Z",
        "config": {
            "User": image.user,
            "Env": ["PATH=/usr/sbin:/usr/bin:/sbin:/bin"],
            "Entrypoint": image.command,
            "WorkingDir": "/",
        },
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{}", layer.digest)]},
        "history": [{"created": "1970-01-01T00:00:00Z"}],
    })
}

/// The name with its registry, as containerd wants it.
fn full_name(name: &str) -> String {
    match name.split_once('/') {
        None => format!("docker.io/library/{name}"),
        Some((first, _)) if first.contains(['.', ':']) || first == "localhost" => name.to_owned(),
        Some(_) => format!("docker.io/{name}"),
    }
}

fn write_layer(files: &Files, layer: &mut File) -> Result<()> {
    let mut archive = Builder::new(layer);
    for (path, entry) in files.entries() {
        let name = path.strip_prefix("/").unwrap_or(path).display().to_string();
        let added = match entry {
            Entry::SharedDirectory => append(&mut archive, &name, EntryType::Directory, 0o1777, 0, &[][..]),
            Entry::Text(text) => {
                append(&mut archive, &name, EntryType::Regular, 0o644, text.len() as u64, text.as_bytes())
            }
            Entry::Copy { from, is_executable } => {
                append_copy(&mut archive, &name, from, if *is_executable { 0o755 } else { 0o644 })
            }
            Entry::NetRawProgram(from) => {
                let capability = NET_RAW_PERMITTED.map(u32::to_le_bytes);
                archive.append_pax_extensions([("SCHILY.xattr.security.capability", capability.as_flattened())])?;
                append_copy(&mut archive, &name, from, 0o755)
            }
            Entry::Link(target) => {
                let mut header = header(EntryType::Symlink, 0o777, 0);
                archive.append_link(&mut header, &name, target).with_context(|| format!("could not add {name}"))
            }
        };
        added?;
    }
    archive.finish().context("could not finish the layer")
}

fn append_copy(archive: &mut Builder<impl Write>, path: &str, from: &Path, mode: u32) -> Result<()> {
    let file = File::open(from).with_context(|| format!("could not open {}", from.display()))?;
    let len = file.metadata().with_context(|| format!("could not look at {}", from.display()))?.len();
    append(archive, path, EntryType::Regular, mode, len, file)
}

fn append(
    archive: &mut Builder<impl Write>,
    path: &str,
    kind: EntryType,
    mode: u32,
    len: u64,
    content: impl Read,
) -> Result<()> {
    archive.append_data(&mut header(kind, mode, len), path, content).with_context(|| format!("could not add {path}"))
}

/// Nothing in it depends on who writes it and when.
fn header(kind: EntryType, mode: u32, len: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(len);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::find_program;

    fn read(path: &Path) -> BTreeMap<String, Vec<u8>> {
        let mut archive = tar::Archive::new(File::open(path).unwrap());
        let mut files = BTreeMap::new();
        for entry in archive.entries().unwrap() {
            let mut entry = entry.unwrap();
            let mut content = Vec::new();
            entry.read_to_end(&mut content).unwrap();
            files.insert(entry.path().unwrap().display().to_string(), content);
        }
        files
    }

    #[test]
    fn the_same_files_give_the_same_image_and_all_parts_find_each_other() {
        let directory = tempfile::tempdir().unwrap();
        let mut files = Files::default();
        files.add_program(&find_program("true", "coreutils").unwrap(), "/usr/bin/true").unwrap();
        files.add_link("/bin/true", "/usr/bin/true");
        files.add_shared_directory("/tmp");
        let image = Image { files, command: vec!["/usr/bin/true".to_owned()], user: "1:1".to_owned() };
        let paths = ["a.tar", "b.tar"].map(|name| directory.path().join(name));
        let digests = paths.each_ref().map(|path| write(&image, "registry.example.com/mesh/true:1", path).unwrap());
        assert_eq!(digests[0], digests[1]);
        let parts = read(&paths[0]);
        assert!(parts == read(&paths[1]));

        let json = |path: &str| -> Value { serde_json::from_slice(&parts[path]).unwrap() };
        let blob = |digest: &Value| format!("blobs/{}", digest.as_str().unwrap().replace(':', "/"));
        let entry = &json("index.json")["manifests"][0];
        assert_eq!(entry["digest"], digests[0]);
        assert_eq!(entry["annotations"]["io.containerd.image.name"], "registry.example.com/mesh/true:1");
        let manifest = json(&blob(&entry["digest"]));
        let layer = blob(&manifest["layers"][0]["digest"]);
        let of_docker = &json("manifest.json")[0];
        assert_eq!(
            (&of_docker["Config"], &of_docker["Layers"][0]),
            (&blob(&manifest["config"]["digest"]).into(), &layer.clone().into())
        );
        std::fs::write(directory.path().join("layer"), &parts[&layer]).unwrap();
        let files = read(&directory.path().join("layer"));
        assert!(files.contains_key("bin/true") && files.contains_key("tmp"));
        assert!(files.keys().any(|name| name.contains("libc.so")), "{:?}", files.keys());
    }

    #[test]
    fn names_have_a_registry_for_containerd() {
        assert_eq!(full_name("kuma-cp:3"), "docker.io/library/kuma-cp:3");
        assert_eq!(full_name("mesh/kuma-cp:3"), "docker.io/mesh/kuma-cp:3");
        assert_eq!(full_name("localhost:5000/kuma-cp:3"), "localhost:5000/kuma-cp:3");
    }
}
