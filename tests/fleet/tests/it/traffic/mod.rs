//! `kumactl check` says that calls fail, where and why, and stays quiet when they work.

mod causes;
mod observe;
mod zones;
