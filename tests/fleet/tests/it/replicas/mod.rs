//! Replicas that move, lag, or have a bad disk.

mod moved;
mod unhealthy;
