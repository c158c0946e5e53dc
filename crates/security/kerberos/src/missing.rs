//! A build without the library: nobody can log in by Kerberos.

use std::convert::Infallible;

use authentication::KerberosContext;

use crate::{Identity, KerberosError};

/// What clients log in to. There is none.
#[derive(Clone, Debug)]
pub struct Acceptor(Infallible);

impl Acceptor {
    /// Fails.
    ///
    /// # Errors
    /// Always [`KerberosError::NotBuiltIn`].
    pub fn new(_: &Identity, _: &[&str]) -> Result<Self, KerberosError> {
        Err(KerberosError::NotBuiltIn)
    }

    /// Never called.
    pub fn context(&self) -> Box<dyn KerberosContext> {
        match self.0 {}
    }
}

/// The client's side of a login. There is none.
#[derive(Debug)]
pub struct Initiator(Infallible);

impl Initiator {
    /// Fails.
    ///
    /// # Errors
    /// Always [`KerberosError::NotBuiltIn`].
    pub fn new(_: &Identity, _: &str, _: &str) -> Result<Self, KerberosError> {
        Err(KerberosError::NotBuiltIn)
    }

    /// Never called.
    ///
    /// # Errors
    /// None.
    pub fn answer(&mut self, _: &[u8]) -> Result<Option<Vec<u8>>, KerberosError> {
        match self.0 {}
    }
}
