//! Runs the commands of `ottla table` and the console, with their sender's permissions on topics. The
//! broker's table of commands has those on the cluster.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, BoxFuture};
use connector::verify::{Scan, Scanned};
use iceberg_catalog::{Catalog, TableName};
use jobs::{Job, Runner as _, Scheduler};
use metadata::{Image, TopicTable};
use requests::RequestContext;
use security::{Operation, Resource};
use table_admin::{Command, Refusal, Reply, Request, Sink, TableState, TableStatus};
use wire::{ErrorCode, Str};

use super::{Tables, files, status_of, tables, transfers};
use crate::status::{State, Status};
use crate::writer::staged_names;

/// How long a command waits for the writer's first result, a rebuild or a replay.
const START_TIMEOUT: Duration = Duration::from_secs(20);
const START_POLL: Duration = Duration::from_millis(50);

/// With the directory of the broker's default warehouse.
#[derive(Clone)]
pub struct Commands(pub Arc<Scheduler<Tables>>, pub PathBuf);

impl Commands {
    /// Runs a command, and returns its result as JSON. For most, that is a [`Reply`].
    pub fn run(self, sender: &RequestContext, command: Command) -> BoxFuture<'static, Vec<u8>> {
        let sender = sender.clone();
        Box::pin(async move {
            let reply = match command {
                Command::List { with_detached } => self.list(&sender, with_detached).await,
                Command::Restart { topic, request } => self.restart(&sender, &topic, request).await,
                Command::Drop { table } => self.drop_table(&sender, &table).await,
                Command::Move { from } => self.move_tables(&sender, from).await,
                Command::Scan { topic, scan } => {
                    return serde_json::to_vec(&self.scan(&sender, &topic, scan).await)
                        .unwrap_or_default();
                }
                Command::Adopt { sink, execute } => {
                    return serde_json::to_vec(&self.adopt(&sender, sink, execute).await)
                        .unwrap_or_default();
                }
                Command::Files(command) => {
                    return serde_json::to_vec(&files::run(&self.0, sender, command).await)
                        .unwrap_or_default();
                }
                Command::Offsets { topic } => {
                    return serde_json::to_vec(&self.offsets(&sender, &topic).await)
                        .unwrap_or_default();
                }
            };
            serde_json::to_vec(&reply).unwrap_or_default()
        })
    }

    async fn list(&self, sender: &RequestContext, with_detached: bool) -> Reply {
        let image = self.image()?;
        let tables = tables(&image);
        let mut all: Vec<_> =
            tables.iter().filter_map(|it| self.describe(sender, &image, it)).collect();
        if with_detached && image.topics.id(system_topics::ICEBERG_CATALOG).is_some() {
            let stored = self.with_catalog(|catalog| async move { catalog.list().await }).await?;
            let mut shown: BTreeSet<_> =
                tables.iter().map(|it| (name_of(it), it.topic.to_string())).collect();
            for table in &tables {
                shown.extend(staged_names(&name_of(table)).map(|it| (it, table.topic.to_string())));
            }
            let errors: Vec<_> = shown
                .iter()
                .chain(&stored)
                .map(|(name, topic)| (name.errors(), topic.clone()))
                .collect();
            shown.extend(errors);
            for (name, topic) in stored.iter().filter(|it| !shown.contains(*it)) {
                all.extend(visible_stored(sender, name, topic).map(|topic| TableStatus {
                    topic,
                    table: name.to_string(),
                    state: TableState::Detached,
                    ..TableStatus::default()
                }));
            }
        }
        Ok(all)
    }

    fn describe(
        &self,
        sender: &RequestContext,
        image: &Image,
        table: &TopicTable<'_>,
    ) -> Option<TableStatus> {
        let topic = visible(sender, table.topic)?;
        let may = |operation| sender.may_unlogged(operation, Resource::Topic(table.topic));
        let config = self.0.host.state()?.1;
        let broker = Tables::broker(image, &config, table.topic);
        let is_own = broker == Some(config.node.node_id);
        let status = is_own.then(|| {
            let status = self.0.job(table.topic).map(status_of).unwrap_or_default();
            status.report(may(Operation::Read) || may(Operation::DescribeConfigs))
        });
        Some(TableStatus {
            topic,
            table: name_of(table).to_string(),
            broker,
            ..status.unwrap_or_default()
        })
    }

    async fn restart(&self, sender: &RequestContext, topic: &str, request: Request) -> Reply {
        let topic =
            sender.access.tenant().map_or_else(|| Str::copy_from(topic), |it| it.stored(topic));
        require(sender, Operation::AlterConfigs, &topic)?;
        require(sender, Operation::Read, &topic)?;
        if request.rebuild || request.cancel_rebuild || request.roll_back {
            require(sender, Operation::Delete, &topic)?;
        }
        self.0.resume(&topic);
        // A setting that was changed just before must not end the new writer.
        self.0.settle().await;
        let Job { plan, halt, .. } = self.0.job(&topic).ok_or_else(changed)?;
        let settings = plan.ok_or_else(|| halt.map_or_else(changed, rejected))?;
        if request.skip || request.rebuild || request.cancel_rebuild {
            let name = TableName::new(&settings.namespace, &settings.name);
            self.require_same_topic(sender, name, settings.topic_id.to_string()).await?;
        }
        if request.rebuild && !request.accept_data_loss {
            let Tables(shared) = self.0.runner().await.map_err(rejected)?;
            let check =
                transfers::check_loss(Arc::clone(shared), settings.clone(), request.take_over);
            run_command(shared, "table scan", Box::pin(check)).await??;
        }
        let permit = self.0.host.admit(&topic).map_err(rejected)?;
        if !self.0.restart(&topic, settings, request, permit) {
            return Err(changed());
        }
        tracing::info!(%topic, ?request, "{} restarts the table", sender.principal);
        let deadline = self.0.env.now() + START_TIMEOUT;
        while self.0.job(&topic).is_some_and(|it| is_busy(&status_of(it)))
            && self.0.env.now() < deadline
        {
            self.0.env.sleep(START_POLL).await;
        }
        let image = self.image()?;
        let table = tables(&image).into_iter().find(|it| *it.topic == topic);
        Ok(vec![table.and_then(|it| self.describe(sender, &image, &it)).ok_or_else(changed)?])
    }

    async fn move_tables(&self, sender: &RequestContext, from: Option<String>) -> Reply {
        let config = self.0.host.state().ok_or_else(changed)?.1;
        if !config.iceberg.catalog_uri.is_empty() {
            return Err(rejected("only the tables of the built-in catalog can be moved"));
        }
        if config.iceberg.warehouse_url.is_empty() {
            return Err(rejected("first restart all brokers with the new iceberg.warehouse.url"));
        }
        let from = from.map_or_else(|| self.1.clone(), PathBuf::from);
        tracing::info!("{} moves the tables from {}", sender.principal, from.display());
        let Tables(shared) = self.0.runner().await.map_err(rejected)?;
        let moving = Box::pin(transfers::move_tables(Arc::clone(shared), from));
        run_command(shared, "table move", moving).await?
    }

    async fn adopt(
        &self,
        sender: &RequestContext,
        sink: Sink,
        execute: bool,
    ) -> Result<String, Refusal> {
        require(sender, Operation::AlterConfigs, &sink.topic)?;
        require(sender, Operation::Read, &sink.topic)?;
        let image = self.image()?;
        if let Some(name) =
            tables(&image).iter().find(|it| it.topic.as_str() == sink.topic).map(name_of)
        {
            return Err(rejected(format!(
                "topics: the topic already has the table {name}; if a move has made it, delete the connector"
            )));
        }
        let permit = self.0.host.admit(&sink.topic).map_err(rejected)?;
        tracing::info!(?sink, execute, "{} adopts a sink's table", sender.principal);
        let Tables(shared) = self.0.runner().await.map_err(rejected)?;
        let adopting = Box::pin(transfers::adopt(Arc::clone(shared), image, sink, execute));
        let task = shared.env.spawn("table adoption", async move {
            let _permit = permit;
            adopting.await
        });
        task.await.map_err(|error| refusal(ErrorCode::UnknownServerError, error.to_string()))?
    }

    /// Returns the stored name of a topic that the sender may read, and the name of its table.
    fn readable(&self, sender: &RequestContext, topic: &str) -> Result<(Str, TableName), Refusal> {
        let stored =
            sender.access.tenant().map_or_else(|| Str::copy_from(topic), |it| it.stored(topic));
        require(sender, Operation::Read, &stored)?;
        let image = self.image()?;
        let name = tables(&image).iter().find(|it| *it.topic == stored).map(name_of);
        Ok((stored, name.ok_or_else(|| rejected(format!("topic {topic} has no Iceberg table")))?))
    }

    async fn scan(
        &self,
        sender: &RequestContext,
        topic: &str,
        scan: Scan,
    ) -> Result<Scanned, Refusal> {
        let (topic, name) = self.readable(sender, topic)?;
        let id = self.image()?.topics.id(&topic).ok_or_else(changed)?.to_string();
        let Tables(shared) = self.0.runner().await.map_err(rejected)?;
        let own = Arc::clone(shared);
        let scanning = async move { Box::pin(crate::compared::scan(&own, name, &id, scan)).await };
        run_command(shared, "table scan", scanning).await?.map_err(rejected)
    }

    async fn offsets(
        &self,
        sender: &RequestContext,
        topic: &str,
    ) -> Result<Vec<(i32, i64)>, Refusal> {
        let (topic, _) = self.readable(sender, topic)?;
        let Tables(shared) = self.0.runner().await.map_err(rejected)?;
        let group = group_of(&topic);
        let committed =
            Admin::new(&shared.cluster).group_offsets(&group, None).await.map_err(rejected)?;
        Ok(committed.iter().map(|(at, it)| (at.1, it.offset)).collect())
    }

    async fn drop_table(&self, sender: &RequestContext, table: &str) -> Reply {
        let name =
            TableName::parse(table).ok_or_else(|| rejected("name the table as NAMESPACE.TABLE"))?;
        let topic = self
            .topic_of(name.clone())
            .await?
            .filter(|it| visible_stored(sender, &name, it).is_some());
        let topic = topic.ok_or_else(|| {
            refusal(ErrorCode::ResourceNotFound, format!("there is no table {table}"))
        })?;
        require(sender, Operation::Delete, &topic)?;
        let image = self.image()?;
        let topic_id = image.topics.id(&topic).map(|id| id.to_string()).unwrap_or_default();
        self.require_same_topic(sender, name.clone(), topic_id).await?;
        let written = tables(&image).iter().find(|it| it.topic.as_str() == topic).map(name_of);
        if written.as_ref().is_some_and(|it| *it == name || it.errors() == name) {
            return Err(rejected(format!(
                "table {table} is in use; set iceberg.enable=false on its topic first"
            )));
        }
        let ([a, b], mut others) = (staged_names(&name), Vec::new());
        for other in [a.errors(), a, b.errors(), b, name.errors()] {
            if written.as_ref() != Some(&other)
                && self.topic_of(other.clone()).await?.as_ref() == Some(&topic)
            {
                others.push(other);
            }
        }
        let permit = self.0.host.admit(&topic).map_err(rejected)?;
        tracing::info!(topic, "{} drops the table {name}", sender.principal);
        let ends_group = written.is_none() && !table.ends_with(config::iceberg::ERRORS_SUFFIX);
        self.with_catalog(move |catalog| async move {
            let _permit = permit;
            for other in others {
                catalog.drop_table(&other, true).await?;
            }
            catalog.drop_table(&name, true).await
        })
        .await?;
        if ends_group {
            self.delete_group(&topic).await;
        }
        Ok(Vec::new())
    }

    /// Deletes the group that shows a table's lag. A failure only warns, since the table is gone.
    async fn delete_group(&self, topic: &str) {
        let Ok(Tables(shared)) = self.0.runner().await else { return };
        let (admin, group) = (Admin::new(&shared.cluster), group_of(topic));
        match admin.delete_group(&group).await {
            Ok(()) | Err(client_core::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {}
            Err(error) => tracing::warn!("cannot delete group {group}: {error}"),
        }
    }

    /// The list also has a table whose metadata is lost.
    async fn topic_of(&self, name: TableName) -> Result<Option<String>, Refusal> {
        if self.image()?.topics.id(system_topics::ICEBERG_CATALOG).is_none() {
            return Ok(None);
        }
        self.with_catalog(move |catalog| async move {
            if let Some((_, topic)) = catalog.list().await?.into_iter().find(|it| it.0 == name) {
                return Ok(Some(topic));
            }
            Ok(catalog.load(&name).await?.and_then(|table| Some(table.source()?.topic)))
        })
        .await
    }

    /// The permissions on a topic do not reach the table of an earlier topic with its name.
    async fn require_same_topic(
        &self,
        sender: &RequestContext,
        name: TableName,
        topic_id: String,
    ) -> Result<(), Refusal> {
        if sender.may_on_own_cluster_unlogged(Operation::Alter) {
            return Ok(());
        }
        for name in [name.errors(), name] {
            let table =
                self.with_catalog(move |catalog| async move { catalog.load(&name).await }).await?;
            if table.and_then(|it| it.source()).is_some_and(|it| it.topic_id != topic_id) {
                return Err(needs_administrator("changing the table of a deleted topic"));
            }
        }
        Ok(())
    }

    /// Runs a call on the writers' thread, where it finishes even if the sender disconnects.
    async fn with_catalog<T, F>(
        &self,
        call: impl FnOnce(Arc<dyn Catalog>) -> F,
    ) -> Result<T, Refusal>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, iceberg_catalog::Error>> + Send + 'static,
    {
        let Tables(shared) = self.0.runner().await.map_err(rejected)?;
        let task = shared.env.spawn("table command", call(Arc::clone(&shared.catalog)));
        let failed = |text: String| refusal(ErrorCode::UnknownServerError, text);
        task.await.map_err(|it| failed(it.to_string()))?.map_err(|it| failed(it.to_string()))
    }

    fn image(&self) -> Result<Arc<Image>, Refusal> {
        Ok(self.0.host.state().ok_or_else(changed)?.0)
    }
}

/// Whether the writer is still carrying out its request.
fn is_busy(status: &Status) -> bool {
    let has_work = status.is_rebuilding || status.replay.is_some_and(|it| !it.is_done);
    status.state == State::Starting || status.state == State::Running && has_work
}

pub(super) fn group_of(topic: &str) -> Str {
    Str::copy_from(&format!("{}{topic}", system_topics::ICEBERG_GROUP_PREFIX))
}

pub(super) fn name_of(table: &TopicTable<'_>) -> TableName {
    TableName::new(&table.namespace, &table.name)
}

/// The name by which the sender knows a topic, if it may describe it.
fn visible(sender: &RequestContext, topic: &str) -> Option<String> {
    let name = sender.local_name(topic)?;
    sender.may_unlogged(Operation::Describe, Resource::Topic(topic)).then(|| name.to_owned())
}

/// [`visible`] for a table in the catalog. A topic from before a tenant may have had its prefix.
fn visible_stored(sender: &RequestContext, name: &TableName, topic: &str) -> Option<String> {
    let is_outside = sender.access.tenant().is_some_and(|it| it.name.as_str() != name.root());
    visible(sender, topic).filter(|_| !is_outside)
}

pub(super) fn require(
    sender: &RequestContext,
    operation: Operation,
    topic: &str,
) -> Result<(), Refusal> {
    if sender.may(operation, Resource::Topic(topic)) {
        return Ok(());
    }
    Err(refusal(
        ErrorCode::TopicAuthorizationFailed,
        format!("this requires {operation:?} on the table's topic"),
    ))
}

fn needs_administrator(what: &str) -> Refusal {
    refusal(ErrorCode::ClusterAuthorizationFailed, format!("{what} requires Alter on the cluster"))
}

fn changed() -> Refusal {
    rejected("the table has moved to another broker, or its settings have changed; try again")
}

/// Runs work that reads whole tables on their thread, until the memory guard stops it.
async fn run_command<T: Send + 'static>(
    shared: &crate::Shared,
    name: &'static str,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, Refusal> {
    let account = shared.env.memory_pool().account(budget::Service::Iceberg, name);
    let work = shared.env.metered(&account, work);
    let task = shared.env.spawn(name, async move {
        tokio::select! {
            biased;
            cause = account.stopped() => Err(cause),
            result = work => Ok(result),
        }
    });
    task.await.map_err(rejected)?.map_err(rejected)
}

pub(super) fn rejected(message: impl std::fmt::Display) -> Refusal {
    refusal(ErrorCode::InvalidRequest, message.to_string())
}

pub(super) fn refusal(code: ErrorCode, message: String) -> Refusal {
    Refusal { code: code.code(), message }
}
