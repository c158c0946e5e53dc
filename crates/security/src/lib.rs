//! Who may do what, and how users prove who they are.
//!
//! Rules only: everything they depend on (the ACLs of an image, the time, random numbers) is an
//! argument.

mod authorizer;
mod bearer;
mod delegation;
mod jaas;
mod kerberos;
mod kerberos_names;
mod plain;
mod principal;
pub mod quota;
mod resource;
mod rules;
mod sasl;
mod scram;

pub use authorizer::{Asked, Authorizer, Decision};
pub use bearer::{
    BadToken, InvalidKeys, NotValid, TokenKeys, TokenRules, UnsecuredLogin, UnsecuredRules,
    is_token_extension, token_expiry_ms,
};
pub use delegation::TokenSecrets;
pub use jaas::{JaasError, LoginModule};
pub use kerberos::{Accepted, KerberosContext};
pub use kerberos_names::{InvalidRule, KerberosNames};
pub use principal::{InvalidPrincipal, Principal};
pub use resource::{Operation, Resource};
pub use rules::AclRules;
pub use sasl::{
    Login, Mechanism, Proven, SaslAnswer, SaslClient, SaslError, SaslServer, UnknownMechanism,
    Users,
};
pub use scram::{ITERATIONS_MIN, ScramHash};
