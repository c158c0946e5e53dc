//! Authentication for clients and servers: SASL mechanisms, JAAS lines and principal mapping rules.
//!
//! There is no I/O here: the time, random numbers and stored credentials are arguments.

mod bearer;
mod jaas;
mod kerberos;
mod kerberos_names;
mod plain;
mod replacement;
mod sasl;
mod scram;

pub use bearer::{
    BadToken, ClaimedGroups, Claims, InvalidKeys, NotValid, TokenKeys, TokenRules, UnsecuredLogin,
    UnsecuredRules, is_token_extension, token_expiry_ms,
};
pub use jaas::{JaasError, LoginModule};
pub use kerberos::{Accepted, KerberosContext};
pub use kerberos_names::{InvalidRule, KerberosNames};
pub use plain::PlainMessage;
pub use replacement::Replacement;
pub use sasl::{
    Login, Mechanism, Proven, SaslAnswer, SaslClient, SaslError, SaslServer, UnknownMechanism,
    Users,
};
pub use scram::{ITERATIONS_MIN, ScramCredential, ScramHash};
