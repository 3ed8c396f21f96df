//! The images that a test cluster starts with. No registry is used.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use images::{Catalog, Files, IMAGES, Image, find_program};

/// Programs in the image `workload:test`, and their Debian packages.
const WORKLOAD_PROGRAMS: [(&str, &str); 4] =
    [("curl", "curl"), ("nginx", "nginx"), ("mariadbd", "mariadb-server-core"), ("mariadb", "mariadb-client-core")];

/// Writes the images of the project and of the tests to `output`. `tools` has the programs of Kubernetes.
pub(super) fn write(me: &Path, envoy: &Path, tools: &Path, output: &Path) -> Result<()> {
    let catalog = Catalog::new(me.parent().context("this executable has no directory")?, envoy)?;
    let mut all = vec![
        ("registry.k8s.io/pause:3.10".to_owned(), image(busybox()?, &["/bin/sleep", "infinity"])),
        ("busybox:1.37".to_owned(), image(busybox()?, &["/bin/sh"])),
        ("workload:test".to_owned(), workload(me, tools)?),
    ];
    for name in IMAGES {
        all.push((format!("{name}:{}", env!("CARGO_PKG_VERSION")), catalog.image(name)?));
    }
    for (i, (name, image)) in all.iter().enumerate() {
        images::write(image, name, &output.join(format!("{i}.tar")))?;
    }
    Ok(())
}

/// This program, a shell, and real servers with their clients.
fn workload(me: &Path, tools: &Path) -> Result<Image> {
    let mut files = busybox()?;
    files.add_program(me, "/usr/bin/workload")?;
    for (name, package) in WORKLOAD_PROGRAMS {
        files.add_program(&find_program(name, package)?, &format!("/usr/bin/{name}"))?;
    }
    for name in ["etcd", "etcdctl"] {
        files.add_program(&tools.join(name), &format!("/usr/bin/{name}"))?;
    }
    // The HTTP client loads CAs even if it needs none.
    files.add_own("/etc/ssl/certs/ca-certificates.crt", "ca-certificates")?;
    files.add_shared_directory("/var/lib/nginx");
    Ok(image(files, &["/usr/bin/workload"]))
}

/// Writes the image of the tutorial's web application. It is large, so other cases do not get it.
pub(crate) fn write_gitea(archive: &Path) -> Result<()> {
    let mut files = busybox()?;
    let gitea = find_program("gitea", "gitea")
        .ok()
        .context("Gitea is not on the PATH: see deploy/examples/company/README.md")?;
    files.add_program(&gitea, "/usr/bin/gitea")?;
    files.add_program(Path::new("/usr/bin/git"), "/usr/bin/git")?;
    images::write(&image(files, &["/usr/bin/gitea"]), "gitea:1.25.5", archive).map(drop)
}

fn busybox() -> Result<Files> {
    let mut files = Files::default();
    let busybox = find_program("busybox", "busybox-static")?;
    let applets = Command::new(&busybox).arg("--list").output().context("could not run busybox")?;
    for applet in String::from_utf8_lossy(&applets.stdout).lines() {
        files.add_link(&format!("/bin/{applet}"), "busybox");
    }
    files.add_program(&busybox, "/bin/busybox")?;
    Ok(files)
}

fn image(mut files: Files, command: &[&str]) -> Image {
    files.add_shared_directory("/tmp");
    Image { files, command: command.iter().map(|part| (*part).to_owned()).collect(), user: "1000:1000".to_owned() }
}
