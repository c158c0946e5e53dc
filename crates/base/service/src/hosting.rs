//! Starts and stops the services of a node.

use std::sync::Arc;

use config::{Origin, ServerConfig, Value};
use env::Env;
use node::{Loggers, Node, StartError};
use system_topics::Declaration;

use crate::{Host, Running, Service, start_error};

/// The services of a node. Dropping this closes their listeners.
pub struct Services {
    list: &'static [Service],
    /// In the order of their start.
    started: Vec<(&'static Service, Running)>,
}

impl Services {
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
        let mut services = Self { list, started: Vec::new() };
        let Some(view) = &node.broker_view() else { return Ok(services) };
        let (addresses, identity) = (&node.addresses(), &node.identity);
        for service in start_order(list)? {
            let title = service.declaration.title;
            let setting = service.declaration.listeners.first().map(|it| it.setting);
            let origin = setting.map(|name| config.static_config().origin(name));
            let listeners: &[String] = match setting.map(|name| config.value(name)) {
                None => &[],
                Some(Some(Value::List(listeners))) if listeners.is_empty() => continue,
                Some(Some(Value::List(listeners))) => listeners,
                Some(_) => {
                    return Err(start_error(format!(
                        "the listeners of {title} are not a list setting"
                    )));
                }
            };
            let started = &services.started;
            let host = Host {
                env,
                config,
                addresses,
                listeners,
                loggers,
                view,
                identity,
                key: node.key(),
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
            if running.served.is_some() {
                let (name, counts) = (service.declaration.name, Arc::clone(&running.requests));
                view.add_metrics(move |text| counts.write(name, text));
            }
            services.started.push((service, running));
        }
        crate::job_host::end_list(view);
        Ok(services)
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
