//! The client's side.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;

use env::{Files, Socket, SocketReader, SocketWriter};
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ClientConnection};

use crate::session::Session;
use crate::settings::{Fingerprint, Settings, TlsError, unusable};
use crate::verifier::ServerVerifier;

/// Makes the client's side of TLS on new connections. It reads the files with the first one, and
/// again when they have changed. Clones share what was read.
#[derive(Clone, Debug)]
pub struct Connector {
    settings: Settings,
    newest: Arc<Mutex<Option<Newest>>>,
}

type Newest = (Fingerprint, Arc<ClientConfig>);

impl Connector {
    /// With these settings.
    pub fn new(settings: Settings) -> Self {
        Self { settings, newest: Arc::default() }
    }

    /// With these settings, whose files are read at once, so that errors are reported early.
    ///
    /// # Errors
    /// They cannot be used.
    pub fn checked(files: &Files, settings: Settings) -> Result<Self, TlsError> {
        let connector = Self::new(settings);
        connector.config(files)?;
        Ok(connector)
    }

    /// The same with the settings that `get` knows.
    #[must_use]
    pub fn with(&self, get: impl Fn(&str) -> Option<String>) -> Self {
        let new = Settings::new(get);
        if new == Settings::default() { self.clone() } else { Self::new(self.settings.with(new)) }
    }

    fn config(&self, files: &Files) -> Result<Arc<ClientConfig>, TlsError> {
        let mut newest = self.newest.lock();
        let fingerprint = self.settings.fingerprint(files);
        let old = match newest.take() {
            Some((known, config)) if known == fingerprint => {
                *newest = Some((known, Arc::clone(&config)));
                return Ok(config);
            }
            other => other.map(|(_, config)| config),
        };
        let config = match (client_config(files, &self.settings), old) {
            (Ok(config), _) => config,
            (Err(error), Some(old)) => {
                tracing::warn!(
                    "the certificates were not reloaded, the previous ones stay in use: {error}"
                );
                old
            }
            (Err(error), None) => return Err(error),
        };
        *newest = Some((fingerprint, Arc::clone(&config)));
        Ok(config)
    }

    /// It is the same for connectors with the same settings, until a file that they name changes.
    #[must_use]
    pub fn fingerprint(&self, files: &Files) -> Fingerprint {
        self.settings.fingerprint(files)
    }

    pub(crate) fn begin(&self, files: &Files, host: &str) -> io::Result<ClientConnection> {
        let config = self.config(files);
        let config = config.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        ClientConnection::new(config, name).map_err(io::Error::other)
    }

    /// Puts TLS on a connection to a host.
    ///
    /// # Errors
    /// The settings cannot be used, or the server cannot be trusted.
    pub async fn connect(
        &self,
        files: &Files,
        socket: Socket,
        host: &str,
    ) -> io::Result<(SocketReader, SocketWriter)> {
        self.connect_split(files, socket.split(), host).await
    }

    /// As [`Connector::connect`], on a connection that was used before, such as a proxy's tunnel.
    ///
    /// # Errors
    /// As [`Connector::connect`].
    pub async fn connect_split(
        &self,
        files: &Files,
        halves: (SocketReader, SocketWriter),
        host: &str,
    ) -> io::Result<(SocketReader, SocketWriter)> {
        let mut session = Session::new(self.begin(files, host)?.into(), halves, None);
        poll_fn(|cx| session.poll_handshake(cx)).await?;
        let (reader, writer, _) = session.split();
        Ok((reader, writer))
    }
}

/// Reads the settings of a client, for libraries that make TLS on a connection themselves.
///
/// # Errors
/// The settings cannot be used.
pub fn client_config(files: &Files, settings: &Settings) -> Result<Arc<ClientConfig>, TlsError> {
    client_config_with_aliases(files, settings, &[])
}

/// As [`client_config`], for a library that resolves host names itself and then verifies only the
/// IP address. A certificate for one of `aliases` is accepted too.
///
/// # Errors
/// The settings cannot be used.
pub fn client_config_with_aliases(
    files: &Files,
    settings: &Settings,
    aliases: &[String],
) -> Result<Arc<ClientConfig>, TlsError> {
    let provider = settings.provider()?;
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
    let builder = builder.with_protocol_versions(&settings.versions()?).map_err(unusable)?;
    let mut verifier = ServerVerifier::new(settings.truststore(files)?, &provider, settings);
    verifier.aliases = aliases.iter().filter_map(|name| name.clone().try_into().ok()).collect();
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let config = match settings.identity(files)? {
        Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
        None => builder.with_no_client_auth(),
    };
    Ok(Arc::new(config))
}
