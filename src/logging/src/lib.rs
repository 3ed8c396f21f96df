//! The log of `kuma-cp` and `kuma-dp`: Kuma's console format, on standard error or in rotating files.

mod library_limit;
mod line;
mod rotate;

use std::path::Path;
use std::sync::Mutex;

use anyhow::{Context, Result};
use tracing_subscriber::fmt::writer::BoxMakeWriter;

pub use library_limit::LibraryLimit;
pub use line::ConsoleLine;
pub use rotate::{Limits, RotatingFile};

/// Opens the log: the file at `path`, or standard error if `path` is empty. The name of the file is printed on
/// standard output, as in Kuma.
///
/// # Errors
/// If the file cannot be opened.
pub fn writer(program: &str, path: &str, limits: Limits) -> Result<BoxMakeWriter> {
    if path.is_empty() {
        return Ok(BoxMakeWriter::new(std::io::stderr));
    }
    let path = std::path::absolute(Path::new(path))?;
    println!("{program}: logs will be stored in {path:?}");
    let file = RotatingFile::open(&path, limits);
    let file = file.with_context(|| format!("--log-output-path: could not open {path:?}"))?;
    Ok(BoxMakeWriter::new(Mutex::new(file)))
}
