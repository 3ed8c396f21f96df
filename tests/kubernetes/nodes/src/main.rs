//! A Kubernetes cluster with a node on this machine, and the mesh on it with real Pods. See docs/testing.md.

mod host;
mod machine;
mod node;
mod steps;
mod story;
mod tools;
mod workload;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};

use crate::node::Node;
use crate::story::Story;

/// Starts a Kubernetes cluster with a node, in namespaces of its own: nothing is left of it at the end. Needs root.
#[derive(Debug, Parser)]
#[command(name = "kubernetes-nodes")]
struct Cli {
    #[command(subcommand)]
    part: Option<Part>,
    /// Leave the cluster running until Ctrl-C
    #[arg(long)]
    keep: bool,
}

/// What this program is elsewhere than on the command line.
#[derive(Debug, Subcommand)]
enum Part {
    /// The first process inside the namespaces
    #[command(hide = true)]
    Inside {
        directory: PathBuf,
        #[arg(long)]
        keep: bool,
    },
    /// A server in a Pod
    #[command(hide = true)]
    Serve { port: u16 },
    /// A client in a Pod, which tells at `port` how its requests went
    #[command(hide = true)]
    Call { url: String, port: u16 },
    /// A client in a Pod that makes one request
    #[command(hide = true)]
    Fetch { url: String },
}

#[tokio::main]
async fn main() -> ExitCode {
    let Cli { part, keep } = Cli::parse();
    let done = match part {
        None => Box::pin(host::run(keep)).await,
        Some(Part::Inside { directory, keep }) => Box::pin(inside(directory, keep)).await,
        Some(Part::Serve { port }) => workload::serve(port).await,
        Some(Part::Call { url, port }) => workload::call(url, port).await,
        Some(Part::Fetch { url }) => workload::fetch(&url).await,
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("\nError: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn inside(directory: PathBuf, keep: bool) -> Result<()> {
    let story = Story::new();
    machine::set_up(&directory).await?;
    let node = Node::start(&directory).await?;
    story.say("a cluster with one node is ready");
    let shown = steps::all(&node, &story).await;
    if keep {
        if let Err(error) = &shown {
            eprintln!("\nError: {error:#}");
        }
        println!("\nThe cluster runs until Ctrl-C. {}/enter gets you in:", directory.display());
        println!("  {}/enter kubectl get pods --all-namespaces", directory.display());
        std::future::pending::<()>().await;
    }
    shown
}
