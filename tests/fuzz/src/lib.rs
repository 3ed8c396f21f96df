//! Fuzz targets for every parser that anonymous clients can reach. Each target is a function that takes arbitrary bytes. It
//! must neither panic nor take long, and input that the parser accepts must satisfy the target's assertions.
//!
//! `cargo run -p fuzz` mutates the seed inputs at random. `cargo fuzz` runs the same targets, guided by coverage.
//!
//! - `requests`, `resources` and `tokens` have the targets for the REST API.
//! - `proxies`, `replicas`, `reviews` and `dns` have those for proxies, the port of replicas, admission reviews and DNS
//!   queries.
//! - `mutate` changes inputs at random, and `campaign` runs a target for some time and saves an input that makes it fail.

mod campaign;
mod dns;
mod mutate;
mod proxies;
mod replicas;
mod requests;
mod resources;
mod reviews;
mod tokens;

pub use campaign::{Length, run_for};
pub use mutate::{Random, mutated};

/// A parser.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Its name on command lines.
    pub name: &'static str,
    /// Parses any bytes.
    pub run: fn(&[u8]),
    /// Inputs to begin with, which it accepts.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All of them.
pub const TARGETS: &[Target] = &[
    Target { name: "resources", run: resources::submit, seeds: resources::documents },
    Target { name: "names", run: resources::names, seeds: resources::identifiers },
    Target { name: "tokens", run: tokens::validate, seeds: tokens::tokens },
    Target { name: "proxies", run: proxies::discover, seeds: proxies::requests },
    Target { name: "bootstrap", run: proxies::bootstrap, seeds: proxies::bootstrap_requests },
    Target { name: "replicas", run: replicas::ask, seeds: replicas::questions },
    Target { name: "dns", run: dns::ask, seeds: dns::queries },
    Target { name: "requests", run: requests::ask, seeds: requests::requests },
    Target { name: "reviews", run: reviews::review, seeds: reviews::reviews },
];

/// Runs a target by name.
///
/// # Panics
/// When there is none, and when the target finds a fault.
pub fn run(name: &str, data: &[u8]) {
    let target = TARGETS.iter().find(|target| target.name == name);
    (target.unwrap_or_else(|| panic!("no target {name}")).run)(data);
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Longer with the variable `FUZZ_SECONDS`: so many for each target.
    #[test]
    fn no_target_stumbles_over_changed_seeds() {
        let seconds = std::env::var("FUZZ_SECONDS").ok().and_then(|text| text.parse().ok());
        let length = seconds.map_or(Length::Inputs(300), |seconds| Length::Time(Duration::from_secs(seconds)));
        for target in TARGETS {
            let told = run_for(target, length, seconds.unwrap_or(1)).unwrap();
            println!("{}: {told}", target.name);
        }
    }

    #[test]
    fn every_target_takes_its_seeds_and_parts_of_them() {
        for target in TARGETS {
            let seeds = (target.seeds)();
            assert!(!seeds.is_empty(), "{}", target.name);
            for seed in &seeds {
                (target.run)(seed);
                (target.run)(&seed[..seed.len() / 2]);
            }
            (target.run)(&[]);
        }
    }
}
