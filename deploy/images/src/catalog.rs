//! The images of the project: what is in each.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use tempfile::TempDir;

use crate::archive::Image;
use crate::binaries::{libraries, strip};
use crate::files::{Files, find_program};

/// Their names, as the Helm chart has them.
pub const IMAGES: [&str; 6] = ["kuma-cni", "kuma-cp", "kuma-dp", "kuma-init", "kuma-injector", "kumactl"];

/// The authorities that public servers are checked by.
const AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// Users by name: `kumactl` wants to know that of the sidecar.
const USERS: &str = "root:x:0:0:root:/root:/usr/sbin/nologin\nkuma-dp:x:5678:5678::/nonexistent:/usr/sbin/nologin\n";

/// The user of all images whose programs need not be root.
const USER: &str = "5678:5678";

/// The binaries that images are made of.
#[derive(Debug)]
pub struct Catalog {
    bin_dir: PathBuf,
    envoy: PathBuf,
    /// Smaller copies of the binaries.
    stripped: TempDir,
}

impl Catalog {
    /// The project's binaries are in `bin_dir`.
    ///
    /// # Errors
    /// When there is no place for copies of them.
    pub fn new(bin_dir: &Path, envoy: &Path) -> Result<Self> {
        let stripped = tempfile::tempdir().context("could not make a directory")?;
        Ok(Self { bin_dir: bin_dir.to_owned(), envoy: envoy.to_owned(), stripped })
    }

    /// An image of [`IMAGES`]. It can be written as long as the catalog is there.
    ///
    /// # Errors
    /// When one of its files is missing.
    pub fn image(&self, name: &str) -> Result<Image> {
        if !IMAGES.contains(&name) {
            bail!("{name}: no such image, there are {}", IMAGES.join(", "));
        }
        if name == "kuma-cni" {
            return self.cni();
        }
        let mut files = Files::default();
        files.add_text("/etc/passwd", USERS);
        files.add_shared_directory("/tmp");
        files.add_own(AUTHORITIES, "ca-certificates")?;
        let program = if name == "kuma-init" { "kumactl" } else { name };
        let place = format!("/usr/bin/{program}");
        files.add_program(&strip(&self.bin_dir.join(program), self.stripped.path())?, &place)?;
        if name == "kuma-dp" {
            // For `preserveSourceAddress`. A user other than root can use a capability of its container only like this.
            files.permit_net_raw(&place);
            files.add_program(&self.envoy, "/usr/bin/envoy")?;
            // Kubernetes tells a sidecar with it that its Pod is about to end.
            files.add_program(&find_program("killall", "psmisc")?, "/usr/bin/killall")?;
            // Delays the end of a gateway.
            files.add_program(&find_program("sleep", "coreutils")?, "/usr/bin/sleep")?;
        }
        if name == "kuma-init" {
            add_iptables(&mut files)?;
        }
        let user = if name == "kuma-init" { "0:0" } else { USER };
        Ok(Image { files, command: vec![place], user: user.to_owned() })
    }

    /// The plugin and its installer, at the paths of Kuma's image.
    fn cni(&self) -> Result<Image> {
        let plugin = strip(&self.bin_dir.join("kuma-cni"), self.stripped.path())?;
        if !libraries(&plugin)?.is_empty() {
            bail!(
                "kuma-cni needs shared libraries that nodes may lack. Install the static C library (libc6-dev or \
                 glibc-static), run `cargo clean --release -p kuma-cni`, and build again"
            );
        }
        let mut files = Files::default();
        files.add_shared_directory("/tmp");
        files.add_program(&plugin, "/opt/cni/bin/kuma-cni")?;
        files.add_program(&strip(&self.bin_dir.join("install-cni"), self.stripped.path())?, "/install-cni")?;
        Ok(Image { files, command: vec!["/install-cni".to_owned()], user: "0:0".to_owned() })
    }
}

/// Both implementations of iptables, with the modules that they load, and `ip`.
fn add_iptables(files: &mut Files) -> Result<()> {
    for implementation in ["nft", "legacy"] {
        let program = format!("xtables-{implementation}-multi");
        let place = format!("/usr/sbin/{program}");
        files.add_program(&find_program(&program, "iptables")?, &place)?;
        for family in ["iptables", "ip6tables"] {
            for action in ["", "-save", "-restore"] {
                files.add_link(&format!("/usr/sbin/{family}-{implementation}{action}"), &program);
            }
        }
    }
    files.add_modules("libxtables", "xtables")?;
    files.add_program(&find_program("ip", "iproute2")?, "/usr/sbin/ip")
}
