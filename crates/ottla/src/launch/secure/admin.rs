//! The first user of a secure cluster, and how people connect.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use client_core::new_user::random_password;
use client_core::{Admin, ClientConfig, Cluster, ScramChange};
use config::StaticConfig;
use config::endpoint::{HostPort, parse_host_port};
use env::Env;
use metadata::Image;
use node::join::login;
use node::{BrokerView, StartError};
use security::ScramHash;
use wire::{Str, Uuid};

use super::client_file::{ClientFile, PLAIN, SCRAM};
use super::{CLIENT_FILE, CLUSTER_FILE, LISTENER, NODE, Secure};

/// The user that may do everything.
pub(super) const ADMIN: &str = "admin";
/// How often a password is hashed, as Apache Kafka's tools do it.
const ITERATIONS: i32 = 8_192;
/// After a password has changed, the command that changed it gets this long to save the new one.
const SAVE_TIME: Duration = Duration::from_secs(1);

impl Secure {
    /// Whether `client.properties` has yet to get a login.
    pub(crate) fn lacks_client_file(&self, env: &Env) -> bool {
        !self.cluster.lock().has_user
            || !env.files().exists(self.folder.join(CLIENT_FILE)).unwrap_or(false)
    }

    /// Completes the files now that the node serves at `addresses`. Returns how to connect.
    ///
    /// # Errors
    /// The first user cannot be made, or a file cannot be written.
    pub(crate) async fn finish(
        &mut self,
        env: &Env,
        settings: &StaticConfig,
        addresses: &[(String, SocketAddr)],
    ) -> Result<String, StartError> {
        let Some((_, bound)) = addresses.iter().find(|(name, _)| name == LISTENER) else {
            return Ok(String::new());
        };
        let name = self.names.first().map_or("localhost", String::as_str);
        let name = if name.contains(':') { format!("[{name}]") } else { name.to_owned() };
        let server = format!("{name}:{}", bound.port());
        let user = self.write_client_file(env, &server, &connect(env, settings, *bound)?).await?;
        let cluster = self.cluster.get_mut();
        cluster.has_user = true;
        cluster.bootstrap.clone_from(&server);
        let text = cluster.to_text();
        self.write(env, CLUSTER_FILE, &text)?;
        let (client, invitation) = (self.folder.join(CLIENT_FILE), self.folder.join(CLUSTER_FILE));
        let (client, invitation) = (client.display(), invitation.display());
        let connect = format!("Connect as {user}:");
        Ok(format!(
            "{connect:17}  ottla topic --config {client}\n\
             or with any tool:  kafka-topics.sh --bootstrap-server {server} --command-config \
             {client} --list\n\
             Create a user:     ottla user create NAME --prefix NAME. --config {client}\n\
             Add a node:        ottla start --join {CLUSTER_FILE}, with a copy of {invitation}\n"
        ))
    }

    /// Makes sure that `client.properties` has a login that exists, and returns its user. That is
    /// `admin` on the first node. The others do not know that password, and use the nodes' own.
    async fn write_client_file(
        &self,
        env: &Env,
        server: &str,
        admin: &Admin,
    ) -> Result<String, StartError> {
        let cluster = self.cluster.lock().clone();
        let user = self.read_client_file(env).and_then(|file| file.option("username"));
        let needs_admin = match user.as_deref() {
            _ if !cluster.has_user => true,
            Some(ADMIN) => is_deleted(admin).await,
            None | Some(NODE) => false,
            Some(other) => return Ok(other.to_owned()),
        };
        if !cluster.has_user {
            // With the same ID in all clusters, the first user keeps its jobs after a failover.
            let ids = [(Str::from_static(ADMIN), Uuid::default())];
            admin.set_user_ids(&ids).await.map_err(cannot_create)?;
        }
        let (mechanism, user, password) = match user.as_deref() {
            _ if needs_admin => (SCRAM, ADMIN, make_admin(env, admin).await?),
            Some(ADMIN) => return Ok(ADMIN.to_owned()),
            _ => (PLAIN, NODE, cluster.keys.password.clone()),
        };
        let file = ClientFile::new(server, mechanism, user, &password, &cluster.keys.trusted());
        self.write(env, CLIENT_FILE, &file.0)?;
        Ok(user.to_owned())
    }

    pub(super) fn read_client_file(&self, env: &Env) -> Option<ClientFile> {
        let content = env.files().read(self.folder.join(CLIENT_FILE)).ok()?;
        String::from_utf8(content).ok().map(ClientFile)
    }

    /// Keeps the commands on this host working when `admin` gets a password on another one. It ends
    /// with the broker.
    pub(super) async fn follow_admin(&self, env: &Env, view: Option<BrokerView>) {
        let Some(view) = view else { return };
        let mut changes = view.changes_where(|update| update.changes.scram);
        loop {
            env.sleep(SAVE_TIME).await;
            let Some(image) = view.image() else { return };
            if let Some(file) = self.read_client_file(env) {
                let checking = move || (has_outdated_admin(&file, &image), file);
                let (is_outdated, file) = env.blocking(checking).await;
                let is_unchanged = self.read_client_file(env).is_some_and(|now| now.0 == file.0);
                if is_outdated
                    && is_unchanged
                    && let Err(error) = self.replace_admin_login(env)
                {
                    tracing::warn!("{CLIENT_FILE} has an old password of {ADMIN}: {error}");
                }
            } else {
                drop(image);
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Gives `client.properties` the nodes' login, as on the other hosts, if it has `admin`'s.
    pub(super) fn replace_admin_login(&self, env: &Env) -> Result<(), StartError> {
        let cluster = self.cluster.lock();
        let Some(mut file) = self.read_client_file(env) else { return Ok(()) };
        if file.option("username").as_deref() != Some(ADMIN) {
            return Ok(());
        }
        file.set_login(PLAIN, NODE, &cluster.keys.password);
        self.write(env, CLIENT_FILE, &file.0)?;
        tracing::info!("{ADMIN} has another password, so {CLIENT_FILE} now has the nodes' login");
        Ok(())
    }
}

/// Whether the cluster says that it has no `admin`.
async fn is_deleted(admin: &Admin) -> bool {
    let described = admin.describe_scram(Some(&[Str::from_static(ADMIN)])).await;
    let is_deleted = described.is_ok_and(|users| users.is_empty());
    if is_deleted {
        tracing::warn!("user {ADMIN} from {CLIENT_FILE} was deleted; recreating it");
    }
    is_deleted
}

fn cannot_create(error: client_core::Error) -> StartError {
    StartError::Unsupported(format!("cannot create user {ADMIN}: {error}"))
}

/// A client of this node with the nodes' login.
fn connect(env: &Env, settings: &StaticConfig, bound: SocketAddr) -> Result<Admin, StartError> {
    // The certificate has the listener's host as it is written, not the address that it resolves to.
    let mut listeners = settings.get("listeners").unwrap_or_default().split(',').map(str::trim);
    let own = listeners.find_map(|it| it.strip_prefix(LISTENER)?.strip_prefix("://"));
    let host = own.and_then(parse_host_port).filter(|_| !bound.ip().is_unspecified());
    let host = host.map_or_else(|| Ipv4Addr::LOCALHOST.to_string(), |it| it.host);
    let address = HostPort { host, port: bound.port() };
    let mut config =
        ClientConfig::new(&address.to_string(), "ottla-secure").map_err(cannot_create)?;
    config.api_timeout = Duration::from_secs(30);
    config.security = login(settings)?;
    Ok(Admin::new(&Cluster::new(env, config)))
}

/// Creates the user, or replaces a password that an interrupted start has not saved.
async fn make_admin(env: &Env, admin: &Admin) -> Result<String, StartError> {
    let password = random_password(env);
    // A request may name a user only once.
    for hash in [ScramHash::Sha256, ScramHash::Sha512] {
        let mut salt = vec![0; 16];
        env.random().fill(&mut salt);
        let salted_password = hash.salted(&password, &salt, ITERATIONS);
        let (mechanism, iterations) = (hash.code(), ITERATIONS);
        let change = ScramChange::Upsert { mechanism, iterations, salt, salted_password };
        admin.alter_scram(&Str::from_static(ADMIN), vec![change]).await.map_err(cannot_create)?;
    }
    Ok(password)
}

/// Whether the file has a password of `admin` that the cluster has replaced.
fn has_outdated_admin(file: &ClientFile, image: &Image) -> bool {
    let check = || {
        file.option("username").filter(|user| user == ADMIN)?;
        let hash = file.scram_hash()?;
        let stored = image.scram.credentials.get(&(hash.code(), Str::from_static(ADMIN)))?;
        let salted = hash.salted(&file.option("password")?, &stored.salt, stored.iterations);
        Some(
            hash.credential(&salted, &stored.salt, stored.iterations).stored_key
                != stored.stored_key,
        )
    };
    check().unwrap_or(false)
}
