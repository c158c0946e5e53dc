//! Exactly-once sources: sees to it that only the newest tasks of a connector write.
//!
//! Before a task begins, the leader fences all producers of earlier tasks, since there may have been
//! more of them, with other parts of the source. Then the task takes over the transactional id of its
//! number, and looks whether it is still one of the newest itself.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use client_core::{Admin, Cluster};
use connector::{Error, Plugin};
use web::Method;
use web::url::encode;

use super::{Herder, Inner};
use crate::Properties;
use crate::client_settings::{ClientSettings, Purpose};
use crate::error::ApiError;
use crate::exactly_once::limit_segments;
use crate::settings::Mode;
use crate::store::TaskId;
use crate::task::TransactionalId;

/// A task's claim to its part of the source.
#[derive(Clone)]
pub(crate) struct Ownership {
    herder: Weak<Inner>,
    id: TaskId,
    settings: Arc<Properties>,
}

impl Ownership {
    /// Ends whatever earlier tasks of the connector still write.
    ///
    /// # Errors
    /// The leader or the cluster is away.
    pub(crate) async fn fence_earlier(&self) -> Result<(), Error> {
        let name = self.id.connector.clone();
        self.ask(|herder| async move { herder.have_fenced(&name).await }).await
    }

    /// Tells whether the task is still to run on this worker, with these settings.
    ///
    /// # Errors
    /// The settings cannot be read.
    pub(crate) async fn holds(&self) -> Result<bool, Error> {
        let (id, settings) = (self.id.clone(), Arc::clone(&self.settings));
        self.ask(|herder| async move {
            herder.worker().configs().catch_up().await?;
            let state = herder.worker().configs().state();
            let connector = state.connector(&id.connector);
            let stored = connector.and_then(|(_, own)| own.tasks.get(id.task as usize));
            Ok(stored == Some(&settings) && herder.runs(&id.connector, Some(id.task)))
        })
        .await
    }

    /// Asks on the worker's own thread: connections that are made there outlive the task.
    async fn ask<T, F>(&self, question: impl FnOnce(Herder) -> F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, ApiError>> + Send + 'static,
    {
        let gone = || Error::Retry("the worker is shutting down".to_owned());
        let herder = Herder(self.herder.upgrade().ok_or_else(gone)?);
        let env = herder.worker().env().clone();
        let answer = env.spawn("connect fencing", question(herder)).await.map_err(|_| gone())?;
        answer.map_err(|refusal| Error::Retry(refusal.message))
    }
}

impl Herder {
    pub(super) fn ownership(&self, id: &TaskId, settings: &Arc<Properties>) -> Ownership {
        let settings = Arc::clone(settings);
        Ownership { herder: Arc::downgrade(&self.0), id: id.clone(), settings }
    }

    /// Fences the earlier tasks of a source, or has the leader do it.
    pub(super) async fn have_fenced(&self, name: &str) -> Result<(), ApiError> {
        match self.leader_elsewhere().await? {
            None => self.fence(name).await,
            Some(leader) => {
                let path = format!("/connectors/{}/fence", encode(name));
                self.ask_signed(&leader, Method::PUT, (path, Bytes::new())).await
            }
        }
    }

    /// Fences the earlier tasks of a source, unless that was done since its tasks were stored. Only
    /// the leader may do it.
    ///
    /// # Errors
    /// The connector is no source, or the cluster is away.
    pub(crate) async fn fence(&self, name: &str) -> Result<(), ApiError> {
        let configs = self.worker().configs();
        // Nobody stores other tasks meanwhile.
        let _leading = self.0.leading.lock().await;
        configs.lead().await?;
        configs.catch_up().await?;
        let state = configs.state();
        let (settings, connector) =
            state.connector(name).ok_or_else(|| ApiError::no_connector(name))?;
        if !matches!(self.plugin(settings), Some(Plugin::Source(_))) {
            return Err(ApiError::bad(format!("Connector {name} is not a source connector")));
        }
        if !connector.needs_fencing {
            return Ok(());
        }
        let now = u32::try_from(connector.tasks.len()).unwrap_or(u32::MAX);
        // A task takes over the id of its own number by itself.
        let earlier = connector.fencing.filter(|earlier| (*earlier, now) != (1, 1));
        let worker = self.worker().settings();
        if let Mode::Distributed(group) = &worker.mode {
            let admin = self.admin()?;
            if connector.fencing.is_none() && !worker.exactly_once {
                Box::pin(limit_segments(admin.cluster(), &group.offsets.name)).await;
            }
            for task in 0..earlier.unwrap_or(0) {
                let id = TaskId { connector: name.to_owned(), task };
                admin.fence_producer(&TransactionalId::new(worker, &group.id, &id).stored).await?;
            }
        }
        configs.put_fencing(name, now).await
    }

    fn admin(&self) -> Result<Admin, ApiError> {
        let worker = self.worker().settings();
        let client = ClientSettings { worker, connector: None, purpose: Purpose::Administrate };
        let config = client.cluster("connect-fencing");
        let config = config.map_err(|error| ApiError::bad(error.to_string()))?;
        Ok(Admin::new(&Cluster::new(self.worker().env(), config)))
    }

    /// Stores the settings of a connector's tasks, as the leader.
    pub(crate) async fn put_tasks(
        &self,
        name: &str,
        tasks: Vec<Properties>,
    ) -> Result<(), ApiError> {
        let _leading = self.0.leading.lock().await;
        self.worker().configs().put_tasks(name, tasks).await
    }
}
