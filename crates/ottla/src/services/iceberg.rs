//! The writers of Iceberg tables beside a broker.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use client_core::{BoxFuture, Cluster};
use config::ServerConfig;
use env::Env;
use lakehouse::{Registries, Scheduler, Shared, TableSettings};
use metadata::Image;
use node::{BrokerView, StartError};
use schema_client::Client;
use security::{JobDenial, Operation, Owner, Resource};
use service::{Holds, Host, Running, Service, own_client};
use web::Handler;
use web::header::{HeaderName, HeaderValue};

use super::schema_registry::TENANT_HEADER;

const CLIENT_ID: &str = "ottla-iceberg";
const NO_REGISTRY: &str = "this broker's Schema Registry has not started; give it a free port with \
                           schema.registry.listeners, or set confluent.schema.registry.url";

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::ICEBERG_WRITER,
    listeners: None,
    needs: &[&system_topics::REGISTRY],
    is_required: true,
    start: |host, running| Box::pin(start(host, running)),
};

struct Broker {
    env: Env,
    config: ServerConfig,
    addresses: Vec<(String, SocketAddr)>,
    view: BrokerView,
    holds: Holds,
    registry: Option<Arc<dyn Handler>>,
    /// It is kept if the catalog cannot be opened, which is tried again.
    thread: OnceLock<Env>,
}

async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config, addresses, view, .. } = host;
    let broker = Broker {
        env: env.clone(),
        config: config.clone(),
        addresses: addresses.to_vec(),
        view: view.clone(),
        holds: Holds::new(host),
        registry: host.needed(&system_topics::REGISTRY).api.clone(),
        thread: OnceLock::new(),
    };
    let scheduler = Arc::new(Scheduler::new(env, Box::new(broker)));
    let [measured, commanded] = [(); 2].map(|()| Arc::clone(&scheduler));
    view.add_metrics(move |text| measured.write_metrics(text));
    view.add_command(
        wire::extension::tag::TABLES,
        Box::new(move |sender, json| Arc::clone(&commanded).command(sender, json)),
    );
    let changes = view.changes.clone();
    running.until_stop(env, "tables", |stop| async move {
        tokio::select! {
            biased;
            _ = stop => {}
            () = scheduler.run(changes) => {}
        }
        scheduler.stop().await;
    });
    Ok(())
}

impl lakehouse::Host for Broker {
    fn state(&self) -> Option<(Arc<Image>, Arc<ServerConfig>)> {
        self.view.image().zip(self.view.config())
    }

    fn check_read(&self, owner: (&Owner, IpAddr), topic: &str) -> Result<(), JobDenial> {
        self.view.check_job(owner, Operation::Read, Resource::Topic(topic))
    }

    fn admit(&self, topic: &str) -> Result<lakehouse::Permit, String> {
        let admit = |topic: &str| self.holds.admit(topic).map_err(|hold| hold.to_string());
        Ok(Box::new([admit(topic)?, admit(system_topics::ICEBERG_CATALOG)?]))
    }

    fn open(&self) -> BoxFuture<'_, Result<Arc<Shared>, String>> {
        Box::pin(async {
            let client = own_client(&self.env, &self.config, &self.addresses, CLIENT_ID).await?;
            let env = self.thread()?;
            let cluster = Cluster::new(env, client);
            // The catalog's requests must not wait behind a fetch.
            let (catalog, warehouse) =
                super::iceberg_catalog::open(env, &self.config, &cluster.separate())?;
            let memory_bytes = self.config.iceberg.memory_bytes.unsigned_abs() as usize;
            Ok(Shared::new(
                env,
                cluster,
                catalog,
                Arc::new(warehouse),
                self.registries(env),
                memory_bytes,
                self.state_dir(),
            ))
        })
    }
}

impl Broker {
    fn thread(&self) -> Result<&Env, String> {
        if let Some(env) = self.thread.get() {
            return Ok(env);
        }
        let env = self.env.separate("tables").map_err(|error| error.to_string())?;
        Ok(self.thread.get_or_init(|| env))
    }

    /// A tenant's schemas are always in the node's own registry.
    fn registries(&self, env: &Env) -> Registries {
        let (env, own, config) = (env.clone(), self.registry.clone(), self.config.clone());
        Box::new(move |table: &TableSettings| {
            let url = &config.products.schema_registry_url;
            if !url.is_empty() && table.tenant.is_none() {
                let ssl =
                    |name: &str| config.static_config().get(name.strip_prefix("schema.registry.")?);
                return Client::from_settings(&env, url, ssl).map(Some);
            }
            let Some(own) = &own else {
                // `auto` must not take a registry that has failed for one without the subject.
                let is_disabled = config.products.registry_listeners.is_empty();
                return if is_disabled { Ok(None) } else { Err(NO_REGISTRY.to_owned()) };
            };
            let client = Client::in_process(&env, Arc::clone(own));
            let Some(tenant) = &table.tenant else { return Ok(Some(client)) };
            let tenant = HeaderValue::from_str(tenant).map_err(|error| error.to_string())?;
            Ok(Some(client.with_header(HeaderName::from_static(TENANT_HEADER), tenant)))
        })
    }

    fn state_dir(&self) -> PathBuf {
        match self.config.iceberg.state_dir.as_str() {
            "" => super::iceberg_catalog::data_directory(&self.config).join("iceberg-state"),
            // Several nodes of a host may have the same setting.
            shared => PathBuf::from(shared).join(format!("iceberg-{}", self.config.node.node_id)),
        }
    }
}
