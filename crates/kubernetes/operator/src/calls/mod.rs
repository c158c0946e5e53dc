//! The handlers of the calls that controllers make.

mod connect;
mod kafka;
mod links;
mod pki;
mod queues;
mod reassign;
mod rebalance;
mod tenants;
mod topics;
mod users;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster};
use env::Env;
use futures_util::future::BoxFuture;
use operator_core::cluster::ClusterRef;
use operator_core::pki::Identity;
use operator_core::{Failure, Key, kinds};
use parking_lot::Mutex;
use serde_json::Value;

use crate::state::Shared;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);

type Replies<T> = Result<Vec<Result<T, Failure>>, Failure>;

struct Handler {
    name: &'static str,
    run: for<'a> fn(&'a Io, Vec<Value>) -> BoxFuture<'a, Replies<Value>>,
}

/// Makes the handler of a call from an `async fn`, which takes either `each` call by itself, or
/// the `batch` of all calls of a round. Those belong to resources with one cluster label.
macro_rules! handler {
    (each, $call:ty, $function:path) => {
        handler!(@ $call, |io, calls| {
            futures_util::future::join_all(calls.into_iter().map(|call| $function(io, call))).await
        })
    };
    (batch, $call:ty, $function:path) => {
        handler!(@ $call, |io, calls| $function(io, calls).await?)
    };
    (@ $call:ty, |$io:ident, $calls:ident| $replies:expr) => {
        Handler {
            name: <$call as operator_core::Call>::NAME,
            run: |$io, calls| Box::pin(async move {
                let $calls: Vec<$call> = serde_json::from_value(calls.into()).map_err(internal)?;
                let replies: Vec<Result<<$call as operator_core::Call>::Reply, Failure>> = $replies;
                let encode = |reply| serde_json::to_value(reply).map_err(internal);
                Ok(replies.into_iter().map(|reply| reply.and_then(encode)).collect())
            }),
        }
    };
}

static HANDLERS: &[Handler] = &[
    handler!(each, operator_core::kafka::calls::Describe, kafka::describe),
    handler!(each, operator_core::kafka::calls::Configure, kafka::configure),
    handler!(each, operator_core::kafka::calls::AddVoter, kafka::add_voter),
    handler!(each, operator_core::kafka::calls::RemoveVoter, kafka::remove_voter),
    handler!(each, operator_core::kafka::calls::CheckRestart, kafka::check_restart),
    handler!(each, operator_core::kafka::calls::CheckEvictions, kafka::check_evictions),
    handler!(each, operator_core::kafka::calls::Release, kafka::release),
    handler!(each, operator_core::kafka::calls::Handshake, kafka::handshake),
    handler!(each, operator_core::kafka::calls::Reassign, reassign::step),
    handler!(each, operator_core::Random, pki::random),
    handler!(each, operator_core::pki::NewAuthority, pki::new_authority),
    handler!(each, operator_core::pki::Issue, pki::issue),
    handler!(each, operator_core::pki::Inspect, pki::inspect),
    handler!(each, operator_core::pki::Pkcs12, pki::pkcs12),
    handler!(batch, operator_core::topic::calls::Describe, topics::describe),
    handler!(batch, operator_core::topic::calls::Create, topics::create),
    handler!(batch, operator_core::topic::calls::Configure, topics::configure),
    handler!(batch, operator_core::topic::calls::AddPartitions, topics::add_partitions),
    handler!(batch, operator_core::topic::calls::ChangeReplicas, topics::change_replicas),
    handler!(batch, operator_core::topic::calls::Delete, topics::delete),
    handler!(batch, operator_core::user::calls::Describe, users::describe),
    handler!(each, operator_core::user::calls::Alter, users::alter),
    handler!(each, operator_core::rebalance::calls::Propose, rebalance::propose),
    handler!(each, operator_core::rebalance::calls::Advance, rebalance::advance),
    handler!(each, operator_core::connect::rest::Request, connect::send),
    handler!(each, operator_core::link::calls::Describe, links::describe),
    handler!(each, operator_core::link::calls::Create, links::create),
    handler!(each, operator_core::link::calls::Update, links::update),
    handler!(each, operator_core::link::calls::Switch, links::switch),
    handler!(each, operator_core::link::calls::Delete, links::delete),
    handler!(batch, operator_core::link::calls::FindClaim, links::find_claims),
    handler!(each, operator_core::job_queue::calls::Describe, queues::describe),
    handler!(each, operator_core::job_queue::calls::Create, queues::create),
    handler!(each, operator_core::job_queue::calls::Update, queues::update),
    handler!(each, operator_core::job_queue::calls::Delete, queues::delete),
    handler!(batch, operator_core::tenant::calls::Describe, tenants::describe),
    handler!(each, operator_core::tenant::calls::Create, tenants::create),
    handler!(each, operator_core::tenant::calls::Alter, tenants::alter),
    handler!(each, operator_core::tenant::calls::Delete, tenants::delete),
];

fn internal(error: impl std::fmt::Display) -> Failure {
    Failure::new("InternalError", error)
}

fn kafka_error(error: impl std::fmt::Display) -> Failure {
    Failure::new("KafkaError", error)
}

/// What handlers reach other systems with.
pub(crate) struct Io {
    pub(crate) env: Env,
    shared: Arc<Shared>,
    /// The client of each cluster, with the version of the Secret that it was made from.
    admins: Mutex<BTreeMap<Key, (String, Admin)>>,
}

impl Io {
    pub(crate) fn new(env: &Env, shared: &Arc<Shared>) -> Self {
        Self { env: env.clone(), shared: Arc::clone(shared), admins: Mutex::default() }
    }

    /// Returns one answer for each call.
    pub(crate) async fn call(&self, name: &str, calls: Vec<Value>) -> Vec<Result<Value, Failure>> {
        let count = calls.len();
        let replies = match HANDLERS.iter().find(|handler| handler.name == name) {
            None => Err(internal(format!("the call {name} has no handler"))),
            Some(handler) => tokio::select! {
                biased;
                replies = (handler.run)(self, calls) => replies,
                () = self.env.sleep(CALL_TIMEOUT) => {
                    Err(Failure::new("Timeout", format!("{name} has timed out")))
                }
            },
        };
        match replies {
            Ok(replies) if replies.len() == count => replies,
            Ok(_) => vec![Err(internal(format!("{name} has not answered every call"))); count],
            Err(failure) => vec![Err(failure); count],
        }
    }

    /// Returns an admin client that is a super user of the cluster.
    fn admin(&self, cluster: &ClusterRef) -> Result<Admin, Failure> {
        let state = self.shared.lock();
        let mut admins = self.admins.lock();
        admins.retain(|key, (version, _)| {
            state.store.get(key).is_some_and(|secret| secret.resource_version() == version)
        });
        let key = Key::new(kinds::SECRET, &cluster.namespace, &cluster.operator_secret());
        if let Some((_, admin)) = admins.get(&key) {
            return Ok(admin.clone());
        }
        let missing = || Failure::new("ClusterNotReady", format!("{key} is missing"));
        let secret = state.store.get(&key).ok_or_else(missing)?;
        let entry = |name| secret.secret_text(name).ok_or_else(missing);
        let identity = Identity { certificate: entry("tls.crt")?, key: entry("tls.key")? };
        let client = self.client(cluster.internal_bootstrap(), identity, entry("ca.crt")?)?;
        let admin = Admin::new(&client);
        admins.insert(key.clone(), (secret.resource_version().to_owned(), admin.clone()));
        Ok(admin)
    }

    /// Returns a client that authenticates with a certificate.
    fn client(
        &self,
        servers: String,
        identity: Identity,
        trusted: String,
    ) -> Result<Cluster, Failure> {
        let properties = [
            ("bootstrap.servers", servers),
            ("request.timeout.ms", "10000".to_owned()),
            ("default.api.timeout.ms", "15000".to_owned()),
            ("security.protocol", "SSL".to_owned()),
            ("ssl.keystore.type", "PEM".to_owned()),
            ("ssl.keystore.key", identity.key),
            ("ssl.keystore.certificate.chain", identity.certificate),
            ("ssl.truststore.type", "PEM".to_owned()),
            ("ssl.truststore.certificates", trusted),
        ];
        let properties = properties.map(|(name, value)| (name.to_owned(), value)).into();
        let config = ClientConfig::from_properties(&properties, "ottla-operator");
        Ok(Cluster::new(&self.env, config.map_err(kafka_error)?))
    }
}
