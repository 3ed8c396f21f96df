//! What a global control plane and its zones ask each other.

pub(crate) mod admin;
pub(crate) mod ask_zone;
pub(crate) mod propagation;
pub(crate) mod response_size;
pub mod zone_answers;
pub mod zone_query;
pub mod zone_question;
pub(crate) mod zone_vitals;
