//! All that differs between operating systems.
//!
//! `linux` and `portable` have the same functions. macOS gets `portable`, and so does Linux with the
//! feature of that name, so that tests can run it.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
mod portable;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) use linux::{
    cores, crashes, executable, files, gauge, memory, network, process, random, scheduling, usage,
};
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub(crate) use portable::{
    cores, crashes, executable, files, gauge, memory, network, process, random, scheduling, usage,
};

/// The system's PEM bundle of public certificate authorities.
pub const SYSTEM_CA_FILE: &str = if cfg!(target_os = "macos") {
    "/etc/ssl/cert.pem"
} else {
    "/etc/ssl/certs/ca-certificates.crt"
};

#[cfg(test)]
pub(crate) const IS_PORTABLE: bool = cfg!(any(not(target_os = "linux"), feature = "portable"));
