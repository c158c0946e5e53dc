//! `ottla start --secure`: a node that strangers may reach. It makes what TLS and logins need, and
//! keeps it in the first log directory, where Apache Kafka passes over such files.

mod admin;
mod authority;
mod cluster_file;
mod preflight;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster_file::ClusterFile;
use config::endpoint::parse_host_port;
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, Files, Task};
use node::{StartError, refusals};
use preflight::Directory;

use crate::launch::start::{StartArguments, read};

/// What other nodes need.
pub(crate) const CLUSTER_FILE: &str = "node.properties";
/// The key of this node, with its certificate.
const KEY_FILE: &str = "node.pem";
/// The settings of a client that may do everything.
const CLIENT_FILE: &str = "client.properties";

/// The listener for clients and brokers.
const LISTENER: &str = "SASL_SSL";
/// The name by which nodes log in to each other.
const NODE: &str = "node";
/// How often the age of the certificate is checked. A clock that was corrected changes it too.
const RENEWAL: Duration = Duration::from_mins(1);

/// The files of a secure node.
#[derive(Debug)]
pub(crate) struct Secure {
    folder: PathBuf,
    cluster: ClusterFile,
    /// The names in this node's certificate.
    names: Vec<String>,
}

/// The choice of a secure node. One that joins a cluster brings the file of that.
#[derive(Debug)]
pub(crate) struct Chosen(Option<ClusterFile>);

/// Tells whether a node is to be secure: because of its arguments, or because its log directory
/// belongs to one that was. Without the latter, everybody on the machine could read the data after
/// a start that forgot the flag. If the node to join is a file, `join` becomes the address in it.
///
/// # Errors
/// The file cannot be read, or the environment has a configuration of its own.
pub(crate) fn choose(
    arguments: &StartArguments,
    settings: &StaticConfig,
    join: &mut Option<String>,
) -> Result<Option<Chosen>, StartError> {
    let mut invitation = None;
    if let Some(path) = join.as_deref().filter(|path| Path::new(path).is_file()) {
        let file = ClusterFile::parse(path, &read(Path::new(path))?)?;
        if file.bootstrap.is_empty() {
            return Err(StartError::Unsupported(format!(
                "{path} has no bootstrap.servers yet: copy it again once the first node has started"
            )));
        }
        *join = Some(file.bootstrap.clone());
        invitation = Some(file);
    }
    if arguments.file.is_some() {
        return Ok(None);
    }
    let was_secure = || {
        let path = folder(settings).map(|folder| folder.join(CLUSTER_FILE));
        path.is_some_and(|path| Files::os().exists(path).unwrap_or(false))
    };
    if !arguments.secure && invitation.is_none() && !was_secure() {
        return Ok(None);
    }
    if settings.origin("process.roles") != Some(&Origin::BuiltIn) {
        return Err(StartError::Unsupported(
            "--secure cannot be used when process.roles is set: configure TLS and SASL in the \
             same place, or unset it"
                .to_owned(),
        ));
    }
    if arguments.secure && join.is_some() && invitation.is_none() && !was_secure() {
        return Err(StartError::Unsupported(format!(
            "to join a secure cluster, copy {CLUSTER_FILE} from the data directory of one of its \
             nodes, and use --join {CLUSTER_FILE}"
        )));
    }
    Ok(Some(Chosen(invitation)))
}

fn folder(settings: &StaticConfig) -> Option<PathBuf> {
    let dirs = settings.get("log.dirs").or_else(|| settings.get("log.dir"))?;
    dirs.split(',').map(str::trim).find(|dir| !dir.is_empty()).map(PathBuf::from)
}

/// Reads the `node.properties` of a log directory, if it has one.
fn stored(files: &Files, folder: &Path) -> Result<Option<ClusterFile>, StartError> {
    let path = folder.join(CLUSTER_FILE);
    match files.read(&path) {
        Ok(content) => ClusterFile::parse(&path.to_string_lossy(), &content).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(failed(&path, source)),
    }
}

/// Adds to the settings of a secure node what its start would add, and writes nothing.
///
/// # Errors
/// Its `node.properties` cannot be read, or the node would not start with it.
pub(crate) fn inspect(files: &Files, settings: &mut StaticConfig) -> Result<(), StartError> {
    let folder = folder(settings).unwrap_or_default();
    if let Some(cluster) = stored(files, &folder)? {
        let secure = Secure { folder, cluster, names: Vec::new() };
        secure.preflight(files, settings, Some(&secure.cluster), None)?;
        secure.complete(settings);
    }
    Ok(())
}

fn no_certificate(error: rcgen::Error) -> StartError {
    StartError::Unsupported(format!("cannot create a certificate: {error}"))
}

impl Secure {
    /// Makes the files that are missing, and adds what they say to the settings.
    ///
    /// # Errors
    /// A file cannot be read or written, or the node would not start.
    pub(crate) async fn prepare(
        env: &Env,
        settings: &mut StaticConfig,
        Chosen(joined): Chosen,
    ) -> Result<Self, StartError> {
        let folder = folder(settings).unwrap_or_default();
        let known = stored(env.files(), &folder)?;
        let cluster = match joined.as_ref().or(known.as_ref()) {
            Some(cluster) => cluster.clone(),
            None => ClusterFile::new(env)?,
        };
        let secure = Self { names: names(env, settings).await, folder, cluster };
        // Once node.properties is written, every later start is a secure one.
        secure.preflight(env.files(), settings, known.as_ref(), joined.as_ref())?;
        secure.complete(settings);
        refusals::check(&ServerConfig::new(settings.clone())?)?;
        env.files()
            .create_dir_all(&secure.folder)
            .map_err(|error| failed(&secure.folder, error))?;
        secure.write(env, CLUSTER_FILE, &secure.cluster.to_text())?;
        secure.renew(env)?;
        Ok(secure)
    }

    fn preflight(
        &self,
        files: &Files,
        settings: &StaticConfig,
        stored: Option<&ClusterFile>,
        joined: Option<&ClusterFile>,
    ) -> Result<(), StartError> {
        let metadata = settings.get("metadata.log.dir").map_or(&*self.folder, Path::new);
        Directory { path: &self.folder, metadata, stored, joined }.check(files)
    }

    /// Writes a file for its owner only, unless it says the same already.
    fn write(&self, env: &Env, name: &str, text: &str) -> Result<(), StartError> {
        let path = self.folder.join(name);
        let is_same = env.files().read(&path).is_ok_and(|content| content == text.as_bytes());
        if is_same {
            return Ok(());
        }
        env.files().write_secret(&path, text.as_bytes()).map_err(|source| failed(&path, source))
    }

    /// Makes a new certificate if there is none, the node has other names, or it will end.
    fn renew(&self, env: &Env) -> Result<(), StartError> {
        let now_ms = env.clock().wall_ms();
        let known = env.files().read(self.folder.join(KEY_FILE)).unwrap_or_default();
        if authority::is_good(&String::from_utf8_lossy(&known), &self.names, now_ms) {
            return Ok(());
        }
        let made = self.cluster.authority.issue(&self.names, now_ms).map_err(no_certificate)?;
        self.write(env, KEY_FILE, &made)
    }

    /// Renews the certificate while the node runs; its listeners read the file again by themselves.
    pub(crate) fn keep_renewed(self, env: &Env) -> Task<()> {
        let of_task = env.clone();
        env.spawn("certificate", async move {
            loop {
                of_task.sleep(RENEWAL).await;
                if let Err(error) = self.renew(&of_task) {
                    tracing::error!("cannot renew this node's certificate: {error}");
                }
            }
        })
    }

    /// Adds keys and logins to the settings, where nothing else was said.
    fn complete(&self, settings: &mut StaticConfig) {
        let password = &self.cluster.password.0;
        let login = format!(
            "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{NODE}\" \
             password=\"{password}\" user_{NODE}=\"{password}\";"
        );
        let key = self.folder.join(KEY_FILE).to_string_lossy().into_owned();
        for (name, value) in [
            ("ssl.keystore.location", key.as_str()),
            ("ssl.truststore.certificates", &self.cluster.authority.certificate),
            ("listener.name.sasl_ssl.plain.sasl.jaas.config", &login),
            ("listener.name.controller.plain.sasl.jaas.config", &login),
        ] {
            if settings.get(name).is_none() {
                settings.set(name, value, Origin::BuiltIn);
            }
        }
    }
}

fn failed(path: &Path, source: io::Error) -> StartError {
    StartError::File { path: path.display().to_string(), source }
}

/// The names by which clients reach this node: those in its settings, its own, and this machine's
/// for itself.
async fn names(env: &Env, settings: &StaticConfig) -> Vec<String> {
    let mut names = Vec::new();
    for setting in ["advertised.listeners", "listeners"] {
        let listeners = settings.get(setting).into_iter().flat_map(|text| text.split(','));
        let addresses = listeners.filter_map(|it| parse_host_port(it.trim().split_once("://")?.1));
        names.extend(addresses.map(|address| address.host));
    }
    names.push(env.network().own_name().await);
    names.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    let mut seen = Vec::new();
    for name in names {
        if !matches!(name.as_str(), "" | "0.0.0.0" | "::") && !seen.contains(&name) {
            seen.push(name);
        }
    }
    seen
}
