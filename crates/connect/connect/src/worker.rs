//! What all tasks of a worker share.

use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use budget::{JobId, Service};
use client_core::{Cluster, ProducerConfig};
use connector::{Plugin, SettingError, Settings};
use env::Env;
use wire::Str;

use crate::Properties;
use crate::catalogue::Catalogue;
use crate::client_settings::{ClientSettings, Purpose};
use crate::error::ApiError;
use crate::loggers::Loggers;
use crate::meters::{Rules, WorkerMeter};
use crate::providers::Providers;
use crate::settings::{Mode, WorkerSettings};
use crate::store::{ConfigStore, Log, OffsetStore, Producers, StatusStore, WorkerKind};
use crate::threads::TaskThreads;

/// How long storing a change in a topic may take.
const STORE_TIME_MAX: Duration = Duration::from_secs(30);

/// A worker. Clones are the same one.
#[derive(Clone)]
pub struct Worker(Arc<Inner>);

struct Inner {
    env: Env,
    /// How other workers and people call it: `host:port` of its REST interface.
    id: String,
    settings: WorkerSettings,
    catalogue: Catalogue,
    providers: Providers,
    configs: ConfigStore,
    statuses: StatusStore,
    offsets: OffsetStore,
    threads: TaskThreads,
    meter: WorkerMeter,
    rules: Option<Rules>,
    loggers: OnceLock<Arc<dyn Loggers>>,
}

impl Worker {
    /// Prepares a worker; nothing runs yet. `id` is `host:port` of its REST interface.
    ///
    /// # Errors
    /// A setting is wrong, or what is stored cannot be read.
    pub async fn new(
        env: &Env,
        id: String,
        settings: WorkerSettings,
        catalogue: Catalogue,
    ) -> Result<Self, ApiError> {
        let wrong = |error: SettingError| ApiError::bad(error.to_string());
        let providers = Providers::new(env, &settings.all).map_err(wrong)?;
        let rules = Box::pin(Rules::load(env, &settings.all)).await.map_err(wrong)?;
        let memory = |apply| ready(Ok(Log::in_memory(apply)));
        let (configs, statuses, offsets) = match &settings.mode {
            Mode::Standalone { offsets_file } => {
                let open = |apply| {
                    ready(match offsets_file {
                        Some(path) => Log::in_file(env, path, apply),
                        None => Ok(Log::in_memory(apply)),
                    })
                };
                let configs = ConfigStore::new(memory).await?;
                (configs, StatusStore::new(memory).await?, OffsetStore::new(open).await?)
            }
            Mode::Distributed(group) => {
                let client = ClientSettings {
                    worker: &settings,
                    connector: None,
                    purpose: Purpose::Produce,
                };
                let config = client.cluster("connect").map_err(wrong)?;
                // Nobody waits for ever while the cluster is away: a request is refused then.
                let producer = ProducerConfig {
                    block_max: STORE_TIME_MAX,
                    delivery_timeout: STORE_TIME_MAX,
                    // The last statuses of a deleted tenant must not bring its topics back.
                    may_create_topics: settings.tenancy.is_none() && group.configs.is_created,
                    ..client.producer().map_err(wrong)?
                };
                let cluster = Cluster::new(env, config);
                let open = |topic, producer, apply| Log::in_topic(&cluster, topic, producer, apply);
                let shared = Producers { all: producer.clone(), leader: None };
                let leader = settings.fences_leaders.then(|| ProducerConfig {
                    transactional_id: Some(Str::copy_from(&format!(
                        "connect-cluster-{}",
                        group.id
                    ))),
                    ..producer.clone()
                });
                let of_leader = Producers { all: producer, leader };
                let configs = ConfigStore::new(|apply| open(&group.configs, of_leader, apply));
                let configs = configs.await?;
                let statuses =
                    StatusStore::new(|apply| open(&group.statuses, shared.clone(), apply)).await?;
                let offsets = OffsetStore::new(|apply| open(&group.offsets, shared, apply)).await?;
                (configs, statuses, offsets)
            }
        };
        Ok(Worker(Arc::new(Inner {
            env: env.clone(),
            id,
            settings,
            catalogue,
            providers,
            configs,
            statuses,
            offsets,
            threads: TaskThreads::default(),
            meter: WorkerMeter::new(env.clock().wall_ms()),
            rules,
            loggers: OnceLock::new(),
        })))
    }

    /// Lets people see and change the levels of these loggers. Only the first call has an effect.
    #[must_use]
    pub fn with_loggers(self, loggers: Arc<dyn Loggers>) -> Self {
        _ = self.0.loggers.set(loggers);
        self
    }

    pub(crate) fn loggers(&self) -> Option<&dyn Loggers> {
        self.0.loggers.get().map(|loggers| &**loggers)
    }

    pub(crate) fn env(&self) -> &Env {
        &self.0.env
    }

    /// Names a connector in the memory pool.
    pub(crate) fn job_id(&self, connector: &str) -> JobId {
        let tenant = self.settings().tenancy.as_ref().map(|it| it.name.as_str());
        JobId::new(Service::Connect, tenant, connector)
    }

    pub(crate) fn threads(&self) -> &TaskThreads {
        &self.0.threads
    }

    pub(crate) fn meter(&self) -> &WorkerMeter {
        &self.0.meter
    }

    pub(crate) fn rules(&self) -> Option<&Rules> {
        self.0.rules.as_ref()
    }

    pub(crate) fn id(&self) -> &str {
        &self.0.id
    }

    pub(crate) fn kind(&self) -> WorkerKind {
        if self.settings().is_in_node { WorkerKind::Node } else { WorkerKind::Standalone }
    }

    pub(crate) fn settings(&self) -> &WorkerSettings {
        &self.0.settings
    }

    pub(crate) fn catalogue(&self) -> &Catalogue {
        &self.0.catalogue
    }

    pub(crate) fn providers(&self) -> &Providers {
        &self.0.providers
    }

    /// Replaces the placeholders in a connector's settings. No plugin gets settings in another way,
    /// so this is also where those of a tenant are checked.
    pub(crate) fn resolve(
        &self,
        given: &Properties,
        plugin: &Plugin,
    ) -> Result<Settings, SettingError> {
        let settings = match &self.settings().tenancy {
            None => self.providers().resolve(given, Some(plugin))?,
            Some(tenancy) => {
                let settings = Settings::from_iter(given);
                tenancy.safe.check(self.catalogue(), plugin, &settings).map(|()| settings)?
            }
        };
        crate::adoption::upgrade::check_defaults(self.settings(), plugin, &settings)?;
        Ok(settings)
    }

    /// A client that acts as the owner of a connector, if that has one.
    pub(crate) fn as_owner(
        &self,
        env: &Env,
        given: &Properties,
    ) -> Option<Result<Cluster, SettingError>> {
        let (worker, connector) = (self.settings(), Settings::from_iter(given));
        let client =
            ClientSettings { worker, connector: Some(&connector), purpose: Purpose::Administrate };
        let connect = |_| Ok(Cluster::new(env, client.cluster("connect-owner")?));
        worker.owner(|name| connector.given(name)).transpose().map(connect)
    }

    pub(crate) fn configs(&self) -> &ConfigStore {
        &self.0.configs
    }

    pub(crate) fn statuses(&self) -> &StatusStore {
        &self.0.statuses
    }

    pub(crate) fn offsets(&self) -> &OffsetStore {
        &self.0.offsets
    }
}
