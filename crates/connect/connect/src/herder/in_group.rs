//! What a worker does as one of a group: it runs only its part, and changes go through the leader.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::Cluster;
use connector::{Setting, SettingError};
use web::client::{ClientRequest, ask};
use web::header::HeaderValue;
use web::{HeaderMap, Method, header};

use super::Herder;
use crate::Properties;
use crate::client_settings::{ClientSettings, Purpose};
use crate::error::ApiError;
use crate::group::{
    ALGORITHM, ALGORITHM_HEADER, Group, MemberSettings, MemberStatus, Peer, PeerAddress,
    SIGNATURE_HEADER, SessionKey, Unit, take_part,
};
use crate::settings::Mode;
use crate::store::{ConfigState, TaskId};
use crate::tenancy::TENANT_HEADER;

const PROTOCOL: Setting =
    Setting::string("connect.protocol", "The newest rebalance protocol that the worker uses.")
        .default("sessioned")
        .one_of(&["eager", "compatible", "sessioned"]);
const SESSION_TIMEOUT: Setting = Setting::int(
    "session.timeout.ms",
    "A worker that sends no heartbeat for this long is removed from the group.",
)
.default("10000")
.between(1, i32::MAX as i64);
const HEARTBEAT: Setting = Setting::int(
    "heartbeat.interval.ms",
    "The interval between heartbeats to the group coordinator.",
)
.default("3000")
.between(1, i32::MAX as i64);
const REBALANCE_TIMEOUT: Setting = Setting::int(
    "rebalance.timeout.ms",
    "How long workers may take to rejoin the group in a rebalance.",
)
.default("60000")
.between(1, i32::MAX as i64);
const DELAY_MAX: Setting = Setting::int(
    "scheduled.rebalance.max.delay.ms",
    "How long to wait for a departed worker before its connectors and tasks are reassigned.",
)
.default("300000")
.between(0, i32::MAX as i64);
const KEY_TTL: Setting = Setting::int(
    "inter.worker.key.ttl.ms",
    "How often the leader rotates the session key that signs requests between workers.",
)
.default("3600000")
.between(0, i32::MAX as i64);

/// How long another worker may take to answer.
const LIMIT: Duration = Duration::from_secs(90);
/// How long it may still take once the group has gone on without that worker, whose host may hang.
const DEPARTURE_GRACE: Duration = Duration::from_millis(500);

impl Herder {
    /// Starts the tasks of a member, if this worker has a group.
    pub(super) fn join_group(&self) -> Result<(), ApiError> {
        let (Some(group), Mode::Distributed(names)) =
            (&self.0.group, &self.worker().settings().mode)
        else {
            return Ok(());
        };
        let wrong = |error: SettingError| ApiError::bad(error.to_string());
        let all = &self.worker().settings().all;
        let worker = self.worker().settings();
        let client = ClientSettings { worker, connector: None, purpose: Purpose::Administrate };
        let ms = |setting| -> Result<Duration, ApiError> {
            Ok(Duration::from_millis(all.integer(setting).map_err(wrong)?.unsigned_abs()))
        };
        let times = (ms(&SESSION_TIMEOUT)?, ms(&HEARTBEAT)?, ms(&REBALANCE_TIMEOUT)?);
        let settings = MemberSettings {
            config: MemberSettings::group(&names.id, times),
            delay_max: i32::try_from(all.integer(&DELAY_MAX).map_err(wrong)?).unwrap_or(i32::MAX),
            version_max: match all.required(&PROTOCOL).map_err(wrong)?.to_ascii_lowercase().as_str()
            {
                "eager" => 0,
                "compatible" => 1,
                _ => 2,
            },
            url: self.url(),
        };
        let cluster =
            Cluster::new(self.worker().env(), client.cluster("connect-group").map_err(wrong)?);
        let cluster = cluster.counted(&self.worker().meter().group);
        let member = take_part(self.clone(), group.clone(), cluster, settings);
        let env = self.worker().env();
        _ = self.0.member_tasks.set([
            env.spawn("connect group", member),
            env.spawn("connect settings", self.clone().follow_settings(group.clone())),
        ]);
        Ok(())
    }

    /// Follows what others store: more or less to run is shared anew, anything else is carried out.
    async fn follow_settings(self, group: Group) {
        let configs = self.worker().configs();
        let mut changes = configs.changes();
        let mut known = configs.state();
        let tasks = |state: &ConfigState, name: &str| Some(state.connector(name)?.1.tasks.len());
        while changes.changed().await.is_ok() {
            self.apply_levels();
            let now = configs.state();
            if now.differences(&known).iter().any(|it| tasks(&now, it) != tasks(&known, it)) {
                group.rejoin();
            }
            known = now;
            self.reconcile().await;
        }
    }

    fn url(&self) -> String {
        let advertised = self.worker().settings().advertised.as_deref();
        format!("http://{}/", advertised.unwrap_or_else(|| self.worker().id()))
    }

    /// Waits for a group that is about to agree, for no longer than `limit`.
    pub(crate) async fn joined(&self, limit: Duration) {
        if let Some(group) = &self.0.group {
            group.joined(limit).await;
        }
    }

    pub(crate) fn standing(&self) -> Option<Arc<MemberStatus>> {
        self.0.group.as_ref().map(Group::standing)
    }

    /// Tells whether a connector, or one of its tasks, is to run on this worker.
    pub(crate) fn runs(&self, connector: &str, task: Option<u32>) -> bool {
        let Some(standing) = self.standing() else { return true };
        let task = task.map_or(Unit::CONNECTOR, |task| i32::try_from(task).unwrap_or(i32::MAX));
        standing.units.contains(&Unit { connector: connector.into(), task })
    }

    pub(super) fn generation(&self) -> i32 {
        self.standing().map_or(0, |standing| standing.generation)
    }

    /// The worker that has to carry out changes; `None` if it is this one.
    ///
    /// # Errors
    /// The group has no leader at present.
    pub(crate) async fn leader_elsewhere(&self) -> Result<Option<Peer>, ApiError> {
        let standing = match self.standing() {
            Some(standing) if !standing.is_member => return Err(rebalancing()),
            Some(standing) if !standing.is_leader => standing,
            _ => return Ok(None),
        };
        let address = match (&self.worker().settings().nodes, standing.leader_node) {
            (Some(nodes), Some(node)) => nodes.by_id(node).await.map(PeerAddress::Node),
            _ => None,
        };
        // Standalone workers on several machines that are all called localhost cannot reach each
        // other. Then each stores changes itself, and all follow.
        let url = Some(standing.leader_url.clone()).filter(|url| *url != self.url());
        Ok(address.or_else(|| url.map(PeerAddress::Url)).map(Peer::last))
    }

    /// The worker that runs a task, or knows which does; `None` if this one runs it, or nobody.
    ///
    /// # Errors
    /// That worker is unknown.
    pub(crate) async fn owner_elsewhere(&self, id: &TaskId) -> Result<Option<Peer>, ApiError> {
        let task = i32::try_from(id.task).unwrap_or(i32::MAX);
        let unit = Unit { connector: id.connector.as_str().into(), task };
        let Some(standing) = self.standing().filter(|it| !it.units.contains(&unit)) else {
            return Ok(None);
        };
        let count = self.worker().configs().task_count(&id.connector);
        let exists = count.is_some_and(|count| (id.task as usize) < count);
        if exists
            && let Some(nodes) = &self.worker().settings().nodes
            && let Some(status) = self.worker().statuses().task(id)
            && let Some(route) = nodes.by_address(&status.worker_id).await
        {
            return Ok(Some(Peer::last(PeerAddress::Node(route))));
        }
        if standing.is_leader {
            let url = standing.owners.get(&unit);
            return Ok(url.map(|url| Peer::last(PeerAddress::Url(url.to_string()))));
        }
        match self.leader_elsewhere().await? {
            None if exists => Err(ApiError::new(
                409,
                format!(
                    "Task {id} is on a worker that this one cannot reach: set rest.advertised.host.name"
                ),
            )),
            leader => Ok(leader.map(|it| Peer { may_forward: true, ..it })),
        }
    }

    /// Stores the settings of a connector's tasks, or has the leader do it.
    pub(super) async fn store_tasks(
        &self,
        name: &str,
        tasks: Vec<Properties>,
    ) -> Result<(), ApiError> {
        let Some(leader) = self.leader_elsewhere().await? else {
            return self.put_tasks(name, tasks).await;
        };
        let body = serde_json::to_vec(&tasks);
        let body = body.map_err(|error| ApiError::internal(error.to_string()))?;
        let path = format!("/connectors/{}/tasks", web::url::encode(name));
        self.ask_signed(&leader, Method::POST, (path, body.into())).await
    }

    /// Asks the leader for what only workers of the group may ask.
    pub(super) async fn ask_signed(
        &self,
        leader: &Peer,
        method: Method,
        (path, body): (String, Bytes),
    ) -> Result<(), ApiError> {
        let mut headers = HeaderMap::new();
        let key = self.worker().configs().state().session_key.clone();
        if let Some(signature) = key.and_then(|key| key.sign(&body))
            && let Ok(signature) = HeaderValue::from_str(&signature)
        {
            headers.insert(SIGNATURE_HEADER, signature);
            headers.insert(ALGORITHM_HEADER, HeaderValue::from_static(ALGORITHM));
        }
        let target = format!("{path}?forward=false");
        let (status, answer) = self.ask(leader, method, (target, headers, body)).await?;
        if status < 300 {
            return Ok(());
        }
        let text = String::from_utf8_lossy(&answer);
        Err(ApiError::internal(format!("the leader rejected {path}: {status} {text}")))
    }

    /// Sends a request to another worker.
    pub(crate) async fn ask(
        &self,
        peer: &Peer,
        method: Method,
        (target, mut headers, body): (String, HeaderMap, Bytes),
    ) -> Result<(u16, Bytes), ApiError> {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let tenant = self.worker().settings().tenancy.as_ref();
        if let Some(tenant) = tenant.and_then(|it| HeaderValue::from_str(&it.name).ok()) {
            headers.insert(TENANT_HEADER, tenant);
        }
        let question = ClientRequest { method, target, headers, body };
        let failed = |error: String| {
            ApiError::internal(format!("request to another worker failed: {error}"))
        };
        let url = match &peer.address {
            PeerAddress::Url(url) => url,
            PeerAddress::Node(route) => {
                let reply =
                    route.send(question, LIMIT).await.map_err(|it| failed(it.to_string()))?;
                return Ok((reply.status, reply.body));
            }
        };
        let wrong =
            || ApiError::internal(format!("{url} is not a valid URL; expected http://host:port"));
        let address = url.strip_prefix("http://").ok_or_else(wrong)?.trim_end_matches('/');
        let (host, port) = address.rsplit_once(':').ok_or_else(wrong)?;
        let port = port.parse().map_err(|_| wrong())?;
        let env = self.worker().env();
        let departed = async {
            match &self.0.group {
                Some(group) => group.departed(url).await,
                None => std::future::pending().await,
            }
            env.sleep(DEPARTURE_GRACE).await;
        };
        let reply = tokio::select! {
            biased;
            reply = ask(env, (host, port), question, LIMIT) => reply,
            () = departed => Err(format!(
                "{url} did not respond and was replaced; the request may have been executed"
            )),
        };
        let reply = reply.map_err(failed)?;
        Ok((reply.status, reply.body))
    }

    /// Takes what another worker has signed.
    ///
    /// # Errors
    /// It is not signed with the secret of the group.
    pub(crate) fn check_signature(
        &self,
        body: &[u8],
        signature: Option<&str>,
    ) -> Result<(), ApiError> {
        let Some(signature) = signature else {
            return Err(ApiError::bad("Internal request missing required signature"));
        };
        let key = self.worker().configs().state().session_key.clone();
        if key.is_some_and(|key| key.verifies(body, signature)) {
            Ok(())
        } else {
            Err(ApiError::new(403, "the request is not signed by a worker of this group"))
        }
    }

    /// Makes a new secret if this worker leads and there is none, or only an old one.
    pub(crate) async fn renew_session_key(&self) {
        let is_leader = self.standing().is_some_and(|standing| standing.is_leader);
        let configs = self.worker().configs();
        let ttl = self.worker().settings().all.integer(&KEY_TTL).unwrap_or(i64::MAX);
        let now = self.worker().env().clock().wall_ms();
        let key = configs.state().session_key.clone();
        let is_good = key.is_some_and(|key| ttl == 0 || now - key.created_at < ttl);
        if is_leader && !is_good {
            let key = SessionKey::generate(self.worker().env());
            if let Err(error) = configs.put_session_key(&key).await {
                tracing::warn!("cannot rotate the session key: {error}");
            }
        }
    }
}

fn rebalancing() -> ApiError {
    ApiError::new(
        409,
        "Cannot complete request momentarily due to stale configuration (typically caused by a \
         concurrent config change)",
    )
}
