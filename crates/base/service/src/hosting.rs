//! Starts and stops the services of a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use config::{Origin, ServerConfig, Value};
use env::Env;
use node::{BrokerView, Loggers, Node, StartError};
use system_topics::Declaration;

use crate::{Host, Interceptor, Running, Service, start_error};

/// The services of a node. Dropping this closes their listeners.
pub struct Services {
    list: &'static [Service],
    /// In the order of their start.
    started: Vec<(&'static Service, Running)>,
    /// The task that keeps the holds of jobs, from before the first service on.
    held_jobs: Option<Running>,
    interceptor: Option<Interceptor>,
    is_job_list_complete: Arc<AtomicBool>,
}

impl Services {
    /// None of the services runs yet.
    pub fn new(list: &'static [Service], interceptor: Option<Interceptor>) -> Self {
        Self {
            list,
            started: Vec::new(),
            held_jobs: None,
            interceptor,
            is_job_list_complete: Arc::default(),
        }
    }

    /// Starts the enabled services of the list, if the node is a broker.
    ///
    /// # Errors
    /// A required service failed to start, or the list is inconsistent.
    pub async fn start(
        list: &'static [Service],
        env: &Env,
        config: &ServerConfig,
        node: &Node,
        loggers: &Arc<Loggers>,
    ) -> Result<Self, StartError> {
        let mut services = Self::new(list, None);
        let all = list.iter().map(|it| it.declaration.name).collect();
        services.start_more(all, env, config, node, loggers).await?;
        Ok(services)
    }

    /// Starts the named services and those that they need, unless they are disabled or have started.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub async fn start_more(
        &mut self,
        mut names: Vec<&'static str>,
        env: &Env,
        config: &ServerConfig,
        node: &Node,
        loggers: &Arc<Loggers>,
    ) -> Result<(), StartError> {
        let Some(view) = &node.broker_view() else { return Ok(()) };
        if self.held_jobs.is_none() {
            self.held_jobs = Some(open_pool(env, config, view).await?);
        }
        let (addresses, identity) = (&node.addresses(), &node.identity);
        let mut wanted = Vec::new();
        for service in start_order(self.list)?.into_iter().rev() {
            let name = service.declaration.name;
            if names.contains(&name)
                && !self.has_started(name)
                && let Some(listeners) = listeners(service.declaration, config)?
            {
                names.extend(service.needs.iter().map(|it| it.name));
                wanted.push((service, listeners));
            }
        }
        self.is_job_list_complete.store(false, Ordering::Relaxed);
        while let Some((service, listeners)) = wanted.pop() {
            let title = service.declaration.title;
            let setting = service.declaration.listeners.first().map(|it| it.setting);
            let origin = setting.map(|name| config.static_config().origin(name));
            let started = &self.started;
            let host = Host {
                env,
                config,
                addresses,
                listeners,
                loggers,
                view,
                identity,
                key: node.key(),
                interceptor: self.interceptor.as_ref(),
                service,
                started,
            };
            let mut running = Running::in_node(host);
            let starting = (service.start)(host, &mut running);
            match node.progress().during(&format!("{title} to start"), starting).await {
                Ok(()) => {}
                Err(error) if service.is_required || running.is_required => return Err(error),
                Err(error) if matches!(origin, Some(None | Some(Origin::BuiltIn))) => {
                    tracing::info!("{title} is not started: {error}")
                }
                Err(error) => tracing::error!("{title} failed to start: {error}"),
            }
            if let Some(acceptor) = &running.acceptor {
                view.metrics.watch_certificates(service.declaration.name, acceptor);
            }
            if running.served.is_some() {
                let (name, counts) = (service.declaration.name, Arc::clone(&running.requests));
                view.add_metrics(move |text| counts.write(name, text));
            }
            self.started.push((service, running));
        }
        crate::owned::publish_queues(view);
        self.is_job_list_complete = crate::job_host::end_list(view);
        Ok(())
    }

    /// Whether the start of the service has been tried.
    pub fn has_started(&self, name: &str) -> bool {
        self.started.iter().any(|(it, _)| it.declaration.name == name)
    }

    /// Returns each URL that is served with its service, in the order of the list.
    pub fn urls(&self) -> impl Iterator<Item = (&Declaration, &str)> {
        let find =
            |service: &Service| self.started.iter().find(|(it, _)| std::ptr::eq(*it, service));
        self.list.iter().filter_map(find).flat_map(|(service, running)| {
            running.urls.iter().map(|url| (service.declaration, url.as_str()))
        })
    }

    /// Stops the services in the reverse order of their start.
    pub async fn stop(self) {
        for (_, running) in self.started.into_iter().rev() {
            running.stop().await;
        }
    }
}

async fn open_pool(
    env: &Env,
    config: &ServerConfig,
    view: &BrokerView,
) -> Result<Running, StartError> {
    crate::open_memory_pool(env, config.static_config().get(budget::SETTING))?;
    let pool = env.memory_pool().clone();
    view.add_metrics(move |text| crate::memory::write_metrics(&pool, text));
    let directory = node::settings::metadata_dir(config);
    let mut running = Running::default();
    Box::pin(crate::held_jobs::start(env, view, config.node.node_id, directory, &mut running))
        .await;
    Ok(running)
}

/// Returns the URLs of a service's first listener setting, or `None` if they disable the service.
fn listeners<'a>(
    service: &Declaration,
    config: &'a ServerConfig,
) -> Result<Option<&'a [String]>, StartError> {
    match service.listeners.first().map(|it| config.value(it.setting)) {
        None => Ok(Some(&[])),
        Some(Some(Value::List(urls))) => Ok((!urls.is_empty()).then_some(urls.as_slice())),
        Some(_) => {
            Err(start_error(format!("the listeners of {} are not a list setting", service.title)))
        }
    }
}

/// Returns the order of the list, except that a service follows those that it needs.
fn start_order(list: &[Service]) -> Result<Vec<&Service>, StartError> {
    let (mut waiting, mut order) = (Vec::from_iter(list), Vec::<&Service>::new());
    while let Some(first) = waiting.first() {
        let is_met = |need: &&Declaration| order.iter().any(|it| it.declaration.name == need.name);
        let Some(next) = waiting.iter().position(|it| it.needs.iter().all(is_met)) else {
            let title = first.declaration.title;
            return Err(start_error(format!("the needs of {title} are unlisted or form a cycle")));
        };
        order.push(waiting.remove(next));
    }
    Ok(order)
}
