//! Settings of `swim agent`: flags, the environment, the configuration file, and their checks.

#[cfg(feature = "catalog")]
pub(crate) mod catalog;
pub(crate) mod check;
pub(crate) mod choices;
pub(crate) mod environment;
pub(crate) mod file;
#[cfg(feature = "fuzz")]
pub(crate) mod fuzz;
pub(crate) mod keyring;
pub(crate) mod secret_file;
mod serf;
pub(crate) mod settings;
pub(crate) mod size;
pub(crate) mod tls;
#[cfg(feature = "quic")]
pub(crate) mod tls_check;
pub(crate) mod validation;
pub(crate) mod value;
