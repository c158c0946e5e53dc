//! Connection strings as the Java driver accepts them, and the settings that add to them.

use std::path::PathBuf;
use std::time::Duration;

use connector::{Setting, SettingError, Settings};
use mongodb::options::{
    Acknowledgment, ConnectionString, ServerApi, ServerApiVersion, Tls, TlsOptions,
};

/// Options of the Java driver that only tune it, in lower case.
const HARMLESS_OPTIONS: &[&str] = &[
    "compressors",
    "zlibcompressionlevel",
    "maxlifetimems",
    "waitqueuemultiple",
    "uuidrepresentation",
    "streamtype",
];

/// The URI of MongoDB's source and sink.
pub(crate) const URI: Setting = Setting::string(
    "connection.uri",
    "Connection string, such as mongodb://user:password@host:27017/?authSource=admin or \
     mongodb+srv://user:password@cluster.example.com.",
)
.default("mongodb://localhost:27017")
.importance(connector::Importance::High)
.group("Connection");
pub(crate) const TRUSTSTORE: Setting =
    Setting::string("connection.ssl.truststore", "PEM file with the trusted CA certificates.")
        .default("")
        .group("Connection");
pub(crate) const KEYSTORE: Setting = Setting::string(
    "connection.ssl.keystore",
    "PEM file with the client certificate and its unencrypted key.",
)
.default("")
.group("Connection");
pub(crate) const API_VERSION: Setting =
    Setting::string("server.api.version", "Version of the Stable API to declare.")
        .default("")
        .one_of(&["", "1"])
        .group("Connection");
pub(crate) const API_STRICT: Setting =
    Setting::boolean("server.api.strict", "Whether commands outside the Stable API are errors.")
        .default("false")
        .group("Connection");
pub(crate) const API_DEPRECATION: Setting =
    Setting::boolean("server.api.deprecation.errors", "Whether deprecated commands are errors.")
        .default("false")
        .group("Connection");

pub(crate) const ONLY_PEM: &str =
    "the MongoDB driver reads only unencrypted PEM files; convert the JKS or PKCS#12 store";

/// How to reach a deployment. It has no `Debug`, since it holds a password.
#[derive(Clone)]
pub(crate) struct Uri {
    pub(crate) parsed: ConnectionString,
    /// The hosts as they were written.
    pub(crate) hosts: Vec<String>,
    pub(crate) is_srv: bool,
    /// The time limit of one request, which the Rust driver leaves to its callers.
    pub(crate) socket_timeout: Option<Duration>,
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) certificate_file: Option<PathBuf>,
    pub(crate) server_api: Option<ServerApi>,
}

impl Uri {
    /// Reads the connection settings of MongoDB's source and sink.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let mut uri = Uri::parse(settings, &URI)?;
        uri.read_stores(settings, &TRUSTSTORE, &KEYSTORE)?;
        if !settings.required(&API_VERSION)?.is_empty() {
            let mut api = ServerApi::builder().version(ServerApiVersion::V1).build();
            api.strict = Some(settings.boolean(&API_STRICT)?);
            api.deprecation_errors = Some(settings.boolean(&API_DEPRECATION)?);
            uri.server_api = Some(api);
        }
        Ok(uri)
    }

    pub(crate) fn parse(settings: &Settings, setting: &Setting) -> Result<Self, SettingError> {
        let invalid = |reason: String| SettingError::new(setting.name, reason);
        let text = settings.required(setting)?.trim();
        let (scheme, rest) = text
            .split_once("://")
            .filter(|(scheme, _)| matches!(*scheme, "mongodb" | "mongodb+srv"))
            .ok_or_else(|| invalid("must start with mongodb:// or mongodb+srv://".to_owned()))?;
        let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = location.split_once('/').unwrap_or((location, ""));
        let (options, socket_timeout) = translate_options(query).map_err(invalid)?;
        let parsed = ConnectionString::parse(format!("{scheme}://{authority}/{database}{options}"));
        let parsed = parsed.map_err(|error| {
            // The driver quotes what it cannot parse, which may be part of the password.
            let escaped = text.matches('@').count() == usize::from(authority.contains('@'));
            invalid(if escaped {
                error.kind.to_string()
            } else {
                "is invalid; percent-encode the user name and the password".to_owned()
            })
        })?;
        let acknowledgment = parsed.write_concern.as_ref().and_then(|concern| concern.w.as_ref());
        if acknowledgment == Some(&Acknowledgment::Nodes(0)) {
            return Err(invalid("has w=0, which can lose records; use w=1 or w=majority".into()));
        }
        let hosts = authority.rsplit('@').next().unwrap_or_default();
        Ok(Uri {
            parsed,
            hosts: hosts.split(',').map(str::to_owned).collect(),
            is_srv: scheme == "mongodb+srv",
            socket_timeout,
            ca_file: None,
            certificate_file: None,
            server_api: None,
        })
    }

    /// Reads the settings that name a truststore and a keystore.
    pub(crate) fn read_stores(
        &mut self,
        settings: &Settings,
        truststore: &Setting,
        keystore: &Setting,
    ) -> Result<(), SettingError> {
        let path = |setting: &Setting| {
            let path = settings.required(setting)?.trim();
            if [".jks", ".p12", ".pfx"].iter().any(|ending| path.ends_with(ending)) {
                Err(SettingError::new(setting.name, format!("is not PEM: {ONLY_PEM}")))
            } else {
                Ok((!path.is_empty()).then(|| PathBuf::from(path)))
            }
        };
        (self.ca_file, self.certificate_file) = (path(truststore)?, path(keystore)?);
        Ok(())
    }

    /// Enables TLS unless the connection string decides.
    pub(crate) fn default_to_tls(&mut self) {
        self.parsed.tls.get_or_insert_with(|| Tls::Enabled(TlsOptions::default()));
    }
}

/// Returns the query for the Rust driver, and the value of `socketTimeoutMS`.
fn translate_options(query: &str) -> Result<(String, Option<Duration>), String> {
    let mut translated = String::new();
    let mut socket_timeout = None;
    for option in query.split(['&', ';']).filter(|option| !option.is_empty()) {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        let kept = match name.to_ascii_lowercase().as_str() {
            name if HARMLESS_OPTIONS.contains(&name) => continue,
            "authmechanism" if matches!(value, "" | "DEFAULT") => continue,
            "safe" if value == "true" => continue,
            "tlsallowinvalidhostnames" | "sslinvalidhostnameallowed" => match value {
                "false" => continue,
                _ => return Err(format!("has {name}, which is not supported")),
            },
            "sockettimeoutms" => {
                let ms: u64 = value.parse().map_err(|_| format!("has an invalid {name}"))?;
                socket_timeout = (ms > 0).then(|| Duration::from_millis(ms));
                continue;
            }
            "wtimeout" => format!("wtimeoutMS={value}"),
            _ => option.to_owned(),
        };
        translated.push(if translated.is_empty() { '?' } else { '&' });
        translated.push_str(&kept);
    }
    Ok((translated, socket_timeout))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Uri, SettingError> {
        Uri::read(&crate::settings(&[("connection.uri", text)]))
    }

    #[test]
    fn options_of_the_java_driver_are_accepted() {
        let text = "mongodb://me:p%40@a,b:27018/shop?tls=true&w=majority&socketTimeoutMS=5&\
                    compressors=zstd&authMechanism=SCRAM-SHA-1";
        let uri = read(text).expect("valid");
        assert_eq!(uri.hosts, ["a", "b:27018"]);
        assert_eq!(uri.socket_timeout, Some(Duration::from_millis(5)));
        assert_eq!(uri.parsed.credential.expect("given").password.as_deref(), Some("p@"));
        assert!(read("mongodb+srv://cluster.example.com?retryWrites=true").expect("valid").is_srv);
        assert!(read("mongodb://a/?authMechanism=MONGODB-X509&tlsCertificateKeyFile=f").is_ok());
    }

    #[test]
    fn invalid_strings_are_rejected_without_their_password() {
        for text in [
            "http://a",
            "mongodb://a/?w=0",
            "mongodb://a:b,c:d",
            "mongodb://a/?colour=red",
            "mongodb://me:hunter/2@a",
            "mongodb://me:hunter?2@a",
        ] {
            let error = read(text).err().expect(text);
            assert!(!error.to_string().contains("hunter"), "{error}");
        }
    }
}
