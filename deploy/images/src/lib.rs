//! Builds the project's container images without a container engine. Each image is one file in the format of `docker save`,
//! which `ctr` and `skopeo` also read. The build is reproducible: the same input files give the same image.
//!
//! - `catalog` lists the images and their contents.
//! - `binaries` finds the shared libraries that a program needs, and strips its debug information.
//! - `files` collects the files of an image from this machine.
//! - `archive` writes the image file.

mod archive;
mod binaries;
mod catalog;
mod files;

pub use archive::{Image, write};
pub use catalog::{Catalog, IMAGES};
pub use files::{Files, find_program};
