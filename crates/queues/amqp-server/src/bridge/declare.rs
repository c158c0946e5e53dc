//! Authorizes a bridge when its exchange is declared.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use amqp_core::Code;
use amqp_core::bridge::{Bridge, Request};
use amqp_core::topology::{Change, Exchange};
use client_core::{ErrorCode, GroupOffset, OwnerError, Partitions, Str};
use wire::Uuid;

use super::worker::{Worker, has_owner};
use crate::error::{OrException, Result, from_kafka, is_code};
use crate::queues::Client;

/// In a virtual host. Each costs every node a few connections to the brokers.
const BRIDGES_MAX: usize = 100;
/// How long the members of a deleted exchange's group may take to leave it.
const GROUP_TIMEOUT: Duration = Duration::from_secs(15);
const GROUP_POLL: Duration = Duration::from_millis(200);
/// The address of a service account, for which only the ACLs for all hosts count.
const NO_HOST: IpAddr = IpAddr::V4(Ipv4Addr::BROADCAST);
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

impl Client {
    /// Returns the bridge that a new exchange asks for. A source has its start offsets by then.
    pub(crate) async fn open_bridge(&self, exchange: &Exchange) -> Result<Option<Arc<Bridge>>> {
        let Some(request) = Request::of(exchange)? else { return Ok(None) };
        let topic = request.topic;
        if system_topics::jobs::is_of_amqp(topic) || system_topics::find(topic).is_some() {
            let reason = format!("topic '{topic}' belongs to a queue or to the cluster itself");
            return Err(Code::PreconditionFailed.because(reason));
        }
        let count = self.node.catalog.read().bridges().filter(|it| it.vhost == self.vhost).count();
        if count >= BRIDGES_MAX {
            let reason = format!("a vhost has at most {BRIDGES_MAX} exchanges with a topic");
            return Err(Code::PreconditionFailed.because(reason));
        }
        let id = Uuid(self.node.env.random().uuid());
        let worker = Box::pin(self.worker(exchange, &request, id)).await?;
        let partitions = Box::pin(worker.check()).await?;
        if request.is_source {
            let start = if request.starts_at_earliest { EARLIEST } else { LATEST };
            Box::pin(commit_start(&worker, &partitions, start)).await?;
        }
        Ok(Some(worker.bridge))
    }

    /// Gives a bridge whose owner was deleted to the user who declares its exchange again.
    pub(crate) async fn adopt_bridge(&self, name: &str) -> Result<()> {
        let found = self.node.catalog.read().exchange(&self.vhost, name).cloned();
        let Some(mut exchange) = found else { return Ok(()) };
        let Some(request) = Request::of(&exchange)? else { return Ok(()) };
        exchange.bridge = match &exchange.bridge {
            Some(old) if has_owner(&self.node, old).await? => return Ok(()),
            Some(old) => {
                let worker = Box::pin(self.worker(&exchange, &request, old.id)).await?;
                Box::pin(worker.check()).await?;
                Some(worker.bridge)
            }
            // An older release has stored the arguments without acting on them.
            None => self.open_bridge(&exchange).await?,
        };
        self.node.catalog.write(vec![Change::exchange(&exchange)]).await
    }

    async fn worker(&self, exchange: &Exchange, request: &Request<'_>, id: Uuid) -> Result<Worker> {
        let admin = &self.account.admin;
        let (owner, identity, address) = if let Some(name) = request.service_account {
            let owner = admin.cluster().service_account(name).await.map_err(|error| match error {
                OwnerError::Brokers(error) => from_kafka(&error),
                _ => Code::AccessRefused.because(format!(
                    "x-topic-owner needs a service account {name}, and the role ServiceAccountUser on it"
                )),
            })?;
            (owner.name.into(), owner.identity.into(), None)
        } else {
            let own = admin.whoami().await.or_exception()?.ok_or_else(|| {
                Code::PreconditionFailed.because("an exchange with a topic needs upgraded brokers")
            })?;
            (own.name, own.identity, own.address.parse().ok())
        };
        let bridge = Bridge {
            id,
            vhost: self.vhost.clone(),
            exchange: exchange.name.clone(),
            topic: Str::copy_from(request.topic),
            is_source: request.is_source,
            routing_key: Str::copy_from(request.routing_key),
            owner,
            identity,
            address: address.unwrap_or(NO_HOST),
        };
        Ok(Worker::new(&self.node, &Arc::new(bridge)))
    }
}

async fn commit_start(worker: &Worker, partitions: &[i32], start: i64) -> Result<()> {
    let (Worker { node, bridge, account, .. }, group) = (worker, worker.group());
    let look_up = || async {
        let partitions = partitions.iter().map(|index| (bridge.topic.clone(), *index)).collect();
        let found = account.admin.offsets(partitions, start, true).await?;
        found.into_iter().map(|(at, offset)| Ok((at, GroupOffset::new(offset?)))).collect()
    };
    let offsets: Partitions<_> = account.admin.cluster().retrying(look_up).await.or_exception()?;
    let deadline = node.env.now() + GROUP_TIMEOUT;
    loop {
        // If another node has declared it meanwhile, later offsets would skip records.
        node.catalog.sync().await?;
        if node.catalog.read().bridges().any(|it| it.is_source && it.group() == bridge.group()) {
            return Ok(());
        }
        let Err(error) = account.admin.alter_group_offsets(&group, &offsets).await else {
            return Ok(());
        };
        if is_code(&error, ErrorCode::GroupAuthorizationFailed) {
            let reason = format!("the owner {} needs the ACL Read on group {group}", bridge.owner);
            return Err(Code::AccessRefused.because(reason));
        }
        if node.env.now() >= deadline {
            let reason = format!("cannot set the offsets of group {group}: {error}");
            return Err(Code::PreconditionFailed.because(reason));
        }
        node.env.sleep(GROUP_POLL).await;
    }
}
