//! Push subscriptions beside a broker.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use client_core::{BoxFuture, Cluster};
use config::ServerConfig;
use env::{Env, Task};
use metadata::Image;
use node::{BrokerView, Node};
use push::{Host, Scheduler};
use security::{Principal, Resource};

use crate::services::http_access::own_client;

pub(crate) struct Push {
    scheduler: Arc<Scheduler>,
    task: Task<()>,
}

struct Broker {
    env: Env,
    config: ServerConfig,
    addresses: Vec<(String, SocketAddr)>,
    view: BrokerView,
}

impl Push {
    /// `None` if the node is not a broker.
    pub(crate) fn start(env: &Env, config: &ServerConfig, node: &Node) -> Option<Self> {
        let (view, addresses) = (node.broker_view()?, node.addresses());
        let host =
            Broker { env: env.clone(), config: config.clone(), addresses, view: view.clone() };
        let scheduler = Arc::new(Scheduler::new(env, Box::new(host)));
        let [measured, reported, running] = [(); 3].map(|()| Arc::clone(&scheduler));
        view.add_metrics(move |text| measured.write_metrics(text));
        view.add_report(wire::extension::report::PUSH, move |group| reported.report(group));
        let task = env.spawn("push subscriptions", async move { running.run(view.changes).await });
        Some(Push { scheduler, task })
    }

    /// Lets open requests finish while the broker still takes their acknowledgements.
    pub(crate) async fn stop(self) {
        self.task.abort();
        _ = self.task.await;
        self.scheduler.stop().await;
    }
}

impl Host for Broker {
    fn state(&self) -> Option<(Arc<Image>, Arc<ServerConfig>)> {
        self.view.image().zip(self.view.config())
    }

    fn allows_read(&self, principal: Principal, host: IpAddr, resource: Resource<'_>) -> bool {
        self.view.allows_read(principal, host, resource)
    }

    fn connect(&self) -> BoxFuture<'_, Result<Cluster, String>> {
        Box::pin(async {
            let client_id = queue_admin::PUSH_CLIENT_ID;
            let mut client =
                own_client(&self.env, &self.config, &self.addresses, client_id).await?;
            client.node_id = Some(self.config.node.node_id);
            let thread = self.env.separate_equal("push").map_err(|error| error.to_string())?;
            Ok(Cluster::new(&thread, client))
        })
    }
}
