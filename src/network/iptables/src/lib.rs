//! Redirects the traffic of a workload to its proxy with iptables. It computes the rules from the settings of transparent
//! proxying, and installs or removes them.
//!
//! - `rules` generates the rules in the format of `iptables-restore`, and `exclusions` decides which traffic they skip.
//! - `machine` reads the facts about the network namespace that the rules depend on.
//! - `installation` installs the rules. `removal` removes or replaces them, and keeps the rules of other programs.
//! - `instances` redirects the calls to the addresses of instances.
//! - `guard` keeps the protected traffic closed while another program has deleted the rules.
//! - `nftables` writes the tables of these two.
//! - `reply_route` sets up the routing that `preserveSourceAddress` needs.
//! - `programs` finds and runs the iptables programs.

mod exclusions;
mod guard;
mod installation;
mod instances;
mod machine;
mod nftables;
mod programs;
mod removal;
mod reply_route;
mod rules;

pub use exclusions::{BadExclusion, BadRange, Family};
pub use guard::RuleGuard;
pub use installation::{MachineRules, remove_passthrough_address};
pub use instances::{InstanceCalls, InstanceRedirection};
pub use machine::{has_ipv6, name_servers};
pub use nftables::NetfilterSocket;
pub use programs::{Programs, ProgramsError, ProgramsOfFamilies, find};
pub use removal::{KernelRules, is_own, remove, without_own};
pub use reply_route::find_ip;
pub use rules::{CONTAINER_DNS_PORT, DeclaredTraffic, Machine, SOURCE_PORTS, rules};
