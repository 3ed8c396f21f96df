//! Makes Rust of the protocols in `proto/`.

use std::error::Error;
use std::path::Path;

use protox::Compiler;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=proto");
    let link = protox::compile(["zone_link.proto"], ["proto"])?;
    tonic_prost_build::configure()
        .codec_path("crate::bounded::BoundedCodec")
        .bytes(".kuma.zones.v1.Answer")
        .compile_fds(link)?;
    kds()?;
    resources()
}

fn kds() -> Result<(), Box<dyn Error>> {
    let mut compiler = Compiler::new(["proto"])?;
    compiler.include_imports(true).open_file("kds.proto")?;
    tonic_prost_build::configure()
        .codec_path("crate::bounded::BoundedCodec")
        .compile_well_known_types(true)
        .extern_path(".google.protobuf", "::envoy_types::pb::google::protobuf")
        .btree_map(".kuma")
        .bytes(".kuma.mesh.v1alpha1.DeltaDiscoveryResponse.resources")
        .compile_fds(compiler.file_descriptor_set())?;
    Ok(())
}

/// Specs are read and written by their descriptors, without types of their own.
fn resources() -> Result<(), Box<dyn Error>> {
    let mut compiler = Compiler::new(["proto"])?;
    compiler.include_imports(true).open_files(["mesh_resources.proto", "system_resources.proto"])?;
    let out = std::env::var("OUT_DIR")?;
    std::fs::write(Path::new(&out).join("resources.bin"), compiler.encode_file_descriptor_set())?;
    Ok(())
}
