//! Logins by Kerberos, through the library of the system (MIT's).
//!
//! Only a build with the feature `library` has them; in others nobody gets an [`Acceptor`] or an
//! [`Initiator`].

#[cfg(feature = "library")]
mod credential;
mod identity;
#[cfg(feature = "library")]
mod library;
#[cfg(not(feature = "library"))]
mod missing;

use authentication::InvalidRule;

pub use identity::Identity;
#[cfg(feature = "library")]
pub use library::{Acceptor, Initiator};
#[cfg(not(feature = "library"))]
pub use missing::{Acceptor, Initiator};

/// Kerberos cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KerberosError {
    /// The feature is missing.
    #[error(
        "this build of Ottla does not include Kerberos (GSSAPI): choose another SASL mechanism, \
         or build with `cargo build --release --features kerberos`"
    )]
    NotBuiltIn,
    /// A rule for short names cannot be read.
    #[error("sasl.kerberos.principal.to.local.rules: {0}")]
    Rule(#[from] InvalidRule),
    /// A client got no ticket with its keys.
    #[error(
        "Kerberos: cannot obtain a ticket with keytab {keytab} (`klist -k` lists its keys): {why}"
    )]
    Keys { keytab: String, why: String },
    /// The library has no key or no ticket.
    #[error("Kerberos: {0}")]
    Library(String),
}

#[cfg(all(test, not(feature = "library")))]
mod tests {
    use super::*;

    #[test]
    fn a_build_without_the_library_says_so() {
        let refused =
            Acceptor::new(&Identity::default(), &["DEFAULT"]).err().map(|error| error.to_string());
        assert!(refused.is_some_and(|text| text.contains("--features kerberos")));
        assert_eq!(
            Initiator::new(&Identity::default(), "kafka", "host").err(),
            Some(KerberosError::NotBuiltIn)
        );
    }
}
