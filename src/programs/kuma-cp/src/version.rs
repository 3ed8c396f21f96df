//! The version of the control plane.

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Prints the output of `kuma-cp version`.
pub(crate) fn print(detailed: bool) {
    if detailed {
        println!("Product:       Kuma");
        println!("Version:       {VERSION}");
        println!("Git Tag:       v{VERSION}");
        println!("Git Commit:    unknown");
        println!("Build Date:    unknown");
    } else {
        println!("Kuma: {VERSION}");
    }
}
