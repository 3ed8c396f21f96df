//! Writes the images of the project to files. See docs/install/kubernetes.md.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser;
use images::{Catalog, IMAGES, write};

/// Writes images of the binaries beside this program, without a container engine, in the format of `docker save`.
#[derive(Debug, Parser)]
#[command(name = "images")]
struct Cli {
    /// Which images; all when none is named
    names: Vec<String>,
    /// Registry and directory, as registry.example.com/mesh
    #[arg(long, default_value = "")]
    registry: String,
    /// Tag; the version of the Helm chart by default
    #[arg(long, default_value = env!("CARGO_PKG_VERSION"))]
    tag: String,
    /// Directory for the files; `oci` beside this program by default
    #[arg(long)]
    output: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> ExitCode {
    match write_images(Cli::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn write_images(Cli { names, registry, tag, output }: Cli) -> Result<()> {
    let program = std::env::current_exe().context("could not find my own executable")?;
    let bin_dir = program.parent().context("my own executable has no directory")?;
    let output = output.unwrap_or_else(|| bin_dir.join("oci"));
    let envoy = sandbox::envoy::find_or_fetch(bin_dir).await?;
    let names = if names.is_empty() { IMAGES.map(str::to_owned).to_vec() } else { names };
    let catalog = Catalog::new(bin_dir, &envoy)?;
    for name in names {
        let image = catalog.image(&name)?;
        let path = output.join(format!("{name}.tar"));
        let prefix = if registry.is_empty() { String::new() } else { format!("{}/", registry.trim_end_matches('/')) };
        let full_name = format!("{prefix}{name}:{tag}");
        let digest = write(&image, &full_name, &path)?;
        println!("{}\t{full_name}\t{digest}", path.display());
    }
    Ok(())
}
