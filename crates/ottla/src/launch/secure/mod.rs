//! `ottla start --secure`: a node that strangers may reach. It makes what TLS and logins need, and
//! keeps it in the first log directory, where Apache Kafka passes over such files.

mod admin;
mod authority;
mod choice;
mod client_file;
mod cluster_file;
pub(crate) mod guard;
mod leftovers;
mod preflight;
pub(crate) mod rotation;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cluster_file::ClusterFile;
use cluster_identity::Keys;
use config::endpoint::parse_host_port;
use config::{CurrentKeys, NodeKeys, Origin, ServerConfig, StaticConfig};
use env::{Env, Files, Task};
use node::{BrokerView, Node, StartError, refusals};
use parking_lot::Mutex;
use preflight::Directory;

pub(crate) use self::choice::{Chosen, choose, choose_in_container};
pub(crate) use self::leftovers::Leftovers;

/// What other nodes need.
pub(crate) const CLUSTER_FILE: &str = "node.properties";
/// The key of this node, with its certificate.
const KEY_FILE: &str = "node.pem";
/// The certificates of the trusted CAs: two during a rotation.
const CA_FILE: &str = "cluster-ca.pem";
/// The settings of a client that may do everything.
const CLIENT_FILE: &str = "client.properties";

/// The listener for clients and brokers.
const LISTENER: &str = "SASL_SSL";
/// The name by which nodes log in to each other.
const NODE: &str = NodeKeys::USER;
/// The settings with the nodes' password.
const LOGINS: [&str; 2] = [
    "listener.name.sasl_ssl.plain.sasl.jaas.config",
    "listener.name.controller.plain.sasl.jaas.config",
];
const KEYSTORE: &str = "ssl.keystore.location";
const TRUSTED: &str = "ssl.truststore.certificates";
/// How often the age of the certificate is checked. A clock that was corrected changes it too.
const RENEWAL: Duration = Duration::from_mins(1);

/// The files of a secure node.
#[derive(Debug)]
pub(crate) struct Secure {
    folder: PathBuf,
    /// Locked while a file is written.
    cluster: Mutex<ClusterFile>,
    /// How the node's listeners, clients and backups see the keys.
    published: NodeKeys,
    /// The names in this node's certificate.
    names: Vec<String>,
}

pub(crate) fn log_dirs(settings: &StaticConfig) -> impl Iterator<Item = PathBuf> {
    let dirs = settings.get("log.dirs").or_else(|| settings.get("log.dir")).unwrap_or_default();
    dirs.split(',').map(str::trim).filter(|dir| !dir.is_empty()).map(PathBuf::from)
}

/// The directory with the files of an earlier secure start. It need not be the first one any more.
fn secure_folder(settings: &StaticConfig) -> Option<PathBuf> {
    let has = |dir: &Path, name| Files::os().exists(dir.join(name)).unwrap_or(false);
    let mut dirs = log_dirs(settings).chain(settings.get("metadata.log.dir").map(PathBuf::from));
    dirs.find(|dir| {
        has(dir, guard::LAST_START_FILE)
            || has(dir, CLUSTER_FILE) && !is_configuration(&dir.join(CLUSTER_FILE))
    })
}

/// Whether a file is a node's configuration, which its user may have named like the generated one.
fn is_configuration(path: &Path) -> bool {
    let mut found = StaticConfig::new();
    Files::os().read(path).is_ok_and(|content| found.set_file("", &content).is_ok())
        && node_id(&found).is_some()
        && found.get("bootstrap.servers").is_none()
}

fn folder(settings: &StaticConfig) -> Option<PathBuf> {
    secure_folder(settings).or_else(|| log_dirs(settings).next())
}

fn node_id(settings: &StaticConfig) -> Option<i32> {
    settings.get("node.id").or_else(|| settings.get("broker.id"))?.trim().parse().ok()
}

/// The IDs and addresses of the voters.
fn voters(settings: &StaticConfig) -> impl Iterator<Item = (i32, &str)> {
    let voters = settings.get("controller.quorum.voters").unwrap_or_default().split(',');
    let voters = voters.filter_map(|voter| voter.trim().split_once('@'));
    voters.filter_map(|(id, address)| Some((id.parse().ok()?, address)))
}

/// The node that creates the CA and the first user, if a file names the quorum and it is another one.
fn other_founder(settings: &StaticConfig) -> Option<i32> {
    let founder = voters(settings).map(|(id, _)| id).min().unwrap_or(1);
    let names = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];
    let is_of_file =
        names.iter().any(|name| matches!(settings.origin(name), Some(Origin::File(..))));
    (is_of_file && node_id(settings)? != founder).then_some(founder)
}

/// Writes a file for its owner only, unless it says the same already.
fn write(files: &Files, path: &Path, text: &str) -> Result<(), StartError> {
    if files.read(path).is_ok_and(|content| content == text.as_bytes()) {
        return Ok(());
    }
    files.write_secret(path, text.as_bytes()).map_err(|source| failed(path, source))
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
pub(crate) fn inspect(
    files: &Files,
    settings: &mut StaticConfig,
    chosen: &Chosen,
) -> Result<(), StartError> {
    let folder = folder(settings).unwrap_or_default();
    if let Chosen::Generated(_) = chosen
        && let Some(cluster) = stored(files, &folder)?
    {
        let secure = Secure::new(folder, cluster.clone(), Vec::new());
        secure.preflight(files, settings, Some(&cluster), None)?;
        // The first start of this release writes the file with the CAs.
        if settings.get(TRUSTED).is_none() {
            settings.set(TRUSTED, cluster.keys.trusted(), Origin::BuiltIn);
        }
        secure.complete(settings);
    }
    guard::check(&ServerConfig::new(settings.clone())?)
}

/// Writes a new CA's certificate and a keystore for localhost into a directory. Returns their paths.
pub(crate) fn issue_for_localhost(env: &Env, directory: &Path) -> Result<[PathBuf; 2], StartError> {
    let (names, now_ms) =
        (["localhost", "127.0.0.1", "::1"].map(str::to_owned), env.clock().wall_ms());
    let authority = authority::generate(now_ms).map_err(no_certificate)?;
    let (ca, keystore) = (directory.join("ca.pem"), directory.join(KEY_FILE));
    write(env.files(), &ca, &authority.certificate)?;
    let issued = authority::issue(&authority, &names, now_ms).map_err(no_certificate)?;
    write(env.files(), &keystore, &issued)?;
    Ok([ca, keystore])
}

fn no_certificate(error: rcgen::Error) -> StartError {
    StartError::Unsupported(format!("cannot create a certificate: {error}"))
}

impl Secure {
    fn new(folder: PathBuf, cluster: ClusterFile, names: Vec<String>) -> Self {
        let published = NodeKeys::default();
        published.replace(current(&cluster.keys));
        Self { folder, cluster: Mutex::new(cluster), published, names }
    }

    /// Makes the files that are missing, and adds what they say to the settings. `None` if the
    /// configuration needs none.
    ///
    /// # Errors
    /// A file cannot be read or written, or the node would not start.
    pub(crate) async fn prepare(
        env: &Env,
        settings: &mut StaticConfig,
        chosen: Chosen,
    ) -> Result<Option<Self>, StartError> {
        guard::check_dropped(env.files(), settings)?;
        let Chosen::Generated(joined) = chosen else {
            guard::check(&ServerConfig::new(settings.clone())?)?;
            tracing::info!("using the configured listeners and logins instead of generated ones");
            return Ok(None);
        };
        let folder = folder(settings).unwrap_or_default();
        let known = stored(env.files(), &folder)?;
        let cluster = match (joined.as_deref().or(known.as_ref()), other_founder(settings)) {
            (Some(cluster), None) => cluster.clone(),
            (Some(cluster), Some(_)) => ClusterFile { has_user: true, ..cluster.clone() },
            (None, None) => ClusterFile::new(env)?,
            (None, Some(founder)) => {
                return Err(StartError::Unsupported(format!(
                    "the nodes of a secure cluster share one {CLUSTER_FILE}: start node {founder}, \
                     and copy that file from its data directory into {}",
                    folder.display()
                )));
            }
        };
        let cluster = cluster.with_newer_keys_of(known.as_ref());
        let keys = cluster.keys.clone();
        let secure = Self::new(folder, cluster, names(env, settings).await);
        // Once node.properties is written, every later start is a secure one.
        secure.preflight(env.files(), settings, known.as_ref(), joined.as_deref())?;
        secure.complete(settings);
        let config = ServerConfig::new(settings.clone())?;
        refusals::check(&config)?;
        guard::check(&config)?;
        super::private_dirs::create_durably(&secure.folder)
            .map_err(|error| failed(&secure.folder, error))?;
        secure.store(env, keys)?;
        Ok(Some(secure))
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

    fn write(&self, env: &Env, name: &str, text: &str) -> Result<(), StartError> {
        write(env.files(), &self.folder.join(name), text)
    }

    /// Puts keys in force. `node.properties` is written first, and the next start repeats the rest.
    fn store(&self, env: &Env, keys: Keys) -> Result<(), StartError> {
        let mut cluster = self.cluster.lock();
        if keys.generation < cluster.keys.generation {
            return Err(StartError::Unsupported("it has newer keys already".to_owned()));
        }
        let changed = ClusterFile { keys, ..cluster.clone() };
        self.write(env, CLUSTER_FILE, &changed.to_text())?;
        let before = std::mem::replace(&mut *cluster, changed).keys;
        let (keys, trusted) = (&cluster.keys, cluster.keys.trusted());
        self.published.replace(current(keys));
        self.write(env, CA_FILE, &trusted)?;
        self.renew(env, keys)?;
        let Some(mut file) = self.read_client_file(env) else { return Ok(()) };
        file.set_trusted(&before.trusted(), &trusted);
        if file.option("username").as_deref() == Some(NODE) {
            file.set_login(client_file::PLAIN, NODE, &keys.password);
        }
        self.write(env, CLIENT_FILE, &file.0)
    }

    /// Makes a new certificate if there is none, the node has other names or another CA, or it will
    /// end.
    fn renew(&self, env: &Env, keys: &Keys) -> Result<(), StartError> {
        let (now_ms, signer) = (env.clock().wall_ms(), &keys.authorities.current);
        let known = env.files().read(self.folder.join(KEY_FILE)).unwrap_or_default();
        let known = String::from_utf8_lossy(&known);
        if authority::is_good(&known, &self.names, now_ms) && authority::has_issued(signer, &known)
        {
            return Ok(());
        }
        let made = authority::issue(signer, &self.names, now_ms).map_err(no_certificate)?;
        self.write(env, KEY_FILE, &made)
    }

    /// Keeps the addresses of all nodes in `node.properties`, so that a copy of it can join a node
    /// after this one is lost. It ends with the broker.
    async fn keep_addresses(&self, env: &Env, view: Option<BrokerView>) {
        let Some(view) = view else { return };
        let mut changes = view.changes_where(|update| !update.changes.brokers.is_empty());
        let bootstrap = self.cluster.lock().bootstrap.clone();
        let Some(own) = bootstrap.split(',').next().filter(|it| !it.is_empty()) else {
            return;
        };
        let Some(own_id) = view.config().map(|it| it.node.node_id) else { return };
        while let Some(image) = view.image() {
            let others = image.cluster.brokers.values().filter(|it| it.id != own_id);
            let endpoints = others.flat_map(|it| &it.endpoints).filter(|it| it.name == LISTENER);
            let mut servers = own.to_owned();
            for endpoint in endpoints {
                let (host, port) = (&endpoint.host, endpoint.port);
                let is_ipv6 = host.contains(':');
                servers +=
                    &if is_ipv6 { format!(",[{host}]:{port}") } else { format!(",{host}:{port}") };
            }
            drop(image);
            if let Err(error) = self.store_addresses(env, servers) {
                tracing::warn!("cannot update the addresses of the nodes: {error}");
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    fn store_addresses(&self, env: &Env, servers: String) -> Result<(), StartError> {
        let mut cluster = self.cluster.lock();
        if servers == cluster.bootstrap {
            return Ok(());
        }
        cluster.bootstrap = servers;
        self.write(env, CLUSTER_FILE, &cluster.to_text())
    }

    /// Renews the certificate while the node runs; its listeners read the file again by themselves.
    async fn keep_renewed(&self, env: &Env) {
        loop {
            env.sleep(RENEWAL).await;
            let cluster = self.cluster.lock();
            if let Err(error) = self.renew(env, &cluster.keys) {
                tracing::error!("cannot renew this node's certificate: {error}");
            }
        }
    }

    /// Keeps the files up to date while the node runs, and lets a broker take part in rotations.
    pub(crate) fn keep_current(self, env: &Env, node: &Node) -> Task<()> {
        let (secure, view, of_task) = (Arc::new(self), node.broker_view(), env.clone());
        rotation::serve(env, node, &secure);
        env.spawn("secure files", async move {
            tokio::join!(
                secure.keep_renewed(&of_task),
                secure.keep_addresses(&of_task, view.clone()),
                secure.follow_admin(&of_task, view),
            );
        })
    }

    /// Adds keys and logins to the settings, where nothing else was said.
    fn complete(&self, settings: &mut StaticConfig) {
        // A file adds super users. Without these two, the node would lock itself out.
        if let Some(origin @ Origin::File(..)) = settings.origin("super.users").cloned() {
            let given = settings.get("super.users").unwrap_or_default().split(';').map(str::trim);
            let own = ["User:admin", "User:node"];
            let others = given.filter(|user| !user.is_empty() && !own.contains(user));
            let all = own.into_iter().chain(others).collect::<Vec<_>>().join(";");
            settings.set("super.users", all, origin);
        }
        let password = &self.published.current().password;
        let login = format!(
            "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{NODE}\" \
             password=\"{password}\" user_{NODE}=\"{password}\";"
        );
        let key = self.folder.join(KEY_FILE).to_string_lossy().into_owned();
        for (name, value) in [(KEYSTORE, &key), (LOGINS[0], &login), (LOGINS[1], &login)] {
            if settings.get(name).is_none() {
                settings.set(name, value, Origin::BuiltIn);
            }
        }
        // Only certificates in the settings replace the generated CA. It is in a file, because
        // connections read that again when it has changed.
        if settings.get(TRUSTED).is_none() {
            let path = self.folder.join(CA_FILE).to_string_lossy().into_owned();
            settings.set("ssl.truststore.location", path, Origin::BuiltIn);
        }
        settings.set_node_keys(self.published.clone());
    }
}

fn current(keys: &Keys) -> CurrentKeys {
    CurrentKeys {
        password: keys.password.clone(),
        accepted_passwords: keys.accepted_passwords(),
        trusted: keys.trusted(),
        for_backups: serde_json::to_string(&keys.authorities).unwrap_or_default(),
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
    let as_voter = voters(settings).filter(|(id, _)| Some(*id) == node_id(settings));
    names.extend(as_voter.filter_map(|(_, address)| Some(parse_host_port(address)?.host)));
    let mut seen = Vec::new();
    for name in names {
        if !matches!(name.as_str(), "" | "0.0.0.0" | "::") && !seen.contains(&name) {
            seen.push(name);
        }
    }
    seen
}
