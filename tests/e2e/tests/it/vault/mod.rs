//! Mesh CAs that a real Vault signs. The tests run the commands of the manual.

mod kubernetes;
mod lifecycle;
mod logins;
mod server;
mod zones;
