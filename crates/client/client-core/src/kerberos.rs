//! The client side of Kerberos (GSSAPI) authentication.

use ::kerberos::{Identity, Initiator, KerberosError};
use authentication::LoginModule;
use env::Env;

/// The client's Kerberos identity, and the service that it authenticates to.
#[derive(Debug)]
pub(crate) struct KerberosLogin {
    client: Identity,
    service: String,
}

/// The state of the handshake, and the next message to send.
type Step = Result<(Initiator, Option<Vec<u8>>), KerberosError>;

impl KerberosLogin {
    /// Reads the line of `Krb5LoginModule`; `service` is `sasl.kerberos.service.name`.
    ///
    /// # Errors
    /// A required setting is missing.
    pub(crate) fn new(module: &LoginModule, service: Option<String>) -> Result<Self, String> {
        let own = module.option("serviceName").map(str::to_owned);
        let service = own.or(service).filter(|service| !service.is_empty());
        let service = service.ok_or("sasl.kerberos.service.name is not set")?;
        Ok(Self { client: Identity::new(module), service })
    }

    /// Starts to authenticate to a server at `host:port`; returns the first message as well.
    pub(crate) async fn begin(&self, env: &Env, address: &str) -> Step {
        let (client, service) = (self.client.clone(), self.service.clone());
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_matches(['[', ']']).to_owned();
        // The library blocks while it requests tickets from the KDC.
        let beginning = env.blocking(move || {
            let mut initiator = Initiator::new(&client, &service, &host)?;
            let message = initiator.answer(&[])?;
            Ok((initiator, message))
        });
        beginning.await
    }

    /// Continues the handshake with a message from the server.
    pub(crate) async fn go_on(env: &Env, mut initiator: Initiator, message: Vec<u8>) -> Step {
        let answering = env.blocking(move || {
            let message = initiator.answer(&message)?;
            Ok((initiator, message))
        });
        answering.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_needs_a_service() {
        let login = |line: &str, service: Option<&str>| {
            let module = LoginModule::parse(line).expect("a module");
            KerberosLogin::new(&module, service.map(str::to_owned))
        };
        let kafka = login("K required useTicketCache=true;", Some("kafka")).expect("a login");
        assert_eq!((kafka.client, &*kafka.service), (Identity::default(), "kafka"));
        let own = login("K required serviceName=\"own\" principal=\"a@B\";", Some("kafka"));
        let own = own.expect("a login");
        assert_eq!((own.client.principal.as_deref(), &*own.service), (Some("a@B"), "own"));
        let error = login("K required;", Some("")).expect_err("no service");
        assert_eq!(error, "sasl.kerberos.service.name is not set");
    }
}
