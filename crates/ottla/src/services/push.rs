//! Push subscriptions beside a broker.

use std::sync::Arc;

use client_core::{ClientConfig, Cluster};
use jobs::Halt;
use node::StartError;
use push::Subscriptions;
use service::{Host, Running, Service, run_jobs};

use super::schema_registry::client_for_rules;

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::PUSH,
    needs: &[&system_topics::REGISTRY],
    is_required: true,
    start: |host, running| Box::pin(start(host, running)),
};

async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let (env, node_id) = (host.env.clone(), Some(host.config.node.node_id));
    let truststore = host.config.products.push_truststore_location.clone();
    let config = host.config.clone();
    let own_registry = host.needed(&system_topics::REGISTRY).api.clone();
    let open = move |client: ClientConfig| -> Result<Subscriptions, Halt> {
        let thread = env.separate_equal("push").map_err(|it| Halt::Blocked(it.to_string()))?;
        let cluster = Cluster::new(&thread, ClientConfig { node_id, ..client });
        let registry = client_for_rules(&thread, &config, own_registry.as_ref(), None);
        Ok(Subscriptions::new(cluster, &truststore).with_registry(registry))
    };
    let scheduler = run_jobs(host, running, queue_admin::PUSH_CLIENT_ID, Box::new(open));
    let measured = Arc::clone(&scheduler);
    host.view.add_metrics(move |text| push::write_metrics(&measured, text));
    host.view.add_report(wire::extension::report::PUSH, move |it| push::report(&scheduler, it));
    Ok(())
}
