//! Generates `descriptors/envoy.bin`:
//! `cargo run -p xds --example descriptors -- <envoy-types>/types.bin <Envoy binary> descriptors/envoy.bin`.
//!
//! `envoy-types` lacks some types that Envoy accepts, such as `TypedStruct`, so the descriptors that are compiled into Envoy
//! take precedence. This works on encoded messages, to keep the options that define constraints.

use std::collections::BTreeMap;

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

/// `FileDescriptorSet.file`.
const FILE: u32 = 1;
/// Fields of `FileDescriptorProto`.
const NAME: u32 = 1;
const DEPENDENCY: u32 = 3;
const COMMENTS: u32 = 9;

/// Messages of these files are decoded into the structs of `envoy-types`, which would silently drop a newer field.
const DECODED: [&str; 6] = [
    "envoy/config/",
    "envoy/type/",
    "envoy/extensions/filters/network/http_connection_manager/",
    "envoy/extensions/filters/network/tcp_proxy/",
    "envoy/extensions/transport_sockets/tls/v3/",
    "envoy/extensions/upstreams/http/v3/",
];
/// The files that define extensions.
const EXTENSIONS: [&str; 3] = ["envoy/extensions/", "xds/type/", "udpa/type/"];

/// Encoded `FileDescriptorProto`s by name.
type Files<'a> = BTreeMap<&'a str, &'a [u8]>;

/// The number, all bytes and the payload of each field. Only varints and length-delimited fields are supported.
fn fields(mut rest: &[u8]) -> impl Iterator<Item = (u32, &[u8], &[u8])> {
    std::iter::from_fn(move || {
        let start = rest;
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let len = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
        let payload = if wire_type == WireType::LengthDelimited { rest.get(..len)? } else { &[] };
        rest = &rest[payload.len()..];
        Some((number, &start[..start.len() - rest.len()], payload))
    })
}

fn texts(file: &[u8], field: u32) -> impl Iterator<Item = &str> {
    fields(file).filter(move |(number, ..)| *number == field).filter_map(|(.., text)| str::from_utf8(text).ok())
}

fn named(file: &[u8]) -> Option<(&str, &[u8])> {
    Some((texts(file, NAME).next()?, file))
}

/// The descriptors in a C++ program. Each starts with its name and package, and ends with its syntax.
fn compiled_into(program: &[u8]) -> Files<'_> {
    const END: &[u8] = b"\x62\x06proto3";
    let file_at = |at: usize| {
        let rest = &program[memchr::memrchr(b'\n', &program[..at])?..];
        named(&rest[..memchr::memmem::find(rest, END)? + END.len()])
    };
    memchr::memmem::find_iter(program, b".proto\x12").filter_map(file_at).collect()
}

/// Moves a file to the output, after its dependencies and without comments.
fn write(name: &str, files: &mut Files<'_>, output: &mut Vec<u8>) {
    let Some(file) = files.remove(name) else { return };
    texts(file, DEPENDENCY).for_each(|dependency| write(dependency, files, output));
    let kept: Vec<u8> =
        fields(file).filter(|(number, ..)| *number != COMMENTS).flat_map(|field| field.1).copied().collect();
    encode_key(FILE, WireType::LengthDelimited, output);
    encode_varint(kept.len() as u64, output);
    output.extend(kept);
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    let [types, envoy, to] = &arguments[..] else { return Err("usage: descriptors TYPES ENVOY TO".into()) };
    let types = std::fs::read(types)?;
    let envoy = std::fs::read(envoy)?;
    let is_in = |prefixes: &[&str], name: &str| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let mut files: Files<'_> = fields(&types).filter_map(|(.., file)| named(file)).collect();
    let compiled = compiled_into(&envoy);
    // Builds for other platforms have other extensions. Any other file that Envoy lacks is unused or was renamed.
    let is_current = |name: &&str| compiled.contains_key(name) || is_in(&EXTENSIONS, name);
    let mut wanted: Vec<_> = files.keys().copied().filter(is_current).collect();
    for (name, file) in compiled {
        if !files.contains_key(name) || (name.starts_with("envoy/") && !is_in(&DECODED, name)) {
            files.insert(name, file);
        }
        wanted.extend(is_in(&EXTENSIONS, name).then_some(name));
    }
    let mut output = Vec::new();
    wanted.into_iter().for_each(|name| write(name, &mut files, &mut output));
    prost_reflect::DescriptorPool::decode(&output[..])?;
    Ok(std::fs::write(to, output)?)
}
