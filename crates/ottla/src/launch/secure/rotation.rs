//! Serves the requests of `cluster_identity`: rotates the generated keys of all nodes, or replaces
//! them with those of a backup.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use client_core::new_user::random_password;
use client_core::{Admin, BoxFuture, Cluster};
use cluster_identity::{AdminCredential, Error, Identity, Keys, Request, Response, Status};
use config::{Origin, StaticConfig};
use env::Env;
use node::commands::{Command, Malformed, Need, Rejection, Reply, Row, table};
use node::{BrokerView, Node};
use requests::RequestContext;
use tokio::sync::Semaphore;
use web::audit::{self, Outcome, Trail};
use wire::extensions::export_credentials_response::ExportedCredential;
use wire::{Bytes, Str};

use super::admin::ADMIN;
use super::{KEYSTORE, LOGINS, Secure, TRUSTED, authority};

const CLIENT_ID: &str = "ottla-rotation";
/// Before each step, for the logins and handshakes that began with the previous keys.
const IN_FLIGHT: Duration = Duration::from_secs(2);

struct Rotation {
    env: Env,
    secure: Arc<Secure>,
    view: BrokerView,
    addresses: Vec<(String, SocketAddr)>,
    trail: Trail,
    /// Held while this node coordinates a change.
    changing: Semaphore,
}

/// A node that is only a controller serves no commands.
pub(super) fn serve(env: &Env, node: &Node, secure: &Arc<Secure>) {
    let Some(view) = node.broker_view() else { return };
    let rotation = Arc::new(Rotation {
        env: env.clone(),
        secure: Arc::clone(secure),
        view: view.clone(),
        addresses: node.addresses(),
        trail: node.identity.audit.trail("kafka"),
        changing: Semaphore::new(1),
    });
    view.metrics.report_rotation(rotation.status().step());
    view.add_command::<ManageKeys>(Box::new(move |sender, it| rotation.respond(sender, it)));
}

pub(crate) struct ManageKeys;

impl Command for ManageKeys {
    type Request = Request;
    /// `None` if the node is stopping.
    type Response = Option<Result<Status, Error>>;

    const ROW: &'static Row = table::DESCRIBE_KEYS;

    fn row(request: &Request) -> &'static Row {
        match request {
            Request::Describe => Self::ROW,
            Request::Check | Request::Rotate | Request::DropOldCa | Request::Adopt(_) => {
                table::CHANGE_KEYS
            }
            Request::Store { .. } => table::STORE_KEYS,
        }
    }

    fn decode(bytes: &Bytes) -> Result<Request, Malformed> {
        Ok(serde_json::from_slice(bytes)?)
    }

    fn encode(result: Self::Response) -> Reply {
        let Some(result) = result else { return Reply::empty() };
        let response =
            result.map_or_else(|error| Response::Rejected(error.to_string()), Response::Done);
        serde_json::to_vec(&response).unwrap_or_default().into()
    }

    fn reject(rejection: Rejection) -> Reply {
        Self::encode(Some(Err(rejected(match rejection {
            // The parser's message could quote a secret.
            Rejection::Malformed(_) => "the request is invalid",
            Rejection::Denied(_, Need::SuperUser) => "the keys of the cluster need a super user",
            Rejection::Denied(_, Need::NodeUser) => "only a node can send keys",
            Rejection::Denied(..) => "the status of the keys needs DescribeConfigs on the cluster",
        }))))
    }
}

fn rejected(reason: impl std::fmt::Display) -> Error {
    Error::Rejected(reason.to_string())
}

/// Names a setting that would keep the old password or the old CA.
fn obstacle(settings: &StaticConfig) -> Option<String> {
    let is_given = |name: &str| settings.origin(name).is_some_and(|it| *it != Origin::BuiltIn);
    let is_trust = |name: &str| {
        let listeners = ["listener.name.sasl_ssl.", "listener.name.controller."];
        let of_listener = listeners.into_iter().find_map(|prefix| name.strip_prefix(prefix));
        name == TRUSTED || of_listener.is_some_and(|it| it.starts_with("ssl.truststore."))
    };
    let mut names = settings.iter().map(|(name, _)| name).filter(|name| is_given(name));
    let name = names.find(|name| LOGINS.contains(name) || is_trust(name) && !is_given(KEYSTORE))?;
    Some(format!("its configuration sets {name}, which would keep the old keys; remove that"))
}

impl Rotation {
    fn respond(
        self: &Arc<Self>,
        sender: &RequestContext,
        request: Request,
    ) -> BoxFuture<'static, Option<Result<Status, Error>>> {
        let action = match request {
            Request::Rotate => Some("RotateKeys"),
            Request::DropOldCa => Some("DropOldCa"),
            Request::Adopt(_) => Some("RestoreIdentity"),
            Request::Describe | Request::Check | Request::Store { .. } => None,
        };
        let (own, user, source) = (Arc::clone(self), sender.principal.name.clone(), sender.source);
        let running = self.trail.scope(sender.client_address.ip(), async move {
            let Some(action) = action else { return own.run(request).await };
            audit::identify(&user, Some(source.name()));
            audit::begin(action, "Cluster:kafka-cluster".to_owned());
            let result = own.run(request).await;
            match &result {
                Ok(status) => tracing::info!("{action} by {user} is done; the CA is {}", status.ca),
                Err(error) => tracing::warn!("{action} by {user} has failed: {error}"),
            }
            let failure = || Outcome::Failure("NOT_COMPLETED".to_owned());
            audit::finish(if result.is_ok() { Outcome::Success } else { failure() });
            result
        });
        // A change goes on if its client hangs up.
        let task = self.env.spawn("rotation", running);
        Box::pin(async move { task.await.ok() })
    }

    async fn run(&self, request: Request) -> Result<Status, Error> {
        match request {
            Request::Describe => {}
            Request::Store { keys, replaces_admin } => self.store(*keys, replaces_admin)?,
            change => Box::pin(self.coordinate(change)).await?,
        }
        Ok(self.status())
    }

    fn status(&self) -> Status {
        let keys = self.keys();
        Status {
            generation: keys.generation,
            ca: keys.authorities.current.name(),
            next_ca: keys.authorities.next.as_ref().map(cluster_identity::Authority::name),
            is_interrupted: keys.other_password.is_some() || !keys.other_certificates.is_empty(),
            trusted: keys.trusted(),
            obstacle: self.view.config().and_then(|config| obstacle(config.static_config())),
        }
    }

    fn keys(&self) -> Keys {
        self.secure.cluster.lock().keys.clone()
    }

    fn store(&self, keys: Keys, replaces_admin: bool) -> Result<(), Error> {
        self.secure.store(&self.env, keys).map_err(rejected)?;
        // The next step may end the trust in the previous certificate.
        self.view.metrics.reload_certificates();
        self.view.metrics.report_rotation(self.status().step());
        if replaces_admin {
            self.secure.replace_admin_login(&self.env).map_err(rejected)?;
        }
        Ok(())
    }

    async fn coordinate(&self, request: Request) -> Result<(), Error> {
        let running = self.changing.try_acquire();
        let _permit = running.map_err(|_| rejected("another change of the keys is running"))?;
        let config = self.view.config().ok_or_else(|| rejected("the node is stopping"))?;
        let client = service::own_client(&self.env, &config, &self.addresses, CLIENT_ID).await;
        let cluster = Cluster::new(&self.env, client.map_err(rejected)?);
        let newest = self.check(&cluster, config.node.node_id).await?;
        // After an interruption some nodes are a step ahead or behind.
        let keys = Keys { generation: newest.saturating_add(1), ..self.keys() };
        let (password, now_ms) = (random_password(&self.env), self.env.clock().wall_ms());
        let (steps, admin) = match request {
            Request::Rotate => {
                (keys.rotate(password, authority::generate(now_ms).map_err(rejected)?), Vec::new())
            }
            Request::DropOldCa => {
                let none = || rejected("there is no new CA; run `ottla cluster rotate --execute`");
                (keys.drop_old_ca(password).ok_or_else(none)?, Vec::new())
            }
            Request::Adopt(identity) => {
                let Identity { authorities, admin } = *identity;
                for it in std::iter::once(&authorities.current).chain(&authorities.next) {
                    let issued = authority::issue(it, &self.secure.names, now_ms);
                    issued.map_err(|error| rejected(format!("the CA cannot sign: {error}")))?;
                }
                (keys.adopt(authorities), admin)
            }
            Request::Describe | Request::Check | Request::Store { .. } => return Ok(()),
        };
        let applied = self.apply(&cluster, keys, steps, &admin).await;
        applied.map_err(|error| rejected(format!("{error}; run the command again to finish")))
    }

    /// Checks that every node can take part, and returns the highest generation among them.
    async fn check(&self, cluster: &Cluster, own_id: i32) -> Result<u64, Error> {
        let brokers = self.brokers()?;
        if brokers.first() != Some(&own_id) {
            return Err(rejected("the broker with the lowest ID coordinates a change of the keys"));
        }
        let voters = Admin::new(cluster).describe_quorum().await?.state.current_voters;
        if let Some(voter) = voters.iter().find(|it| !brokers.contains(&it.replica_id)) {
            return Err(rejected(format!(
                "node {} is only a controller, and those cannot change their keys",
                voter.replica_id
            )));
        }
        let mut newest = 0;
        for id in brokers {
            let status = Request::Describe.send_to(cluster, id).await?;
            if let Some(obstacle) = status.obstacle {
                return Err(rejected(format!("node {id}: {obstacle}")));
            }
            newest = newest.max(status.generation);
        }
        Ok(newest)
    }

    /// All registered brokers, in the order of their IDs. One that missed a change would be locked out.
    fn brokers(&self) -> Result<Vec<i32>, Error> {
        let image = self.view.image().ok_or_else(|| rejected("the node is stopping"))?;
        if let Some(down) = image.cluster.brokers.values().find(|it| !it.is_active()) {
            return Err(rejected(format!(
                "node {0} is down, and would be locked out: start it, or remove it with `ottla \
                 cluster replace {0}`",
                down.id
            )));
        }
        Ok(image.cluster.brokers.keys().copied().collect())
    }

    async fn apply(
        &self,
        cluster: &Cluster,
        first: Keys,
        steps: Vec<Keys>,
        admin: &[AdminCredential],
    ) -> Result<(), Error> {
        self.share(cluster, first, false).await?;
        for keys in steps {
            self.env.sleep(IN_FLIGHT).await;
            self.share(cluster, keys, false).await?;
        }
        if admin.iter().all(|it| self.has_admin_credential(it)) {
            return Ok(());
        }
        self.share(cluster, self.keys(), true).await?;
        for credential in admin {
            Admin::new(cluster).import_credential(&exported(credential)).await?;
        }
        Ok(())
    }

    /// This node is the first, so it is never behind another. A node that has joined meanwhile is
    /// included.
    async fn share(
        &self,
        cluster: &Cluster,
        keys: Keys,
        replaces_admin: bool,
    ) -> Result<(), Error> {
        let brokers = self.brokers()?;
        self.store(keys.clone(), replaces_admin)?;
        let request = Request::Store { keys: Box::new(keys), replaces_admin };
        for id in brokers.into_iter().skip(1) {
            request.send_to(cluster, id).await.map_err(|error| match error {
                Error::Rejected(reason) => rejected(format!("node {id}: {reason}")),
                other => other,
            })?;
        }
        Ok(())
    }

    fn has_admin_credential(&self, credential: &AdminCredential) -> bool {
        let key = (credential.mechanism, Str::from_static(ADMIN));
        self.view.image().is_some_and(|image| {
            let stored = image.scram.credentials.get(&key);
            stored.is_some_and(|it| it.stored_key[..] == credential.stored_key[..])
        })
    }
}

fn exported(credential: &AdminCredential) -> ExportedCredential {
    let AdminCredential { mechanism, iterations, salt, stored_key, server_key } =
        credential.clone();
    ExportedCredential {
        user: Str::from_static(ADMIN),
        mechanism,
        iterations,
        salt: salt.into(),
        stored_key: stored_key.into(),
        server_key: server_key.into(),
        ..ExportedCredential::default()
    }
}
