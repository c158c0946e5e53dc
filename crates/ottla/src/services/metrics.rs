//! Lets users log in at `/metrics`, where each sees the names that the Kafka port lists for that user.

use std::sync::Arc;

use client_core::{Admin, Cluster, Error, Users};
use node::{MetricsPort, StartError, VisibleNames};
use security::Operation;
use service::{Access, Host, LoggedIn, REALM, Running, Service};
use web::{Answering, Handler, Request, Response};

const CLIENT_ID: &str = "ottla-metrics";

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::METRICS,
    needs: &[],
    is_required: false,
    start: |host, running| Box::pin(start(host, running)),
};

async fn start(host: Host<'_>, running: &Running) -> Result<(), StartError> {
    let port = host.view.metrics.clone();
    if !port.needs_logins() {
        return Ok(());
    }
    let Ok(Access::Users { users, logins, .. }) = Access::beside_broker(host, CLIENT_ID).await
    else {
        tracing::info!(
            "/metrics shows no names of topics or groups, since no user can log in there; \
             metrics.anonymous.names=true shows them to everybody"
        );
        return Ok(());
    };
    let users = Users::new(host.env, users, logins, move |cluster, _| UserMetrics {
        cluster: cluster.clone(),
        port: port.clone(),
    });
    let handler: Arc<dyn Handler> = Arc::new(LoggedIn::new(users.with_tenants(), REALM));
    host.view.metrics.set_logins(running.wrap(&handler));
    Ok(())
}

#[derive(Clone)]
struct UserMetrics {
    cluster: Cluster,
    port: MetricsPort,
}

impl Handler for UserMetrics {
    fn answer(&self, _: Request) -> Answering {
        let Self { cluster, port } = self.clone();
        Box::pin(async move {
            match visible_names(&cluster).await {
                Ok(names) => port.page(names),
                Err(error) => Response::text(503, format!("cannot check permissions: {error}")),
            }
        })
    }
}

async fn visible_names(cluster: &Cluster) -> Result<VisibleNames, Error> {
    let describes = Operation::Describe.is_in(cluster.own_cluster_operations().await?);
    let tenant = cluster.known_tenant().map(ToString::to_string);
    let prefix = tenant.as_ref().map(|tenant| format!("{tenant}.")).unwrap_or_default();
    let of_cluster = describes && tenant.is_none();
    let topics = cluster.metadata(None).await?.topics.into_iter().filter_map(|topic| topic.name);
    let topics = topics.map(|name| format!("{prefix}{name}")).collect();
    // Listing groups needs every broker, on which the cluster's own monitoring must not depend.
    let groups =
        if of_cluster { Vec::new() } else { Admin::new(cluster).list_groups(&[], &[]).await? };
    let groups = groups.iter().map(|group| format!("{prefix}{}", group.group_id)).collect();
    Ok(VisibleNames { topics, groups, tenant: tenant.filter(|_| describes), of_cluster })
}
