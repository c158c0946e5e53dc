//! Both sides of a login, by GSSAPI. Its calls read files, and those of a client ask a server for
//! tickets: they belong on threads that may block.

use std::fmt;
use std::sync::Arc;

use authentication::{Accepted, KerberosContext, KerberosNames};
use libgssapi::context::{ClientCtx, CtxFlags, SecurityContext, ServerCtx};
use libgssapi::credential::{Cred, CredUsage};
use libgssapi::error::Error;
use libgssapi::name::Name;
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_HOSTBASED_SERVICE, GSS_NT_USER_NAME};

use crate::credential::credential;
use crate::{Identity, KerberosError};

/// The only security layer that either side takes: none.
const NO_LAYER: u8 = 1;

impl From<Error> for KerberosError {
    fn from(error: Error) -> Self {
        Self::Library(cause(&error))
    }
}

/// The library's text for what went wrong in Kerberos, or else for what went wrong around it.
fn cause(error: &Error) -> String {
    let text = error.to_string();
    // The former stands in parentheses behind the latter, which says little then.
    let cause = text.split_once(" (").and_then(|(_, cause)| cause.trim().strip_suffix(')'));
    cause.filter(|_| error.minor != 0).unwrap_or_else(|| text.trim()).to_owned()
}

/// What clients log in to.
#[derive(Clone)]
pub struct Acceptor {
    credential: Cred,
    names: Arc<KerberosNames>,
}

impl Acceptor {
    /// Finds the key of a server, or any key if no principal is named. `rules` make short names of
    /// clients.
    ///
    /// # Errors
    /// There is no key, or a rule is invalid.
    pub fn new(server: &Identity, rules: &[&str]) -> Result<Self, KerberosError> {
        let names = Arc::new(KerberosNames::new(&realm(), rules.iter().copied())?);
        Ok(Self { credential: credential(server, CredUsage::Accept)?, names })
    }

    /// The server's side of a new login.
    pub fn context(&self) -> Box<dyn KerberosContext> {
        let context = ServerCtx::new(Some(self.credential.clone()));
        Box::new(Accepting { context, names: Arc::clone(&self.names) })
    }
}

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Acceptor").field("names", &self.names).finish_non_exhaustive()
    }
}

/// The realm of this machine; empty if it has none.
fn realm() -> String {
    let full = || {
        let any = Name::new(b"any", Some(GSS_NT_USER_NAME))?;
        text(&any.canonicalize(Some(GSS_MECH_KRB5))?)
    };
    let full = full().unwrap_or_default();
    full.split_once('@').map_or("", |(_, realm)| realm).to_owned()
}

fn text(name: &Name) -> Result<String, Error> {
    Ok(String::from_utf8_lossy(&name.display_name()?).into_owned())
}

struct Accepting {
    context: ServerCtx,
    names: Arc<KerberosNames>,
}

fn told(error: Error) -> String {
    cause(&error)
}

impl KerberosContext for Accepting {
    fn accept(&mut self, token: &[u8]) -> Result<Accepted, String> {
        let token = self.context.step(token, None).map_err(told)?;
        let token = token.map(|token| token.to_vec()).unwrap_or_default();
        Ok(Accepted { token, is_complete: self.context.is_complete() })
    }

    fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, String> {
        Ok(self.context.wrap(false, message).map_err(told)?.to_vec())
    }

    fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, String> {
        Ok(self.context.unwrap(message).map_err(told)?.to_vec())
    }

    fn client(&self) -> Result<String, String> {
        let name = self.context.source_name().and_then(|name| text(&name)).map_err(told)?;
        self.names.short(&name)
    }
}

/// The client's side of a login.
#[derive(Debug)]
pub struct Initiator {
    context: ClientCtx,
    step: Step,
}

#[derive(Debug)]
enum Step {
    Begins,
    /// The server answers with tokens.
    Tokens,
    /// The server offers security layers.
    Offer,
    /// The server says that the login is complete.
    Over,
}

impl Initiator {
    /// A login to a service on a host.
    ///
    /// # Errors
    /// There is neither a ticket nor a key.
    pub fn new(client: &Identity, service: &str, host: &str) -> Result<Self, KerberosError> {
        let credential = credential(client, CredUsage::Initiate)?;
        let server = format!("{service}@{host}");
        let server = Name::new(server.as_bytes(), Some(GSS_NT_HOSTBASED_SERVICE))?;
        let flags = CtxFlags::GSS_C_MUTUAL_FLAG | CtxFlags::GSS_C_INTEG_FLAG;
        let context = ClientCtx::new(Some(credential), server, flags, Some(GSS_MECH_KRB5));
        Ok(Self { context, step: Step::Begins })
    }

    /// Takes a message of the server, the first time an empty one; returns the next message, or
    /// `None` when there is nothing more to say.
    ///
    /// # Errors
    /// The server is not the one it should be, or there is no ticket for it.
    pub fn answer(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, KerberosError> {
        let token = match self.step {
            Step::Begins => None,
            Step::Tokens => Some(message),
            Step::Offer => {
                let offer = self.context.unwrap(message)?;
                if offer.first().is_none_or(|layers| layers & NO_LAYER == 0) {
                    let text =
                        "the server requires a SASL security layer, which Kafka does not support";
                    return Err(KerberosError::Library(text.to_owned()));
                }
                self.step = Step::Over;
                return Ok(Some(self.context.wrap(false, &[NO_LAYER, 0, 0, 0])?.to_vec()));
            }
            Step::Over => return Ok(None),
        };
        let token = self.context.step(token, None)?;
        self.step = if self.context.is_complete() { Step::Offer } else { Step::Tokens };
        Ok(Some(token.map(|token| token.to_vec()).unwrap_or_default()))
    }
}
