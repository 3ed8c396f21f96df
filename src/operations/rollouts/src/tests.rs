//! From reports of proxies to the verdict on a stage. `tests/fleet` runs whole rollouts with real Envoys.

mod calls;
mod progress;
mod selection;
